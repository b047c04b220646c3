//! Finds the processes of a node's group with libproc. Processes that left the group are not found.
//!
//! macOS stops whole processes, so a stopped process has no running threads.

use std::io;
use std::mem::MaybeUninit;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::libc::{self, c_int};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use super::ThreadCounts;
use crate::process::NodeSetup;

/// The initial size of the buffer for process ids.
const SOME: usize = 64;

#[derive(Debug)]
pub(in crate::process) struct ProcessTree {
    group: u32,
    released: AtomicBool,
}

impl ProcessTree {
    /// Creates the tree of a node whose first process has the id `first`, which is also the id of
    /// its group. Only Linux uses the node's network namespace and its mark.
    pub fn new(first: u32, _: &NodeSetup, _: String) -> ProcessTree {
        ProcessTree {
            group: first,
            released: AtomicBool::new(false),
        }
    }

    /// Records that the first process was reaped. The id of its group may be reused, so no more
    /// signals are sent.
    pub fn release(&self) {
        self.released.store(true, Ordering::Relaxed);
    }

    /// Does nothing. Linux records the descendants here, but macOS only looks at the group.
    pub fn scan(&self) {}

    pub fn send(&self, signal: Signal) {
        if !self.released.load(Ordering::Relaxed) {
            let _ = killpg(Pid::from_raw(self.group as i32), signal);
        }
    }

    pub fn pids(&self) -> Vec<u32> {
        self.living().map(|(pid, _)| pid as u32).collect()
    }

    pub fn has_container(&self) -> bool {
        false
    }

    /// Continues the processes that may keep their parent from stopping, as a child does between
    /// `vfork` and `exec`. That means all stopped processes, because their parents are not known on
    /// macOS.
    pub fn unblock_parents(&self) {
        self.resume();
    }

    pub fn resume(&self) {
        let stopped = self.living().filter(|&(_, status)| status == libc::SSTOP);
        for (pid, _) in stopped {
            // The process may have ended in the meantime.
            let _ = kill(Pid::from_raw(pid), Signal::SIGCONT);
        }
    }

    pub fn census(&self) -> ThreadCounts {
        let mut census = ThreadCounts::default();
        for (pid, status) in self.living() {
            let threads = threads(pid);
            census.processes += 1;
            census.threads += threads;
            census.stopped += if status == libc::SSTOP { threads } else { 0 };
        }
        census
    }

    pub fn run_for(&self, time: Duration) -> Duration {
        let began = Instant::now();
        self.resume();
        thread::sleep(time);
        self.send(Signal::SIGSTOP);
        began.elapsed()
    }

    pub fn cpu_time(&self) -> Option<Duration> {
        None
    }

    /// On macOS, a process can only limit itself.
    pub fn limit_files(&self) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn free_files(&self) -> io::Result<()> {
        Ok(())
    }

    fn living(&self) -> impl Iterator<Item = (c_int, u32)> + use<> {
        let group = (!self.released.load(Ordering::Relaxed)).then_some(self.group);
        group.into_iter().flat_map(processes)
    }
}

fn processes(group: u32) -> impl Iterator<Item = (c_int, u32)> {
    let living = members(group).into_iter().filter_map(|pid| {
        let about: libc::proc_bsdshortinfo = about(pid, libc::PROC_PIDT_SHORTBSDINFO)?;
        Some((pid, about.pbsi_status))
    });
    living.filter(|&(_, status)| status != libc::SZOMB)
}

fn members(group: u32) -> Vec<c_int> {
    let mut pids = vec![0; SOME];
    loop {
        let size = size_of_val(&pids[..]) as c_int;
        // SAFETY: the call writes at most `size` bytes, which fit.
        let count =
            unsafe { libc::proc_listpgrppids(group as c_int, pids.as_mut_ptr().cast(), size) };
        let count = usize::try_from(count).unwrap_or(0);
        if count < pids.len() {
            pids.truncate(count);
            return pids;
        }
        // The buffer is full, so there may be more.
        pids.resize(2 * count, 0);
    }
}

/// Returns the number of threads. The result is at least 1, because the system does not report it
/// for other users.
fn threads(pid: c_int) -> usize {
    let task: Option<libc::proc_taskinfo> = about(pid, libc::PROC_PIDTASKINFO);
    let count = task.and_then(|task| usize::try_from(task.pti_threadnum).ok());
    count.unwrap_or(0).max(1)
}

/// Reads one kind of information about a process with `proc_pidinfo`.
fn about<T: Copy>(pid: c_int, question: c_int) -> Option<T> {
    let mut info = MaybeUninit::<T>::zeroed();
    let size = size_of::<T>() as c_int;
    // SAFETY: the call writes at most `size` bytes, which fit.
    let written = unsafe { libc::proc_pidinfo(pid, question, 0, info.as_mut_ptr().cast(), size) };
    // SAFETY: the struct only contains numbers, and all of it was written.
    (written == size).then(|| unsafe { info.assume_init() })
}
