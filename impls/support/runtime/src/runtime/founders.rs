//! Remembers which nodes began a cluster, its *founders*, so that a wrong command line cannot
//! change its quorums.
//!
//! Say that n1 has run alone, and has data. It is then restarted with `--peer` for two new nodes.
//! If the command line decided who votes, those two would be a majority, and could outvote the only
//! node with data. So a node stores the founders from its first command line, and checks later ones
//! against them.
//!
//! If the members can change, the founders also identify the cluster, like etcd's cluster id. Two
//! nodes exchange them when they connect, and a node refuses a peer that has other founders.
//!
//! A new node of such a cluster starts with `--join`, and without founders. The protocol decides
//! who is added, and at which address. It writes the addresses and the founders into its log, as a
//! [`Roster`]. The runtime reads them from there, and does not copy them to its own file. A node
//! that waits to join refuses a cluster that has not added it.
//!
//! So there are two checks: `Members::open` checks the command line at each start, and
//! `Members::refusal_of_peer` checks each peer that connects.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;
use tribunal_machine::roster::Roster;

use super::NodeError;
use super::journal::{DynJournal, MEMBERS};

/// The members according to the command line.
#[derive(Clone, Debug)]
pub(crate) struct Claimed {
    pub node: NodeId,
    /// The nodes that count in quorums at first; none for a node that joins.
    pub founders: BTreeSet<NodeId>,
    /// True if the members can change.
    pub can_change: bool,
}

impl Claimed {
    /// Returns whether the command line has `--join`.
    fn wants_to_join(&self) -> bool {
        self.founders.is_empty()
    }
}

/// The content of the file [`MEMBERS`]. If the members can change, a node also sends it to each
/// peer that it connects to.
///
/// There are two lists of founders. `founders` is checked against this node's later command lines,
/// and `origin` against its peers. They differ in these cases:
///
/// | the node | `founders` | `origin` |
/// |---|---|---|
/// | has founded the cluster | its first command line | the same |
/// | waits to join | empty | empty |
/// | has joined | empty | the founders from the log |
/// | has data from release 0.5.0 | its next command line | empty |
///
/// Release 0.5.0 stored no founders. The next command lines of its nodes may differ from each
/// other, so they cannot identify the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Members {
    /// The founders according to this node's own first command line.
    pub founders: BTreeSet<NodeId>,
    /// The identity of the cluster; empty if it is unknown.
    origin: BTreeSet<NodeId>,
    // The addresses of added nodes. `with_roster` fills them in from the log, in a copy that is not
    // stored. So they are in the file only if release 0.6.0 wrote it.
    //
    // The number is a rank that release 0.6.0 expects to find. This release sets it to 0, and never
    // reads it.
    added: BTreeMap<NodeId, (u64, SocketAddr)>,
}

impl Members {
    /// Reads the members, or stores them for the first time. Refuses a command line that would
    /// change the quorums. `roster` is the one in the node's log.
    pub(super) fn open(
        journal: &DynJournal,
        claimed: &Claimed,
        roster: Option<&Roster>,
    ) -> Result<Members, NodeError> {
        let (folder, node) = (&journal.folder, claimed.node);
        let stored: Option<Members> = folder.load(MEMBERS).map_err(NodeError::Recover)?;
        let settled = Members::settle(stored.clone(), claimed, journal.is_empty(), roster);
        let members = settled.map_err(|why| NodeError::Options { node, why })?;

        if stored.as_ref() != Some(&members) {
            folder.store(MEMBERS, &members).map_err(NodeError::Disk)?;
        }
        Ok(members)
    }

