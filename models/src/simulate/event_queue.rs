//! Planned events.

use std::collections::BTreeMap;

use tribunal_machine::NodeId;

use crate::state::labels::TimerName;

use super::swarm::Micros;
use super::world::SharedEnvelope;

/// A planned event. Whether it is still possible is checked when it is due.
pub(super) enum SimEvent {
    /// A message from a bag arrives.
    Arrive(SharedEnvelope),
    /// A message from a bag is lost.
    Lose(SharedEnvelope),
    /// The next message of a session arrives.
    Lane { from: NodeId, to: NodeId },
    /// A node learns whether its session with a peer is up.
    Link(NodeId, NodeId, bool),
    /// A timer expires, unless it was set again after the setting with this number.
    Expire(NodeId, TimerName, u64),
    /// A disk completes some writes.
    Disk(NodeId),
    /// A clock ticks.
    Tick(NodeId),
    /// A client sends a request.
    Request,
    /// An operator sends a request.
    Administer,
    /// The next fault strikes.
    Fault,
    /// A paused or crashed node continues.
    Resume(NodeId),
    /// A partition heals.
    Heal,
}

/// Events by time. Events at the same time happen in the order in which they were planned.
#[derive(Default)]
pub(super) struct EventQueue {
    events: BTreeMap<(Micros, u64), SimEvent>,
    planned: u64,
}

impl EventQueue {
    pub(super) fn push(&mut self, at: Micros, event: SimEvent) {
        self.planned += 1;
        self.events.insert((at, self.planned), event);
    }

    pub(super) fn pop(&mut self) -> Option<(Micros, SimEvent)> {
        let ((at, _), event) = self.events.pop_first()?;
        Some((at, event))
    }
}
