//! Verifies during a search that the nodes really are interchangeable.
//!
//! With symmetry, a search skips the *twins* of a state: the same state with the nodes renamed. The
//! counterpart of one value in a twin, such as a node or a message, is its *image*. These values
//! are opaque, so their images cannot be computed. They are *learnt*, by running the protocol under
//! each renaming. With n1 and n2 swapped:
//!
//! ```text
//! state   n1 in state A times out  ->  state B,  sends m to n2
//! twin    n2 in state A' times out ->  state B', sends m' to n1
//! ```
//!
//! If A' is known as the image of A, this teaches that B' is the image of B, and m' that of m.
//! `Images::learn` stores that. It returns false if a value already has other images.
//!
//! That is a *difference*, as is any other case in which a twin behaves differently from its state.
//! A difference ends the search, which is then repeated without symmetry. Other threads are still
//! in the middle of a state and will look up images, so from then on a new value becomes its own
//! image.
//!
//! The search calls these comparisons:
//!
//! | method | compares |
//! |---|---|
//! | `compared_reaction` | a node's *reaction*: its new state and outputs after one input |
//! | `compare_effect` | a step's effect on the clients' history, and on the *ghost*, the system's record of past events |
//! | `compare_deadness` | which messages the system declares harmless forever |
//! | `compare_verdict` | the properties and goals of a state |
//!
//! A system can promise that it `judges_without_names`. Only the reactions are then compared in
//! full. The twins take their steps in `plain`, the same model without symmetry.
//!
//! Each list of images or reactions here has one entry for each renaming, and `index` is a position
//! in it. The first renaming is the identity, so the first entry is the original value.

use tribunal_machine::NodeId;

use super::{Renaming, Symmetry};
use crate::checking::search::StateVerdict;
use crate::erased::dyn_system::{AnyInput, AnyOutput};
use crate::state::clients::OpProgress;
use crate::state::cluster::AnyCluster;
use crate::state::delta::CoreDelta;
use crate::state::labels::{AnyEnvelope, AnyHistory, AnyNode};
use crate::state::memo::{AnyReaction, ReactionKey};
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep};

/// Identifies an effect on the ghost or the history, so that it is compared only once. The search's
/// cache gives each distinct value a number, and the key has those of all values that matter.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Observation {
    OfGhost {
        ghost: u32,
        reaction: u32,
    },
    OfClients {
        history: u32,
        reaction: u32,
        node: NodeId,
        /// The operation that is requested from the node.
        request: Option<u8>,
        goes_down: bool,
        answer_lost: bool,
    },
    /// With `judges_without_names`, effects need no comparison. But a new ghost or history still
    /// needs its images.
    NewGhost(u32),
    NewHistory(u32),
}

type Envelopes<'a> = Vec<&'a Shared<AnyEnvelope>>;

impl Symmetry {
    /// Assumes that the start is its own twin, and records a difference if that cannot be so.
    pub(super) fn learn_start(&self) {
        let (start, count) = (&self.plain.start, self.renamings.len());
        let system = &self.plain.system;
        let mut agrees = true;

        // Swapping n1 and n2 must give the start again. So the image of n1 is the start's own n2,
        // and the ghost and the history are their own images.
        for id in start.nodes() {
            let names = || self.renamings.iter().map(|it| it.of(id));
            agrees &= names().all(|it| system.clock_at_start(it) == system.clock_at_start(id));
            let images = names().map(|it| start.node(it).clone());
            agrees &= self.learn_node(id, start.node(id), images.collect());
        }
        self.ghosts
            .learn(&start.ghost, vec![start.ghost.clone(); count]);
        self.histories
            .learn(&start.history, vec![start.history.clone(); count]);
        let messages = Vec::from_iter(start.network.handles());
        agrees &= self.learn_messages(&vec![messages; count]);

        if !agrees || self.twins(start).iter().any(|(_, twin)| twin != start) {
            self.refute(|| "the nodes differ at the start".to_owned());
        }
    }

    /// Returns the result of `react`, and compares it with the twins' reactions the first time. The
    /// search must get all reactions from here, even one that only shows an action to have no
    /// effect.
    pub(crate) fn compared_reaction(
        &self,
        (id, node): (NodeId, &Shared<AnyNode>),
        input: AnyInput<'_>,
        react: impl FnOnce() -> Shared<AnyReaction>,
    ) -> Shared<AnyReaction> {
        let key = ReactionKey::of(id, node, input);
        self.compared_reactions.get(key, || {
            let original = react();
            self.compare_with_twins((id, node), input, &original);
            original
        })
    }

