//! The order in which `tribunal crashes` tries the disks that a crash can leave.
//!
//! The input is a `Recording` of the system calls with which nodes changed their files. A *crash
//! point* is a position just before one of these calls. A *change*, or *step*, is the smallest part
//! of a call that can be lost, and is identified by its index in `Recording::steps`. A *model* here
//! is a `DiskModel`, the rules for what a crash can lose. Each allows more than the one before:
//!
//! | model | a crash |
//! |---|---|
//! | `Kill`, the strongest | loses nothing |
//! | `Ext4` | loses unsynced changes, but names, sizes and appends arrive in order |
//! | `Zeros` | can also keep a new size without the appended data, which then reads as zeros |
//! | `Posix`, the weakest | can also reorder changes of names, and tear a page |
//!
//! There is rarely time for all disks, so the plan goes in passes: each crash point gets one disk,
//! then each gets another. A point first loses all its unsynced changes, then singles out one
//! change at a time, and ends with all combinations. After unsynced writes to the pages `a`, `b`
//! and `c` of one file, it loses:
//!
//! ```text
//!   a b c    everything
//!   - b c    all but `a`, which comes first because it is the header
//!   a - -    only `a`
//!   …        the same for `c` and `b`, and then the remaining combinations
//! ```
//!
//! Each such line is a `Selection`. It may be impossible under a model, for example if it keeps a
//! change that needs a lost one. [`Dependencies`] holds a model's rules, and turns the selection
//! into a possible disk. `CrashPlan` yields each result once, as a `CrashState`, and
//! `Recording::disk_after` builds its files.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use super::dependencies::{Dependencies, DiskModel};
use super::image::{Change, DiskImage, Page};
use super::recording::{Recording, Step};
use crate::disk::calls::PAGE;
use crate::rng::{FaultRng, stream};

/// The maximum number of unsynced changes for which all combinations are tried. That makes 1,024
/// disks.
const EXHAUSTIVE_MAX: usize = 10;

/// A crash, and the changes that it loses.
#[derive(Clone, Debug)]
pub struct CrashState {
    /// The position of the call that the crash prevents. The node that makes this call loses the
    /// changes.
    pub call: usize,
    /// The strongest model that allows this disk.
    pub model: DiskModel,
    /// The changes that are not safe yet.
    pub unsynced: BTreeSet<usize>,
    /// The unsynced changes that are not on the disk.
    pub lost: BTreeSet<usize>,
    /// A torn write, of which only one half is on the disk: the first half if the write is in
    /// `lost`, and otherwise the second.
    pub torn: Option<usize>,
}

impl CrashState {
    /// Returns whether the disk has only the second half of a write.
    pub fn has_torn_start(&self) -> bool {
        self.torn.is_some_and(|step| !self.lost.contains(&step))
    }

    /// Returns a crash before `call` that loses nothing.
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

/// An iterator over crashes. Yields one disk for each crash point, then another for each, and so
/// on.
pub struct CrashPlan<'a> {
    /// The number of crash points.
    pub points: usize,
    /// True if the plan can yield every possible disk: no mapped file has changed, and every crash
    /// point so far had few enough unsynced changes to try all combinations.
    pub is_exhaustive: bool,
    recording: &'a Recording,
    /// The disk models, from the strongest to the weakest that is asked for.
    models: Vec<Dependencies>,
    queue: VecDeque<PointProgress>,
    /// Hashes of the crashes so far.
    seen: HashSet<u64>,
    hasher: RandomState,
    rng: FaultRng,
}

/// A crash point that waits for its next disk under one model.
struct PointProgress {
    call: usize,
    /// A position in `CrashPlan::models`.
    model_index: usize,
    /// The number of selections that have been tried at this point.
    selections: usize,
}

/// The unsynced changes that a crash loses, before the rules of a model apply.
#[derive(Clone, Copy)]
enum Selection {
    All,
    /// The changes that a variation chooses for this step.
    SingledOut(usize, Variation),
    /// One bit for each unsynced change.
    Combination(usize),
}

/// A way to single out one change.
#[derive(Clone, Copy)]
enum Variation {
    /// Keeps the change, and loses all others.
    OnlyKept,
    /// Loses the change, and keeps all others.
    OnlyLost,
    /// Keeps everything up to and including the change, and loses the rest.
    LastKept,
    /// Loses all changes to the same file.
    WholeFileLost,
    /// Tears the change, so that only its first half arrives. Later changes are lost.
    FirstHalfKept,
    /// The same, but only the second half arrives.
    SecondHalfKept,
    /// Ignores the change, and loses a random quarter of all changes. This reaches further
    /// combinations where there are too many to try all.
    Random,
}

