//! The node's own clock, for state machines that use one.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use tribunal_machine::{Clock, ClockUse};

use super::ClockOptions;

/// The initial value in milliseconds, large enough for negative offsets. Machines use only
/// differences, so any number would do.
const START_MS: i64 = 1 << 41;

/// The clock that cannot be set, and that continues while the computer sleeps.
#[cfg(target_os = "linux")]
const EVEN_ASLEEP: ClockId = ClockId::CLOCK_BOOTTIME;

/// On macOS, this clock continues while the computer sleeps.
#[cfg(target_os = "macos")]
const EVEN_ASLEEP: ClockId = ClockId::CLOCK_MONOTONIC;

pub(super) struct NodeClock {
    pub uses: ClockUse,
    pub options: ClockOptions,
    /// The time at which a harness has stopped the clock.
    pub frozen: Option<Clock>,
}

impl NodeClock {
    /// Returns the time in the protocol's units since an arbitrary origin; zero for untimed state
    /// machines.
    ///
    /// The time of day would be wrong here: setting it back by an hour would make every lease an
    /// hour longer. Only a seeded bug uses it, through `can_be_set`. A clock that stops while the
    /// computer sleeps would be wrong too: a leader would wake up and trust a lease that has ended
    /// for the others.
    pub(super) fn read(&self) -> Clock {
        if let Some(set) = self.frozen {
            return set;
        }
        if self.uses == ClockUse::Untimed {
            return Clock(0);
        }
        let clock = match self.options.can_be_set {
            true => ClockId::CLOCK_REALTIME,
            false => EVEN_ASLEEP,
        };
        let running = clock_gettime(clock).expect("every system has this clock");
        let running = Duration::from(running).as_millis() as i64;
        let shown = START_MS.saturating_add(running + self.options.offset_ms);
        let unit = self.options.unit.as_millis().max(1) as i64;
        Clock((shown.max(0) / unit) as u64)
    }
}
