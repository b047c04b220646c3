//! The model checker's side of `tribunal explore`, in which a user steps through a protocol in the
//! browser.
//!
//! The command begins with an `Exploration`, which has the initial state. Each state is an
//! `ExploredState`, a trait that hides the protocol's types. Through it, the user can:
//!
//! - look at the state: its nodes, its messages in flight, and its violations;
//! - list the possible steps, and take one;
//! - ask for the shortest path to a *target*: a goal, or a violation of a property.
//!
//! The trait is implemented for clusters of nodes in `cluster`, and for state spaces without nodes
//! in `crate::clusterless`. Both find paths with `shortest_path`, at the end of this file.
//!
//! Most properties are invariants, which one look at a state decides. A *recovery property* says
//! that the cluster can still recover from the state once faults stop. Deciding that takes a search
//! of its own, which may run out of time.

mod cluster;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use rustc_hash::FxHashSet;
use serde::Serialize;

pub(crate) use self::cluster::explore_cluster;
use crate::checking::search::SearchModel;
use crate::definition::bounds::{Bounds, Limit};
use crate::definition::card::NodeCard;
use crate::definition::system::Violation;
use crate::registry::AboutProperty;
use crate::results::report::PathStep;
use crate::results::script::{Script, Transition};

/// The number of states after which a search for a path gives up, because it keeps most of them in
/// memory.
pub const STATES_MAX: usize = 5_000_000;

/// The starting point for exploring a protocol.
pub struct Exploration {
    /// The initial state, before any prefix.
    pub start: Arc<dyn ExploredState>,
    /// The steps of the prefix that the user asked for.
    pub prefix: Vec<PathStep>,
    /// The names and descriptions of the properties that are checked, and of the goals.
    pub properties: Vec<AboutProperty>,
    /// The beginning of a *script*: the inputs with which `tribunal replay` repeats a path on real
    /// processes. So far it only starts the nodes, and the caller appends the
    /// `ExploredState::transition` of each step. `None` for a state space without nodes.
    pub script: Option<Script>,
}

/// A state, with every step that is possible in it. Bounds on the number of events, such as two
/// crashes, do not restrict these steps.
///
/// The steps are listed in the same order every time the program runs. So a list of their indices,
/// such as `0.7.3`, identifies a path.
pub trait ExploredState: Send + Sync {
    /// Describes each possible step. The `index` of the other methods is a position in this list.
    fn actions(&self) -> Vec<String>;

    /// Returns the effects of a step and the state after it, or `None` if no step has this index.
    fn take(&self, index: usize) -> Option<(ExploredStep, Arc<dyn ExploredState>)>;

    /// Returns the step as an entry of a script: the input for one node, and the node's state
    /// afterwards. Returns `None` if no node gets an input, as when a message is lost.
    fn transition(&self, _index: usize) -> Option<Transition> {
        None
    }

    /// Returns one line for each node: its name, a colon and its state.
    fn nodes(&self) -> Vec<String>;

    /// Returns each node's role, fields and log, which the browser draws as a card. The order is
    /// that of [`ExploredState::nodes`]. Empty if those lines are all there is to show.
    fn cards(&self) -> Vec<NodeCard> {
        Vec::new()
    }

    /// Lists the messages in flight, and checks the goals and all properties in this state.
    fn describe(&self) -> StateView;

    /// Searches for a shortest path from this state. `target` is the name of a goal to reach, or of
    /// a property to violate. `budget` limits the events on the path, such as its crashes.
    fn search(&self, target: &'static str, budget: &Bounds, control: &SearchControl) -> PathSearch;
}

/// A step and its effects.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ExploredStep {
    /// The step in words.
    pub action: String,
    /// The changes to the state, one per line.
    pub changes: Vec<String>,
    /// The violations after the step. `ExploredState::take` does not check recovery properties.
    pub broken: Vec<Violation>,
    /// The index of the step's node in [`ExploredState::nodes`].
    pub node: Option<usize>,
    /// The index of the step's message in [`StateView::messages`].
    pub message: Option<usize>,
    /// True if the step delivers a message or fires a timer, and the node ignores it.
    pub is_ignored: bool,
    /// The number of messages in flight after the step.
    #[serde(skip)]
    pub in_flight: u8,
    /// The bound that the step counts against, such as the number of crashes.
    #[serde(skip)]
    pub spends: Option<Limit>,
    /// True if the step loses a response to a client. The loss only matters if the client may
    /// retry, so `explore` offers such a step only while the bounds allow another retry.
    #[serde(skip)]
    pub loses_answer: bool,
}

