//! Sorts system calls into the kinds that a fault can affect or wait for. The neighbouring module
//! `recorded` tracks their effect on the disk.

use std::path::Path;

use nix::libc;

use super::filter::READS;
use super::syncs::{self, SyncScope};
use super::system_call::{PARTS_MAX, SystemCall};
use crate::disk::calls::{FileCall, NameChange, WriteCall, read_memory};
use crate::disk::mappings::read_maps;
use crate::vocabulary::FileAction;

impl SystemCall {
    /// Returns the name that the call creates, renames or deletes. Returns `None` if it changes no
    /// name, like an open of a file that exists.
    pub(super) fn decode_name_change(self) -> Option<NameChange> {
        // The number is the position of the argument with the folder of the affected name.
        let (action, folder_argument) = match self.number {
            libc::SYS_openat | libc::SYS_openat2 if self.open_flags()? & libc::O_CREAT != 0 => {
                (FileAction::Create, 0)
            }
            libc::SYS_mkdirat => (FileAction::Create, 0),
            libc::SYS_linkat => (FileAction::Create, 2),
            libc::SYS_renameat | libc::SYS_renameat2 => (FileAction::Rename, 2),
            libc::SYS_unlinkat => (FileAction::Delete, 0),
            _ => return None,
        };

        let path = self.host_path_nofollow(self.path_after(folder_argument))?;
        let exists = path.symlink_metadata().is_ok();
        let is_change = match action {
            FileAction::Create => !exists,
            FileAction::Delete => exists,
            _ => true,
        };
        is_change.then_some(NameChange { action, path })
    }

    /// Returns whether the call sets up an io_uring that its program can do without. libuv, and so
    /// Node.js, opens a ring for every event loop, and uses plain calls if that fails. Other
    /// programs may need their rings.
    pub(super) fn opens_optional_ring(self) -> bool {
        self.number == libc::SYS_io_uring_setup
            && read_maps(self.thread).iter().any(|it| has_libuv(&it.path))
    }

    /// Returns the number of bytes in all parts of a `writev`.
    fn vector_length(self) -> Option<u64> {
        let [_, address, count, ..] = self.arguments;
        // Each `iovec` has 16 bytes: an address, and then a length.
        let parts = read_memory(self.thread, address, 16 * count.min(PARTS_MAX))?;
        let mut lengths = parts.chunks(16).filter_map(|part| part.last_chunk());
        lengths.try_fold(0_u64, |sum, length| {
            sum.checked_add(u64::from_ne_bytes(*length))
        })
    }

    /// Classifies the call for the faults on a node. `data` is the node's data folder, which shows
    /// whether a `syncfs` concerns the node's disk.
    pub(super) fn decode(self, data: &Path) -> FileCall {
        if let Some(scope) = self.sync_scope() {
            return self.decode_sync(scope, data);
        }

        if READS.iter().any(|read| read.0 == self.number) {
            return FileCall::Read(self.target());
        }
        self.decode_write().map_or(FileCall::Other, FileCall::Write)
    }

    fn decode_sync(self, scope: SyncScope, data: &Path) -> FileCall {
        match scope {
            SyncScope::Nothing => FileCall::Other,
            SyncScope::File(open) => FileCall::Sync(Some(open)),
            SyncScope::Mapped(ranges) => FileCall::Sync(syncs::mapped_file(self.thread, &ranges)),
            SyncScope::FileSystem(open) if !syncs::is_on_file_system_of(open, data) => {
                FileCall::Other
            }
            SyncScope::FileSystem(_) | SyncScope::Everything => FileCall::Sync(None),
        }
    }

    /// Decodes a write. Returns `None` for any other call.
    fn decode_write(self) -> Option<WriteCall> {
        let arguments = self.arguments;
        let mut write = WriteCall {
            open: self.target(),
            at: None,
            length: 0,
        };

        match self.number {
            libc::SYS_write | libc::SYS_pwrite64 => {
                if self.number == libc::SYS_pwrite64 {
                    write.at = Some(arguments[3]);
                }
                write.length = arguments[2];
            }
            libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => {
                // The offset -1 means the current position of the descriptor.
                if self.number != libc::SYS_writev && arguments[3] as i64 >= 0 {
                    write.at = Some(arguments[3]);
                }
                // `length` may be a lower bound, so assume one byte if the parts cannot be read.
                write.length = self.vector_length().unwrap_or(1);
            }
            libc::SYS_sendfile => write.length = arguments[3],
            libc::SYS_copy_file_range | libc::SYS_splice => write.length = arguments[4],
            libc::SYS_fallocate if arguments[1] as i32 & !libc::FALLOC_FL_KEEP_SIZE == 0 => {
                write.at = Some(arguments[2]);
                write.length = arguments[3];
            }
            // The other modes of `fallocate`, such as punching a hole, count as writes of length 0,
            // which need no space. Their offset does not matter.
            libc::SYS_fallocate => write.at = Some(0),
            _ => return None,
        }
        Some(write)
    }
}

/// Returns whether a mapped file contains libuv, which is a library of its own, or part of Node.js
/// or of Python's uvloop.
fn has_libuv(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.split('.').next().unwrap_or_default();
    ["libuv", "node", "libnode"].contains(&stem) || file.with_file_name("").ends_with("uvloop")
}
