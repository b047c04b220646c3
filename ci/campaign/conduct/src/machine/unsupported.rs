//! A stand-in for operating systems that do not report how long a thread waited. Only stalls are
//! measured there.

use tribunal_record::machine::ThreadTimes;

#[derive(Default)]
pub struct SchedulerCounters {}

impl SchedulerCounters {
    pub(super) fn read_change(&mut self) -> ThreadTimes {
        ThreadTimes::default()
    }
}
