//! The demands of a run's liveness check: while no fault is in place, each kind of operation must
//! work again within the recovery limit.
//!
//! A `Debt` is one demand, such as "n2 must serve writes" or "some node must serve reads", with the
//! failed requests since it was last met. One successful request meets, or *pays*, it. If its
//! requests keep failing for the whole limit, it becomes a `Lapse`: an outage, which is a
//! violation.
//!
//! A healthy system fails some requests too. So this file also decides when failures are too many
//! for bad luck. Suppose that the system refused one write in ten before the first fault. Then a
//! few refusals in a row are *suspicious*, and delay the next fault. About six have a chance of one
//! in a million, and can be a violation. A request without any response weighs more: three are
//! always enough.

use std::fmt;
use std::time::Duration;

use tribunal_nemesis::{Node, node_name};

use super::account::{Baseline, Streak};
use crate::uptime::{Span, length};

/// The fewest unanswered requests that rule out bad luck. One request may be lost, and so may the
/// next one on an old connection.
const FAILURES_MIN: u64 = 3;

/// The probability below which refusals in a row are a violation. A healthy system refuses some
/// requests, such as transactions that conflict. But a series that is this unlikely should not
/// occur by chance even in a night of runs.
const CHANCE_MAX: f64 = 1e-6;

/// The probability below which failures in a row are suspicious. After a heal, the run then waits
/// for a success before it injects the next fault, even if the operation is rare. This is far
/// higher than `CHANCE_MAX`, because a needless wait lasts only until the next success.
const SUSPICIOUS_CHANCE: f64 = 0.01;

/// A kind of operation. The broadest kinds sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OperationKind {
    Read,
    Write,
    /// The operations with this name.
    Named(String),
}

/// A kind of operation that must work.
pub struct Debt {
    pub kind: OperationKind,
    /// The node that must serve, or `None` if any node will do.
    pub node: Option<Node>,
    /// The span in which its requests have been failing. `None` if they are not.
    pub(super) failing: Option<Span>,
    /// The latest request that has succeeded. Requests are numbered in the order in which they are
    /// sent.
    pub(super) last_paid: Option<u64>,
    /// The numbers of refused and of unanswered requests since the latest success or heal.
    refused: u64,
    unanswered: u64,
    /// The number of failures since the latest success, even if there have been faults in between.
    failures: u64,
    last_error: String,
    /// The successes and refusals of this kind before the first fault, at all nodes.
    baseline: Baseline,
}

/// A debt that has outlasted the limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lapse {
    pub kind: OperationKind,
    pub node: Option<Node>,
    pub time: Span,
    pub last_error: String,
    /// True if no node served even the simplest request, the workload's *probe*. That is usually a
    /// read.
    pub is_total: bool,
    /// True if most requests got no response, rather than an error.
    pub has_hung: bool,
    /// True if this kind of operation nearly always worked before the faults.
    pub was_reliable: bool,
    /// True if some nodes were away, under a fault that the system has promised to serve through.
    pub is_under_fault: bool,
}

impl OperationKind {
    pub fn of(is_write: bool) -> OperationKind {
        if is_write {
            OperationKind::Write
        } else {
            OperationKind::Read
        }
    }

    pub fn is_named(&self) -> bool {
        matches!(self, OperationKind::Named(_))
    }
}

impl Debt {
    /// Builds a debt from one `Streak` for each node that could pay it. A streak counts that node's
    /// latest failed requests in a row, and remembers its last success.
    pub(super) fn new(
        kind: OperationKind,
        node: Option<Node>,
        streaks: &[&Streak],
        failing: Option<Span>,
        baseline: Baseline,
    ) -> Debt {
        let mut errors = streaks.iter().map(|it| it.last_error.as_str());
        let last_error = errors.find(|it| !it.is_empty()).unwrap_or("no response");
        let fewest_failures = streaks.iter().map(|it| it.failures).min().unwrap_or(0);
        // Count the failures as if every node had had only the fewest. Many failures at one node
        // say little while another, which may serve, has hardly been asked.
        Debt {
            kind,
            node,
            failing,
            last_paid: streaks.iter().filter_map(|it| it.last_success).max(),
            refused: streaks.iter().map(|it| it.refusals).sum(),
            unanswered: streaks.iter().map(|it| it.requests - it.refusals).sum(),
            failures: fewest_failures * streaks.len() as u64,
            last_error: last_error.to_owned(),
            baseline,
        }
    }

    /// Returns how long the debt's requests have been failing.
    pub fn age(&self) -> Duration {
        self.failing.as_ref().map_or(Duration::ZERO, length)
    }

    /// Returns whether a success at this node would pay the debt.
    pub fn is_of(&self, node: Node) -> bool {
        self.node.is_none_or(|debtor| debtor == node)
    }

    /// Returns whether the failures are too many to be bad luck, and so can be a violation.
    pub fn is_beyond_chance(&self) -> bool {
        self.unanswered >= FAILURES_MIN || self.chance_of(self.refused) <= CHANCE_MAX
    }

    /// Returns whether the failures are unlikely enough for a wait, though perhaps not for a
    /// violation.
    pub(super) fn is_suspicious(&self) -> bool {
        self.chance_of(self.failures) <= SUSPICIOUS_CHANCE
    }

    /// Returns the probability that a healthy system refuses this many requests in a row.
    fn chance_of(&self, refusals: u64) -> f64 {
        self.baseline.refusal_chance().powf(refusals as f64)
    }

    /// Converts the debt into a violation; `None` if its requests are not failing. `probe` is the
    /// kind of the workload's simplest request.
    pub(super) fn into_lapse(self, probe: &OperationKind, is_under_fault: bool) -> Option<Lapse> {
        // A debt without a node fails only if all nodes do.
        let has_failed_everywhere = self.node.is_none();
        Some(Lapse {
            time: self.failing?,
            is_total: has_failed_everywhere && self.kind == *probe,
            has_hung: self.unanswered > self.refused,
            was_reliable: self.baseline.is_reliable(),
            is_under_fault,
            kind: self.kind,
            node: self.node,
            last_error: self.last_error,
        })
    }
}

impl fmt::Display for Lapse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.kind, self.node.map(node_name)) {
            (OperationKind::Read, None) => write!(f, "no node served a read"),
            (OperationKind::Read, Some(node)) => write!(f, "{node} served no read"),
            (OperationKind::Write, None) => write!(f, "no write was acknowledged"),
            (OperationKind::Write, Some(node)) => write!(f, "no write was acknowledged by {node}"),
            (OperationKind::Named(name), None) => write!(f, "no {name} took effect"),
            (OperationKind::Named(name), Some(node)) => {
                write!(f, "no {name} took effect at {node}")
            }
        }
    }
}