    fn compare_with_twins(
        &self,
        (id, node): (NodeId, &Shared<AnyNode>),
        input: AnyInput<'_>,
        original: &Shared<AnyReaction>,
    ) {
        let indices = 0..self.renamings.len();
        let twins = indices.map(|index| self.twin_reaction((id, node), input, index));
        let twins: Option<Vec<_>> = twins.collect();
        if twins.is_some_and(|twins| self.learn_reactions(id, &twins)) {
            return;
        }

        // The twins reacted differently. Report that, and make the reaction's values their own
        // images.
        let subject = || match input {
            AnyInput::Message(message) => {
                format!("the reaction to {}", self.plain.describe_envelope(message))
            }
            AnyInput::Expire(_) => format!("the reaction of {id} to a timeout"),
            AnyInput::Request(..) => format!("the reaction of {id} to a request"),
            _ => format!("a step of {id}"),
        };
        self.refute(|| format!("{} depends on names", subject()));
        self.learn_reactions(id, &vec![original.clone(); self.renamings.len()]);
    }

    /// Computes the reaction of the renamed node to the renamed input. `None` after a difference.
    fn twin_reaction(
        &self,
        (id, node): (NodeId, &Shared<AnyNode>),
        input: AnyInput<'_>,
        index: usize,
    ) -> Option<Shared<AnyReaction>> {
        let renaming = &self.renamings[index];
        let twin = (renaming.of(id), &self.images_of_node(id).get(node, index));
        let message;
        let input = match input {
            AnyInput::Message(original) => {
                message = self.envelopes.get(original, index);
                AnyInput::Message(&message)
            }
            other => renaming.of_input(other),
        };
        if self.difference().is_some() {
            return None;
        }

        let reaction = self.plain.react(twin, input);
        // The audit verifies that a message which the search dropped as harmless has no effect in
        // any later state. The search visits only one of each set of twins, so the audit must learn
        // of the twins' steps too.
        if let Some(audit) = &self.plain.audit {
            audit.note_reaction(twin, &reaction);
        }
        Some(reaction)
    }

    /// Learns images from the same reaction under each renaming. Returns whether the reactions
    /// agree.
    fn learn_reactions(&self, id: NodeId, reactions: &[Shared<AnyReaction>]) -> bool {
        if reactions.iter().any(|it| shape(it) != shape(&reactions[0])) {
            return false;
        }

        let (mut nodes, mut sent) = (Vec::new(), Vec::new());
        for reaction in reactions {
            // A reaction without an effect has no values to learn.
            let AnyReaction::Effect { node, outputs, .. } = &**reaction else {
                return true;
            };
            nodes.push(node.clone());
            sent.push(outputs.iter().filter_map(AnyOutput::envelope).collect());
        }
        // Use `&`, so that the messages get images even if the node's images disagree.
        self.learn_node(id, &nodes[0].clone(), nodes) & self.learn_messages(&sent)
    }

    /// Learns the images of a node. Returns whether they equal the known images, and enable the
    /// same actions.
    fn learn_node(&self, id: NodeId, node: &Shared<AnyNode>, images: Vec<Shared<AnyNode>>) -> bool {
        // These facts decide which actions a node enables: its timers, its clock, its pending disk
        // writes, the nondeterministic choice that it waits for, and whether it repairs its disk.
        let enabling = |id: NodeId, node: &AnyNode| {
            let timers = Vec::from_iter(node.timers.iter().map(|it| (it.name, it.limit)));
            let repairs = self.plain.system.repairs(id, node);
            (timers, node.clock, node.outstanding, node.choice, repairs)
        };
        let mut twins = self.renamings.iter().zip(&images);
        let are_alike = self.difference().is_none()
            && twins
                .all(|(renaming, image)| enabling(renaming.of(id), image) == enabling(id, node));
        if !are_alike {
            // The images are stored even so, because other threads will look them up. Record the
            // difference first, so that no thread takes a step with them.
            self.refute(|| format!("the timers or the disk writes of {id} depend on names"));
        }
        self.images_of_node(id).learn(node, images) && are_alike
    }

    /// Learns images from the same list of messages under each renaming. The image of the nth
    /// message between two nodes is the nth message between the renamed nodes. Returns whether the
    /// lists agree.
    fn learn_messages(&self, lists: &[Envelopes<'_>]) -> bool {
        let original = &lists[0];
        let mut agrees = lists.iter().all(|list| list.len() == original.len());
        for (position, envelope) in original.iter().enumerate() {
            let (from, to) = (envelope.from, envelope.to);
            let earlier = original[..position]
                .iter()
                .filter(|it| (it.from, it.to) == (from, to))
                .count();
            let image = |(renaming, list): (&Renaming, &Envelopes<'_>)| {
                let renamed = (renaming.of(from), renaming.of(to));
                let mut between = list.iter().filter(|it| (it.from, it.to) == renamed);
                between.nth(earlier).map(|it| Shared::clone(it))
            };

            let images: Option<Vec<_>> = self.renamings.iter().zip(lists).map(image).collect();
            let images = images.unwrap_or_else(|| {
                self.refute(|| format!("whether {from} sends to {to} depends on names"));
                vec![Shared::clone(envelope); lists.len()]
            });
            agrees &= self.envelopes.learn(envelope, images);
        }
        agrees
    }

    /// Compares an effect with the twins' effects, unless that was done before. Call this for every
    /// effect that the search computes.
    pub(crate) fn compare_effect(&self, state: &AnyCluster, action: &Action, effect: &CoreDelta) {
        // A *rule* is a property of a single step. If a reaction breaks one, that counts only if
        // the rule's condition holds. The condition may read any part of the state, which no
        // `Observation` covers, so such a step is compared every time.
        if action.breaks_rule() {
            return self.learn_effect(state, action, effect);
        }

        let observations = match self.judges_without_names {
            true => [
                (effect.ghost.as_ref()).map(|it| Observation::NewGhost(it.number())),
                (effect.history.as_ref()).map(|it| Observation::NewHistory(it.number())),
            ],
            false => observations(state, action),
        };
        for observation in observations.into_iter().flatten() {
            let compare = || self.learn_effect(state, action, effect);
            self.compared_observations.get(observation, compare);
        }
    }

    /// Takes the renamed step in each twin, and learns the images of the resulting ghost and
    /// history.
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
        // After a difference there are no twins, so fill in the values themselves.
        ghosts.resize(self.renamings.len(), ghost.clone());
        histories.resize(self.renamings.len(), history.clone());
        agrees &= self.ghosts.learn(ghost, ghosts);
        agrees &= self.histories.learn(history, histories);
        if !agrees {
            self.refute(|| "what the ghost or the clients observe depends on names".to_owned());
        }
    }