const VARIATIONS: [Variation; 7] = [
    Variation::OnlyKept,
    Variation::OnlyLost,
    Variation::LastKept,
    Variation::WholeFileLost,
    Variation::FirstHalfKept,
    Variation::SecondHalfKept,
    Variation::Random,
];

impl Selection {
    /// Returns the selection with this number, or `None` if all selections have been tried.
    fn nth(number: usize, steps: &[Step], unsynced: &BTreeSet<usize>) -> Option<Selection> {
        // The order is: everything, then each variation of each change, then all combinations.
        let Some(number) = number.checked_sub(1) else {
            return Some(Selection::All);
        };

        let count = unsynced.len();
        let Some(mask) = number.checked_sub(count * VARIATIONS.len()) else {
            let step = singled_out(steps, unsynced)[number / VARIATIONS.len()];
            let variation = VARIATIONS[number % VARIATIONS.len()];
            return Some(Selection::SingledOut(step, variation));
        };

        if count > EXHAUSTIVE_MAX || mask >= 1 << count {
            return None;
        }
        Some(Selection::Combination(mask))
    }

    /// Returns the changes that this selection loses, before the rules of a model apply.
    fn lost(
        self,
        steps: &[Step],
        unsynced: &BTreeSet<usize>,
        rng: &mut FaultRng,
    ) -> BTreeSet<usize> {
        let changes = unsynced.iter().copied().enumerate();
        let lost = changes.filter(|&(place, step)| match self {
            Selection::All => true,
            Selection::Combination(mask) => (mask >> place) & 1 == 1,
            Selection::SingledOut(chosen, variation) => match variation {
                Variation::OnlyKept => step != chosen,
                Variation::OnlyLost => step == chosen,
                Variation::LastKept => step > chosen,
                Variation::WholeFileLost => steps[step].inode == steps[chosen].inode,
                // Both variations keep `chosen + 1`. In an append, that step is the file's new
                // size, without which the torn page would lie beyond the end of the file. Listing
                // `chosen` as lost only encodes which half arrives; see `CrashState::torn`.
                Variation::FirstHalfKept => step == chosen || step > chosen + 1,
                Variation::SecondHalfKept => step > chosen + 1,
                Variation::Random => rng.below(4) == 0,
            },
        });
        lost.map(|(_, step)| step).collect()
    }

    /// Like [`Selection::lost`], but adjusted to a disk that the model allows.
    fn lost_under(
        self,
        rules: &Dependencies,
        steps: &[Step],
        unsynced: &BTreeSet<usize>,
        rng: &mut FaultRng,
    ) -> BTreeSet<usize> {
        let mut lost = self.lost(steps, unsynced, rng);
        // Keep the changes that the one kept change needs. Otherwise it would be lost with them.
        if matches!(self, Selection::SingledOut(_, Variation::OnlyKept)) {
            rules.keep_needed(unsynced, &mut lost);
        }
        rules.lose_dependents(unsynced, &mut lost);
        lost
    }

    /// Returns the write that this selection tears, under a model that allows torn writes.
    fn torn(self, steps: &[Step]) -> Option<usize> {
        match self {
            Selection::SingledOut(step, Variation::FirstHalfKept | Variation::SecondHalfKept)
                if matches!(steps[step].change, Change::Page(..)) =>
            {
                Some(step)
            }
            _ => None,
        }
    }
}

/// Chooses at random one of the losses that a [`CrashPlan`] tries. Losing everything finds most
/// bugs, so it is chosen half of the time, and whenever the choice would lose nothing.
pub(super) fn draw_loss(
    rules: &Dependencies,
    steps: &[Step],
    unsynced: &BTreeSet<usize>,
    rng: &mut FaultRng,
) -> BTreeSet<usize> {
    let number = rng.below((unsynced.len() * VARIATIONS.len() + 1) as u64) as usize;
    let selection = Selection::nth(number, steps, unsynced).unwrap_or(Selection::All);
    let lost = selection.lost_under(rules, steps, unsynced, rng);
    if lost.is_empty() || rng.below(2) == 0 {
        return unsynced.clone();
    }
    lost
}

