//! The waits that only the kernel can end, such as one for a child.
//!
//! The thread makes its call without a timeout, and stops when the call ends. At its deadline, the
//! supervisor interrupts the call, and gives it the result of a timeout. This works for any wait,
//! but it is slow: the kernel does not report that it has woken a thread, so the supervisor has to
//! read the states of such threads in `/proc`.

use std::thread::{sleep, yield_now};
use std::time::Duration;

use nix::libc;

use super::state::{Disturbance, Resume, State, Supervisor, Thread};
use super::turn::{CONTINUE, Step};
use super::waits::{Condition, Wait};
use crate::virtual_time::tracee::{self, Status, Tracee};

/// The results with which the kernel marks a call that a signal has interrupted (linux/errno.h).
const RESTART_RESULTS: std::ops::RangeInclusive<i64> = -516..=-512;

/// The call is repeated from its beginning, unless a handler runs. It then fails with `EINTR`.
const RESTART_WITHOUT_HANDLER: i64 = -514;

/// Gives the core to other threads, at first by yielding, and then by sleeping.
#[derive(Default)]
struct Backoff {
    rounds: u32,
}

impl Backoff {
    /// After this many rounds, a thread is not about to stop. It runs outside its turn, because it
    /// was woken from a call that the filter does not stop.
    const ROUNDS_MAX: u32 = 5_000;

    fn pause(&mut self) {
        // A yield is much faster, but the kernel need not honour it.
        const YIELDS: u32 = 4;
        self.rounds += 1;
        if self.rounds <= YIELDS {
            yield_now();
        } else {
            sleep(Duration::from_micros(50));
        }
    }
}

impl Supervisor {
    /// Lets the thread with the turn make its call. Returns `State::Woken` if the call ends at
    /// once, `State::InKernel` if it blocks, and `None` if the thread has ended.
    pub fn enter_kernel(&mut self, id: Tracee, wait: Box<Wait>) -> Option<State> {
        id.set_call(wait.without_timeout());
        id.finish_call();
        self.thread(id).state = State::InKernel(Some(wait));

        let mut backoff = Backoff::default();
        loop {
            backoff.pause();
            self.take_events();
            let is_woken = matches!(self.find(id)?.state, State::Woken(..));
            if is_woken || self.is_blocked(id) {
                return Some(self.thread(id).take_state());
            }
        }
    }

    /// Restores the arguments of a call that has ended in the kernel, and gives it the results that
    /// it would have had with its timeout.
    pub fn leave_kernel(&mut self, id: Tracee, wait: &Wait) -> Step {
        let Some(end) = id.call() else {
            return CONTINUE;
        };
        let mut result = end.result();
        let will_restart = RESTART_RESULTS.contains(&result);

        if wait.is_expired && is_interrupted(result) {
            result = wait.write_timeout_results(id);
        } else if let Some(deadline) = wait.deadline {
            wait.write_time_left(id, (deadline - self.now).max(0));
            if will_restart {
                result = RESTART_WITHOUT_HANDLER;
                self.thread(id).interrupted = Some((end.0.rip, deadline));
            }
        }

        let result = self.correct_clock_results(id, wait.call, result);
        id.set_call(wait.call.with_result(result));
        self.note_call_end(wait.call);
        CONTINUE
    }

    /// Returns whether a thread sleeps in the kernel. One that waits for a disk does not, because
    /// no virtual time may pass meanwhile.
    pub fn is_blocked(&mut self, id: Tracee) -> bool {
        let thread = self.thread(id);
        let process = thread.process;
        match thread.read_stat().map(|stat| stat.state) {
            Some(b'S') => true,
            // The kernel reports the end of a first thread only with that of its whole process.
            Some(b'Z') => self.has_other_threads(process),
            _ => false,
        }
    }

    fn has_other_threads(&self, process: Tracee) -> bool {
        let mut threads = self.threads.iter();
        threads.any(|thread| thread.process == process && thread.id != process)
    }