    /// Verifies that a message is dead in the twins exactly if `is_dead`. A message is *dead* if
    /// the system declares that it can have no more effect. Call this whenever the system is asked
    /// that.
    pub(crate) fn compare_deadness(
        &self,
        envelope: &Shared<AnyEnvelope>,
        receiver: &Shared<AnyNode>,
        is_dead: bool,
    ) {
        if self.judges_without_names {
            return;
        }
        for index in 1..self.renamings.len() {
            let node = self.images_of_node(envelope.to).get(receiver, index);
            let message = self.envelopes.get(envelope, index);
            if self.plain.ask_if_dead(&message, &node) != is_dead {
                self.refute(|| "whether a message is dead depends on names".to_owned());
            }
        }
    }

    /// Judges the twins of a valid state, and adds their goals to `verdict`.
    ///
    /// Returns whether the caller may cache the verdict for all states with the same *core*: those
    /// that differ only in their network and in the events that the bounds still allow.
    pub(crate) fn compare_verdict(&self, state: &AnyCluster, verdict: &mut StateVerdict) -> bool {
        if self.judges_without_names || !verdict.is_valid {
            return true;
        }

        let (system, start) = (&self.plain.system, &self.plain.start);
        // The twins must also agree on whether the cluster may stay in this state, and whether it
        // is beyond the system's own bound.
        let end_conditions =
            |state| track_reads(|| (system.may_end(state), system.is_beyond(start, state)));
        let (own_ends, mut parts_read) = end_conditions(state);
        let mut can_cache = true;
        for (_, twin) in &self.twins(state) {
            let (of_twin, can_cache_twin) = self.plain.evaluate(twin);
            let (twin_ends, also_read) = end_conditions(twin);
            if !of_twin.is_valid || twin_ends != own_ends {
                self.refute(|| "a property depends on names".to_owned());
            }

            verdict.goals |= of_twin.goals;
            // The liveness properties that applied to the twin, which the report counts.
            verdict.queries |= of_twin.queries;
            can_cache &= can_cache_twin;
            parts_read |= also_read;
        }
        // A verdict that has read more than the core may differ between states with that core.
        can_cache && !parts_read.overlaps(Parts::BEYOND_CORE)
    }
}

/// Returns the keys for an action's effects on the ghost and on the history.
fn observations(state: &AnyCluster, action: &Action) -> [Option<Observation>; 2] {
    let Some(node) = action.node() else {
        return [None, None];
    };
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

/// Returns the facts about a reaction that decide which actions follow from it: whether it
/// panicked, changed the node or violated a rule, and which operations it answers or refuses.
/// `None` for a reaction without an effect.
fn shape(reaction: &AnyReaction) -> Option<impl PartialEq + use<>> {
    match reaction {
        AnyReaction::NoOp => None,
        AnyReaction::Panic(_) => {
            let (has_panicked, changed, breaks_rule) = (true, false, false);
            Some(([has_panicked, changed, breaks_rule], Vec::new()))
        }
        AnyReaction::Effect {
            changed,
            outputs,
            breaks_rule,
            ..
        } => {
            let answers = outputs.iter().filter_map(AnyOutput::answer);
            let mut answers = Vec::from_iter(answers.map(|it| (it.operation, it.refuses)));
            answers.sort_unstable();
            let has_panicked = false;
            Some(([has_panicked, *changed, *breaks_rule], answers))
        }
    }
}

/// Returns whether the clients of two histories can take the same steps, and wait for the same
/// operations.
fn have_same_clients(one: &AnyHistory, other: &AnyHistory) -> bool {
    // `owing` is a bit set of the nodes that owe a response. Their names may differ.
    let progress = |it: &OpProgress<()>| (it.stage.clone(), it.attempts, it.owing != 0);
    let [one, other] = [one, other].map(|it| it.operations.iter().map(progress));
    one.eq(other)
}
