//! `Recording`: the file calls of all nodes in one order, each split into its smallest changes.
//! From that, the harness works out which disks a power loss can leave.
//!
//! `tribunal crashes` keeps a full recording, and later tries a crash at many *crash points* in it.
//! A run keeps an undo log for each node instead. That is a recording of only the node's unsynced
//! changes, which the fault `power-loss` may discard.
//!
//! A *call* is a system call of a node, and a *step* is a change that reaches the disk completely
//! or not at all. A crash happens between two calls, and loses steps. For a new file `log`:
//!
//! ```text
//!   call                           steps
//!   create log                     the name `log`
//!   write 5000 bytes at 0 of log   page 0, size 4096, page 1, size 5000
//!   sync log                       a sync of `log`, which began after five steps
//! ```
//!
//! The model of the disk decides later which steps a sync has made durable (`dependencies.rs`).
//!
//! A recording has two in-memory images of the data folders: `first` before all steps, and `latest`
//! after them. The disk after a crash is `first` with the steps that survive. The methods here
//! either find the recorded file that a call concerns (`find…`), or add its steps: `begin_call`,
//! and then `write`, `resize`, `sync` or `set_names`.
//!
//! A mapped file changes without any call. Such a file is *watched*: before a call is recorded, the
//! real file is compared with `latest`, and each page that differs becomes a step.

mod layers;
mod power_failure;
mod undo_log;
mod watched;
mod write_back;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub use self::power_failure::LostData;
pub(crate) use self::power_failure::{DiskLoss, LossExtent};
use self::undo_log::UndoLog;
use self::watched::WatchedFile;
use super::image::{Change, DiskImage, Inode, InodeId, NameChange, Owner, Page};
use crate::disk::calls::{FileId, OpenFile, PAGE};

pub(crate) const REFUSED: &str =
    "Tribunal refused io_uring or Linux AIO with ENOSYS, because it cannot record their writes";

/// The time without calls after which a node may have responded to a client.
const QUIET_MIN: Duration = Duration::from_millis(1);

/// The changes to the data folders of all nodes.
#[derive(Debug, Default)]
pub struct Recording {
    /// The data folder of each node.
    pub folders: Vec<PathBuf>,
    /// The calls in their order. A crash point lies just before an entry, so some entries are empty
    /// and only add such a point: those in `phase_ends` and `foreign_syncs`.
    pub calls: Vec<RecordedCall>,
    /// The number of calls before the cluster began to serve.
    pub start_calls: Option<usize>,
    /// Notes for the user about the limits of the recording. Each has the first file that it
    /// concerns, as an example to show.
    pub notes: BTreeMap<&'static str, Option<PathBuf>>,
    /// The description of the first call that found a file whose content had arrived without
    /// recorded calls.
    pub unexplained_call: Option<String>,
    /// The file that `unexplained_call` found.
    pub(super) unexplained_file: Option<PathBuf>,
    pub(super) stage: RecordingStage,
    /// The positions in `calls` that mark the end of a phase.
    pub(super) phase_ends: BTreeSet<usize>,
    /// The positions in `calls` at which one service may crash because another is about to sync.
    /// For example, a database syncs "job 7 is in the queue". If the queue has not synced job 7 and
    /// loses power there, the job is lost.
    pub(super) foreign_syncs: BTreeSet<usize>,
    /// Recorded files by their identity on the real disk. This finds an open
    /// file that has since lost its name.
    pub(super) by_identity: BTreeMap<FileId, InodeId>,
    pub(super) steps: Vec<Step>,
    /// The folders before the first call. A file that is created later is added here too, without a
    /// name, so that it has the same `InodeId` in both images.
    pub(super) first: DiskImage,
    /// The folders after all steps so far.
    pub(super) latest: DiskImage,
    /// The files that can change without a call that shows the data, such as mapped files.
    pub(super) watched: BTreeMap<InodeId, WatchedFile>,
    /// Set if this recording is an undo log.
    pub(super) undo_log: Option<UndoLog>,
    /// The number of earlier recordings of the same recorder. By this, a delayed sync notices that
    /// its recording has been replaced.
    pub(crate) generation: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RecordingStage {
    /// Calls only pass through, as they do between two recordings.
    #[default]
    Idle,
    /// The nodes are starting. No client waits for a response, so calls need no delay.
    Starting,
    /// The cluster serves clients. Syncs are delayed, to expose a node that acknowledges a write
    /// before its sync is done. The acknowledgement then reaches the client before the recording
    /// has the sync, and a crash in between loses an acknowledged write.
    Serving,
    /// The recording is an undo log, and records calls without delay.
    OpenUndoLog,
}

/// A call of a node, or changes that were found in a mapped file.
#[derive(Debug)]
pub struct RecordedCall {
    /// The position of the node.
    pub node: usize,
    /// A description of the call. Empty for the end of a phase.
    pub text: String,
    /// The positions of the call's steps in the recording.
    pub steps: Range<usize>,
    /// The time of the call, by which a crash here is placed in the history. `None` if it is
    /// unknown.
    ///
    /// The range is the time that comparing the watched files took. A change to such a file before
    /// the range is recorded before this call, and one after the range is recorded after it. A
    /// change within the range may be on either side.
    pub time: Option<Range<Instant>>,
    /// True if the call is a sync.
    pub is_sync: bool,
}

/// One of the smallest changes that a call makes.
#[derive(Debug)]
pub(super) struct Step {
    pub node: usize,
    /// The file that the step changes. For a sync, `None` means all files.
    pub inode: Option<InodeId>,
    pub change: Change,
}

impl Recording {
    /// Returns whether this position in `calls` marks the end of a *phase*: of the workload, or of
    /// a node's process. Such an entry changes nothing, but a crash can happen before it.
    pub fn is_phase_end(&self, call: usize) -> bool {
        self.phase_ends.contains(&call)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.stage == RecordingStage::Idle
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.stage == RecordingStage::Serving
    }

