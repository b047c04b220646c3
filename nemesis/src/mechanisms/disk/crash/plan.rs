//! The rules for what a crash can lose, and the order in which such disks are tried.
//!
//! As in ALICE (Pillai et al. 2014, §3.2), a model is a set of dependencies between the smallest
//! changes. A disk holds some of the unsynced changes, and all changes that these depend on.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::ffi::OsStr;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::image::{Change, DiskImage, InodeId, Page};
use super::recorder::{Recording, Step};
use crate::disk::pages::PAGE;
use crate::rng::{FaultRng, stream};

/// All combinations are tried for up to this many unsynced changes.
const EXHAUSTIVE_MAX: usize = 10;

/// What a crash can lose. Each model allows all disks of the earlier ones.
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

/// A crash, and the changes that it loses.
#[derive(Clone, Debug)]
pub struct CrashState {
    /// The position of the call that does not happen any more. Its node loses the changes.
    pub call: usize,
    /// The first model that allows this disk.
    pub model: DiskModel,
    /// The changes that are not safe yet.
    pub unsynced: BTreeSet<usize>,
    /// Those that are not on the disk.
    pub lost: BTreeSet<usize>,
    /// A write of which one half is on the disk: the first if it is among the lost ones, and else
    /// the second.
    pub torn: Option<usize>,
}

impl CrashState {
    /// Whether the disk has only the second half of a write.
    pub fn has_torn_start(&self) -> bool {
        self.torn.is_some_and(|step| !self.lost.contains(&step))
    }

    /// A crash before this call that loses nothing.
    pub fn with_nothing_lost(call: usize) -> CrashState {
        CrashState {
            call,
            model: DiskModel::Kill,
            unsynced: BTreeSet::new(),
            lost: BTreeSet::new(),
            torn: None,
        }
    }
}

/// A model, applied to each step of a recording.
struct Dependencies {
    model: DiskModel,
    /// The earlier steps without which it cannot be on the disk.
    needs: Vec<Vec<usize>>,
    /// The sync after which it is safe.
    safe_after: Vec<usize>,
}

/// Changes that can only reach the disk in their order.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Chain<'a> {
    Metadata(usize),
    Name(InodeId, &'a OsStr),
    Size(Option<InodeId>),
    Attributes(Option<InodeId>),
    Page(Option<InodeId>, u64),
}

/// Yields one disk for each crash point, then another one for each, and so on.
pub struct CrashPlan<'a> {
    /// The number of crash points.
    pub points: usize,
    /// Whether the disks so far had few enough unsynced changes to try all combinations.
    pub is_exhaustive: bool,
    recording: &'a Recording,
    models: Vec<Dependencies>,
    /// The call of each point, a model, and the number of its next selection.
    queue: VecDeque<(usize, usize, usize)>,
    /// Hashes of the crashes so far.
    seen: HashSet<u64>,
    hasher: RandomState,
    rng: FaultRng,
}

/// Whether a sync of these bytes makes a step safe that came before it.
fn covers(sync: &Step, bytes: &Range<u64>, earlier: &Step, is_ordered: bool) -> bool {
    let is_same = sync.inode.is_none() || earlier.inode == sync.inode;
    match &earlier.change {
        _ if earlier.node != sync.node => false,
        Change::Page(at, _) => is_same && at.start < bytes.end && bytes.start < at.end,
        Change::Grow(_) => is_same,
        Change::Names(names) if names.iter().any(|it| Some(it.0) == sync.inode) => true,
        _ => is_same || is_ordered,
    }
}

/// For each step that writes a page, the latest truncation that cut into that page or below it. The
/// old data there is gone before the new data arrives. No page waits for a file to grow.
fn truncations_before(recording: &Recording) -> HashMap<usize, usize> {
    let mut sizes = Vec::from_iter(recording.first.inodes.iter().map(|inode| inode.size));
    let mut cuts = HashMap::<InodeId, Vec<(usize, u64)>>::new();
    let mut found = HashMap::new();
    for (index, step) in recording.steps.iter().enumerate() {
        let Some(id) = step.inode else { continue };
        match &step.change {
            Change::Grow(size) | Change::Resize(size) => {
                if *size < sizes[id] {
                    cuts.entry(id).or_default().push((index, *size));
                }
                sizes[id] = *size;
            }
            Change::Page(bytes, _) => {
                let page_end = (bytes.start / PAGE + 1) * PAGE;
                let mut earlier = cuts.get(&id).into_iter().flatten();
                if let Some((cut, _)) = earlier.rfind(|(_, size)| *size < page_end) {
                    found.insert(index, *cut);
                }
            }
            _ => {}
        }
    }
    found
}

/// The unsynced changes in the order in which they are singled out: new sizes, then first pages, and
/// then the others, each from the latest one back. Sizes and headers say where everything else is,
/// and often come before many other pages.
fn singled_out(steps: &[Step], unsynced: &BTreeSet<usize>) -> Vec<usize> {
    let mut order = Vec::from_iter(unsynced.iter().rev().copied());
    order.sort_by_key(|step| match &steps[*step].change {
        Change::Resize(_) => 0,
        Change::Page(bytes, _) if bytes.start == 0 => 1,
        _ => 2,
    });
    order
}

