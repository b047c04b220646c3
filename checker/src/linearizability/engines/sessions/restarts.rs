//! Gets the search for an order out of a bad start.
//!
//! If values repeat, the calls in one tick of the clock have many orders, and a bad start can take
//! very long to fail. So a search that makes no progress *restarts*: it drops the top frames of its
//! backtracking stack, and shuffles the *ready* calls, which may come next (Gomes, Selman and
//! Kautz, "Boosting Combinatorial Search Through Randomization", 1998).
//!
//! A restart loses no order. Each remaining frame sees that `shuffle` has changed, and tries all
//! its moves again. The search still ends, because it remembers the failed configurations, and
//! waits longer before each restart.

use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

use super::{Frame, SessionSearch};
use crate::linearizability::calls::object::Call;

/// The number of moves without progress before the first restart. Each further restart waits for
/// this many more.
const MOVES_UNTIL_RESTART: u64 = 64;

/// The numbers of calls by which successive restarts go back, in rotation.
const CALLS_BACK: [usize; 4] = [16, 32, 64, 256];

#[derive(Default)]
pub(super) struct Restarts {
    /// The number of restarts since the order last grew well beyond the longest dead end. While
    /// this is 0, the ready calls are not shuffled.
    count: u32,
    /// The number of moves since the last restart or progress.
    idle_moves: u64,
    /// Identifies the current sorting of the ready calls, and seeds its noise. Unlike `count`, this
    /// never goes back.
    pub(super) shuffle: u32,
}

impl Restarts {
    fn is_due(&self) -> bool {
        self.idle_moves > MOVES_UNTIL_RESTART * u64::from(self.count + 1)
    }
}

impl SessionSearch {
    /// Counts a move, and restarts if too many have brought no progress. Stops shuffling once the
    /// order is well past the dead end.
    pub(super) fn restart_if_stuck(&mut self) {
        let dead_end_len = self.deepest.order.len();
        self.restarts.idle_moves += 1;
        if self.placements.len() > dead_end_len {
            self.restarts.idle_moves = 0;
            // Once the order is further past the dead end than the shortest restart goes back, the
            // shuffle has done its work. The caller's ranks are then the best guess again.
            let is_well_past = self.placements.len() > dead_end_len + CALLS_BACK[0];
            if self.restarts.count > 0 && is_well_past {
                self.reshuffle(0);
            }
        } else if self.restarts.is_due() {
            // Drop the frames within `back` calls of the dead end. Always keep the first, because
            // an empty stack means that there is no order.
            let back = CALLS_BACK[self.restarts.count as usize % CALLS_BACK.len()];
            let is_far_enough = |it: &Frame| it.depth as usize + back <= dead_end_len;
            let kept = self.frames.partition_point(is_far_enough);
            self.frames.truncate(kept.max(1));
            self.reshuffle(self.restarts.count + 1);
        }
    }

    /// Sets the number of restarts, and sorts the ready calls by their new ranks. With 0, these are
    /// the caller's ranks.
    fn reshuffle(&mut self, count: u32) {
        self.restarts = Restarts {
            count,
            idle_moves: 0,
            shuffle: self.restarts.shuffle + 1,
        };
        for call in std::mem::take(&mut self.ready) {
            self.add_ready(call);
        }
    }

    /// Returns the sort key of a call. After a restart, noise shuffles the ranks. A rank is usually
    /// a position among the events, so the noise is at most the number of events that the call
    /// spans.
    pub(super) fn rank(&self, call: u32) -> (u64, u32) {
        let Call {
            invoked, completed, ..
        } = self.call(call);
        let mut rank = u64::from(self.ranks[call as usize]);
        if self.restarts.count > 0 {
            let noise = FxBuildHasher.hash_one((self.restarts.shuffle, call));
            rank += noise % u64::from(completed - invoked + 1);
        }
        (rank, call)
    }
}
