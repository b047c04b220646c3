//! An account is the recording of one running node, without all that is safe already.
//!
//! Its images have every name and size, but only the *saved* pages: those that a call is about to
//! overwrite, cut off or delete. All other pages are equal on every possible disk, so they stay in the
//! real files.
//!
//! ```text
//!   first: the disk  ──  steps: what is not safe yet  ──>  latest: the real files
//! ```
//!
//! The methods here do nothing for the recording of `crashes`, which has all pages.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::mem::take;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{Recording, RecordingStage};
use crate::disk::calls::PAGE;
use crate::disk::crash::image::{Change, InodeId, Page, read_pages};

/// The most bytes of a file that are read at once. Its node waits meanwhile, for some 20 ms.
pub(super) const READ_MAX: u64 = 16 << 20;

#[derive(Debug, Default)]
pub(crate) struct Account {
    /// The numbers of the saved pages, for each file that calls have changed.
    pub(super) saved: BTreeMap<InodeId, BTreeSet<u64>>,
    /// The pages that count as clean after a failed sync, although the disk lacks them.
    pub(super) dropped: BTreeSet<(InodeId, u64)>,
    /// The files whose former content could not be saved, so that the present call cannot be lost.
    pub(super) unsaved: Vec<InodeId>,
    /// The name of a file that was too large to follow, and so has lost nothing.
    pub(super) unfollowed: Option<String>,
    pub(super) torn: Option<TornWrite>,
    /// Whether the node has ever changed its data folder.
    pub(super) has_changes: bool,
    /// The number of saved pages outside watched files, and the number of steps, after the last
    /// write-back. The first one counts on from there.
    pub(super) pages_held: usize,
    pub(super) steps_left: usize,
    /// The numbers of files and of watched ones, after unused ones were last forgotten.
    pub(super) watched_left: usize,
    pub(super) files_left: usize,
}

/// The write during which the power fails. The real file has nothing of it.
#[derive(Debug)]
pub(super) struct TornWrite {
    pub id: InodeId,
    pub offset: u64,
    pub bytes: Vec<u8>,
}

/// Whether a file can be read at once from this place on. Holes cost nothing.
pub(super) fn is_small(file: &File, from: u64) -> bool {
    let about = file.metadata();
    about.is_ok_and(|it| it.len().saturating_sub(from).min(it.blocks() * 512) <= READ_MAX)
}

impl Recording {
    /// An account that is not open yet.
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

    /// Begins with the present files as safe. A node may create its data folder itself, so every call
    /// tries that.
    pub(crate) fn open_account(&mut self) {
        if !self.is_account() || !self.is_idle() {
            return;
        }

        let mut image = self.first.clone();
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
        let unexplained_file = self.unexplained_file.take();
        *self = Recording::new_account(self.folders[0].clone());
        self.account().has_changes = has_changes;
        self.unexplained_file = unexplained_file;
    }

    /// Closes an account if a call is about to rename or delete the data folder itself.
    pub(crate) fn close_if_moved(&mut self, paths: &[PathBuf]) -> bool {
        let is_moved = self.is_account() && paths.contains(&self.folders[0]);
        if is_moved {
            self.close_account();
        }
        is_moved
    }

    pub(super) fn has_changes(&mut self) -> bool {
        let mut changes = self.steps.iter().map(|step| &step.change);
        changes.any(|it| !matches!(it, Change::Sync { .. })) || self.account().has_changes
    }

    /// Learns what has happened to a file without a call, before a call changes it.
    pub(crate) fn refresh(&mut self, id: InodeId, path: &Path) {
        let Some(account) = &mut self.account else {
            return;
        };
        if !account.saved.contains_key(&id)
            && let Ok(about) = fs::metadata(path)
        {
            account.saved.insert(id, BTreeSet::new());
            self.first.inodes[id].size = about.len();
            self.latest.inodes[id].size = about.len();
        }
        self.compare(id);
    }

    /// Saves the pages with these bytes, unless the images have them. Pages of zeros need no saving.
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

    /// Saves what a call is about to cut off or delete. If that is too much, the call reaches the disk
    /// at once, as any call may.
    pub(crate) fn save_from(&mut self, id: InodeId, path: &Path, offset: u64) {
        if !self.is_account() || self.latest.inodes[id].target.is_some() {
            return;
        }
        if !path.is_symlink() {
            self.copy_permissions(id, path);
        }

        let is_followed = self.watched.get(&id).is_none_or(|it| it.is_followed);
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

    /// A sync fails. Linux then marks the file's dirty pages as clean, so they reach the disk only if
    /// they are written again (Rebello et al., *Can Applications Recover from fsync Failures?*, ATC
    /// 2020, §3).
    pub(crate) fn drop_dirty_pages(&mut self, id: InodeId) {
        // A write through memory could repair a page unseen.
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

    /// Ends the watch of a file. One that was too large to follow counts as synced.
    pub(super) fn unwatch(&mut self, id: InodeId) {
        if let Some(watched) = self.watched.remove(&id)
            && !watched.is_followed
        {
            self.account().unfollowed = Some(watched.name);
            self.sync_files([id]);
        }
    }

    /// The node is about to start again. What it had not synced is still only in the cache.
    pub(crate) fn note_restart(&mut self) {
        self.account().torn = None;
        self.compare_with_files();

        // A recovery reads dropped pages from the cache, and cannot know that the disk lacks them.
        // Few stores survive that, so a node that restarts is not held to it.
        let dropped = take(&mut self.account().dropped);
        self.sync_files(BTreeSet::from_iter(dropped.into_iter().map(|(id, _)| id)));
    }
}
