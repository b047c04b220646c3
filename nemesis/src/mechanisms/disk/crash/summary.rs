//! Sums up the unsynced writes of a simulated crash by file, for the report of `tribunal crashes`.
//!
//! A `Recording` has the nodes' system calls on files (`calls`). Each call is a range of `steps`,
//! the smallest changes that a disk can lose, such as one page of a write. A `CrashState` refers to
//! both by their indices: the crash comes just before the call `crash.call`, and `unsynced` and
//! `lost` are sets of steps.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::image::{Change, InodeId};
use super::plan::CrashState;
use super::recording::{RecordedCall, Recording};

/// The writes to one file that were not safe at a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsyncedFile {
    /// The name of the file in the data folder, as it would be if no change were lost.
    pub name: String,
    /// The number of writes.
    pub writes: u64,
    /// The number of those writes that were lost, completely or partly.
    pub lost: u64,
    /// True if the node had ever synced the file before.
    pub was_synced: bool,
}

impl Recording {
    /// Returns whether a call writes to the pages of a file.
    pub fn writes_data(&self, call: &RecordedCall) -> bool {
        let mut steps = self.steps[call.steps.clone()].iter();
        steps.any(|step| matches!(step.change, Change::Page(..)))
    }

    /// Returns the files with unsynced writes, ordered by the number of lost writes, highest first.
    /// Deleted files are left out.
    pub fn unsynced_files(&self, crash: &CrashState) -> Vec<UnsyncedFile> {
        let mut files = BTreeMap::<InodeId, UnsyncedFile>::new();
        for call in &self.calls[..crash.call] {
            let mut unsynced = crash.unsynced.range(call.steps.clone());
            let written = unsynced.find_map(|step| self.written_file(*step));
            if let Some(id) = written {
                let file = files.entry(id).or_default();
                file.writes += 1;
                let is_torn = crash.torn.is_some_and(|step| call.steps.contains(&step));
                let is_lost = crash.lost.range(call.steps.clone()).next().is_some();
                file.lost += u64::from(is_torn || is_lost);
            }
        }

        // Take the names from a disk that has lost nothing. Deleted files get no name.
        let intact = self.disk_after(&CrashState::with_nothing_lost(crash.call));
        // An empty path for each node's data folder makes the listed paths relative.
        for (path, id) in intact.list(&vec![PathBuf::new(); self.folders.len()]) {
            if let Some(file) = files.get_mut(&id) {
                file.name = path.display().to_string();
                file.was_synced = self.is_synced_before(id, crash.call);
            }
        }

        let mut files = Vec::from_iter(files.into_values().filter(|file| !file.name.is_empty()));
        files.sort_by_key(|file| std::cmp::Reverse(file.lost));
        files
    }

    /// Returns the file of a step, if the step is part of a write.
    fn written_file(&self, step: usize) -> Option<InodeId> {
        let step = &self.steps[step];
        match step.change {
            Change::Page(..) | Change::Grow(_) => step.inode,
            _ => None,
        }
    }

    /// Returns whether the node that makes this call has synced the file at any earlier time.
    fn is_synced_before(&self, id: InodeId, call: usize) -> bool {
        let call = &self.calls[call];
        self.steps[..call.steps.start].iter().any(|step| {
            // A sync without a file, as by `sync` or `syncfs`, covers all files.
            let is_covered = step.node == call.node && step.inode.is_none_or(|synced| synced == id);
            is_covered && matches!(step.change, Change::Sync { .. })
        })
    }
}
