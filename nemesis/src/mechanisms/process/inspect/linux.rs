//! Finds the processes of a node in `/proc`, so that a fault hits them all: a signal, or a limit on
//! open files.
//!
//! A node consists of all descendants of its command, whatever their group or session: PostgreSQL
//! gives each of its processes a separate session. The node's first process is a subreaper, which
//! adopts orphans, so every chain of parents leads to it while it lives. That process may die, so
//! `select_members` accepts any process that:
//!
//! - is in the process group of the first process, until that process is reaped;
//! - was found by an earlier scan;
//! - has the node's *mark*, an environment variable;
//! - is in the node's own network namespace, if it has one;
//! - or descends from one of these.
//!
//! Process ids are reused. So a process is identified by its id and start time, and signalled
//! through a pidfd.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::ptr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::Signal;
use nix::sys::stat::fstat;
use nix::unistd::{SysconfVar, sysconf};
use parking_lot::Mutex;

use super::ThreadCounts;
use crate::mechanisms::disk::container::is_contained;
use crate::mechanisms::process::NodeSetup;
use crate::mechanisms::process::mark::VARIABLE;
use crate::mechanisms::virtual_time::VirtualNode;

/// The id and the start time of a process. Unlike the id alone, the pair is not reused.
type Identity = (u32, u64);

/// The processes of one node.
#[derive(Debug)]
pub(in crate::process) struct ProcessTree {
    /// The id of the first process, which is also that of its process group.
    first: u32,
    /// The start time of the first process. The mark does not count in an older process.
    first_started: u64,
    /// The inode of the node's network namespace.
    namespace: Option<u64>,
    /// The mark as it appears in an environment: `NAME=value`.
    mark: Vec<u8>,
    /// In virtual time, the supervisor knows the candidates, which saves a scan of the whole host.
    virtual_node: Option<Arc<VirtualNode>>,
    state: Mutex<TreeState>,
}

#[derive(Debug, Default)]
struct TreeState {
    /// All processes ever found.
    members: BTreeSet<Identity>,
    /// True if the first process was reaped, so that its id may be reused.
    is_first_reaped: bool,
    /// The previous limit on open files of each process, while the node is limited.
    old_limits: BTreeMap<Identity, u64>,
}

/// The fields of `/proc/PID/stat` that are needed, for a process or a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ProcStat {
    pid: u32,
    /// A letter, such as `R` for running or `T` for stopped.
    state: char,
    parent: u32,
    group: u32,
    started: u64,
    /// The processor time of the process and of its reaped children.
    ticks: u64,
}

impl ProcessTree {
    pub fn new(first: u32, setup: &NodeSetup, mark: String) -> ProcessTree {
        let namespace = setup.namespace.as_deref();
        let process = ProcStat::read(&format!("/proc/{first}"));
        ProcessTree {
            first,
            first_started: process.map_or(0, |process| process.started),
            mark: format!("{VARIABLE}={mark}").into_bytes(),
            namespace: namespace.and_then(|open| Some(fstat(open).ok()?.st_ino)),
            virtual_node: setup.virtual_node.clone(),
            state: Mutex::default(),
        }
    }

    /// Records that the first process was reaped.
    pub fn release(&self) {
        self.state.lock().is_first_reaped = true;
    }

    /// Records all current processes, so that they are still known once the first process is gone.
    pub fn scan(&self) {
        self.living();
    }

    /// Sends a signal to all processes, and repeats until no new process appears. Use this only for
    /// signals after which no process can start another.
    pub fn send(&self, signal: Signal) {
        let mut reached = BTreeSet::new();
        loop {
            let mut new = self.living();
            new.retain(|process| reached.insert(process.identity()));
            if new.is_empty() {
                return;
            }
            new.iter().for_each(|process| process.send(signal));
        }
    }

