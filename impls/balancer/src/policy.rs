//! The choice of the next back end, by the setting `policy`: 0 at random, 1 round robin, 2 weighted
//! round robin, 3 fewest open requests, 4 consistent hashing.

use std::collections::BTreeMap;

use tribunal_own::ring::{self, mix_bits};
use tribunal_own::{Host, NodeId};

use super::{Balancer, POLICY, WEIGHT};

/// The number of the policy of consistent hashing.
pub(super) const BY_KEY: u8 = 4;

/// A policy for choosing back ends, with its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    number: u8,
    /// The weight of n1; all others have 1.
    weight: u8,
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
    last: NodeId,
    /// The number of turns by which each node is behind its share, for choices by weight.
    behind: BTreeMap<NodeId, i64>,
    /// The number of requests given to each node since the set of available nodes changed.
    pub(super) given: BTreeMap<NodeId, u64>,
}

impl Turns {
    /// Chooses one of the `free` nodes, which must not be empty. `busy` has the number of open
    /// requests of each node. `draw` seeds the random policy, and differs with each request: it has
    /// the front end, the number of its start, and the number of the request.
    pub(super) fn next(
        &mut self,
        policy: Policy,
        nodes: &[NodeId],
        free: &[NodeId],
        busy: &BTreeMap<NodeId, u64>,
        key: u64,
        draw: (NodeId, u64, u64),
    ) -> NodeId {
        if !self.given.keys().eq(free) {
            // Other nodes are available now, so the shares start again.
            self.given = free.iter().map(|node| (*node, 0)).collect();
            self.behind.clear();
        }
        let chosen = match policy.number {
            0 => {
                let (node, start, number) = draw;
                let drawn = mix_bits(mix_bits(mix_bits(node.0.into()) ^ start) ^ number);
                free[(drawn % free.len() as u64) as usize]
            }
            1 => self.round_robin(free, policy),
            2 => self.by_weight(free, policy),
            3 => {
                let waiting = |node: &&NodeId| busy.get(node).copied().unwrap_or(0);
                let least = match policy.bug {
                    Some("busiest-first") => free.iter().max_by_key(waiting),
                    _ => free.iter().min_by_key(waiting),
                };
                least.copied().unwrap_or_default()
            }
            _ => by_key(key, nodes, free, policy.bug),
        };
        self.last = chosen;
        *self.given.entry(chosen).or_default() += 1;
        chosen
    }

    fn round_robin(&self, free: &[NodeId], policy: Policy) -> NodeId {
        let later = free.iter().find(|node| **node > self.last);
        match policy.bug {
            Some("begins-with-the-first") => free[0],
            _ => *later.unwrap_or(&free[0]),
        }
    }

    /// Chooses the node that is furthest behind, to spread its turns (smooth weights, nginx 1.3.1).
    fn by_weight(&mut self, free: &[NodeId], policy: Policy) -> NodeId {
        if policy.bug == Some("weights-in-bursts") {
            let all: u64 = self.given.values().sum();
            let turns =
                |node: &NodeId| std::iter::repeat_n(*node, policy.weight_of(*node) as usize);
            let weights: Vec<NodeId> = free.iter().flat_map(turns).collect();
            return weights[all as usize % weights.len()];
        }
        let total: i64 = free.iter().map(|node| policy.weight_of(*node)).sum();
        for node in free {
            *self.behind.entry(*node).or_default() += policy.weight_of(*node);
        }
        // On a tie, the lowest node wins.
        let furthest = |node: &&NodeId| (self.behind[*node], std::cmp::Reverse(**node));
        let chosen = free.iter().max_by_key(furthest);
        let chosen = chosen.copied().unwrap_or_default();
        *self.behind.entry(chosen).or_default() -= total;
        chosen
    }
}

/// The back end of a key, by consistent hashing.
pub fn by_key(key: u64, nodes: &[NodeId], free: &[NodeId], bug: Option<&str>) -> NodeId {
    if bug == Some("keys-by-remainder") {
        return free[(mix_bits(key) % free.len() as u64) as usize];
    }

    let available = nodes.iter().copied().filter(|node| free.contains(node));
    ring::node_of_key(key, available).unwrap_or(free[0])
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
            let busy = BTreeMap::new();
            let draw = (NodeId(1), 1, request);
            turns.next(policy, &nodes, &nodes, &busy, request, draw);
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
