//! All faults, one file for each: what it is called, which options it has and how they are drawn,
//! how it is installed, observed and healed.
//!
//! They do not know each other. What several of them do is in [`strike`](crate::strike).

use std::time::Duration;

use tribunal_adapter::Capability;

use crate::dice::Dice;
use crate::fault::{Ends, Fault, FaultInfo, PLAIN, Struck};
use crate::schedule::{ScheduleOptions, ScheduledFault};
use crate::words::{FaultKind, Strength, Target};
#[cfg(unix)]
use {
    crate::nemesis::Shared,
    crate::report::Outcome,
    crate::strike::{Healed, Strike, first, join_all, within},
    crate::words::{Node, node_name},
    std::time::Instant,
    tribunal_histories::Value,
};

/// The end of most summaries.
macro_rules! any_target {
    () => {
        "targets one, minority, majority, all, and roles that nodes report: leader, coordinator, \
            prepared"
    };
}

mod clock;
mod compact;
mod crash_at;
mod damage;
mod disk;
mod few_files;
mod kill;
mod membership;
mod own;
mod packets;
mod partition;
mod pause;
mod power_loss;
mod restart_storm;
mod starve;
mod terminate;
mod transfer;

#[cfg(unix)]
pub use damage::PUT_BACK;
pub(crate) use own::OWN;
#[cfg(unix)]
pub(crate) use partition::Claims;

/// Every built-in fault, in the order of [`FaultKind::ALL`].
pub(crate) static FAULTS: &[&Fault] = &[
    &kill::KILL,
    &pause::PAUSE,
    &partition::PARTITION,
    &crash_at::CRASH_AT,
    &membership::MEMBERSHIP,
    &transfer::TRANSFER,
    &compact::COMPACT,
    &packets::DELAY,
    &packets::LOSS,
    &packets::DUPLICATE,
    &packets::REORDER,
    &packets::RATE,
    &packets::CORRUPT,
    &damage::DAMAGE,
    &terminate::TERMINATE,
    &clock::CLOCK,
    &power_loss::POWER_LOSS,
    &disk::DISK_ERROR,
    &disk::SLOW_DISK,
    &restart_storm::RESTART_STORM,
    &starve::STARVE,
    &few_files::FEW_FILES,
    &disk::FULL_DISK,
];