/// Returns the calls before which a crash is tried, the unusual ones first.
fn crash_points(recording: &Recording, calls: Range<usize>, weakest: DiskModel) -> Vec<usize> {
    let points = calls.filter(|&place| {
        let call = &recording.calls[place];
        // Among several services, one may lose power just before another one syncs. The recording
        // marks that point with a dummy call of the first service, in front of the sync.
        // `next_real_call` looks past such dummies.
        let is_at_sync = recording.calls[recording.next_real_call(place)].is_sync;
        // A kill is tried before every call. A power loss is tried only before a sync, and at the
        // end of the workload or of a node's process (a *phase*). That covers the points in
        // between, whose disks result from losing the later changes.
        let is_wanted = weakest == DiskModel::Kill || is_at_sync || recording.is_phase_end(place);
        // A call without a time is a change that was found in a mapped file. The time of a crash
        // there would be unknown.
        is_wanted && call.time.is_some()
    });
    let mut points: Vec<_> = points.collect();

    // Most points look alike. Put the rare shapes first, because there may not be time for all.
    let mut count_by_shape = HashMap::<usize, usize>::new();
    for &call in &points {
        *count_by_shape.entry(shape_of(recording, call)).or_default() += 1;
    }
    points.sort_by_key(|&call| count_by_shape[&shape_of(recording, call)]);
    points
}

/// Returns the shape of a crash point, which is the number of steps in the call before it. Points
/// with the same shape look alike.
fn shape_of(recording: &Recording, call: usize) -> usize {
    recording.calls[call.saturating_sub(1)].steps.len()
}

/// Returns the unsynced changes in the order in which they are singled out: new sizes, then first
/// pages, and then the others, each from the latest backwards. Sizes and headers say where
/// everything else is, and often come before many other pages.
fn singled_out(steps: &[Step], unsynced: &BTreeSet<usize>) -> Vec<usize> {
    let mut order = Vec::from_iter(unsynced.iter().rev().copied());
    order.sort_by_key(|step| match &steps[*step].change {
        Change::Resize(_) => 0,
        Change::Page(bytes, _) if bytes.start == 0 => 1,
        _ => 2,
    });
    order
}

impl CrashPlan<'_> {
    /// Plans a crash before each sync and at the end; for a kill, before each call.
    pub fn new(recording: &Recording, weakest: DiskModel, seed: u64) -> CrashPlan<'_> {
        let calls = recording.start_calls.unwrap_or(0)..recording.calls.len();
        CrashPlan::within(calls, recording, weakest, seed)
    }

    /// Like `new`, for the calls before the cluster began to serve.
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
        let points = crash_points(recording, calls, weakest);
        let mut models = Vec::new();
        for model in [Kill, Ext4, Zeros, Posix] {
            // Models sort from the strongest to the weakest.
            if model <= weakest {
                models.push(Dependencies::new(recording, model));
            }
        }

        // The weakest model comes first. `Kill` only gets a turn if it is the only model, because
        // the others include its disk.
        let models_to_skip = if weakest == Kill { 0 } else { 1 };
        let mut queue = VecDeque::new();
        for model_index in (models_to_skip..models.len()).rev() {
            queue.extend(points.iter().map(|&call| PointProgress {
                call,
                model_index,
                selections: 0,
            }));
        }

        CrashPlan {
            points: points.len(),
            // A call without a time is a change in a mapped file, found by comparing the file with
            // the recording. Such a file may have had further states between two comparisons.
            is_exhaustive: recording.calls.iter().all(|call| call.time.is_some()),
            recording,
            models,
            queue,
            seen: HashSet::new(),
            hasher: RandomState::new(),
            rng: FaultRng(stream(seed, "crashes")),
        }
    }

    /// Keeps only the crash points of the nodes in `groups`, which lists nodes by their indices.
    /// Under each model, a pass takes all points of the first group, then those of the second, and
    /// so on.
    #[must_use]
    pub fn for_groups(mut self, groups: &[Vec<usize>]) -> Self {
        let calls = &self.recording.calls;
        let group_of = |point: &PointProgress| {
            let node = calls[point.call].node;
            groups.iter().position(|group| group.contains(&node))
        };

        self.queue.retain(|point| group_of(point).is_some());
        let queue = self.queue.make_contiguous();
        queue.sort_by_key(|point| (Reverse(point.model_index), group_of(point)));

        let points: BTreeSet<usize> = queue.iter().map(|point| point.call).collect();
        self.points = points.len();
        self
    }

    /// Returns the next disk of a point, skipping disks that were already tried under any model.
    fn next_disk(&mut self, point: &mut PointProgress) -> Option<CrashState> {
        let steps = &self.recording.steps;
        let rules = &self.models[point.model_index];
        let unsynced = rules.unsynced(self.recording, point.call);
        self.is_exhaustive &= unsynced.len() <= EXHAUSTIVE_MAX;

        loop {
            let selection = Selection::nth(point.selections, steps, &unsynced)?;
            point.selections += 1;

            let lost = selection.lost_under(rules, steps, &unsynced, &mut self.rng);
            let torn = match rules.model {
                DiskModel::Posix => selection.torn(steps),
                _ => None,
            };

            let hash = self.hasher.hash_one((point.call, &lost, torn));
            if self.seen.insert(hash) {
                return Some(CrashState {
                    call: point.call,
                    model: rules.model,
                    unsynced,
                    lost,
                    torn,
                });
            }
        }
    }

    /// Returns whether a model allows the disk of `crash`. Always false for a torn write.
    fn is_allowed(&self, rules: &Dependencies, crash: &CrashState) -> bool {
        let unsynced = rules.unsynced(self.recording, crash.call);
        let mut lost = crash.lost.clone();
        rules.lose_dependents(&unsynced, &mut lost);
        crash.torn.is_none() && lost == crash.lost && lost.is_subset(&unsynced)
    }
}