    /// Continues every process that has a stopped thread.
    pub fn resume(&self) {
        let has_stopped = |process: &ProcStat| process.threads().any(|it| is_stopped(it.state));
        let stopped = self.living().into_iter().filter(has_stopped);
        stopped.for_each(|process| process.send(Signal::SIGCONT));
    }

    /// Continues the processes that may keep their parent from stopping. After `vfork`, a parent
    /// cannot stop until its child has called `exec`. The caller then stops all processes again.
    pub fn unblock_parents(&self) {
        let is_halted = |process: &ProcStat| process.threads().all(|it| is_stopped(it.state));
        for child in select_blocking_children(self.living(), is_halted) {
            child.send(Signal::SIGCONT);
        }
    }

    /// Counts the node's processes, their threads, and the threads that are stopped.
    pub fn census(&self) -> ThreadCounts {
        let mut census = ThreadCounts::default();
        for process in self.living() {
            census.processes += 1;
            for thread in process.threads() {
                census.threads += 1;
                census.stopped += usize::from(is_stopped(thread.state));
            }
        }
        census
    }

    pub fn pids(&self) -> Vec<u32> {
        self.living().iter().map(|process| process.pid).collect()
    }

    /// Returns whether any of the processes runs in a container.
    pub fn has_container(&self) -> bool {
        self.living().iter().any(|it| is_contained(it.pid))
    }

    /// Lets stopped processes run for about `time`, and returns the actual time.
    pub fn run_for(&self, time: Duration) -> Duration {
        // Find the processes in advance, because the search may take longer than `time`.
        let known = self.living();
        let began = Instant::now();
        known.iter().for_each(|it| it.send(Signal::SIGCONT));
        thread::sleep(time);
        known.iter().for_each(|it| it.send(Signal::SIGSTOP));
        let ran = began.elapsed();
        // Also stop the processes that were started in the meantime.
        self.send(Signal::SIGSTOP);
        ran
    }

    pub fn cpu_time(&self) -> Option<Duration> {
        let second = sysconf(SysconfVar::CLK_TCK).ok()??;
        let ticks: u64 = self.living().iter().map(|process| process.ticks).sum();
        Some(Duration::from_secs(ticks) / second as u32)
    }

    /// Prevents all processes from opening more files, and returns how many they have open.
    pub fn limit_files(&self) -> io::Result<usize> {
        let living = self.living();
        let mut tree = self.state.lock();
        if tree.old_limits.is_empty() {
            // Record limits first, because a limited process passes its limit on to its children.
            for process in &living {
                if let Some(limit) = process.unless_ended(process.prlimit(None))? {
                    tree.old_limits.insert(process.identity(), limit.rlim_cur);
                }
            }
        }
        let mut open = 0;
        for process in &living {
            open += process.unless_ended(process.limit_files())?.unwrap_or(0);
        }
        Ok(open)
    }

    /// Restores the previous limits, repeatedly, since new processes may have inherited a limit.
    pub fn free_files(&self) -> io::Result<()> {
        let mut is_any_limited = true;
        while is_any_limited {
            is_any_limited = false;
            for process in self.living() {
                if let Some(before) = self.state.lock().old_limit(&process) {
                    let freed = process.unless_ended(process.free_files(before))?;
                    is_any_limited |= freed == Some(true);
                }
            }
        }
        self.state.lock().old_limits.clear();
        Ok(())
    }

    /// Scans `/proc`, remembers the node's processes, and returns those that are alive.
    fn living(&self) -> Vec<ProcStat> {
        let known = self
            .virtual_node
            .as_ref()
            .and_then(|it| it.processes().ok());
        let pids = known.unwrap_or_else(list_all_pids).into_iter();
        let all = pids.filter_map(|pid| ProcStat::read(&format!("/proc/{pid}")));
        let all: Vec<ProcStat> = all.collect();
        let mut tree = self.state.lock();
        let has_mark_or_network =
            |process: &ProcStat| self.shares_network(process.pid) || self.has_mark(process);
        let mut found = select_members(&all, self.first, &tree, has_mark_or_network);
        tree.members.extend(found.iter().map(ProcStat::identity));
        found.retain(ProcStat::is_alive);
        found
    }

