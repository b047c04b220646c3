//! Wakes the threads that have received a signal.
//!
//! A parked thread is stopped, so no signal interrupts it. The supervisor sees every cause of a
//! signal, and then leaves the wait of such a thread to the kernel, which does the rest.

use std::fs;
use std::sync::atomic::{AtomicI32, Ordering::Relaxed};

use nix::libc::{self, c_int};

use super::state::{Disturbance, Resume, State, Supervisor};
use super::turn::Step;
use super::waits::{Condition, Wait};
use crate::virtual_time::tracee::{Call, Tracee};

/// The signals that do nothing without a handler.
const HARMLESS: [c_int; 4] = [libc::SIGCHLD, libc::SIGURG, libc::SIGWINCH, libc::SIGCONT];

/// The last signal that the supervisor has received for the harness, or 0.
pub static RECEIVED: AtomicI32 = AtomicI32::new(0);

/// The sets of signals of a thread, in which signal 1 is the lowest bit (`man 5 proc_pid_status`).
#[derive(Default)]
struct SignalSets {
    /// The pending signals for this thread.
    own: u64,
    /// The pending signals for any thread of the process.
    shared: u64,
    blocked: u64,
    ignored: u64,
    caught: u64,
}

fn bit(signal: c_int) -> u64 {
    1 << (signal - 1)
}

impl SignalSets {
    fn of(id: Tracee) -> SignalSets {
        let mut sets = SignalSets::default();
        let status = fs::read_to_string(format!("/proc/{0}/task/{0}/status", id.0));
        for line in status.iter().flat_map(|status| status.lines()) {
            let (set, digits) = match line.split_once(":\t") {
                Some(("SigPnd", digits)) => (&mut sets.own, digits),
                Some(("ShdPnd", digits)) => (&mut sets.shared, digits),
                Some(("SigBlk", digits)) => (&mut sets.blocked, digits),
                Some(("SigIgn", digits)) => (&mut sets.ignored, digits),
                Some(("SigCgt", digits)) => (&mut sets.caught, digits),
                _ => continue,
            };
            *set = u64::from_str_radix(digits, 16).unwrap_or(0);
        }
        sets
    }

    /// Returns the signals that would interrupt a wait of the thread.
    fn interrupting(&self) -> u64 {
        let harmless: u64 = HARMLESS.into_iter().map(bit).sum();
        !self.blocked & !self.ignored & (self.caught | !harmless)
    }
}

impl Supervisor {
    /// Passes on a signal such as that of Ctrl-C to the harness.
    pub fn forward_signals(&mut self) {
        if let signal @ 1.. = RECEIVED.swap(0, Relaxed) {
            // SAFETY: the call takes numbers. The harness is a child that has not been reaped.
            unsafe { libc::kill(self.root.0, signal) };
            self.disturb(Disturbance::Process(self.root));
        }
    }

    /// Wakes the parked threads for which a disturbance may have left a signal.
    pub fn wake_signalled(&mut self, disturbance: Disturbance) {
        match disturbance {
            Disturbance::Process(process) => self.wake_in(process, true),
            Disturbance::All => {
                for process in Vec::from_iter(self.processes.keys().copied()) {
                    self.wake_in(Tracee(process), false);
                }
            }
            Disturbance::None | Disturbance::InKernel => {}
        }
    }

    /// Wakes one thread for the signals of a process. If `may_have_own`, also wakes each thread
    /// that has a signal of its own.
    fn wake_in(&mut self, process: Tracee, may_have_own: bool) {
        let mut taken = 0;
        for thread in self.threads.iter_mut().filter(|it| it.process == process) {
            // No signal interrupts a call on a disk, or the thread that drives the simulation.
            let Some(Condition::Time | Condition::Futex(..) | Condition::Ready(_)) =
                thread.parked().map(|wait| &wait.condition)
            else {
                continue;
            };

            let sets = SignalSets::of(thread.id);
            let shared = sets.shared & !taken;
            if (sets.own | shared) & sets.interrupting() != 0
                && let State::Parked(wait) = thread.take_state()
            {
                thread.state = State::Ready(Resume::IntoKernel(wait));
                taken |= shared & sets.interrupting();
            }
            if !may_have_own && shared & !taken & !sets.ignored == 0 {
                return;
            }
        }
    }

    /// Handles a signal that a thread is about to receive.
    pub fn handle_signal(&mut self, id: Tracee, signal: c_int) -> Step {
        // With a handler, an interrupted call fails. Otherwise it is repeated.
        let thread = self.thread(id);
        if thread.interrupted.is_some() && SignalSets::of(id).caught & bit(signal) != 0 {
            thread.interrupted = None;
        }
        Step::Continue(signal)
    }

    /// Leaves a thread stopped until its process receives SIGCONT.
    pub fn handle_group_stop(&mut self, id: Tracee) -> Step {
        id.listen();
        // The parent learns of the stop.
        self.disturb(Disturbance::All);
        let wait = Wait::endless(Call::default(), Condition::Event);
        self.thread(id).state = State::InKernel(None);
        Step::Leave(State::InKernel(Some(wait)))
    }
}
