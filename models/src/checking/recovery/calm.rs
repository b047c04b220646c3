//! Looks quickly for a *recovery*: a path without faults to a state that a liveness property
//! demands, such as one with a leader. A check needs one from every state that it visits.
//!
//! This search tries only the *calm* paths. On them, the cluster *comes to rest* before each
//! timeout or request: all disk writes complete, and all messages arrive, in one fixed order. So
//! only the *triggers* branch, which are mainly the timeouts and the requests:
//!
//! ```text
//! start ... at rest --+-- n1's heartbeat timeout ... at rest --+-- ...
//!                     +-- n2's election timeout ... n2 leads
//! ```
//!
//! Paths with fewer triggers come first. Nearly every state recovers on such a path, at a tiny part
//! of the cost of trying all orders. Finding no calm path proves nothing.
//!
//! All searches for one property share `RecoveryCheck::known`, which says for the hash of a state
//! whether it can recover.

use std::collections::VecDeque;

use rustc_hash::FxHashSet;

use super::paths::is_request;
use super::{RecoveryCheck, state_hash};
use crate::definition::bounds::Limit;
use crate::results::coverage::ActionKind;
use crate::state::cluster::AnyCluster;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// The limit on the states of one search. Nine nodes with pre-votes need a few thousand for an
/// election.
const STATES_MAX: usize = 30_000;

/// The number of states within which nearly all searches end.
const USUAL_STATES_MAX: usize = 300;

/// The limit on the states of the separate search without clients. It is small, since a system may
/// need its clients to recover.
const STATES_WITHOUT_CLIENTS_MAX: usize = STATES_MAX / 10;

/// The number of steps after which a cluster is treated as at rest, because its messages may
/// circulate forever. An election of nine nodes takes a few hundred.
const STEPS_TO_REST_MAX: usize = 1_000;

/// A breadth-first search of the calm paths from one state.
pub(super) struct CalmSearch<'a> {
    /// The property, with the model and the bounds for its paths.
    check: &'a RecoveryCheck,
    /// The hashes of the visited states.
    seen: FxHashSet<u64>,
    /// The hash of each visited state, with the index of its predecessor in this list.
    trail: Vec<(u64, Option<usize>)>,
    /// The states at rest whose triggers are still to be tried, with their indices in `trail`.
    resting: VecDeque<(AnyCluster, usize)>,
    /// True if clients send requests on these paths.
    has_clients: bool,
    /// The states that `finds_path_without_clients` has visited, for the statistics.
    states_without_clients: u64,
}

impl<'a> CalmSearch<'a> {
    pub(super) fn new(check: &'a RecoveryCheck) -> Self {
        CalmSearch {
            check,
            seen: FxHashSet::default(),
            trail: Vec::new(),
            resting: VecDeque::new(),
            has_clients: true,
            states_without_clients: 0,
        }
    }

    pub(super) fn state_count(&self) -> u64 {
        self.trail.len() as u64 + self.states_without_clients
    }

    pub(super) fn finds_path(&mut self, start: AnyCluster, is_stopped: &dyn Fn() -> bool) -> bool {
        // Try the cheapest ways first. The second `branch` continues where the first one stopped.
        self.come_to_rest(start.clone(), None)
            || self.branch(USUAL_STATES_MAX, is_stopped)
            || self.finds_path_without_clients(start, is_stopped)
            || self.branch(STATES_MAX, is_stopped)
    }

    /// Searches only the paths without client requests, which can go much deeper.
    ///
    /// Say that a follower needs several heartbeats to catch up with a long log. Before each of
    /// them, every client could ask every node. That multiplies the paths, and only makes the log
    /// longer.
    fn finds_path_without_clients(
        &mut self,
        start: AnyCluster,
        is_stopped: &dyn Fn() -> bool,
    ) -> bool {
        // Skip this if all paths were tried already, or if no client can send a request anyway.
        if self.resting.is_empty() || !self.triggers(&start).iter().any(is_request) {
            return false;
        }

        let mut without_clients = CalmSearch {
            has_clients: false,
            ..CalmSearch::new(self.check)
        };
        let has_path = without_clients.come_to_rest(start, None)
            || without_clients.branch(STATES_WITHOUT_CLIENTS_MAX, is_stopped);
        self.states_without_clients = without_clients.state_count();
        has_path
    }

    /// Tries the triggers of the states at rest. Returns whether one leads to a recovery.
    fn branch(&mut self, states_max: usize, is_stopped: &dyn Fn() -> bool) -> bool {
        let model = &self.check.model;
        while self.trail.len() <= states_max
            && !is_stopped()
            && let Some((state, index)) = self.resting.pop_front()
        {
            for action in self.triggers(&state) {
                if self.come_to_rest(model.successor(&state, &action), Some(index)) {
                    return true;
                }
            }

            // The passing of time is a trigger too, and is tried in two amounts. The long wait has
            // all ticks that the property allows, because a node may have to outwait a lease. But a
            // node may also have to act before a deadline, which the long wait would pass. So the
            // short wait has at most one tick for each node.
            let long_wait = model.settings.bounds.get(Limit::Ticks);
            let short_wait = long_wait.min(state.size() as u8);
            for ticks in [long_wait, short_wait] {
                if ticks > 0 && self.come_to_rest(self.after_ticks(&state, ticks), Some(index)) {
                    return true;
                }
            }
        }
        false
    }

