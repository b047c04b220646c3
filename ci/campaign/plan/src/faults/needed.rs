//! Says what a run owes to each of its kinds of fault. There are two questions:
//!
//! 1. Can the scenarios cover the kind, or does it need the random faults too (`is_scripted`)?
//! 2. Must the kind take effect for a valid verdict (`needed_kinds`)?
//!
//! The answers are more lenient for the default faults than for kinds that the user has named:
//!
//! | kind | left to the scenarios | must take effect |
//! |---|---|---|
//! | `kill`: in `SCRIPTED_KINDS` | always | always |
//! | `clock`: in `SCRIPTED_KINDS` and `EXTRA_KINDS` | always | unless it is a default |
//! | `slow-disk`: in `EXTRA_KINDS` | if it is a default | unless it is a default |
//! | `damage`: in neither list | never | always |

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Schedule;
use tribunal_scripts::scenarios::SCRIPTED_KINDS;

use super::FaultPlan;

/// The kinds that Tribunal may add to a system's default faults, because its scenarios use them.
pub(super) const EXTRA_KINDS: [FaultKind; 5] = [
    FaultKind::HELD_LINKS,
    FaultKind::PowerLoss,
    FaultKind::Clock,
    FaultKind::CrashAt,
    FaultKind::SlowDisk,
];

impl FaultPlan {
    /// Returns whether some kind needs the random faults.
    pub fn has_unscripted_kinds(&self) -> bool {
        self.kinds.0.iter().any(|kind| !self.is_scripted(*kind))
    }

    /// Returns whether the run can leave this kind to the scenarios. `SCRIPTED_KINDS` are the kinds
    /// that the scenarios are built on. A user who names any other kind wants it at random times
    /// too.
    pub fn is_scripted(&self, kind: FaultKind) -> bool {
        SCRIPTED_KINDS.contains(&kind) || (EXTRA_KINDS.contains(&kind) && self.is_default)
    }

    /// Returns whether the verdict accepts that this kind had no effect. This applies only to the
    /// default faults, and to kinds that may find nothing to hit in a correct system. For example,
    /// no node may read the clock, or two services may never talk.
    pub fn is_optional(&self, kind: FaultKind, info: &SystemInfo) -> bool {
        let is_partition_of_services = kind == FaultKind::Partition && info.is_composed();
        let is_between_services = kind.is_on_clients() || is_partition_of_services;
        self.is_default && (EXTRA_KINDS.contains(&kind) || is_between_services)
    }

    /// Returns the kinds of fault that the run should have: those of the plan if the faults are
    /// random, and otherwise those in `schedule`.
    pub fn requested_kinds(&self, schedule: &Schedule) -> Vec<FaultKind> {
        if self.is_drawn() {
            return self.kinds.0.clone();
        }
        schedule.kinds()
    }

    /// Returns the kinds of fault that must take effect.
    pub fn needed_kinds(&self, info: &SystemInfo, schedule: &Schedule) -> Vec<FaultKind> {
        let mut needed = self.requested_kinds(schedule);
        needed.retain(|kind| !info.conventions.optional_faults.contains(kind));
        needed.retain(|kind| !self.is_optional(*kind, info));
        needed
    }
}
