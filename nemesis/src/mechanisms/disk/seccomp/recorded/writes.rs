//! Performs and records the writes of a node. The harness intercepts the calls of a node with
//! seccomp, and records them to work out which disks a crash can leave. seccomp shows a call before
//! it runs, but not its result. So `NodeCall::write` makes the write itself where it can:
//!
//! 1. Copy the data from the node's memory (`NodeWrite`).
//! 2. Bring the recording up to date, and save the pages that the write will replace.
//! 3. Write through a duplicate of the node's descriptor.
//! 4. Record the bytes that the kernel accepted, and a sync if the write implies one.
//! 5. Give the node the result of step 3.
//!
//! If step 3 is impossible, the write is recorded as if it succeeds, and the node's own call goes
//! on.

use super::*;
use crate::disk::calls::{EMPTY, PAGE};

/// The time that `GrowingFile` waits for a node's own append. After that, it has probably failed.
const WRITE_MAX: Duration = Duration::from_secs(1);

/// A part of a write, copied from the node. The copy has the same alignment within a page as the
/// original, so the kernel refuses it for `O_DIRECT` exactly if it would refuse the original.
struct WritePart {
    buffer: Vec<u8>,
    /// The position in `buffer` at which the data begins, after the padding.
    start: usize,
}

/// A write in the terms of `pwritev2`.
struct NodeWrite {
    parts: Vec<WritePart>,
    /// The offset in the file, or `None` for the current position of the descriptor.
    offset: Option<i64>,
    flags: c_int,
}

/// A file that a write of the node is about to make longer.
pub(super) struct GrowingFile {
    file: File,
    size: u64,
}

impl WritePart {
    fn read(process: u32, address: u64, length: u64) -> Option<WritePart> {
        let bytes = read_memory(process, address, length)?;
        let mut buffer: Vec<u8> = Vec::with_capacity(bytes.len() + PAGE as usize);
        // Pad the buffer so that the data has the alignment of `address`.
        let start = (address.wrapping_sub(buffer.as_ptr() as u64) % PAGE) as usize;
        buffer.extend_from_slice(&EMPTY[..start]);
        buffer.extend(bytes);
        Some(WritePart { buffer, start })
    }

    fn bytes(&self) -> &[u8] {
        &self.buffer[self.start..]
    }
}

#[allow(non_upper_case_globals)]
impl NodeWrite {
    /// Copies a write from the node's memory. Returns `None` if the call is no plain write, such as
    /// a copy between two files, or if the kernel will refuse its arguments.
    fn read(call: SystemCall) -> Option<NodeWrite> {
        let [_, address, count, offset, _, flags] = call.arguments;
        let mut parts = Vec::new();
        if matches!(call.number, SYS_write | SYS_pwrite64) {
            parts.push(WritePart::read(call.thread, address, count)?);
        } else if matches!(call.number, SYS_writev | SYS_pwritev | SYS_pwritev2)
            && count <= PARTS_MAX
        {
            // Each `iovec` has 16 bytes: an address, and then a length.
            for entry in (0..count).map(|index| address.wrapping_add(16 * index)) {
                let (start, length) = (call.read_word(entry)?, call.read_word(entry + 8)?);
                parts.push(WritePart::read(call.thread, start, length)?);
            }
        } else {
            return None;
        }

        let offset = match (call.number, offset as i64) {
            (SYS_write | SYS_writev, _) | (SYS_pwritev2, -1) => None,
            (_, ..0) => return None,
            (_, offset) => Some(offset),
        };
        let flags = match call.number {
            SYS_pwritev2 => flags as c_int,
            _ => 0,
        };
        Some(NodeWrite {
            parts,
            offset,
            flags,
        })
    }

    fn appends(&self, open_flags: c_int) -> bool {
        let by_default = open_flags & O_APPEND != 0 && self.flags & RWF_NOAPPEND == 0;
        by_default || self.flags & RWF_APPEND != 0
    }

    /// Returns the offset at which the write begins, given the state of its descriptor and the size
    /// of its file.
    fn start(&self, open_flags: c_int, position: u64, size: u64) -> u64 {
        if self.appends(open_flags) {
            return size;
        }
        self.offset.map_or(position, |offset| offset as u64)
    }

    fn bytes(&self) -> Vec<u8> {
        Vec::from_iter(self.parts.iter().map(WritePart::bytes)).concat()
    }

    fn perform(&self, file: &File) -> nix::Result<c_long> {
        let parts = self.parts.iter().map(|part| io::IoSlice::new(part.bytes()));
        let parts: Vec<_> = parts.collect();
        let (descriptor, offset) = (c_long::from(file.as_raw_fd()), self.offset.unwrap_or(-1));
        let (list, count, flags) = (parts.as_ptr(), parts.len(), c_long::from(self.flags));
        // SAFETY: an `IoSlice` is an `iovec`, and the parts outlive the call.
        Errno::result(unsafe {
            syscall(SYS_pwritev2, descriptor, list, count, offset, 0_i64, flags)
        })
    }
}

