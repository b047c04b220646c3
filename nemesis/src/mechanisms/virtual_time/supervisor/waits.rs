//! The calls that wait: where each has its timeout, and what it returns when that expires.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use nix::libc::*;

use super::readiness::Interest;
use super::schedule::{GRAIN, round_up};
use super::state::{HARNESS, Resume, State, Supervisor, Time};
use super::turn::{CONTINUE, Step};
use crate::virtual_time::clock_page::{SECOND, STEADY_CLOCKS, WALL_CLOCKS, is_among};
use crate::virtual_time::tracee::{Call, Tracee};

/// The precision of the harness's coarse timeouts.
const HARNESS_GRAIN: Time = SECOND / 5;

/// The precision of its coarse sleeps, between which its threads poll logs and the like.
const POLLING_GRAIN: Time = SECOND;

/// A *nap* is a sleep that is too short for measuring time, like those of Go's monitor thread.
const NAP_MAX: Time = SECOND / 2_000;

/// The precision of coarse naps. With 40 ms, etcd needed a tenth more stops.
const NAP_GRAIN: Time = SECOND / 10;

/// A call that waits.
pub struct Wait {
    /// The call as the thread has made it.
    pub call: Call,
    pub condition: Condition,
    pub deadline: Option<Time>,
    /// True once the supervisor has interrupted the call at its deadline.
    pub is_expired: bool,
    /// True if the call was found only after it had blocked. It does not stop at its end, and
    /// `call` has only its number and its descriptor.
    pub is_untraced: bool,
    timeout: Timeout,
}

/// The event that ends a wait, other than its deadline or a signal.
pub enum Condition {
    /// None.
    Time,
    /// A wake-up of the futex at this address with one of these bits.
    Futex(u64, u32),
    /// One of these descriptors is ready.
    Ready(Vec<Interest>),
    /// An event of which the supervisor learns, such as the end of a process. Only the kernel knows
    /// whether it concerns this wait.
    Event,
    /// An event that only the kernel sees.
    Unknown,
    /// The harness lets a stalled call continue.
    Release,
    /// All other threads wait, and one of these descriptors is ready. See `await_rest`.
    Rest(Vec<Interest>),
}

/// The place and the form of a call's timeout. Each number is the position of an argument.
#[derive(Clone, Copy)]
pub enum Timeout {
    None,
    /// A number of milliseconds, which is negative for no timeout.
    Millis(usize),
    /// The address of a length of time, whose fraction of a second has this unit in nanoseconds.
    After(usize, i64),
    /// The address of a time on this clock.
    At(usize, clockid_t),
    /// The call's socket has this timeout.
    OfSocket(Time),
}

/// The unit of a `timespec`.
pub const NANOS: i64 = 1;
/// The unit of a `timeval`.
pub const MICROS: i64 = 1_000;

/// Converts seconds and their fraction to nanoseconds. Returns `None` if the kernel would refuse
/// them.
pub fn to_nanos([seconds, fraction]: [i64; 2], unit: i64) -> Option<i64> {
    // About 140 years, to which any time can still be added.
    const SECONDS_MAX: i64 = 1 << 32;
    let is_valid = seconds >= 0 && (0..SECOND / unit).contains(&fraction);
    is_valid.then(|| seconds.min(SECONDS_MAX) * SECOND + fraction * unit)
}

pub fn from_nanos(nanos: i64, unit: i64) -> [i64; 2] {
    [nanos / SECOND, nanos % SECOND / unit]
}

impl Timeout {
    /// Returns the timeout of a call that is no futex and no call on a socket.
    pub fn of(call: Call) -> Timeout {
        let arguments = call.arguments();
        match call.number() {
            SYS_poll => Timeout::Millis(2),
            SYS_epoll_wait | SYS_epoll_pwait => Timeout::Millis(3),
            SYS_select => Timeout::After(4, MICROS),
            SYS_nanosleep => Timeout::After(0, NANOS),
            SYS_clock_nanosleep if arguments[1] as c_int & TIMER_ABSTIME != 0 => {
                Timeout::At(2, arguments[0] as clockid_t)
            }
            SYS_clock_nanosleep | SYS_ppoll | SYS_rt_sigtimedwait => Timeout::After(2, NANOS),
            SYS_epoll_pwait2 | SYS_semtimedop => Timeout::After(3, NANOS),
            SYS_pselect6 => Timeout::After(4, NANOS),
            SYS_mq_timedsend | SYS_mq_timedreceive => Timeout::At(4, CLOCK_REALTIME),
            SYS_futex_waitv => Timeout::At(3, arguments[4] as clockid_t),
            _ => Timeout::None,
        }
    }
}

