//! Leadership transfer (diss. §3.10).
//!
//! The leader stops accepting commands, waits until the target's log is as long as its own, and
//! tells the target to start an election at once. If the target has not won within an election
//! timeout, the leader continues. Safety does not depend on any of this: the target is a candidate
//! like any other.
//!
//! The leader sends this order only in response to a reply from the target. If the order were sent
//! to a node that is down or frozen, it would wait there, and depose a healthy leader long after
//! the transfer has failed.

use super::bugs::ORDERS_BLINDLY;
use super::{Leadership, Message, Raft, Role, Step, Timer};
use tribunal_machine::machine::{Gate, NodeId, Outcome, RequestId, Span};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    pub(super) id: RequestId,
    pub(super) target: NodeId,
    /// True if the leader has sent `TimeoutNow` to the target since the last heartbeat.
    pub(super) is_told: bool,
}

impl Raft {
    pub(super) fn is_transferring(&self) -> bool {
        matches!(&self.role, Role::Leader(leadership) if leadership.transfer.is_some())
    }

    pub(super) fn is_transferring_to(&self, node: NodeId) -> bool {
        let Role::Leader(leadership) = &self.role else {
            return false;
        };
        let transfer = leadership.transfer.as_ref();
        transfer.is_some_and(|transfer| transfer.target == node)
    }

    pub(super) fn on_transfer(&mut self, id: RequestId, target: NodeId, step: &mut Step<'_>) {
        let is_voter = self.membership().voters.contains(&target);
        let Role::Leader(leadership) = &mut self.role else {
            return;
        };
        if !is_voter || target == step.config.id {
            let why = "it takes another voter to lead";
            return step.answer(id, Outcome::Never(why.into()));
        }
        leadership.transfer = Some(Transfer {
            id,
            target,
            is_told: false,
        });
        step.outputs.set_timer(Timer::Transfer, Span::Election);

        if step.config.has_bug(ORDERS_BLINDLY) {
            return self.hand_over_if_caught_up(step);
        }

        // The order follows a reply from the target. If entries are in flight, a reply is due
        // anyway. Otherwise, send a heartbeat, which is an append of 0 entries, to get one.
        let progress = leadership.followers.get(&target);
        if progress.is_some_and(|progress| !progress.in_flight) {
            self.send_append(target, 0, step);
        }
    }

    /// Tells the target to start an election, if it has the leader's whole log.
    pub(super) fn hand_over_if_caught_up(&mut self, step: &mut Step<'_>) {
        let (term, last_index) = (self.term, self.log.last_index());
        let Role::Leader(Leadership {
            followers,
            transfer: Some(transfer),
            ..
        }) = &mut self.role
        else {
            return;
        };
        let progress = followers.get(&transfer.target);
        let caught_up = progress.is_some_and(|progress| progress.matched == last_index);
        if caught_up && !transfer.is_told {
            transfer.is_told = true;
            let stand = Message::TimeoutNow { term };
            // The order promises nothing, so it leaves at once instead of waiting for this node's
            // disk.
            step.outputs.send_gated(transfer.target, stand, Gate::Now);
        }
    }

    /// Abandons the transfer. The outcome is unknown, because the target may still start an
    /// election if the message arrives late.
    pub(super) fn on_transfer_timeout(&mut self, step: &mut Step<'_>) {
        if let Role::Leader(leadership) = &mut self.role
            && let Some(transfer) = leadership.transfer.take()
        {
            let why = "the other node did not take over in time";
            step.answer(transfer.id, Outcome::Unknown(why.into()));
        }
    }

    /// Starts an election at once. There is no pre-vote, because nodes that hear from the leader
    /// would refuse it.
    pub(super) fn on_timeout_now(&mut self, term: u64, step: &mut Step<'_>) {
        // Stand for election only if the order is from the current term, and this node may lead.
        let stands = term == self.term && !self.leads() && self.may_campaign(step.config);
        if stands {
            self.leader = None;
            self.campaign(step);
        }
    }
}
