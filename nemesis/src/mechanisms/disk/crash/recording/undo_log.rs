//! The undo log of a node's unsynced changes, for the fault `power-loss`.
//!
//! The node writes to its real files. The harness intercepts these system calls, and lists their
//! smallest changes, the *steps*, in a `Recording`. `tribunal crashes` keeps all steps and all
//! data. A run is too long for that, so it keeps an undo log for each node: a `Recording` of only
//! the steps that are not durable yet.
//!
//! ```text
//!   first: the disk  ──  steps: the unsynced changes  ──>  latest: the real files
//! ```
//!
//! `first` and `latest` are in-memory copies of the data folder. They have every name and size, but
//! only the pages that a call overwrites, cuts off or deletes. Those are *backed up* just before
//! the call. No power loss can change any other page, so it stays in the real file. For example:
//!
//! 1. The node is about to overwrite page 2 of `db`. `back_up` reads that page into both copies.
//! 2. The write becomes a step, and changes `latest`. A power loss could now restore the page from
//!    `first`.
//! 3. The node syncs `db`. A later clean-up (`write_back.rs`) applies the step to `first`, and
//!    frees the step and the page.
//!
//! A change that cannot be undone *counts as synced*, so a power loss keeps it. That can hide a
//! bug, but never causes a false alarm, because a real kernel may also write any change back at
//! once.
//!
//! A *watched* file changes without calls, as a mapped file does, so its steps are found by
//! comparing it with `latest`.
//!
//! The full recording of `tribunal crashes` gets the same calls. The methods that prepare for a
//! call, such as `refresh` and `back_up`, do nothing there.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::mem::take;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{Recording, RecordingStage};
use crate::disk::calls::PAGE;
use crate::disk::crash::image::{Change, InodeId, Page, read_pages};

/// The maximum number of bytes of a file that are read at once. The node waits in the meantime, for
/// about 20 ms.
pub(super) const READ_MAX: u64 = 16 << 20;

/// The index of the node in an undo log. Unlike a full recording, an undo log has only one node.
pub(super) const ONLY_NODE: usize = 0;

/// The fields that an undo log has in addition to those of every `Recording`.
#[derive(Debug, Default)]
pub(crate) struct UndoLog {
    /// The numbers of the backed-up pages, for each file that calls have changed.
    pub(super) backed_up: BTreeMap<InodeId, BTreeSet<u64>>,
    /// The pages that count as clean after a failed sync, although the disk lacks them.
    pub(super) dropped: BTreeSet<(InodeId, u64)>,
    /// The files whose former content could not be backed up. The current call cannot be undone
    /// without that content, so these files must count as synced.
    pub(super) without_backup: Vec<InodeId>,
    /// The name of a watched file that was too large to compare. Its changes are unknown, so a
    /// power loss leaves it whole, and reports that.
    pub(super) too_large: Option<String>,
    pub(super) torn: Option<TornWrite>,
    /// True if the node has ever changed its data folder.
    pub(super) has_changes: bool,
    /// The number of backed-up pages outside watched files, for the limit on memory.
    pub(super) pages_held: usize,

    // `limit_memory` has three clean-ups. Each is due when a count has grown enough since that
    // clean-up last ran, so these fields keep the counts from then.
    pub(super) steps_after_write_back: usize,
    pub(super) watched_after_clean_up: usize,
    pub(super) files_after_clean_up: usize,
}

/// The write during which the power fails. None of it has reached the real file.
#[derive(Debug)]
pub(super) struct TornWrite {
    pub id: InodeId,
    pub offset: u64,
    pub bytes: Vec<u8>,
}

/// Returns whether the part of a file after `from` is small enough to read at once. Holes cost
/// nothing.
pub(super) fn is_small(file: &File, from: u64) -> bool {
    let about = file.metadata();
    about.is_ok_and(|it| it.len().saturating_sub(from).min(it.blocks() * 512) <= READ_MAX)
}

impl Recording {
    /// Creates an undo log that records nothing until `open_undo_log`.
    pub(crate) fn new_undo_log(folder: PathBuf) -> Recording {
        Recording {
            folders: vec![folder],
            undo_log: Some(UndoLog::default()),
            ..Recording::default()
        }
    }

