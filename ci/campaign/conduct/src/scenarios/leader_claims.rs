//! Tracks which nodes claim to lead, and decides whether another node has taken over a leader's
//! role. Scripts need this for the target `leader` and for the step `await failover`. A service
//! with *shards* divides its keys among several leaders.

use std::collections::BTreeMap;

use tribunal_nemesis::{Leader, Node};

#[derive(Default)]
pub struct LeaderClaims {
    /// The nodes that claimed to lead when this round last chose a leader.
    named: Vec<Node>,
    /// For each service by position, true if it had several leaders at first. Several leaders later
    /// on may be claiming the same role.
    has_shards: BTreeMap<usize, bool>,
}

impl LeaderClaims {
    pub fn begin_round(&mut self) {
        self.named.clear();
    }

    /// Chooses the leader for a step: the one with the highest epoch. In a tie, prefers a node that
    /// was not leading before.
    pub fn choose(&mut self, service: usize, leaders: &[Leader]) -> Option<Node> {
        let chosen = leaders
            .iter()
            .max_by_key(|it| (it.epoch, !self.named.contains(&it.node)))?;
        self.has_shards.entry(service).or_insert(leaders.len() > 1);
        self.named = leaders.iter().map(|it| it.node).collect();
        Some(chosen.node)
    }

    /// Returns the leader of each shard. Without shards, a claim counts only if no other claim is
    /// as new.
    pub fn current(&mut self, service: usize, mut leaders: Vec<Leader>) -> Vec<Node> {
        // Call `choose` only to update `named` and `has_shards`.
        self.choose(service, &leaders);
        if !self.has_shards(service) {
            let newest = leaders.iter().map(|it| it.epoch).max();
            leaders.retain(|it| Some(it.epoch) == newest);
            if leaders.len() > 1 {
                return Vec::new();
            }
        }
        leaders.iter().map(|it| it.node).collect()
    }

    pub fn has_shards(&self, service: usize) -> bool {
        self.has_shards.get(&service) == Some(&true)
    }

    pub fn has_had_leader(&self, service: usize) -> bool {
        self.has_shards.contains_key(&service)
    }

    /// Returns whether one of these nodes claimed to lead when this round last chose a leader.
    pub fn is_any_leader(&self, nodes: &[Node]) -> bool {
        nodes.iter().any(|it| self.named.contains(it))
    }

    /// Returns whether a role is vacant without the nodes that are `away`, and one of the `rest`
    /// could show that it has taken that role.
    pub fn expects_successor(&self, away: &[Node], rest: &[Node]) -> bool {
        self.is_any_leader(away) && rest.iter().any(|it| !self.named.contains(it))
    }

    /// Returns whether one of the remaining leaders has the vacant role, and not only that of its
    /// own shard.
    pub fn has_successor(&self, service: usize, leaders: &[Leader]) -> bool {
        let has_shards = self.has_shards(service);
        leaders
            .iter()
            .any(|it| !has_shards || !self.named.contains(&it.node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(nodes: &[Node]) -> Vec<Leader> {
        nodes
            .iter()
            .map(|&node| Leader { node, epoch: 0 })
            .collect()
    }

    #[test]
    fn the_leader_of_another_shard_is_no_successor() {
        let mut claims = LeaderClaims::default();
        assert_eq!(claims.choose(0, &leaders(&[3, 4])), Some(4));
        assert!(claims.expects_successor(&[4], &[1, 2, 3]));
        assert!(!claims.expects_successor(&[1], &[2, 3, 4]));
        assert!(!claims.expects_successor(&[4], &[3]));

        assert!(!claims.has_successor(0, &leaders(&[3])));
        assert!(claims.has_successor(0, &leaders(&[2, 3])));
        assert_eq!(claims.choose(0, &leaders(&[2, 3])), Some(2));
    }

    #[test]
    fn a_deposed_leader_that_has_not_noticed_makes_no_shard() {
        let mut claims = LeaderClaims::default();
        claims.choose(0, &leaders(&[3]));
        claims.choose(0, &leaders(&[2, 3]));
        assert!(claims.has_successor(0, &leaders(&[3])));
        assert!(!claims.has_successor(0, &[]));
    }
}
