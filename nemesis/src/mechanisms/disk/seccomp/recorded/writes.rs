//! Performs and records the writes of a node. The harness intercepts the calls of a node with
//! seccomp, and records them to work out which disks a crash can leave. seccomp shows a call before
//! it runs, but not its result. So `write` makes the write itself where it can:
//!
//! 1. Copy the data from the node's memory (`NodeWrite`).
//! 2. Bring the recording up to date, and save the pages that the write will replace.
//! 3. Write through a duplicate of the node's descriptor.
//! 4. Record the bytes that the kernel accepted, and a sync if the write implies one.
//! 5. Give the node the result of step 3.
//!
//! If step 3 is impossible or needless, the write is recorded as if it succeeds, and the node's own
//! call goes on.
//!
//! `NodeCall` is the intercepted call (`call`), with the locked `recording`.

mod node_write;

use std::fs::File;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use nix::libc::{O_DSYNC, c_long};

use self::node_write::NodeWrite;
use super::{NodeCall, reply_with};
use crate::disk::crash::InodeId;
use crate::disk::seccomp::filter::SYNCS_AT_ONCE;
use crate::disk::seccomp::system_call::{SystemCall, proc_field};
use crate::disk::{CallReply, SYNC_TIME};

/// The time that `GrowingFile` waits for a node's own append. After that, it has probably failed.
const WRITE_MAX: Duration = Duration::from_secs(1);

/// The process that makes a write.
#[derive(Clone, Copy)]
enum Writer {
    /// The harness has made the write, with this result.
    Harness(nix::Result<c_long>),
    /// The node will make the write, after the reply.
    Node,
}

/// A file that a write of the node is about to make longer.
pub(super) struct GrowingFile {
    file: File,
    size: u64,
}

impl Writer {
    fn reply(self) -> CallReply {
        match self {
            Writer::Harness(result) => reply_with(result),
            Writer::Node => CallReply::Continue,
        }
    }
}

impl NodeCall<'_> {
    /// Performs and records a write, and returns the reply for the node. With `None`, the call is
    /// left to the kernel: the file is outside the data folder, the arguments are invalid, or the
    /// node has died.
    pub(super) fn write(&mut self) -> Option<CallReply> {
        // Step 1. `file(0)` is the descriptor in the call's first argument.
        let file = self.call.file(0);
        let id = self.find_open()?;
        let write = NodeWrite::read(self.call)?;
        let name = self.name(&file.path()?);
        self.let_response_arrive();

        // Step 2. A mapped file changes without calls, and such changes must be recorded before
        // this write. A full recording looks for them in `catch_up`, which also returns the time of
        // this call. An undo log looks for them in `refresh`.
        let time = self.recording.catch_up();
        let (open_flags, position) = file.flags_and_position()?;
        self.recording.refresh(id, &file.proc_link());
        let size_before = self.recording.size(id);
        let offset = write.start(open_flags, position, size_before);
        let mut bytes = write.bytes();
        self.recording
            .back_up(id, &file.proc_link(), offset..offset + bytes.len() as u64);

        // Step 3. A node that runs alone writes far faster by itself. But a watched file must have
        // the data before its next comparison, which may be in step 4.
        let writer = if self.runs_alone && !self.recording.is_watched(id) {
            Writer::Node
        } else {
            self.try_to_perform(&write, offset, &mut bytes)?
        };
        if bytes.is_empty() {
            return Some(writer.reply());
        }

        // Step 4.
        let size = bytes.len() as u64;
        let text = format!("write {size} bytes at {offset} of {name}");
        self.recording.add_call(self.node, text, Some(time));
        match writer {
            Writer::Harness(_) => {
                self.recording.add_pages(id, offset, &bytes);
                if let Some(real) = file.metadata() {
                    self.recording.observe_write(id, &real);
                }
            }
            Writer::Node => self.recording.add_pages_in_advance(id, offset, &bytes),
        }
        if open_flags & O_DSYNC != 0 || write.flags & SYNCS_AT_ONCE != 0 {
            self.record_implied_sync(id, offset..offset + size, &name);
        }

        // If the node will append by itself, `NodeCall::end` keeps the recording locked until that
        // has happened, so that appends reach the file in the recorded order.
        if matches!(writer, Writer::Node)
            && !self.runs_alone
            && self.recording.size(id) > size_before
        {
            self.growing = Some(GrowingFile {
                file: File::open(file.proc_link()).ok()?,
                size: self.recording.size(id),
            });
        }
        Some(writer.reply())
    }

    /// Pauses before a write, to expose a node that acknowledges data before it writes that data.
    ///
    /// A crash before this write proves such a bug only if the client had its response by then. So
    /// if the node may have just sent a response, give it time to arrive.
    fn let_response_arrive(&self) {
        if self.recording.may_have_answered() {
            thread::sleep(SYNC_TIME / 2);
        }
    }

    /// Makes the write for the node if possible, and cuts `bytes` down to the part that reaches the
    /// file. Returns `None` if the node has died.
    fn try_to_perform(
        &self,
        write: &NodeWrite,
        offset: u64,
        bytes: &mut Vec<u8>,
    ) -> Option<Writer> {
        // The node's file size limit would not apply to the harness, so the node makes a write
        // beyond that limit itself.
        let room = self.call.file_size_limit().saturating_sub(offset);
        if bytes.len() as u64 > room {
            bytes.truncate(room as usize);
            return Some(Writer::Node);
        }

        if let Some(borrowed) = self.call.borrow_descriptor() {
            let written = write.perform(&borrowed);
            bytes.truncate(written.unwrap_or(0) as usize);
            return Some(Writer::Harness(written));
        }

        // The node will write by itself, unless it has just been killed. It then has no
        // descriptors any more, and nothing must be recorded.
        let is_node_alive = self.call.file(0).flags_and_position().is_some();
        is_node_alive.then_some(Writer::Node)
    }

    /// Records the sync of these bytes that a flag such as `O_DSYNC` adds to a write. In the
    /// recording, the sync is a call of its own, which covers the steps before it.
    fn record_implied_sync(&mut self, id: InodeId, bytes: Range<u64>, name: &str) {
        let only_this_file = Some(id);
        let steps_before = self.recording.begin_sync([only_this_file]);
        self.begin(format!("sync that write to {name}"));
        self.recording.sync(only_this_file, bytes, steps_before);
    }

    /// Records that the power fails during this call. If the call is a write, its beginning may
    /// reach the disk.
    pub fn record_torn_write(&mut self) -> Option<()> {
        let write = NodeWrite::read(self.call)?;
        let id = self.find_open()?;
        let (open_flags, position) = self.call.file(0).flags_and_position()?;
        let offset = write.start(open_flags, position, self.recording.size(id));
        self.recording.tear_write(id, offset, write.bytes());
        Some(())
    }
}

impl SystemCall {
    fn file_size_limit(self) -> u64 {
        let line = proc_field(self.thread, "limits", "Max file size");
        // The word `unlimited` does not parse, which means no limit.
        let limit = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
        limit.unwrap_or(u64::MAX)
    }
}

impl GrowingFile {
    /// Waits until the file has its new size, so that appends happen in the recorded order.
    pub fn await_size(&self) {
        let began = Instant::now();
        while self.is_shorter() && began.elapsed() < WRITE_MAX {
            thread::sleep(Duration::from_micros(50));
        }
    }

    fn is_shorter(&self) -> bool {
        let about = self.file.metadata();
        about.is_ok_and(|about| about.len() < self.size)
    }
}
