//! Records the calls of a node in virtual time. Its supervisor stops the node at each call, so no
//! listener is needed.

use std::io;
use std::path::PathBuf;

use nix::libc::{self, c_int, c_long};

use super::recorded::NodeCall;
use super::syncs::SyncScope;
use super::system_call::{Arguments, SystemCall};
use super::{WRITES, calls_on_names, watched_calls};
use crate::disk::calls::FileCall;
use crate::disk::{CallReply, FaultyDisk};
use crate::mechanisms::call_filter::{CallFilter, WatchedCall};
use crate::vocabulary::DiskCall;

/// A call at which a thread has stopped.
#[derive(Clone, Copy)]
pub struct TracedCall(SystemCall);

/// The part of a data folder that a call changes.
pub enum Change {
    /// The call creates, empties, renames or deletes a file.
    Name,
    /// The call writes or syncs.
    Content,
}

/// The filter that stops a node at each sync and each call on a name. If the power may fail, it also
/// stops every other call that this can affect.
#[derive(Debug)]
pub struct DiskFilter(CallFilter);

impl DiskFilter {
    pub fn new(may_lose_power: bool) -> DiskFilter {
        let mut calls = watched_calls(&model_of(PathBuf::new(), may_lose_power));
        if !may_lose_power {
            calls.extend(calls_on_names());
        }
        DiskFilter(CallFilter::new(calls, libc::SECCOMP_RET_TRACE))
    }

    /// Safe between fork and exec.
    pub fn install(&self) -> io::Result<()> {
        Ok(self.0.install()?)
    }
}

/// Returns the model of a disk with this data folder.
pub fn model_of(data: PathBuf, may_lose_power: bool) -> FaultyDisk {
    let disk = FaultyDisk::new(data, DiskCall::Sync);
    if may_lose_power {
        disk
    } else {
        disk.without_account()
    }
}

/// Returns whether a model keeps track of changes, so that its [`DiskFilter`] stops writes.
pub fn is_recorded(disk: &FaultyDisk) -> bool {
    disk.recorded.is_some()
}

/// Returns the calls that write to a file.
pub fn writes() -> Vec<WatchedCall> {
    WRITES.to_vec()
}

/// Returns whether a call sets up asynchronous I/O that its program is known to do without.
pub fn has_fallback(thread: c_int, number: c_long) -> bool {
    SystemCall::new(thread as u32, number, Arguments::default()).opens_optional_ring()
}

impl TracedCall {
    pub fn new(thread: c_int, number: c_long, arguments: Arguments) -> TracedCall {
        TracedCall(SystemCall::new(thread as u32, number, arguments))
    }

    /// Records the call, and returns its result if the kernel need not perform it.
    pub fn record(self, disk: &FaultyDisk) -> CallReply {
        let mut recorded = self.begin(disk);
        let reply = match (self.0.sync_scope(), &mut recorded) {
            (None, Some(call)) => call.record(),
            // The kernel refuses such a sync, and the node must see that.
            (Some(SyncScope::Nothing), _) | (None, None) => CallReply::Continue,
            // Only the model decides what a power failure keeps, so a real sync would waste time.
            (Some(scope), call) => {
                if let Some(call) = call {
                    call.record_sync(scope);
                }
                CallReply::Return(0)
            }
        };
        if let Some(call) = recorded {
            call.end();
        }
        reply
    }

    /// Returns false for an open that only reads, which only the supervisor's own filter stops.
    pub fn may_change(self) -> bool {
        let flags = match self.0.number {
            libc::SYS_open => self.0.arguments[1],
            libc::SYS_openat => self.0.arguments[2],
            _ => return true,
        };
        flags as c_int & (libc::O_CREAT | libc::O_TRUNC) != 0
    }

    /// Records that the power fails during the call.
    pub fn record_as_torn(self, disk: &FaultyDisk) {
        if let Some(mut call) = self.begin(disk) {
            call.record_torn_write();
        }
    }

    fn begin(self, disk: &FaultyDisk) -> Option<NodeCall<'_>> {
        let recorded = disk.recorded.as_ref()?;
        let mut call = NodeCall::new(self.0, recorded.node, &recorded.recorder);
        call.runs_alone = true;
        Some(call)
    }

    /// Returns `None` if the call changes nothing in the data folder of the disk.
    pub fn change_within(self, disk: &FaultyDisk) -> Option<Change> {
        let call = self.0;
        let (change, path) = if let Some(change) = call.decode_name_change() {
            (Change::Name, change.path)
        } else if call.number == libc::SYS_openat && call.open_flags()? & libc::O_TRUNC != 0 {
            (Change::Name, call.host_path_follow(call.path_after(0))?)
        } else {
            match call.decode(&disk.data) {
                FileCall::Sync(file) => (Change::Content, file?.path()?),
                FileCall::Write(write) => (Change::Content, write.open.path()?),
                _ => return None,
            }
        };
        path.starts_with(&disk.data).then_some(change)
    }
}
