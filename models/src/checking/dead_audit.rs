//! Verifies that the messages which a search dropped as dead could not have had an effect.
//!
//! A system declares messages dead (harmless forever) by an argument about its correct version,
//! which a bug can undo. So the search records each dropped message with the state of its receiver,
//! and each step of a node. Afterwards, the message is delivered to every state that the receiver
//! could reach from there. If no state reacts, keeping the message would have added no behaviour,
//! because its first effect would be in such a state.
//!
//! If a state reacts, the search is repeated with all messages. A search that is paused and resumed
//! verifies each stretch separately.

use parking_lot::Mutex;
use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_machine::NodeId;

use crate::erased::dyn_system::AnyInput;
use crate::state::fact_cache::FactCache;
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::memo::AnyReaction;
use crate::state::shared::Shared;
use crate::steps::model::AnyModel;

type NodeStates = FxHashSet<Shared<AnyNode>>;

/// The dropped messages and the steps of nodes that a search has recorded.
#[derive(Default)]
pub(crate) struct DeadAudit {
    /// For each message, the states of its receiver in which it was dropped.
    dropped: Mutex<FxHashMap<Shared<AnyEnvelope>, NodeStates>>,
    /// The states that follow each state of a node.
    successors: Mutex<FxHashMap<(NodeId, Shared<AnyNode>), NodeStates>>,
    /// The reactions that this thread has already recorded, so that it can skip the lock.
    noted: FactCache,
}

impl DeadAudit {
    pub(crate) fn note_drop(&self, message: &Shared<AnyEnvelope>, receiver: &Shared<AnyNode>) {
        let mut dropped = self.dropped.lock();
        dropped
            .entry(message.clone())
            .or_default()
            .insert(receiver.clone());
    }

    pub(crate) fn has_drops(&self) -> bool {
        !self.dropped.lock().is_empty()
    }

    /// Records the state that follows `before`, if the reaction has an effect.
    pub(crate) fn note_reaction(
        &self,
        (id, before): (NodeId, &Shared<AnyNode>),
        reaction: &Shared<AnyReaction>,
    ) {
        let AnyReaction::Effect { node, .. } = &**reaction else {
            return;
        };
        let note = || {
            let mut successors = self.successors.lock();
            successors
                .entry((id, before.clone()))
                .or_default()
                .insert(node.clone())
        };

        // Only interned reactions have numbers, and only they have a cached hash.
        match reaction.content_hash() {
            Some(_) => self.noted.get((), reaction.number(), note),
            None => note(),
        };
    }

    /// Returns whether a dropped message has an effect in a later state of its receiver.
    pub(crate) fn finds_effect(&self, model: &AnyModel) -> bool {
        let successors = self.successors.lock();
        for (message, receivers) in self.dropped.lock().iter() {
            // Visit every state that the receiver reached from the states in which the message was
            // dropped.
            let mut waiting: Vec<_> = receivers.iter().collect();
            let mut seen: FxHashSet<_> = receivers.iter().collect();
            while let Some(node) = waiting.pop() {
                let (reaction, _) =
                    model.react_uncached(message.to, node, AnyInput::Message(message));
                if !matches!(reaction, AnyReaction::NoOp) {
                    return true;
                }

                let later = successors.get(&(message.to, node.clone()));
                waiting.extend(
                    later
                        .into_iter()
                        .flatten()
                        .filter(|next| seen.insert(*next)),
                );
            }
        }
        false
    }
}
