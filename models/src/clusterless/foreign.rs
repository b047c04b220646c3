//! Lets `tribunal check` search any `stateright::Model` that a user has written. Such a *foreign*
//! model has no nodes or network that Tribunal knows of. So it becomes a `StateSpace`, which has
//! only one initial state, actions, invariants and goals:
//!
//! | in stateright | here |
//! |---|---|
//! | several initial states | a first step that picks one |
//! | `within_boundary`, an action without a successor | no action |
//! | `always`, `sometimes` | an invariant, a goal |
//! | `eventually` | an invariant: a state without actions must have had the condition true on its path |
//! | a panic | a state that violates *No Panic* |
//!
//! For `eventually`, each state remembers which of these conditions its path has not met yet. That
//! is part of the state, so two paths to one state of the model may give two states here.
//!
//! Stateright asks little of states and actions, not even `Clone` or `Eq`. So an action is
//! represented by its index and its successor, and states are compared by their hashes, as in
//! stateright.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use stateright::{Expectation, Model, Property};

use super::search::{NamedCheck, StateSpace};
use super::system::{ClusterlessSystem, DEPTH};
use crate::checking::judge::BUILT_IN;
use crate::checking::panics::{catch_panic, try_format};
use crate::definition::bounds::Setting;
use crate::definition::system::Judgement;
use crate::registry::System;
use crate::results::coverage::ActionKind;
use crate::results::growth::{debug_fields, debug_items};
use crate::state::shared::content_hash;

/// Wraps a stateright model as a system. `build` makes the model for a number of nodes. Without a
/// default for `nodes`, the model has a fixed size. A `depth` of 0 means no bound.
pub fn foreign<M>(
    name: &'static str,
    nodes: Option<u8>,
    depth: u8,
    build: fn(usize) -> M,
) -> Box<dyn System>
where
    M: Model<State: Hash + Debug + Send + Sync, Action: Debug> + Send + Sync + 'static,
{
    let about = "the most steps of a path; 0 for no bound";
    let settings: &[Setting] = vec![Setting::new(DEPTH, about, depth)].leak();
    Box::new(ClusterlessSystem {
        name,
        about: "a model that was written for stateright",
        nodes: nodes.unwrap_or(1),
        has_nodes: nodes.is_some(),
        settings,
        bugs: &[],
        build: Box::new(move |bounds, _| {
            let depth = bounds.setting(settings, DEPTH);
            ForeignSpace(Arc::new(ForeignModel::new(
                build(bounds.nodes.into()),
                depth,
            )))
        }),
    })
}

/// The `StateSpace` of a model. The `Arc` lets it be cloned, although the model may not be `Clone`.
struct ForeignSpace<M: Model>(Arc<ForeignModel<M>>);

/// A stateright model, with its properties split into invariants and goals.
struct ForeignModel<M: Model> {
    model: M,
    /// The `always` and `eventually` properties.
    invariants: Vec<Property<M>>,
    goals: Vec<Property<M>>,
    /// The initial states.
    starts: Vec<ForeignState<M::State>>,
    /// The most steps of a path, or 0 for no bound.
    depth: u8,
}

enum ForeignState<S> {
    /// An artificial start that leads to each of several initial states.
    Root,
    /// A state within the model's boundary.
    Within(Arc<Judged<S>>),
    /// The model's code has panicked with this message.
    Panicked(Arc<str>),
}

/// A state of the model, with the results of its properties. The results are computed at once, so
/// that a panic in a property becomes a state too.
struct Judged<S> {
    state: S,
    /// A bit for each invariant. For `always`, it is set if the condition is false in this state.
    /// For `eventually`, it is set if the condition was false in every state of the path so far.
    unmet: u64,
    /// A bit set of the goals that the state reaches.
    reached: u64,
}

struct ForeignAction<S> {
    /// The index among the model's actions, or among the initial states. `usize::MAX` if the model
    /// panicked while it listed its actions.
    number: usize,
    successor: ForeignState<S>,
}

