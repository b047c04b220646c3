//! Lets `tribunal check` and `tribunal explore` work on a *plain* model: one with only states and
//! actions, and no nodes, network or disks. Examples are a TLA+ module and a user's
//! `stateright::Model`.
//!
//! Such a model implements `StateSpace`. `PlainSearch` wraps it, and implements one trait for each
//! of its users:
//!
//! | trait | user |
//! |---|---|
//! | `ExploredState` | `tribunal explore`, in which a user takes steps by hand |
//! | `stateright::Model` | stateright's breadth-first search, which shortens a counterexample |
//! | `SearchModel` | the main, depth-first search, by stateright or by Tribunal's own engine |

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use stateright::Property;

use crate::checking::judge::NO_PANIC;
use crate::checking::search::{SearchModel, StateVerdict};
use crate::definition::bounds::Bounds;
use crate::definition::system::{Judgement, Violation};
use crate::engine::StateHash;
use crate::explorer::{
    ExploredState, ExploredStep, PathSearch, SearchControl, StateView, shortest_path,
};
use crate::results::coverage::{ActionKind, LocalCounts, SearchStats};
use crate::results::report::PathStep;
use crate::state::shared::content_hash;

/// The name and the description of an invariant or a goal.
pub(super) type NamedCheck = (&'static str, &'static str);

/// States and actions, with their invariants and goals.
pub(super) trait StateSpace: Clone + Send + Sync + 'static {
    type State: Clone + Eq + Hash + Debug + Send + Sync + 'static;
    type Action: Clone + Eq + Debug + Send + Sync + 'static;

    fn initial(&self) -> Self::State;

    /// Appends the actions that are enabled in a state.
    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>);

    fn next(&self, state: &Self::State, action: &Self::Action) -> Self::State;

    /// The category under which the report counts an action.
    fn kind(action: &Self::Action) -> ActionKind;

    /// Describes a state as lines. Paths show the lines that change.
    fn describe(&self, state: &Self::State) -> Vec<String>;

    fn describe_action(&self, before: &Self::State, action: &Self::Action) -> String;

    fn invariants(&self) -> Vec<NamedCheck>;

    /// Checks the invariant with this index in `invariants`.
    fn judge(&self, invariant: usize, state: &Self::State) -> Judgement;

    fn goals(&self) -> Vec<NamedCheck>;

    /// Checks the goal with this index in `goals`.
    fn is_reached(&self, goal: usize, state: &Self::State) -> bool;

    /// The limit on the actions of a path, if the model has such a bound.
    fn actions_max(&self) -> Option<usize> {
        None
    }

    /// Describes the behaviour that even a complete search does not cover.
    fn unsearched(&self) -> Option<&'static str> {
        None
    }
}

/// A `StateSpace` with the options and the counters of one search.
#[derive(Clone)]
pub(super) struct PlainSearch<P: StateSpace> {
    pub(super) model: P,
    invariants: Arc<[NamedCheck]>,
    pub(super) goals: Arc<[NamedCheck]>,
    /// The only invariant to check; `None` means all.
    pub(super) only: Option<&'static str>,
    /// The salt for fingerprints. States whose fingerprints collide do not collide with another
    /// salt.
    salt: u64,
    stats: Arc<SearchStats>,
}

/// A state with the search's salt, so that the salt affects its hash.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct SaltedState<T> {
    salt: u64,
    state: T,
}

impl<T: Debug> Debug for SaltedState<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.state.fmt(f)
    }
}

impl<P: StateSpace> PlainSearch<P> {
    pub(super) fn new(model: P, only: Option<&'static str>, salt: u64) -> Self {
        PlainSearch {
            invariants: model.invariants().into(),
            goals: model.goals().into(),
            model,
            only,
            salt,
            stats: Arc::default(),
        }
    }

    /// Returns a copy with new counters.
    pub(super) fn fresh_copy(&self) -> Self {
        PlainSearch {
            stats: Arc::default(),
            ..self.clone()
        }
    }

