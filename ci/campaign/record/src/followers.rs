//! Tells followers that send their clients to the leader from nodes that have stopped working.
//!
//! Both refuse every request, and a follower may never be elected, so only their reasons differ.

use std::collections::BTreeMap;

use tribunal_adapter::Completion;
use tribunal_nemesis::Node;

/// Without case, spaces and punctuation, so that `NOT_LEADER` and `ErrWrongLeader` count too. "No
/// leader" is missing on purpose: a node that says so while another one leads is cut off.
const FOLLOWER_PHRASES: [&str; 11] = [
    "notleader",
    "notaleader",
    "nottheleader",
    "notcurrentleader",
    "notthecurrentleader",
    "nottheraftleader",
    "wrongleader",
    "notprimary",
    "nottheprimary",
    "notmaster",
    "notthemaster",
];

/// Whether a node has refused a request because it is not the leader.
pub fn is_follower_refusal(completion: &Completion) -> bool {
    let Completion::Fail(why) = completion else {
        return false;
    };
    let mut letters = why.to_ascii_lowercase();
    letters.retain(|letter| letter.is_ascii_lowercase());
    !completion.is_timeout()
        && FOLLOWER_PHRASES
            .iter()
            .any(|phrase| letters.contains(phrase))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Response {
    Served,
    NotLeader,
    Other,
}

/// The last response of each node.
#[derive(Default)]
pub struct LastResponses(BTreeMap<Node, Response>);

impl LastResponses {
    pub fn record(&mut self, node: Node, completion: &Completion, is_answer: bool) {
        let response = if is_answer {
            Response::Served
        } else if is_follower_refusal(completion) {
            Response::NotLeader
        } else {
            Response::Other
        };
        self.0.insert(node, response);
    }

    pub fn serving(&self) -> Vec<Node> {
        self.nodes_with(Response::Served)
    }

    /// The nodes that are right to refuse. If two nodes serve, a node need not lead to do that, so
    /// there are none.
    pub fn followers(&self) -> Vec<Node> {
        if self.serving().len() > 1 {
            return Vec::new();
        }
        self.nodes_with(Response::NotLeader)
    }

    fn nodes_with(&self, response: Response) -> Vec<Node> {
        let found = self.0.iter().filter(|(_, last)| **last == response);
        found.map(|(node, _)| *node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_says_that_it_is_not_the_leader() {
        for (why, expected) in [
            ("node is not the leader; try n2", true),
            ("NOT_LEADER", true),
            ("ErrWrongLeader", true),
            ("no leader", false),
            ("cannot reach the leader", false),
            ("not the leader, and forwarding timed out", false),
            ("connection refused", false),
        ] {
            assert_eq!(
                is_follower_refusal(&Completion::Fail(why.into())),
                expected,
                "{why}"
            );
        }
        assert!(!is_follower_refusal(&Completion::Info(
            "not the leader".into()
        )));
    }
}
