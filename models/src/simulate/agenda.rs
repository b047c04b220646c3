//! Planned events.

use std::collections::BTreeMap;

use tribunal_machine::NodeId;

use crate::labels::TimerName;

use super::swarm::Micros;
use super::world::Message;

/// A planned event. Whether it is still possible is checked when it is due.
pub(super) enum Event {
    /// A message from a bag arrives.
    Arrive(Message),
    /// A message from a bag is lost.
    Lose(Message),
    /// The next message of a session arrives.
    Lane { from: NodeId, to: NodeId },
    /// A node learns whether its session with a peer is up.
    Tell(NodeId, NodeId, bool),
    /// A timer expires, unless it was set again after the setting with this number.
    Expire(NodeId, TimerName, u64),
    /// A disk completes some writes.
    Disk(NodeId),
    /// A clock ticks.
    Tick(NodeId),
    /// A client sends a request.
    Ask,
    /// An operator sends a request.
    Administer,
    /// The next fault strikes.
    Strike,
    /// A paused or crashed node continues.
    Thaw(NodeId),
    /// A partition heals.
    Rejoin,
}

/// Events by time. Events at the same time happen in the order in which they were planned.
#[derive(Default)]
pub(super) struct Agenda {
    events: BTreeMap<(Micros, u64), Event>,
    planned: u64,
}

impl Agenda {
    pub(super) fn plan(&mut self, at: Micros, event: Event) {
        self.planned += 1;
        self.events.insert((at, self.planned), event);
    }

    pub(super) fn next(&mut self) -> Option<(Micros, Event)> {
        let ((at, _), event) = self.events.pop_first()?;
        Some((at, event))
    }
}
