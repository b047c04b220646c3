//! Keeps the queues of private futexes, on which the threads of one process wait for each other
//! (`man 2 futex`). These are the most frequent waits. Any other futex is left to the kernel.

use nix::libc::*;

use super::state::{Resume, State, Supervisor};
use super::turn::{CONTINUE, Step};
use super::waits::{Condition, NANOS, Timeout, Wait};
use crate::virtual_time::tracee::{Call, Tracee};

/// Matches every waiter.
const ALL_BITS: u32 = u32::MAX;

// Missing in `libc`.
const FUTEX_LOCK_PI2: c_int = 13;

impl Supervisor {
    pub fn handle_futex(&mut self, id: Tracee, call: Call) -> Step {
        let [address, operation, value, _, other_address, bits] = call.arguments();
        let operation = operation as c_int;
        let is_private = operation & FUTEX_PRIVATE_FLAG != 0;
        let clock = if operation & FUTEX_CLOCK_REALTIME == 0 {
            CLOCK_MONOTONIC
        } else {
            CLOCK_REALTIME
        };

        let (timeout, bits) = match operation & FUTEX_CMD_MASK {
            FUTEX_WAIT => (Timeout::After(3, NANOS), ALL_BITS),
            FUTEX_WAIT_BITSET => (Timeout::At(3, clock), bits as u32),
            FUTEX_LOCK_PI => {
                return self.wait(id, call, Timeout::At(3, CLOCK_REALTIME), Condition::Event);
            }
            FUTEX_LOCK_PI2 | FUTEX_WAIT_REQUEUE_PI => {
                return self.wait(id, call, Timeout::At(3, clock), Condition::Event);
            }
            FUTEX_WAKE if is_private => return self.wake(id, call, value as c_int, ALL_BITS),
            FUTEX_WAKE_BITSET if is_private => {
                return self.wake(id, call, value as c_int, bits as u32);
            }
            _ => {
                // The rarer operations move waiters between two futexes. Wake them all instead,
                // since every waiter must expect to be woken without a reason.
                self.wake_parked(id, address, c_int::MAX, ALL_BITS);
                self.wake_parked(id, other_address, c_int::MAX, ALL_BITS);
                return wake_in_kernel(call);
            }
        };
        if !is_private {
            return self.wait(id, call, timeout, Condition::Event);
        }

        // If the word has changed, the kernel refuses the call at once.
        let mut word = [0; 4];
        if id.read_into(address, &mut word).is_none() || word != (value as u32).to_ne_bytes() {
            return CONTINUE;
        }
        self.wait(id, call, timeout, Condition::Futex(address, bits))
    }

    /// Wakes up to `count` waiters of a private futex.
    fn wake(&mut self, id: Tracee, call: Call, count: c_int, bits: u32) -> Step {
        let address = call.arguments()[0];
        let woken = self.wake_parked(id, address, count, bits);
        if woken < count.max(1) && self.has_waiter_in_kernel(id) {
            return wake_in_kernel(call);
        }

        id.skip(call, woken.into());
        CONTINUE
    }

    /// Wakes the parked waiters that have waited longest, and returns their number.
    fn wake_parked(&mut self, id: Tracee, address: u64, count: c_int, bits: u32) -> c_int {
        let process = self.thread(id).process;
        let mut waiters = Vec::new();
        for thread in self.threads.iter_mut().filter(|it| it.process == process) {
            // A signal may have sent a waiter on its way to the kernel, where it would miss this.
            if let State::Parked(wait) | State::Ready(Resume::IntoKernel(wait)) = &thread.state
                && let Condition::Futex(awaited, awaited_bits) = wait.condition
                && awaited == address
                && awaited_bits & bits != 0
            {
                waiters.push((thread.patience.waited_since, wait.call, thread));
            }
        }
        waiters.sort_by_key(|(since, ..)| *since);
        waiters.truncate(count.max(1) as usize);

        let woken = waiters.len() as c_int;
        for (_, call, thread) in waiters {
            thread.id.skip(call, 0);
            thread.state = State::Ready(Resume::Plainly);
        }
        woken
    }

    /// Returns whether a thread of the caller's process may wait for a private futex in the kernel.
    fn has_waiter_in_kernel(&mut self, id: Tracee) -> bool {
        let process = self.thread(id).process;
        let mut threads = self.threads.iter().filter(|it| it.process == process);
        threads.any(|thread| match &thread.state {
            State::InKernel(Some(wait)) => {
                matches!(wait.condition, Condition::Futex(..))
                    || wait.call.number() == SYS_futex_waitv
            }
            _ => false,
        })
    }
}

fn wake_in_kernel(call: Call) -> Step {
    Step::EnterKernel(Wait::endless(call, Condition::Event))
}
