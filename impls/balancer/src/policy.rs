//! Chooses the node that executes a request. Every node of the balancer is a *front end*, which
//! receives requests from clients, and a *back end*, which executes them. A back end is *available*
//! to a front end unless that suspects it of having failed.
//!
//! The setting `policy` selects one of five rules: at random, round robin, by weight, the fewest
//! open requests, or by key. Each front end applies the rule by itself, and keeps its earlier
//! choices in `Turns`.
//!
//! A branch that compares `bug` with a name is a seeded bug.

use std::collections::BTreeMap;

use tribunal_own::ring::{self, mix_bits};
use tribunal_own::{Host, NodeId};

use super::{Balancer, POLICY, WEIGHT};

// The values of the setting `policy`.
const RANDOM: u8 = 0;
pub(super) const ROUND_ROBIN: u8 = 1;
pub(super) const BY_WEIGHT: u8 = 2;
pub(super) const FEWEST_OPEN: u8 = 3;
/// Consistent hashing.
pub(super) const BY_KEY: u8 = 4;

/// A policy for choosing back ends, with its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The value of the setting `policy`, such as `ROUND_ROBIN`.
    number: u8,
    /// The weight of n1; all others have 1.
    weight: u8,
    /// The name of the seeded bug that is turned on, if any.
    bug: Option<&'static str>,
}

impl Policy {
    pub(super) fn from_host(host: &Host<'_, Balancer>) -> Policy {
        Policy {
            number: host.setting(POLICY.name),
            weight: host.setting(WEIGHT.name),
            bug: host.bug(),
        }
    }

    pub(super) fn is_by_key(self) -> bool {
        self.number == BY_KEY
    }

    fn weight_of(self, node: NodeId) -> i64 {
        match node {
            NodeId(1) => self.weight.into(),
            _ => 1,
        }
    }
}

/// A front end's record of its earlier choices of back ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Turns {
    /// The back end of the latest request, after which round robin continues.
    last: NodeId,
    /// The number of turns by which each node is behind its share, for choices by weight.
    behind: BTreeMap<NodeId, i64>,
    /// For each available node, the number of requests that it was given since the set of available
    /// nodes changed. The model's properties read this, to check that the shares are fair.
    pub(super) given: BTreeMap<NodeId, u64>,
}

impl Turns {
    /// Chooses one of the `available` nodes, which must not be empty. `nodes` are all nodes of the
    /// cluster, and `open_requests` counts this front end's unanswered requests at each.
    ///
    /// A state machine must be deterministic, so the random policy hashes `seed`, which differs
    /// with each request. It has the front end, the number of times that this has started, and the
    /// number of the request since then.
    pub(super) fn next(
        &mut self,
        policy: Policy,
        nodes: &[NodeId],
        available: &[NodeId],
        open_requests: &BTreeMap<NodeId, u64>,
        key: u64,
        seed: (NodeId, u64, u64),
    ) -> NodeId {
        if !self.given.keys().eq(available) {
            // Other nodes are available now, so the shares start again.
            self.given = available.iter().map(|node| (*node, 0)).collect();
            self.behind.clear();
        }
        let chosen = match policy.number {
            RANDOM => {
                let (front_end, starts, request) = seed;
                let drawn = mix_bits(mix_bits(mix_bits(front_end.0.into()) ^ starts) ^ request);
                available[(drawn % available.len() as u64) as usize]
            }
            ROUND_ROBIN => self.round_robin(available, policy),
            BY_WEIGHT => self.by_weight(available, policy),
            FEWEST_OPEN => {
                let waiting = |node: &&NodeId| open_requests.get(node).copied().unwrap_or(0);
                let least = match policy.bug {
                    Some("busiest-first") => available.iter().max_by_key(waiting),
                    _ => available.iter().min_by_key(waiting),
                };
                least.copied().unwrap_or_default()
            }
            // `BY_KEY`.
            _ => by_key(key, nodes, available, policy.bug),
        };
        self.last = chosen;
        *self.given.entry(chosen).or_default() += 1;
        chosen
    }

