//! Looks for a *recovery*: a path without faults to a state that a liveness property demands, such
//! as one with a leader. This search tries only the *calm* paths, on which all messages arrive and
//! all writes complete before each timeout or request.
//!
//! Messages arrive and persists complete in one fixed order, so only the *triggers* (timeouts and
//! requests) branch. Paths with fewer triggers come first. Nearly every state recovers on such a
//! path, at a tiny part of the cost of trying all orders. Finding no calm path proves nothing.

use std::collections::VecDeque;

use rustc_hash::FxHashSet;

use super::{RecoveryCheck, is_request, state_hash};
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

/// The limit on the states of the separate search without clients, which is run *aside* from the
/// main one. The limit is small, since a system may need its clients.
const STATES_ASIDE_MAX: usize = STATES_MAX / 10;

/// The number of steps after which a cluster is treated as at rest, because its messages may
/// circulate forever. An election of nine nodes takes a few hundred.
const STEPS_TO_REST_MAX: usize = 1_000;

/// A breadth-first search of the calm paths from one state.
pub(super) struct CalmSearch<'a> {
    check: &'a RecoveryCheck,
    seen: FxHashSet<u64>,
    /// The hash of each visited state, with the index of its predecessor in this list.
    trail: Vec<(u64, Option<usize>)>,
    /// The states at rest whose timeouts are still to be tried, with their indices in `trail`.
    resting: VecDeque<(AnyCluster, usize)>,
    /// True if clients send requests on these paths.
    has_clients: bool,
    /// The number of states that the search without clients visited.
    states_aside: u64,
}

impl<'a> CalmSearch<'a> {
    pub(super) fn new(check: &'a RecoveryCheck) -> Self {
        CalmSearch {
            check,
            seen: FxHashSet::default(),
            trail: Vec::new(),
            resting: VecDeque::new(),
            has_clients: true,
            states_aside: 0,
        }
    }

    pub(super) fn state_count(&self) -> u64 {
        self.trail.len() as u64 + self.states_aside
    }

    pub(super) fn finds_path(&mut self, start: AnyCluster, is_stopped: &dyn Fn() -> bool) -> bool {
        // Try the cheapest ways first.
        self.come_to_rest(start.clone(), None)
            || self.branch(USUAL_STATES_MAX, is_stopped)
            || self.finds_path_without_clients(start, is_stopped)
            || self.branch(STATES_MAX, is_stopped)
    }

    /// Searches the paths without client requests. A long log takes several heartbeats to catch up.
    /// Before each heartbeat, every client could ask every node, which multiplies the paths and
    /// only makes the log longer.
    fn finds_path_without_clients(
        &mut self,
        start: AnyCluster,
        is_stopped: &dyn Fn() -> bool,
    ) -> bool {
        // Skip this if all paths were tried already, or if no client can send a request anyway.
        if self.resting.is_empty() || !self.triggers(&start).iter().any(is_request) {
            return false;
        }

        let mut aside = CalmSearch {
            has_clients: false,
            ..CalmSearch::new(self.check)
        };
        let has_path =
            aside.come_to_rest(start, None) || aside.branch(STATES_ASIDE_MAX, is_stopped);
        self.states_aside = aside.state_count();
        has_path
    }

    /// Tries the triggers of the states at rest. Returns whether one leads to a recovery.
    fn branch(&mut self, states_max: usize, is_stopped: &dyn Fn() -> bool) -> bool {
        let model = &self.check.model;
        while self.trail.len() <= states_max
            && !is_stopped()
            && let Some((state, place)) = self.resting.pop_front()
        {
            for action in self.triggers(&state) {
                if self.come_to_rest(model.successor(&state, &action), Some(place)) {
                    return true;
                }
            }

            // A lease may need a long wait, and a deadline a short one. Clocks tick in turn, so the
            // short wait is one tick for each node.
            let granted = model.settings.bounds.get(Limit::Ticks);
            for ticks in [granted, granted.min(state.size() as u8)] {
                if ticks > 0 && self.come_to_rest(self.after_ticks(&state, ticks), Some(place)) {
                    return true;
                }
            }
        }
        false
    }

    /// Takes the steps that need no trigger. Returns whether they lead to a recovery.
    fn come_to_rest(&mut self, mut state: AnyCluster, mut before: Option<usize>) -> bool {
        let RecoveryCheck { model, known, .. } = self.check;
        for steps in 1.. {
            // Refill the budgets, because a recovery may take any number of granted events. The
            // state then has the same hash as the start of a query from it, so the two share their
            // results.
            state.reset_budget(&model.settings.bounds);
            let hash = state_hash(&state);
            if state.broken.is_some() || !self.seen.insert(hash) {
                break;
            }

            let place = self.trail.len();
            self.trail.push((hash, before));
            // A state that is known to recover is as good as the target.
            if known.get(hash) == Some(true) || self.check.is_target(&state) {
                self.record_path(place);
                return true;
            }

            match next_step(model, &state) {
                Some(step) if steps < STEPS_TO_REST_MAX => {
                    state = model.successor(&state, &model.action(&state, step));
                    before = Some(place);
                }
                _ => {
                    self.resting.push_back((state, place));
                    break;
                }
            }
        }
        false
    }

    /// Marks every state on the path to `end` as able to recover.
    fn record_path(&self, end: usize) {
        let mut place = Some(end);
        while let Some((hash, before)) = place.map(|place| self.trail[place]) {
            self.check.known.insert(hash, true);
            place = before;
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

/// Returns the first pending persist, delivery or session report. Returns `None` while a node has a
/// free choice to make, because a choice branches like a timeout.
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
    let mut deliverable = state.network.deliverable();
    if let Some((slot, envelope)) = deliverable.find(|(_, it)| !it.is_repeated_request) {
        return Some(ModelStep::Deliver {
            slot,
            to: envelope.to,
            copy: false,
        });
    }
    // Only a network with sessions has link events to report.
    if state.network.is_bag() {
        return None;
    }

    let mut events = state.network.link_events();
    let (node, peer, up) = events.find(|(node, peer, up)| state.may_notify(*node, *peer, *up))?;
    Some(ModelStep::Tell { node, peer, up })
}

/// The state after all steps that need no trigger. Each free choice takes its first case.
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