    /// Decides between the stored members and the command line, or refuses to start. The first case
    /// that applies wins:
    ///
    /// 1. Nothing is stored: take the command line. But a node with data cannot join.
    /// 2. The node once started with `--join`: keep the stored members.
    /// 3. The node has no data yet: the command line may replace them.
    /// 4. Otherwise keep them, and refuse a command line that conflicts with them.
    fn settle(
        stored: Option<Members>,
        claimed: &Claimed,
        has_no_data: bool,
        roster: Option<&Roster>,
    ) -> Result<Self, String> {
        let mut from_command_line = Members {
            founders: claimed.founders.clone(),
            ..Members::default()
        };
        // A node with data may have begun with another command line, under release 0.5.0. So only
        // the command line of a node without data is known to name the cluster's true founders.
        if has_no_data {
            from_command_line.origin = claimed.founders.clone();
        }
        let Some(stored) = stored else {
            if claimed.wants_to_join() && !has_no_data {
                return Err("it has data of its own, and cannot join; use an empty folder".into());
            }
            return Ok(from_command_line);
        };

        // A node that has joined keeps its empty list. Otherwise, a restart without `--join` would
        // make it the founder of a new cluster.
        if stored.founders.is_empty() && claimed.can_change {
            return Ok(stored);
        }
        // A mistyped first command line can be corrected as long as there is no data.
        if has_no_data && stored.founders != claimed.founders {
            return Ok(from_command_line);
        }
        let refusal = stored.with_roster(roster).refusal_of_command_line(claimed);
        refusal.map_or(Ok(stored), Err)
    }

    /// Returns the reason to refuse a command line that conflicts with these members.
    fn refusal_of_command_line(&self, claimed: &Claimed) -> Option<String> {
        let founders = names(&self.founders);
        if !claimed.can_change {
            let now = names(&claimed.founders);
            return (self.founders != claimed.founders).then(|| {
                format!(
                    "its data belongs to a cluster of {founders}, not of {now}, and the members of \
                     this system cannot change; give the same --peer nodes as at its first start"
                )
            });
        }
        if claimed.wants_to_join() {
            return Some(format!(
                "it has founded a cluster of {founders}; leave out --join, or delete its folder if that \
                 was a mistake"
            ));
        }

        // `--peer` may leave out members, or name added ones. It must not name any other node.
        let stranger = claimed.founders.iter().find(|node| !self.has(**node))?;
        Some(format!(
            "its cluster was founded by {founders}, and --peer cannot add {stranger} to it. Leave \
             that out, start {stranger} with --join, and add it with a `reconfigure` request \
             (docs/reference/systems.md)"
        ))
    }

    /// Returns whether the node is a founder, or has been added.
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.founders.contains(&node)
            || self.origin.contains(&node)
            || self.added.contains_key(&node)
    }

    pub(super) fn origin(&self) -> &BTreeSet<NodeId> {
        &self.origin
    }

    /// Returns whether the node was started to join, and does not know its cluster yet.
    fn is_waiting(&self) -> bool {
        self.founders.is_empty() && self.origin.is_empty() && self.added.is_empty()
    }

    /// Returns the reason for the node `own` to refuse a peer with the members `other`, if there is
    /// one.
    pub(super) fn refusal_of_peer(&self, own: NodeId, other: &Members) -> Option<String> {
        // A waiting node has no founders to compare, so it accepts only a cluster that has added
        // it. Say that another new node was started without `--join` by mistake. That node believes
        // that it founds a cluster with all its peers, and would otherwise draw this one in.
        if self.is_waiting() && !other.origin.is_empty() && !other.added.contains_key(&own) {
            return Some(format!(
                "{own} waits to join, and this cluster has not added it"
            ));
        }
        self.mismatch(other)
    }

    /// Returns the reason why a node with the members `other` belongs to another cluster, if it
    /// does.
    fn mismatch(&self, other: &Members) -> Option<String> {
        let are_known = !self.origin.is_empty() && !other.origin.is_empty();
        (are_known && self.origin != other.origin).then(|| {
            let (theirs, ours) = (names(&other.origin), names(&self.origin));
            format!("founders {theirs}, not {ours}; a new node needs --join and an empty folder")
        })
    }

    /// Returns a copy of the members, extended by the roster that the protocol has decided.
    pub(super) fn with_roster(&self, roster: Option<&Roster>) -> Members {
        let mut members = self.clone();
        let Some(roster) = roster else {
            return members;
        };

        // A node that has joined learns its cluster's founders from the log.
        if members.founders.is_empty() && members.origin.is_empty() {
            members.origin.clone_from(&roster.founders);
        }
        for (node, address) in &roster.addresses {
            members.added.insert(*node, (0, *address));
        }
        members
    }

    /// The nodes that were added, with their addresses.
    pub(super) fn added(&self) -> impl Iterator<Item = (NodeId, SocketAddr)> {
        let added = self.added.iter();
        added.map(|(node, (_, address))| (*node, *address))
    }

    pub(super) fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.added.get(&node).map(|(_, address)| *address)
    }
}

