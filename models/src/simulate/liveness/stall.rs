//! A stall: a violation that no single step shows, such as a client that never gets a response. It
//! is found by a stage of the *liveness phase*, which follows the faults of a simulation. This file
//! also has helpers for describing stalls.

use std::rc::Rc;
use std::time::Duration;

use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::results::growth::truncate;
use crate::results::path::StatePath;
use crate::results::report::PathStep;
use crate::simulate::event_loop::EventLoop;
use crate::simulate::last_messages::LastMessages;
use crate::state::cluster::AnyCluster;
use crate::steps::model::AnyModel;

/// The number of characters of a node's description that a report shows. At the end of a stage, a
/// description can contain thousands of operations.
const CHARACTERS_MAX: usize = 2_000;

/// A stage of the liveness phase that has failed.
pub(in crate::simulate) struct Stall {
    pub(in crate::simulate) violation: Violation,
    /// The node that is stuck, if it is known.
    node: Option<NodeId>,
    model: Rc<AnyModel>,
    end: AnyCluster,
    messages: Option<LastMessages>,
}

impl Stall {
    pub(super) fn new(event_loop: &EventLoop, violation: Violation, node: Option<NodeId>) -> Self {
        Stall {
            violation,
            node,
            model: Rc::clone(&event_loop.world.model),
            end: event_loop.world.state.clone(),
            messages: event_loop.record.messages.clone(),
        }
    }

    /// Describes the whole liveness phase as one more step after `walk`, the path through the
    /// faults. The step has the final state of each node, and the last messages.
    pub(in crate::simulate) fn as_step(&self, walk: &StatePath) -> PathStep {
        let mut changes = Vec::new();
        for node in self.end.nodes() {
            let [then, now] = [&walk.end, &self.end].map(|it| self.model.describe_node(it, node));
            if then != now {
                changes.push(format!("{node}: {}", truncate(&now, CHARACTERS_MAX)));
            }
        }
        if let Some(messages) = &self.messages {
            changes.extend(messages.describe(self.node));
        }

        PathStep {
            number: walk.steps.len() + 1,
            prefix: false,
            action: self.violation.why.clone(),
            changes,
        }
    }
}

pub(super) fn time_limit(event_loop: &EventLoop) -> Duration {
    Duration::from_micros(event_loop.conditions.duration)
}

pub(super) fn names_of(nodes: &[NodeId]) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
}

/// Returns a clause for the end of a report's sentence, if the healed nodes in `core` have stopped
/// trying or flood the network.
pub(super) fn silence_hint(event_loop: &EventLoop, core: &[NodeId]) -> &'static str {
    if event_loop.is_flooded() {
        return "; the messages multiply without end, so the wait was ended early";
    }

    let state = &event_loop.world.state;
    let has_timers = core.iter().any(|node| !state.node(*node).timers.is_empty());
    if has_timers || state.network.messages().next().is_some() {
        return "";
    }
    "; no timer is set and no message is in flight, so nothing more will happen"
}