impl Wait {
    /// Returns a wait without a timeout.
    pub fn endless(call: Call, condition: Condition) -> Box<Wait> {
        Box::new(Wait {
            call,
            condition,
            deadline: None,
            is_expired: false,
            is_untraced: false,
            timeout: Timeout::None,
        })
    }

    pub fn is_for_rest(&self) -> bool {
        matches!(self.condition, Condition::Rest(_))
    }

    pub fn expire(&mut self) {
        self.is_expired = true;
        self.deadline = None;
    }

    /// Returns the call that waits for the same event, but forever.
    pub fn without_timeout(&self) -> Call {
        match (self.call.number(), self.timeout) {
            (SYS_nanosleep | SYS_clock_nanosleep, _) => self.call.with_number(SYS_pause),
            (_, Timeout::Millis(position)) => self.call.with_argument(position, u64::MAX),
            (_, Timeout::After(position, _) | Timeout::At(position, _)) => {
                self.call.with_argument(position, 0)
            }
            (_, Timeout::None | Timeout::OfSocket(_)) => self.call,
        }
    }

    /// Ends the wait of a parked thread as its timeout does.
    pub fn time_out(&self, id: Tracee) {
        id.skip(self.call, self.write_timeout_results(id));
    }

    /// Writes the outputs that the call has after a timeout, and returns its result.
    pub fn write_timeout_results(&self, id: Tracee) -> i64 {
        let arguments = self.call.arguments();
        let error = match self.call.number() {
            SYS_poll | SYS_ppoll => {
                clear_poll_results(id, arguments[0], arguments[1] as usize);
                self.write_time_left(id, 0);
                0
            }
            SYS_select | SYS_pselect6 => {
                let empty_set = vec![0; (arguments[0] as u32).div_ceil(64) as usize * 8];
                for set in &arguments[1..=3] {
                    id.write_bytes(*set, &empty_set);
                }
                self.write_time_left(id, 0);
                0
            }
            SYS_futex | SYS_futex_waitv => ETIMEDOUT,
            SYS_mq_timedsend | SYS_mq_timedreceive => ETIMEDOUT,
            SYS_rt_sigtimedwait | SYS_semtimedop => EAGAIN,
            SYS_connect => EINPROGRESS,
            _ if matches!(self.timeout, Timeout::OfSocket(_)) => EAGAIN,
            _ => 0,
        };
        -i64::from(error)
    }

    /// Writes the rest of the timeout, for the calls that report it.
    pub fn write_time_left(&self, id: Tracee, left: Time) {
        let Timeout::After(position, unit) = self.timeout else {
            return;
        };
        let position = match self.call.number() {
            SYS_nanosleep | SYS_clock_nanosleep => position + 1,
            _ if self.overwrites_timeout() => position,
            _ => return,
        };
        id.write_words(self.call.arguments()[position], from_nanos(left, unit));
    }

    /// Returns whether the call replaces its timeout with the time that is left.
    fn overwrites_timeout(&self) -> bool {
        let has_timeout = self.deadline.is_some() || self.is_expired;
        has_timeout && matches!(self.call.number(), SYS_select | SYS_pselect6 | SYS_ppoll)
    }

    /// Returns the way in which the call continues once its descriptors are ready. It will not
    /// block, so it can keep its timeout.
    pub fn resume_when_ready(self: Box<Wait>) -> Resume {
        if self.overwrites_timeout() {
            Resume::IntoKernel(self)
        } else {
            Resume::Plainly
        }
    }
}

