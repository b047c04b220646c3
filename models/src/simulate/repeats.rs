//! Clients that repeat planned operations as often as needed. The stages in `liveness/`, which test
//! a simulated cluster after its faults, use them.
//!
//! A plan has only a few dozen operations, because their history is checked. Repeated requests stay
//! outside the history, so only the arrival of their responses counts.

use std::collections::BTreeMap;

use tribunal_machine::NodeId;

use crate::erased::dyn_system::AnyOutput;

use super::clients::ClientLoad;
use super::event_loop::EventLoop;
use super::world::SimCluster;

/// The number of the first repeated request. The numbers of planned operations fit into a byte.
const FIRST_NUMBER: u32 = 256;

/// The observations of the clients that repeat operations.
#[derive(Clone, Default)]
pub(super) struct Repeats {
    sent: u32,
    /// The operation and the node of each unanswered request, by its number.
    pub(super) open: BTreeMap<u32, (usize, NodeId)>,
    /// True if the event loop ends when no request is open.
    pub(super) is_awaiting: bool,
    /// The operations that a node has refused.
    pub(super) refused: Vec<usize>,
    /// True if an operation has taken effect.
    pub(super) has_succeeded: bool,
    /// The nodes that currently lead.
    pub(super) leaders: Vec<NodeId>,
    /// The nodes that have stopped leading, once for each time.
    pub(super) deposed: Vec<NodeId>,
}

impl Repeats {
    pub(super) fn is_done(&self) -> bool {
        self.is_awaiting && self.open.is_empty()
    }

    /// Records the responses of the node's last step, and whether the node leads.
    pub(super) fn note_step(&mut self, node: NodeId, world: &mut SimCluster) {
        for answer in world.effects.outputs.iter().filter_map(AnyOutput::answer) {
            // Only the node that received a request can answer it.
            let number = answer.operation as u32;
            let Some(&(operation, _)) = self.open.get(&number).filter(|(_, asked)| *asked == node)
            else {
                continue;
            };
            self.open.remove(&number);
            self.has_succeeded |= answer.is_ok;
            if answer.refuses {
                self.refused.push(operation);
            }
        }

        let has_led = self.leaders.contains(&node);
        if world.leads(node) == has_led {
            return;
        }
        if has_led {
            self.leaders.retain(|leader| *leader != node);
            self.deposed.push(node);
        } else {
            self.leaders.push(node);
        }
    }
}

impl EventLoop {
    pub(super) fn repeats(&mut self) -> &mut Repeats {
        let ClientLoad::Repeats(repeats) = &mut self.load else {
            unreachable!("only an event loop with such clients repeats operations");
        };
        repeats
    }

    /// Sends a planned operation to a node again, outside the history.
    pub(super) fn repeat(&mut self, operation: usize, node: NodeId) {
        // A node that waits for a free choice, such as a vote, takes no other input. So make those
        // choices first.
        self.make_choices();
        if self.world.broken.is_some() {
            return;
        }
        if self.record.lines.is_some() {
            let text = self.world.model.system.describe_operation(operation);
            self.record_line(&format!("a further client asks {node}: {text}"));
        }

        let repeats = self.repeats();
        let number = FIRST_NUMBER + repeats.sent;
        repeats.sent += 1;
        repeats.open.insert(number, (operation, node));

        let taken = self.world.repeat(operation, node, number);
        // Count the step, and schedule its messages, timers and writes.
        self.follow_up(taken);
    }
}
