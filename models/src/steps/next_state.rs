//! Computes the state that follows an action in a search.
//!
//! The action already has the *reaction* of its node: the node's new state and its outputs. This
//! file computes the rest, as two differences (`state::delta`):
//!
//! 1. `core_delta` has the faults, the clients' history, the messages to send, and any violation.
//! 2. `network_delta` has the messages that leave the network. It is computed for each state.
//!
//! `AnyCluster::apply` then builds the next state from the two.
//!
//! The two are separate so that the first can be cached. The *core* of a state is all but its
//! network and its remaining bounds, and many states share a core.
//!
//! A message is *dead* if the system declares that it can no longer affect its receiver, such as a
//! vote for an old term. That declaration is always verified:
//!
//! - With the reduction `dead`, such messages are dropped: new ones by `live_messages`, and those
//!   in flight by `network_delta`. The *audit* records the drops, and verifies after the search
//!   that none of these messages would have had an effect.
//! - Without the reduction, they arrive, and `check_dead_message` reports any effect as a
//!   violation.

use crate::checking::judge::{DEAD_MESSAGES, NO_PANIC, NO_STUCK_STATE};
use crate::checking::panics::catch_panic;
use crate::definition::system::Violation;
use crate::erased::dyn_system::AnyOutput;
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta, SentMessages};
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::memo::AnyReaction;
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep, NodeOutcome};
use crate::steps::model::AnyModel;

impl AnyModel {
    pub(crate) fn successor(&self, state: &AnyCluster, action: &Action) -> AnyCluster {
        let core = self.core_delta(state, action);
        let network = self.network_delta(state, action, &core);
        state.apply(action, &core, network)
    }

    /// Returns the effect of an action on the core of a state.
    ///
    /// The engine caches the result. Its key (`effect_key`) consists of the core, the node, the
    /// reaction, whether the step is a crash or a request (and of which operation), and whether its
    /// responses are lost. The code below also looks beyond the core, which is safe in each case:
    ///
    /// - `Stuck` asks whether messages can be lost. A step without a reaction is never cached.
    /// - `check_rules` may read anything. A reaction that breaks a rule is never cached.
    /// - `check_dead_message` reads the delivered message. That matters only if the reaction has an
    ///   effect, and such a reaction belongs to one message. So the key implies the message.
    pub(crate) fn core_delta(&self, state: &AnyCluster, action: &Action) -> CoreDelta {
        let mut core = CoreDelta::unchanged(state);
        // A panic in the system's code is a violation, and any partial effect is discarded.
        if let Err(panic) = catch_panic(|| self.fill_core_delta(state, &mut core, action)) {
            core = CoreDelta::unchanged(state);
            self.break_property(&mut core, Violation::new(NO_PANIC, panic));
        }
        core
    }

    fn fill_core_delta(&self, state: &AnyCluster, core: &mut CoreDelta, action: &Action) {
        self.check_dead_message(state, core, action);
        // The audit will deliver each dropped message to all later states of its receiver, so it
        // needs every step of a node.
        if let (Some(audit), Some(id), Some(reaction)) =
            (&self.audit, action.node(), &action.reaction)
        {
            audit.note_reaction((id, state.node(id)), reaction);
        }
        // Record the kind of this step. A default check prefers to widen the searches that have
        // many kinds of steps.
        if let Some(meetings) = &self.meetings {
            meetings.note_step(state, action);
        }

        // A crashed node restarts, and a halted node never does. A break ends the connection
        // between two nodes.
        match action.step {
            ModelStep::Crash { .. } | ModelStep::Break { .. } => core.had_faults = true,
            ModelStep::Halt { node } => {
                core.had_faults = true;
                core.halted |= 1 << node.0;
            }
            ModelStep::Stuck => {
                let why = match self.has_losable_messages(state) {
                    true => "once all messages in flight are lost, nothing more can happen",
                    false => "nothing more can happen, although the bounds would allow it",
                };
                self.break_property(core, Violation::new(NO_STUCK_STATE, why));
            }
            _ => {}
        }
        if let Some(AnyReaction::Panic(panic)) = action.reaction.as_deref() {
            self.break_property(core, Violation::new(NO_PANIC, panic.clone()));
        }

        if let Some(outcome) = action.outcome() {
            core.sent = self.live_messages(state, core.halted, &outcome);
        }
        // With unlimited duplicates, the network is a set, which holds one copy of each message.
        // A second copy can arise in two ways. The step may send the same message twice, which
        // `merge_sent` handles here. Or it may send one that is already in flight. That depends on
        // the network, so `network_delta` handles it.
        if self.is_network_set {
            core.merge_sent(action);
        }

        if action.breaks_rule() {
            self.check_rules(state, core, action.outputs());
        }
        // Update the clients' history, and the system's own record of past events.
        self.observe(state, core, action);
    }

