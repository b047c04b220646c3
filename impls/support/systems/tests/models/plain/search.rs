//! The plain cluster as a model that stateright searches.

use std::collections::HashSet;
use std::sync::Mutex;

use stateright::{Checker, Model, Property};
use tribunal_machine::Machine;
use tribunal_search::ModelSystem;

use super::clients::is_linearizable;
use super::{PlainCluster, State, Step, Taken};

/// The properties of a system, besides that of its object.
pub trait Properties<M: Machine>: Send + Sync + 'static {
    fn hold_in(&self, state: &State<M>) -> bool;

    /// Checks a start, or a handler that changes a state machine, in a step that begins in this
    /// state.
    fn allow(&self, state: &State<M>, before: Option<&M>, after: &M) -> bool;

    /// Returns whether the cluster may stay in this state forever.
    fn may_end(&self, state: &State<M>) -> bool;
}

pub enum Found<M: Machine> {
    Violation,
    /// All states of a valid cluster.
    States(HashSet<State<M>>),
    TooManyStates,
}

struct Search<S: ModelSystem, P> {
    cluster: PlainCluster<S>,
    properties: P,
    states_max: usize,
    seen: Mutex<HashSet<State<S::Machine>>>,
}

pub fn search<S: ModelSystem>(
    cluster: PlainCluster<S>,
    properties: impl Properties<S::Machine>,
    states_max: usize,
) -> Found<S::Machine> {
    let search = Search {
        cluster,
        properties,
        states_max,
        seen: Mutex::default(),
    };
    let checker = search.checker().spawn_bfs().join();
    let seen = std::mem::take(&mut *checker.model().seen.lock().unwrap());
    if !checker.discoveries().is_empty() {
        return Found::Violation;
    }
    if seen.len() > states_max {
        return Found::TooManyStates;
    }
    Found::States(seen)
}

impl<S: ModelSystem<Machine = M>, M: Machine, P: Properties<M>> Model for Search<S, P> {
    /// A state, and whether the step to it was allowed.
    type State = (State<M>, bool);
    /// A step, and the index of its outcome.
    type Action = (Step<M>, usize);

    fn init_states(&self) -> Vec<Self::State> {
        let judged = |start: Taken<M>| {
            let is_allowed = self.are_allowed(&start.state, &start.changes);
            (start.state, is_allowed)
        };
        self.cluster.starts().into_iter().map(judged).collect()
    }

    fn actions(&self, (state, _): &Self::State, actions: &mut Vec<Self::Action>) {
        if self.seen.lock().unwrap().len() > self.states_max {
            return;
        }
        for step in self.cluster.steps(state) {
            let outcomes = match M::MAY_CHOOSE {
                true => self.cluster.take_within_bounds(state, &step).len(),
                false => 1,
            };
            actions.extend((0..outcomes).map(|outcome| (step.clone(), outcome)));
        }
    }

    fn next_state(&self, (state, _): &Self::State, action: Self::Action) -> Option<Self::State> {
        let (step, outcome) = action;
        let outcomes = self.cluster.take_within_bounds(state, &step);
        let taken = outcomes.into_iter().nth(outcome)?;
        let is_allowed = self.are_allowed(state, &taken.changes);
        Some((taken.state, is_allowed))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("valid", Self::is_valid)]
    }
}

impl<S: ModelSystem<Machine = M>, M: Machine, P: Properties<M>> Search<S, P> {
    fn are_allowed(&self, state: &State<M>, changes: &[(Option<M>, M)]) -> bool {
        let mut changes = changes.iter();
        changes.all(|(before, after)| self.properties.allow(state, before.as_ref(), after))
    }

    fn is_valid(&self, (state, is_allowed): &(State<M>, bool)) -> bool {
        let is_valid = *is_allowed
            && self.properties.hold_in(state)
            && is_linearizable(&self.cluster.system, &state.clients)
            && (self.properties.may_end(state) || self.cluster.can_go_on(state));

        let mut seen = self.seen.lock().unwrap();
        if is_valid {
            seen.insert(state.clone());
        } else {
            // stateright repeats the steps to build its counterexample, so they must not be cut
            // off.
            seen.clear();
        }
        is_valid
    }
}
