//! Translates system calls for a disk with faults.

use std::fs;
use std::path::{Path, PathBuf};

use nix::libc;

use super::filter::{OPENS, READS, SYNCS_AT_ONCE};
use super::syncs::{self, SyncScope};
use super::system_call::{CWD, PARTS_MAX, SystemCall, proc_field};
use crate::disk::calls::{FileCall, FileEvent, NameChange, OpenFile, WriteCall, read_memory};
use crate::disk::mappings::read_maps;
use crate::disk::synced::DeviceInode;
use crate::vocabulary::FileAction;

const IO_URING: &str = "it may write through io_uring, whose syncs cannot be intercepted; \
    `tribunal crashes` makes most programs do without it";
const BY_FLAG: &str = "it syncs at every write to a file that the harness cannot identify";

impl SystemCall {
    /// `None` if the call is no such event, or if its file cannot be identified.
    pub(super) fn decode_event(self) -> Option<FileEvent> {
        match self.number {
            libc::SYS_renameat | libc::SYS_renameat2 | libc::SYS_linkat => Some(FileEvent::Rename),
            libc::SYS_pwritev2 if self.arguments[5] as i32 & SYNCS_AT_ONCE != 0 => {
                Some(FileEvent::WriteThrough(self.file(0)))
            }
            libc::SYS_openat | libc::SYS_openat2 => {
                let flags = self.open_flags()?;
                if flags & libc::O_DSYNC == 0 || flags & libc::O_TMPFILE == libc::O_TMPFILE {
                    return None;
                }

                // Without its folder, the call fails, and the path never names a file.
                let path = self.resolved_path(0).unwrap_or_default();
                // The thread may end before its process does.
                let process = proc_field(self.process, "status", "Tgid:");
                let process = process.and_then(|id| id.parse().ok());
                let process = process.unwrap_or(self.process);
                Some(FileEvent::OpenThrough { process, path })
            }
            _ => None,
        }
    }

    /// `None` if the call changes no name, like an open of a file that exists.
    pub(super) fn decode_name_change(self) -> Option<NameChange> {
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

        let path = self.resolved_path(folder_argument)?;
        let exists = path.symlink_metadata().is_ok();
        let is_change = match action {
            FileAction::Create => !exists,
            FileAction::Delete => exists,
            _ => true,
        };
        is_change.then_some(NameChange { action, path })
    }

    /// Whether the call sets up an io_uring that its program can do without. libuv, and so Node.js, opens
    /// one for every event loop, and uses plain calls if that fails. Other programs may need theirs.
    pub(super) fn opens_optional_ring(self) -> bool {
        self.number == libc::SYS_io_uring_setup
            && read_maps(self.process).iter().any(|it| has_libuv(&it.path))
    }

    /// The number of bytes in all parts of a `writev`.
    fn vector_length(self) -> Option<u64> {
        let [_, address, count, ..] = self.arguments;
        let parts = read_memory(self.process, address, 16 * count.min(PARTS_MAX))?;
        let mut lengths = parts.chunks(16).filter_map(|part| part.last_chunk());
        lengths.try_fold(0_u64, |sum, length| {
            sum.checked_add(u64::from_ne_bytes(*length))
        })
    }

    /// The meaning of the call for faults on a node with this data folder.
    pub(super) fn decode(self, data: &Path) -> FileCall {
        if let Some(scope) = self.sync_scope() {
            return self.decode_sync(scope, data);
        }

        let open = self.target();
        match self.number {
            libc::SYS_io_uring_setup => FileCall::Unseen(IO_URING),
            libc::SYS_io_submit => self.decode_aio().unwrap_or(FileCall::Sync(None)),
            libc::SYS_ftruncate => truncation(open.proc_link(), self.arguments[1]),
            libc::SYS_truncate => truncation(self.path_in(CWD, 0), self.arguments[1]),
            libc::SYS_openat | libc::SYS_openat2 => self.decode_open(),
            number if READS.iter().any(|read| read.0 == number) => FileCall::Read(open),
            _ => self.decode_write().map_or(FileCall::Other, FileCall::Write),
        }
    }

