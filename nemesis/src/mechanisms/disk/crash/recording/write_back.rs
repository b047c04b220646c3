//! Limits the memory that the fault `power-loss` needs during a run.
//!
//! To undo unsynced changes, the harness keeps an undo log for each node. That is a `Recording`
//! whose field `undo_log` is set, which holds the extra bookkeeping. The log has these parts:
//!
//! - `first`, an in-memory copy of the data folder as it is on the disk.
//! - `steps`, the smallest changes that the node's system calls have made since. A step is *safe*
//!   once a sync has made it durable.
//! - `latest`, a copy with all steps applied.
//!
//! Both copies have only the *backed-up* pages, whose former content was read before a call changed
//! them. A *write-back* applies the safe steps to `first` and drops them. It then frees the pages
//! that no power loss can change any more.
//!
//! A *watched* file changes without calls, as a mapped file does. Its steps are found by comparing
//! it with `latest`, so all its pages stay backed up, unless it is too large to compare.
//!
//! After each system call, `limit_memory` runs those of these clean-ups that are due:
//!
//! 1. Write back, if many steps or calls have piled up, if the log is full, or if a file could not
//!    be backed up.
//! 2. If a full log is still more than half full, pretend that the busiest files were synced.
//! 3. Stop watching files that are not mapped any more.
//! 4. Forget deleted files.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use super::Recording;
use crate::disk::calls::PAGE;
use crate::disk::crash::dependencies::{Dependencies, DiskModel};
use crate::disk::crash::image::{Change, InodeId};

/// The maximum number of steps and backed-up pages, which take 64 MiB at most. Beyond that, the
/// files with the most steps reach the disk without a sync, as they do when the kernel's cache is
/// full.
pub(super) const HELD_MAX: usize = 16_384;

/// The number of new watched files that triggers a search for unused watches. It is small, because
/// each watched file takes a descriptor and up to 16 MiB.
const WATCHED_BATCH: usize = 4;

/// The minimum growth between two write-backs. A write-back visits all held steps, so it waits
/// until their number has doubled and grown by this much. The search for deleted files waits for
/// the number of files in the same way.
const BATCH: usize = 128;

impl Recording {
    /// Writes back and frees memory when that is due. Must be called after each recorded call.
    pub(crate) fn limit_memory(&mut self) {
        let Some(undo_log) = &mut self.undo_log else {
            return;
        };
        // The former content of these files could not be backed up. Their changes cannot be undone,
        // so they must count as synced.
        let without_backup = take(&mut undo_log.without_backup);
        let is_due = self.steps.len() >= 2 * undo_log.steps_after_write_back + BATCH
            || self.calls.len() >= HELD_MAX;
        let is_full = self.steps.len() + undo_log.pages_held > HELD_MAX;

        if is_due || is_full || !without_backup.is_empty() {
            self.count_as_synced(without_backup);
        }
        // If the write-back has not freed half of the limit, force the busiest files to the disk.
        if is_full && self.steps.len() + self.undo_log().pages_held > HELD_MAX / 2 {
            self.count_as_synced(self.find_busiest_files());
        }
        if self.watched.len() >= self.undo_log().watched_after_clean_up + WATCHED_BATCH {
            self.unwatch_unused();
            self.undo_log().watched_after_clean_up = self.watched.len();
        }
        if self.first.inodes.by_id.len() >= 2 * self.undo_log().files_after_clean_up + BATCH {
            self.forget_deleted_files();
        }
    }

