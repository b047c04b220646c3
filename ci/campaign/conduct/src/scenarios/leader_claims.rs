//! Tracks which nodes claim to lead, and decides whether another node has taken over from a leader.
//! Scenarios need this for the target `leader` and for the step `await failover`.
//!
//! A probe says only that a node leads, and not what it leads. That matters for a service with
//! *shards*, which divides its keys among several leaders. Say that n3 and n4 each lead a shard,
//! and n4 is killed. If n2 then claims to lead, it has taken over from n4. A claim of n3 shows
//! nothing, because n3 led before.
//!
//! A `service` is a position in the list of the system's services.

use std::collections::BTreeMap;

use tribunal_nemesis::{Leader, Node};

#[derive(Default)]
pub struct LeaderClaims {
    /// The nodes that claimed to lead when this round last chose a leader.
    known_leaders: Vec<Node>,
    /// For each service that has had a leader, true if it had several at the first sighting in the
    /// run. Later sightings do not count: after a fault, one of two claims may come from a deposed
    /// leader that has not noticed.
    has_shards: BTreeMap<usize, bool>,
}

impl LeaderClaims {
    pub fn begin_round(&mut self) {
        self.known_leaders.clear();
    }

    /// Chooses the leader for a step: the one with the highest epoch. In a tie, prefers a node that
    /// was not leading before, because the older claim may be that of a deposed leader.
    pub fn choose(&mut self, service: usize, leaders: &[Leader]) -> Option<Node> {
        let chosen = leaders
            .iter()
            .max_by_key(|it| (it.epoch, !self.known_leaders.contains(&it.node)))?;
        self.has_shards.entry(service).or_insert(leaders.len() > 1);
        self.known_leaders = leaders.iter().map(|it| it.node).collect();
        Some(chosen.node)
    }

    /// Returns the leader of each shard. Without shards, that is the node with the highest epoch.
    /// Unlike `choose`, this does not guess: in a tie the leader is unknown, and the list is empty.
    pub fn current(&mut self, service: usize, mut leaders: Vec<Leader>) -> Vec<Node> {
        // Call `choose` only to update `known_leaders` and `has_shards`.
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
        // `choose` adds the entry when it first sees a leader.
        self.has_shards.contains_key(&service)
    }

    /// Returns whether one of these nodes claimed to lead when this round last chose a leader.
    pub fn is_any_leader(&self, nodes: &[Node]) -> bool {
        nodes.iter().any(|it| self.known_leaders.contains(it))
    }

    /// Returns whether a leader is `away`, and its successor could be recognised. That needs a node
    /// among the `rest` that does not lead yet.
    pub fn expects_successor(&self, away: &[Node], rest: &[Node]) -> bool {
        self.is_any_leader(away) && rest.iter().any(|it| !self.known_leaders.contains(it))
    }

    /// Returns whether one of the remaining `leaders` has taken over. With shards, it must be a
    /// node that did not lead before.
    pub fn has_successor(&self, service: usize, leaders: &[Leader]) -> bool {
        let has_shards = self.has_shards(service);
        leaders
            .iter()
            .any(|it| !has_shards || !self.known_leaders.contains(&it.node))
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
