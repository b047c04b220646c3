//! The definition of each fault: its name, its description, its options and how they are drawn.
//! `inject/faults/` carries them out.

use std::time::Duration;

use tribunal_adapter::Capability;

use crate::fault::{BASE, ExitEffect, FaultDef, FaultInfo, FaultScope};
use crate::rng::FaultRng;
use crate::schedule::{ScheduleOptions, ScheduledFault};
use crate::vocabulary::{FaultKind, Strength, Target};

/// The summary of a fault that may hit any target: what it does, the targets, and a note.
macro_rules! summary {
    ($what:literal $(, $note:literal)?) => {
        concat!(
            $what,
            "; targets one, minority, majority, all, and roles that nodes report: leader, \
                coordinator, prepared" $(, "; ", $note)?
        )
    };
}

mod clients;
mod clock;
mod cluster;
mod crash_at;
mod disk;
mod packets;
mod partition;
mod processes;

/// Every built-in fault, in the order of [`FaultKind::ALL`].
pub(crate) static FAULTS: &[&FaultDef] = &[
    &processes::KILL,
    &processes::PAUSE,
    &partition::PARTITION,
    &crash_at::CRASH_AT,
    &cluster::MEMBERSHIP,
    &cluster::TRANSFER,
    &cluster::COMPACT,
    &packets::DELAY,
    &packets::LOSS,
    &packets::DUPLICATE,
    &packets::REORDER,
    &packets::RATE,
    &packets::CORRUPT,
    &disk::DAMAGE,
    &processes::TERMINATE,
    &clock::CLOCK,
    &disk::POWER_LOSS,
    &disk::DISK_ERROR,
    &disk::SLOW_DISK,
    &processes::RESTART_STORM,
    &processes::STARVE,
    &processes::FEW_FILES,
    &disk::FULL_DISK,
    &processes::UPGRADE,
    &clients::CLIENT_CUT,
    &clients::LATE_ANSWERS,
    &clients::LOST_ANSWERS,
];