    /// The invariants that are checked, each with its index. The invariant "No Panic" is among them
    /// even with `only`, because a panic cuts a search short.
    pub(super) fn judged_properties(&self) -> impl Iterator<Item = (usize, NamedCheck)> {
        let all = self.invariants.iter().copied().enumerate();
        all.filter(|(_, (name, _))| *name == NO_PANIC || self.only.is_none_or(|only| only == *name))
    }

    fn first_violation(&self, state: &P::State) -> Option<Violation> {
        self.judged_properties().find_map(|(index, (name, _))| {
            let why = self.model.judge(index, state).err()?;
            Some(Violation::new(name, why))
        })
    }

    /// The indices of the goals that a state reaches.
    fn reached_goals(&self, state: &P::State) -> impl Iterator<Item = usize> {
        (0..self.goals.len()).filter(|goal| self.model.is_reached(*goal, state))
    }

    /// Evaluates and counts a state, as the single property that stateright gets. Returns whether
    /// the state is valid.
    fn judge_and_count(&self, state: &P::State) -> bool {
        // The search is ending anyway. `false` would report a violation.
        if self.stats.is_stopped() {
            return true;
        }
        let verdict = self.evaluate(state);
        self.stats.count_state(verdict.goals);
        verdict.is_valid
    }

    fn evaluate(&self, state: &P::State) -> StateVerdict {
        let reached = self.reached_goals(state);
        StateVerdict {
            is_valid: self.first_violation(state).is_none(),
            // One bit for each goal.
            goals: reached.fold(0, |bits, index| bits | 1 << index),
            // This field is about liveness properties, which a plain model does not have.
            queries: 0,
        }
    }

    fn successor(&self, from: &SaltedState<P::State>, action: &P::Action) -> SaltedState<P::State> {
        let (salt, state) = (from.salt, self.model.next(&from.state, action));
        SaltedState { salt, state }
    }

    /// Replays actions from the start. Returns `None` unless they are all enabled and end in a
    /// violation.
    pub(super) fn replay(&self, actions: &[P::Action]) -> Option<(Violation, Vec<PathStep>)> {
        let mut state = self.model.initial();
        let mut path = Vec::with_capacity(actions.len());
        for action in actions {
            if !self.enabled(&state).contains(action) {
                return None;
            }
            let next = self.model.next(&state, action);
            let before = std::mem::replace(&mut state, next);
            path.push(PathStep {
                number: path.len() + 1,
                ..self.path_step(&before, action, &state)
            });
        }
        Some((self.first_violation(&state)?, path))
    }

    fn path_step(&self, before: &P::State, action: &P::Action, after: &P::State) -> PathStep {
        let earlier = self.model.describe(before);
        let lines = self.model.describe(after).into_iter().enumerate();
        let changed = lines.filter(|(place, now)| earlier.get(*place) != Some(now));
        PathStep {
            action: self.model.describe_action(before, action),
            changes: changed.map(|(_, now)| now).collect(),
            ..PathStep::default()
        }
    }

    fn enabled(&self, state: &P::State) -> Vec<P::Action> {
        let mut enabled = Vec::new();
        self.model.actions(state, &mut enabled);
        enabled
    }
}

// A state in `explore` is the pair of the search and one of its states.
impl<P: StateSpace> ExploredState for (PlainSearch<P>, P::State) {
    fn actions(&self) -> Vec<String> {
        let (plain, state) = self;
        let describe = |action| plain.model.describe_action(state, action);
        plain.enabled(state).iter().map(describe).collect()
    }

    fn take(&self, index: usize) -> Option<(ExploredStep, Arc<dyn ExploredState>)> {
        let (plain, before) = self;
        let action = plain.enabled(before).into_iter().nth(index)?;
        let after = plain.model.next(before, &action);
        let described = plain.path_step(before, &action, &after);
        let step = ExploredStep {
            action: described.action,
            changes: described.changes,
            broken: Vec::from_iter(plain.first_violation(&after)),
            ..ExploredStep::default()
        };
        Some((step, Arc::new((plain.clone(), after))))
    }

    /// There are no nodes, so `explore` shows the lines of the state's description in their place.
    fn nodes(&self) -> Vec<String> {
        let (plain, state) = self;
        plain.model.describe(state)
    }

