//! The successor of a state.

use crate::action::{Action, Outcome, Step};
use crate::change::{Effect, Traffic};
use crate::cluster::AnyCluster;
use crate::judge::{DEAD_MESSAGES, NO_PANIC, NO_STUCK_STATE};
use crate::labels::AnyEnvelope;
use crate::memo::Reaction;
use crate::model::AnyModel;
use crate::panics::caught;
use crate::shared::Shared;
use crate::subject::Left;
use crate::system::Broken;

impl AnyModel {
    pub(crate) fn perform(&self, state: &AnyCluster, action: &Action) -> AnyCluster {
        let effect = self.effect(state, action);
        let traffic = self.traffic(state, action, &effect);
        state.after(action, &effect, traffic)
    }

    /// The effect on the core of a state. It depends only on the core and the node's reaction.
    pub(crate) fn effect(&self, state: &AnyCluster, action: &Action) -> Effect {
        let mut effect = Effect::none(state);
        if let Err(said) = caught(|| self.take(state, &mut effect, action)) {
            effect = Effect::none(state);
            self.break_property(&mut effect, Broken::new(NO_PANIC, said));
        }
        effect
    }

    fn take(&self, state: &AnyCluster, effect: &mut Effect, action: &Action) {
        self.check_burial(state, effect, action);
        match action.step {
            Step::Crash { .. } | Step::Break { .. } => effect.had_faults = true,
            Step::Halt { node } => {
                effect.had_faults = true;
                effect.halted |= 1 << node.0;
            }
            Step::Stuck => {
                let why = match state.network.is_bag() && !state.network.is_empty() {
                    true => "once all messages in flight are lost, nothing more can happen",
                    false => "nothing more can happen, although the bounds would allow it",
                };
                self.break_property(effect, Broken::new(NO_STUCK_STATE, why));
            }
            _ => {}
        }
        if let Some(Reaction::Panic(said)) = action.reaction.as_deref() {
            self.break_property(effect, Broken::new(NO_PANIC, said.clone()));
        }
        if let Some(outcome) = action.outcome() {
            effect.sent = self.departing(state, effect.halted, &outcome);
        }
        self.note(state, effect, action);
    }

    /// Reports a message that has an effect although the system declared it dead.
    fn check_burial(&self, state: &AnyCluster, effect: &mut Effect, action: &Action) {
        let (Step::Deliver { slot, to, .. }, false) = (action.step, self.settings.reductions.dead)
        else {
            return;
        };
        let message = state.network.at(slot);
        if !action.is_idle() && self.subject.is_dead(message, state.node(to)) {
            let why = format!("{} has an effect", self.subject.describe_message(message));
            self.break_property(effect, Broken::new(DEAD_MESSAGES, why));
        }
    }

    /// The sent messages that may still have an effect, unless all may. Nodes that stopped for good
    /// receive none.
    fn departing(
        &self,
        state: &AnyCluster,
        halted: u32,
        outcome: &Outcome<'_>,
    ) -> Option<Box<[Shared<AnyEnvelope>]>> {
        let lives = |envelope: &&Shared<AnyEnvelope>| {
            let node = match envelope.to {
                id if halted & 1 << id.0 != 0 => return false,
                id if id == outcome.id => outcome.node,
                id => state.node(id),
            };
            !self.settings.reductions.dead || !self.subject.is_dead(envelope, node)
        };
        let all = || outcome.left.iter().filter_map(Left::envelope);
        let are_all_alive = all().all(|envelope| lives(&envelope));
        (!are_all_alive).then(|| all().filter(lives).cloned().collect())
    }

    pub(crate) fn traffic(&self, state: &AnyCluster, action: &Action, effect: &Effect) -> Traffic {
        let mut traffic = Traffic::of(&state.network);
        match (action.step, traffic.sessions()) {
            (Step::Deliver { copy: true, .. }, _) => {}
            (Step::Deliver { slot, .. } | Step::Lose { slot }, _) => traffic.take(slot),
            (Step::Crash { node, .. }, Some(sessions)) => sessions.crash(node),
            (Step::Tell { node, peer, up }, Some(sessions)) => sessions.tell(node, peer, up),
            (Step::Break { a, b }, Some(sessions)) => sessions.cut(a, b),
            (Step::Halt { node }, Some(sessions)) => sessions.crash(node),
            (Step::Halt { node }, None) => {
                traffic.remove_if(&state.network, |envelope| envelope.to == node);
            }
            _ => {}
        }
        if let Some(outcome) = action.outcome()
            && outcome.wrote
            && self.settings.reductions.dead
        {
            // These messages will never have an effect there any more.
            traffic.remove_if(&state.network, |envelope| {
                envelope.to == outcome.id && self.subject.is_dead(envelope, outcome.node)
            });
        }
        if let Traffic::All(network) = &mut traffic {
            network.send_all(effect.sent(action));
        }
        traffic
    }

    /// Only the first violation is reported.
    pub(crate) fn break_property(&self, effect: &mut Effect, broken: Broken) {
        if effect.broken.is_none() && self.may_break(broken.property) {
            effect.broken = Some(broken.into());
        }
    }
}
