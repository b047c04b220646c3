//! A *recording* lists the file calls of nodes, split into their smallest changes (*steps*). An
//! *account* is the recording of one running node, reduced to the changes that are not *safe* yet,
//! which means durable. A power loss in a run uses it to discard unsynced data.
//!
//! An *image* is an in-memory copy of the data folder. The images of an account have every name and
//! size, but only the *saved* pages: the pages that a call is about to overwrite, cut off or
//! delete. All other pages are equal on every possible disk, so they stay in the real files.
//!
//! ```text
//!   first: the disk  ──  steps: the unsynced changes  ──>  latest: the real files
//! ```
//!
//! A *write-back* applies the safe steps to `first`, and drops them. A *watched* file changes
//! without calls, as a mapped file does, and is *followed* by comparing it with the account.
//!
//! The methods here do nothing for the full recording of `tribunal crashes`, which has all pages.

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

/// The state that an account needs in addition to that of a full recording.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// The numbers of the saved pages, for each file that calls have changed.
    pub(super) saved: BTreeMap<InodeId, BTreeSet<u64>>,
    /// The pages that count as clean after a failed sync, although the disk lacks them.
    pub(super) dropped: BTreeSet<(InodeId, u64)>,
    /// The files whose former content could not be saved. The current call cannot be undone without
    /// that content, so these files must count as synced.
    pub(super) unsaved: Vec<InodeId>,
    /// The name of a file that was too large to follow, and so has lost nothing.
    pub(super) unfollowed: Option<String>,
    pub(super) torn: Option<TornWrite>,
    /// True if the node has ever changed its data folder.
    pub(super) has_changes: bool,
    /// The number of saved pages outside watched files. Each write-back recounts it, and each newly
    /// saved page adds to it.
    pub(super) pages_held: usize,
    /// The number of steps that the last write-back left. This count and the next two decide when
    /// the next clean-up is due, by the growth since the last.
    pub(super) steps_left: usize,
    /// The number of watched files that the last search for unused watches left.
    pub(super) watched_left: usize,
    /// The number of files that were left when deleted files were last forgotten.
    pub(super) files_left: usize,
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
    /// Creates an account that is not open yet.
    pub(crate) fn new_account(folder: PathBuf) -> Recording {
        Recording {
            folders: vec![folder],
            account: Some(Account::default()),
            ..Recording::default()
        }
    }

    pub(crate) fn is_account(&self) -> bool {
        self.account.is_some()
    }

    pub(super) fn account(&mut self) -> &mut Account {
        self.account.as_mut().expect("only accounts get here")
    }

    /// Opens the account, with the current files counting as safe. Every call tries this, because a
    /// node may create its data folder itself.
    pub(crate) fn open_account(&mut self) {
        // An account that is not idle is open already.
        if !self.is_account() || !self.is_idle() {
            return;
        }

        let mut image = self.first.clone();
        // Import only names and sizes, and no pages.
        image.is_outline = true;
        if let Ok(root) = image.import(&self.folders[0]) {
            image.roots.push(root);
            self.first = image.clone();
            self.latest = image;
            self.stage = RecordingStage::Following;
        }
    }

    /// Lets all changes until the node's next call count as safe.
    pub(crate) fn close_account(&mut self) {
        let has_changes = self.has_changes();
        // Keep the note of a file whose content no call explains. The next power loss must still
        // report it.
        let unexplained_file = self.unexplained_file.take();
        *self = Recording::new_account(self.folders[0].clone());
        self.account().has_changes = has_changes;
        self.unexplained_file = unexplained_file;
    }

    /// Closes an account if a call is about to rename or delete the data folder itself. Returns
    /// whether it did.
    pub(crate) fn close_if_moved(&mut self, paths: &[PathBuf]) -> bool {
        let is_moved = self.is_account() && paths.contains(&self.folders[0]);
        if is_moved {
            self.close_account();
        }
        is_moved
    }

    /// Returns whether the node has ever changed its data folder.
    pub(super) fn has_changes(&mut self) -> bool {
        let mut changes = self.steps.iter().map(|step| &step.change);
        changes.any(|it| !matches!(it, Change::Sync { .. })) || self.account().has_changes
    }

    /// Catches up with changes to a file that no call has shown, before a call changes the file.
    pub(crate) fn refresh(&mut self, id: InodeId, path: &Path) {
        let Some(account) = &mut self.account else {
            return;
        };
        // No call has changed this file yet, so take its size from the real file.
        if !account.saved.contains_key(&id)
            && let Ok(about) = fs::metadata(path)
        {
            account.saved.insert(id, BTreeSet::new());
            self.first.inodes[id].size = about.len();
            self.latest.inodes[id].size = about.len();
        }
        // If the file is watched, record where the real file differs from `latest`.
        self.compare(id);
    }

    /// Saves the pages that contain `bytes`, unless the images already have them. Pages of zeros
    /// need no saving.
    pub(crate) fn save(&mut self, id: InodeId, path: &Path, bytes: Range<u64>) {
        let end = bytes.end.min(self.size(id));
        let Some(account) = &mut self.account else {
            return;
        };
        let saved = account.saved.entry(id).or_default();
        let numbers = bytes.start / PAGE..end.div_ceil(PAGE);
        if numbers.clone().all(|number| saved.contains(&number)) {
            return;
        }

        let Ok(pages) = File::open(path).and_then(|file| read_pages(&file, numbers)) else {
            account.unsaved.push(id);
            // `path` may be a descriptor's link in `/proc`, so report the file's real name.
            self.unexplained_file = Some(fs::read_link(path).unwrap_or(path.to_owned()));
            return;
        };
        for (number, bytes) in pages {
            if saved.insert(number) {
                let page = Page::new(&bytes);
                self.first.inodes[id].pages.insert(number, page.clone());
                self.latest.inodes[id].pages.insert(number, page);
                account.pages_held += 1;
            }
        }
    }

    /// Saves the data that a call is about to cut off or delete. If there is too much, the call
    /// reaches the disk at once, as any call may.
    pub(crate) fn save_from(&mut self, id: InodeId, path: &Path, offset: u64) {
        // A symbolic link has a `target`, and no pages to save.
        if !self.is_account() || self.latest.inodes[id].target.is_some() {
            return;
        }
        // Note the permissions now, because a deleted file must get them back if the deletion is
        // lost.
        if !path.is_symlink() {
            self.copy_permissions(id, path);
        }

        let is_followed = self.watched.get(&id).is_none_or(|it| it.is_followed);
        // A folder counts as saved only if it is empty.
        let mut is_saved = self.latest.inodes[id].entries.is_empty();
        if path.is_file() {
            self.refresh(id, path);
            is_saved = is_followed && File::open(path).is_ok_and(|file| is_small(&file, offset));
        }

        if is_saved {
            self.save(id, path, offset..u64::MAX);
        } else {
            self.account().unsaved.push(id);
        }
    }

    /// Notes that the images have a page, because a call changes it. Returns whether a failed sync had
    /// dropped it.
    pub(super) fn redirty(&mut self, id: InodeId, number: u64) -> bool {
        let Some(account) = &mut self.account else {
            return false;
        };
        account.saved.entry(id).or_default().insert(number);
        account.dropped.remove(&(id, number))
    }

    /// Handles a failed sync. Linux then marks the file's dirty pages as clean, so they reach the
    /// disk only if they are written again (Rebello et al., *Can Applications Recover from fsync
    /// Failures?*, ATC 2020, §3).
    pub(crate) fn drop_dirty_pages(&mut self, id: InodeId) {
        // Skip watched files, because a write through memory could repair a page unnoticed.
        if !self.is_account() || self.watched.contains_key(&id) {
            return;
        }

        self.write_back();
        for step in take(&mut self.steps) {
            match &step.change {
                Change::Page(bytes, _) if step.inode == Some(id) => {
                    self.account().dropped.insert((id, bytes.start / PAGE));
                }
                _ => self.steps.push(step),
            }
        }
    }

    pub(crate) fn tear_write(&mut self, id: InodeId, offset: u64, bytes: Vec<u8>) {
        if let Some(account) = &mut self.account {
            account.torn.get_or_insert(TornWrite { id, offset, bytes });
        }
    }

    /// Stops watching a file. A file that was too large to follow counts as synced.
    pub(super) fn unwatch(&mut self, id: InodeId) {
        if let Some(watched) = self.watched.remove(&id)
            && !watched.is_followed
        {
            self.account().unfollowed = Some(watched.name);
            self.sync_files([id]);
        }
    }

    /// Prepares the account for a restart of the node. Unsynced data is still only in the cache,
    /// and can still be lost.
    pub(crate) fn note_restart(&mut self) {
        self.account().torn = None;
        self.compare_with_files();

        // A recovery reads dropped pages from the cache, and cannot know that the disk lacks them.
        // Few stores survive that, so these pages count as synced after a restart.
        let dropped = take(&mut self.account().dropped);
        self.sync_files(BTreeSet::from_iter(dropped.into_iter().map(|(id, _)| id)));
    }
}