    /// Looks at the threads that any other thread may have woken. Returns whether one is ready now.
    pub fn wake_from_kernel(&mut self) -> bool {
        let needs_look = |thread: &Thread| is_watched(thread) || is_woken(thread);
        if !self.threads.iter().any(needs_look) {
            return false;
        }
        self.await_quiet(is_watched) || self.disturbance != Disturbance::None
    }

    /// Waits until the kernel has finished with all threads that were disturbed.
    pub fn settle(&mut self) {
        while self.disturbance != Disturbance::None {
            let disturbance = std::mem::take(&mut self.disturbance);
            self.await_quiet(|thread| match (&thread.state, disturbance) {
                (State::InKernel(_), _) | (_, Disturbance::All) => true,
                (_, Disturbance::Process(process)) => thread.process == process,
                _ => false,
            });
            self.wake_signalled(disturbance);
        }
    }

    /// Waits until each of the selected threads is blocked or stopped, or has ended. Then makes the
    /// woken threads ready, and returns whether there were any.
    fn await_quiet(&mut self, is_selected: impl Fn(&Thread) -> bool) -> bool {
        let mut backoff = Backoff::default();
        loop {
            self.take_events();
            let selected = self.threads.iter().filter(|thread| is_selected(thread));
            let mut moving = Vec::from_iter(selected.map(|thread| thread.id));
            moving.retain(|id| !self.is_still(*id));

            // A thread that has stopped in the meantime may have woken one that was already seen.
            if !self.take_events() && moving.is_empty() {
                break;
            }
            if backoff.rounds == Backoff::ROUNDS_MAX {
                moving.iter().for_each(|id| id.interrupt());
            }
            backoff.pause();
        }

        let mut has_woken = false;
        for thread in &mut self.threads {
            thread.state = match thread.take_state() {
                State::Woken(stop, wait) => {
                    has_woken = true;
                    State::Ready(Resume::AfterStop(stop, wait))
                }
                other => other,
            };
        }
        has_woken
    }

    fn is_still(&mut self, id: Tracee) -> bool {
        let thread = self.thread(id);
        let process = thread.process;
        let is_in_kernel = matches!(thread.state, State::InKernel(_));
        match thread.read_stat().map(|stat| stat.state) {
            Some(b't') => true,
            Some(b'S') => is_in_kernel,
            Some(b'Z') => id == process && self.has_other_threads(process),
            _ => false,
        }
    }

    /// Notes all events that have happened, and returns whether there were any.
    fn take_events(&mut self) -> bool {
        let mut has_events = false;
        while let Some((id, status)) = tracee::take_event() {
            self.note_event(id, status);
            has_events = true;
        }
        has_events
    }

    /// Notes an event of a thread that does not have the turn.
    pub fn note_event(&mut self, id: Tracee, status: Status) {
        let Some(thread) = self.find(id) else {
            return self.early_events.push((id, status));
        };
        let Status::Stopped(stop) = status else {
            return self.handle_end(id, status);
        };

        let wait = match thread.take_state() {
            State::InKernel(wait) => wait,
            _ => None,
        };
        thread.state = State::Woken(stop, wait);
    }
}

/// Returns whether a call has this result because it was interrupted.
pub fn is_interrupted(result: i64) -> bool {
    RESTART_RESULTS.contains(&result) || result == -i64::from(libc::EINTR)
}

/// Gives the result of a timeout to an untraced call that was interrupted at its deadline.
pub fn end_untraced(id: Tracee, wait: &Wait) -> Step {
    if let Some(end) = id.call()
        && wait.is_expired
        && end.number() == wait.call.number()
        && end.result() == -i64::from(libc::EINTR)
    {
        id.set_call(end.with_result(wait.write_timeout_results(id)));
    }
    CONTINUE
}

/// Returns whether a thread is in the kernel, and may be woken by a call that the filter lets pass.
fn is_watched(thread: &Thread) -> bool {
    match &thread.state {
        State::InKernel(Some(wait)) => {
            !matches!(wait.condition, Condition::Time | Condition::Event)
        }
        State::InKernel(None) => true,
        _ => false,
    }
}

fn is_woken(thread: &Thread) -> bool {
    matches!(thread.state, State::Woken(..))
}