impl Dependencies {
    fn new(recording: &Recording, model: DiskModel) -> Dependencies {
        let steps = &recording.steps;
        let truncations = truncations_before(recording);
        let (mut needs, mut safe_after) = (Vec::<Vec<_>>::new(), vec![usize::MAX; steps.len()]);
        let (mut last, mut unsynced) = (HashMap::new(), Vec::<usize>::new());
        let (is_ordered, is_prefix) = (model < DiskModel::Posix, model < DiskModel::Zeros);
        for (index, step) in steps.iter().enumerate() {
            let metadata = is_ordered.then_some(Chain::Metadata(step.node));
            let size = Chain::Size(step.inode);
            let page = |offset: u64| Chain::Page(step.inode, offset / PAGE);
            // The chains that the step continues, and others that it waits for.
            let (own, other): (Vec<_>, _) = match &step.change {
                Change::Page(bytes, _) => (vec![Some(page(bytes.start))], vec![]),
                Change::Grow(end) => {
                    let data = is_prefix.then(|| page(end - 1));
                    (vec![Some(size)], vec![metadata, data])
                }
                Change::Resize(_) => (vec![Some(size), metadata], vec![]),
                Change::Attribute(..) => {
                    (vec![Some(Chain::Attributes(step.inode)), metadata], vec![])
                }
                Change::Names(names) => {
                    let names = names.iter().map(|it| Some(Chain::Name(it.0, &it.1)));
                    (names.chain([metadata]).collect(), vec![])
                }
                Change::Sync(bytes, began) => {
                    for &earlier in unsynced.iter().rev() {
                        let is_covered = covers(step, bytes, &steps[earlier], is_ordered);
                        if is_covered && earlier < *began || safe_after[earlier] == index {
                            for safe in needs[earlier].iter().chain([&earlier]) {
                                safe_after[*safe] = index.min(safe_after[*safe]);
                            }
                        }
                    }
                    unsynced.retain(|earlier| safe_after[*earlier] > index);
                    (vec![], vec![])
                }
            };
            let chains = own.iter().chain(&other).flatten();
            let earlier = chains.filter_map(|it| last.get(it));
            needs.push(earlier.chain(truncations.get(&index)).copied().collect());
            last.extend(own.into_iter().flatten().map(|chain| (chain, index)));
            match model == DiskModel::Kill || matches!(step.change, Change::Sync(..)) {
                true => safe_after[index] = index,
                false => unsynced.push(index),
            }
        }
        Dependencies {
            model,
            needs,
            safe_after,
        }
    }

    /// The changes of a node that are not safe before a call.
    fn unsynced(&self, recording: &Recording, call: usize) -> BTreeSet<usize> {
        let (call, steps) = (&recording.calls[call], &recording.steps);
        let end = call.steps.start;
        let is_unsynced = |it: &usize| self.safe_after[*it] >= end && steps[*it].node == call.node;
        (0..end).filter(is_unsynced).collect()
    }

    /// Makes a selection of lost changes possible: keeps those that others need, or loses the others.
    fn close(&self, unsynced: &BTreeSet<usize>, lost: &mut BTreeSet<usize>, keeps_more: bool) {
        for step in unsynced.iter().rev().filter(|_| keeps_more) {
            if !lost.contains(step) {
                self.needs[*step].iter().for_each(|it| _ = lost.remove(it));
            }
        }
        for step in unsynced {
            if self.needs[*step].iter().any(|it| lost.contains(it)) {
                lost.insert(*step);
            }
        }
    }
}