    fn round_robin(&self, available: &[NodeId], policy: Policy) -> NodeId {
        let later = available.iter().find(|node| **node > self.last);
        match policy.bug {
            Some("begins-with-the-first") => available[0],
            _ => *later.unwrap_or(&available[0]),
        }
    }

    /// Chooses the node that is furthest behind, to spread its turns (smooth weights, nginx 1.3.1).
    fn by_weight(&mut self, available: &[NodeId], policy: Policy) -> NodeId {
        if policy.bug == Some("weights-in-bursts") {
            return self.by_weight_in_bursts(available, policy);
        }

        // In each turn, every node falls behind by its weight, and the chosen one catches up by the
        // sum of all weights. With the weights 2, 1 and 1, the order is n1, n2, n3, n1.
        let total: i64 = available.iter().map(|node| policy.weight_of(*node)).sum();
        for node in available {
            *self.behind.entry(*node).or_default() += policy.weight_of(*node);
        }
        // On a tie, the lowest node wins.
        let furthest = |node: &&NodeId| (self.behind[*node], std::cmp::Reverse(**node));
        let chosen = available.iter().max_by_key(furthest);
        let chosen = chosen.copied().unwrap_or_default();
        *self.behind.entry(chosen).or_default() -= total;
        chosen
    }

    /// A seeded bug: gives each node all its turns in a row.
    fn by_weight_in_bursts(&self, available: &[NodeId], policy: Policy) -> NodeId {
        let requests_so_far: u64 = self.given.values().sum();
        let turns = |node: &NodeId| std::iter::repeat_n(*node, policy.weight_of(*node) as usize);
        let rotation: Vec<NodeId> = available.iter().flat_map(turns).collect();
        rotation[requests_so_far as usize % rotation.len()]
    }
}

/// Returns the back end of a key, by consistent hashing among the available nodes. When a node
/// becomes unavailable, only its own keys move. With the seeded bug, most keys do.
pub fn by_key(key: u64, nodes: &[NodeId], available: &[NodeId], bug: Option<&str>) -> NodeId {
    if bug == Some("keys-by-remainder") {
        return available[(mix_bits(key) % available.len() as u64) as usize];
    }

    let candidates = nodes
        .iter()
        .copied()
        .filter(|node| available.contains(node));
    ring::node_of_key(key, candidates).unwrap_or(available[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(number: u8, requests: u64) -> Vec<u64> {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let policy = Policy {
            number,
            weight: 4,
            bug: None,
        };
        let mut turns = Turns::default();
        for request in 0..requests {
            let open_requests = BTreeMap::new();
            let seed = (NodeId(1), 1, request);
            turns.next(policy, &nodes, &nodes, &open_requests, request, seed);
        }
        turns.given.into_values().collect()
    }

    /// By Hoeffding's inequality, a fair choice deviates by more than `furthest` in only one of
    /// 10^9 such tests.
    #[test]
    fn chance_gives_each_its_share() {
        let requests = 100_000;
        let furthest = (requests as f64 * (2.0 * 5.0 * 1e9_f64).ln() / 2.0).sqrt();
        for share in given(0, requests) {
            assert!(
                (share as f64 - requests as f64 / 5.0).abs() < furthest,
                "{share}"
            );
        }
    }

    #[test]
    fn turns_and_weights_are_exact() {
        assert_eq!(given(1, 1_000), [200; 5]);
        assert_eq!(given(2, 800), [400, 100, 100, 100, 100]);
    }

    #[test]
    fn only_the_keys_of_a_removed_node_move() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let mut moved = 0;
        for key in 0..10_000 {
            let before = by_key(key, &nodes, &nodes, None);
            let after = by_key(key, &nodes, &nodes[1..], None);
            assert!(before == NodeId(1) || before == after);
            moved += usize::from(before != after);
        }
        assert!((1_000..3_500).contains(&moved), "{moved}");
    }
}
