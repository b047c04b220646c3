//! Undoes unsynced changes in the real files of a dead node, for the fault `power-loss`.
//!
//! While the node ran, the harness kept an undo log of its data folder. That is a `Recording` of
//! the node's system calls, split into *steps*, the smallest changes that a disk can lose. The undo
//! log also has in-memory copies of the folder before those steps (`first`) and after them
//! (`latest`). To save memory, the copies have only the *backed-up* pages: the harness read these
//! from the real files just before a call changed them.
//!
//! `lose_power` goes like this:
//!
//! 1. `compare_with_files` brings the undo log up to date. A file that differs from `latest` cannot
//!    be restored, so it counts as synced.
//! 2. `draw_crash` chooses the steps to lose.
//! 3. `disk_after` applies all other steps to a copy of `first`.
//! 4. `describe_loss` sums up the difference for the report, and `put_in_place` changes the real
//!    files.
//!
//! The undo log also notes two special cases:
//!
//! - If the power fails during a write, that write is *torn*. None of it has reached the real file,
//!   but a first part of it may reach the disk.
//! - After a failed sync, Linux treats the file's dirty pages as clean. These *dropped* pages are
//!   in the real file, but never reach the disk.

mod in_place;
#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::Recording;
use super::undo_log::{ONLY_NODE, READ_MAX, TornWrite};
use crate::disk::calls::{EMPTY, PAGE};
use crate::disk::crash::dependencies::{Dependencies, DiskModel};
use crate::disk::crash::image::{DiskImage, InodeId};
use crate::disk::crash::plan::{CrashState, draw_loss};
use crate::rng::FaultRng;

/// The data that a file lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostData {
    /// The name of the file in the node's data folder.
    pub file: PathBuf,
    /// The number of lost bytes.
    pub bytes: u64,
    /// The length of the file before the loss.
    pub of: u64,
}

/// The part of the unsynced changes that a power failure discards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossExtent {
    All,
    /// A random part.
    Drawn,
}

/// The effect of a power failure on one data folder.
#[derive(Debug, Default)]
pub(crate) struct DiskLoss {
    pub data: Vec<LostData>,
    /// The names that are gone.
    pub gone: Vec<PathBuf>,
    /// The names that refer to an earlier file again.
    pub back: Vec<PathBuf>,
    /// The reason why some of the data could not be lost.
    pub untested: Option<String>,
    /// True if the node has ever changed the folder.
    pub has_changes: bool,
}

impl Recording {
    /// Discards unsynced changes from the real files, and empties the undo log. Everything that is
    /// left counts as synced.
    pub(crate) fn lose_power(
        &mut self,
        extent: LossExtent,
        rng: &mut FaultRng,
    ) -> io::Result<DiskLoss> {
        // The node's first call opens the undo log, which reads the names and sizes of the files.
        // The node may have made no call, so make sure of it here.
        self.open_undo_log();
        self.compare_with_files();

        let mut loss = DiskLoss::default();
        // A mapped or copied file was too large to compare with the undo log, so it loses nothing.
        if let Some(name) = &self.undo_log().too_large {
            let limit = READ_MAX >> 20;
            loss.untested = Some(format!(
                "{name} has more than {limit} MiB, and is mapped or copied by the kernel"
            ));
        }
        if let Some(path) = self.unexplained_file.take() {
            let name = self.name_of(ONLY_NODE, &path).unwrap_or(&path).display();
            loss.untested = Some(format!("{name} changed in a way that was not recorded"));
        }

        let mut result = Ok(());
        // `open_undo_log` has failed only if it could not read the data folder.
        let is_open = !self.is_idle();
        if is_open {
            let crash = self.draw_crash(extent, rng);
            let disk = self.disk_after(&crash);
            self.describe_loss(&disk, &mut loss);
            result = self.put_in_place(&disk);
        } else if self.folders[0].exists() {
            loss.untested = Some("its data folder cannot be read".to_owned());
        }

        loss.has_changes = self.has_changes();
        self.close_undo_log();
        result.map(|()| loss)
    }

