//! Undoes unsynced changes in the real files of a dead node, for the fault `power-loss`.
//!
//! While the node ran, the harness kept an undo log of its data folder. That is a `Recording` of
//! the node's system calls, split into *steps*, the smallest changes that a disk can lose. The undo
//! log also has in-memory copies of the folder before those steps (`first`) and after them
//! (`latest`).
//!
//! `lose_power` goes like this:
//!
//! 1. `compare_with_files` brings the undo log up to date.
//! 2. `draw_crash` chooses the steps to lose.
//! 3. `disk_after` applies all other steps to a copy of `first`.
//! 4. `describe_loss` sums up the difference for the report, and `put_in_place` changes the real
//!    files.
//!
//! If the power fails during a write, that write is *torn*. None of it has reached the real file,
//! but a first part of it may reach the disk.

mod in_place;
mod loss;
#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::io;

pub use self::loss::{DiskLoss, LostData};
use super::Recording;
use super::undo_log::{ONLY_NODE, READ_MAX, TornWrite};
use crate::disk::calls::PAGE;
use crate::disk::crash::dependencies::{Dependencies, DiskModel};
use crate::disk::crash::plan::{CrashState, draw_loss};
use crate::rng::FaultRng;

/// The part of the unsynced changes that a power failure discards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossExtent {
    All,
    /// A random part.
    Drawn,
}

impl Recording {
    /// Discards unsynced changes from the real files, and empties the undo log. Everything that is
    /// left counts as synced.
    pub(crate) fn lose_power(
        &mut self,
        extent: LossExtent,
        rng: &mut FaultRng,
    ) -> io::Result<DiskLoss> {
        // The node's first call opens the undo log, but the node may have made no call. The log
        // stays idle if the data folder cannot be read.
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
        if self.is_idle() {
            if self.folders[0].exists() {
                loss.untested = Some("its data folder cannot be read".to_owned());
            }
        } else {
            let crash = self.draw_crash(extent, rng);
            let disk = self.disk_after(&crash);
            self.describe_loss(&disk, &mut loss);
            result = self.put_in_place(&disk);
        }

        loss.has_changes = self.has_changes();
        self.close_undo_log();
        result.map(|()| loss)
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
        // A failed sync *drops* pages: their steps are discarded, so every disk lacks them. If the
        // file's new size then survived, the file would have zeros there. So with dropped pages,
        // lose everything.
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
            // This would keep half of one step. Here, each step is kept or lost as a whole.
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
        // Save the present content of the pages that the write covers, because a part of the write
        // is lost. `refresh` first makes sure that the file's size is up to date.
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
}
