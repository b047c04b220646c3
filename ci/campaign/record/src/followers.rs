//! Distinguishes followers, which send their clients to the leader, from nodes that have stopped
//! working.
//!
//! Both refuse every request, and the error can have any wording. But a cluster has followers only
//! if one node served at a time before the faults. Followers prove that they work when a quorum
//! needs them, or by logging [the entries that they apply](super::applied).
//!
//! An *overlap* is two successes in a row at one node, with a success at another node in between.

use std::collections::BTreeMap;

use tribunal_adapter::Completion;
use tribunal_nemesis::Node;

/// The fewest overlaps that show nodes serving side by side. At an election, the old leader may
/// still send a few responses after the first of its successor.
const OVERLAPS_MIN: u64 = 8;

/// Overlaps must also be at least one in this many successes. Among equal nodes, at least half of
/// the successes are overlaps, and elections cause far fewer.
const OVERLAPS_DIVISOR: u64 = 10;

/// The number of first successes that count as before any fault, even if a fault comes at once.
const BASELINE_SUCCESSES: u64 = 40;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Response {
    Served,
    Refused,
    Missing,
}

/// The last response of each node, and whether nodes usually serve side by side.
#[derive(Default)]
pub struct LastResponses {
    by_node: BTreeMap<Node, Response>,
    last_server: Option<Node>,
    successes: u64,
    /// The number of overlaps before the faults.
    overlaps: u64,
    has_served_side_by_side: bool,
    pub(crate) has_had_fault: bool,
}

impl LastResponses {
    /// Records a node's response. `is_answer` is true for a success, and for a refusal that the
    /// workload expects.
    pub fn record(&mut self, node: Node, completion: &Completion, is_answer: bool) {
        let response = match completion {
            _ if is_answer => Response::Served,
            Completion::Fail(_) | Completion::Refused(_) => Response::Refused,
            _ => Response::Missing,
        };
        let previous = self.by_node.insert(node, response);

        if is_answer && (!self.has_had_fault || self.successes < BASELINE_SUCCESSES) {
            let is_overlap = previous == Some(Response::Served) && self.last_server != Some(node);
            self.overlaps += u64::from(is_overlap);
            self.successes += 1;
            self.last_server = Some(node);
            self.has_served_side_by_side |=
                self.overlaps >= OVERLAPS_MIN.max(self.successes / OVERLAPS_DIVISOR);
        }
    }

    /// Returns whether only one node served at a time while the cluster was healthy.
    pub fn does_only_leader_serve(&self) -> bool {
        !self.has_served_side_by_side
    }

    pub fn serving(&self) -> Vec<Node> {
        self.nodes_with(Response::Served)
    }

    /// Returns the nodes that are right to refuse. If two nodes serve, then serving does not
    /// require leading, so there are none.
    pub fn followers(&self) -> Vec<Node> {
        if self.serving().len() > 1 || self.successes == 0 || !self.does_only_leader_serve() {
            return Vec::new();
        }
        self.nodes_with(Response::Refused)
    }

    fn nodes_with(&self, response: Response) -> Vec<Node> {
        let found = self.by_node.iter().filter(|(_, last)| **last == response);
        found.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends requests to three nodes in turn, and returns the followers. Each period lists the
    /// nodes that serve in it.
    fn followers_after(periods: &[&[Node]]) -> Vec<Node> {
        let mut responses = LastResponses::default();
        for serving in periods {
            for node in (1..=3).cycle().take(30) {
                responses.record(
                    node,
                    &Completion::Fail("MOVED".into()),
                    serving.contains(&node),
                );
            }
        }
        responses.followers()
    }

    #[test]
    fn nodes_are_followers_only_if_one_has_served_at_a_time() {
        assert_eq!(followers_after(&[&[1]]), [2, 3]);
        assert_eq!(followers_after(&[&[1], &[], &[3], &[2]]), [1, 3]);
        assert!(followers_after(&[&[1, 2, 3], &[1]]).is_empty());
        assert!(followers_after(&[&[1, 2]]).is_empty());
        assert!(followers_after(&[&[]]).is_empty());
    }
}
