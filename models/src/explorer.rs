//! Lets a user step through a model by hand, for `explore`: lists the possible steps of a state,
//! and finds the shortest path to a goal.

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

/// The starting point for exploring a model.
pub struct Exploration {
    /// The first state, before any prefix.
    pub start: Arc<dyn ExploredState>,
    /// The steps of the requested prefix.
    pub prefix: Vec<PathStep>,
    /// The properties that are judged, and the goals.
    pub properties: Vec<AboutProperty>,
    /// The script for real processes with only the starts of the nodes, if the model is a cluster.
    /// The user's steps can be appended to it.
    pub script: Option<Script>,
}

/// A state, with every step that is possible in it. Bounds on how often something happens do not
/// apply. Steps have the same order in every process, so their indices identify a path.
pub trait ExploredState: Send + Sync {
    /// The description of each step.
    fn actions(&self) -> Vec<String>;

    /// Takes a step, if there is one with this index.
    fn take(&self, index: usize) -> Option<(ExploredStep, Arc<dyn ExploredState>)>;

    /// The step as a real process would take it. `None` if the step is no input to any node, such
    /// as the loss of a message.
    fn transition(&self, _index: usize) -> Option<Transition> {
        None
    }

    /// One line for each node: its name, a colon and its state.
    fn nodes(&self) -> Vec<String>;

    /// The picture of each of [`ExploredState::nodes`]. Empty if the model only has those lines.
    fn cards(&self) -> Vec<NodeCard> {
        Vec::new()
    }

    /// Describes and judges the rest of the state.
    fn describe(&self) -> StateView;

    /// Searches breadth first for the goal, or a violation of the property, with this name.
    fn search(&self, target: &'static str, budget: &Bounds, control: &SearchControl) -> PathSearch;
}

/// A step and its effects.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ExploredStep {
    /// A description.
    pub action: String,
    /// The changes, one per line.
    pub changes: Vec<String>,
    /// The violations after the step, except those of properties about paths.
    pub broken: Vec<Violation>,
    /// The index of the step's node in [`ExploredState::nodes`].
    pub node: Option<usize>,
    /// The index of the step's message in [`StateView::messages`].
    pub message: Option<usize>,
    /// True if the node ignores the message or the timer.
    pub is_ignored: bool,
    /// The number of messages in flight after the step.
    #[serde(skip)]
    pub in_flight: u8,
    /// The limit that counts the step.
    #[serde(skip)]
    pub spends: Option<Limit>,
    /// True if a response is lost, which only a client that may retry would notice.
    #[serde(skip)]
    pub loses_answer: bool,
}

/// A state in words.
#[derive(Debug, Default, Serialize)]
pub struct StateView {
    /// The messages in flight.
    pub messages: Vec<String>,
    /// The goals that the state reaches.
    pub reached: Vec<&'static str>,
    /// The violations.
    pub broken: Vec<Violation>,
    /// The properties about paths that could not be judged in time.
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
    /// The goal needs at least these limits.
    OutOfBounds(&'static [(Limit, u8)]),
    /// No state within the bounds is a target.
    Exhausted,
    /// The search was stopped, or reached [`STATES_MAX`].
    Unfinished,
}

/// Searches breadth first for a state that satisfies `is_target`, and describes the path to it.
pub(crate) fn shortest_path<M: SearchModel>(
    model: &M,
    start: &M::State,
    control: &SearchControl,
    is_target: impl Fn(&M::State) -> bool,
    describe: impl Fn(&M::State, &M::Action, &M::State) -> PathStep,
) -> PathSearch {
    // For each visited state, the index of its predecessor and the action that leads from there.
    let mut visits: Vec<Option<(usize, M::Action)>> = vec![None];
    let mut seen = FxHashSet::from_iter([model.fingerprint(start).all]);
    let (mut queue, mut actions) = (VecDeque::from([(0, start.clone())]), Vec::new());
    let mut found = is_target(start).then_some(0);
    while found.is_none() {
        if control.is_stopped.load(Relaxed) || visits.len() >= STATES_MAX {
            return PathSearch::Unfinished;
        }
        let Some((parent, state)) = queue.pop_front() else {
            return PathSearch::Exhausted;
        };
        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            let next = model.next_state(&state, action.clone());
            if let Some(next) = next.filter(|next| seen.insert(model.fingerprint(next).all)) {
                found = found.or_else(|| is_target(&next).then_some(visits.len()));
                queue.push_back((visits.len(), next));
                visits.push(Some((parent, action)));
            }
        }
        control.states.store(visits.len(), Relaxed);
    }
    // Follow the predecessors back to the start. States were not kept, so replay the actions to
    // describe them.
    let visit = |index: usize| visits[index].as_ref();
    let backwards = std::iter::successors(found.and_then(visit), |(parent, _)| visit(*parent));
    let mut state = start.clone();
    let steps = Vec::from_iter(backwards).into_iter().rev();
    let steps = steps.map_while(|(_, action)| {
        let next = model.next_state(&state, action.clone())?;
        let before = std::mem::replace(&mut state, next);
        Some(describe(&before, action, &state))
    });
    PathSearch::Path(steps.collect())
}
