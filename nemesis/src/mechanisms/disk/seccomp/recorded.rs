//! Translates a node's intercepted system calls for a [`CallRecorder`], whose recording shows which
//! disks a crash can leave. `tribunal crashes` keeps a full recording. The fault `power-loss` keeps
//! only an undo log of the unsynced changes.
//!
//! A seccomp notice comes before its call, and nothing reports the result. So calls are recorded in
//! three ways:
//!
//! | calls | performed by | recorded |
//! |---|---|---|
//! | writes; renames, links, deletions and new folders (*calls on names*); attributes, times and permissions | the harness, if it can | with their real result |
//! | opens, truncations, and writes that the harness cannot perform | the node | as if they succeed |
//! | `mmap`, and copies by the kernel such as `sendfile` | the node | by *watching* the file: comparing it with the recording at later calls |
//!
//! A call that is recorded as a success may really fail. That causes no false alarm, because the
//! real files are compared with the recording before it is used. A full recording then reports the
//! file that differs, and an undo log counts that file as synced.
//!
//! Each intercepted call becomes a `NodeCall`. `record` dispatches it, and `end` follows the reply.
//! The child modules handle each kind of call, except for the last row, which is here.
//!
//! Most functions here return an `Option` only to stop early with `?`: if the file is not in the
//! data folder, or the caller has died, there is nothing to record.

mod attributes;
mod caller;
mod layers;
mod names;
mod opens;
mod permissions;
mod synced_files;
mod times;
mod writes;

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;

use nix::errno::Errno;
use nix::libc::*;
use parking_lot::MutexGuard;

use self::writes::GrowingFile;
use super::syncs::SyncScope;
use super::system_call::{ON_NAMES, PathArgument, SystemCall, proc_field};
use crate::disk::calls::{OpenFile, read_memory};
use crate::disk::crash::{CallRecorder, InodeId, Recording, is_whiteout_at};
use crate::disk::{CallReply, SYNC_TIME};
use crate::mechanisms::call_filter::{Uses, WatchedCall};

/// The reply to a call that the harness has performed, or to a sync that need not really happen.
const DONE: CallReply = CallReply::Return(0);

/// The note in the report of a node that calls `sync_file_range`.
const NOT_A_SYNC_NOTE: &str = "sync_file_range does not count as a sync, as its manual page warns";

/// The flag with which `sync_file_range` waits for its writes, and so may be meant as a sync.
const WAITS_FOR_WRITES: c_int = SYNC_FILE_RANGE_WAIT_AFTER as c_int;

/// The calls to record in addition to writes, syncs, and calls on names and metadata.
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
    /// True if no other thread runs until the call has ended, as in virtual time.
    pub runs_alone: bool,
}

/// Returns the calls that only a recorder needs.
pub(super) fn further_calls() -> Vec<WatchedCall> {
    let on_times = times::CALLS.iter().map(|it| &it.number);
    let on_metadata = attributes::CALLS
        .iter()
        .chain(permissions::CALLS)
        .chain(on_times);
    let on_metadata = on_metadata.map(|number| WatchedCall(*number, Uses::All));
    RECORDED.iter().copied().chain(on_metadata).collect()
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
            runs_alone: false,
        }
    }

    /// Finishes the work that can wait until the caller has its reply.
    pub fn end(mut self) {
        // Keep the lock until the append has happened, so that appends reach the file in the
        // recorded order.
        if let Some(file) = &self.growing {
            file.await_size();
        }
        // An undo log frees the changes that have become durable, if that is due.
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

    /// Records any call but a sync. Returns the call's result if the harness has performed or
    /// refused it, and otherwise `Continue`, which leaves the call to the kernel.
    pub fn record(&mut self) -> CallReply {
        let call = self.call;
        // No recording is in progress.
        if self.recording.is_idle() {
            return CallReply::Continue;
        }

        let on_names = ON_NAMES.iter().find(|(number, ..)| *number == call.number);
        if let Some((_, verb, folders)) = on_names {
            return self
                .change_names(verb, folders)
                .unwrap_or(CallReply::Continue);
        }
        if attributes::CALLS.contains(&call.number) {
            return self.change_attribute().unwrap_or(CallReply::Continue);
        }
        if permissions::CALLS.contains(&call.number) {
            return self.change_permissions().unwrap_or(CallReply::Continue);
        }
        if let Some(kind) = times::CALLS.iter().find(|it| it.number == call.number) {
            return self.change_times(kind).unwrap_or(CallReply::Continue);
        }

        match call.number {
            SYS_write | SYS_pwrite64 | SYS_writev | SYS_pwritev | SYS_pwritev2 => {
                self.write().unwrap_or(CallReply::Continue)
            }
            // A read-only mapping changes nothing.
            SYS_mmap if call.maps_read_only() => CallReply::Continue,
            // Only persistent memory supports `MAP_SYNC` (`man 2 mmap`), but InnoDB tries it for
            // its log. The harness would not see the kernel's refusal, and would watch the log
            // until the end, which slows every call. So give that refusal here.
            SYS_mmap if call.maps_with_sync() => CallReply::Fail(EOPNOTSUPP),
            _ => {
                self.record_in_advance();
                CallReply::Continue
            }
        }
    }

    /// Records a call that the node will make itself.
    fn record_in_advance(&mut self) {
        match self.call.number {
            SYS_truncate => _ = self.truncate_path(),
            SYS_ftruncate => _ = self.resize_open(self.call.arguments[1]),
            SYS_fallocate if self.call.only_allocates() => _ = self.allocate(),
            SYS_openat | SYS_openat2 => _ = self.open(),
            SYS_sendfile | SYS_copy_file_range | SYS_splice => _ = self.copy(),
            SYS_sync_file_range => {
                let path = self.call.file(0).path();
                self.recording.notes.insert(NOT_A_SYNC_NOTE, path);
            }
            // The remaining calls do not show their data, so watch the file for changes.
            _ => _ = self.watch_target(),
        }
    }

    /// Lets the kernel copy into a file. The call does not show the data, so the file is watched.
    fn copy(&mut self) -> Option<()> {
        let id = self.watch_target()?;
        let (flags, _) = self.call.target().flags_and_position()?;
        // With this flag, the copy also syncs its data.
        if flags & O_DSYNC != 0 {
            self.recording.begin_synced_copy(id, self.call.thread);
        }
        Some(())
    }

    /// Compares the file that the call changes with the recording from now on.
    fn watch_target(&mut self) -> Option<InodeId> {
        let target = self.call.target();
        let id = self.recording.find_open(self.node, target)?;
        let name = self.name(&target.path()?);
        self.recording
            .watch(self.node, id, name, &target.proc_link())?;
        if self.call.number == SYS_mmap {
            // The watch must last for as long as this process has the file mapped.
            self.recording.note_mapping(id, self.call.whole_process());
        }
        Some(id)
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
