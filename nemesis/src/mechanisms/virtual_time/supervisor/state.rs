//! The threads, processes and nodes that the supervisor knows.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::time::Instant;

use nix::libc::c_int;

use super::alarms::Alarm;
use super::descriptors::Descriptor;
use super::disks::NodeDisk;
use super::file_times::FileTimes;
use super::filters::{AddedFilters, Place};
use super::readiness::InputWatch;
use super::ticker::Ticker;
use super::turn::Patience;
use super::waits::Wait;
use crate::rng::{FaultRng, stream};
use crate::virtual_time::Origin;
use crate::virtual_time::clock_page::{ClockPage, SECOND};
use crate::virtual_time::tracee::{Status, Stop, Tracee};
use crate::vocabulary::Node;

/// A virtual time, in nanoseconds since the virtual host's start.
pub type Time = i64;

/// The time at which the harness starts. Programs subtract their timeouts from the time, so it
/// must not be near zero.
const START: Time = 1_000 * SECOND;

/// The number of the [`Group`] with the harness, its drivers and its commands.
pub const HARNESS: Node = 0;

pub struct Supervisor {
    pub now: Time,
    pub origin: Origin,
    /// The real time of the start.
    pub began: Instant,
    /// The first process, which is the harness.
    pub root: Tracee,
    /// The exit code of the harness, once it has ended.
    pub exit_code: Option<c_int>,
    /// The threads in the order of their births, which a seed repeats.
    pub threads: Vec<Thread>,
    pub processes: BTreeMap<c_int, Process>,
    /// The groups, by the numbers of their nodes.
    pub groups: Vec<Group>,
    /// The events of new threads whose births have not been reported yet.
    pub early_events: Vec<(Tracee, Status)>,
    /// The changes that may have woken threads in the kernel, since the last look at them.
    pub disturbance: Disturbance,
    /// See `Request::SetCoarseTimers`.
    pub has_coarse_timers: bool,
    /// True if a node has reached its stall, and the harness has not learnt of that yet.
    pub has_new_stall: bool,
    /// The reason why the simulation cannot continue, if it cannot.
    pub refusal: Option<String>,
    /// The rate of the processor's time stamp counter.
    pub ticks_per_10ns: i64,
    pub ticker: Ticker,
    pub inputs: InputWatch,
    pub file_times: FileTimes,
    /// The position of the thread that was last looked up. Most look-ups are for the same one.
    last_found: usize,
}

/// The processes of one node, or those that belong to no node.
pub struct Group {
    /// The nanoseconds by which the time of day is ahead.
    pub clock_error: i64,
    pub is_paused: bool,
    /// The source of random bytes. Each group has its own, so that it does not depend on the others.
    pub entropy: FaultRng,
    /// Chooses among the threads that can run.
    pub order: FaultRng,
    pub disk: Option<NodeDisk>,
    /// The first few reads in which the node has blocked. Its later processes will do the same.
    pub blocking_reads: Vec<Place>,
}

pub struct Process {
    pub group: Node,
    /// `None` only until the harness has started its program.
    pub clock: Option<Rc<ClockPage>>,
    /// The descriptors on which the process has waited, by their numbers.
    pub descriptors: BTreeMap<c_int, Descriptor>,
    pub alarms: Vec<Alarm>,
    pub filters: AddedFilters,
    /// A `signalfd` is ready only in the eyes of its own process. So the supervisor cannot poll the
    /// descriptors of a process that has one.
    pub has_signalfd: bool,
    /// The thread whose memory this process borrows after a `vfork`.
    pub lender: Option<Tracee>,
}

pub struct Thread {
    pub id: Tracee,
    pub process: Tracee,
    pub group: Node,
    pub state: State,
    pub patience: Patience,
    /// The address and the deadline of a call that the kernel will repeat after a signal.
    pub interrupted: Option<(u64, Time)>,
    /// The thread's file `stat` in `/proc`, once it has been needed.
    stat: Option<File>,
}

pub enum State {
    /// The thread has the turn.
    Running,
    /// The thread is stopped, and continues in this way when it gets the turn.
    Ready(Resume),
    /// The thread is stopped before a call that would wait.
    Parked(Box<Wait>),
    /// The thread is stopped until this time, because it has run for long without waiting.
    Delayed(Time),
    /// The thread is stopped until the child of its `vfork` has no more use for its memory.
    Lending,
    /// The thread is blocked in the kernel. With a `Wait`, it stops at the end of its call.
    InKernel(Option<Box<Wait>>),
    /// The thread was in the kernel, and has stopped. Others may be about to do the same, so it
    /// gets ready only after a look at them all.
    Woken(Stop, Option<Box<Wait>>),
}

/// The way in which a stopped thread continues.
pub enum Resume {
    /// The thread simply continues.
    Plainly,
    /// The thread leaves this wait to the kernel.
    IntoKernel(Box<Wait>),
    /// The thread's stop has not been handled yet. The `Wait` is the one that it was in.
    AfterStop(Stop, Option<Box<Wait>>),
}

/// The threads that the kernel may have woken or killed, apart from the one with the turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Disturbance {
    #[default]
    None,
    /// Any thread that is in the kernel.
    InKernel,
    /// These, and the threads of this process, which may have received a signal.
    Process(Tracee),
    /// All threads.
    All,
}

/// The kernel's view of a thread (`man 5 proc_pid_stat`).
pub struct ThreadStat {
    /// A letter, such as `R` for running, `S` for sleeping, or `t` for stopped by its tracer.
    pub state: u8,
    /// The processor time in hundredths of a second.
    pub ticks: i64,
}

