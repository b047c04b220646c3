//! Describes the effect of a power loss on a data folder, for the fault's report. That is the
//! difference between two in-memory images: `latest` has the files before the loss, and `disk`
//! after it. Both have only the *backed-up* pages, which are all that a loss can change.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::disk::calls::PAGE;
use crate::disk::crash::Recording;
use crate::disk::crash::image::{DiskImage, InodeId};

/// The data that a file lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostData {
    /// The name of the file in the node's data folder.
    pub file: PathBuf,
    /// The number of lost bytes.
    pub bytes: u64,
    /// The length of the file before the loss.
    pub of: u64,
}

/// The effect of a power failure on one data folder.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DiskLoss {
    /// The files that have lost data.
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
    /// Fills `loss` with the differences between the latest files and `disk`.
    pub(super) fn describe_loss(&mut self, disk: &DiskImage, loss: &mut DiskLoss) {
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