    /// Returns a path relative to the data folder of a node, or `None` if it is outside that
    /// folder.
    pub(crate) fn name_of<'a>(&self, node: usize, path: &'a Path) -> Option<&'a Path> {
        path.strip_prefix(self.folders.get(node)?).ok()
    }

    /// Returns the recorded file or folder that a path names now.
    pub(crate) fn find(&self, node: usize, path: &Path) -> Option<InodeId> {
        let relative = self.name_of(node, path)?;
        let mut id = *self.latest.roots.get(node)?;
        for name in relative {
            id = *self.latest.inodes[id].entries.get(name)?;
        }
        Some(id)
    }

    /// Returns the recorded file behind a descriptor. Adds the file if it is in the data folder and
    /// has no name yet.
    pub(crate) fn find_open(&mut self, node: usize, file: OpenFile) -> Option<InodeId> {
        if self.is_idle() {
            return None;
        }
        let path = file.path()?;
        let named = self.find(node, &path).or_else(|| {
            // A container's overlay may have copied the file from the image, which no call shows.
            self.adopt_copies(node, &path);
            self.find(node, &path)
        });
        if named.is_some() {
            return named;
        }
        let about = file.metadata()?;
        let identity = FileId::of(&about);
        if let Some(id) = self.by_identity.get(&identity) {
            return Some(*id);
        }

        // A file opened with `O_TMPFILE` cannot be seen in the call that opens it, so add it on its
        // first use.
        self.name_of(node, &path)?;
        // Such a file is still empty, and has no links.
        if !about.is_file() || about.nlink() > 0 || about.len() > 0 {
            return None;
        }
        let id = self.create(about.mode());
        self.by_identity.insert(identity, id);
        Some(id)
    }

    /// Returns the recorded file behind a mapping, which shows only an inode and the file's first
    /// name.
    pub(crate) fn find_mapped(&self, node: usize, path: &Path, inode: u64) -> Option<InodeId> {
        self.name_of(node, path)?;
        // The mapping keeps the inode in use, so the newest file with this inode is the mapped
        // file.
        let same_inode = self
            .by_identity
            .iter()
            .filter(|(identity, _)| identity.inode == inode);
        let newest = same_inode.max_by_key(|(identity, _)| identity.created);
        self.find(node, path).or(newest.map(|(_, id)| *id))
    }

    /// Notes if a call touches a file in the data folder that no recorded call has created.
    pub(crate) fn check_is_known(&mut self, node: usize, path: &Path, call: &str) {
        let is_unknown = self.name_of(node, path).is_some() && self.find(node, path).is_none();
        if is_unknown && path.is_file() {
            self.note_unexplained(path, call.to_owned());
        }
    }

    /// Notes the first file whose content no recorded call explains. Files that appear during the
    /// start are exempt, because they count as synced.
    fn note_unexplained(&mut self, path: &Path, call: String) {
        if (self.is_serving() || self.is_undo_log()) && self.unexplained_file.is_none() {
            self.unexplained_file = Some(path.to_owned());
            self.unexplained_call = Some(call);
        }
    }

    pub(crate) fn note_refusal(&mut self) {
        self.notes.insert(REFUSED, None);
    }

    /// Returns the recorded file at `path`, which is about to lose or change its name. Remembers
    /// its identity, so that `find_open` still finds it afterwards.
    pub(crate) fn remember_identity(&mut self, node: usize, path: &Path) -> Option<InodeId> {
        let id = self.find(node, path)?;
        if let Ok(about) = fs::symlink_metadata(path) {
            self.by_identity.insert(FileId::of(&about), id);
        }
        Some(id)
    }

    /// Returns whether the node may have just sent a response, as it does after a sync or between
    /// bursts of calls. The caller then delays the next write, so that a crash before that write
    /// comes after the acknowledgement in the history.
    pub(crate) fn may_have_answered(&self) -> bool {
        if !self.is_serving() {
            return false;
        }
        let Some(last) = self.calls.last() else {
            return true;
        };
        last.is_sync || matches!(&last.time, Some(time) if time.end.elapsed() > QUIET_MIN)
    }

    pub(crate) fn size(&self, id: InodeId) -> u64 {
        self.latest.inodes[id].size
    }

    /// Begins a call, to which the next steps belong. Returns the number of earlier steps, which
    /// `sync` needs if the call is a sync.
    pub(crate) fn begin_call(&mut self, node: usize, text: String) -> usize {
        let time = self.catch_up();
        self.add_call(node, text, Some(time));
        self.steps.len()
    }

    /// Adds a crash point after all calls of a node so far.
    pub(super) fn add_phase_end(&mut self, node: usize) {
        // A crash point lies before a call, so the end needs a call that changes nothing.
        self.begin_call(node, String::new());
        self.phase_ends.insert(self.calls.len() - 1);
    }

    /// Records the changes of watched files, and returns the time for a call that begins now.
    pub(crate) fn catch_up(&mut self) -> Range<Instant> {
        let began = Instant::now();
        // An undo log has no crash points between its calls, and compares a file only when it must.
        if !self.is_undo_log() {
            self.compare_watched();
        }
        began..Instant::now()
    }

    pub(crate) fn add_call(&mut self, node: usize, text: String, time: Option<Range<Instant>>) {
        self.calls.push(RecordedCall {
            node,
            text,
            steps: self.steps.len()..self.steps.len(),
            time,
            is_sync: false,
        });
    }

    fn add_step(&mut self, inode: Option<InodeId>, change: Change) {
        let call = self.calls.last_mut().expect("a call has begun");
        call.steps.end += 1;
        call.is_sync = matches!(change, Change::Sync { .. });

        if let Some(id) = inode {
            self.latest.apply(id, &change);
        }
        self.steps.push(Step {
            node: call.node,
            inode,
            change,
        });
    }

    /// Records a write that the node itself is about to make.
    pub(crate) fn write(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        // The recording is ahead of the real file until the node has written. If a watched file
        // were compared in that time, its old data would be recorded as a new change. So write the
        // data to the real file in advance; the node then writes the same bytes again.
        //
        // That does not work for an append, whose data would be appended twice. The caller instead
        // waits until the file has grown.
        let is_inside = offset + bytes.len() as u64 <= self.size(id);
        if let Some(watched) = self.watched.get(&id)
            && is_inside
        {
            let _ = watched.file.write_all_at(bytes, offset);
        }
        self.add_pages(id, offset, bytes);
    }

    /// Records a write that has happened.
    pub(crate) fn add_pages(&mut self, id: InodeId, mut offset: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let part = bytes.len().min((PAGE - offset % PAGE) as usize);
            let (in_page, rest) = bytes.split_at(part);
            self.add_page(id, offset, in_page);

            offset += part as u64;
            bytes = rest;
        }
    }

    /// Records a write within one page. Its data and the new size can be lost separately.
    fn add_page(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        let end = offset + bytes.len() as u64;
        // True if a failed sync had dropped this page, which the write makes dirty again.
        let was_dropped = self.mark_dirty(id, offset / PAGE);
        let inode = &self.latest.inodes[id];
        let page = inode.overwritten(offset, bytes);

        // A write that changes nothing is no step, unless it rewrites a page that a failed sync has
        // dropped.
        if was_dropped || page != inode.page(offset / PAGE) {
            self.add_step(Some(id), Change::Page(offset..end, Page::new(&page)));
        }
        if end > self.size(id) {
            self.add_step(Some(id), Change::Grow(end));
        }
    }

    pub(crate) fn resize(&mut self, id: InodeId, size: u64) {
        // As for a write, the next comparison must not find the old size.
        if let Some(watched) = self.watched.get(&id) {
            let _ = watched.file.set_len(size);
        }
        self.add_step(Some(id), Change::Resize(size));

        // The kernel writes the page with the file's new end again, even if a failed sync had
        // dropped it.
        if self.mark_dirty(id, size / PAGE) {
            let page = Page::new(self.latest.inodes[id].page(size / PAGE));
            // The step needs a range that identifies that page. One byte is enough.
            self.add_step(Some(id), Change::Page(size..size + 1, page));
        }
    }

    pub(crate) fn set_attribute(&mut self, id: InodeId, name: CString, value: Option<Vec<u8>>) {
        self.add_step(Some(id), Change::Attribute(name, value));
    }

    /// Records pending changes of watched files. Returns the number of steps so far, which a sync
    /// of `files` will cover if it begins now. `None` stands for all files.
    pub(crate) fn begin_sync(&mut self, files: impl IntoIterator<Item = Option<InodeId>>) -> usize {
        for file in files {
            match file {
                Some(id) if self.is_undo_log() => self.compare_before_sync(id),
                _ => self.compare_watched(),
            }
        }
        self.steps.len()
    }

    /// Records a finished sync of one file, or of all if `id` is `None`. It covers only the first
    /// `steps_before` steps, since other threads may have written while it ran.
    pub(crate) fn sync(&mut self, id: Option<InodeId>, bytes: Range<u64>, steps_before: usize) {
        self.add_step(
            id,
            Change::Sync {
                bytes,
                began: steps_before,
            },
        );
    }

    /// Adds an empty file without a name.
    pub(crate) fn create(&mut self, mode: u32) -> InodeId {
        let inode = Inode {
            mode,
            ..Inode::default()
        };
        self.first.inodes.add(inode.clone());
        self.latest.inodes.add(inode)
    }

    /// Sets the owner of a file. Owners have no steps, so only `first` needs it: every disk after a
    /// crash is built from that image.
    pub(crate) fn set_owner(&mut self, id: InodeId, owner: Option<Owner>) {
        self.first.inodes[id].owner = owner;
    }

    /// Copies the current permissions and owner of `path` into the first image, because changes to
    /// them are not recorded. The owner keeps every permission that it had.
    pub(super) fn copy_permissions(&mut self, id: InodeId, path: &Path) {
        let inode = &mut self.first.inodes[id];
        if let Ok(about) = fs::symlink_metadata(path) {
            inode.mode = about.mode() | (inode.mode & 0o700);
            inode.owner = Some((about.uid(), about.gid()));
        }
    }

    /// Imports the file or folder that has appeared at `path`, without giving it a name. During the
    /// start, it counts as synced.
    pub(crate) fn import(&mut self, path: &Path) -> Option<InodeId> {
        let id = self.latest.import(path);
        // Keep the inodes of both images in step. If a new file already has data, no recorded call
        // explains it.
        if self.first.inodes.copy_new(&self.latest.inodes) {
            let call = self.calls.last().map(|call| call.text.clone());
            self.note_unexplained(path, call.unwrap_or_default());
        }
        id.ok()
    }

    /// Records one step that points each path at a file, or removes the path if the file is `None`.
    pub(crate) fn set_names(&mut self, node: usize, paths: &[(&Path, Option<InodeId>)]) {
        let changes = paths.iter().filter_map(|(path, file)| {
            Some(NameChange {
                folder: self.find(node, path.parent()?)?,
                name: path.file_name()?.to_owned(),
                meaning: *file,
            })
        });
        let changes: Vec<_> = changes.collect();

        if let Some(first) = changes.first() {
            self.add_step(Some(first.folder), Change::Names(changes));
        }
    }
}
