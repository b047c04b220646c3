//! Keeps an account small. An *account* is the recording of a running node's unsynced changes. A
//! *step* is one smallest change, and is *safe* once a sync has made it durable. A *write-back*
//! applies the safe steps to the account's disk image, and frees the pages that no other step
//! needs.
//!
//! A *watched* file changes without calls, as a mapped file does. It is also *followed* if it is
//! small enough to compare with the account.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use super::Recording;
use crate::disk::calls::PAGE;
use crate::disk::crash::dependencies::{Dependencies, DiskModel};
use crate::disk::crash::image::{Change, InodeId};

/// The maximum number of steps and saved pages, which take 64 MiB at most. Beyond that, the files
/// with the most steps reach the disk without a sync, as they do when the kernel's cache is full.
pub(super) const HELD_MAX: usize = 16_384;

/// The number of new watched files that triggers a search for unused watches. It is small, because
/// each watched file takes a descriptor and up to 16 MiB.
const WATCHED_BATCH: usize = 4;

/// The minimum growth between two write-backs. A write-back visits all held steps, so it waits
/// until their number has doubled and grown by this much.
const BATCH: usize = 128;

impl Recording {
    /// Writes back and frees memory when that is due. Must be called after each recorded call.
    pub(crate) fn limit_memory(&mut self) {
        let Some(account) = &mut self.account else {
            return;
        };
        // The former content of these files could not be saved. Their changes cannot be undone, so
        // they must count as synced.
        let unsaved = take(&mut account.unsaved);
        // `steps_left` is the number of steps that the last write-back left.
        let is_due =
            self.steps.len() >= 2 * account.steps_left + BATCH || self.calls.len() >= HELD_MAX;
        let is_full = self.steps.len() + account.pages_held > HELD_MAX;

        if is_due || is_full || !unsaved.is_empty() {
            self.sync_files(unsaved);
        }
        // If the write-back has not freed half of the limit, force the busiest files to the disk.
        if is_full && self.steps.len() + self.account().pages_held > HELD_MAX / 2 {
            self.sync_files(self.find_busiest_files());
        }
        if self.watched.len() >= self.account().watched_left + WATCHED_BATCH {
            self.unwatch_unused();
            self.account().watched_left = self.watched.len();
        }
        if self.first.inodes.by_id.len() >= 2 * self.account().files_left + BATCH {
            self.forget_deleted_files();
        }
    }

    /// Records a sync of each file, which also covers everything that any sync commits, and then
    /// writes back.
    pub(super) fn sync_files(&mut self, files: impl IntoIterator<Item = InodeId>) {
        for id in files {
            // An account has only node 0, and its calls need no description.
            let began = self.begin_call(0, String::new());
            self.sync(Some(id), 0..u64::MAX, began);
        }
        self.write_back();
    }

    /// Returns the fewest files that together have half of all steps.
    fn find_busiest_files(&self) -> Vec<InodeId> {
        let mut counts = BTreeMap::<InodeId, usize>::new();
        for id in self.steps.iter().filter_map(|step| step.inode) {
            *counts.entry(id).or_default() += 1;
        }
        let mut files = Vec::from_iter(counts);
        files.sort_by_key(|(_, count)| *count);

        let mut busiest = Vec::new();
        let mut steps = 0;
        while 2 * steps < self.steps.len()
            && let Some((id, count)) = files.pop()
        {
            busiest.push(id);
            steps += count;
        }
        busiest
    }

    /// Applies the safe steps to the first image, which represents the disk, and drops them.
    pub(super) fn write_back(&mut self) {
        self.account().has_changes = self.has_changes();
        let are_safe = self.find_safe_steps();
        for (step, is_safe) in take(&mut self.steps).into_iter().zip(are_safe) {
            if !is_safe {
                self.steps.push(step);
            } else if let Some(id) = step.inode {
                self.first.apply(id, &step.change);
            }
        }
        self.calls.clear();
        self.account().steps_left = self.steps.len();
        self.free_pages();
    }