    /// Catches up with the changes to the real files that no call of the dead node has shown.
    pub(super) fn compare_with_files(&mut self) {
        if self.is_idle() {
            return;
        }

        // Watched files change without calls, as mapped files do. Record their last changes.
        self.compare_watched();
        for id in Vec::from_iter(self.watched.keys().copied()) {
            self.unwatch(id);
        }
        // Apply the steps that are already durable to `first`, and add the files that came from
        // outside the node.
        self.write_back();
        self.adopt_all_copies();

        // The loop below compares only the files in `backed_up`, which the node has written to. But
        // the node may have only created a file, which another program then filled. Undoing that
        // creation would destroy the other program's data. So also compare each file whose name is
        // not durable.
        for id in self.files_with_unsynced_names() {
            self.undo_log().backed_up.entry(id).or_default();
        }

        // A step can only be undone if it was the last change to its file. So a file that differs
        // from the recording counts as synced. The reversed list has each folder after its content.
        for (path, id) in self.latest.list(&self.folders).into_iter().rev() {
            // No step records a change of permissions, so take them from the real file.
            self.copy_permissions(id, &path);
            if path.symlink_metadata().is_err() {
                self.forget_missing(id, &path);
            } else if !self.has_content_of(id, &path).unwrap_or(false) {
                // The whole file counts as synced, including its dropped pages.
                self.undo_log().dropped.retain(|(file, _)| *file != id);
                self.count_as_synced([id]);
                self.unexplained_file = Some(path);
            }
        }
    }

    /// Removes the name of a recorded file that does not exist. Either a kill came before its
    /// creation, or another program has deleted it.
    fn forget_missing(&mut self, id: InodeId, path: &Path) {
        // Every step belongs to a call, so record the removal as a call of the harness.
        self.begin_own_call();
        self.set_names(ONLY_NODE, &[(path, None)]);
        // A file with content was certainly created, so another program has deleted it. Its content
        // is gone, so the deletion must not be undone.
        if self.size(id) > 0 {
            self.count_as_synced([id]);
        }
    }

    /// Returns whether the real file matches the recording in its size and its backed-up pages. A
    /// file that no call has written to matches, and so does anything but a regular file.
    fn has_content_of(&mut self, id: InodeId, path: &Path) -> io::Result<bool> {
        let Some(backed_up) = self.undo_log().backed_up.get(&id).cloned() else {
            return Ok(true);
        };
        if !path.symlink_metadata()?.is_file() {
            return Ok(true);
        }

        let (file, inode) = (File::open(path)?, &self.latest.inodes[id]);
        for number in backed_up {
            let mut page = EMPTY;
            file.read_at(&mut page, number * PAGE)?;
            if page != inode.page(number) {
                return Ok(false);
            }
        }
        Ok(file.metadata()?.len() == inode.size)
    }

    /// Chooses the steps to lose, by the rules of ext4. `tribunal crashes` also has weaker rules,
    /// under which a file can get its new size without the appended data, and so end in zeros. A
    /// correct store may refuse to start from such a file, so a run avoids them.
    fn draw_crash(&mut self, extent: LossExtent, rng: &mut FaultRng) -> CrashState {
        // A torn write adds steps after those of the complete calls:
        //
        //   complete calls | first part of the torn write | rest of the torn write
        //                  ^ torn_start                   ^ torn_rest
        //
        // Without a torn write, both of its parts are empty.
        let torn_start = self.steps.len();
        let torn_rest = self.add_torn_write(rng).unwrap_or(torn_start);
        // A `CrashState` names the call that the crash prevents, so add an empty call at the end.
        self.add_phase_end(ONLY_NODE);
        let call = self.calls.len() - 1;

        let rules = Dependencies::new(self, DiskModel::Ext4);
        let unsynced = rules.unsynced(self, call);
        let mut lost = unsynced.clone();
        // If there are dropped pages, lose everything. Otherwise a file's new size could reach the
        // disk without its dropped page, and the file would have zeros there.
        if extent == LossExtent::Drawn && self.undo_log().dropped.is_empty() {
            lost = draw_loss(&rules, &self.steps, &unsynced, rng);
        }

        // Keep the first part of the torn write, and lose the rest of it.
        lost.retain(|step| *step < torn_start);
        lost.extend(torn_rest..self.steps.len());
        rules.lose_dependents(&unsynced, &mut lost);
        CrashState {
            call,
            model: rules.model,
            unsynced,
            lost,
            // This field tears a single step. The torn write is already split into whole steps.
            torn: None,
        }
    }

