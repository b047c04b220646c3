//! Verifies that the messages which a search dropped as dead could not have had an effect.
//!
//! A system declares them dead by an argument about its correct version, which a mistake can undo.
//! So the search notes each dropped message with the state of its receiver, and each step of a node.
//! Afterwards, every state that the receiver could reach from there gets the message. If none reacts,
//! keeping the message would have added no behaviour: its first effect would be in such a state.
//!
//! If one reacts, the search is repeated with all messages. A search that is paused and resumed
//! verifies each stretch by itself.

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

#[derive(Default)]
pub(crate) struct DeadAudit {
    /// For each message, the states of its receiver in which it was dropped.
    dropped: Mutex<FxHashMap<Shared<AnyEnvelope>, NodeStates>>,
    /// For each state of a node, those that follow it.
    successors: Mutex<FxHashMap<(NodeId, Shared<AnyNode>), NodeStates>>,
    /// The reactions that this thread has noted, which spares it the lock.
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

        // Only interned reactions have numbers.
        match reaction.content_hash() {
            Some(_) => self.noted.get((), reaction.number(), note),
            None => note(),
        };
    }

    /// Whether a dropped message has an effect in a later state of its receiver.
    pub(crate) fn finds_effect(&self, model: &AnyModel) -> bool {
        let successors = self.successors.lock();
        for (message, receivers) in self.dropped.lock().iter() {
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
