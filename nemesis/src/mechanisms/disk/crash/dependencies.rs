//! The rules for what a crash can lose, for `tribunal crashes` and the fault `power-loss`.
//!
//! A `Recording` splits each system call of a node into *steps*: changes that reach the disk
//! completely or not at all, and syncs. As in ALICE (Pillai et al. 2014, §3.2), a model of a file
//! system is a set of dependencies between the steps. After a crash, a disk holds some of the
//! unsynced steps, and all steps that these *need*. A step is *safe* once no crash can lose it.
//!
//! A node appends the pages `a` and `b` to a file, and the power fails before it syncs:
//!
//! ```text
//!   step           needs, under ext4   under zeros
//!   0  page a
//!   1  size 4096   0
//!   2  page b
//!   3  size 8192   1 and 2             1
//! ```
//!
//! So `ext4` leaves nothing, `a` or `ab`. With `zeros`, a size can also arrive without its page.
//!
//! `find_needs` derives the dependencies from `Chain`s, and `find_safe_points` then finds the sync
//! that makes each step safe.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::OsStr;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::image::{Change, InodeId, NameChange};
use super::recording::{Recording, Step};
use crate::disk::calls::PAGE;

/// A model of the changes that a crash can lose. Each model allows all disk states that the earlier
/// models allow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DiskModel {
    /// Nothing is lost.
    Kill,
    /// Names and sizes arrive in order, appended pages too, and other pages in any combination.
    Ext4,
    /// A file can also grow before its data arrives, and then holds zeros.
    Zeros,
    /// Only a sync of the same file or folder makes a change safe, and a write can be torn.
    Posix,
}

impl DiskModel {
    /// Returns whether names, sizes and attributes share one journal, which any sync commits.
    fn has_journal(self) -> bool {
        self < DiskModel::Posix
    }

    /// Returns whether a file grows only after the appended data has arrived.
    fn writes_data_first(self) -> bool {
        self < DiskModel::Zeros
    }
}

/// The dependencies between the steps of a recording, under one disk model.
pub(super) struct Dependencies {
    pub model: DiskModel,
    /// For each step, the earlier steps without which it cannot be on the disk.
    needs: Vec<Vec<usize>>,
    /// For each step, the step after which a crash can no longer lose it. `None` if it never
    /// becomes safe.
    safe_after: Vec<Option<usize>>,
}

/// A sequence of changes that can only reach the disk in order.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Chain<'a> {
    /// The file system's journal at the node with this index.
    Journal(usize),
    /// One name in a folder.
    Name(InodeId, &'a OsStr),
    /// The size of a file.
    Size(Option<InodeId>),
    /// The extended attributes, times and permissions of a file.
    Attributes(Option<InodeId>),
    /// The page of a file with this number.
    Page(Option<InodeId>, u64),
}

/// The chains that one step depends on.
struct ChainLinks<'a> {
    /// The chains that the step extends. It depends on the last step of each, and becomes the new
    /// last step.
    continued: Vec<Chain<'a>>,
    /// The chains whose last step this step depends on, without becoming part of them.
    awaited: Vec<Chain<'a>>,
}

impl ChainLinks<'_> {
    fn of(step: &Step, model: DiskModel) -> ChainLinks<'_> {
        let mut journal = None;
        if model.has_journal() {
            journal = Some(Chain::Journal(step.node));
        }

        let mut continued = Vec::new();
        let mut awaited = Vec::new();
        match &step.change {
            Change::Page(bytes, _) => continued.push(Chain::Page(step.inode, bytes.start / PAGE)),
            // An append waits for the journal, but does not join it, because the file system
            // allocates its blocks late. So a later rename can reach the disk without the append.
            Change::Grow(end) => {
                continued.push(Chain::Size(step.inode));
                awaited.extend(journal);
                if model.writes_data_first() {
                    awaited.push(Chain::Page(step.inode, (end - 1) / PAGE));
                }
            }
            Change::Resize(_) => {
                continued.push(Chain::Size(step.inode));
                continued.extend(journal);
            }
            Change::Attribute(..) | Change::Times(_) | Change::Mode(_) => {
                continued.push(Chain::Attributes(step.inode));
                continued.extend(journal);
            }
            Change::Names(changes) => {
                for NameChange { folder, name, .. } in changes {
                    continued.push(Chain::Name(*folder, name));
                }
                continued.extend(journal);
            }
            Change::Sync { .. } => {}
        }
        ChainLinks { continued, awaited }
    }
}

/// Returns, for each step, the earlier steps without which it cannot be on the disk.
fn find_needs(recording: &Recording, model: DiskModel) -> Vec<Vec<usize>> {
    let truncations = truncations_before(recording);
    let mut last_of_chain = HashMap::new();
    let mut needs = Vec::new();
    for (index, step) in recording.steps.iter().enumerate() {
        let links = ChainLinks::of(step, model);
        let chains = links.continued.iter().chain(&links.awaited);
        let earlier = chains.filter_map(|chain| last_of_chain.get(chain));
        needs.push(earlier.chain(truncations.get(&index)).copied().collect());

        for chain in links.continued {
            last_of_chain.insert(chain, index);
        }
    }
    needs
}