    pub(crate) fn is_undo_log(&self) -> bool {
        self.undo_log.is_some()
    }

    pub(super) fn undo_log(&mut self) -> &mut UndoLog {
        self.undo_log.as_mut().expect("only accounts get here")
    }

    /// Begins an entry for steps that the harness adds without a system call of the node, such as
    /// the sync of a file that counts as synced. Returns the number of earlier steps.
    pub(super) fn begin_own_call(&mut self) -> usize {
        self.begin_call(ONLY_NODE, String::new())
    }

    /// Starts the undo log, with the current files counting as synced. That does nothing while the
    /// data folder does not exist, and a node may create the folder itself. So every intercepted
    /// call tries again.
    pub(crate) fn open_undo_log(&mut self) {
        // An undo log that is not idle has started already.
        if !self.is_undo_log() || !self.is_idle() {
            return;
        }

        let mut image = self.first.clone();
        // Import only names and sizes, and no pages.
        image.is_outline = true;
        if let Ok(root) = image.import(&self.folders[0]) {
            image.roots.push(root);
            self.first = image.clone();
            self.latest = image;
            self.stage = RecordingStage::OpenUndoLog;
        }
    }

    /// Empties the undo log. The node's next call starts it again, so all changes until then count
    /// as synced.
    pub(crate) fn close_undo_log(&mut self) {
        let has_changes = self.has_changes();
        // Keep the note of a file that changed without a recorded call. The next power loss must
        // still report that it could not test this file.
        let unexplained_file = self.unexplained_file.take();
        *self = Recording::new_undo_log(self.folders[0].clone());
        self.undo_log().has_changes = has_changes;
        self.unexplained_file = unexplained_file;
    }

    /// Empties the undo log if a call is about to rename or delete the data folder itself. Returns
    /// whether it did.
    pub(crate) fn close_if_moved(&mut self, paths: &[PathBuf]) -> bool {
        let is_moved = self.is_undo_log() && paths.contains(&self.folders[0]);
        if is_moved {
            self.close_undo_log();
        }
        is_moved
    }

    /// Returns whether the node has ever changed its data folder.
    pub(super) fn has_changes(&mut self) -> bool {
        let mut changes = self.steps.iter().map(|step| &step.change);
        changes.any(|it| !matches!(it, Change::Sync { .. })) || self.undo_log().has_changes
    }

    /// Catches up with changes to a file that no call has shown, before a call changes the file.
    pub(crate) fn refresh(&mut self, id: InodeId, path: &Path) {
        let Some(undo_log) = &mut self.undo_log else {
            return;
        };
        // No call has changed this file yet, so take its size from the real file.
        if !undo_log.backed_up.contains_key(&id)
            && let Ok(about) = fs::metadata(path)
        {
            undo_log.backed_up.insert(id, BTreeSet::new());
            self.first.inodes[id].size = about.len();
            self.latest.inodes[id].size = about.len();
        }
        // If the file is watched, record where the real file differs from `latest`.
        self.compare_if_watched(id);
    }

    /// Backs up the pages that contain `bytes`, unless that was done before. Pages of zeros are
    /// left out, because both copies read a missing page as zeros.
    pub(crate) fn back_up(&mut self, id: InodeId, path: &Path, bytes: Range<u64>) {
        let end = bytes.end.min(self.size(id));
        let Some(undo_log) = &mut self.undo_log else {
            return;
        };
        let backed_up = undo_log.backed_up.entry(id).or_default();
        let numbers = bytes.start / PAGE..end.div_ceil(PAGE);
        if numbers.clone().all(|number| backed_up.contains(&number)) {
            return;
        }

        let Ok(pages) = File::open(path).and_then(|file| read_pages(&file, numbers)) else {
            undo_log.without_backup.push(id);
            // As with a file that changed without a recorded call, a power loss cannot test this
            // one, and must say so. `path` may be a descriptor's link in `/proc`, so note the
            // file's real name.
            self.unexplained_file = Some(fs::read_link(path).unwrap_or(path.to_owned()));
            return;
        };
        for (number, bytes) in pages {
            if backed_up.insert(number) {
                let page = Page::new(&bytes);
                self.first.inodes[id].pages.insert(number, page.clone());
                self.latest.inodes[id].pages.insert(number, page);
                undo_log.pages_held += 1;
            }
        }
    }

