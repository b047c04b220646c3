//! The queue of a simulation's future events, in virtual time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use tribunal_machine::NodeId;

use crate::state::labels::TimerName;

use super::swarm::Micros;
use super::world::SharedEnvelope;

/// A planned event. Whether it is still possible is checked when it is due.
pub(super) enum SimEvent {
    /// A message arrives from a *bag*, a network that keeps no order.
    Arrive(SharedEnvelope),
    /// A message from a bag is lost.
    Lose(SharedEnvelope),
    /// The next message of a session arrives from its *lane*, the ordered queue of one link.
    Lane { from: NodeId, to: NodeId },
    /// A node learns whether its session with a peer is up.
    Link(NodeId, NodeId, bool),
    /// A timer expires, unless it was set again. The number is the id that it got when it was set.
    Expire(NodeId, TimerName, u64),
    /// A disk completes some writes.
    Disk(NodeId),
    /// A clock ticks.
    Tick(NodeId),
    /// A client sends a request.
    Request,
    /// An operator sends a request.
    Administer,
    /// The next fault is injected.
    Fault,
    /// A paused or crashed node continues.
    Resume(NodeId),
    /// A partition heals.
    Heal,
}

/// Events by time. Events at the same time happen in the order in which they were planned.
#[derive(Default)]
pub(super) struct EventQueue {
    /// The time of each event, its sequence number, and its index in `events`.
    order: BinaryHeap<Reverse<QueueKey>>,
    events: Vec<Option<SimEvent>>,
    free_places: Vec<u32>,
    planned: u32,
}

/// An event's time, sequence number and index, packed so that comparing needs no branch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueueKey(u128);

impl QueueKey {
    fn new(at: Micros, number: u32, place: u32) -> Self {
        QueueKey(u128::from(at) << 64 | u128::from(number) << 32 | u128::from(place))
    }

    fn at(self) -> Micros {
        (self.0 >> 64) as Micros
    }

    fn place(self) -> u32 {
        self.0 as u32
    }
}

impl EventQueue {
    pub(super) fn push(&mut self, at: Micros, event: SimEvent) {
        let place = self.free_places.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() as u32 - 1
        });
        self.events[place as usize] = Some(event);

        self.planned += 1;
        let key = QueueKey::new(at, self.planned, place);
        self.order.push(Reverse(key));
    }

    /// Removes the next event, unless it comes after `limit`.
    pub(super) fn pop_until(&mut self, limit: Micros) -> Option<(Micros, SimEvent)> {
        let Reverse(key) = *self.order.peek().filter(|next| next.0.at() <= limit)?;
        self.order.pop();
        self.free_places.push(key.place());
        Some((key.at(), self.events[key.place() as usize].take()?))
    }
}
