//! Turns a node's step into events for `ModelSystem::observe`. That method updates the *ghost*, the
//! system's own record of past events, and reports the violations that it sees.
//!
//! Each event has a position in its step: `NODE_POSITION` for the change of the node itself, and n
//! for the node's nth output. The first violation is kept with that position.

use tribunal_machine::{Machine, NodeId};

use super::observe::{NODE_POSITION, keep_first};
use crate::definition::system::{Draft, ModelSystem, NodeEvent};
use crate::erased::dyn_system::{AnyOutput, FirstViolation, OnlyProperty};
use crate::state::node::Node;
use crate::state::shared::Shared;

/// A step of a node, as far as observers see it.
pub(super) struct SeenStep<'a, M: Machine> {
    pub(super) id: NodeId,
    /// The state machine before the step, if observers could see it then. They cannot while outputs
    /// wait for the disk. Also `None` if the step is a crash.
    pub(super) shown_before: Option<&'a M>,
    pub(super) after: &'a Node<M>,
    pub(super) is_crash: bool,
    /// True if the content of the disk was written.
    pub(super) wrote: bool,
    /// The outputs that left the node.
    pub(super) outputs: &'a [AnyOutput],
}

/// Passes events to `ModelSystem::observe`, and keeps the first violation.
pub(super) struct GhostObserver<'a, S: ModelSystem> {
    system: &'a S,
    /// The ghost, which is copied at the first write if other states share it.
    pub(super) draft: Draft<'a, S::Ghost>,
    pub(super) first: FirstViolation,
    /// The one property to check, if not all.
    only: OnlyProperty,
}

impl<'a, S: ModelSystem> GhostObserver<'a, S> {
    pub(super) fn new(system: &'a S, draft: Draft<'a, S::Ghost>, only: OnlyProperty) -> Self {
        GhostObserver {
            system,
            draft,
            first: None,
            only,
        }
    }

    /// Passes on the events of a step: completed disk writes, a crash, the node itself, and then
    /// its outputs.
    pub(super) fn observe_step(&mut self, step: &SeenStep<'_, S::Machine>) {
        let (node, final_disk) = (step.id, step.after.durable());
        // If several writes completed in the step, these are the states of the disk in between.
        let earlier_disks = step.outputs.iter().filter_map(|output| match output {
            // The output holds its disk as an opaque value.
            AnyOutput::Durable(durable) => Some(&**durable.get::<Shared<_>>()),
            _ => None,
        });
        for durable in earlier_disks.chain(step.wrote.then_some(final_disk)) {
            self.observe(NODE_POSITION, NodeEvent::Persisted { node, durable });
        }
        if step.is_crash {
            let durable = final_disk;
            self.observe(NODE_POSITION, NodeEvent::Crashed { node, durable });
        }

        self.observe_node(node, step.shown_before, step.after);
        self.observe_outputs(step.outputs);
    }

    /// Shows a node to the ghost, unless some of its outputs still wait for its disk. Nobody has
    /// seen such a state, and a crash could undo it.
    pub(super) fn observe_node(
        &mut self,
        id: NodeId,
        before: Option<&S::Machine>,
        node: &Node<S::Machine>,
    ) {
        if let Some(after) = node.shown() {
            let event = NodeEvent::Shown {
                node: id,
                before,
                after,
                clock: node.clock(),
            };
            self.observe(NODE_POSITION, event);
        }
    }

    pub(super) fn observe_outputs(&mut self, outputs: &[AnyOutput]) {
        for (position, output) in (NODE_POSITION + 1..).zip(outputs) {
            match output {
                AnyOutput::Durable(_) | AnyOutput::BrokenRule(_) => {}
                AnyOutput::Send(envelope) => {
                    let message = &envelope.typed::<S::Machine>().message;
                    let (from, to) = (envelope.from, envelope.to);
                    self.observe(position, NodeEvent::Sent { from, to, message });
                }
                AnyOutput::Answer(answer) => {
                    let (operation, outcome) = (answer.operation, answer.typed::<S>());
                    self.observe(position, NodeEvent::Answered { operation, outcome });
                }
            }
        }
    }

    pub(super) fn observe(&mut self, position: usize, event: NodeEvent<'_, S::Machine>) {
        let mut broken = Vec::new();
        self.system.observe(&mut self.draft, event, &mut broken);
        if !broken.is_empty() {
            keep_first(&mut self.first, position, broken, self.only);
        }
    }
}
