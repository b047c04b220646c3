//! Models without a cluster: state spaces with plain states and actions, as in TLA+. The same
//! engines search them as the models of clusters.
//!
//! They have no messages, disks or clients, so it makes no difference whether writes to disk are
//! atomic or staged. The only valid bounds are the number of nodes and the model's own settings.
//!
//! | file | content |
//! |---|---|
//! | `search.rs` | any such model as the engines and `explore` see it |
//! | `system.rs` | the check of such a model, and its report |
//! | `foreign.rs` | any `stateright::Model` as such a model |

mod foreign;
mod search;
mod system;

use std::fmt::Debug;
use std::hash::Hash;

use tribunal_machine::bugs::Bug;

#[doc(hidden)] // for the macro `model!`
pub use self::foreign::foreign;
use self::search::{NamedCheck, StateSpace};
use self::system::ClusterlessSystem;
use crate::definition::bounds::{Bounds, Setting};
use crate::definition::system::Judgement;
use crate::registry::System;
use crate::results::coverage::ActionKind;

/// A model with plain states.
pub trait PlainModel: Clone + Debug + Send + Sync + Sized + 'static {
    /// A state.
    type State: Clone + Eq + Hash + Debug + Send + Sync + 'static;
    /// An action.
    type Action: Clone + Eq + Debug + Send + Sync + 'static;

    /// The name on the command line.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;

    /// The default number of nodes.
    const NODES: u8;

    /// Settings for the user.
    fn settings() -> &'static [Setting] {
        &[]
    }

    /// Seeded bugs.
    fn bugs() -> &'static [Bug];

    /// Creates the model. `bug` is a name from [`PlainModel::bugs`].
    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self;

    /// The first state.
    fn initial(&self) -> Self::State;

    /// Collects the actions that are possible in a state.
    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>);

    /// The successor of a state.
    fn next(&self, state: &Self::State, action: &Self::Action) -> Self::State;

    /// Describes a state, always in the same number of lines. Paths show the lines that change.
    fn describe(&self, state: &Self::State) -> Vec<String>;

    /// The kind under which an action is counted.
    fn kind(action: &Self::Action) -> ActionKind;

    /// The invariants.
    fn properties() -> &'static [PlainProperty<Self>];

    /// States that must be reachable.
    fn goals() -> &'static [PlainGoal<Self>];
}

/// An invariant.
#[derive(Debug)]
pub struct PlainProperty<P: PlainModel> {
    /// The published name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The function that checks a state.
    pub check: fn(&P::State) -> Judgement,
}

/// A state that must be reachable.
#[derive(Debug)]
pub struct PlainGoal<P: PlainModel> {
    /// The name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// Returns whether a state reaches the goal.
    pub reached: fn(&P::State) -> bool,
}

/// A type-erased plain model.
pub fn erased<P: PlainModel>() -> Box<dyn System> {
    Box::new(ClusterlessSystem {
        name: P::NAME,
        about: P::ABOUT,
        nodes: P::NODES,
        has_nodes: true,
        settings: P::settings(),
        bugs: P::bugs(),
        build: Box::new(|bounds, bug| PlainSpace(P::new(bounds, bug))),
    })
}

/// Adapts a `PlainModel` to `StateSpace`.
#[derive(Clone)]
struct PlainSpace<P>(P);

impl<P: PlainModel> StateSpace for PlainSpace<P> {
    type State = P::State;
    type Action = P::Action;

    fn initial(&self) -> P::State {
        self.0.initial()
    }

    fn actions(&self, state: &P::State, actions: &mut Vec<P::Action>) {
        self.0.actions(state, actions);
    }

    fn next(&self, state: &P::State, action: &P::Action) -> P::State {
        self.0.next(state, action)
    }

    fn kind(action: &P::Action) -> ActionKind {
        P::kind(action)
    }

    fn describe(&self, state: &P::State) -> Vec<String> {
        self.0.describe(state)
    }

    fn describe_action(&self, _: &P::State, action: &P::Action) -> String {
        format!("{action:?}")
    }

    fn invariants(&self) -> Vec<NamedCheck> {
        Vec::from_iter(P::properties().iter().map(|it| (it.name, it.about)))
    }

    fn judge(&self, invariant: usize, state: &P::State) -> Judgement {
        (P::properties()[invariant].check)(state)
    }

    fn goals(&self) -> Vec<NamedCheck> {
        Vec::from_iter(P::goals().iter().map(|it| (it.name, it.about)))
    }

    fn is_reached(&self, goal: usize, state: &P::State) -> bool {
        (P::goals()[goal].reached)(state)
    }
}
