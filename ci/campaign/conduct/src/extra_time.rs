//! Extends a wait for reads if an overloaded host has taken time from it.
//!
//! After the heal, a run repeats some reads until they are right or a limit passes. One repetition
//! is a *look*. Reads that are still wrong at the limit are a violation. But if the host was
//! overloaded, the nodes may only have lacked processor or disk time, and the verdict is unknown.
//!
//! A busy host explains a system that is slow, but not one that makes no progress. So those loops
//! ask `ExtraTime` before they give up, and on such a host they go on. With the default deadlines:
//!
//! - The extension lasts at most as long as the planned wait, or 30 s if that is longer.
//! - The violation counts after all if no response changes while the nodes are *given* another
//!   10 s. Time that the host withholds is not given: if it withholds 60 %, that takes 25 s.
//! - Every look in that time must take at most a second.
//!
//! The 10 s are enough, because the system's own timers, such as those for retries, follow the
//! clock. They have already had the whole limit in which to expire.

use std::ops::Range;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tribunal_plan::deadlines::Deadlines;
use tribunal_record::machine::MachineLog;

/// The longest time for one look that counts as prompt. If the reads take longer, the messages
/// between the nodes may be just as slow.
const PROMPT_READS: Duration = Duration::from_secs(1);

pub struct ExtraTime<'a> {
    /// The samples of the host's load.
    machine: &'a Mutex<MachineLog>,
    deadlines: Deadlines,
    /// The start of the current standstill: the end of the last look that was slow or showed a
    /// change.
    still_since: Instant,
    /// True if the extension has made up for the lost time, and the nodes still made no progress.
    /// The overload then does not explain their wrong reads.
    pub is_made_up: bool,
}

impl<'a> ExtraTime<'a> {
    pub fn new(machine: &'a Mutex<MachineLog>, deadlines: Deadlines) -> ExtraTime<'a> {
        ExtraTime {
            machine,
            deadlines,
            still_since: Instant::now(),
            is_made_up: false,
        }
    }

    /// Notes a look that has just ended. Pass `is_unchanged` only if every node that serves has
    /// responded, and no response shows progress.
    pub fn note_look(&mut self, took: Duration, is_unchanged: bool) {
        if !is_unchanged || took > PROMPT_READS {
            self.still_since = Instant::now();
        }
    }

    /// Returns whether a wait continues after its `planned` time, and updates `is_made_up`.
    pub fn extends(&mut self, planned: Range<Instant>) -> bool {
        let (machine, now) = (self.machine.lock(), Instant::now());
        let as_std = |time: Range<Instant>| time.start.into_std()..time.end.into_std();
        let was_overloaded = machine.shortage(&as_std(planned.start..now)).is_some();
        if !was_overloaded {
            return false;
        }

        // The time that the nodes must get after the limit, without any change: 10 s by default.
        let needed = self.deadlines.overtime();
        let standstill = planned.end.max(self.still_since)..now;
        self.is_made_up = machine.time_given(&as_std(standstill)) >= needed;

        // The extension lasts at most `extra_max`: as long as the planned wait, or the general
        // deadline (30 s by default) if that is longer. Extend only if the host, at its rate so
        // far, can give the needed time within it. Otherwise the verdict stays unknown.
        let length = planned.end - planned.start;
        let extra_max = length.max(self.deadlines.service());
        let given = machine.time_given(&as_std(planned.clone()));
        let share_given = given.div_duration_f64(length);
        let share_needed = needed.div_duration_f64(extra_max);
        let can_suffice = share_given >= share_needed;
        !self.is_made_up && can_suffice && now < planned.end + extra_max
    }
}
