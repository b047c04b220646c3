//! Records how far the search for an order has got, so that a counterexample can show the longest
//! partial orders.
//!
//! To copy the path of the search at every completion would take quadratic time. So paths are kept
//! only at one *watched* completion, where the caller expects the search to get stuck. If it gets
//! stuck elsewhere, the caller runs it again, and watches that completion.

use crate::linearizability::calls::object::StateId;
use crate::linearizability::engines::moves::Move;

/// The number of states that are kept to explain a refutation.
const STATES_SHOWN: usize = 8;

/// The furthest point that any partial order has reached.
#[derive(Clone, Debug)]
pub(crate) struct DeepestPoint {
    /// The completion that no order has explained so far. Like `watch`, this is a position among
    /// all invocations and completions.
    pub(crate) moment: u32,
    /// The possible states at that completion. For the watched completion, each has the longest
    /// sequence of moves that reaches it.
    pub(crate) states: Vec<(StateId, Vec<Move>)>,
    watch: Option<u32>,
}

impl DeepestPoint {
    pub(super) fn new(watch: Option<u32>) -> Self {
        DeepestPoint {
            moment: 0,
            states: Vec::new(),
            watch,
        }
    }

    pub(super) fn is_watched(&self, moment: u32) -> bool {
        self.watch == Some(moment)
    }

    /// Records that `path` reaches the completion `at` in `state`, unless an earlier path has got
    /// further.
    pub(super) fn record(&mut self, at: u32, state: StateId, path: &[Move]) {
        if at < self.moment {
            return;
        }
        if at > self.moment {
            self.moment = at;
            self.states.clear();
        }

        let Some(index) = self.find_or_add(state) else {
            return;
        };
        let is_watched = self.is_watched(at);
        let (_, longest_path) = &mut self.states[index];
        if is_watched && path.len() > longest_path.len() {
            path.clone_into(longest_path);
        }
    }

    /// Returns the index of `state` in `states`, or `None` if it is new and the list is full.
    fn find_or_add(&mut self, state: StateId) -> Option<usize> {
        let known = self.states.iter().position(|(known, _)| *known == state);
        if known.is_none() && self.states.len() < STATES_SHOWN {
            self.states.push((state, Vec::new()));
            return Some(self.states.len() - 1);
        }
        known
    }
}
