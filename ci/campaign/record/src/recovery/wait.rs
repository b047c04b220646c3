//! Decides how long a run waits after a heal, until the system works again.
//!
//! Each demand on the system is a `Debt`, such as "n2 must serve writes", which one success *pays*.
//! The run waits until a request from after the heal has paid each debt. There are two exceptions,
//! which keep the rounds short:
//!
//! - Clients seldom try the operation (`is_worth_a_wait`).
//! - No further request seems to come (`expects_request`).
//!
//! To end the wait sooner, the run can send *probes*: cheap requests of its own.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::Node;

use super::{Debt, OperationKind, RecoveryRule};

/// After a heal, the run waits for a new request to pay each debt. If no client has sent such a
/// request within this time, the run stops waiting for that debt.
const REQUEST_WITHIN: Duration = Duration::from_secs(2);

/// The time within which a client tries again after a failure, at the usual rate.
const RETRY_WITHIN: Duration = Duration::from_millis(300);

/// An operation is rare if it makes up less than one in this many requests. A `cas` makes up about
/// a fifth.
const RARE_DIVISOR: u64 = 16;

/// The beginning of a wait for recovery. Only requests sent after it can end the wait.
#[derive(Clone, Copy)]
pub struct WaitStart {
    first_request: u64,
    at: Duration,
}

impl RecoveryRule {
    pub fn begin_wait(&self, at: Duration) -> WaitStart {
        WaitStart {
            first_request: self.next_request,
            at,
        }
    }

    /// Returns the debts for which the run must still wait after a heal. The wait is over when
    /// there are none.
    pub fn awaited(&self, start: WaitStart, now: Duration) -> Vec<Debt> {
        let mut debts = self.debts(now);
        debts.retain(|debt| {
            let is_paid_since_start = debt
                .last_paid
                .is_some_and(|number| number >= start.first_request);
            !is_paid_since_start
                && self.is_worth_a_wait(debt)
                && self.expects_request(debt, start, now)
        });
        debts
    }

    /// Returns whether an unpaid debt should hold up the next round. A debt that clients seldom try
    /// would hold up every round. So such a debt does only during an `Absence`, or if its failures
    /// are suspicious: a healthy system has them with a chance of at most 1%.
    fn is_worth_a_wait(&self, debt: &Debt) -> bool {
        // With roles, a node may refuse everything. Its clients pause after each refusal, and so
        // take long to get to a particular operation.
        let is_slow_to_try = debt.kind.is_named() && debt.node.is_some() && self.has_roles();
        let is_often_tried = self.is_frequent(&debt.kind) && !is_slow_to_try;
        is_often_tried || debt.is_suspicious() || self.absence.is_some()
    }

    /// Returns whether a kind was frequent before the faults. Reads and writes always count as
    /// frequent.
    fn is_frequent(&self, kind: &OperationKind) -> bool {
        let [of_kind, reads, writes] =
            [kind, &OperationKind::Read, &OperationKind::Write].map(|kind| {
                self.accounts_of(kind)
                    .map(|it| it.requests_before_faults)
                    .sum::<u64>()
            });
        !kind.is_named() || RARE_DIVISOR * of_kind >= reads + writes
    }

    /// Returns whether a request that could pay this debt may still come.
    fn expects_request(&self, debt: &Debt, start: WaitStart, now: Duration) -> bool {
        // A request is sure to come if every node has writers, if any node will do, or if a probe
        // can pay the debt.
        let has_client = self.terms.has_writers_everywhere
            || debt.node.is_none()
            || debt.kind == self.terms.probe;
        match &debt.failing {
            // Wait until the debt is paid, or becomes a violation.
            Some(_) if has_client => true,
            // The client that failed may have turned to another node for good, so the wait for its
            // retry is limited. The longer the failures have lasted, the longer is that wait.
            Some(time) => now < time.end + debt.age().max(RETRY_WITHIN),
            None if has_client => now < start.at + REQUEST_WITHIN,
            // The debt is not failing, and may have no client.
            None => false,
        }
    }

    /// Returns the nodes at which a probe could end this wait.
    pub fn nodes_to_probe(&self, start: WaitStart, now: Duration) -> BTreeSet<Node> {
        let mut nodes = BTreeSet::new();
        for debt in self.awaited(start, now) {
            if debt.kind == self.terms.probe {
                nodes.extend(self.present_nodes().filter(|it| debt.is_of(*it)));
            }
        }
        nodes
    }
}