    /// Backs up the data from `offset` on, which a call is about to cut off or delete. If there is
    /// too much, the call counts as synced.
    pub(crate) fn back_up_from(&mut self, id: InodeId, path: &Path, offset: u64) {
        // A symbolic link has a `target`, and no pages to back up.
        if !self.is_undo_log() || self.latest.inodes[id].target.is_some() {
            return;
        }
        // Note the permissions now, because a deleted file must get them back if the deletion is
        // lost.
        if !path.is_symlink() {
            self.copy_permissions(id, path);
        }

        // A watched file that is too large to compare has changes that no step describes.
        let is_comparable = self.watched.get(&id).is_none_or(|it| it.is_comparable);
        // A folder can be restored only if it is empty.
        let mut can_back_up = self.latest.inodes[id].entries.is_empty();
        if path.is_file() {
            self.refresh(id, path);
            can_back_up =
                is_comparable && File::open(path).is_ok_and(|file| is_small(&file, offset));
        }

        if can_back_up {
            self.back_up(id, path, offset..u64::MAX);
        } else {
            self.undo_log().without_backup.push(id);
        }
    }

    /// Notes that a call changes the page with this number. The page counts as backed up from then
    /// on, because a later backup would take the new content for the old. Returns whether a failed
    /// sync had dropped the page, which can now reach the disk again.
    pub(super) fn mark_dirty(&mut self, id: InodeId, number: u64) -> bool {
        let Some(undo_log) = &mut self.undo_log else {
            return false;
        };
        undo_log.backed_up.entry(id).or_default().insert(number);
        undo_log.dropped.remove(&(id, number))
    }

    /// Handles a failed sync. Linux then marks the file's dirty pages as clean, so they reach the
    /// disk only if they are written again (Rebello et al., *Can Applications Recover from fsync
    /// Failures?*, ATC 2020, §3).
    pub(crate) fn drop_dirty_pages(&mut self, id: InodeId) {
        // Skip watched files, because a write through memory could repair a page unnoticed.
        if !self.is_undo_log() || self.watched.contains_key(&id) {
            return;
        }

        // Apply the durable steps. Then discard the file's other writes, so that no sync saves
        // them.
        self.write_back();
        for step in take(&mut self.steps) {
            match &step.change {
                Change::Page(bytes, _) if step.inode == Some(id) => {
                    self.undo_log().dropped.insert((id, bytes.start / PAGE));
                }
                _ => self.steps.push(step),
            }
        }
    }

    /// Keeps the write during which the power fails, so that the power loss can apply a part of it.
    pub(crate) fn tear_write(&mut self, id: InodeId, offset: u64, bytes: Vec<u8>) {
        if let Some(undo_log) = &mut self.undo_log {
            undo_log.torn.get_or_insert(TornWrite { id, offset, bytes });
        }
    }

    /// Stops watching a file. A file that was too large to compare counts as synced.
    pub(super) fn unwatch(&mut self, id: InodeId) {
        if let Some(watched) = self.watched.remove(&id)
            && !watched.is_comparable
        {
            self.undo_log().too_large = Some(watched.name);
            self.count_as_synced([id]);
        }
    }

    /// Prepares the undo log for a restart of the node. Unsynced data is still only in the cache,
    /// and can still be lost.
    pub(crate) fn note_restart(&mut self) {
        self.undo_log().torn = None;
        self.compare_with_files();

        // A recovery reads dropped pages from the cache, and cannot know that the disk lacks them.
        // Few stores survive that, so these pages count as synced after a restart.
        let dropped = take(&mut self.undo_log().dropped);
        self.count_as_synced(BTreeSet::from_iter(dropped.into_iter().map(|(id, _)| id)));
    }
}