impl Supervisor {
    pub fn new(root: Tracee, origin: Origin, ticks_per_10ns: i64) -> io::Result<Supervisor> {
        let groups = (0..=Node::MAX).map(|node| Group::new(origin.seed, node));
        let mut first = Thread::new(root, root, HARNESS);
        first.state = State::InKernel(None);
        Ok(Supervisor {
            now: START,
            origin,
            began: Instant::now(),
            root,
            exit_code: None,
            threads: vec![first],
            processes: BTreeMap::from([(root.0, Process::new(HARNESS))]),
            groups: groups.collect(),
            early_events: Vec::new(),
            disturbance: Disturbance::None,
            has_coarse_timers: false,
            has_new_stall: false,
            refusal: None,
            ticks_per_10ns,
            ticker: Ticker::start(),
            file_times: FileTimes::new(),
            inputs: InputWatch::new()?,
            last_found: 0,
        })
    }

    pub fn find(&mut self, id: Tracee) -> Option<&mut Thread> {
        if self
            .threads
            .get(self.last_found)
            .is_none_or(|it| it.id != id)
        {
            self.last_found = self.threads.iter().position(|thread| thread.id == id)?;
        }
        self.threads.get_mut(self.last_found)
    }

    /// Returns a thread that is known to exist, such as the one whose stop is being handled.
    pub fn thread(&mut self, id: Tracee) -> &mut Thread {
        self.find(id).expect("a thread is known until it ends")
    }

    /// Returns whether a thread belongs to the harness itself, and not to a program that it started.
    pub fn is_harness(&mut self, id: Tracee) -> bool {
        let process = self.thread(id).process;
        process == self.root
    }

    pub fn process_of(&mut self, id: Tracee) -> &mut Process {
        let process = self.thread(id).process;
        let process = self.processes.get_mut(&process.0);
        process.expect("a process ends with its last thread")
    }

    pub fn group_of(&mut self, id: Tracee) -> &mut Group {
        let node = self.thread(id).group;
        self.group(node)
    }

    pub fn group(&mut self, node: Node) -> &mut Group {
        &mut self.groups[usize::from(node)]
    }

    pub fn is_paused(&self, node: Node) -> bool {
        self.groups[usize::from(node)].is_paused
    }

    /// Returns the difference between the time of day of a group and the virtual time.
    pub fn wall_offset(&self, node: Node) -> i64 {
        let error = self.groups[usize::from(node)].clock_error;
        self.origin.time_of_day.as_nanos() as i64 - START + error
    }

    pub fn disturb(&mut self, new: Disturbance) {
        self.disturbance = match (self.disturbance, new) {
            (Disturbance::None | Disturbance::InKernel, _) if new != Disturbance::None => new,
            (old, Disturbance::None | Disturbance::InKernel) => old,
            (old, _) if old == new => old,
            _ => Disturbance::All,
        };
    }
}

impl Group {
    fn new(seed: u64, node: Node) -> Group {
        Group {
            clock_error: 0,
            is_paused: false,
            entropy: FaultRng(stream(seed, &format!("entropy {node}"))),
            order: FaultRng(stream(seed, &format!("order {node}"))),
            disk: None,
            blocking_reads: Vec::new(),
        }
    }
}

impl Process {
    pub fn new(group: Node) -> Process {
        Process {
            group,
            clock: None,
            descriptors: BTreeMap::new(),
            alarms: Vec::new(),
            filters: AddedFilters::default(),
            has_signalfd: false,
            lender: None,
        }
    }
}

impl Thread {
    pub fn new(id: Tracee, process: Tracee, group: Node) -> Thread {
        Thread {
            id,
            process,
            group,
            state: State::Ready(Resume::Plainly),
            patience: Patience::default(),
            interrupted: None,
            stat: None,
        }
    }

    /// Takes the thread's state, for a caller that will set the next one.
    pub fn take_state(&mut self) -> State {
        std::mem::replace(&mut self.state, State::Running)
    }

    /// Returns the wait in which the thread is parked.
    pub fn parked(&self) -> Option<&Wait> {
        match &self.state {
            State::Parked(wait) => Some(wait),
            _ => None,
        }
    }

    /// Returns the time at which the thread continues, unless something else wakes it first.
    pub fn deadline(&self) -> Option<Time> {
        match &self.state {
            State::Parked(wait) | State::InKernel(Some(wait)) => wait.deadline,
            State::Delayed(until) => Some(*until),
            _ => None,
        }
    }

    /// Returns `None` if the thread is gone.
    pub fn read_stat(&mut self) -> Option<ThreadStat> {
        if self.stat.is_none() {
            let path = format!("/proc/{0}/task/{0}/stat", self.id.0);
            self.stat = File::open(path).ok();
        }
        let mut text = [0; 256];
        let size = self.stat.as_ref()?.read_at(&mut text, 0).ok()?;

        // The thread's name comes in parentheses, and may have any characters.
        let name_end = memchr::memrchr(b')', &text[..size])?;
        let mut fields = str::from_utf8(&text[name_end + 1..size])
            .ok()?
            .split_whitespace();
        let state = *fields.next()?.as_bytes().first()?;
        let times = fields.skip(10).take(2);
        let ticks = times.filter_map(|ticks| ticks.parse::<i64>().ok()).sum();
        Some(ThreadStat { state, ticks })
    }
}