    fn decode_sync(self, scope: SyncScope, data: &Path) -> FileCall {
        match scope {
            SyncScope::Nothing => FileCall::Other,
            SyncScope::File(open) => FileCall::Sync(Some(open)),
            SyncScope::Mapped(ranges) => FileCall::Sync(syncs::mapped_file(self.process, &ranges)),
            SyncScope::FileSystem(open) if !syncs::is_on_file_system_of(open, data) => {
                FileCall::Other
            }
            SyncScope::FileSystem(_) | SyncScope::Everything => FileCall::Sync(None),
        }
    }

    /// An open with `O_DSYNC` only gets here if [`Self::decode_event`] could not identify its file.
    fn decode_open(self) -> FileCall {
        match self.open_flags().map(|flags| flags & OPENS) {
            Some(0) => FileCall::Other,
            Some(libc::O_TRUNC) => truncation(self.path_in(self.arguments[0], 1), 0),
            _ => FileCall::Unseen(BY_FLAG),
        }
    }

    /// `None` if the call is no write.
    fn decode_write(self) -> Option<WriteCall> {
        let arguments = self.arguments;
        let mut write = WriteCall {
            open: self.target(),
            at: None,
            length: 0,
            bytes: None,
            is_exact: false,
        };

        match self.number {
            libc::SYS_write | libc::SYS_pwrite64 => {
                if self.number == libc::SYS_pwrite64 {
                    write.at = Some(arguments[3]);
                }
                write.bytes = Some(arguments[1]);
                write.length = arguments[2];
                write.is_exact = true;
            }
            libc::SYS_writev | libc::SYS_pwritev | libc::SYS_pwritev2 => {
                // The offset -1 stands for the position of the descriptor.
                if self.number != libc::SYS_writev && arguments[3] as i64 >= 0 {
                    write.at = Some(arguments[3]);
                }
                write.length = self.vector_length().unwrap_or(1);
                // A flag such as `RWF_APPEND` can move the write.
                write.is_exact = self.number != libc::SYS_pwritev2 || arguments[5] == 0;
            }
            libc::SYS_sendfile => write.length = arguments[3],
            libc::SYS_copy_file_range | libc::SYS_splice => write.length = arguments[4],
            libc::SYS_fallocate if arguments[1] as i32 & !libc::FALLOC_FL_KEEP_SIZE == 0 => {
                write.at = Some(arguments[2]);
                write.length = arguments[3];
            }
            // Its other modes, such as punching a hole, count as writes that need no room.
            libc::SYS_fallocate => write.at = Some(0),
            _ => return None,
        }
        Some(write)
    }

    /// The sync among operations that are submitted together (`struct iocb` in `linux/aio_abi.h`).
    /// `None` if they cannot be read.
    fn decode_aio(self) -> Option<FileCall> {
        const FSYNC: u16 = 2;
        const FDSYNC: u16 = 3;
        let process = self.process;
        let [_, count, list, ..] = self.arguments;

        let mut found = FileCall::Other;
        for place in 0..count {
            let operation = read_memory(process, self.read_word(list + 8 * place)?, 24)?;
            let field = |at: usize| Some(i32::from_ne_bytes(*operation[at..].first_chunk()?));
            let flags = field(12)?;
            let code = field(16)? as u16;
            let number = field(20)?;

            let open = OpenFile { process, number };
            found = match (code, found) {
                (FSYNC | FDSYNC, FileCall::Other) => FileCall::Sync(Some(open)),
                (FSYNC | FDSYNC, _) => FileCall::Sync(None),
                _ if flags & SYNCS_AT_ONCE != 0 => return Some(FileCall::Unseen(BY_FLAG)),
                (_, found) => found,
            };
        }
        Some(found)
    }
}

/// The call that cuts off this file, if it is longer.
fn truncation(path: PathBuf, length: u64) -> FileCall {
    match fs::metadata(path) {
        Ok(about) if about.is_file() && about.len() > length => {
            FileCall::Truncate(DeviceInode::of(&about), length)
        }
        _ => FileCall::Other,
    }
}

/// libuv is a library of its own, or part of Node.js or of Python's uvloop.
fn has_libuv(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.split('.').next().unwrap_or_default();
    ["libuv", "node", "libnode"].contains(&stem) || file.with_file_name("").ends_with("uvloop")
}
