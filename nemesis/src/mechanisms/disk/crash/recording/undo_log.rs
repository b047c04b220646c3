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
//! only the pages that a call overwrites, cuts off or deletes. These pages are *backed up* just
//! before the call (`backups.rs`). Once a sync has made a step durable, a clean-up applies it to
//! `first`, and frees it (`write_back.rs`).
//!
//! A change that cannot be undone *counts as synced*, so a power loss keeps it. That can hide a
//! bug, but never causes a false alarm, because a real kernel may also write any change back at
//! once.
//!
//! This file opens and closes the log, and notes the two calls that end badly: a failed sync, and a
//! write during which the power fails.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::PathBuf;

use super::{Recording, RecordingStage};
use crate::disk::calls::PAGE;
use crate::disk::crash::image::{Change, InodeId};

/// The maximum number of bytes of a file that are read at once. The node waits in the meantime, for
/// about 20 ms.
pub(super) const READ_MAX: u64 = 16 << 20;

/// The index of the node in an undo log. Unlike a full recording, an undo log has only one node.
pub(super) const ONLY_NODE: usize = 0;

/// The fields that an undo log has in addition to those of every `Recording`.
#[derive(Debug, Default)]
pub(crate) struct UndoLog {
    /// The numbers of the backed-up pages. A file has an entry, which may be empty, once the log
    /// follows its size.
    pub(super) backed_up: BTreeMap<InodeId, BTreeSet<u64>>,
    /// The pages that count as clean after a failed sync, although the disk lacks them.
    pub(super) dropped: BTreeSet<(InodeId, u64)>,
    /// The files for which the backup of the current call has failed. They count as synced as soon
    /// as that call is recorded, which empties this list.
    pub(super) without_backup: Vec<InodeId>,
    /// The name of a mapped or copied file that was too large to search for changes. It has counted
    /// as synced. The name is kept only so that a power loss can report the file as untested.
    pub(super) too_large: Option<String>,
    pub(super) torn: Option<TornWrite>,
    /// True if the node has ever changed its data folder.
    pub(super) has_changes: bool,
    /// The number of backed-up pages that a clean-up could free, for the limit on memory.
    pub(super) pages_held: usize,

    // Each clean-up in `write_back.rs` is due when a count has grown enough since that clean-up
    // last ran. These fields keep the counts from then.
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
        // The public API calls an undo log an account, as in `FaultyDisk::without_account`.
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

    /// Handles a failed sync. Linux then marks the file's dirty pages as clean, so they reach the
    /// disk only if they are written again (Rebello et al., *Can Applications Recover from fsync
    /// Failures?*, ATC 2020, §3).
    pub(crate) fn drop_dirty_pages(&mut self, id: InodeId) {
        // Skip a *watched* file, such as a mapped one. A write through memory could repair one of
        // its pages unnoticed.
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

    /// Prepares the undo log for a restart of the node. Unsynced data is still only in the cache,
    /// and can still be lost.
    pub(crate) fn note_restart(&mut self) {
        self.undo_log().torn = None;
        // The node's last call may be recorded although the kill has prevented it.
        self.compare_with_files();

        // A recovery reads dropped pages from the cache, and cannot know that the disk lacks them.
        // Few stores survive their later loss. So be lenient on purpose, and count these pages as
        // synced after a restart.
        let dropped = take(&mut self.undo_log().dropped);
        self.count_as_synced(BTreeSet::from_iter(dropped.into_iter().map(|(id, _)| id)));
    }
}