impl<M: Model<State: Hash>> ForeignModel<M> {
    fn new(model: M, depth: u8) -> Self {
        let is_goal = |it: &Property<M>| it.expectation == Expectation::Sometimes;
        let (goals, invariants): (Vec<_>, Vec<_>) =
            model.properties().into_iter().partition(is_goal);
        let most = u64::BITS as usize;
        assert!(
            invariants.len().max(goals.len()) <= most,
            "a model has at most {most} properties"
        );

        let mut initial = model.init_states();
        initial.retain(|state| model.within_boundary(state));
        assert!(!initial.is_empty(), "the model has no initial state");

        let mut foreign = ForeignModel {
            model,
            invariants,
            goals,
            starts: Vec::new(),
            depth,
        };
        // No `eventually` property has been met before the start.
        let starts = initial.into_iter().map(|it| foreign.judged(it, u64::MAX));
        foreign.starts = starts.collect();
        foreign
    }

    /// Evaluates all properties in a state. `unmet_before` is the `unmet` set of the previous
    /// state.
    fn judged(&self, state: M::State, unmet_before: u64) -> ForeignState<M::State> {
        let holds = |property: &Property<M>| (property.condition)(&self.model, &state);
        let mut unmet = 0;
        for (index, property) in self.invariants.iter().enumerate() {
            // An `eventually` property that was true once stays met.
            let was_met = unmet_before >> index & 1 == 0;
            let is_settled = property.expectation == Expectation::Eventually && was_met;
            unmet |= u64::from(!is_settled && !holds(property)) << index;
        }
        let goals = self.goals.iter().enumerate();
        let reached = goals.fold(0, |set, (index, it)| set | u64::from(holds(it)) << index);

        ForeignState::Within(Arc::new(Judged {
            state,
            unmet,
            reached,
        }))
    }

    fn add_actions(&self, from: &Judged<M::State>, actions: &mut Vec<ForeignAction<M::State>>) {
        let mut of_model = Vec::new();
        // If listing the actions panics, offer one artificial action that leads to the panic.
        if let Err(panic) = catch_panic(|| self.model.actions(&from.state, &mut of_model)) {
            let (number, successor) = (usize::MAX, ForeignState::Panicked(panic.into()));
            return actions.push(ForeignAction { number, successor });
        }

        for (number, action) in of_model.into_iter().enumerate() {
            let successor = catch_panic(|| {
                let next = self.model.next_state(&from.state, action)?;
                (self.model.within_boundary(&next)).then(|| self.judged(next, from.unmet))
            });
            let successor =
                successor.unwrap_or_else(|panic| Some(ForeignState::Panicked(panic.into())));
            actions.extend(successor.map(|successor| ForeignAction { number, successor }));
        }
    }

    fn is_terminal(&self, state: &Judged<M::State>) -> bool {
        let mut actions = Vec::new();
        self.add_actions(state, &mut actions);
        actions.is_empty()
    }
}

