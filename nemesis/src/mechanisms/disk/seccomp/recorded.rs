//! Translates a node's intercepted system calls for a [`CallRecorder`], whose recording shows which
//! disks a crash can leave. `tribunal crashes` keeps a full recording. The fault `power-loss` keeps
//! only an undo log of the unsynced changes. For that log, `back_up_from` saves the data that a
//! call is about to destroy.
//!
//! A seccomp notice comes before its call, and nothing reports the result. So calls are recorded in
//! three ways:
//!
//! | calls | performed by | recorded |
//! |---|---|---|
//! | writes; renames, links, deletions and new folders (*calls on names*) | the harness, if it can | with their real result |
//! | opens, truncations, and writes that the harness cannot perform | the node | as if they succeed |
//! | `mmap`, and copies by the kernel such as `sendfile` | the node | by *watching* the file: comparing it with the recording at later calls |
//!
//! A call that is recorded as a success may really fail. That causes no false alarm, because the
//! real files are compared with the recording before it is used. A full recording then reports the
//! file that differs, and an undo log counts that file as synced.
//!
//! Each intercepted call becomes a `NodeCall`. `record` dispatches it, and `end` follows the reply.
//! This file handles opens, truncations and mappings. The child modules handle the rest.
//!
//! In a container, a file of the image enters the data folder only when the overlay *copies it up*,
//! at its first change. No call shows that, so `copy_up` forces it early, and `adopt_copies` adds
//! the file to the recording.
//!
//! Most functions here return an `Option` only to stop early with `?`: if the file is not in the
//! data folder, or the caller has died, there is nothing to record.

mod attributes;
mod caller;
mod layers;
mod names;
mod synced_files;
mod writes;

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::*;
use parking_lot::MutexGuard;

use self::writes::GrowingFile;
use super::filter::{SYNCS_AT_ONCE, Uses, WatchedCall};
use super::syncs::SyncScope;
use super::system_call::{CWD, ON_NAMES, PARTS_MAX, SystemCall, proc_field};
use crate::disk::calls::{OpenFile, read_memory};
use crate::disk::crash::{CallRecorder, InodeId, Recording, is_whiteout_at};
use crate::disk::{CallReply, SYNC_TIME};

/// The reply to a call that the harness has performed, or to a sync that need not really happen.
const DONE: CallReply = CallReply::Return(0);

/// The note in the report of a node that calls `sync_file_range`.
const NOT_A_SYNC_NOTE: &str = "sync_file_range does not count as a sync, as its manual page warns";

/// The flag with which `sync_file_range` waits for its writes, and so may be meant as a sync.
const WAITS_FOR_WRITES: c_int = SYNC_FILE_RANGE_WAIT_AFTER as c_int;

/// The calls to record in addition to writes, syncs, and calls on names and attributes.
/// `WithBits(3, MAP_SHARED)` selects the calls that have this flag in argument 3, counted from 0.
const RECORDED: &[WatchedCall] = &[
    WatchedCall(SYS_ftruncate, Uses::All),
    WatchedCall(SYS_truncate, Uses::All),
    WatchedCall(SYS_mmap, Uses::WithBits(3, MAP_SHARED)),
    WatchedCall(SYS_sync_file_range, Uses::WithBits(3, WAITS_FOR_WRITES)),
    WatchedCall(SYS_ioctl, Uses::WithValue(1, FICLONE as u32)),
    WatchedCall(SYS_ioctl, Uses::WithValue(1, FICLONERANGE as u32)),
];

/// The flags with which `mmap` asks for a mapping that needs no `msync`.
const SYNCED_MAPPING: i32 = MAP_SHARED_VALIDATE | MAP_SYNC;

/// An intercepted call that is being recorded. It locks the recording, so other calls wait until it
/// is dropped.
pub(super) struct NodeCall<'a> {
    call: SystemCall,
    node: usize,
    recording: MutexGuard<'a, Recording>,
    /// The file that this call appends to, if the harness could not perform the write for the node.
    growing: Option<GrowingFile>,
}

