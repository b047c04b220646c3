//! Determines the role of a node during an operation, as far as probes prove it.
//!
//! A run regularly probes each node, to ask whether it leads. A node's *peers* are the nodes of its
//! service.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::run::Leadership;
use super::stack::ServiceReport;

/// The longest gap between two probes that still says something about the time between them. An
/// election fits into a longer one.
pub const PROBE_GAP_MAX_MS: u64 = 1_200;

/// A time in which every probe of a node had the same result, in milliseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbedRole {
    pub node: String,
    pub leads: bool,
    pub from_ms: u64,
    pub until_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Leader,
    /// The node still reports that it leads, but another node has been elected since.
    DeposedLeader,
    Follower,
    Unknown,
}

/// A run's observations of roles. The default is for a history without a run.
#[derive(Clone, Copy, Default)]
pub struct Roles<'a> {
    pub leaders: &'a [Leadership],
    pub probed: &'a [ProbedRole],
    pub services: &'a [ServiceReport],
}

impl Roles<'_> {
    /// Returns the role of a node during a time, or `None` if its service has no leader.
    pub fn during(&self, node: &str, time_ms: &Range<u64>) -> Option<Role> {
        self.leaders_among_peers(node).next()?;

        Some(match self.probe_result(node, time_ms) {
            Some(true) => self.role_of_leader(node, time_ms),
            Some(false) => Role::Follower,
            None => Role::Unknown,
        })
    }

    /// Returns whether the node's service seems to have several shards, each with its own leader.
    /// The sign is that several peers led at once when the probes began.
    pub fn has_shards(&self, node: &str) -> bool {
        let leaders = BTreeSet::from_iter(self.leaders_among_peers(node).map(|it| &it.node));
        let first_probes = leaders
            .iter()
            .filter_map(|node| self.probed.iter().find(|it| it.node == **node));
        let began = self.probed.first().map_or(0, |it| it.from_ms);
        first_probes
            .filter(|it| it.leads && it.from_ms <= began + PROBE_GAP_MAX_MS)
            .count()
            > 1
    }

    /// Returns whether the node led, if the probes before and after this time agree.
    fn probe_result(&self, node: &str, time_ms: &Range<u64>) -> Option<bool> {
        let mut of_node = self.probed.iter().filter(|it| it.node == node);
        let around = of_node.find(|it| it.from_ms <= time_ms.start && time_ms.end <= it.until_ms);
        around.map(|it| it.leads)
    }

    fn role_of_leader(&self, node: &str, time_ms: &Range<u64>) -> Role {
        let own = self
            .leaders
            .iter()
            .filter(|it| it.node == node && it.from_ms <= time_ms.start);
        let Some(own) = own.max_by_key(|it| it.from_ms) else {
            return Role::Unknown;
        };

        let successors = self.leaders_among_peers(node).filter(|it| it.succeeds(own));
        let Some(successor) = successors.min_by_key(|it| it.from_ms) else {
            return Role::Leader;
        };
        // The apparent successor may lead another shard.
        if self.has_shards(node) {
            return Role::Unknown;
        }
        if successor.from_ms <= time_ms.start {
            return Role::DeposedLeader;
        }

        // A node is elected some time before a probe sees that.
        let is_much_later = successor.from_ms > time_ms.end + PROBE_GAP_MAX_MS;
        if is_much_later || self.probe_result(&successor.node, time_ms) == Some(false) {
            return Role::Leader;
        }
        Role::Unknown
    }

    /// Returns the leaders of a node's own service. The leader of another service says nothing
    /// about the node.
    fn leaders_among_peers(&self, node: &str) -> impl Iterator<Item = &Leadership> {
        let service = self
            .services
            .iter()
            .find(|it| it.nodes.iter().any(|name| name == node));
        let all = self.leaders.iter();
        all.filter(move |leader| service.is_none_or(|it| it.nodes.contains(&leader.node)))
    }
}

impl Leadership {
    /// Returns whether this leadership came after `other`, at another node.
    fn succeeds(&self, other: &Leadership) -> bool {
        // Ignore a leadership that ended before `other` began, even if its epoch is higher: a
        // system that forgets its terms counts from the start again.
        if self.node == other.node || self.until_ms.is_some_and(|until| until < other.from_ms) {
            return false;
        }
        // The epoch is 0 if the system reports none. Then the later start decides.
        match (self.epoch, other.epoch) {
            (0, _) | (_, 0) => self.from_ms > other.from_ms,
            (own, others) => own > others,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Leader => "leader",
            Role::DeposedLeader => "deposed leader",
            Role::Follower => "follower",
            Role::Unknown => "role unknown",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::failover;

    #[test]
    fn a_role_needs_a_probe_before_and_after() {
        let (leaders, probed) = failover();
        let roles = Roles {
            leaders: &leaders,
            probed: &probed,
            services: &[],
        };

        for (node, at, role) in [
            ("n1", 100, Role::Leader),
            ("n1", 9_400, Role::Leader),
            ("n2", 9_400, Role::Follower),
            // n2 may have been elected already.
            ("n1", 9_800, Role::Unknown),
            ("n2", 9_800, Role::Unknown),
            ("n1", 10_100, Role::DeposedLeader),
            ("n2", 10_100, Role::Leader),
            ("n1", 20_100, Role::Unknown),
        ] {
            assert_eq!(
                roles.during(node, &(at..at + 5)),
                Some(role),
                "{node} at {at}"
            );
        }
        assert_eq!(Roles::default().during("n1", &(0..1)), None);
    }

    #[test]
    fn the_leader_of_another_shard_deposes_no_node() {
        let (leaders, mut probed) = failover();
        probed.iter_mut().for_each(|it| it.leads = true);
        let roles = Roles {
            leaders: &leaders,
            probed: &probed,
            services: &[],
        };
        assert_eq!(roles.during("n1", &(10_100..10_105)), Some(Role::Unknown));
    }
}