    fn shares_network(&self, pid: u32) -> bool {
        let own = || fs::metadata(format!("/proc/{pid}/ns/net"));
        (self.namespace).is_some_and(|namespace| own().is_ok_and(|own| own.ino() == namespace))
    }

    /// Returns whether a process has the node's mark in its environment.
    fn has_mark(&self, process: &ProcStat) -> bool {
        let environment = || fs::read(format!("/proc/{}/environ", process.pid));
        process.started >= self.first_started
            && environment().is_ok_and(|all| all.split(|byte| *byte == 0).any(|it| it == self.mark))
    }
}

impl TreeState {
    /// Returns a process's previous limit. A process that started during the fault gets the highest
    /// limit in the node.
    fn old_limit(&self, process: &ProcStat) -> Option<u64> {
        let own = self.old_limits.get(&process.identity());
        own.or_else(|| self.old_limits.values().max()).copied()
    }
}

fn list_all_pids() -> Vec<u32> {
    let folders = fs::read_dir("/proc").into_iter().flatten().flatten();
    Vec::from_iter(folders.filter_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

/// Selects the processes that have stopped while their parent has not.
fn select_blocking_children(
    members: Vec<ProcStat>,
    is_halted: impl Fn(&ProcStat) -> bool,
) -> Vec<ProcStat> {
    let (mut halted, running): (Vec<_>, Vec<_>) = members.into_iter().partition(is_halted);
    halted.retain(|child| running.iter().any(|parent| parent.pid == child.parent));
    halted
}

/// Selects the node's processes by descent, group, mark or namespace.
fn select_members(
    all: &[ProcStat],
    first: u32,
    tree: &TreeState,
    has_mark_or_network: impl Fn(&ProcStat) -> bool,
) -> Vec<ProcStat> {
    let is_ours = |process: &ProcStat| {
        // After the first process is reaped, its group number may belong to another program.
        let is_in_group = !tree.is_first_reaped && process.group == first;
        tree.members.contains(&process.identity()) || is_in_group || has_mark_or_network(process)
    };
    let (mut found, mut others): (Vec<ProcStat>, Vec<ProcStat>) =
        all.iter().partition(|it| is_ours(it));
    // Add the children of each member, breadth first.
    let mut next = 0;
    while let Some(parent) = found.get(next).map(|process| process.pid) {
        found.extend(others.extract_if(.., |process| process.parent == parent));
        next += 1;
    }
    found
}

impl ProcStat {
    /// Reads the folder of a process or thread in `/proc`.
    fn read(folder: &str) -> Option<ProcStat> {
        ProcStat::parse(&fs::read_to_string(format!("{folder}/stat")).ok()?)
    }

    /// Returns the current state of the process, or `None` if it has ended, even if its id was
    /// reused.
    fn reread(&self) -> Option<ProcStat> {
        let latest = ProcStat::read(&format!("/proc/{}", self.pid));
        latest.filter(|it| it.identity() == self.identity())
    }

    /// Parses a `stat` file. The command's name may contain any character, so only the last
    /// parenthesis ends it.
    fn parse(text: &str) -> Option<ProcStat> {
        let (pid, _) = text.split_once(' ')?;
        let fields = text.get(text.rfind(')')? + 1..)?;
        let fields: Vec<&str> = fields.split_ascii_whitespace().collect();
        // The indices count from the state, which follows the name. These four are the user and
        // system times.
        let times = fields.get(11..15)?.iter();
        Some(ProcStat {
            pid: pid.parse().ok()?,
            state: fields.first()?.chars().next()?,
            parent: fields.get(1)?.parse().ok()?,
            group: fields.get(2)?.parse().ok()?,
            started: fields.get(19)?.parse().ok()?,
            ticks: times.flat_map(|it| it.parse::<u64>()).sum(),
        })
    }

    fn threads(&self) -> impl Iterator<Item = ProcStat> + use<> {
        let tasks = fs::read_dir(format!("/proc/{}/task", self.pid));
        let tasks = tasks.into_iter().flatten().flatten();
        let threads = tasks.filter_map(|task| ProcStat::read(task.path().to_str()?));
        threads.filter(|thread| !is_dead(thread.state))
    }

    /// Returns whether any thread is alive. The `stat` file only shows the first thread, which may
    /// end before the others.
    fn is_alive(&self) -> bool {
        !is_dead(self.state) || self.threads().next().is_some()
    }

    /// Prevents the process from opening more files, and returns how many it has open.
    fn limit_files(&self) -> io::Result<usize> {
        let open = fs::read_dir(format!("/proc/{}/fd", self.pid))?.flatten();
        let numbers = open.filter_map(|file| file.file_name().to_str()?.parse().ok());
        let files: BTreeSet<u64> = numbers.collect();
        let current = self.prlimit(None)?;
        // The kernel always uses the lowest free number, so a limit at that number blocks every new
        // file.
        let free = (0..).find(|number| !files.contains(number)).unwrap_or(0);
        let rlim_cur = free.min(current.rlim_cur);
        self.prlimit(Some(libc::rlimit {
            rlim_cur,
            ..current
        }))?;
        Ok(files.len())
    }

    /// Raises the limit back to `before`, and returns whether it was lower.
    fn free_files(&self, before: u64) -> io::Result<bool> {
        let current = self.prlimit(None)?;
        // The process may have lowered its hard limit, which cannot be undone.
        let rlim_cur = before.min(current.rlim_max);
        let is_limited = current.rlim_cur < rlim_cur;
        if is_limited {
            self.prlimit(Some(libc::rlimit {
                rlim_cur,
                ..current
            }))?;
        }
        Ok(is_limited)
    }

    /// Turns an error into `None` if the process has ended.
    fn unless_ended<T>(&self, done: io::Result<T>) -> io::Result<Option<T>> {
        match done {
            Err(_) if !self.reread().is_some_and(|it| it.is_alive()) => Ok(None),
            done => done.map(Some),
        }
    }

    /// Sets the limit on open files to `new_limit`, if that is given, and returns the previous
    /// limit.
    fn prlimit(&self, new_limit: Option<libc::rlimit>) -> io::Result<libc::rlimit> {
        match self.prlimit_as_caller(new_limit) {
            Err(error) if error.raw_os_error() == Some(libc::EPERM) => {
                self.prlimit_as_owner(new_limit)
            }
            done => done,
        }
    }

    /// Like `prlimit`, with the ids of the process's owner. In a CI job's container, root lacks
    /// `CAP_SYS_RESOURCE`, and so may not limit another user's process. A caller with the same real
    /// ids may (prlimit(2)), so a temporary thread takes these ids.
    fn prlimit_as_owner(&self, new_limit: Option<libc::rlimit>) -> io::Result<libc::rlimit> {
        const UNCHANGED: u32 = u32::MAX;

        let status = fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let real_id = |field: &str| -> Option<u32> {
            let ids = status.lines().find_map(|line| line.strip_prefix(field))?;
            ids.split_whitespace().next()?.parse().ok()
        };

        let as_owner = || {
            for (call, field) in [(libc::SYS_setresgid, "Gid:"), (libc::SYS_setresuid, "Uid:")] {
                let id = real_id(field).ok_or(Errno::EPERM)?;
                // SAFETY: the call takes numbers. Unlike its wrapper in libc, it changes only this thread.
                Errno::result(unsafe { libc::syscall(call, id, UNCHANGED, UNCHANGED) })?;
            }
            self.prlimit_as_caller(new_limit)
        };
        thread::scope(|scope| {
            let thread = thread::Builder::new().spawn_scoped(scope, as_owner)?;
            thread.join().expect("system calls do not panic")
        })
    }

    fn prlimit_as_caller(&self, new_limit: Option<libc::rlimit>) -> io::Result<libc::rlimit> {
        let mut before = libc::rlimit {
            rlim_cur: 0,
            rlim_max: 0,
        };
        let new_limit = new_limit.as_ref().map_or(ptr::null(), ptr::from_ref);
        // SAFETY: the call reads one limit, unless it is null, and writes the other.
        let done = unsafe {
            libc::prlimit(
                self.pid as i32,
                libc::RLIMIT_NOFILE,
                new_limit,
                &raw mut before,
            )
        };
        Errno::result(done)?;
        Ok(before)
    }

    fn identity(&self) -> Identity {
        (self.pid, self.started)
    }

    /// Sends a signal unless the process has ended and its id was reused.
    fn send(&self, signal: Signal) {
        // SAFETY: the call takes numbers and returns a new descriptor.
        let opened = unsafe { libc::syscall(libc::SYS_pidfd_open, self.pid, 0) };
        let Ok(opened) = Errno::result(opened) else {
            return;
        };
        // SAFETY: the descriptor has no other owner.
        let held = unsafe { OwnedFd::from_raw_fd(opened as i32) };
        // Check the identity after opening the pidfd, which from then on refers to one fixed
        // process.
        if self.reread().is_some() {
            let (call, nothing) = (libc::SYS_pidfd_send_signal, ptr::null::<libc::siginfo_t>());
            // SAFETY: with a null pointer, the kernel fills in the sender as for `kill`.
            unsafe { libc::syscall(call, held.as_raw_fd(), signal as i32, nothing, 0) };
        }
    }
}

fn is_dead(state: char) -> bool {
    matches!(state, 'Z' | 'X' | 'x')
}

fn is_stopped(state: char) -> bool {
    // `t` is a thread stopped by a debugger.
    matches!(state, 'T' | 't')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(pid: u32, parent: u32, group: u32) -> ProcStat {
        let started = u64::from(pid) * 10;
        let text = format!(
            "{pid} (a) R (b)) T {parent} {group} {group} 0 -1 0 0 0 0 0 7 5 2 1 20 0 1 0 {started} 0"
        );
        ProcStat::parse(&text).unwrap()
    }

    #[test]
    fn a_name_with_parentheses_does_not_confuse() {
        let found = process(12, 1, 34);
        assert_eq!((found.state, found.group, found.started), ('T', 34, 120));
        assert_eq!(found.ticks, 15);
        assert_eq!(ProcStat::parse(""), None);
    }

    #[test]
    fn a_process_that_is_slow_to_stop_lets_only_its_children_continue() {
        let continued = |slow: u32| {
            let members = vec![process(10, 1, 10), process(11, 10, 10), process(12, 11, 10)];
            let children = select_blocking_children(members, |it| it.pid != slow);
            Vec::from_iter(children.iter().map(|it| it.pid))
        };
        assert_eq!(continued(10), [11]);
        assert!(continued(12).is_empty());
    }

    #[test]
    fn descent_tells_who_is_of_a_node_and_a_number_that_is_used_again_does_not() {
        let all = [
            process(1, 0, 1),
            process(12, 11, 12),
            process(11, 10, 11),
            process(10, 1, 10),
            process(13, 1, 10),
            process(14, 1, 14),
        ];
        let found = |tree: &TreeState| {
            let found = select_members(&all, 10, tree, |process| process.pid == 14);
            found.iter().map(|it| it.pid).collect::<BTreeSet<u32>>()
        };
        assert_eq!(
            found(&TreeState::default()),
            BTreeSet::from([10, 11, 12, 13, 14])
        );
        let after = TreeState {
            members: BTreeSet::from([(11, 110), (13, 1)]),
            is_first_reaped: true,
            ..TreeState::default()
        };
        assert_eq!(found(&after), BTreeSet::from([11, 12, 14]));
    }
}
