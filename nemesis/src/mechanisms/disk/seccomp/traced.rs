//! Records the calls of a node in virtual time. Its supervisor stops the node at each call, so no
//! listener is needed.

use std::io;
use std::path::PathBuf;

use nix::libc::{self, c_int, c_long};

use super::recorded::NodeCall;
use super::syncs::SyncScope;
use super::system_call::{Arguments, SystemCall};
use super::watched_calls;
use crate::disk::calls::FileCall;
use crate::disk::{CallReply, FaultyDisk};
use crate::mechanisms::call_filter::CallFilter;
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

/// The filter that stops a node at each call that a power failure can affect.
#[derive(Debug)]
pub struct DiskFilter(CallFilter);

impl DiskFilter {
    pub fn new() -> DiskFilter {
        let disk = FaultyDisk::new(PathBuf::new(), DiskCall::Write);
        DiskFilter(CallFilter::new(
            watched_calls(&disk),
            libc::SECCOMP_RET_TRACE,
        ))
    }

    /// Safe between fork and exec.
    pub fn install(&self) -> io::Result<()> {
        Ok(self.0.install()?)
    }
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
        let Some(mut call) = self.begin(disk) else {
            return CallReply::Continue;
        };
        let reply = match self.0.sync_scope() {
            None => call.record(),
            // The kernel refuses this call, and the node must see that.
            Some(SyncScope::Nothing) => CallReply::Continue,
            // Only the model decides what a power failure keeps, so a real sync would waste time.
            Some(scope) => {
                call.record_sync(scope);
                CallReply::Return(0)
            }
        };
        call.end_before_caller();
        reply
    }

    /// Records that the power fails during the call.
    pub fn record_as_torn(self, disk: &FaultyDisk) {
        if let Some(mut call) = self.begin(disk) {
            call.record_torn_write();
        }
    }

    fn begin(self, disk: &FaultyDisk) -> Option<NodeCall<'_>> {
        let recorded = disk.recorded.as_ref()?;
        Some(NodeCall::new(self.0, recorded.node, &recorded.recorder))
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
