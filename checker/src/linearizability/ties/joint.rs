//! Decides whether all keys of a history with equal times have one order together. The checker of
//! linearizability calls this after it has found an order for each key by itself.
//!
//! Linearizability is normally local, so that would be enough. But within one tick of a coarse
//! clock, the times order nothing. There, only the *sessions* order the calls: each process made
//! its calls one after another, also across keys. So two sessions may each write a key and then
//! miss the write of the other, all within one tick. Each key then has an order, but one key needs
//! the first session to be ahead, and the other needs the second.
//!
//! `JointCheck` merges the calls of all keys into one list, keeps only the order that their times
//! and sessions prove, and runs a `SessionSearch` on that. An order that it finds is verified
//! separately.

use std::sync::Arc;

use super::{Ticks, TiedHistory};
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::object::{Call, NEVER, Object};
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::sessions::{JointCalls, NONE, SessionCalls, SessionSearch};
use crate::linearizability::limiter::Limiter;
use crate::linearizability::scheduler::KeyJob;

/// The number of *moves* (decisions of the search) without a longer order after which the search
/// gives up. They take a few seconds.
const MOVES_WITHOUT_GAIN_MAX: u64 = 1 << 21;

/// The number of moves between two checks of the search's progress.
const MOVES_IN_TURN: u64 = 1 << 12;

/// A key whose calls have an order.
pub(super) struct OrderedKey<'a> {
    pub(super) object: &'a Arc<Object>,
    /// The calls, with their events in the order that was guessed for equal times.
    pub(super) calls: Vec<Call>,
    pub(super) order: &'a [u32],
}

/// A search for one order of the calls on all keys.
pub(super) struct JointCheck {
    objects: Vec<Arc<Object>>,
    /// The key of each call, as an index into `objects`.
    keys: Vec<u32>,
    /// The calls with only the order that the history proves: that of their times and their
    /// sessions.
    proved: Arc<SessionCalls>,
    search: SessionSearch,
}

/// Returns whether the keys of these jobs, each of which has an order, have one order together.
/// Returns `None` if that was not decided.
pub(crate) fn have_one_order(
    jobs: &[KeyJob<'_>],
    ties: &TiedHistory<'_>,
    budget: &Budget<'_>,
) -> Option<bool> {
    let (mut keys, mut processes) = (Vec::new(), Vec::new());
    for job in jobs {
        // `NEVER - 1` lies after every event, so these are the calls of the whole history.
        let (calls, operations) = job.key.calls(NEVER - 1);
        processes.push(Vec::from_iter(
            operations.iter().map(|it| ties.recording.process_of(*it)),
        ));
        keys.push(OrderedKey {
            object: &job.key.object,
            calls,
            order: &job.tied_result.order,
        });
    }

    let mut check = JointCheck::new(keys, processes, &ties.ticks);
    // A limiter tracks the states of only one object, so use the first key's.
    let first = &jobs.first()?.key.object;
    budget.with_limiter(first, |limiter| check.run(limiter))
}

impl JointCheck {
    /// Prepares the search. `processes` has, for each key, the process of each call.
    pub(super) fn new(keys: Vec<OrderedKey<'_>>, processes: Vec<Vec<u64>>, ticks: &Ticks) -> Self {
        // Number the calls of all keys together, in order of invocation.
        let mut by_invocation = Vec::new();
        for (key, ordered) in (0_u32..).zip(&keys) {
            let calls = ordered.calls.iter().zip(0_u32..);
            by_invocation
                .extend(calls.map(|(call, index_in_key)| (call.invoked, key, index_in_key)));
        }
        by_invocation.sort_unstable();

        // For each key, the joint number of each of its calls.
        let mut joint_numbers = vec![Vec::new(); keys.len()];
        let (mut guessed, mut sessions) = (Vec::new(), Vec::new());
        for (number, &(_, key, index_in_key)) in (0..).zip(&by_invocation) {
            joint_numbers[key as usize].push(number);
            guessed.push(keys[key as usize].calls[index_in_key as usize]);
            sessions.push(processes[key as usize][index_in_key as usize]);
        }
        // The calls' positions so far rest on a guess for equal times. Remove that guess.
        let proved = Arc::new(ticks.proved_calls(&guessed, &sessions));
        drop((guessed, sessions, processes));

        // Each key's own order becomes its *guide*, which the search follows where it can.
        let mut joint = JointCalls {
            keys: by_invocation.into_iter().map(|(_, key, _)| key).collect(),
            previous_in_guide: vec![NONE; proved.calls.len()],
        };
        for (key, numbers) in keys.iter().zip(joint_numbers) {
            for pair in key.order.windows(2) {
                let (earlier, later) = (numbers[pair[0] as usize], numbers[pair[1] as usize]);
                joint.previous_in_guide[later as usize] = earlier;
            }
        }

        let objects = Vec::from_iter(keys.into_iter().map(|key| Arc::clone(key.object)));
        // Where it has a choice, the search first tries the call that probably ended first.
        let ranks = ticks.likely_positions(&proved);
        JointCheck {
            keys: joint.keys.clone(),
            search: SessionSearch::of_keys(&objects, &proved, ranks, joint),
            objects,
            proved,
        }
    }

    /// Returns whether the keys have one order. Returns `None` if the search stops making progress,
    /// or if its order fails the verification. It also does if the search gives up, because it
    /// cannot handle a step of a user's model with several possible results.
    pub(super) fn run(&mut self, limiter: &mut Limiter<'_>) -> Option<bool> {
        let mut moves_without_gain = 0;
        while moves_without_gain < MOVES_WITHOUT_GAIN_MAX && !self.search.is_given_up {
            let reached = self.search.longest_order_len();
            match self.search.run(MOVES_IN_TURN, limiter) {
                SearchStatus::Explained => return self.is_valid_order().then_some(true),
                SearchStatus::Refuted => return (!self.search.is_given_up).then_some(false),
                SearchStatus::Paused if self.search.longest_order_len() > reached => {
                    moves_without_gain = 0
                }
                SearchStatus::Paused => moves_without_gain += MOVES_IN_TURN,
            }
        }
        None
    }

    /// Verifies the order that was found, independently of the rules of the search.
    fn is_valid_order(&self) -> bool {
        let (order, calls) = (self.search.order(), &self.proved.calls);
        let mut orders = vec![Vec::new(); self.objects.len()];
        for &call in &order {
            orders[self.keys[call as usize] as usize].push(call);
        }

        let mut keys = self.objects.iter().zip(&orders);
        self.proved.keeps_sessions(&order)
            && Call::keeps_times(calls, &order)
            && keys.all(|(object, order)| object.state_after(calls, order).is_some())
    }
}