fn clear_poll_results(id: Tracee, address: u64, count: usize) {
    let Some(mut entries) = id.read_bytes(address, count * size_of::<pollfd>()) else {
        return;
    };
    for entry in entries.chunks_mut(size_of::<pollfd>()) {
        entry[std::mem::offset_of!(pollfd, revents)..].fill(0);
    }
    id.write_bytes(address, &entries);
}

impl Supervisor {
    /// Makes a thread wait for a condition, until the timeout of its call.
    pub fn wait(&mut self, id: Tracee, call: Call, timeout: Timeout, condition: Condition) -> Step {
        match self.prepare_wait(id, call, timeout, condition) {
            Some(wait) => begin(wait),
            None => CONTINUE,
        }
    }

    /// Returns `None` if the call does not wait, because its timeout is zero or invalid.
    pub fn prepare_wait(
        &mut self,
        id: Tracee,
        call: Call,
        timeout: Timeout,
        condition: Condition,
    ) -> Option<Box<Wait>> {
        let mut wait = Wait::endless(call, condition);
        wait.timeout = timeout;

        let arguments = call.arguments();
        let deadline = match timeout {
            Timeout::None => return Some(wait),
            Timeout::Millis(position) => match arguments[position] as c_int {
                ..0 => return Some(wait),
                0 => return None,
                millis => self.now + i64::from(millis) * 1_000_000,
            },
            Timeout::After(position, _) | Timeout::At(position, _) if arguments[position] == 0 => {
                return Some(wait);
            }
            Timeout::After(position, unit) => {
                let length = to_nanos(id.read_words(arguments[position])?, unit);
                self.now + length.filter(|length| *length > 0)?
            }
            Timeout::At(position, clock) => {
                let time = to_nanos(id.read_words(arguments[position])?, NANOS)?;
                self.virtual_time_of(id, clock, time)
            }
            Timeout::OfSocket(length) => self.now + length,
        };

        // The kernel repeats a call that a signal without a handler has interrupted.
        let interrupted = self.thread(id).interrupted.take();
        wait.deadline = Some(match interrupted {
            Some((address, deadline)) if address == call.0.rip => deadline,
            _ => round_up(deadline, self.grain_of(id, &wait.condition, deadline)),
        });
        Some(wait)
    }

    /// Returns the time of which the end of a wait is a multiple.
    fn grain_of(&mut self, id: Tracee, condition: &Condition, deadline: Time) -> Time {
        let is_nap = matches!(condition, Condition::Time) && deadline - self.now < NAP_MAX;
        if !self.has_coarse_timers {
            GRAIN
        } else if self.is_harness(id) {
            // The poller of assertions sleeps in a wait for a signal, which is an event.
            match condition {
                Condition::Time | Condition::Event => POLLING_GRAIN,
                _ => HARNESS_GRAIN,
            }
        } else if is_nap && self.thread(id).group != HARNESS {
            NAP_GRAIN
        } else {
            GRAIN
        }
    }

    /// Handles `nanosleep` and `clock_nanosleep`.
    pub fn sleep(&mut self, id: Tracee, call: Call) -> Step {
        let clock = call.arguments()[0] as clockid_t;
        if call.number() == SYS_clock_nanosleep && !is_among(clock, WALL_CLOCKS | STEADY_CLOCKS) {
            // Processor time passes only while other threads run.
            self.refuse(id, "a sleep on a clock of processor time");
        }
        self.wait(id, call, Timeout::of(call), Condition::Time)
    }

    /// Lets a parked thread make its call, because one of its descriptors is ready.
    pub fn unpark(&mut self, id: Tracee) {
        let thread = self.thread(id);
        thread.state = match thread.take_state() {
            State::Parked(wait) => State::Ready(wait.resume_when_ready()),
            other => other,
        };
    }
}

/// Begins a wait. The thread is parked if the supervisor can tell when the wait is over.
pub fn begin(wait: Box<Wait>) -> Step {
    match wait.condition {
        Condition::Event | Condition::Unknown => Step::EnterKernel(wait),
        _ => Step::Leave(State::Parked(wait)),
    }
}
