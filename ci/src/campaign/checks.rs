//! The checkers of a run. [`judge`] lists them with their verdicts.

#[cfg(unix)]
pub mod assertions;
#[cfg(unix)]
mod circumstances;
pub mod coverage;
#[cfg(unix)]
pub mod deadlines;
pub mod detection;
#[cfg(unix)]
pub mod digests;
#[cfg(unix)]
pub mod flood;
pub mod history;
#[cfg(unix)]
pub mod in_doubt;
#[cfg(unix)]
pub mod judge;
#[cfg(unix)]
pub mod minority_loss;
#[cfg(unix)]
pub mod online;
pub mod own_check;
#[cfg(unix)]
pub mod own_tests;
#[cfg(unix)]
pub mod thin;
pub mod traces;
#[cfg(unix)]
pub mod uptime;
