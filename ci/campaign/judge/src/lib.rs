//! The last step of a run: turns a plan and its record into checks, notes and a verdict. This crate
//! reads the run's folder, and has no access to the system's processes.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! The checkers report their observations, and the table in `rules` turns those into verdicts.
//!
//! A verdict rests on what the run observed, or on what the user declared. The names of services
//! and tests, and the words of errors and logs, may only choose a hint. The two exceptions are a
//! runtime's exact report of a crash, and `timed out` from a driver that has waited.
//! `tests/wording.rs` changes the words, and expects the same verdicts.

#![allow(missing_docs, reason = "only the program uses this crate")]
// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

#[cfg(unix)]
mod activity;
#[cfg(unix)]
mod assertions;
#[cfg(unix)]
mod circumstances;
#[cfg(unix)]
mod containers;
#[cfg(unix)]
mod contract;
#[cfg(unix)]
pub mod control;
#[cfg(unix)]
mod coverage;
pub mod detection;
#[cfg(unix)]
mod edges;
#[cfg(unix)]
mod event_checker;
#[cfg(unix)]
mod expectations;
pub mod history;
#[cfg(unix)]
mod invariants;
#[cfg(unix)]
mod key_index;
pub mod large_values;
#[cfg(unix)]
mod leads;
#[cfg(unix)]
mod limits;
#[cfg(unix)]
pub mod live;
#[cfg(unix)]
mod liveness;
#[cfg(unix)]
mod node_ends;
#[cfg(unix)]
pub mod notes;
#[cfg(unix)]
mod outages;
#[cfg(unix)]
mod overload;
pub mod own_check;
#[cfg(unix)]
mod own_properties;
#[cfg(unix)]
mod own_tests;
#[cfg(unix)]
mod panic_excuses;
#[cfg(unix)]
mod replicas;
#[cfg(unix)]
mod round_check;
#[cfg(unix)]
pub mod rules;
#[cfg(unix)]
mod silence;
pub mod streamed;
#[cfg(unix)]
mod summary;
#[cfg(unix)]
mod suspects;
#[cfg(unix)]
mod termination;
#[cfg(all(test, unix))]
mod tests;
#[cfg(unix)]
mod thin;
#[cfg(unix)]
pub mod time_limit;
pub mod traces;
#[cfg(unix)]
mod unmet_faults;
#[cfg(unix)]
mod user_orders;
#[cfg(unix)]
pub mod verdict;
