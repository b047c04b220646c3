//! Makes up for the time that an overloaded host has taken from a wait for reads.
//!
//! A busy host explains a system that is slow, but not one that stands still. So the wait goes on after
//! its limit. If the nodes then get the time that they need, respond promptly, and change nothing, the host
//! is no excuse. All timers of the system have had their limit by then.

use std::ops::Range;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tribunal_plan::deadlines::Deadlines;
use tribunal_record::machine::MachineLog;

/// If the reads of one look take longer, the messages between the nodes may be just as slow.
const PROMPT_READS: Duration = Duration::from_secs(1);

pub struct ExtraTime<'a> {
    machine: &'a Mutex<MachineLog>,
    deadlines: Deadlines,
    /// The end of the last look that was slow, or has shown a change.
    still_since: Instant,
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

    /// Notes the reads that have just ended. `is_unchanged` needs a response from every node that serves.
    pub fn note_look(&mut self, took: Duration, is_unchanged: bool) {
        if !is_unchanged || took > PROMPT_READS {
            self.still_since = Instant::now();
        }
    }

    /// Decides whether a wait that was planned for this time goes on after it.
    pub fn extends(&mut self, planned: Range<Instant>) -> bool {
        let (machine, now) = (self.machine.lock(), Instant::now());
        let in_log = |time: Range<Instant>| time.start.into_std()..time.end.into_std();
        if machine.shortage(&in_log(planned.start..now)).is_none() {
            return false;
        }

        let needed = self.deadlines.overtime();
        let standstill = planned.end.max(self.still_since)..now;
        self.is_made_up = machine.time_given(&in_log(standstill)) >= needed;

        // A host that goes on like this may never give that time, and then the verdict stays unknown.
        let length = planned.end - planned.start;
        let extra_max = length.max(self.deadlines.service());
        let given = machine.time_given(&in_log(planned.clone()));
        let can_suffice = given.div_duration_f64(length) >= needed.div_duration_f64(extra_max);
        !self.is_made_up && can_suffice && now < planned.end + extra_max
    }
}