fn names(nodes: &BTreeSet<NodeId>) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claimed(founders: &[u8], can_change: bool) -> Claimed {
        Claimed {
            node: NodeId(1),
            founders: founders.iter().copied().map(NodeId).collect(),
            can_change,
        }
    }

    fn founded(founders: &[u8]) -> Members {
        Members::settle(None, &claimed(founders, true), true, None).unwrap()
    }

    /// The roster of a cluster with these founders that has added a node.
    fn roster(founders: &[u8], added: u8) -> Roster {
        Roster {
            founders: claimed(founders, true).founders,
            addresses: [(NodeId(added), "127.0.0.1:2".parse().unwrap())].into(),
        }
    }

    /// The founders after a restart with data.
    fn restarted(stored: &Members, founders: &[u8], can_change: bool) -> Result<String, String> {
        let members = Members::settle(
            Some(stored.clone()),
            &claimed(founders, can_change),
            false,
            None,
        );
        members.map(|members| names(&members.founders))
    }

    #[test]
    fn a_command_line_never_changes_the_founders_of_a_node_with_data() {
        let mut pair = founded(&[1, 2]);
        assert_eq!(restarted(&pair, &[1], true).unwrap(), "n1, n2");
        assert!(
            restarted(&pair, &[1], false)
                .unwrap_err()
                .contains("cannot change")
        );
        assert!(
            restarted(&pair, &[1, 2, 3], true)
                .unwrap_err()
                .contains("start n3 with --join")
        );
        assert!(
            restarted(&pair, &[], true)
                .unwrap_err()
                .contains("leave out --join")
        );

        pair.added
            .insert(NodeId(3), (1, "127.0.0.1:1".parse().unwrap()));
        assert_eq!(restarted(&pair, &[1, 2, 3], true).unwrap(), "n1, n2");
        assert_eq!(restarted(&founded(&[]), &[1, 2, 3], true).unwrap(), "");
    }

    #[test]
    fn a_peer_that_the_log_has_added_is_accepted_but_not_stored() {
        let (pair, three) = (founded(&[1, 2]), claimed(&[1, 2, 3], true));
        let settled = Members::settle(Some(pair.clone()), &three, false, Some(&roster(&[1, 2], 3)));
        assert_eq!(settled, Ok(pair));
    }

    #[test]
    fn a_mistyped_first_start_can_be_corrected_until_there_is_data() {
        let corrected =
            Members::settle(Some(founded(&[1, 2])), &claimed(&[1, 3], false), true, None);
        assert_eq!(corrected, Ok(founded(&[1, 3])));
    }

    #[test]
    fn a_node_that_has_joined_refuses_the_founder_of_another_cluster() {
        let joined = founded(&[]).with_roster(Some(&roster(&[1], 2)));
        assert_eq!(joined.mismatch(&founded(&[1])), None);
        assert!(joined.mismatch(&founded(&[3])).is_some());
    }

    #[test]
    fn a_node_that_waits_takes_only_a_cluster_that_has_added_it() {
        let (own, waiting) = (NodeId(2), founded(&[]));
        assert!(waiting.refusal_of_peer(own, &founded(&[1, 2, 3])).is_some());

        let cluster = founded(&[1]).with_roster(Some(&roster(&[1], own.0)));
        assert_eq!(waiting.refusal_of_peer(own, &cluster), None);
    }

    #[test]
    fn only_founders_from_a_first_start_are_compared() {
        let migrated = Members::settle(None, &claimed(&[1, 2], true), false, None).unwrap();
        let alone = founded(&[1]);
        assert!(alone.mismatch(&founded(&[1, 2])).is_some());
        for other in [founded(&[1]), founded(&[]), migrated] {
            assert_eq!(
                (alone.mismatch(&other), other.mismatch(&alone)),
                (None, None)
            );
        }
    }
}