impl Iterator for CrashPlan<'_> {
    type Item = CrashState;

    fn next(&mut self) -> Option<CrashState> {
        loop {
            let mut point = self.queue.pop_front()?;
            // A point without further disks leaves the queue.
            let Some(mut crash) = self.next_disk(&mut point) else {
                continue;
            };
            self.queue.push_back(point);

            // A stronger model may allow the same disk. Report the strongest, because a store that
            // claims to survive only that model must survive this disk too.
            let mut models = self.models.iter();
            if let Some(rules) = models.find(|rules| self.is_allowed(rules, &crash)) {
                crash.model = rules.model;
            }
            return Some(crash);
        }
    }
}

impl Recording {
    /// Returns the data folders after a crash. The other nodes lose nothing.
    pub fn disk_after(&self, crash: &CrashState) -> DiskImage {
        let mut image = self.first.clone();
        let steps = &self.steps[..self.calls[crash.call].steps.start];
        for (index, step) in steps.iter().enumerate() {
            let Some(id) = step.inode else { continue };
            match &step.change {
                // Lay the surviving half of a torn write over the earlier content of the page.
                Change::Page(written, page) if crash.torn == Some(index) => {
                    let kept = kept_half(written, crash);
                    let bytes = &page.bytes[(kept.start % PAGE) as usize..];
                    let bytes = &bytes[..(kept.end - kept.start) as usize];
                    let page = Page::new(&image.inodes[id].overwritten(kept.start, bytes));
                    image.apply(id, &Change::Page(written.clone(), page));
                }
                change if !crash.lost.contains(&index) => image.apply(id, change),
                _ => {}
            }
        }
        image
    }

    /// Returns the same crash, except that each size that has arrived also has its appended data.
    /// [`DiskModel::Ext4`] allows the result unless the crash needs [`DiskModel::Posix`].
    ///
    /// A store may refuse to start from a file that ends in zeros. To prove that the zeros were the
    /// reason, it must then start from this disk.
    pub fn without_zeros(&self, crash: &CrashState) -> CrashState {
        if crash.model != DiskModel::Zeros {
            return crash.clone();
        }

        let rules = Dependencies::new(self, DiskModel::Ext4);
        let unsynced = rules.unsynced(self, crash.call);
        let mut lost = &crash.lost & &unsynced;
        rules.keep_needed(&unsynced, &mut lost);

        let model = if lost.is_empty() {
            DiskModel::Kill
        } else {
            DiskModel::Ext4
        };
        CrashState {
            model,
            unsynced,
            lost,
            ..*crash
        }
    }
}

/// Returns the half of the torn write that a crash leaves on the disk.
fn kept_half(written: &Range<u64>, crash: &CrashState) -> Range<u64> {
    let middle = written.start.midpoint(written.end);
    if crash.has_torn_start() {
        middle..written.end
    } else {
        written.start..middle
    }
}
