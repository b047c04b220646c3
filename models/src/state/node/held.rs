//! The outputs that a node *holds* until its *persists*, or writes to disk, are durable.
//!
//! A vote, for example, must not leave before it is on disk. So each output has a *gate*.
//! `Gate::Durable` waits for all persists requested before it, and `Gate::Now` for none. All held
//! outputs form one queue, and no output overtakes another.

use tribunal_machine::{Gate, Machine, NodeId};

use super::{Departure, Node};
use crate::reductions::HeldMessages;

/// An output that is held back until earlier persists are durable.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct GatedOutput<M: Machine> {
    /// The number of outstanding persists, counted from the oldest, that the output waits for.
    pub(super) behind: usize,
    pub(super) departure: Departure<M>,
}

impl<M: Machine> GatedOutput<M> {
    fn message(&self) -> Option<(NodeId, &M::Message)> {
        match &self.departure {
            Departure::Send { to, message } => Some((*to, message)),
            Departure::Answer { .. } => None,
        }
    }
}

impl<M: Machine> Node<M> {
    /// Adds an output to the queue, or to `departures` if it may leave at once.
    pub(super) fn send_or_hold(
        &mut self,
        gate: Gate,
        departure: Departure<M>,
        departures: &mut Vec<Departure<M>>,
    ) {
        let behind = match gate {
            Gate::Durable => self.outstanding.len(),
            Gate::Now => 0,
        };
        // Even an ungated output must not overtake the outputs that are waiting.
        if behind == 0 && self.held.is_empty() {
            departures.push(departure);
        } else {
            self.held.push(GatedOutput { behind, departure });
        }
    }

    /// Moves the outputs that may leave to `departures`, after `count` persists have completed.
    pub(super) fn release_held(&mut self, count: usize, departures: &mut Vec<Departure<M>>) {
        for held in &mut self.held {
            held.behind = held.behind.saturating_sub(count);
        }
        let free = self.held.iter().take_while(|held| held.behind == 0);
        let free = free.count();
        departures.extend(self.held.drain(..free).map(|held| held.departure));
    }

    /// Drops the waiting messages to `peer`.
    pub(super) fn forget_held(&mut self, peer: NodeId) {
        let is_to = |held: &GatedOutput<M>| matches!(held.departure, Departure::Send { to, .. } if to == peer);
        self.held.retain(|held| !is_to(held));
    }

    /// A reduction: sorts the waiting messages, so that nodes which differ only in their order
    /// become one state. Only messages that leave in the same step change places.
    ///
    /// - A search with symmetry sorts `ByReceiver`. The network cannot tell in which order one step
    ///   has sent to different nodes.
    /// - A search with any number of duplicates on unordered links keeps them `AsSet`. The network
    ///   can then duplicate a message at will, so a second copy adds no behaviour, and is dropped.
    pub(crate) fn arrange_held(&mut self, form: HeldMessages) {
        // No output overtakes another, so each waits for at least as many persists as the output
        // before it.
        let mut behind = 0;
        for held in &mut self.held {
            behind = behind.max(held.behind);
            held.behind = behind;
        }

        let leave_together = |one: &GatedOutput<M>, other: &GatedOutput<M>| {
            one.behind == other.behind && one.message().is_some() && other.message().is_some()
        };
        for run in self.held.chunk_by_mut(leave_together) {
            match form {
                HeldMessages::AsSent => {}
                HeldMessages::ByReceiver => run.sort_by_key(|it| it.message().map(|(to, _)| to)),
                HeldMessages::AsSet => {
                    run.sort_by(|one, other| one.message().cmp(&other.message()))
                }
            }
        }
        if form == HeldMessages::AsSet {
            self.held
                .dedup_by(|one, other| one == other && one.message().is_some());
        }
    }
}
