//! Computes who owes what while no fault is in place. Each demand is a `Debt`, for one kind of
//! operation.
//!
//! The demands depend on how the nodes treated that kind before the first fault:
//!
//! | before the faults | each node owes | the cluster owes a success at |
//! |---|---|---|
//! | every node served it | a success | a node that has served it |
//! | some nodes often refused it | a response, even an error | a node that has served it |
//! | some node always refused it, or the system `has_roles` | a response | any node |
//!
//! A debt ages while the *streaks* of its nodes go on. A streak is a node's latest requests in a
//! row without a success (`unserved`), or without any response (`unanswered`).
//!
//! The kind of the run's *probes*, usually reads, is special in one way: the run sends probes by
//! itself, so it does not depend on the clients to try that kind at a node.

use std::time::Duration;

use tribunal_nemesis::Node;

use super::account::{Account, Streak};
use super::{Debt, OperationKind, RecoveryRule};

impl RecoveryRule {
    /// Returns all current debts, the broadest first. Under a fault, there are none.
    ///
    /// `OperationKind` sorts reads and writes before the named operations. Within a kind, the
    /// cluster comes before the nodes.
    pub fn debts(&self, now: Duration) -> Vec<Debt> {
        let mut debts = Vec::new();
        if self.is_in_stretch() {
            for kind in self.accounts.keys() {
                // While nodes are away, only the listed operations must work, and any one node may
                // serve them.
                if let (Some(absence), OperationKind::Named(name)) = (&self.absence, kind) {
                    if absence.operations.contains(name) {
                        debts.extend(self.debt_of_cluster(kind, now));
                    }
                    continue;
                }
                debts.extend(self.debt_of_cluster(kind, now));
                debts.extend(self.debts_of_nodes(kind, now));
            }
        }
        debts
    }

    /// Returns the debt of the whole cluster: some node must serve this kind, if any node ever did.
    /// The debt ages only while all nodes that could serve are failing.
    fn debt_of_cluster(&self, kind: &OperationKind, now: Duration) -> Option<Debt> {
        if !self.has_served(kind) {
            return None;
        }

        let by_node = &self.accounts[kind];
        // A node that refused this kind in its baseline may serve it after a failover.
        let may_any_serve =
            self.has_roles() || by_node.values().any(|it| it.baseline.has_only_refused());
        // A node has had no request for a while, and gets no probes of this kind in their place.
        let has_lost_clients = |account: &Account| {
            *kind != self.terms.probe && now > account.last_request + self.idle_max()
        };

        let unasked = Streak::default();
        let mut streaks = Vec::new();
        for node in self.present_nodes() {
            let account = by_node.get(&node);
            if may_any_serve {
                // With roles, every node counts. One that no client has asked may be the new
                // leader. Its streak is empty and so not failing, which keeps the debt from ageing.
                streaks.push(account.map_or(&unasked, |it| &it.unserved));
            } else if let Some(account) = account
                && account.has_served()
                && !has_lost_clients(account)
            {
                // Without roles, go by the nodes that have served and still get requests.
                streaks.push(&account.unserved);
            }
        }
        let any_node = None;
        Some(self.debt(kind, any_node, &streaks, now))
    }

    /// Returns the debt of each node. A node that may refuse owes only a response, and any other
    /// node owes a success.
    fn debts_of_nodes(&self, kind: &OperationKind, now: Duration) -> Vec<Debt> {
        // Only one node may have got this kind before the faults, perhaps the leader. It is then
        // unknown how a follower treats it, and any node may have become one.
        if *kind != self.terms.probe && self.count_responding(kind) < 2 {
            return Vec::new();
        }

        let may_refuse = self.has_roles()
            || !self.is_served_everywhere(kind)
            || self.absence.as_ref().is_some_and(|it| it.may_refuse);
        let mut debts = Vec::new();
        for node in self.present_nodes() {
            let streak = match self.accounts[kind].get(&node) {
                Some(account) if may_refuse && account.has_responded() => &account.unanswered,
                Some(account) if account.has_served() => &account.unserved,
                _ => continue,
            };
            debts.push(self.debt(kind, Some(node), &[streak], now));
        }
        debts
    }

    /// Builds a debt from the streaks of the nodes that could pay it. It is failing while all of
    /// them are.
    fn debt(
        &self,
        kind: &OperationKind,
        node: Option<Node>,
        streaks: &[&Streak],
        now: Duration,
    ) -> Debt {
        let failing = Streak::common_time(streaks, now, self.idle_max());
        Debt::new(
            kind.clone(),
            node,
            streaks,
            failing,
            self.baselines(kind).sum(),
        )
    }
}
