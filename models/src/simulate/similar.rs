//! Replays the *choices* of a simulation, the steps that it took, after shortening has removed some
//! of them. Similar choices replace those that have become impossible.

use crate::steps::action::{ModelStep, ReplayStep};

use super::choices::SimChoice;
use super::world::{SharedEnvelope, SimCluster};

impl SimCluster {
    /// Takes a choice or, if it is impossible, a similar one. Returns the choice that was taken.
    /// `is_lost` is true if the step's responses do not reach their clients.
    pub(super) fn take_similar(&mut self, (step, is_lost): &SimChoice) -> Option<SimChoice> {
        if let Some(taken) = self.take(step, &mut || *is_lost) {
            return Some((step.clone(), taken.answer_lost));
        }
        let similar = self.similar_step(step)?;
        let taken = self.take(&similar, &mut || *is_lost)?;
        Some((similar, taken.answer_lost))
    }

    /// Adapts a step to the current state. After other choices were removed, messages have other
    /// content, fewer persists are outstanding, and a retry may be a first request.
    fn similar_step(&self, step: &ReplayStep) -> Option<ReplayStep> {
        let outstanding = |node| self.state.node(node).outstanding;
        match *step {
            ReplayStep::Deliver(ref envelope, copy) => {
                Some(ReplayStep::Deliver(self.similar_message(envelope)?, copy))
            }
            // The message to lose is not in flight, which has the same effect.
            ReplayStep::Lose(_) => None,
            ReplayStep::Step(mut step) => {
                match &mut step {
                    ModelStep::Persist { node, count } => *count = outstanding(*node),
                    ModelStep::Crash { node, kept, .. } => *kept = outstanding(*node),
                    ModelStep::Request { again, .. } => *again = !*again,
                    _ => return None,
                }
                Some(ReplayStep::Step(step))
            }
        }
    }

    fn similar_message(&self, envelope: &SharedEnvelope) -> Option<SharedEnvelope> {
        let alike = self.state.network.deliverable().filter(|(_, other)| {
            let same_way = (other.from, other.to) == (envelope.from, envelope.to);
            same_way && other.kind == envelope.kind
        });
        // Messages are ordered by content: the last one has the highest term and says the most.
        let found = alike.last();
        found.map(|(_, other)| other.clone())
    }
}
