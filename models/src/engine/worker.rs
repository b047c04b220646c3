//! The loop of one worker thread in the engine `compact`: takes states from a stack, judges them,
//! and pushes their new successors. Stacks come from the `Frontier`, the shared pool of states that
//! wait to be expanded.

use std::sync::atomic::Ordering;
use std::time::Instant;

use super::frontier::{Frontier, WorkStack};
use super::thread_cache::RecentHashes;
use super::visited::VisitedGuard;
use super::{SearchShared, StateHash};
use crate::checking::search::SearchModel;

/// The number of states that a thread expands before it shares work, and releases the table of
/// visited states. The table can grow only while no thread holds it.
const BATCH: usize = 256;

/// The limit on the successors of a batch, except for its last state. The table must have room for
/// them.
const GENERATED_MAX: u64 = 1 << 12;

impl<M: SearchModel> SearchShared<M> {
    /// Expands states until none are left or the time `until` has passed. The remaining states go
    /// back to the frontier.
    pub(super) fn run_worker(&self, frontier: &Frontier<M::State>, until: Option<Instant>) {
        let _leaving = LeaveGuard(frontier);
        let mut own = WorkerState {
            cache: M::Cache::default(),
            actions: Vec::new(),
            changes: Vec::new(),
            latest: RecentHashes::new(),
        };
        let may_go_on = || until.is_none_or(|until| Instant::now() < until);
        while let Some(mut stack) = frontier.take() {
            while self.expand_batch(&mut own, &mut stack) && may_go_on() {
                frontier.share(&mut stack);
            }
            // The worker was interrupted, so return the stack for the checkpoint.
            if !stack.is_empty() {
                frontier.put(stack);
                break;
            }
        }
    }

    /// Expands up to `BATCH` states. Returns whether the worker should continue with this stack.
    fn expand_batch(&self, own: &mut WorkerState<M>, stack: &mut WorkStack<M::State>) -> bool {
        let visited = self.visited.open();
        let mut generated = 0;
        let mut depth = 0;
        let mut goes_on = self.visited.error().is_none();
        for _ in 0..BATCH {
            goes_on &= self.violation.get().is_none() && !self.is_stopped();
            let Some((state, hash)) = goes_on.then(|| stack.take()).flatten() else {
                goes_on = false;
                break;
            };
            depth = depth.max(stack.trail().len());
            self.model.stats().note_depth(stack.trail().len());
            let verdict = self.model.judge(&mut own.cache, &state, hash);
            if !verdict.is_valid {
                // Count the state and its goals. A valid state is counted only below, because it
                // may yet be put back.
                self.model.count(&mut own.cache, verdict);
                // The trail has the fingerprints on the path to this state.
                self.violation.get_or_init(|| stack.trail().clone());
                continue;
            }
            self.model
                .list_actions(&mut own.cache, &state, hash, &mut own.actions);
            // A model that was asked to stop may have left out actions.
            if self.is_stopped() {
                own.actions.clear();
                stack.put_back(state, hash);
                goes_on = false;
                break;
            }
            self.model.count(&mut own.cache, verdict);
            generated += self.expand(own, &visited, stack, &state, hash);
            if generated > GENERATED_MAX {
                break;
            }
        }
        self.generated.fetch_add(generated, Ordering::Relaxed);
        self.depth.fetch_max(depth as u64, Ordering::Relaxed);
        self.model.flush_counts(&mut own.cache);
        // Growing needs the write lock, so release the table first.
        drop(visited);
        self.visited.grow();
        goes_on
    }

    /// Builds the new successors and returns the number of all successors.
    fn expand(
        &self,
        own: &mut WorkerState<M>,
        visited: &VisitedGuard<'_>,
        stack: &mut WorkStack<M::State>,
        state: &M::State,
        hash: StateHash,
    ) -> u64 {
        let (cache, actions, changes) = (&mut own.cache, &mut own.actions, &mut own.changes);
        let push = |hash: StateHash, change| {
            // `all` is the hash of the whole state.
            let is_known = own.latest.test_and_set(hash.all);
            // Prefetch all slots before the first is needed, since memory is slow.
            if !is_known {
                visited.prefetch(hash.all);
            }
            changes.push((hash, change, is_known));
        };
        self.model.changes(cache, state, hash, actions, push);
        let generated = actions.len();
        for (action, (next, change, is_known)) in actions.drain(..).zip(changes.drain(..)) {
            if !is_known && visited.insert(next.all) {
                let built = self.model.build(cache, state, hash, &action, change);
                debug_assert_eq!(next, self.model.fingerprint(&built), "{state:?} {action:?}");
                stack.push(built, next);
            }
        }
        generated as u64
    }
}

/// One worker's cache and buffers.
struct WorkerState<M: SearchModel> {
    cache: M::Cache,
    /// The actions of one state. `changes` has their effects, and whether each successor is known.
    /// Both are empty between states.
    actions: Vec<M::Action>,
    changes: Vec<(StateHash, M::Change, bool)>,
    /// The fingerprints that this worker has seen recently. They save look-ups in the large shared
    /// table.
    latest: RecentHashes,
}

/// Tells the frontier when a worker ends, even after a panic.
struct LeaveGuard<'a, S>(&'a Frontier<S>);

impl<S> Drop for LeaveGuard<'_, S> {
    fn drop(&mut self) {
        self.0.leave();
    }
}
