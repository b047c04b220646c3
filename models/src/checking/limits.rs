//! Ends a search that takes too much time or memory.
//!
//! With one thread, stateright ignores its own time-out, and afterwards it calls the search done.
//! So this module watches from outside and makes the model stop offering actions.

mod resident;

use std::time::{Duration, Instant};

pub(crate) use self::resident::installed_memory;
pub use self::resident::resident;
pub use crate::checking::handlers::HandlerWatch;

/// The percentage of the host's memory that a search may use if the user sets no limit. The rest is
/// a reserve for a table that doubles its size. Without that reserve, the kernel would kill the
/// process silently.
const MEMORY_PERCENT: u64 = 80;

/// The limit on memory if the user gives none, in bytes. `None` if the host does not report its size.
pub fn default_memory_limit() -> Option<u64> {
    Some(installed_memory()? / 100 * MEMORY_PERCENT)
}

/// The limits of a search.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limits {
    /// The time at which the search must end.
    pub deadline: Option<Instant>,
    /// The memory limit for the process, in bytes.
    pub memory: Option<u64>,
}

/// The reason why a search was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The deadline passed.
    Time,
    /// The process used too much memory.
    Memory,
    /// The progress callback stopped the search.
    Asked,
    /// Paths became longer than a finite state space allows.
    Depth,
}

/// Compares time and memory use with the limits, and records the peak memory use.
#[derive(Debug)]
pub(crate) struct LimitMonitor {
    limits: Limits,
    pub(crate) memory_peak: Option<u64>,
    pause: Duration,
}

const PAUSE_MIN: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_millis(20);

impl LimitMonitor {
    pub(crate) fn new(limits: Limits) -> Self {
        LimitMonitor {
            limits,
            memory_peak: resident(),
            pause: PAUSE_MIN,
        }
    }

    /// Returns the time until the next check. The pause doubles each time, up to `PAUSE_MAX`.
    pub(crate) fn next_pause(&mut self) -> Duration {
        let pause = self.pause;
        self.pause = (pause * 2).min(PAUSE_MAX);
        pause
    }

    /// Returns the limit that has been exceeded, if any.
    pub(crate) fn check(&mut self) -> Option<Stop> {
        let memory = resident();
        self.memory_peak = self.memory_peak.max(memory);
        if self.limits.deadline.is_some_and(|it| Instant::now() >= it) {
            return Some(Stop::Time);
        }
        let over = |limit| memory.is_some_and(|memory| memory > limit);
        self.limits.memory.is_some_and(over).then_some(Stop::Memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_noticed() {
        let passed = Limits {
            deadline: Some(Instant::now()),
            memory: None,
        };
        assert_eq!(LimitMonitor::new(passed).check(), Some(Stop::Time));
        let tight = Limits {
            deadline: None,
            memory: Some(1),
        };
        let mut watch = LimitMonitor::new(tight);
        assert_eq!(watch.check(), resident().map(|_| Stop::Memory));
        assert_eq!(LimitMonitor::new(Limits::default()).check(), None);
    }
}
