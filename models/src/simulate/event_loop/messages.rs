//! The network of a simulation: when each message arrives, and whether it is lost or duplicated.
//!
//! A network is either a *bag* of unordered messages, or has *sessions*: connections like those of
//! TCP, with an ordered *lane* in each direction. All chances are in thousandths.
//!
//! The network duplicates only messages between nodes. To let a client's request arrive twice too,
//! a node that wraps a stateright actor sends itself a copy of the request as a message. Such a
//! *repeated request* is never lost, and every arrival of it is a duplicate.

use crate::simulate::event_queue::SimEvent;
use crate::simulate::swarm::Micros;
use crate::simulate::world::SharedEnvelope;
use crate::steps::action::ReplayStep;
use tribunal_machine::NodeId;

use super::EventLoop;

impl EventLoop {
    /// Schedules the messages that are in flight when a loop begins.
    pub(super) fn schedule_in_flight(&mut self) {
        // A bag may hold several copies of a message. A lossy network may lose the further copies,
        // so they need not arrive. But every copy must arrive in two cases:
        //
        // - Links are reliable.
        // - The system assumes a bound on delays. The model keeps that bound by stopping the
        //   receiver's clock while a message is overdue, so a forgotten copy would stop time.
        let network = &self.world.state.network;
        let must_all_arrive = self.world.has_bounded_delays() || self.world.has_reliable_links();
        let in_flight: Vec<SharedEnvelope> = if must_all_arrive && network.is_bag() {
            // All copies.
            network.bag().to_vec()
        } else {
            // A bag's equal messages only once, or all messages of the lanes.
            network.handles().cloned().collect()
        };
        for envelope in in_flight {
            self.schedule_message(&envelope);
        }
    }

    /// Schedules the arrival or the loss of a message.
    pub(super) fn schedule_message(&mut self, envelope: &SharedEnvelope) {
        let at = self.now + self.delay();
        if envelope.is_repeated_request {
            return self.schedule_repeated_request(envelope, at);
        }

        let may_lose = self.world.is_bag() && !self.world.has_reliable_links();
        let event = if may_lose && self.rng.chance(self.conditions.loss_chance) {
            SimEvent::Lose(envelope.clone())
        } else {
            self.arrival_of(envelope)
        };
        self.events.push(at, event);
    }

    /// Lets a repeated request arrive only as often as other duplicates do, and late.
    fn schedule_repeated_request(&mut self, envelope: &SharedEnvelope, earliest: Micros) {
        if self.rng.chance(self.conditions.duplicate_chance) {
            let at = earliest + self.rng.between(0, self.conditions.election_timeout);
            let event = self.arrival_of(envelope);
            self.events.push(at, event);
        }
    }

    fn arrival_of(&self, envelope: &SharedEnvelope) -> SimEvent {
        if self.world.is_bag() {
            return SimEvent::Arrive(envelope.clone());
        }
        let (from, to) = (envelope.from, envelope.to);
        SimEvent::Lane { from, to }
    }

    /// Schedules an event after the delay of a message.
    pub(in crate::simulate) fn schedule_delayed(&mut self, event: SimEvent) {
        let at = self.now + self.delay();
        self.events.push(at, event);
    }

    /// Chooses the delay of a message. Some are slower than several election timeouts.
    fn delay(&mut self) -> Micros {
        let longest = if self.rng.chance(self.conditions.slow_chance) {
            5 * self.conditions.election_timeout
        } else {
            self.conditions.delay
        };
        self.rng.between(longest / 10, longest) + 1
    }

    /// Delivers a message from a bag, perhaps as a duplicate.
    pub(super) fn arrive(&mut self, envelope: SharedEnvelope) {
        // The flag of `Deliver` is true for a duplicate, which leaves the message in flight.
        if envelope.is_repeated_request {
            self.take_replay_step(ReplayStep::Deliver(envelope, true));
            return;
        }
        if self.world.has_reliable_links() || !self.rng.chance(self.conditions.duplicate_chance) {
            return self.arrive_once(envelope);
        }
        // Deliver a duplicate, and let the remaining copy arrive later.
        self.take_replay_step(ReplayStep::Deliver(envelope.clone(), true));
        let later = self.now + self.delay() + self.rng.between(0, self.conditions.election_timeout);
        self.events.push(later, SimEvent::Arrive(envelope));
    }

    /// Delivers a message without duplicating it. Reliable links lose a message only after a crash,
    /// which may have come while it was in flight.
    fn arrive_once(&mut self, envelope: SharedEnvelope) {
        let may_lose =
            self.world.has_reliable_links() && self.world.state.has_crashed_endpoint(&envelope);
        if may_lose && self.rng.chance(self.conditions.loss_chance) {
            self.take_replay_step(ReplayStep::Lose(envelope));
        } else {
            self.take_replay_step(ReplayStep::Deliver(envelope, false));
        }
    }

    /// Delivers the next message of a session.
    pub(super) fn arrive_in_order(&mut self, from: NodeId, to: NodeId) {
        let network = &self.world.state.network;
        match network.head(from, to).map(|(_, head)| head.clone()) {
            Some(head) => self.arrive_once(head),
            None if network.has_queued(from, to) => {
                // The receiver does not know of the session yet.
                self.schedule_delayed(SimEvent::Lane { from, to });
            }
            None => {}
        }
    }

    /// Schedules the events by which nodes learn that their sessions are up or over.
    pub(super) fn schedule_link_events(&mut self) {
        let all: Vec<_> = self.world.state.network.link_events().collect();
        for (node, peer, up) in all {
            if self.link_events.insert((node, peer, up)) {
                self.schedule_delayed(SimEvent::Link(node, peer, up));
            }
        }
    }
}
