//! The births, execs and ends of threads and processes.

use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::state::{Disturbance, Process, Resume, State, Supervisor, Thread};
use super::turn::{CONTINUE, Step};
use crate::virtual_time::clock_page::{ClockPage, auxiliary_value};
use crate::virtual_time::tracee::{self, Status, Stop, Tracee};

/// The number of random bytes that the kernel passes to a new program.
const START_ENTROPY: usize = 16;

impl Supervisor {
    /// Adopts the thread or the process that a thread has started.
    pub fn handle_birth(&mut self, id: Tracee, stop: Stop) -> Step {
        let Some(child) = id.other_thread() else {
            return CONTINUE;
        };
        // The child stops before its first instruction. That may have been reported already.
        let early = self.early_events.extract_if(.., |(it, _)| *it == child);
        let has_stopped = match early.last() {
            Some((_, status)) => matches!(status, Status::Stopped(_)),
            None => child.await_stop().is_some(),
        };
        if !has_stopped {
            return CONTINUE;
        }

        let (process, group) = (self.thread(id).process, self.thread(id).group);
        // SAFETY: the call takes numbers, and the signal 0 only tests whether the thread exists.
        let is_thread = unsafe { libc::syscall(libc::SYS_tgkill, process.0, child.0, 0) } == 0;
        if is_thread {
            self.threads.push(Thread::new(child, process, group));
            return CONTINUE;
        }

        let parent = self.process_of(id);
        let new = Process {
            clock: parent.clock.clone(),
            filters: parent.filters.clone(),
            has_signalfd: parent.has_signalfd,
            lender: (stop == Stop::Vfork).then_some(id),
            ..Process::new(group)
        };
        self.processes.insert(child.0, new);
        self.threads.push(Thread::new(child, child, group));
        if stop == Stop::Vfork {
            return Step::Leave(State::Lending);
        }
        CONTINUE
    }

    /// Notes that an exec has given a thread the id of its process, whose first thread is gone.
    pub fn rename_thread(&mut self, former: Tracee, process: Tracee) {
        if former == process {
            return;
        }
        let group = self.thread(former).group;
        self.threads
            .retain(|it| it.id != former && it.id != process);

        let mut thread = Thread::new(process, process, group);
        thread.state = State::Running;
        self.threads.push(thread);
    }

    /// Gives a new program its clock and its luck.
    pub fn handle_exec(&mut self, id: Tracee) -> Step {
        let Some(clock) = ClockPage::install(id, None) else {
            if id.call().is_some() {
                self.refuse(
                    id,
                    "a clock that cannot be replaced, as programs of 32 bits do",
                );
            }
            return CONTINUE;
        };
        if let Some(address) = auxiliary_value(id, libc::AT_RANDOM) {
            self.write_random_bytes(id, address, START_ENTROPY);
        }

        self.ticker.hasten();
        let process = self.process_of(id);
        process.clock = Some(Rc::new(clock));
        process.descriptors.clear();
        process.alarms.retain(|alarm| alarm.survives_exec());
        process.has_signalfd = false;
        let lender = process.lender.take();
        self.repay(lender);
        CONTINUE
    }

    /// Lets the thread continue that has lent its memory to a child.
    fn repay(&mut self, lender: Option<Tracee>) {
        if let Some(thread) = lender.and_then(|id| self.find(id))
            && matches!(thread.state, State::Lending)
        {
            thread.state = State::Ready(Resume::Plainly);
        }
    }

    /// Waits until all threads of a process that is exiting have ended.
    pub fn await_end_of(&mut self, process: Tracee) {
        while self.processes.contains_key(&process.0) {
            match tracee::await_event() {
                Ok((id, status)) => self.note_event(id, status),
                Err(Errno::EINTR) => {}
                Err(_) => return,
            }
        }
    }

    /// Forgets a thread that has ended. The first thread of a process ends last.
    pub fn handle_end(&mut self, id: Tracee, status: Status) {
        let process = self.thread(id).process;
        self.threads.retain(|thread| thread.id != id);
        if id != process {
            // A signal kills the whole process. Otherwise, a thread may be waiting to join this one.
            return self.disturb(match status {
                Status::Killed(_) => Disturbance::Process(process),
                _ => Disturbance::InKernel,
            });
        }

        self.threads.retain(|thread| thread.process != process);
        let ended = self.processes.remove(&process.0);
        self.repay(ended.and_then(|process| process.lender));
        // The parent gets a signal, and so may the children.
        self.disturb(Disturbance::All);

        if process == self.root {
            self.exit_code = Some(match status {
                Status::Killed(signal) => 128 + signal,
                Status::Exited(code) => code,
                Status::Stopped(_) => unreachable!("a stop is no end"),
            });
        }
    }
}