    /// Takes the steps that need no trigger. Returns whether they lead to a recovery. `previous` is
    /// the index of the previous state in `trail`.
    fn come_to_rest(&mut self, mut state: AnyCluster, mut previous: Option<usize>) -> bool {
        let RecoveryCheck { model, known, .. } = self.check;
        for steps in 1.. {
            // A state includes its budget: the number of timeouts and other events that are left.
            // Refill it, because a calm path may repeat any event that the property allows. This
            // also gives the state the same hash on every path, so that `known` finds it.
            state.reset_budget(&model.settings.bounds);
            let hash = state_hash(&state);
            if state.broken.is_some() || !self.seen.insert(hash) {
                break;
            }

            let index = self.trail.len();
            self.trail.push((hash, previous));
            // A state that is known to recover is as good as the target.
            if known.get(hash) == Some(true) || self.check.is_target(&state) {
                self.record_path(index);
                return true;
            }

            match next_step(model, &state) {
                Some(step) if steps < STEPS_TO_REST_MAX => {
                    state = model.successor(&state, &model.action(&state, step));
                    previous = Some(index);
                }
                _ => {
                    self.resting.push_back((state, index));
                    break;
                }
            }
        }
        false
    }

    /// Marks every state on the path to `end` as able to recover.
    fn record_path(&self, end: usize) {
        let mut index = Some(end);
        while let Some((hash, previous)) = index.map(|index| self.trail[index]) {
            self.check.known.insert(hash, true);
            index = previous;
        }
    }

    /// Lists the enabled timeouts and requests. Heartbeats come before elections, which lead to
    /// many new states.
    fn triggers(&self, state: &AnyCluster) -> Vec<Action> {
        let mut actions = self.check.steps(state);
        // `branch` handles ticks in batches.
        actions.retain(|action| action.kind() != ActionKind::Tick);
        actions.retain(|action| self.has_clients || !is_request(action));
        actions.sort_by_key(|action| match action.step.spent_limit() {
            Some(Limit::Timers) => 0,
            Some(Limit::Elections) => 1,
            _ => 2,
        });
        actions
    }

    /// Lets the clocks tick in turn, as far as they may.
    fn after_ticks(&self, state: &AnyCluster, ticks: u8) -> AnyCluster {
        let model = &self.check.model;
        let running: Vec<_> = state.running().collect();
        let mut state = state.clone();
        for &node in running.iter().cycle().take(ticks.into()) {
            if model.may_tick(&state, node) {
                state = model.successor(&state, &model.action(&state, ModelStep::Tick { node }));
            }
        }
        state
    }
}

/// Returns the next step that needs no trigger, in this order:
///
/// 1. a node's pending disk writes complete (`Persist`);
/// 2. a message arrives (`Deliver`);
/// 3. a node learns that a connection is up or down (`Tell`).
///
/// Returns `None` if the cluster is at rest. Also returns `None` while a handler waits for a
/// nondeterministic choice, because its cases branch like triggers.
fn next_step(model: &AnyModel, state: &AnyCluster) -> Option<ModelStep> {
    if model.undecided_node(state).is_some() {
        return None;
    }
    for node in state.running() {
        let count = state.node(node).outstanding;
        if count > 0 {
            return Some(ModelStep::Persist { node, count });
        }
    }
    // Skip the messages that stand for a duplicate of a client's request, since that is a fault.
    let mut deliverable = state.network.deliverable();
    if let Some((slot, envelope)) = deliverable.find(|(_, it)| !it.is_repeated_request) {
        return Some(ModelStep::Deliver {
            slot,
            to: envelope.to,
            copy: false,
        });
    }
    // A *bag* of unordered messages has no connections.
    if state.network.is_bag() {
        return None;
    }

    let mut events = state.network.link_events();
    let (node, peer, up) = events.find(|(node, peer, up)| state.may_notify(*node, *peer, *up))?;
    Some(ModelStep::Tell { node, peer, up })
}

/// The state after all steps that need no trigger. Each nondeterministic choice takes its first
/// case.
pub(super) fn at_rest(model: &AnyModel, mut state: AnyCluster) -> AnyCluster {
    for _ in 0..STEPS_TO_REST_MAX {
        let choice = (model.undecided_node(&state)).map(|node| ModelStep::Choose { node, case: 0 });
        let Some(step) = choice.or_else(|| next_step(model, &state)) else {
            break;
        };
        state = model.successor(&state, &model.action(&state, step));
    }
    state
}
