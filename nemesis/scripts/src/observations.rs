//! The goals that a script's waits have for clients, and the counts of client operations that show
//! when one is reached.

use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_nemesis::{Node, node_name};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Nodes that are not away have acknowledged this number of writes.
    Writes(u64),
    /// This node has received this number of requests.
    RequestsAt(Node, u64),
    /// A write is under way: at this node, or at any.
    OpenWrite(Option<Node>),
    /// Half of the requests that are open now have received their response, or their client has
    /// given up.
    OpenRequestsEnd,
    AnySuccess,
}

impl Goal {
    pub fn describe_miss(self, away: &[Node]) -> String {
        let miss = match self {
            Goal::Writes(1) => "no write succeeded".to_owned(),
            Goal::Writes(count) => format!("fewer than {count} writes succeeded"),
            Goal::RequestsAt(node, 1) => format!("no client asked {}", node_name(node)),
            Goal::RequestsAt(node, _) => format!("too few clients asked {}", node_name(node)),
            Goal::OpenWrite(Some(node)) => format!("no client wrote to {}", node_name(node)),
            Goal::OpenWrite(None) => "no client wrote".to_owned(),
            Goal::OpenRequestsEnd => "no caller gave up".to_owned(),
            Goal::AnySuccess => "no request succeeded".to_owned(),
        };
        if away.is_empty() || !matches!(self, Goal::Writes(_) | Goal::AnySuccess) {
            return miss;
        }
        let names = Vec::from_iter(away.iter().copied().map(node_name));
        format!("{miss} without {}", names.join(" and "))
    }
}

/// Counts the operations that clients have begun since some time of the run, by node.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    since: Duration,
    by_node: BTreeMap<Node, NodeCounts>,
    /// The number of writes without an outcome at each node, whenever they began.
    open_writes: BTreeMap<Node, u64>,
    open_requests: u64,
    /// The number of requests that were open at `since`. `earlier_ends` counts those that have
    /// ended.
    earlier_requests: u64,
    earlier_ends: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct NodeCounts {
    requests: u64,
    writes: u64,
    successes: u64,
    acknowledged_writes: u64,
}

impl Observations {
    /// Counts only the operations that begin from now on.
    pub fn restart(&mut self, now: Duration) {
        self.since = now;
        self.by_node.clear();
        self.earlier_requests = self.open_requests;
        self.earlier_ends = 0;
    }

    pub fn on_invocation(&mut self, node: Node, is_write: bool) {
        let counts = self.by_node.entry(node).or_default();
        counts.requests += 1;
        counts.writes += u64::from(is_write);
        self.open_requests += 1;
        *self.open_writes.entry(node).or_default() += u64::from(is_write);
    }

    /// Counts the end of an operation. `acknowledged_by` is set for a success. After a redirect, it
    /// differs from the node that was `asked`.
    pub fn on_completion(
        &mut self,
        asked: Node,
        is_write: bool,
        invoked: Duration,
        acknowledged_by: Option<Node>,
    ) {
        *self.open_writes.entry(asked).or_default() -= u64::from(is_write);
        self.open_requests -= 1;
        if invoked < self.since {
            self.earlier_ends += 1;
            return;
        }

        if let Some(node) = acknowledged_by {
            let counts = self.by_node.entry(node).or_default();
            counts.successes += 1;
            counts.acknowledged_writes += u64::from(is_write);
        }
    }

    /// Returns the number of writes that clients have sent to nodes that are not `away`.
    pub fn sent_writes(&self, away: &[Node]) -> u64 {
        let others = self.by_node.iter().filter(|(node, _)| !away.contains(node));
        others.map(|(_, counts)| counts.writes).sum()
    }

    /// Returns whether the goal is reached. `away` are the nodes that are down, paused or cut off.
    pub fn has_reached(&self, goal: Goal, away: &[Node]) -> bool {
        let at = |node: Node| self.by_node.get(&node).copied().unwrap_or_default();
        match goal {
            Goal::Writes(least) => {
                let others = self.by_node.iter().filter(|(node, _)| !away.contains(node));
                others.map(|(_, it)| it.acknowledged_writes).sum::<u64>() >= least
            }
            Goal::RequestsAt(node, least) => at(node).requests >= least,
            Goal::OpenWrite(wanted) => self.open_writes.iter().any(|(node, open)| {
                // Count new writes even if they have ended: a quick write may be over before the
                // next poll.
                wanted.is_none_or(|wanted| wanted == *node) && open + at(*node).writes > 0
            }),
            Goal::OpenRequestsEnd => 2 * self.earlier_ends >= self.earlier_requests,
            Goal::AnySuccess => self.by_node.values().any(|it| it.successes > 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_failover_needs_a_new_write_that_another_node_has_acknowledged() {
        let mut seen = Observations::default();
        seen.on_invocation(2, true);
        seen.restart(SECOND);
        assert!(seen.has_reached(Goal::OpenWrite(Some(2)), &[]));
        assert!(!seen.has_reached(Goal::OpenWrite(Some(1)), &[]));
        seen.on_completion(2, true, Duration::ZERO, Some(2));

        // A read, a failure, and a write that was redirected to the old leader.
        for (is_write, acknowledged_by) in [(false, Some(2)), (true, None), (true, Some(1))] {
            seen.on_invocation(2, is_write);
            seen.on_completion(2, is_write, SECOND, acknowledged_by);
        }
        assert!(!seen.has_reached(Goal::Writes(1), &[1]));
        assert!(!seen.has_reached(Goal::RequestsAt(1, 1), &[1]));

        seen.on_invocation(1, true);
        seen.on_completion(1, true, SECOND, Some(3));
        assert!(seen.has_reached(Goal::Writes(1), &[1]));
        assert!(seen.has_reached(Goal::RequestsAt(1, 1), &[1]));
    }

    #[test]
    fn requests_that_do_not_wait_for_a_dependency_do_not_end_its_stall() {
        let mut seen = Observations::default();
        seen.on_invocation(1, true);
        seen.restart(SECOND);

        seen.on_invocation(1, false);
        seen.on_completion(1, false, SECOND, Some(1));
        assert!(!seen.has_reached(Goal::OpenRequestsEnd, &[]));

        seen.on_completion(1, true, Duration::ZERO, None);
        assert!(seen.has_reached(Goal::OpenRequestsEnd, &[]));
    }
}
