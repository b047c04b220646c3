//! Records a node's syncs. The harness intercepts the calls of a node with seccomp, and records its
//! changes to files, to work out which disks a crash can leave. A sync makes some of those changes
//! durable, so this module finds the files and ranges that it covers.
//!
//! For each sync, `reply_to_sync` decides whether the kernel performs it, and `record_sync` adds it
//! to the recording. Both depend on the kind of recording:
//!
//! - `tribunal crashes` keeps a full recording. Its crashes are only simulated, so most syncs need
//!   not really happen, and get a faked success. While the cluster serves clients, the harness
//!   holds each sync back for as long as a disk would take (`PendingSync::finish_later`).
//! - The fault `power-loss` of a run keeps only an undo log of the unsynced changes.
//!   Each sync is recorded at once, and continues to the kernel.

use std::ops::Range;

use super::*;
use crate::disk::seccomp::syncs::{MappedRange, is_on_file_system_of};

const WHOLE_FILE: Range<u64> = 0..u64::MAX;

// Notes for the user's report. The recording keeps each note once, with the first file that it
// concerns.
const OUTSIDE_NOTE: &str = "a file outside the data folder was synced, and no crash takes it back";
const NOTHING_SYNCED_NOTE: &str =
    "Linux refuses or ignores a sync of the node, so it made nothing safe";

/// The part of a file that a sync covers.
struct SyncedRange {
    /// The synced file, or `None` for all files.
    inode: Option<InodeId>,
    path: Option<PathBuf>,
    name: String,
    bytes: Range<u64>,
}

/// A sync that has begun, but is not in the recording yet.
pub struct PendingSync {
    ranges: Vec<SyncedRange>,
    /// The number of changes that were recorded before the sync began. It covers only those.
    changes_before: usize,
    /// The serial number of the sync's recording. The recorder may have begun another by the time
    /// the sync finishes.
    generation: u64,
}

impl PendingSync {
    /// Sleeps for the duration of a real sync, and then records it.
    ///
    /// The sleep exposes a node that acknowledges a write without waiting for its sync. The
    /// acknowledgement reaches the client in the meantime, so a crash before the sync loses an
    /// acknowledged write.
    pub fn finish_later(self, recorder: &CallRecorder, node: usize) {
        thread::sleep(SYNC_TIME);
        let mut recording = recorder.lock();
        if recording.generation == self.generation {
            self.finish(&mut recording, node);
        }
    }

    fn finish(self, recording: &mut Recording, node: usize) {
        for range in self.ranges {
            recording.begin_call(node, format!("sync {}", range.name));
            recording.sync(range.inode, range.bytes, self.changes_before);
        }
    }
}

