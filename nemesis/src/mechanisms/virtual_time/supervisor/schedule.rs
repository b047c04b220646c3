//! Chooses the next thread, and lets time pass when there is none.
//!
//! No choice here depends on real time, or on the order in which the kernel reports events.

use std::thread::sleep;
use std::time::Duration;

use super::state::{Disturbance, Resume, State, Supervisor, Time};
use super::waits::Condition;
use crate::virtual_time::tracee::Tracee;

/// Times at rest are multiples of this. A program that reads its clock once more, as it may if a
/// path is longer, then seldom shifts all later times. It is Linux's default slack of timers.
pub const GRAIN: Time = 50_000;

/// The real time between two looks at a world in which all threads wait without a deadline.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Rounds a time up to a multiple of `grain`.
pub fn round_up(time: Time, grain: Time) -> Time {
    time.saturating_add(grain - 1) / grain * grain
}

impl Supervisor {
    /// Runs all threads until the harness ends, or until a program is refused.
    pub fn run(&mut self) {
        while self.exit_code.is_none() && self.refusal.is_none() {
            self.forward_signals();
            self.settle();
            match self.choose_ready() {
                Some(id) => self.give_turn(id),
                None => self.wake_next(),
            }
        }
    }

    /// Chooses one of the threads that are ready.
    fn choose_ready(&mut self) -> Option<Tracee> {
        let ready = self.threads.iter().filter(|thread| {
            matches!(thread.state, State::Ready(_)) && !self.is_paused(thread.group)
        });
        let ready = Vec::from_iter(ready.map(|thread| thread.id));
        self.choose(ready)
    }

    /// Chooses the oldest thread of the harness, or else one of the group with the lowest number.
    /// Groups affect each other only through the harness, so only the order within a group
    /// matters, and the seed decides that.
    fn choose(&mut self, mut candidates: Vec<Tracee>) -> Option<Tracee> {
        if candidates.len() <= 1 {
            return candidates.pop();
        }
        if let Some(id) = candidates.iter().find(|id| self.is_harness(**id)) {
            return Some(*id);
        }

        let groups = candidates.iter().map(|id| self.thread(*id).group);
        let group = groups.min()?;
        candidates.retain(|id| self.thread(*id).group == group);
        match candidates[..] {
            [only] => Some(only),
            _ => Some(self.group(group).order.one_of(&candidates)),
        }
    }

    /// Makes at least one thread ready, or lets time pass.
    fn wake_next(&mut self) {
        // A thread may take the data for which another waits too, so wake only one.
        let (readable, has_news) = self.poll_descriptors();
        if let Some(id) = self.choose(readable) {
            return self.unpark(id);
        }
        if self.wake_from_kernel() {
            return;
        }

        self.set_time(round_up(self.now, GRAIN));
        if self.end_due_waits() || self.ring_due_alarms() || self.end_rest(has_news) {
            return;
        }
        match self.next_deadline() {
            Some(deadline) => {
                self.set_time(deadline);
                self.end_due_waits();
            }
            // Only the world outside can wake a thread now.
            None => {
                sleep(IDLE_POLL_INTERVAL);
                self.disturb(Disturbance::All);
            }
        }
    }

    /// Ends the waits whose deadlines have come, and returns whether there were any.
    fn end_due_waits(&mut self) -> bool {
        let due = self.threads.iter().filter(|thread| {
            thread.deadline().is_some_and(|time| time <= self.now)
                && !self.is_paused(thread.group)
                && !thread.parked().is_some_and(|wait| wait.is_for_rest())
        });
        let due = Vec::from_iter(due.map(|thread| thread.id));

        for &id in &due {
            let thread = self.thread(id);
            thread.state = match thread.take_state() {
                State::Parked(wait) => {
                    wait.time_out(id);
                    State::Ready(Resume::Plainly)
                }
                State::InKernel(Some(mut wait)) => {
                    wait.expire();
                    id.interrupt();
                    State::InKernel(Some(wait))
                }
                _ => State::Ready(Resume::Plainly),
            };
            if matches!(thread.state, State::InKernel(_)) {
                self.disturb(Disturbance::InKernel);
            }
        }
        !due.is_empty()
    }

    /// Wakes the thread that awaits the rest, if it has a reason to wake. `has_news` is true if one
    /// of its descriptors is ready.
    fn end_rest(&mut self, has_news: bool) -> bool {
        let (now, has_new_stall) = (self.now, self.has_new_stall);
        for thread in &mut self.threads {
            let Some(wait) = thread.parked() else {
                continue;
            };
            let is_due = wait.deadline.is_some_and(|time| time <= now);
            if matches!(wait.condition, Condition::Rest(_)) && (has_news || has_new_stall || is_due)
            {
                thread.id.skip(wait.call, has_new_stall.into());
                thread.state = State::Ready(Resume::Plainly);
                self.has_new_stall = false;
                return true;
            }
        }
        false
    }

    fn next_deadline(&self) -> Option<Time> {
        let threads = self.threads.iter();
        let threads = threads.filter(|thread| !self.is_paused(thread.group));
        let waits = threads.filter_map(|thread| thread.deadline());
        waits.chain(self.next_alarm()).min()
    }
}