    fn find_safe_steps(&self) -> Vec<bool> {
        // A power loss in a run always uses this model.
        let rules = Dependencies::new(self, DiskModel::Ext4);
        let mut are_safe = Vec::from_iter((0..self.steps.len()).map(|step| rules.is_safe(step)));

        // A write must not come back after a truncation has cut it off. So the write counts as safe
        // when the truncation does.
        let mut first_cut_pages = BTreeMap::new();
        for (step, is_safe) in self.steps.iter().zip(&mut are_safe).rev() {
            let first_cut = first_cut_pages.entry(step.inode).or_insert(u64::MAX);
            match &step.change {
                Change::Resize(size) if *is_safe => *first_cut = (size / PAGE).min(*first_cut),
                Change::Page(bytes, _) => *is_safe |= bytes.start / PAGE >= *first_cut,
                _ => {}
            }
        }
        are_safe
    }

    /// Returns the files that an unsynced step gives a name to or takes a name from, and the
    /// folders of these names.
    pub(super) fn find_renamed_files(&self) -> BTreeSet<InodeId> {
        let mut files = BTreeSet::new();
        for step in &self.steps {
            if let Change::Names(changes) = &step.change {
                for change in changes {
                    files.insert(change.folder);
                    // `meaning` is the file that gets the name. The next line adds the file that
                    // had it.
                    files.extend(change.meaning);
                    files.extend(self.first.inodes[change.folder].entries.get(&change.name));
                }
            }
        }
        files
    }

    /// Frees the pages that are equal on all possible disks.
    fn free_pages(&mut self) {
        // A deleted file changes no disk any more.
        self.watched.retain(|_, watched| !watched.is_deleted());

        let followed = self.watched.iter().filter(|(_, it)| it.is_followed);
        let followed = BTreeSet::from_iter(followed.map(|(id, _)| *id));
        // Files in `whole` keep all their saved pages. Other files keep only those in `pages`.
        let mut whole = self.find_renamed_files();
        whole.extend(&followed);
        // A failed sync has marked the dropped pages as clean, although the disk lacks them. They
        // must stay.
        let mut pages = self.account().dropped.clone();
        for step in &self.steps {
            match (step.inode, &step.change) {
                (Some(id), Change::Page(bytes, _)) => pages.insert((id, bytes.start / PAGE)),
                (Some(id), Change::Grow(size)) => pages.insert((id, (size - 1) / PAGE)),
                (Some(id), _) => whole.insert(id),
                (None, _) => continue,
            };
        }

        let mut saved = take(&mut self.account().saved);
        for (id, numbers) in saved.iter_mut().filter(|(id, _)| !whole.contains(id)) {
            numbers.retain(|number| pages.contains(&(*id, *number)));
            for image in [&mut self.first, &mut self.latest] {
                image.inodes[*id]
                    .pages
                    .retain(|number, _| numbers.contains(number));
            }
        }
        saved.retain(|id, numbers| whole.contains(id) || !numbers.is_empty());

        // Watched and dropped pages are not counted, because no write-back would free them.
        let unwatched = saved.iter().filter(|(id, _)| !followed.contains(id));
        let count: usize = unwatched.map(|(_, numbers)| numbers.len()).sum();
        let account = self.account();
        account.pages_held = count.saturating_sub(account.dropped.len());
        account.saved = saved;
    }

    /// Forgets the files that are on no possible disk.
    fn forget_deleted_files(&mut self) {
        // Mark every file that is reachable from a step, a root or a watch, and then sweep the
        // rest.
        let mut waiting = Vec::from_iter(self.find_renamed_files());
        waiting.extend(self.steps.iter().filter_map(|step| step.inode));
        waiting.extend(self.first.roots.iter().chain(self.watched.keys()));

        let mut kept = BTreeSet::new();
        while let Some(id) = waiting.pop() {
            if kept.insert(id) {
                waiting.extend(self.first.inodes[id].entries.values());
                waiting.extend(self.latest.inodes[id].entries.values());
            }
        }

        self.first.inodes.by_id.retain(|id, _| kept.contains(id));
        self.latest.inodes.by_id.retain(|id, _| kept.contains(id));
        // `met` maps the identities of real files to recorded files.
        self.met.retain(|_, id| kept.contains(id));
        let account = self.account();
        account.saved.retain(|id, _| kept.contains(id));
        account.dropped.retain(|(id, _)| kept.contains(id));
        account.files_left = kept.len();
    }
}