impl<M> StateSpace for ForeignSpace<M>
where
    M: Model<State: Hash + Debug + Send + Sync, Action: Debug> + Send + Sync + 'static,
{
    type State = ForeignState<M::State>;
    type Action = ForeignAction<M::State>;

    fn initial(&self) -> Self::State {
        match &self.0.starts[..] {
            [only] => only.clone(),
            _ => ForeignState::Root,
        }
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        match state {
            ForeignState::Root => {
                let starts = self.0.starts.iter().cloned().enumerate();
                actions
                    .extend(starts.map(|(number, successor)| ForeignAction { number, successor }));
            }
            ForeignState::Within(judged) => self.0.add_actions(judged, actions),
            ForeignState::Panicked(_) => {}
        }
    }

    fn next(&self, _: &Self::State, action: &Self::Action) -> Self::State {
        action.successor.clone()
    }

    fn kind(_: &Self::Action) -> ActionKind {
        ActionKind::Step
    }

    fn describe(&self, state: &Self::State) -> Vec<String> {
        match state {
            ForeignState::Within(judged) => lines_of(&try_format(|| format!("{:?}", judged.state))),
            ForeignState::Root | ForeignState::Panicked(_) => Vec::new(),
        }
    }

    fn describe_action(&self, before: &Self::State, action: &Self::Action) -> String {
        let ForeignState::Within(before) = before else {
            return format!(
                "the model starts in its initial state {}",
                action.number + 1
            );
        };
        let model = &self.0.model;
        // Only the action's index was kept, so list the actions again.
        let text = catch_panic(|| {
            let mut of_model = Vec::new();
            model.actions(&before.state, &mut of_model);
            of_model
                .get(action.number)
                .map(|it| model.format_action(it))
        });
        (text.ok().flatten()).unwrap_or_else(|| "the model lists its actions".to_owned())
    }

    fn invariants(&self) -> Vec<NamedCheck> {
        let of_model = self.0.invariants.iter().map(|it| match it.expectation {
            Expectation::Eventually => (it.name, "it becomes true on every path that ends"),
            _ => (it.name, "it is true in every state"),
        });
        // The last invariant is No Panic.
        of_model.chain([BUILT_IN[0]]).collect()
    }

    fn judge(&self, invariant: usize, state: &Self::State) -> Judgement {
        let (judged, property) = match (state, self.0.invariants.get(invariant)) {
            (ForeignState::Within(judged), Some(property)) => (judged, property),
            // The index after the model's own invariants is No Panic.
            (ForeignState::Panicked(panic), None) => return Err(panic.to_string()),
            _ => return Ok(()),
        };
        match property.expectation {
            _ if judged.unmet >> invariant & 1 == 0 => Ok(()),
            // An `eventually` property can only fail where a path ends.
            Expectation::Eventually if !self.0.is_terminal(judged) => Ok(()),
            Expectation::Eventually => Err("the path ends, and it has never been true".to_owned()),
            _ => Err("its condition is false in the last state".to_owned()),
        }
    }

    fn goals(&self) -> Vec<NamedCheck> {
        let goals = self.0.goals.iter();
        Vec::from_iter(goals.map(|it| (it.name, "it is true in some state")))
    }

    fn is_reached(&self, goal: usize, state: &Self::State) -> bool {
        matches!(state, ForeignState::Within(judged) if judged.reached >> goal & 1 != 0)
    }

    fn actions_max(&self) -> Option<usize> {
        // The step that picks an initial state does not count towards the depth.
        let from_root = usize::from(self.0.starts.len() > 1);
        (self.0.depth > 0).then_some(usize::from(self.0.depth) + from_root)
    }

    fn unsearched(&self) -> Option<&'static str> {
        let mut invariants = self.0.invariants.iter();
        let has_eventually = invariants.any(|it| it.expectation == Expectation::Eventually);
        has_eventually.then_some("`eventually` on paths that never end, as in stateright")
    }
}

/// Splits a state's `Debug` text into one line per field. A list of structs, such as the actors,
/// gets one line per struct.
fn lines_of(text: &str) -> Vec<String> {
    let fields = debug_fields(text).filter(|fields| !fields.is_empty() && text.ends_with('}'));
    let Some(fields) = fields else {
        return vec![text.to_owned()];
    };

    let mut lines = Vec::new();
    for (name, value) in fields {
        match value.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            Some(inner) if inner.contains('{') => {
                let items = debug_items(inner).into_iter().enumerate();
                lines
                    .extend(items.map(|(index, item)| format!("{name}[{index}]: {}", item.trim())));
            }
            _ => lines.push(format!("{name}: {value}")),
        }
    }
    lines
}

impl<M: Model> Clone for ForeignSpace<M> {
    fn clone(&self) -> Self {
        ForeignSpace(Arc::clone(&self.0))
    }
}

impl<S> Clone for ForeignState<S> {
    fn clone(&self) -> Self {
        match self {
            ForeignState::Root => ForeignState::Root,
            ForeignState::Within(judged) => ForeignState::Within(Arc::clone(judged)),
            ForeignState::Panicked(panic) => ForeignState::Panicked(Arc::clone(panic)),
        }
    }
}

impl<S: Hash> PartialEq for ForeignState<S> {
    fn eq(&self, other: &Self) -> bool {
        content_hash(0, self) == content_hash(0, other)
    }
}

impl<S: Hash> Eq for ForeignState<S> {}

impl<S: Hash> Hash for ForeignState<S> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self {
            ForeignState::Within(judged) => (&judged.state, judged.unmet).hash(hasher),
            ForeignState::Panicked(panic) => panic.hash(hasher),
            ForeignState::Root => {}
        }
    }
}

impl<S: Debug> Debug for ForeignState<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ForeignState::Root => f.write_str("before the start"),
            ForeignState::Within(judged) => judged.state.fmt(f),
            ForeignState::Panicked(panic) => f.write_str(panic),
        }
    }
}

impl<S> Clone for ForeignAction<S> {
    fn clone(&self) -> Self {
        ForeignAction {
            number: self.number,
            successor: self.successor.clone(),
        }
    }
}

impl<S> PartialEq for ForeignAction<S> {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl<S> Eq for ForeignAction<S> {}

impl<S> Debug for ForeignAction<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "action {}", self.number)
    }
}