/// Returns the calls that only a recorder needs.
pub(super) fn further_calls() -> Vec<WatchedCall> {
    let on_attributes = attributes::CALLS.map(|number| WatchedCall(number, Uses::All));
    [RECORDED, &on_attributes].concat()
}

/// Returns the reply to a call that the harness has performed with this result.
fn reply_with(result: nix::Result<c_long>) -> CallReply {
    match result {
        Ok(value) => CallReply::Return(value),
        Err(error) => CallReply::Fail(error as i32),
    }
}

// The names are those of `libc`.
#[allow(non_upper_case_globals)]
impl NodeCall<'_> {
    pub fn new(call: SystemCall, node: usize, recorder: &CallRecorder) -> NodeCall<'_> {
        let mut recording = recorder.lock();
        // An undo log begins at the first call at which the data folder exists.
        recording.open_undo_log();
        // The thread is making another call, so any copy that it asked of the kernel, as with
        // `sendfile`, is complete.
        let thread_id = call.thread;
        recording.end_copies_of(thread_id);
        NodeCall {
            call,
            node,
            recording,
            growing: None,
        }
    }

    /// Finishes the work that can wait until the caller has its reply.
    pub fn end(mut self) {
        // Keep the lock until the append has happened, so that appends reach the file in the
        // recorded order.
        if let Some(file) = &self.growing {
            file.await_size();
        }
        self.recording.limit_memory();
    }

    /// Returns the path as the report shows it.
    fn name(&self, path: &Path) -> String {
        match self.recording.name_of(self.node, path).unwrap_or(path) {
            name if name == Path::new("") => "the data folder".to_owned(),
            name => name.display().to_string(),
        }
    }

    /// Returns the file of the descriptor in the first argument, if that file is recorded.
    fn find_open(&mut self) -> Option<InodeId> {
        self.recording.find_open(self.node, self.call.file(0))
    }

    /// Adds this call to the recording, with `text` as its line in reports. The changes that are
    /// recorded next belong to it.
    fn begin(&mut self, text: String) {
        self.recording.begin_call(self.node, text);
    }

    /// Records any call but a sync. Returns a reply if the harness has performed or refused the
    /// call. With `None`, the call continues to the kernel, whether or not it was recorded.
    pub fn record(&mut self) -> Option<CallReply> {
        let call = self.call;
        let file = call.file(0);
        // No recording is in progress.
        if self.recording.is_idle() {
            return None;
        }
        let on_names = ON_NAMES.iter().find(|(number, ..)| *number == call.number);
        if let Some((_, verb, folders)) = on_names {
            return self.change_names(verb, folders);
        }
        if attributes::CALLS.contains(&call.number) {
            return self.change_attribute();
        }

        match call.number {
            SYS_truncate => {
                let (path_argument, size) = (0, call.arguments[1]);
                self.copy_up(CWD, path_argument);
                let path = call.path_in(CWD, path_argument).canonicalize().ok()?;
                let id = self.recording.find(self.node, &path)?;
                self.recording.back_up_from(id, &path, size);
                self.resize(id, &path, size);
            }
            SYS_ftruncate => self.resize_open(call.arguments[1])?,
            SYS_fallocate if call.only_allocates() => {
                let [_, mode, offset, length, ..] = call.arguments;
                let end = offset.checked_add(length)?;
                // Only mode 0 extends the file. `FALLOC_FL_KEEP_SIZE` just reserves space.
                if mode == 0 && end > file.metadata()?.len() {
                    self.resize_open(end)?;
                }
            }
            SYS_openat | SYS_openat2 => self.open()?,
            SYS_write | SYS_pwrite64 | SYS_writev | SYS_pwritev | SYS_pwritev2 => {
                return self.write();
            }
            SYS_sendfile | SYS_copy_file_range | SYS_splice => self.copy()?,
            SYS_sync_file_range => drop(self.recording.notes.insert(NOT_A_SYNC_NOTE, file.path())),
            // A read-only mapping changes nothing.
            SYS_mmap if call.maps_read_only() => {}
            // Only persistent memory supports `MAP_SYNC` (`man 2 mmap`), but InnoDB tries it for
            // its log. The harness would not see the kernel's refusal, and would watch the log
            // until the end, which slows every call. So give that refusal here.
            SYS_mmap if call.maps_with_sync() => {
                return Some(CallReply::Fail(EOPNOTSUPP));
            }
            // The remaining calls do not show their data, so watch the file for changes.
            _ => drop(self.watch_target()?),
        }
        None
    }

    /// Compares the file that the call changes with the recording from now on.
    fn watch_target(&mut self) -> Option<InodeId> {
        let target = self.call.target();
        let id = self.recording.find_open(self.node, target)?;
        let name = self.name(&target.path()?);
        self.recording
            .watch(self.node, id, name, &target.proc_link())?;
        if self.call.number == SYS_mmap {
            self.recording.note_mapping(id, self.call.whole_process());
        }
        Some(id)
    }

    /// Records a new size for the file of the descriptor in the first argument.
    fn resize_open(&mut self, size: u64) -> Option<()> {
        let file = self.call.file(0);
        let id = self.find_open()?;
        // The kernel refuses a read-only descriptor and a negative size.
        let (flags, _) = file.flags_and_position()?;
        let is_writable = flags & O_ACCMODE != O_RDONLY;
        if is_writable && size as i64 >= 0 {
            self.recording.back_up_from(id, &file.proc_link(), size);
            self.resize(id, &file.path()?, size);
        }
        Some(())
    }

    fn resize(&mut self, id: InodeId, path: &Path, size: u64) {
        self.begin(format!("set the size of {} to {size}", self.name(path)));
        self.recording.resize(id, size);
    }

    /// Records an open that creates or truncates a file.
    fn open(&mut self) -> Option<()> {
        let flags = self.call.open_flags()?;
        let mode = self.call.open_mode()?;
        let folder_argument = 0;
        let path = self.call.followed_path(folder_argument)?;
        let (folder_descriptor, path_argument) = (self.call.arguments[folder_argument], 1);
        self.copy_up(folder_descriptor, path_argument);
        let name = self.recording.name_of(self.node, &path)?.display();
        // Add the file to the recording if it has come from an image or from outside the node.
        self.recording.adopt_copies(self.node, &path);

        // An overlay marks a deleted file of the image with a special file, a whiteout.
        let is_deleted = is_whiteout_at(&path);
        // The call creates a file only if the name is free and its folder exists.
        let is_free = is_deleted || (!path.exists() && path.parent().is_some_and(Path::exists));
        let existing = self.recording.find(self.node, &path);
        match existing.filter(|_| !is_deleted) {
            None if flags & O_CREAT != 0 && is_free => {
                let mode = mode & 0o777 & !self.call.umask()?;
                self.begin(format!("create {name}"));
                let id = self.recording.create(mode);
                self.recording.set_owner(id, self.call.owner());
                self.recording.set_names(self.node, &[(&path, Some(id))]);
            }
            // With `O_EXCL`, opening an existing file fails and truncates nothing.
            Some(id) if flags & (O_TRUNC | O_EXCL) == O_TRUNC && self.recording.size(id) > 0 => {
                self.recording.back_up_from(id, &path, 0);
                self.begin(format!("truncate {name}"));
                self.recording.resize(id, 0);
            }
            _ => {}
        }
        Some(())
    }
}

impl SystemCall {
    /// Returns whether a call of `fallocate` leaves the file's data alone, unlike one that punches
    /// a hole.
    fn only_allocates(self) -> bool {
        let mode = self.arguments[1] as i32;
        mode & !FALLOC_FL_KEEP_SIZE == 0
    }

    fn maps_read_only(self) -> bool {
        let protection = self.arguments[2] as i32;
        protection & PROT_WRITE == 0
    }

    fn maps_with_sync(self) -> bool {
        let flags = self.arguments[3] as i32;
        flags & SYNCED_MAPPING == SYNCED_MAPPING
    }

    /// Returns the process to which the calling thread belongs.
    fn whole_process(self) -> Option<u32> {
        proc_field(self.thread, "status", "Tgid:")?.parse().ok()
    }

    fn umask(self) -> Option<u32> {
        u32::from_str_radix(&proc_field(self.thread, "status", "Umask:")?, 8).ok()
    }
}