    /// Records the torn write as two writes. Returns the first step of the second write, which
    /// never arrives. Returns `None` if there is no torn write, or if no part of it arrives.
    fn add_torn_write(&mut self, rng: &mut FaultRng) -> Option<usize> {
        let TornWrite { id, offset, bytes } = self.undo_log().torn.take()?;
        let (path, _) = self
            .latest
            .list(&self.folders)
            .into_iter()
            .find(|(_, file)| *file == id)?;
        let length = bytes.len() as u64;
        if length < 2 {
            return None;
        }
        // Keep the present content of the pages that the write covers, because a part of the write
        // is lost.
        self.refresh(id, &path);
        self.back_up(id, &path, offset..offset + length);

        // An append can end at any byte, but an overwritten page arrives whole or not at all. A
        // preallocated log relies on that to tell a torn record from a damaged record.
        let mut end = offset + rng.between(1, length - 1);
        if end < self.size(id) {
            end -= end % PAGE;
        }
        if end <= offset {
            return None;
        }

        let cut = end - offset;
        self.begin_own_call();
        self.add_pages(id, offset, &bytes[..cut as usize]);
        let rest = self.steps.len();
        self.add_pages(id, offset + cut, &bytes[cut as usize..]);
        Some(rest)
    }

    /// Fills `loss` with the differences between the latest files and `disk`.
    fn describe_loss(&mut self, disk: &DiskImage, loss: &mut DiskLoss) {
        // With an empty root, the paths are relative to the data folder.
        let root = [PathBuf::new()];
        let before = BTreeMap::from_iter(self.latest.list(&root));
        let after = BTreeMap::from_iter(disk.list(&root));
        let back = after
            .iter()
            .filter(|(name, id)| before.get(*name) != Some(id));
        loss.back.extend(back.map(|(name, _)| name.clone()));

        for (name, id) in before {
            if !after.contains_key(&name) {
                loss.gone.push(name);
            } else if after[&name] == id
                && let bytes @ 1.. = self.count_lost_bytes(id, disk)
            {
                let of = self.size(id).max(disk.inodes[id].size);
                loss.data.push(LostData {
                    file: name,
                    bytes,
                    of,
                });
            }
        }
    }

    /// Returns the difference in size, plus the number of changed bytes in the part that both
    /// versions have.
    fn count_lost_bytes(&mut self, id: InodeId, disk: &DiskImage) -> u64 {
        let backed_up = self
            .undo_log()
            .backed_up
            .get(&id)
            .cloned()
            .unwrap_or_default();
        let (before, after) = (&self.latest.inodes[id], &disk.inodes[id]);

        let mut lost = before.size.abs_diff(after.size);
        for number in backed_up
            .into_iter()
            .filter(|it| before.page(*it) != after.page(*it))
        {
            let shared = before.size.min(after.size).saturating_sub(number * PAGE);
            let pairs = before.page(number).iter().zip(after.page(number));
            lost += pairs
                .take(shared as usize)
                .filter(|(one, other)| one != other)
                .count() as u64;
        }
        lost
    }
}