    fn describe(&self) -> StateView {
        let (plain, state) = self;
        let reached = plain.reached_goals(state);
        StateView {
            reached: reached.map(|goal| plain.goals[goal].0).collect(),
            broken: Vec::from_iter(plain.first_violation(state)),
            ..StateView::default()
        }
    }

    /// Finds a shortest path to `target`, which names a goal to reach or an invariant to violate.
    fn search(&self, target: &'static str, _: &Bounds, control: &SearchControl) -> PathSearch {
        let (mut plain, state) = self.clone();
        // Check no other invariant than `target`. If that is a goal, no invariant has its name. In
        // both cases, a panic ends the path too.
        plain.only = Some(target);
        let is_target = |it: &SaltedState<_>| {
            let mut reached = plain.reached_goals(&it.state);
            plain.first_violation(&it.state).is_some()
                || reached.any(|goal| plain.goals[goal].0 == target)
        };
        let start = SaltedState { salt: 0, state };
        shortest_path(
            &plain,
            &start,
            control,
            is_target,
            |before, action, after| plain.path_step(&before.state, action, &after.state),
        )
    }
}

impl<P: StateSpace> stateright::Model for PlainSearch<P> {
    type State = SaltedState<P::State>;
    type Action = P::Action;

    fn init_states(&self) -> Vec<Self::State> {
        let (salt, state) = (self.salt, self.model.initial());
        vec![SaltedState { salt, state }]
    }

    fn actions(&self, salted: &Self::State, actions: &mut Vec<P::Action>) {
        // Offering no actions is how a search is stopped.
        if !self.stats.is_stopped() {
            self.model.actions(&salted.state, actions);
        }
    }

    fn next_state(&self, salted: &Self::State, action: P::Action) -> Option<Self::State> {
        self.stats.count_action(P::kind(&action));
        Some(self.successor(salted, &action))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let judge_and_count =
            |plain: &Self, salted: &Self::State| plain.judge_and_count(&salted.state);
        vec![Property::always("every property holds", judge_and_count)]
    }
}

// `SearchModel` lets a cluster compute the fingerprint of a successor (`changes`) before it builds
// that successor (`build`). A plain state is so small that this would gain nothing. So `changes`
// builds the whole successor, and `build` only passes it on.
impl<P: StateSpace> SearchModel for PlainSearch<P> {
    type Step = P::Action;
    type Change = SaltedState<P::State>;
    /// A thread keeps only its counts.
    type Cache = LocalCounts;
    /// A checkpoint needs nothing besides the states and the counts.
    type Facts = ();

    fn stats(&self) -> &Arc<SearchStats> {
        &self.stats
    }

    fn replay_step(_: &Self::State, action: &P::Action) -> P::Action {
        action.clone()
    }

    fn fingerprint(&self, salted: &Self::State) -> StateHash {
        let all = content_hash(salted.salt, &salted.state);
        // `core` is the hash without the parts that only a cluster has, such as its network.
        StateHash { core: all, all }
    }

    fn judge(&self, _: &mut LocalCounts, salted: &Self::State, _: StateHash) -> StateVerdict {
        self.evaluate(&salted.state)
    }

    fn count(&self, counts: &mut LocalCounts, verdict: StateVerdict) {
        counts.count_state(verdict.goals);
    }

    fn changes(
        &self,
        counts: &mut LocalCounts,
        salted: &Self::State,
        _: StateHash,
        actions: &[P::Action],
        mut each: impl FnMut(StateHash, Self::State),
    ) {
        for action in actions {
            counts.actions[P::kind(action) as usize] += 1;
            let next = self.successor(salted, action);
            each(self.fingerprint(&next), next);
        }
    }

    fn build(
        &self,
        _: &mut LocalCounts,
        _: &Self::State,
        _: StateHash,
        _: &P::Action,
        next: Self::State,
    ) -> Self::State {
        next
    }

    fn flush_counts(&self, counts: &mut LocalCounts) {
        self.stats.add(&std::mem::take(counts));
    }

    fn saved_facts(&self) {}

    fn resume(&self, (): ()) {}
}
