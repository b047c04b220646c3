//! The order in which `tribunal crashes` tries the disks that a crash can leave.
//!
//! The input is a `Recording` of the system calls with which nodes changed their files. A *crash
//! point* is a position just before one of these calls. A `DiskModel` has the rules for what a
//! crash can lose. The models sort in this order, and each allows more than the one before. A
//! *weaker* model promises less, and so can lose more:
//!
//! | model | a crash |
//! |---|---|
//! | `Kill` | loses nothing |
//! | `Ext4` | loses unsynced changes, but names, sizes and appends arrive in order |
//! | `Zeros` | can also keep a new size without the appended data, which then reads as zeros |
//! | `Posix` | can also reorder changes of names, and tear a page |
//!
//! There is rarely time for all disks, so the plan goes in passes: each crash point gets one disk,
//! then each gets another. `CrashPlan` yields each disk once.
//!
//! | module | holds |
//! |---|---|
//! | `points` | the crash points, in their order |
//! | `selection` | the changes that a point loses in its first disk, its second, and so on |
//! | `state` | `CrashState`, which describes one disk, and the files that result from it |

mod points;
mod selection;
mod state;

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use self::points::crash_points;
pub(super) use self::selection::draw_loss;
use self::selection::{EXHAUSTIVE_MAX, Selection};
pub use self::state::CrashState;
use super::dependencies::{Dependencies, DiskModel};
use super::recording::Recording;
use crate::rng::{FaultRng, stream};

/// An iterator over crashes. Yields one disk for each crash point, then another for each, and so
/// on.
pub struct CrashPlan<'a> {
    /// The number of crash points.
    pub points: usize,
    /// True if the plan can yield every possible disk: no mapped file has changed, and every crash
    /// point so far had few enough unsynced changes to try all combinations.
    pub is_exhaustive: bool,
    recording: &'a Recording,
    /// The rules of each model, from `Kill` up to the weakest that is asked for.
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
            let loses_no_more_than_weakest = model <= weakest;
            if loses_no_more_than_weakest {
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

            // Report the first model that allows the same disk. A store that claims to survive only
            // that model must survive this disk too.
            let mut models = self.models.iter();
            if let Some(rules) = models.find(|rules| self.is_allowed(rules, &crash)) {
                crash.model = rules.model;
            }
            return Some(crash);
        }
    }
}