    /// Reports the first rule that a step from this state breaks, among those that apply there. A
    /// *rule* is a property of a single step, and may have a condition on the state before the
    /// step.
    ///
    /// A search takes *shortcuts*, which skip states that differ only in parts that no property
    /// reads. So the condition runs under `track_reads`, and `note_read` gets the parts that it has
    /// read. If a shortcut affects these parts, the search restarts without that shortcut.
    fn check_rules(&self, state: &AnyCluster, core: &mut CoreDelta, outputs: &[AnyOutput]) {
        for violation in outputs.iter().filter_map(AnyOutput::broken_rule) {
            let (applies, read) = track_reads(|| self.system.applies(violation.property, state));
            self.note_read(read);
            if applies {
                self.break_property(core, violation.clone());
            } else {
                // The step breaks the rule, and only the condition excuses it. The shortcut
                // `HarmlessPersists` completes a disk write at once, and so skips the states in
                // which the node still waits for it. The condition might hold in those, so the
                // search must restart without that shortcut.
                //
                // Shortcuts are turned off by reads. So report a read of the nodes' state machines,
                // even if there was none. That read turns off only this shortcut.
                self.note_read(Parts::MACHINES);
            }
        }
    }

    /// Reports a message that has an effect although the system declared it dead.
    fn check_dead_message(&self, state: &AnyCluster, core: &mut CoreDelta, action: &Action) {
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

    /// Returns the sent messages that may still have an effect, or `None` if all of them may.
    /// `halted` is the bit set of the halted nodes, which receive no messages.
    fn live_messages(
        &self,
        state: &AnyCluster,
        halted: u32,
        outcome: &NodeOutcome<'_>,
    ) -> Option<SentMessages> {
        let is_live = |envelope: &&Shared<AnyEnvelope>| {
            let node = match envelope.to {
                id if halted & 1 << id.0 != 0 => return false,
                // The sender's own state is the one after the step.
                id if id == outcome.id => outcome.node,
                id => state.node(id),
            };
            !self.settings.reductions.dead || !self.is_dead(envelope, node)
        };
        let all = || outcome.outputs.iter().filter_map(AnyOutput::envelope);
        let are_all_alive = all().all(|envelope| is_live(&envelope));
        (!are_all_alive).then(|| all().filter(is_live).cloned().collect())
    }

    /// Returns the effect of an action on the network.
    ///
    /// For up to 64 unordered messages, that is `Removed`: a bit set of the messages that leave.
    /// `AnyCluster::apply` adds the sent messages. Any other network is `Replaced` by an edited
    /// copy, which gets the sent messages here.
    pub(crate) fn network_delta(
        &self,
        state: &AnyCluster,
        action: &Action,
        core: &CoreDelta,
    ) -> NetworkDelta {
        let mut delta = NetworkDelta::unchanged(&state.network);
        match (&mut delta, action.step) {
            // `apply_to` handles every kind of step. The other arms do the same for the bit set.
            (NetworkDelta::Replaced(network), step) => {
                // On an ordered link, a loss may take all later messages with it.
                step.apply_to(network, self.links, step.loses_rest(state))
            }
            // The message is duplicated, so it stays in flight.
            (_, ModelStep::Deliver { copy: true, .. }) => {}
            (
                NetworkDelta::Removed(gone),
                ModelStep::Deliver { slot, .. } | ModelStep::Lose { slot },
            ) => *gone |= 1 << slot,
            (_, ModelStep::Halt { node }) => {
                delta.remove_if(&state.network, |envelope| envelope.to == node);
            }
            _ => {}
        }

        if let Some(outcome) = action.outcome()
            && self.settings.reductions.dead
        {
            // Drop the messages that the node's new state makes dead. Even a step without a disk
            // write can do that, as when a candidate becomes leader and needs no more votes.
            delta.remove_if(&state.network, |envelope| {
                envelope.to == outcome.id && self.is_dead(envelope, outcome.node)
            });
        }
        // If the step sends a message that is already in flight, remove the old copy. The new copy
        // takes its place in the set.
        if self.is_network_set {
            delta.remove_resent(&state.network, action, core);
        }
        if let NetworkDelta::Replaced(network) = &mut delta {
            network.send_all(core.sent(action));
        }
        delta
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

    /// Records a violation, unless the step already has one. Only the first violation is reported.
    pub(crate) fn break_property(&self, core: &mut CoreDelta, broken: Violation) {
        if core.broken.is_none() && self.checks_property(broken.property) {
            core.broken = Some(broken.into());
        }
    }
}