/// Returns, for each step, the first sync that covers either the step itself or a step that needs
/// it.
fn find_safe_points(steps: &[Step], needs: &[Vec<usize>], model: DiskModel) -> Vec<Option<usize>> {
    let mut safe_after = vec![None; steps.len()];
    // Unsynced data is grouped by file, so that a sync need not scan the steps of other files. All
    // other changes are grouped under `None`.
    let mut unsynced = BTreeMap::<Option<InodeId>, Vec<usize>>::new();
    for (index, step) in steps.iter().enumerate() {
        let Change::Sync { bytes, began } = &step.change else {
            match step.change {
                // A kill loses nothing, so each step is safe at once.
                _ if model == DiskModel::Kill => safe_after[index] = Some(index),
                Change::Page(..) | Change::Grow(_) => {
                    unsynced.entry(step.inode).or_default().push(index)
                }
                _ => unsynced.entry(None).or_default().push(index),
            }
            continue;
        };

        // A sync of one file may cover that file's data, and the changes under `None`. A sync
        // without a file applies to all files.
        let groups = match step.inode {
            Some(_) => vec![None, step.inode],
            None => unsynced.keys().copied().collect(),
        };
        // A sync only covers steps that came before it began.
        let is_covered =
            |earlier: &mut usize| *earlier < *began && covers(step, bytes, &steps[*earlier], model);
        let mut newly_safe = vec![index];
        for group in groups {
            newly_safe.extend(
                unsynced
                    .entry(group)
                    .or_default()
                    .extract_if(.., is_covered),
            );
        }

        // The steps that a safe step needs are safe too, transitively.
        while let Some(earlier) = newly_safe.pop() {
            if safe_after[earlier].is_none() {
                safe_after[earlier] = Some(index);
                newly_safe.extend(&needs[earlier]);
            }
        }
    }
    safe_after
}

/// Returns whether a sync of `bytes` makes the step `earlier` safe.
fn covers(sync: &Step, bytes: &Range<u64>, earlier: &Step, model: DiskModel) -> bool {
    if earlier.node != sync.node {
        return false;
    }

    let is_same_file = sync.inode.is_none() || earlier.inode == sync.inode;
    match &earlier.change {
        Change::Page(at, _) => is_same_file && at.start < bytes.end && bytes.start < at.end,
        Change::Grow(_) => is_same_file,
        // A sync of either folder makes a rename safe.
        Change::Names(changes) if changes.iter().any(|it| Some(it.folder) == sync.inode) => true,
        // Other names, sizes and attributes are in the journal, if there is one. Any sync commits
        // that.
        _ => is_same_file || model.has_journal(),
    }
}

/// Returns, for each step that writes a page, the latest truncation that cut into that page or
/// below it. The write needs that truncation, because the old data there is gone before the new
/// data arrives. The chain of sizes cannot express this, since a page would then also wait for the
/// steps that make its file grow.
fn truncations_before(recording: &Recording) -> HashMap<usize, usize> {
    let mut sizes = BTreeMap::new();
    // For each file, its truncations so far, as `(step, new size)`.
    let mut cuts = HashMap::<InodeId, Vec<(usize, u64)>>::new();
    let mut cut_by_write = HashMap::new();
    for (index, step) in recording.steps.iter().enumerate() {
        let Some(id) = step.inode else { continue };
        match &step.change {
            Change::Grow(size) | Change::Resize(size) => {
                let before = sizes.insert(id, *size);
                if *size < before.unwrap_or(recording.first.inodes[id].size) {
                    cuts.entry(id).or_default().push((index, *size));
                }
            }
            Change::Page(bytes, _) => {
                let page_end = (bytes.start / PAGE + 1) * PAGE;
                let mut earlier = cuts.get(&id).into_iter().flatten();
                if let Some((cut, _)) = earlier.rfind(|(_, size)| *size < page_end) {
                    cut_by_write.insert(index, *cut);
                }
            }
            _ => {}
        }
    }
    cut_by_write
}

impl Dependencies {
    pub fn new(recording: &Recording, model: DiskModel) -> Dependencies {
        let needs = find_needs(recording, model);
        let safe_after = find_safe_points(&recording.steps, &needs, model);
        Dependencies {
            model,
            needs,
            safe_after,
        }
    }

    /// Returns whether a step is safe at the end of the recording.
    pub fn is_safe(&self, step: usize) -> bool {
        self.safe_after[step].is_some()
    }

    /// Returns the steps that a crash just before this call can lose: the earlier steps of the
    /// calling node that are not safe yet.
    pub fn unsynced(&self, recording: &Recording, call: usize) -> BTreeSet<usize> {
        let call = &recording.calls[call];
        let end = call.steps.start;
        let unsynced = (0..end).filter(|&step| {
            let is_safe = self.safe_after[step].is_some_and(|sync| sync < end);
            !is_safe && recording.steps[step].node == call.node
        });
        unsynced.collect()
    }

    /// Makes a selection of lost changes consistent, by keeping every change that a kept change
    /// needs.
    pub fn keep_needed(&self, unsynced: &BTreeSet<usize>, lost: &mut BTreeSet<usize>) {
        // Needs point to earlier steps, so one backward pass covers indirect needs too.
        for step in unsynced.iter().rev() {
            if !lost.contains(step) {
                for needed in &self.needs[*step] {
                    lost.remove(needed);
                }
            }
        }
    }

    /// Makes a selection of lost changes consistent, by losing every change that needs a lost
    /// change.
    pub fn lose_dependents(&self, unsynced: &BTreeSet<usize>, lost: &mut BTreeSet<usize>) {
        for step in unsynced {
            if self.needs[*step].iter().any(|needed| lost.contains(needed)) {
                lost.insert(*step);
            }
        }
    }
}
