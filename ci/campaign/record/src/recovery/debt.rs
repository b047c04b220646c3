//! The demands of the rule for recovery: without a fault, each kind of operation must work again
//! within the recovery limit. A *debt* is a kind of operation that must work, at one node or at any
//! node. A *lapse* is a debt that stayed unpaid for longer than the limit.

use std::fmt;
use std::time::Duration;

use tribunal_nemesis::{Node, node_name};

use super::account::{Baseline, Streak};
use crate::uptime::{Span, length};

/// The fewest unanswered requests that rule out bad luck. One request may be lost, and so may the
/// next one on an old connection.
const FAILURES_MIN: u64 = 3;

/// The probability below which refusals in a row are a violation. A healthy system refuses some
/// requests, such as transactions that conflict, but a night of runs does not reach this.
const CHANCE_MAX: f64 = 1e-6;

/// The probability below which failures in a row are worth a wait. It is far higher than
/// `CHANCE_MAX`, because a needless wait lasts only until the next success.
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
    pub(super) failing: Option<Span>,
    /// The number of the latest request that has succeeded.
    pub(super) last_paid: Option<u64>,
    /// The numbers of refused and of unanswered requests since the latest success, within the
    /// current stretch without faults.
    refused: u64,
    unanswered: u64,
    /// The number of failures since the latest success, across all stretches.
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
    /// True if no node served even a probe.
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
    /// Builds a debt from one streak for each node that could pay it. A *streak* is a node's
    /// requests since its last success.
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

    pub fn is_of(&self, node: Node) -> bool {
        self.node.is_none_or(|own| own == node)
    }

    /// Returns whether the failures are too many to be bad luck.
    pub fn is_beyond_chance(&self) -> bool {
        self.unanswered >= FAILURES_MIN || self.chance_of(self.refused) <= CHANCE_MAX
    }

    pub(super) fn is_suspicious(&self) -> bool {
        self.chance_of(self.failures) <= SUSPICIOUS_CHANCE
    }

    /// Returns the probability that a healthy system refuses this many requests in a row.
    fn chance_of(&self, refusals: u64) -> f64 {
        self.baseline.refusal_chance().powf(refusals as f64)
    }

    pub(super) fn into_lapse(self, probe: &OperationKind, is_under_fault: bool) -> Option<Lapse> {
        Some(Lapse {
            time: self.failing?,
            is_total: self.node.is_none() && self.kind == *probe,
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
