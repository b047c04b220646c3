//! Decides whether the cluster is *stuck*: it has work left, but no way to make progress that it
//! can rely on. Such a state gets the pseudo-action `Stuck`, which violates the property No Stuck
//! State.
//!
//! For example, a client waits for a response, and a leader has sent its write to the followers,
//! but has set no timer to send it again. The messages may be lost, so the cluster is stuck.

use super::ActionSink;
use crate::reductions::unlimited::NeedsFiniteBounds;
use crate::state::clients::Stage;
use crate::state::cluster::AnyCluster;
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// The ways in which a state can make progress without faults, or could with a larger budget.
///
/// Shortcuts skip optional steps that have no effect, and must not change whether a state is stuck.
/// So such a step is no prospect.
#[derive(Clone, Copy, Default)]
pub(super) struct Prospects {
    /// True if the nodes can take a step by themselves, such as a timeout, or the delivery of a
    /// message that must arrive.
    pub by_itself: bool,
    /// True if the delivery of a message would have an effect. The message may also be lost.
    pub by_message: bool,
    /// True if some node would accept a client's request.
    pub by_request: bool,
    /// True if all nodes refuse one of the planned operations.
    pub has_refused_operation: bool,
}

impl AnyModel {
    /// Adds the action `Stuck` if the cluster is stuck.
    pub(super) fn offer_stuck(&self, state: &AnyCluster, offers: ActionSink<'_>) {
        // The check for stuck states has tested nothing unless some state *owes a step*, which
        // means that it has work left.
        if !self.stats.has_owed_step() && !self.system.may_end(state) {
            self.stats.mark_owed_step();
        }
        if !offers.prospects.by_itself && self.is_stuck(state, offers.prospects) {
            offers.actions.push(Action::new(ModelStep::Stuck));
        }
    }

    /// Returns whether a state counts as stuck, given that its nodes take no step by themselves.
    fn is_stuck(&self, state: &AnyCluster, prospects: Prospects) -> bool {
        let is_awaited = state.is_awaited();
        // A client waits for a response, or all nodes refuse its operation.
        let is_client_blocked = is_awaited || prospects.has_refused_operation;
        if prospects.by_request && !is_client_blocked {
            return false;
        }

        // If no client has planned an operation, the cluster may stay in its first state.
        let is_idle = || self.plan.is_empty() && *state == self.start;
        // `may_end` is the system's answer that no work is left. Track its reads like those of a
        // property, because it could give another answer in a state that a shortcut has skipped.
        let (may_end, read) = track_reads(|| self.system.may_end(state));
        self.note_read(read);
        if may_end || is_idle() {
            return false;
        }

        if prospects.by_request {
            // A client is blocked, and only a request that is yet to be sent can help. That may be
            // luck. Say that client A waits, and that a write of client B would wake the nodes up.
            // On another path, B has sent its write earlier, and it was refused or lost in a crash.
            // That path leads to the same nodes, but with no request left, and so is stuck.
            //
            // Some shortcuts skip that path. Reporting a read of the clients' history restarts the
            // search without them.
            self.note_read(Parts::CLIENTS);
            return false;
        }

        // No node accepts a request, so only a message is left. Any message may be lost, so no
        // client may need it, either for its response or to send an operation that it has planned.
        let is_needed_by_client =
            is_awaited || state.ops().iter().any(|it| it.stage == Stage::Planned);
        let is_saved_by_message = prospects.by_message && !is_needed_by_client;
        // With `--duplicates any`, the network is a set that keeps delivered messages. It cannot
        // show whether a message is really left, so the search fails, and asks for a number.
        if is_saved_by_message && self.is_network_set {
            self.stats
                .mark_needs_finite_bounds(NeedsFiniteBounds::OnlyMessagesRemain);
        }
        !is_saved_by_message
    }
}
