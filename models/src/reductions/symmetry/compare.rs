//! Verifies during a search that nodes react alike under all renamings. A *reaction* is a node's
//! new state and outputs after one input.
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
//! `refute` records the first difference and ends the search, which is then repeated without
//! symmetry.
//!
//! Each list of images or reactions here has one entry for each renaming, and `index` is a position
//! in it. The first renaming is the identity, so the first entry is the original value. The twins
//! take their steps in `plain`, the same model without symmetry.

use tribunal_machine::NodeId;

use super::{Renaming, Symmetry};
use crate::erased::dyn_system::{AnyInput, AnyOutput};
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::memo::{AnyReaction, ReactionKey};
use crate::state::shared::Shared;

type Envelopes<'a> = Vec<&'a Shared<AnyEnvelope>>;

impl Symmetry {
    /// Returns the list in which a value is its own image under every renaming.
    ///
    /// The values of the start have such images. They also serve as placeholders after a
    /// difference, because other threads are still in the middle of a state, and will look up
    /// images.
    fn own_images<T: 'static>(&self, value: &Shared<T>) -> Vec<Shared<T>> {
        vec![value.clone(); self.renamings.len()]
    }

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
            .learn(&start.ghost, self.own_images(&start.ghost));
        self.histories
            .learn(&start.history, self.own_images(&start.history));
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

        let subject = || match input {
            AnyInput::Message(message) => {
                format!("the reaction to {}", self.plain.describe_envelope(message))
            }
            AnyInput::Expire(_) => format!("the reaction of {id} to a timeout"),
            AnyInput::Request(..) => format!("the reaction of {id} to a request"),
            _ => format!("a step of {id}"),
        };
        self.refute(|| format!("{} depends on names", subject()));
        // Give the reaction's values their placeholders.
        self.learn_reactions(id, &self.own_images(original));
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
        // A search drops the messages that the system declares harmless. Its *audit* later delivers
        // them to the receiver's later states, to verify that. The search visits only one of each
        // set of twins, so the audit must learn of the twins' states here.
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
        // After an earlier difference, the images may be placeholders, so do not compare them.
        // `refute` then keeps the earlier reason.
        let are_alike = self.difference().is_none() && self.enable_same_actions(id, node, &images);
        if !are_alike {
            // The images are stored even so, because other threads will look them up. Record the
            // difference first, so that no thread takes a step with them.
            self.refute(|| format!("the timers or the disk writes of {id} depend on names"));
        }
        self.images_of_node(id).learn(node, images) && are_alike
    }

    /// Returns whether a node and all its images enable the same actions.
    fn enable_same_actions(&self, id: NodeId, node: &AnyNode, images: &[Shared<AnyNode>]) -> bool {
        // These facts decide which actions a node enables: its timers, its clock, its pending disk
        // writes, the nondeterministic choice that it waits for, and whether it is repairing a
        // damaged disk, which rules out further damage.
        let enabling = |id: NodeId, node: &AnyNode| {
            let timers = Vec::from_iter(node.timers.iter().map(|it| (it.name, it.limit)));
            let repairs = self.plain.system.repairs(id, node);
            (timers, node.clock, node.outstanding, node.choice, repairs)
        };
        let mut twins = self.renamings.iter().zip(images);
        twins.all(|(renaming, image)| enabling(renaming.of(id), image) == enabling(id, node))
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
                self.own_images(*envelope)
            });
            agrees &= self.envelopes.learn(envelope, images);
        }
        agrees
    }
}

/// Returns the facts about a reaction that decide which actions follow from it: whether it
/// panicked, changed the node or violated a property of single steps, and which operations it
/// answers or refuses. `None` for a reaction without an effect.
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
