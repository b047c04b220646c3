//! The timer that interrupts the supervisor's sleep while a thread runs.
//!
//! A thread that has blocked unseen wastes the time until the next tick. But ticks cost processor
//! time, and such threads are rare once the programs have started. So the ticks slow down.

use nix::libc;

use super::state::Time;

/// The interval of the ticks while there is reason to look often.
pub const TICK: Time = 2_000_000;

/// The interval otherwise. It is the longest that a thread can block unseen.
const SLOW_TICK: Time = 10 * TICK;

/// The number of ticks without a finding after which they slow down.
const CALM_TICKS: u32 = 8;

pub struct Ticker {
    /// The number of ticks since the last reason to look often.
    calm_ticks: u32,
}

impl Ticker {
    /// Starts the timer. This process must have a handler for SIGALRM.
    pub fn start() -> Ticker {
        set_interval(TICK);
        Ticker { calm_ticks: 0 }
    }

    /// Notes a reason to look often, such as a new program.
    pub fn hasten(&mut self) {
        if std::mem::take(&mut self.calm_ticks) >= CALM_TICKS {
            set_interval(TICK);
        }
    }

    /// Notes a tick that has found its thread at work.
    pub fn note_calm(&mut self) {
        self.calm_ticks = self.calm_ticks.saturating_add(1);
        if self.calm_ticks == CALM_TICKS {
            set_interval(SLOW_TICK);
        }
    }
}

fn set_interval(interval: Time) {
    let interval = libc::timeval {
        tv_sec: 0,
        tv_usec: interval / 1_000,
    };
    let timer = libc::itimerval {
        it_interval: interval,
        it_value: interval,
    };
    // SAFETY: the kernel reads one setting. It refuses only an invalid one.
    unsafe { libc::setitimer(libc::ITIMER_REAL, &timer, std::ptr::null_mut()) };
}
