//! Extends a wait for reads if an overloaded host has taken time from it. After the heal, a run
//! repeats its reads until they are right or a limit passes. Those loops ask `ExtraTime` before
//! they give up.
//!
//! A busy host explains a system that is slow, but not one that makes no progress. So the wait
//! continues after its limit. If the nodes then get the time that they need, respond promptly, and
//! change nothing, the host is no excuse. All timers of the system have had their limit by then.
//!
//! A *look* is one repetition of the reads.
//!
//! With the default deadlines, the wait continues for at most as long again, or for 30 s if that is
//! longer. The violation counts if no response changes while the nodes get another 10 s of
//! processor and disk time. Time lost to the overload is not part of those 10 s. Every look in them
//! must take at most a second.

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
    /// The end of the last look that was slow, or showed a change.
    still_since: Instant,
    /// True if the nodes have had enough time after the limit to make up for the lost time, so that
    /// the host is no excuse.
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

    /// Returns whether a wait continues after its `planned` time.
    pub fn extends(&mut self, planned: Range<Instant>) -> bool {
        let (machine, now) = (self.machine.lock(), Instant::now());
        let in_log = |time: Range<Instant>| time.start.into_std()..time.end.into_std();
        if machine.shortage(&in_log(planned.start..now)).is_none() {
            return false;
        }

        // The time that the nodes must get after the limit, without any change: 10 s by default.
        let needed = self.deadlines.overtime();
        let standstill = planned.end.max(self.still_since)..now;
        self.is_made_up = machine.time_given(&in_log(standstill)) >= needed;

        // The extension lasts at most `extra_max`: as long as the planned wait, or the general
        // deadline (30 s by default) if that is longer. Extend only if the host, at its rate so
        // far, can give the needed time within it. Otherwise the verdict stays unknown.
        let length = planned.end - planned.start;
        let extra_max = length.max(self.deadlines.service());
        let given = machine.time_given(&in_log(planned.clone()));
        let can_suffice = given.div_duration_f64(length) >= needed.div_duration_f64(extra_max);
        !self.is_made_up && can_suffice && now < planned.end + extra_max
    }
}