impl CrashPlan<'_> {
    /// Plans a crash before each sync and at the end; for a kill, before each call.
    pub fn new(recording: &Recording, weakest: DiskModel, seed: u64) -> CrashPlan<'_> {
        let calls = recording.start_calls.unwrap_or(0)..recording.calls.len();
        CrashPlan::within(calls, recording, weakest, seed)
    }

    /// The same for the time before the cluster served.
    pub fn of_start(recording: &Recording, weakest: DiskModel, seed: u64) -> CrashPlan<'_> {
        let calls = 0..recording.start_calls.unwrap_or(0);
        CrashPlan::within(calls, recording, weakest, seed)
    }

    fn within(
        calls: Range<usize>,
        recording: &Recording,
        weakest: DiskModel,
        seed: u64,
    ) -> CrashPlan<'_> {
        use DiskModel::*;
        let calls = calls.map(|place| (place, &recording.calls[place]));
        let points = calls.filter(|(_, call)| {
            call.time.is_some() && (weakest == Kill || call.is_sync || call.text.is_empty())
        });
        let mut points: Vec<_> = points.map(|(call, _)| call).collect();
        let models = [Kill, Ext4, Zeros, Posix].into_iter();
        let models = models.filter(|it| *it <= weakest);
        let apply = |model| Dependencies::new(recording, model);
        let models: Vec<_> = models.map(apply).collect();
        // Most points look alike. The others come first, because the time may not suffice for all.
        let shape = |call: &usize| recording.calls[call.saturating_sub(1)].steps.len();
        let mut alike = HashMap::<_, usize>::new();
        for call in &points {
            *alike.entry(shape(call)).or_default() += 1;
        }
        points.sort_by_key(|call| alike[&shape(call)]);
        let tried = (usize::from(weakest != Kill)..models.len()).rev();
        let queue = tried.flat_map(|model| points.iter().map(move |call| (*call, model, 0)));
        CrashPlan {
            points: points.len(),
            // Mapped memory has more states than the comparisons have seen.
            is_exhaustive: recording.calls.iter().all(|call| call.time.is_some()),
            recording,
            models,
            queue: queue.collect(),
            seen: HashSet::new(),
            hasher: RandomState::new(),
            rng: FaultRng(stream(seed, "crashes")),
        }
    }

    /// Fills in the `number`-th selection of lost changes, if there are so many. The first loses
    /// all. The next ones single out each change. Then come all combinations.
    fn select(&mut self, crash: &mut CrashState, number: usize) -> Option<()> {
        const KINDS: usize = 7;
        let (steps, count) = (&self.recording.steps, crash.unsynced.len());
        let age = number.checked_sub(1).map(|it| it / KINDS);
        let kind = (number + KINDS - 1) % KINDS;
        let chosen = age.and_then(|age| singled_out(steps, &crash.unsynced).get(age).copied());
        let mask = number.saturating_sub(count * KINDS + 1);
        if number > 0 && chosen.is_none() && (count > EXHAUSTIVE_MAX || mask >> count > 0) {
            return None;
        }
        let is_lost = |&(place, step): &(usize, usize)| match (chosen, kind) {
            (None, _) => number == 0 || mask >> place & 1 == 1,
            (Some(only_kept), 0) => step != only_kept,
            (Some(only_lost), 1) => step == only_lost,
            (Some(last_kept), 2) => step > last_kept,
            (Some(file), 3) => steps[step].inode == steps[file].inode,
            // The size arrives, so that the first half of the write can be seen.
            (Some(torn), 4) => step == torn || step > torn + 1,
            (Some(torn), 5) => step > torn + 1,
            _ => self.rng.below(4) == 0,
        };
        let lost = crash.unsynced.iter().copied().enumerate().filter(is_lost);
        crash.lost = lost.map(|(_, step)| step).collect();
        let rules = &self.models[crash.model as usize];
        let keeps_more = chosen.is_some() && kind == 0;
        rules.close(&crash.unsynced, &mut crash.lost, keeps_more);
        let may_tear = crash.model == DiskModel::Posix && matches!(kind, 4 | 5);
        crash.torn = chosen.filter(|it| may_tear && matches!(steps[*it].change, Change::Page(..)));
        Some(())
    }

    fn is_allowed(&self, rules: &Dependencies, crash: &CrashState) -> bool {
        let unsynced = rules.unsynced(self.recording, crash.call);
        let mut lost = crash.lost.clone();
        rules.close(&unsynced, &mut lost, false);
        crash.torn.is_none() && lost == crash.lost && lost.is_subset(&unsynced)
    }
}

impl Iterator for CrashPlan<'_> {
    type Item = CrashState;

    fn next(&mut self) -> Option<CrashState> {
        loop {
            let (call, model, mut number) = self.queue.pop_front()?;
            let mut crash = CrashState {
                call,
                model: self.models[model].model,
                unsynced: self.models[model].unsynced(self.recording, call),
                lost: BTreeSet::new(),
                torn: None,
            };
            self.is_exhaustive &= crash.unsynced.len() <= EXHAUSTIVE_MAX;
            while self.select(&mut crash, number).is_some() {
                number += 1;
                if (self.seen).insert(self.hasher.hash_one((call, &crash.lost, crash.torn))) {
                    self.queue.push_back((call, model, number));
                    let first = self.models.iter().find(|it| self.is_allowed(it, &crash));
                    crash.model = first.map_or(crash.model, |it| it.model);
                    return Some(crash);
                }
            }
        }
    }
}

impl Recording {
    /// The data folders after a crash. The other nodes lose nothing.
    pub fn disk_after(&self, crash: &CrashState) -> DiskImage {
        let mut image = self.first.clone();
        let steps = &self.steps[..self.calls[crash.call].steps.start];
        for (index, step) in steps.iter().enumerate() {
            match (step.inode, &step.change) {
                (Some(id), Change::Page(at, page)) if crash.torn == Some(index) => {
                    let middle = at.start.midpoint(at.end);
                    let kept = if crash.lost.contains(&index) {
                        at.start..middle
                    } else {
                        middle..at.end
                    };
                    let half = &page.0[(kept.start % PAGE) as usize..][..kept.clone().count()];
                    let page = Page::new(&image.inodes[id].overwritten(kept.start, half));
                    image.apply(id, &Change::Page(at.clone(), page));
                }
                (Some(id), change) if !crash.lost.contains(&index) => image.apply(id, change),
                _ => {}
            }
        }
        image
    }
}
