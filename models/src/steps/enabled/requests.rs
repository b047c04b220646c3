//! Offers the requests of clients and of an operator as actions of a search.
//!
//! The clients' operations are a fixed list, the *plan*. `state.ops()` has the progress of each, at
//! the same index. A client may send its request to any running node.

use super::ActionSink;
use crate::definition::bounds::Limit;
use crate::erased::dyn_system::AnyClientOp;
use crate::reductions::shortcuts::Shortcut;
use crate::state::clients::{OpProgress, Stage};
use crate::state::cluster::AnyCluster;
use crate::steps::action::ModelStep;
use crate::steps::model::AnyModel;
use crate::steps::react::ATTEMPTS_MAX;

impl AnyModel {
    pub(super) fn offer_requests(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        self.record_plan_limits(state);
        for (index, progress) in state.ops().iter().enumerate() {
            let is_retry = progress.stage != Stage::Planned;
            if !self.may_request(state, index) {
                continue;
            }
            if is_retry && !self.may_spend(state, Limit::Retries) {
                continue;
            }

            let mut is_accepted = false;
            for node in state.running() {
                let action = self.action(state, ModelStep::request(index, node, is_retry));
                // The request changes nothing: the node refuses it at once, or repeats a known
                // result.
                let is_futile = action.is_futile_request(state);
                is_accepted |= !is_futile;
                if !(is_futile && self.uses(Shortcut::Refusals)) {
                    self.offer(state, action, offers);
                }
            }
            offers.prospects.by_request |= is_accepted;
            offers.prospects.has_refused_operation |= !is_accepted;
        }
    }

    /// Marks the limit on writes, or on reads, as hit once all those in the plan have been invoked.
    /// These two limits have no budget, and set the length of the plan instead.
    fn record_plan_limits(&self, state: &AnyCluster) {
        for (limit, reads) in [(Limit::Operations, false), (Limit::Reads, true)] {
            let mut operations = state.ops().iter().zip(&*self.plan);
            let is_uninvoked =
                |(op, plan): (&OpProgress<_>, &AnyClientOp)| plan.read == reads && op.attempts == 0;
            if !self.stats.is_hit(limit) && !operations.any(is_uninvoked) {
                self.stats.mark_hit(limit);
            }
        }
    }

    /// Returns whether a client may send a request, regardless of budgets. A retry is possible even
    /// after an answer.
    pub(crate) fn may_request(&self, state: &AnyCluster, index: usize) -> bool {
        let (planned, progress) = (&self.plan[index], &state.ops()[index]);
        if progress.stage != Stage::Planned {
            return planned.may_retry && progress.attempts < ATTEMPTS_MAX;
        }

        // A client sends one operation at a time. Its first has no earlier operations, so the flag
        // only saves the search for them.
        let is_done = |it: usize| matches!(state.ops()[it].stage, Stage::Ok(_) | Stage::Failed);
        let mut earlier = (0..index).filter(|other| self.plan[*other].client == planned.client);
        let is_client_free = planned.is_first_of_client || earlier.all(is_done);

        // An operation may also have to follow another, which must have been invoked.
        let invoked = |other: usize| state.ops()[other].attempts > 0;
        is_client_free && planned.follows.is_none_or(invoked)
    }

    /// Returns whether the client may start a new attempt after a definite refusal, even if it may
    /// not retry an open operation. Only simulations and `tribunal explore` do that.
    pub(crate) fn may_renew(&self, state: &AnyCluster, index: usize) -> bool {
        let progress = &state.ops()[index];
        progress.stage == Stage::Failed
            && self.plan[index].may_renew
            && progress.attempts < ATTEMPTS_MAX
    }

    /// Offers the requests of an operator, such as a compaction or a change of members.
    pub(super) fn offer_administration(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        for (place, each) in self.administration.iter().enumerate() {
            let limit = each.limit;
            if self.settings.bounds.get(limit) == 0 {
                continue;
            }
            for node in state.running() {
                let spent = state.budget.left(limit) == 0;
                if spent && self.stats.is_hit(limit) {
                    break;
                }
                let place = place as u8;
                let action = self.action(state, ModelStep::Administer { node, place, limit });
                if action.is_no_op() || !self.may_spend(state, limit) {
                    continue;
                }
                // An operator need not act, so this step does not count as a prospect.
                self.offer(state, action, offers);
            }
        }
    }
}
