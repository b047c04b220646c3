//! The results of commands as types. They are put into words last, and words are never read back.
//!
//! | module | holds |
//! |---|---|
//! | [`run`], [`run_screen`], [`run_text`] | the report of a run: as data, on one screen, and with all tables |
//! | [`counts`], [`note`], [`outages`], [`phase`], [`tested_program`], [`assertions`] | its parts |
//! | [`failure`], [`anomaly`] | the kinds of failure, by which results are grouped |
//! | [`diagnosis`], `wrong_answer` | the anomaly in a refuted history, and a sentence about it |
//! | [`summary`], [`shard`], [`junit`] | the results of many runs, of one machine, and for CI services |
//! | [`coverage`] | what the runs of a soak have drawn |
//! | [`saved`], [`saved_path`], [`witness`] | reports that are read back from JSON |
//! | [`files`] | the names of the files of a run |

pub mod anomaly;
pub mod assertions;
pub mod counts;
pub mod coverage;
pub mod diagnosis;
pub mod failure;
pub mod files;
pub mod junit;
pub mod note;
pub mod outages;
pub mod phase;
pub mod run;
pub mod run_screen;
pub mod run_text;
pub mod saved;
pub mod saved_path;
pub mod shard;
pub mod summary;
pub mod tested_program;
pub mod witness;
mod wrong_answer;
