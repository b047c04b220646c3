//! `NodeWrite`: a copy of an intercepted write, which the harness can make in the node's place.
//!
//! All five calls, from `write` to `pwritev2`, become a `pwritev2`. The data is copied from the
//! node's memory, and written through a duplicate of the node's descriptor.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::MetadataExt;

use nix::errno::Errno;
use nix::libc::*;

use crate::disk::calls::{EMPTY, PAGE, read_memory};
use crate::disk::seccomp::system_call::{PARTS_MAX, SystemCall};

/// A part of a write, copied from the node. The copy has the same alignment within a page as the
/// original, so the kernel refuses it for `O_DIRECT` exactly if it would refuse the original.
struct WritePart {
    buffer: Vec<u8>,
    /// The position in `buffer` at which the data begins, after the padding.
    start: usize,
}

/// A write in the terms of `pwritev2`.
pub(super) struct NodeWrite {
    parts: Vec<WritePart>,
    /// The offset in the file, or `None` for the current position of the descriptor.
    offset: Option<i64>,
    pub flags: c_int,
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
    pub(super) fn read(call: SystemCall) -> Option<NodeWrite> {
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
    pub(super) fn start(&self, open_flags: c_int, position: u64, size: u64) -> u64 {
        if self.appends(open_flags) {
            return size;
        }
        self.offset.map_or(position, |offset| offset as u64)
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        Vec::from_iter(self.parts.iter().map(WritePart::bytes)).concat()
    }

    pub(super) fn perform(&self, file: &File) -> nix::Result<c_long> {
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

impl SystemCall {
    /// Returns a duplicate of the descriptor in the first argument, which shares its flags and
    /// position. This can fail, because some containers forbid `pidfd_getfd`.
    pub(super) fn borrow_descriptor(self) -> Option<File> {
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
}