    /// Pretends that the node has synced these files, and then writes back. On ext4, any sync
    /// commits the journal, so all earlier creations, renames, deletions and truncations become
    /// safe too.
    pub(super) fn count_as_synced(&mut self, files: impl IntoIterator<Item = InodeId>) {
        for id in files {
            let began = self.begin_own_call();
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

    /// Applies the safe steps to `first`, and drops them.
    pub(super) fn write_back(&mut self) {
        // Remember that the node has changed its folder, before the steps that show it are dropped.
        self.undo_log().has_changes = self.has_changes();
        let are_safe = self.find_safe_steps();
        self.drop_outdated_times(&are_safe);
        for (step, is_safe) in take(&mut self.steps).into_iter().zip(are_safe) {
            if is_safe {
                step.apply_to(&mut self.first);
            } else {
                self.steps.push(step);
            }
        }
        self.calls.clear();
        self.undo_log().steps_after_write_back = self.steps.len();
        self.free_pages();
    }

    /// Takes the time from each unsynced step whose file has a later time that is safe. A power loss
    /// applies such a step after the safe one, and would turn the time back.
    fn drop_outdated_times(&mut self, are_safe: &[bool]) {
        let mut with_safe_time = BTreeSet::new();
        for (step, is_safe) in self.steps.iter_mut().zip(are_safe).rev() {
            if *is_safe {
                with_safe_time.extend(step.modified_files());
            } else if step.inode.is_some_and(|id| with_safe_time.contains(&id)) {
                step.modified = None;
            }
        }
    }

    /// Returns for each step whether it is safe.
    fn find_safe_steps(&self) -> Vec<bool> {
        // A power loss in a run always follows the rules of ext4.
        let rules = Dependencies::new(self, DiskModel::Ext4);
        let mut are_safe = Vec::from_iter((0..self.steps.len()).map(|step| rules.is_safe(step)));

        // Say that an unsynced write is followed by a safe truncation, which cuts it off. If only
        // the truncation were written back, the write would stay in `steps`, and a power loss could
        // apply it after the truncation. So the write counts as safe too. Go backwards, and track
        // for each file the first page that a later safe truncation has cut.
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
    pub(super) fn files_with_unsynced_names(&self) -> BTreeSet<InodeId> {
        let mut files = BTreeSet::new();
        for step in &self.steps {
            if let Change::Names(changes) = &step.change {
                for change in changes {
                    files.insert(change.folder);
                    let new_file = change.meaning;
                    let former_file = self.first.inodes[change.folder].entries.get(&change.name);
                    files.extend(new_file);
                    files.extend(former_file);
                }
            }
        }
        files
    }

    /// Frees the backed-up pages that no power loss can change. These pages must stay:
    ///
    /// - All pages of a file whose name is not durable. If its deletion or replacement is undone,
    ///   the backup is all that is left of it.
    /// - All pages of a file with another unsynced change, such as a truncation.
    /// - All pages of a watched file that is compared.
    /// - The pages that an unsynced write has changed.
    /// - The *dropped* pages, which a failed sync has marked as clean although the disk lacks them.
    fn free_pages(&mut self) {
        // A deleted file changes no disk any more.
        self.watched.retain(|_, watched| !watched.is_deleted());

        let compared = self.watched.iter().filter(|(_, it)| it.is_comparable);
        let compared = BTreeSet::from_iter(compared.map(|(id, _)| *id));
        // Files in `whole` keep all their pages. Other files keep only those in `pages`.
        let mut whole = self.files_with_unsynced_names();
        whole.extend(&compared);
        let mut pages = self.undo_log().dropped.clone();
        for step in &self.steps {
            match (step.inode, &step.change) {
                (Some(id), Change::Page(bytes, _)) => pages.insert((id, bytes.start / PAGE)),
                // A write has extended the file. Keep the page in which it now ends.
                (Some(id), Change::Grow(size)) => pages.insert((id, (size - 1) / PAGE)),
                (Some(id), _) => whole.insert(id),
                (None, _) => continue,
            };
        }

        let mut backed_up = take(&mut self.undo_log().backed_up);
        for (id, numbers) in backed_up.iter_mut().filter(|(id, _)| !whole.contains(id)) {
            numbers.retain(|number| pages.contains(&(*id, *number)));
            for image in [&mut self.first, &mut self.latest] {
                image.inodes[*id]
                    .pages
                    .retain(|number, _| numbers.contains(number));
            }
        }
        backed_up.retain(|id, numbers| whole.contains(id) || !numbers.is_empty());

        // Do not count dropped pages and those of compared files, because no write-back would free
        // them.
        let others = backed_up.iter().filter(|(id, _)| !compared.contains(id));
        let count: usize = others.map(|(_, numbers)| numbers.len()).sum();
        let undo_log = self.undo_log();
        undo_log.pages_held = count.saturating_sub(undo_log.dropped.len());
        undo_log.backed_up = backed_up;
    }

    /// Forgets the deleted files that no power loss can bring back.
    fn forget_deleted_files(&mut self) {
        // Mark every file that is reachable from a step, a root or a watch, and then sweep the
        // rest.
        let mut to_visit = Vec::from_iter(self.files_with_unsynced_names());
        to_visit.extend(self.steps.iter().filter_map(|step| step.inode));
        to_visit.extend(self.first.roots.iter().chain(self.watched.keys()));

        let mut kept = BTreeSet::new();
        while let Some(id) = to_visit.pop() {
            if kept.insert(id) {
                to_visit.extend(self.first.inodes[id].entries.values());
                to_visit.extend(self.latest.inodes[id].entries.values());
            }
        }

        self.first.inodes.by_id.retain(|id, _| kept.contains(id));
        self.latest.inodes.by_id.retain(|id, _| kept.contains(id));
        self.by_identity.retain(|_, id| kept.contains(id));
        self.estimated_times.retain(|id| kept.contains(id));
        let undo_log = self.undo_log();
        undo_log.backed_up.retain(|id, _| kept.contains(id));
        undo_log.dropped.retain(|(id, _)| kept.contains(id));
        undo_log.files_after_clean_up = kept.len();
    }
}
