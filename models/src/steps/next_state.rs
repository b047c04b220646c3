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
//! A message is *dead* if the system declares that it can no longer affect its receiver. The module
//! `dead_messages` drops such messages, or verifies that they have no effect.

mod dead_messages;

use crate::checking::judge::{NO_PANIC, NO_STUCK_STATE};
use crate::checking::panics::catch_panic;
use crate::definition::system::Violation;
use crate::erased::dyn_system::AnyOutput;
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta};
use crate::state::memo::AnyReaction;
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::action::{Action, ModelStep};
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
    /// - `check_dead_message` reads the delivered message, but only if the reaction has an effect.
    ///   Such a reaction is stored and numbered for one node state and one message, even if another
    ///   message gives an equal result. The key has that number, and so implies the message.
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

        // The next two notes depend only on the node and its reaction. So they are already made if
        // the cache has this step.
        //
        // The *audit* of dead messages will deliver each dropped message to all later states of its
        // receiver, so it needs every step of a node.
        if let (Some(audit), Some(id), Some(reaction)) =
            (&self.audit, action.node(), &action.reaction)
        {
            audit.note_reaction((id, state.node(id)), reaction);
        }
        // `meetings` measures what the search covers, which includes the kinds of its steps. A
        // default check prefers to widen the searches that have many kinds.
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
            self.keep_only_live_sends(state, core, &outcome);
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
                // The step breaks the rule, and only the condition excuses it. With the shortcut
                // `HarmlessPersists`, a disk write completes at once, so the search never takes
                // this step while a write is still pending. The condition might hold then. Its own
                // reads need not show that: a read of the disks turns off no shortcut.
                self.turn_off_harmless_persists();
            }
        }
    }

    /// Restarts the search without the shortcut `HarmlessPersists`. Shortcuts are turned off by
    /// reads, and a read of the state machines turns off only this one.
    fn turn_off_harmless_persists(&self) {
        self.note_read(Parts::MACHINES);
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

    /// Records a violation, unless the step already has one. Only the first violation is reported.
    pub(crate) fn break_property(&self, core: &mut CoreDelta, broken: Violation) {
        if core.broken.is_none() && self.checks_property(broken.property) {
            core.broken = Some(broken.into());
        }
    }
}