impl NodeCall<'_> {
    /// Decides whether a sync continues to the kernel, or gets a faked success (`DONE`) to save
    /// time.
    pub fn reply_to_sync(&self, scope: &SyncScope, recorder: &CallRecorder) -> CallReply {
        match scope {
            // An undo log belongs to a run, whose nodes must see the real timing of their syncs.
            _ if self.recording.is_undo_log() => CallReply::Continue,
            SyncScope::File(file) if recorder.is_on_data_device(*file) => DONE,
            SyncScope::FileSystem(_) | SyncScope::Everything => DONE,
            // This leaves `msync`, invalid calls, and files on other file systems. The kernel
            // might refuse these, and the node must see that.
            _ => CallReply::Continue,
        }
    }

    /// Records a sync, or returns it if it must take some time first. The caller then passes it to
    /// `finish_later` before it replies to the node.
    pub fn record_sync(&mut self, scope: SyncScope) -> Option<PendingSync> {
        let sync = self.begin_sync(scope)?;
        // The delay only exposes early acknowledgements, so it needs clients. An undo log never has
        // the stage `Serving`.
        if self.recording.is_serving() {
            return Some(sync);
        }
        sync.finish(&mut self.recording, self.node);
        None
    }

    /// Records a sync that a fault has failed. Linux then marks the file's dirty pages as clean, so
    /// no later sync saves them.
    pub fn record_failed_sync(&mut self, scope: &SyncScope) {
        // `find_open` returns the recorded file behind the call's descriptor.
        if let (SyncScope::File(_), Some(id)) = (scope, self.find_open()) {
            self.recording.drop_dirty_pages(id);
        }
    }

    /// Finds the ranges that a sync covers. Returns `None` if it covers none, or no recording is in
    /// progress.
    fn begin_sync(&mut self, scope: SyncScope) -> Option<PendingSync> {
        if self.recording.is_idle() {
            return None;
        }

        let ranges = match scope {
            SyncScope::File(file) => vec![self.range_of_file(file)?],
            SyncScope::Mapped(ranges) => {
                let ranges = ranges.into_iter();
                ranges.filter_map(|it| self.range_of_mapping(it)).collect()
            }
            SyncScope::FileSystem(file)
                if is_on_file_system_of(file, &self.recording.folders[self.node]) =>
            {
                vec![all_files()]
            }
            SyncScope::Everything => vec![all_files()],
            SyncScope::FileSystem(_) | SyncScope::Nothing => {
                self.note_useless_sync();
                return None;
            }
        };

        let changes_before = self.recording.begin_sync(ranges.iter().map(|it| it.inode));
        // The last changes of a mapped file have only just been found.
        for path in ranges.iter().filter_map(|range| range.path.as_deref()) {
            self.observe_times_at(path);
        }

        Some(PendingSync {
            changes_before,
            ranges,
            generation: self.recording.generation,
        })
    }

    /// Notes for the report that a sync has made nothing durable.
    fn note_useless_sync(&mut self) {
        // Name the file of the descriptor in the first argument. `msync` has an address there.
        let mut file = None;
        if self.call.number != SYS_msync {
            file = self.call.file(0).path();
        }
        self.recording
            .notes
            .entry(NOTHING_SYNCED_NOTE)
            .or_insert(file);
    }

    /// Returns the range that an `fsync` or `fdatasync` covers, or `None` if the call cannot affect
    /// the data folder.
    fn range_of_file(&mut self, file: OpenFile) -> Option<SyncedRange> {
        let path = file.path()?;
        let id = match self.find_open() {
            Some(id) => id,
            None => self.placeholder_for(
                &path,
                is_on_file_system_of(file, &self.recording.folders[self.node]),
            )?,
        };
        Some(SyncedRange {
            inode: Some(id),
            name: self.name(&path),
            path: Some(path),
            bytes: WHOLE_FILE,
        })
    }

    /// Like `range_of_file`, for one of the mappings that an `msync` covers.
    fn range_of_mapping(&mut self, range: MappedRange) -> Option<SyncedRange> {
        let (path, name) = (&range.path, self.name(&range.path));
        let id = match self.recording.find_mapped(self.node, path, range.inode) {
            Some(id) => id,
            None => self.placeholder_for(path, self.is_on_data_device(path))?,
        };
        // `mprotect` may have made the mapping writable since it was created. Writes to memory
        // cause no calls, so watch the file from now on: compare it with the recording at later
        // calls, for as long as this process has it mapped.
        if range.is_writable && self.recording.find(self.node, path) == Some(id) {
            self.recording.watch(self.node, id, name.clone(), path);
            self.recording.note_mapping(id, self.call.whole_process());
        }
        Some(SyncedRange {
            inode: Some(id),
            path: Some(range.path),
            name,
            bytes: range.bytes,
        })
    }

    fn is_on_data_device(&self, path: &Path) -> bool {
        let device = |path: &Path| fs::metadata(path).map(|about| about.dev()).ok();
        device(path) == device(&self.recording.folders[self.node])
    }

    /// Returns a placeholder for a synced file that the recording does not have, or `None` if the
    /// file is on another file system than the data folder.
    ///
    /// On ext4, a sync of any file commits the journal, and so makes earlier creations and renames
    /// in the data folder durable. The disk models with a journal apply that to every recorded
    /// sync. So a sync of an empty placeholder has just this effect, and saves no data.
    fn placeholder_for(&mut self, path: &Path, shares_file_system: bool) -> Option<InodeId> {
        if self.recording.name_of(self.node, path).is_some() {
            let call = format!("sync {}", self.name(path));
            // If no recorded call has created the file, this notes that the recording is
            // incomplete.
            self.recording.check_is_known(self.node, path, &call);
        } else if path.is_file() {
            let note = self.recording.notes.entry(OUTSIDE_NOTE);
            note.or_insert(Some(path.to_owned()));
        }

        if !shares_file_system {
            return None;
        }
        // The placeholder is an empty file without a name, so its mode does not matter.
        Some(self.recording.create(0))
    }
}

fn all_files() -> SyncedRange {
    SyncedRange {
        inode: None,
        path: None,
        name: "all files".to_owned(),
        bytes: WHOLE_FILE,
    }
}
