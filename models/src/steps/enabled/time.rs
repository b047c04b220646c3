//! Offers the passing of time as actions of a search: a timer expires, or a node's clock ticks.
//!
//! By default, a timer may expire at any time. A system can assume more in two ways. With
//! `BoundedDrift`, nodes have clocks that stay close to each other. With `synchrony`, messages
//! arrive within some time, and a timer expires exactly when it is due.

use tribunal_machine::{ClockUse, NodeId};

use super::ActionSink;
use crate::definition::bounds::Limit;
use crate::reductions::shortcuts::Shortcut;
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, SetTimer, TimerName};
use crate::steps::action::ModelStep;
use crate::steps::model::AnyModel;

impl AnyModel {
    pub(super) fn offer_expiries(
        &self,
        state: &AnyCluster,
        node: NodeId,
        offers: &mut ActionSink<'_>,
    ) {
        // By symmetry, the timeouts of n1 represent those of all nodes.
        if node > NodeId(1) && self.are_nodes_alike(state) {
            return;
        }
        for &SetTimer { name: timer, limit } in &state.node(node).timers {
            if !self.may_expire(state, node, timer) {
                continue;
            }
            let spent = state.budget.left(limit) == 0;
            // With the budget spent, the action is not offered. Computing it could only mark the
            // limit as hit, or add a prospect. Skip it if both have happened already.
            if spent && self.stats.is_hit(limit) && offers.prospects.by_itself {
                continue;
            }
            let action = self.action(state, ModelStep::Expire { node, timer, limit });
            if action.is_no_op() && self.uses(Shortcut::IdleTimeouts) {
                continue;
            }
            offers.prospects.by_itself |= !action.is_no_op();
            if self.may_spend(state, limit) {
                self.offer(state, action, offers);
            }
        }
    }

    /// Returns whether a timer may expire. Without a timing assumption, it may at any time.
    pub(crate) fn may_expire(&self, state: &AnyCluster, node: NodeId, timer: TimerName) -> bool {
        self.synchrony.is_none() || self.system.is_due(state, node, timer)
    }

    /// Returns whether all nodes are interchangeable, so that n1 represents them all. Equal states
    /// are not enough, because they may contain a name: all nodes may have voted for n1.
    pub(crate) fn are_nodes_alike(&self, state: &AnyCluster) -> bool {
        let halted_bit_set = state.halted;
        self.settings.reductions.symmetry
            && state.network.is_empty()
            && halted_bit_set == 0
            && state.nodes.iter().all(|node| *node == state.nodes[0])
            // The ghost, the system's record of past events, may contain names too.
            && self.system.is_initial(&state.ghost)
            && self.system.is_symmetric()
            && *state.nodes[0] == *self.booted_node
    }

    pub(super) fn offer_ticks(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        // Count the timers of all nodes. Another node's clock may be unable to advance until this
        // one has, because clocks may drift only so far apart.
        let has_timer = state.running().any(|id| !state.node(id).timers.is_empty());
        for node in state.running() {
            if !self.may_tick(state, node) {
                continue;
            }
            // A node notices the time only when a timer or a request wakes it. So a tick is a
            // prospect only if one of these can follow. A later request may succeed at the new
            // time, but a client that waits for a response sends none.
            let may_request_follow = || !state.is_awaited();
            offers.prospects.by_itself |= has_timer || may_request_follow();
            if self.may_spend(state, Limit::Ticks) {
                let tick = self.action(state, ModelStep::Tick { node });
                offers.actions.push(tick);
            }
        }
    }

    /// Returns whether a node's clock may advance. It must not get too far ahead, and no message or
    /// timer may be overdue.
    pub(crate) fn may_tick(&self, state: &AnyCluster, node: NodeId) -> bool {
        let ClockUse::BoundedDrift { drift } = self.clock else {
            return false;
        };
        if self.undecided_node(state).is_some() {
            return false;
        }

        let drift = self.settings.bounds.drift.unwrap_or(drift);
        // Different clocks at the start do not count as drift.
        let elapsed = |node| state.clock(node).0 - self.system.clock_at_start(node).0;
        let slowest = state.running().map(elapsed).min();
        let ahead = elapsed(node) + 1 - slowest.unwrap_or_default();
        ahead <= drift && !self.is_overdue(state, node)
    }

    /// Returns whether the timing assumption requires a delivery or a timeout at this node before
    /// its clock advances.
    fn is_overdue(&self, state: &AnyCluster, node: NodeId) -> bool {
        let Some(synchrony) = self.synchrony else {
            return false;
        };
        let clock = state.clock(node);
        let late = |message: &AnyEnvelope| {
            message.to == node && clock >= synchrony.arrives_by(message.sent)
        };
        let due = |timer: &SetTimer| self.system.is_due(state, node, timer.name);
        clock.0 >= synchrony.from
            && (state.network.messages().any(late) || state.node(node).timers.iter().any(due))
    }
}
