//! All faults, one file for each: what it is called, which options it has and how they are drawn,
//! how it is installed, observed and healed.
//!
//! They do not know each other. What several of them do is in [`inject`](crate::strike).

use std::time::Duration;

use tribunal_adapter::Capability;

use crate::fault::{BASE, ExitEffect, FaultDef, FaultInfo, FaultScope};
use crate::rng::FaultRng;
use crate::schedule::{ScheduleOptions, ScheduledFault};
use crate::vocabulary::{FaultKind, Strength, Target};
#[cfg(unix)]
use {
    crate::inject::{HealResult, Injection, first, join_all, within},
    crate::nemesis::NemesisCore,
    crate::report::Outcome,
    crate::vocabulary::{Node, node_name},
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
mod custom;
mod damage;
mod disk;
mod fd_exhaustion;
mod kill;
mod membership;
mod packets;
mod partition;
mod pause;
mod power_loss;
mod restart_storm;
mod starve;
mod terminate;
mod transfer;

pub(crate) use custom::CUSTOM;
#[cfg(unix)]
pub use damage::PUT_BACK;
#[cfg(unix)]
pub(crate) use partition::CutClaims;

/// Every built-in fault, in the order of [`FaultKind::ALL`].
pub(crate) static FAULTS: &[&FaultDef] = &[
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
    &fd_exhaustion::FEW_FILES,
    &disk::FULL_DISK,
];
