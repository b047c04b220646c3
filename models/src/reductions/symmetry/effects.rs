//! Compares a step's *effect* on the clients' history and on the ghost with its effect in the
//! twins. The *ghost* is the system's record of past events, and a *twin* is the state with its
//! nodes renamed.
//!
//! The counterpart of a ghost or a history in a twin is its *image*. Taking the renamed step in
//! each twin teaches the images of the new values. If a value has other images already, the nodes
//! are not interchangeable. That is a *difference*, and the search is repeated without symmetry.
//!
//! Taking these steps is slow, so it is done once for each `Observation`.

use tribunal_machine::NodeId;

use super::Symmetry;
use crate::state::clients::OpProgress;
use crate::state::cluster::AnyCluster;
use crate::state::delta::CoreDelta;
use crate::state::labels::AnyHistory;
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep};

/// The key under which an effect is compared only once. The search's cache gives a number to each
/// distinct ghost, history and *reaction*: one node's new state and outputs after one input.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Observation {
    /// The new ghost depends only on the old ghost and on the reaction.
    OfGhost {
        ghost: u32,
        reaction: u32,
    },
    /// The new history also depends on what the clients see of the step.
    OfClients {
        history: u32,
        reaction: u32,
        node: NodeId,
        /// The operation that is requested from the node.
        request: Option<u8>,
        /// True if the node crashes or stops, and so forgets its requests.
        goes_down: bool,
        /// True if the step's responses do not reach their clients.
        answer_lost: bool,
    },
    /// A system can promise that it `judges_without_names`. The twins then take a step only to
    /// learn the images of a new ghost or history, which happens far less often.
    NewGhost(u32),
    NewHistory(u32),
}

impl Symmetry {
    /// Compares an effect with the twins' effects, unless that was done before. Call this for every
    /// effect that the search computes.
    pub(crate) fn compare_effect(&self, state: &AnyCluster, action: &Action, effect: &CoreDelta) {
        // A *rule* is a property of a single step, and may apply only under a condition on the
        // state. No `Observation` covers what that condition reads, so compare such a violation
        // every time.
        if action.breaks_rule() {
            return self.learn_effect(state, action, effect);
        }

        let observations = match self.judges_without_names {
            true => new_values(effect),
            false => observations(state, action),
        };
        for observation in observations.into_iter().flatten() {
            let compare = || self.learn_effect(state, action, effect);
            self.compared_observations.get(observation, compare);
        }
    }

    /// Takes the renamed step in each twin, and learns the images of the resulting ghost and
    /// history. The lists here have one entry for each renaming, beginning with the original value.
    fn learn_effect(&self, state: &AnyCluster, action: &Action, effect: &CoreDelta) {
        let ghost = effect.ghost.as_ref().unwrap_or(&state.ghost);
        let history = effect.history.as_ref().unwrap_or(&state.history);
        let (mut ghosts, mut histories) = (vec![ghost.clone()], vec![history.clone()]);
        let mut agrees = true;

        for ((renaming, twin), index) in self.twins(state).into_iter().zip(1..) {
            let mut step = renaming.of_step(action.step);
            // The message may be in another slot of the twin's network.
            if let ModelStep::Deliver { slot, .. } = &mut step {
                let message = self.envelopes.get(state.network.at(*slot), index);
                *slot = twin
                    .network
                    .slot_of(&message)
                    .expect("a twin has the image");
            }
            let twin_action = Action {
                answer_lost: action.answer_lost,
                ..self.plain.action(&twin, step)
            };
            let of_twin = self.plain.core_delta(&twin, &twin_action);

            agrees &= of_twin.broken.is_some() == effect.broken.is_some();
            ghosts.push(of_twin.ghost.unwrap_or(twin.ghost));
            histories.push(of_twin.history.unwrap_or(twin.history));
        }

        agrees &= histories.iter().all(|it| have_same_clients(it, history));

        // After an earlier difference, `twins` is empty. Other threads still look up images until
        // they stop, so each value becomes its own image.
        ghosts.resize(self.renamings.len(), ghost.clone());
        histories.resize(self.renamings.len(), history.clone());

        agrees &= self.ghosts.learn(ghost, ghosts);
        agrees &= self.histories.learn(history, histories);
        if !agrees {
            self.refute(|| "what the ghost or the clients observe depends on names".to_owned());
        }
    }
}

/// Returns the keys for the ghost and the history after an effect, if it has changed them.
fn new_values(effect: &CoreDelta) -> [Option<Observation>; 2] {
    [
        (effect.ghost.as_ref()).map(|it| Observation::NewGhost(it.number())),
        (effect.history.as_ref()).map(|it| Observation::NewHistory(it.number())),
    ]
}

/// Returns the keys for an action's effects on the ghost and on the history.
fn observations(state: &AnyCluster, action: &Action) -> [Option<Observation>; 2] {
    let Some(node) = action.node() else {
        return [None, None];
    };
    // A step without a reaction gets 0, the number of the reaction that changes nothing.
    let reaction = action.reaction.as_ref().map_or(0, Shared::number);
    let request = match action.step {
        ModelStep::Request { operation, .. } => Some(operation),
        _ => None,
    };
    let goes_down = matches!(
        action.step,
        ModelStep::Crash { .. } | ModelStep::Halt { .. }
    );

    let of_ghost = Observation::OfGhost {
        ghost: state.ghost.number(),
        reaction,
    };
    let of_clients = Observation::OfClients {
        history: state.history.number(),
        reaction,
        node,
        request,
        goes_down,
        answer_lost: action.answer_lost,
    };
    let concerns_clients = request.is_some() || goes_down || action.has_answers();
    [Some(of_ghost), concerns_clients.then_some(of_clients)]
}

/// Returns whether the clients of two histories can take the same steps, and wait for the same
/// operations.
fn have_same_clients(one: &AnyHistory, other: &AnyHistory) -> bool {
    // The names of the nodes that owe a response may differ.
    let progress = |it: &OpProgress<()>| (it.stage.clone(), it.attempts, it.is_owed_by_some_node());
    let [one, other] = [one, other].map(|it| it.operations.iter().map(progress));
    one.eq(other)
}
