//! Follows a thread through its turn, from one stop to the next.
//!
//! The supervisor sleeps while the thread runs. A thread may also block in a call that the filter
//! does not stop, or never stop at all. So a timer interrupts the supervisor's sleep, and it then
//! looks at the thread.

use nix::errno::Errno;
use nix::libc::{self, c_int};

use super::in_kernel::end_untraced;
use super::schedule::GRAIN;
use super::state::{Resume, State, Supervisor, Time};
use super::ticker::TICK;
use super::waits::Wait;
use crate::virtual_time::tracee::{self, Status, Stop, Tracee};

const MILLISECOND: Time = 1_000_000;

/// The unit of the processor times in `/proc`.
const STAT_TICK: Time = 10 * MILLISECOND;

/// The processor time after which a thread that never stops loses its turn. That depends on real
/// time, so it must be longer than the usual work between two calls, such as the start of Python.
const COMPUTING_MAX: Time = 500 * MILLISECOND;

/// The number of stops without a passing of time after which a thread is delayed. The start of
/// Python has a third as many.
const STOPS_MAX: u32 = 4096;

/// The smallest such number, for a thread that has used up its allowance again and again.
const STOPS_MIN: u32 = 16;

/// The delay for a thread that has too many stops, and the longest for one that yields.
const SPIN_DELAY: Time = MILLISECOND;

/// The record of a thread that may be spinning. Such a thread waits for another thread or for the
/// time, so it must be delayed, or the world would never come to rest.
#[derive(Default)]
pub struct Patience {
    /// The number of stops since the thread last waited for some time.
    stops: u32,
    /// The number of delays since then.
    delays: u32,
    /// True if the thread has computed for too long since then.
    is_computing: bool,
    /// The time at which the thread last began to wait.
    pub waited_since: Option<Time>,
}

/// The next step of the thread with the turn.
pub enum Step {
    /// The thread continues, and receives this signal unless it is 0.
    Continue(c_int),
    /// The thread makes a call that may block in the kernel.
    EnterKernel(Box<Wait>),
    /// The turn is over, and the thread is in this state.
    Leave(State),
}

/// The thread continues without a signal.
pub const CONTINUE: Step = Step::Continue(0);

impl Patience {
    /// Returns whether the next stop that is counted delays the thread.
    pub fn is_used_up(&self) -> bool {
        self.stops >= STOPS_MAX.unbounded_shr(self.delays).max(STOPS_MIN)
    }

    /// Counts a stop, and returns a delay if the thread has had too many.
    fn count_stop(&mut self) -> Option<Time> {
        if !self.is_used_up() {
            self.stops += 1;
            return None;
        }
        self.stops = 0;
        self.delays += 1;
        Some(SPIN_DELAY)
    }

    /// Returns the delay for a thread that yields. At first, it only lets other threads run.
    pub fn delay_for_yield(&mut self) -> Time {
        // Locks yield a few times before they sleep.
        const FREE_YIELDS: u32 = 4;
        const FIRST_DELAY: Time = 1_000;
        self.delays += 1;
        match self.delays.checked_sub(FREE_YIELDS) {
            Some(doublings) => (FIRST_DELAY << doublings.min(20)).min(SPIN_DELAY),
            None => 0,
        }
    }

    /// Forgets the record if time has passed while the thread waited. Two threads that only wake
    /// each other keep theirs.
    fn begin_turn(&mut self, now: Time) {
        if self
            .waited_since
            .take()
            .is_some_and(|since| now - since >= GRAIN)
        {
            *self = Patience::default();
        }
    }
}

impl Supervisor {
    /// Lets a thread that is ready run until it waits or ends.
    pub fn give_turn(&mut self, mut id: Tracee) {
        let now = self.now;
        let thread = self.thread(id);
        thread.patience.begin_turn(now);
        let mut step = match thread.take_state() {
            State::Ready(Resume::IntoKernel(wait)) => Step::EnterKernel(wait),
            State::Ready(Resume::AfterStop(stop, wait)) => self.handle_stop(id, stop, wait),
            _ => CONTINUE,
        };

        loop {
            // The thread's last call may have sent a signal. That may even have ended the thread.
            self.settle();
            if self.find(id).is_none() || self.refusal.is_some() {
                return;
            }

            let clock = self.lend_clock(id);
            let next = match step {
                Step::Continue(signal) => {
                    id.resume(signal);
                    self.await_stop(&mut id)
                }
                Step::EnterKernel(wait) => self.enter_kernel(id, wait),
                Step::Leave(state) => return self.end_turn(id, state),
            };
            self.now = clock.map_or(self.now, |clock| clock.now().max(self.now));

            step = match next {
                Some(State::Woken(stop, wait)) => self.handle_counted_stop(id, stop, wait),
                Some(state) => Step::Leave(state),
                None => return,
            };
        }
    }

