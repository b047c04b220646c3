//! The results of commands as types. They are turned into text last, and text is never parsed back.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! | module | holds |
//! |---|---|
//! | [`run`], [`run_screen`], [`run_text`] | the report of a run: as data, on one screen, and with all tables |
//! | [`counts`], [`note`], [`outages`], [`phase`], `rounds`, [`scenarios`], [`tested_program`], [`assertions`], [`stack`] | the parts of that report |
//! | [`failure`], [`anomaly`] | the kinds of failure, by which results are grouped |
//! | [`diagnosis`], `wrong_answer` | the anomalies in a refuted history, and a sentence about each |
//! | [`excerpt`] | the part of a long history that a diagnosis needs |
//! | [`counterexample`], [`roles`], [`weaker_model`] | the examples of anomalies, the roles of the nodes in them, and the model that still holds |
//! | [`circumstances`] | the faults and the log lines around a violation |
//! | [`trail`], [`fault_words`] | ranks the faults around a violation, and puts them into words |
//! | [`node_logs`], [`rare_lines`] | reads the logs with their times, and ranks their lines |
//! | [`stack_traces`], [`test_cause`] | the tracebacks and panics in logs, and the assertion in the output of a test |
//! | [`hosts`] | the host names that people see next to `n1` |
//! | [`summary`], [`totals`], [`shard`], [`junit`] | the results of many runs, of one shard, and for CI services |
//! | [`part_lock`], [`pending_runs`] | keeps the violations of a shard through a second start and a kill |
//! | [`coverage`] | the random choices of a soak's runs |
//! | [`moments`], [`moment_memory`], [`moment_summary`] | the trigger points of faults, a soak's knowledge of them, and its summary |
//! | [`saved`], [`saved_path`], [`witness`] | reports that are read back from JSON |
//! | [`files`] | the names of the files of a run |
//! | [`testing`] | values for tests |

#![allow(missing_docs, reason = "only the program uses this crate")]

#[macro_use]
extern crate tribunal_terminal;

pub mod anomaly;
pub mod assertions;
pub mod circumstances;
pub mod counterexample;
pub mod counts;
pub mod coverage;
pub mod diagnosis;
pub mod excerpt;
pub mod failure;
pub mod fault_words;
pub mod files;
pub mod hosts;
pub mod junit;
pub mod moment_memory;
pub mod moment_summary;
pub mod moments;
pub mod node_logs;
pub mod note;
pub mod outages;
pub mod part_lock;
pub mod pending_runs;
pub mod phase;
pub mod rare_lines;
pub mod roles;
pub mod rounds;
pub mod run;
pub mod run_screen;
pub mod run_text;
pub mod saved;
pub mod saved_path;
pub mod scenarios;
pub mod shard;
pub mod simulation;
pub mod stack;
pub mod stack_traces;
pub mod summary;
pub mod test_cause;
pub mod tested_program;
pub mod testing;
mod totals;
pub mod trail;
pub mod weaker_model;
pub mod witness;
mod wrong_answer;
