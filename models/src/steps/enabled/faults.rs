//! Offers faults as actions of a search: halts, crashes, damaged disks and lost messages. A cluster
//! cannot rely on a fault to make progress, so none of these actions counts as a prospect.

use tribunal_machine::assumptions::Links;

use super::ActionSink;
use crate::definition::bounds::Limit;
use crate::reductions::shortcuts::Shortcut;
use crate::state::cluster::AnyCluster;
use crate::state::labels::AnyEnvelope;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

impl AnyModel {
    /// Offers to stop a node for good. After a crash, in contrast, a node restarts at once.
    pub(super) fn offer_halts(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        for node in state.running() {
            if self.may_spend(state, Limit::Halts) {
                offers.actions.push(Action::new(ModelStep::Halt { node }));
            }
        }
    }

    pub(super) fn offer_crashes(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        let spent = state.budget.left(Limit::Crashes) == 0;
        // No budget is left and the limit is already marked, so there is no need to compute the
        // crashes.
        if spent && self.stats.is_hit(Limit::Crashes) {
            return;
        }
        // Only a *bag*, a network of unordered messages, is unaffected by a crash. With sessions,
        // even a crash that leaves the node unchanged breaks its sessions.
        let may_skip = self.uses(Shortcut::IdleCrashes) && state.network.is_bag();
        let damages_disk = false;
        for action in self.crashes(state, damages_disk) {
            let is_skipped = may_skip && action.is_no_op();
            if !is_skipped && self.may_spend(state, Limit::Crashes) {
                self.offer(state, action, offers);
            }
        }
    }

    /// The crashes of all running nodes, each once for every number of its pending disk writes that
    /// may survive.
    fn crashes(&self, state: &AnyCluster, damaged: bool) -> impl Iterator<Item = Action> {
        state.running().flat_map(move |node| {
            let kept = 0..=state.node(node).outstanding;
            kept.map(move |kept| self.action(state, ModelStep::crash(node, kept, damaged)))
        })
    }

    pub(super) fn offer_damages(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        let is_asked_for = self.settings.bounds.get(Limit::Damages) > 0;
        if !is_asked_for || !self.may_damage(state) || !self.may_spend(state, Limit::Damages) {
            return;
        }
        let damages_disk = true;
        for action in self
            .crashes(state, damages_disk)
            .filter(|it| !it.is_no_op())
        {
            self.offer(state, action, offers);
        }
    }

    /// Returns whether a disk may be damaged. Other nodes must have the data, and all earlier
    /// damage must be repaired.
    pub(crate) fn may_damage(&self, state: &AnyCluster) -> bool {
        let repairs = |node| self.system.repairs(node, state.node(node));
        state.nodes().count() > 1 && !state.nodes().any(repairs)
    }

    pub(super) fn offer_losses(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        // A system that assumes a time of arrival also assumes that no message is lost.
        let lossless = self.synchrony.is_some();
        // With the shortcut, a message that is never delivered counts as lost. Explicit losses are
        // then needed only to make room in a full network.
        let is_skipped = self.uses(Shortcut::Losses) && !offers.is_network_full;
        if lossless || is_skipped {
            return;
        }
        for (slot, envelope) in state.network.deliverable() {
            if self.may_lose(state, envelope) {
                offers.actions.push(Action::new(ModelStep::Lose { slot }));
            }
        }
    }

    /// Returns whether the loss of this message is a step. Sessions lose messages only by breaking.
    pub(crate) fn may_lose(&self, state: &AnyCluster, envelope: &AnyEnvelope) -> bool {
        match self.links {
            Links::Lossy => !envelope.is_repeated_request,
            Links::Sessions => false,
            // These links guarantee delivery only between nodes that never crash.
            Links::Reliable | Links::Ordered => state.has_crashed_endpoint(envelope),
        }
    }
}