    fn end_turn(&mut self, id: Tracee, state: State) {
        let now = self.now;
        let thread = self.thread(id);
        let is_for_rest = matches!(&state, State::Parked(wait) if wait.is_for_rest());
        if is_for_rest {
            // This thread drives the simulation, so it never spins.
            thread.patience = Patience::default();
        } else if !matches!(state, State::Delayed(_)) {
            thread.patience.waited_since = Some(now);
        }
        thread.state = state;
    }

    /// Handles a stop, and delays a thread that has had too many.
    fn handle_counted_stop(&mut self, id: Tracee, stop: Stop, wait: Option<Box<Wait>>) -> Step {
        let step = self.handle_stop(id, stop, wait);
        let Some(thread) = self.find(id) else {
            return step;
        };
        if matches!(step, Step::Continue(0))
            && let Some(delay) = thread.patience.count_stop()
        {
            return Step::Leave(State::Delayed(self.now + delay));
        }
        step
    }

    /// `wait` is the wait that the thread has left to the kernel, if it comes from one.
    fn handle_stop(&mut self, id: Tracee, stop: Stop, wait: Option<Box<Wait>>) -> Step {
        match (stop, wait) {
            (Stop::Call, _) => self.handle_call(id),
            (Stop::CallEnd, Some(wait)) => self.leave_kernel(id, &wait),
            (Stop::Interrupt, Some(wait)) if wait.is_untraced => end_untraced(id, &wait),
            (Stop::Birth | Stop::Vfork, _) => self.handle_birth(id, stop),
            (Stop::Exec, _) => self.handle_exec(id),
            (Stop::Signal(libc::SIGSEGV), _) if self.emulate_rdtsc(id) => CONTINUE,
            (Stop::Signal(signal), _) => self.handle_signal(id, signal),
            (Stop::Group, _) => self.handle_group_stop(id),
            (Stop::Interrupt | Stop::CallEnd, _) => CONTINUE,
        }
    }

    /// Waits until the running thread stops, and returns that stop as `State::Woken`. Returns
    /// another state if the thread loses its turn, and `None` if it has ended. An exec may change
    /// the thread's `id`.
    fn await_stop(&mut self, id: &mut Tracee) -> Option<State> {
        let mut first_ticks = None;
        let mut computed = None;
        // Most turns end before the first tick. An exec or an end may need other threads to go first.
        let mut first_event = Some(id.await_event()).filter(|it| *it != Err(Errno::ECHILD));
        loop {
            match first_event.take().unwrap_or_else(tracee::await_event) {
                Ok((other, Status::Stopped(Stop::Exec))) if other.other_thread() == Some(*id) => {
                    self.rename_thread(*id, other);
                    *id = other;
                    return Some(State::Woken(Stop::Exec, None));
                }
                Ok((other, Status::Stopped(stop))) if other == *id => {
                    return Some(match (stop, computed) {
                        (Stop::Interrupt, Some(time)) => State::Delayed(self.now + time),
                        _ => State::Woken(stop, None),
                    });
                }
                Ok((other, status)) => {
                    self.note_event(other, status);
                    self.find(*id)?;
                }
                Err(Errno::EINTR) if self.is_blocked(*id) => {
                    self.ticker.hasten();
                    if let Some(state) = self.handle_blocked(*id) {
                        return Some(state);
                    }
                }
                Err(Errno::EINTR) if computed.is_none() => {
                    self.ticker.note_calm();
                    computed = self.interrupt_if_computing(*id, &mut first_ticks);
                }
                Err(Errno::EINTR) => {}
                Err(_) => return None,
            }
        }
    }

    /// Interrupts a thread that has run for too long without a stop, and returns for how long.
    /// That time then passes on the virtual clock too. `first_ticks` is the thread's processor time
    /// at the first look since its last stop.
    fn interrupt_if_computing(
        &mut self,
        id: Tracee,
        first_ticks: &mut Option<i64>,
    ) -> Option<Time> {
        let thread = self.thread(id);
        let ticks = thread.read_stat()?.ticks;
        let time = (ticks - *first_ticks.get_or_insert(ticks)) * STAT_TICK;
        if time < COMPUTING_MAX && !thread.patience.is_computing {
            return None;
        }

        thread.patience.is_computing = true;
        self.ticker.hasten();
        id.interrupt();
        Some(time.max(TICK))
    }
}
