//! Tries every *recovery path* within a budget, depth first. Such a path has no faults, and leads
//! to the *target*: a state that a liveness property demands, such as one with a leader.
//!
//! The recovery check uses this search to refute a property, or when the cheaper search in
//! `calm.rs` has found no path.

use rustc_hash::FxHashMap;

use super::{RecoveryCheck, state_hash};
use crate::state::cluster::AnyCluster;
use crate::steps::action::Action;

/// The knowledge about whether a state can reach the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathStatus {
    /// No path is known. After a complete search, this means that there is none.
    Unsettled,
    Reaches,
    /// No path was found, but a bound of the system or the limit on states cut the search.
    Open,
}

/// A search of all recovery paths from one state.
pub(super) struct RecoverySearch<'a> {
    check: &'a RecoveryCheck,
    start: AnyCluster,
    /// The index of each visited state in `hashes` and `statuses`, by its hash.
    indices: FxHashMap<u64, u32>,
    hashes: Vec<u64>,
    statuses: Vec<PathStatus>,
    /// Steps between visited states, as pairs of indices.
    steps: Vec<(u32, u32)>,
    stack: Vec<StackFrame>,
}

struct StackFrame {
    index: u32,
    state: AnyCluster,
    /// The actions that are still to be tried.
    left: std::vec::IntoIter<Action>,
}

impl<'a> RecoverySearch<'a> {
    pub(super) fn new(check: &'a RecoveryCheck, start: AnyCluster) -> Self {
        RecoverySearch {
            check,
            start,
            indices: FxHashMap::default(),
            hashes: Vec::new(),
            statuses: Vec::new(),
            steps: Vec::new(),
            stack: Vec::new(),
        }
    }

    pub(super) fn state_count(&self) -> u64 {
        self.statuses.len() as u64
    }

    /// Runs the search and returns the status of the start, or `None` if it was stopped from
    /// outside.
    pub(super) fn run(
        &mut self,
        states_max: u64,
        is_stopped: &dyn Fn() -> bool,
    ) -> Option<PathStatus> {
        self.visit(self.start.clone(), state_hash(&self.start));
        while let Some(frame) = self.stack.last_mut() {
            if is_stopped() {
                return None;
            }
            if self.statuses.len() as u64 > states_max {
                return Some(PathStatus::Open);
            }

            let Some(action) = frame.left.next() else {
                self.stack.pop();
                continue;
            };
            let from = frame.index;
            let next = self.check.model.successor(&frame.state, &action);
            // A path through a violation is not a recovery.
            if next.broken.is_some() {
                continue;
            }
            let hash = state_hash(&next);
            let to = match self.indices.get(&hash) {
                Some(index) => *index,
                None => self.visit(next, hash),
            };
            self.steps.push((from, to));
            // One path is enough.
            if self.statuses[to as usize] == PathStatus::Reaches {
                break;
            }
        }
        self.record_results();
        Some(self.statuses[0])
    }

    /// Adds a new state, and continues from it unless its status is known.
    fn visit(&mut self, state: AnyCluster, hash: u64) -> u32 {
        let index = self.statuses.len() as u32;
        self.indices.insert(hash, index);
        self.hashes.push(hash);
        let known = self.check.known.get(hash);
        let system = &self.check.model.system;
        // `is_beyond` tests the system's own bound, such as on election rounds, counted from the
        // start of this search.
        let status = if known == Some(true) || self.check.is_target(&state) {
            PathStatus::Reaches
        } else if known.is_none() && system.is_beyond(&self.start, &state) {
            PathStatus::Open
        } else {
            PathStatus::Unsettled
        };
        self.statuses.push(status);
        if known.is_none() && status == PathStatus::Unsettled {
            let left = self.check.steps(&state).into_iter();
            self.stack.push(StackFrame { index, state, left });
        }
        index
    }

    /// Propagates statuses backwards, first `Reaches` and then `Open`, and stores them for later
    /// searches. The remaining states have no path: all their steps were tried, since after an
    /// early end every unfinished state is on the path that was found.
    fn record_results(&mut self) {
        self.steps.sort_unstable_by_key(|(_, to)| *to);
        self.propagate(PathStatus::Reaches);
        self.propagate(PathStatus::Open);
        for (hash, status) in self.hashes.iter().zip(&self.statuses) {
            // `Open` is not stored. The system's bound counts from this search's start, so a search
            // from another start may get further.
            if *status != PathStatus::Open {
                let is_reached = *status == PathStatus::Reaches;
                self.check.known.insert(*hash, is_reached);
            }
        }
    }

    /// Gives `status` to every unsettled state that leads to a state with that status.
    fn propagate(&mut self, status: PathStatus) {
        let has_status = |index: &u32| self.statuses[*index as usize] == status;
        let mut reached: Vec<u32> = (0..self.statuses.len() as u32).filter(has_status).collect();
        while let Some(reached_one) = reached.pop() {
            // The steps are sorted by target, so the steps into this state are adjacent.
            let first = self.steps.partition_point(|(_, to)| *to < reached_one);
            let into = self.steps[first..].iter();
            for (from, _) in into.take_while(|(_, to)| *to == reached_one) {
                let known = &mut self.statuses[*from as usize];
                if *known == PathStatus::Unsettled {
                    *known = status;
                    reached.push(*from);
                }
            }
        }
    }
}
