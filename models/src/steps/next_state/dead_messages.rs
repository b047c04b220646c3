//! Handles the dead messages of a search. A message is *dead* if the system declares that it can no
//! longer affect its receiver, such as a vote for an old term. The declaration is verified in one
//! of two ways:
//!
//! - With the reduction `dead`, such messages are dropped. The *audit* records the drops, and
//!   verifies after the search that none of these messages would have had an effect.
//! - Without the reduction, they arrive, and `check_dead_message` reports any effect as a
//!   violation.

use crate::checking::judge::DEAD_MESSAGES;
use crate::definition::system::Violation;
use crate::erased::dyn_system::AnyOutput;
use crate::state::cluster::AnyCluster;
use crate::state::delta::CoreDelta;
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep, NodeOutcome};
use crate::steps::model::AnyModel;

impl AnyModel {
    /// Reports a message that has an effect although the system declared it dead.
    pub(super) fn check_dead_message(
        &self,
        state: &AnyCluster,
        core: &mut CoreDelta,
        action: &Action,
    ) {
        let ModelStep::Deliver { slot, to, .. } = action.step else {
            return;
        };
        let message = state.network.at(slot);
        // With the reduction, dead messages are dropped before they can arrive.
        let is_checked =
            self.checks_dead_messages && !self.settings.reductions.dead && !action.is_no_op();
        if is_checked && self.system.is_dead(message, state.node(to)) {
            self.break_property(core, self.dead_message_violation(message));
        }
    }

    pub(crate) fn dead_message_violation(&self, message: &AnyEnvelope) -> Violation {
        let why = format!("{} has an effect", self.system.describe_message(message));
        Violation::new(DEAD_MESSAGES, why)
    }

    /// Drops the step's new messages that can have no effect: those to a halted node, and those
    /// that the reduction finds dead. By default, `core` sends all messages of the step.
    pub(super) fn keep_only_live_sends(
        &self,
        state: &AnyCluster,
        core: &mut CoreDelta,
        outcome: &NodeOutcome<'_>,
    ) {
        let halted_bit_set = core.halted;
        let is_live = |envelope: &&Shared<AnyEnvelope>| {
            let node = match envelope.to {
                id if halted_bit_set & 1 << id.0 != 0 => return false,
                // The sender's own state is the one after the step.
                id if id == outcome.id => outcome.node,
                id => state.node(id),
            };
            !self.settings.reductions.dead || !self.is_dead(envelope, node)
        };

        let all = || outcome.outputs.iter().filter_map(AnyOutput::envelope);
        let are_all_alive = all().all(|envelope| is_live(&envelope));
        if !are_all_alive {
            core.sent = Some(all().filter(is_live).cloned().collect());
        }
    }

    /// Returns whether the message is dead at this receiver, from the cache if possible.
    pub(crate) fn is_dead(
        &self,
        envelope: &Shared<AnyEnvelope>,
        receiver: &Shared<AnyNode>,
    ) -> bool {
        let ask = || {
            let is_dead = self.ask_if_dead(envelope, receiver);
            // Symmetry requires the same answer with the nodes renamed.
            if let Some(symmetry) = &self.symmetry {
                symmetry.compare_deadness(envelope, receiver, is_dead);
            }
            is_dead
        };
        let Some(cache) = &self.cache else {
            return ask();
        };

        // A cached answer skips `ask`, and so skips the audit and the comparison for symmetry.
        // Copies of the model that lack those two share this cache, for example to check a liveness
        // property. An answer that they have cached must not be reused here, so the key tells them
        // apart.
        let cache_key = (
            receiver.number(),
            self.audit.is_some(),
            self.symmetry.is_some(),
        );
        cache.dead_messages.get(cache_key, envelope.number(), ask)
    }

    /// Asks the system whether the message is dead, and reports a drop to the audit.
    pub(crate) fn ask_if_dead(
        &self,
        envelope: &Shared<AnyEnvelope>,
        receiver: &Shared<AnyNode>,
    ) -> bool {
        let is_dead = self.system.is_dead(envelope, receiver);
        if is_dead && let Some(audit) = &self.audit {
            audit.note_drop(envelope, receiver);
        }
        is_dead
    }
}
