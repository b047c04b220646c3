//! The requests of the harness to its supervisor. Each is a system call with a number that Linux
//! does not use, so the supervisor answers it while no other thread runs.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, c_long};
use nix::poll::PollFd;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::supervisor::DiskFilter;
use crate::disk::crash::DiskLoss;
use crate::vocabulary::Node;

/// The call for a [`Request`]. Its arguments are the address and the size of the request in JSON,
/// and those of a buffer for the reply. It returns the size of the reply.
pub(super) const ASK: c_long = 0x7472;

/// The call for [`await_rest`]. Its arguments are those of `poll`, with the timeout in
/// nanoseconds, and then 1 for [`Pace::Jump`].
pub(super) const AWAIT_REST: c_long = ASK + 1;

/// The room for a reply. The longest lists the files that a power failure has changed.
const REPLY_BYTES_MAX: usize = 1 << 20;

/// A change that only the supervisor can make.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Makes the calling process, and all that it starts, a node. See [`VirtualNode`].
    Join(Node),
    /// Announces that a node starts, or starts again.
    NoteStart(Node),
    /// Asks for the ids of a node's processes.
    ListProcesses(Node),
    /// Gives a node a disk.
    AddDisk(Node, VirtualDisk),
    /// Stops all threads and timers of a node, or lets them continue.
    SetPaused(Node, bool),
    /// Sets how many nanoseconds the time of day of a node is ahead.
    SetClock(Node, i64),
    /// Makes the timers of threads that poll coarse, or exact again. Polling would otherwise take
    /// more processor time than the work of the nodes.
    SetCoarseTimers(bool),
    /// Makes a node hang in a later call on its data folder, or withdraws that and lets the call
    /// continue.
    SetStall(Node, Option<Stall>),
    /// Announces a power failure. A write in which the node hangs may then be torn.
    CutPower(Node),
    /// See [`lose_power`].
    LosePower(Node),
    /// See [`usage`].
    Usage,
}

/// The disk of a node, which can stall.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct VirtualDisk {
    /// The data folder.
    pub data: PathBuf,
    /// True if the disk keeps track of unsynced changes, which slows the node down.
    pub may_lose_power: bool,
}

/// The call in which a node is to hang. Its other threads continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// True if calls count only from the next one that creates, empties, renames or deletes a
    /// file. Such calls are rare, and usually part of a snapshot or a compaction.
    pub awaits_name_change: bool,
    /// The number of calls that pass first.
    pub passing_calls: u32,
}

/// The way in which [`await_rest`] spends its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Timers fire one after the other, until a descriptor is ready.
    Flow,
    /// All the time passes at once, so timers fire late and together.
    Jump,
}

/// The resources that the supervised programs have used so far.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    /// The processor time of the supervisor itself.
    pub supervisor_time: Duration,
    /// That time, and the processor time of all processes that have ended, or are the harness.
    pub total_time: Duration,
    /// The real time since the start.
    pub real_time: Duration,
}

impl Request {
    /// Sends this request, and waits until it has taken effect.
    pub fn send(&self) -> io::Result<()> {
        ask(&serde_json::to_vec(self)?, &mut []).map(drop)
    }

    fn send_for_reply<T: DeserializeOwned>(&self) -> io::Result<T> {
        let mut reply = vec![0; REPLY_BYTES_MAX];
        let size = ask(&serde_json::to_vec(self)?, &mut reply)?;
        Ok(serde_json::from_slice(&reply[..size])?)
    }
}

/// A node that the supervisor knows.
#[derive(Debug)]
pub struct VirtualNode {
    node: Node,
    /// The id of the node's template, or 0.
    spared: AtomicU32,
    /// The node's [`Request::Join`], which must be sent without an allocation.
    join: Vec<u8>,
    disk_filter: Option<DiskFilter>,
}

impl VirtualNode {
    /// Announces a node.
    pub fn new(node: Node, disk: Option<VirtualDisk>) -> io::Result<VirtualNode> {
        let disk_filter = disk.as_ref().map(|it| DiskFilter::new(it.may_lose_power));
        if let Some(disk) = disk {
            Request::AddDisk(node, disk).send()?;
        }
        Ok(VirtualNode {
            node,
            spared: AtomicU32::new(0),
            join: serde_json::to_vec(&Request::Join(node))?,
            disk_filter,
        })
    }

    pub(crate) fn note_start(&self) -> io::Result<()> {
        Request::NoteStart(self.node).send()
    }

    /// Leaves a process out of [`VirtualNode::processes`], so that it outlives kills of the node.
    pub(crate) fn spare(&self, process: u32) {
        self.spared.store(process, Relaxed);
    }

    /// Returns the ids of the node's processes.
    #[cfg(target_os = "linux")]
    pub(crate) fn processes(&self) -> io::Result<Vec<u32>> {
        let mut all: Vec<u32> = Request::ListProcesses(self.node).send_for_reply()?;
        all.retain(|process| *process != self.spared.load(Relaxed));
        Ok(all)
    }

    /// Makes the calling process this node. Safe between fork and exec.
    pub(crate) fn join(&self) -> io::Result<()> {
        ask(&self.join, &mut [])?;
        self.disk_filter
            .as_ref()
            .map_or(Ok(()), DiskFilter::install)
    }
}

/// Discards a random part of the unsynced changes of a node that is dead.
pub fn lose_power(node: Node) -> io::Result<DiskLoss> {
    let loss: Result<DiskLoss, String> = Request::LosePower(node).send_for_reply()?;
    loss.map_err(io::Error::other)
}

/// Returns the resources that have been used so far.
pub fn usage() -> io::Result<Usage> {
    Request::Usage.send_for_reply()
}

/// Lets all other threads run, and returns when they all wait. If none of the `descriptors` is
/// ready then, time passes until one is, for at most `time`. Only one thread may wait like this.
///
/// Returns whether a node has reached its [`Stall`] since the last call, which also ends the wait.
pub fn await_rest(descriptors: &[PollFd<'_>], time: Duration, pace: Pace) -> io::Result<bool> {
    let arguments = [
        descriptors.as_ptr() as usize,
        descriptors.len(),
        time.as_nanos() as usize,
        usize::from(pace == Pace::Jump),
    ];
    Ok(call(AWAIT_REST, arguments)? != 0)
}

fn ask(request: &[u8], reply: &mut [u8]) -> io::Result<usize> {
    let arguments = [
        request.as_ptr() as usize,
        request.len(),
        reply.as_mut_ptr() as usize,
        reply.len(),
    ];
    call(ASK, arguments)
}

fn call(number: c_long, [first, second, third, fourth]: [usize; 4]) -> io::Result<usize> {
    // SAFETY: the supervisor stays within the buffers that the arguments describe. Without a
    // supervisor, the call fails.
    let result = unsafe { libc::syscall(number as _, first, second, third, fourth) };
    Ok(Errno::result(result)? as usize)
}