impl NodeCall<'_> {
    /// Performs a write, and records the part that the kernel accepted. Returns the reply for the
    /// node, or `None` if the call continues to the kernel. That has two causes:
    ///
    /// - There is nothing to record, and a `?` returns early. The file is outside the data folder,
    ///   the arguments are invalid, or the node has died.
    /// - The harness cannot perform the write for the node. It is then recorded as if it succeeds.
    pub(super) fn write(&mut self) -> Option<CallReply> {
        // `file(0)` is the descriptor in the call's first argument.
        let file = self.call.file(0);
        let id = self.find_open()?;
        let write = NodeWrite::read(self.call)?;
        let name = self.name(&file.path()?);
        // Give a response that the node may have just sent time to reach its client. A crash before
        // this write then counts as coming after the acknowledgement. The pause is half of the 10
        // ms that a simulated sync takes.
        if self.recording.may_have_answered() {
            thread::sleep(SYNC_TIME / 2);
        }

        // Record the pending changes of mapped files, and get the time of this call.
        let time = self.recording.catch_up();
        let (open_flags, position) = file.flags_and_position()?;
        // Bring this file up to date, in case it has changed without a call.
        self.recording.refresh(id, &file.proc_link());
        let size_before = self.recording.size(id);
        let offset = write.start(open_flags, position, size_before);
        let mut bytes = write.bytes();
        // Keep the pages that the write will replace, so that a power loss can restore them.
        self.recording
            .back_up(id, &file.proc_link(), offset..offset + bytes.len() as u64);

        // The node's file size limit would not apply to the harness, so the node makes a write
        // beyond that limit itself.
        let room = self.call.file_size_limit().saturating_sub(offset);
        // The result of the write if the harness makes it, and `None` if it is left to the node.
        let mut performed = None;
        if bytes.len() as u64 > room {
            bytes.truncate(room as usize);
        } else if let Some(borrowed) = self.call.borrow_descriptor() {
            let written = write.perform(&borrowed);
            bytes.truncate(written.unwrap_or(0) as usize);
            performed = Some(written);
        } else {
            // The node will write by itself, unless it has just been killed. It then has no
            // descriptors any more, and nothing must be recorded.
            let is_node_alive = file.flags_and_position().is_some();
            if !is_node_alive {
                return None;
            }
        }
        if bytes.is_empty() {
            return performed.map(reply_with);
        }

        let size = bytes.len() as u64;
        let text = format!("write {size} bytes at {offset} of {name}");
        self.recording.add_call(self.node, text, Some(time));
        // If the harness has performed the write, it only has to be recorded. Otherwise the real
        // file lags behind the recording for a moment. For a mapped file, that difference would be
        // taken for a write through memory, so `Recording::write` also updates such a file in
        // advance.
        if performed.is_some() {
            self.recording.add_pages(id, offset, &bytes);
        } else {
            self.recording.write(id, offset, &bytes);
        }

        if open_flags & O_DSYNC != 0 || write.flags & SYNCS_AT_ONCE != 0 {
            let began = self.recording.begin_sync([Some(id)]);
            self.begin(format!("sync that write to {name}"));
            self.recording.sync(Some(id), offset..offset + size, began);
        }

        // The node will append by itself. After the reply, `NodeCall::end` keeps the recording
        // locked until that has happened, so that appends reach the file in the recorded order.
        if performed.is_none() && self.recording.size(id) > size_before {
            self.growing = Some(GrowingFile {
                file: File::open(file.proc_link()).ok()?,
                size: self.recording.size(id),
            });
        }
        performed.map(reply_with)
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

    /// Lets the kernel copy into a file. The call does not show the data, so the file is compared
    /// with the recording at later calls.
    pub(super) fn copy(&mut self) -> Option<()> {
        let id = self.watch_target()?;
        let (flags, _) = self.call.target().flags_and_position()?;
        if flags & O_DSYNC != 0 {
            self.recording.begin_synced_copy(id, self.call.thread);
        }
        Some(())
    }
}

impl SystemCall {
    /// Returns a duplicate of the descriptor in the first argument, which shares its flags and
    /// position. This can fail, because some containers forbid `pidfd_getfd`.
    fn borrow_descriptor(self) -> Option<File> {
        let process = c_long::from(self.whole_process()?);
        let into_file = |number: c_long| {
            let number = Errno::result(number).ok()? as c_int;
            // SAFETY: the descriptor is new and has no other owner.
            Some(unsafe { File::from_raw_fd(number) })
        };
        // SAFETY: both calls take only numbers.
        let file = unsafe {
            let handle = into_file(syscall(SYS_pidfd_open, process, 0))?;
            into_file(syscall(
                SYS_pidfd_getfd,
                handle.as_raw_fd(),
                self.file(0).number,
                0,
            ))?
        };

        // A thread can have other descriptors than its process.
        let borrowed = file.metadata().ok()?;
        let meant = fs::metadata(self.file(0).proc_link()).ok()?;
        if (borrowed.dev(), borrowed.ino()) != (meant.dev(), meant.ino()) {
            return None;
        }
        Some(file)
    }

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