/// The messages of a state, and the results of checking it.
#[derive(Debug, Default, Serialize)]
pub struct StateView {
    /// The messages in flight.
    pub messages: Vec<String>,
    /// The goals that the state reaches.
    pub reached: Vec<&'static str>,
    /// The violations.
    pub broken: Vec<Violation>,
    /// The recovery properties that could not be decided in time.
    pub undecided: Vec<&'static str>,
}

/// Lets other threads watch and stop a search.
#[derive(Debug, Default)]
pub struct SearchControl {
    /// The number of states that the search has visited.
    pub states: AtomicUsize,
    /// True if the search should stop.
    pub is_stopped: AtomicBool,
}

/// The result of a search for a path.
#[derive(Debug)]
pub enum PathSearch {
    /// A shortest path.
    Path(Vec<PathStep>),
    /// The bounds are too low for the goal, so no search was made. The goal needs at least these
    /// numbers of events.
    OutOfBounds(&'static [(Limit, u8)]),
    /// No state within the bounds is a target.
    Exhausted,
    /// The search was stopped, or reached [`STATES_MAX`].
    Unfinished,
}

/// The step by which a search first reached a state.
struct Arrival<Action> {
    /// The number of the state before the step.
    parent: usize,
    action: Action,
}

/// Searches breadth first for a state that satisfies `is_target`, and returns the path to it.
/// `model` is a stateright model. `describe` puts a step into words, from the state before it, its
/// action, and the state after it.
pub(crate) fn shortest_path<M: SearchModel>(
    model: &M,
    start: &M::State,
    control: &SearchControl,
    is_target: impl Fn(&M::State) -> bool,
    describe: impl Fn(&M::State, &M::Action, &M::State) -> PathStep,
) -> PathSearch {
    // States are numbered as they are found, and `arrivals` is indexed by those numbers. The start
    // has no arrival.
    const START: usize = 0;
    let mut arrivals: Vec<Option<Arrival<M::Action>>> = vec![None];
    // A fingerprint has several hashes, of which `all` covers the whole state.
    let hash_of = |state: &M::State| model.fingerprint(state).all;
    let mut seen = FxHashSet::from_iter([hash_of(start)]);
    let mut queue = VecDeque::from([(START, start.clone())]);
    let mut actions = Vec::new();
    let mut first_target = is_target(start).then_some(START);

    let target = loop {
        if let Some(target) = first_target {
            break target;
        }
        if control.is_stopped.load(Relaxed) || arrivals.len() >= STATES_MAX {
            return PathSearch::Unfinished;
        }
        let Some((parent, state)) = queue.pop_front() else {
            return PathSearch::Exhausted;
        };

        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            if let Some(next) = model.next_state(&state, action.clone())
                && seen.insert(hash_of(&next))
            {
                let number = arrivals.len();
                if first_target.is_none() && is_target(&next) {
                    first_target = Some(number);
                }
                queue.push_back((number, next));
                arrivals.push(Some(Arrival { parent, action }));
            }
        }
        control.states.store(arrivals.len(), Relaxed);
    };

    // `describe` needs the states on the path, but they were dropped when they left the queue. So
    // take the actions again from the start.
    let mut state = start.clone();
    let mut steps = Vec::new();
    for action in actions_leading_to(target, &arrivals) {
        let Some(next) = model.next_state(&state, action.clone()) else {
            break;
        };
        steps.push(describe(&state, action, &next));
        state = next;
    }
    PathSearch::Path(steps)
}

/// Returns the actions from the start to the state with the number `target`, in order.
fn actions_leading_to<Action>(target: usize, arrivals: &[Option<Arrival<Action>>]) -> Vec<&Action> {
    let mut actions = Vec::new();
    let mut number = target;
    while let Some(arrival) = &arrivals[number] {
        actions.push(&arrival.action);
        number = arrival.parent;
    }
    actions.reverse();
    actions
}
