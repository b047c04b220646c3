//! Learns whether the nodes of a system have *roles*.
//!
//! Some healthy nodes refuse requests, as followers, standbys and shards do. A node's *baseline*,
//! its responses before the first fault, shows that. A role can move to another node after a fault,
//! so a refusal is then no violation at any node.
//!
//! `is_served_everywhere` answers the question for one kind of operation: followers may serve reads
//! and refuse writes. `has_roles` answers it for the whole system. It goes by the kind of the
//! *probe*, the simplest request, because a node that refuses even that may refuse anything.

use super::account::Baseline;
use super::{OperationKind, RecoveryRule, RecoveryTerms};

impl RecoveryRule {
    /// Returns whether a healthy node may refuse even a probe, as a follower, a standby or a shard
    /// does.
    pub fn has_roles(&self) -> bool {
        let RecoveryTerms {
            probe,
            nodes,
            has_standbys,
            ..
        } = &self.terms;
        // If fewer than two nodes responded before the faults, roles cannot be ruled out.
        let is_baseline_too_thin = self.count_responding(probe) < 2;
        *nodes > 1 && (*has_standbys || is_baseline_too_thin || !self.is_served_everywhere(probe))
    }

    /// Returns whether every node served this kind before the faults, apart from occasional
    /// refusals.
    pub(super) fn is_served_everywhere(&self, kind: &OperationKind) -> bool {
        // The nodes of a built-in system redirect clients to their leader, instead of refusing
        // them. So a refused read there usually means that a node is busy. It shows a role only if
        // a node refused all reads.
        if self.terms.can_redirect && *kind == self.terms.probe {
            return !self.baselines(kind).any(Baseline::has_only_refused);
        }
        // A baseline is reliable if at most a fifth of its responses are refusals.
        self.baselines(kind).all(Baseline::is_reliable)
    }

    /// Returns the number of nodes that responded to this kind before the faults.
    pub(super) fn count_responding(&self, kind: &OperationKind) -> usize {
        self.baselines(kind).filter(|it| it.responses() > 0).count()
    }

    pub(super) fn baselines(&self, kind: &OperationKind) -> impl Iterator<Item = Baseline> {
        self.accounts_of(kind).map(|it| it.baseline)
    }
}
