//! Who belongs to a cluster: its founders, and the addresses of nodes that were added later.
//!
//! The founders are the nodes of the first command line. They are stored, because they are the first
//! quorum: two new nodes that a later command line adds would outvote the only one that has data.
//!
//! If the members can change, a new node starts without founders, and a leader adds it with its
//! address. Nodes pass such addresses on in their greetings, and greet again when they learn one. So
//! whoever receives the entry that adds a node has stored its address before.
//!
//! Only a change that a leader has put into its log brings an address, and that of the latest epoch
//! counts. A leader accepts a change only after it has committed an entry of its own epoch, and only for
//! a node that is no member. So no earlier entry that adds this node can take effect any more.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tribunal_machine::NodeId;

use super::NodeError;
use super::journal::{DataFolder, DynJournal, JournalError, MEMBERS};

/// The ranks that each epoch has for the addresses of one node.
const RANKS_PER_EPOCH: u64 = 1 << 16;

/// What a command line says about the members.
#[derive(Clone, Debug)]
pub(crate) struct Claimed {
    pub node: NodeId,
    /// The nodes that count in quorums at first; none for a node that joins.
    pub founders: BTreeSet<NodeId>,
    /// Whether the members can change.
    pub can_change: bool,
}

/// The content of the file [`MEMBERS`]. A greeting has it too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Members {
    /// None for a node that has joined.
    pub founders: BTreeSet<NodeId>,
    /// The founders of the node's cluster, by which other clusters are told from it. A node that joins
    /// learns them from the first peer that has added it. A folder of release 0.5.0 has none: it gets its founders from the
    /// next command line, which may differ from that of other nodes.
    origin: BTreeSet<NodeId>,
    /// Each address with its rank, which grows with the epoch in which the node was added. The highest counts.
    added: BTreeMap<NodeId, (u64, SocketAddr)>,
}

impl Members {
    /// The stored members, or the claimed ones for a node without any data.
    fn settle(stored: Option<Members>, claimed: &Claimed, is_empty: bool) -> Result<Self, String> {
        let mut first = Members {
            founders: claimed.founders.clone(),
            ..Members::default()
        };
        if is_empty {
            first.origin = claimed.founders.clone();
        }
        let Some(stored) = stored else {
            if claimed.founders.is_empty() && !is_empty {
                return Err("it has data of its own, and cannot join; use an empty folder".into());
            }
            return Ok(first);
        };

        // A node that has joined stays one, or it would found a cluster by a forgotten flag.
        if stored.founders.is_empty() && claimed.can_change {
            return Ok(stored);
        }
        if is_empty && stored.founders != claimed.founders {
            return Ok(first);
        }
        stored.refusal(claimed).map_or(Ok(stored.clone()), Err)
    }

    fn refusal(&self, claimed: &Claimed) -> Option<String> {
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
        if claimed.founders.is_empty() {
            return Some(format!(
                "it has founded a cluster of {founders}; leave out --join, or delete its folder if that \
                 was a mistake"
            ));
        }

        let is_known = |node| self.founders.contains(node) || self.added.contains_key(node);
        let stranger = claimed.founders.iter().find(|node| !is_known(node))?;
        Some(format!(
            "its cluster was founded by {founders}, and --peer cannot add {stranger} to it. Leave \
             that out, start {stranger} with --join, and add it with a `reconfigure` request \
             (docs/reference/systems.md)"
        ))
    }

    /// Whether the node has joined, and does not know its cluster yet.
    fn is_waiting(&self) -> bool {
        self.founders.is_empty() && self.origin.is_empty()
    }

    /// The reason why the node `own` refuses one with these members, if it does.
    pub(super) fn refusal_of_peer(&self, own: NodeId, other: &Members) -> Option<String> {
        // Any other founders may be those of a new node whose --join was forgotten.
        if self.is_waiting() && !other.origin.is_empty() && !other.added.contains_key(&own) {
            return Some(format!(
                "{own} waits to join, and this cluster has not added it"
            ));
        }
        self.mismatch(other)
    }

    /// The reason why a node with these members is of another cluster, if it is.
    fn mismatch(&self, other: &Members) -> Option<String> {
        let are_known = !self.origin.is_empty() && !other.origin.is_empty();
        (are_known && self.origin != other.origin).then(|| {
            let (theirs, ours) = (names(&other.origin), names(&self.origin));
            format!("founders {theirs}, not {ours}; a new node needs --join and an empty folder")
        })
    }

    /// The same members, with what a peer knows of them.
    fn joined_with(&self, other: &Members) -> Members {
        let mut members = self.clone();
        if members.is_waiting() {
            members.origin.clone_from(&other.origin);
        }
        for (node, entry) in &other.added {
            let known = members.added.entry(*node).or_insert(*entry);
            *known = *entry.max(known);
        }
        members
    }

    /// The same members after the leader of `epoch` has added a node.
    fn with_added(&self, node: NodeId, address: SocketAddr, epoch: u64) -> Members {
        let known = self.added.get(&node).map_or(0, |(rank, _)| *rank);
        let rank = epoch.saturating_mul(RANKS_PER_EPOCH).max(known + 1);

        let mut members = self.clone();
        members.added.insert(node, (rank, address));
        members
    }
}

/// The stored members of a node's cluster.
pub(super) struct Roster {
    folder: Arc<DataFolder>,
    members: Members,
}

impl Roster {
    /// Reads the members, or stores them for the first time. Refuses a command line that would
    /// change the quorums.
    pub(super) fn open(journal: &DynJournal, claimed: &Claimed) -> Result<Roster, NodeError> {
        let (folder, node) = (Arc::clone(&journal.folder), claimed.node);
        let stored: Option<Members> = folder.load(MEMBERS).map_err(NodeError::Recover)?;
        let settled = Members::settle(stored.clone(), claimed, journal.is_empty());
        let members = settled.map_err(|why| NodeError::Options { node, why })?;

        if stored.as_ref() != Some(&members) {
            folder.store(MEMBERS, &members).map_err(NodeError::Disk)?;
        }
        Ok(Roster { folder, members })
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    /// The nodes that were added, with their addresses.
    pub(super) fn added(&self) -> impl Iterator<Item = (NodeId, SocketAddr)> {
        let added = self.members.added.iter();
        added.map(|(node, (_, address))| (*node, *address))
    }

    /// Stores the address of a node that the leader of `epoch` adds.
    pub(super) fn add(
        &mut self,
        node: NodeId,
        address: SocketAddr,
        epoch: u64,
    ) -> Result<(), JournalError> {
        self.store(self.members.with_added(node, address, epoch))
            .map(drop)
    }

    /// Stores what a peer knows. Returns whether any of it is new.
    pub(super) fn learn(&mut self, other: &Members) -> Result<bool, JournalError> {
        self.store(self.members.joined_with(other))
    }

    fn store(&mut self, members: Members) -> Result<bool, JournalError> {
        if members == self.members {
            return Ok(false);
        }

        self.folder.store(MEMBERS, &members)?;
        self.members = members;
        Ok(true)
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
        Members::settle(None, &claimed(founders, true), true).unwrap()
    }

    /// The founders after a restart with data.
    fn restarted(stored: &Members, founders: &[u8], can_change: bool) -> Result<String, String> {
        let members = Members::settle(Some(stored.clone()), &claimed(founders, can_change), false);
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
    fn a_mistyped_first_start_can_be_corrected_until_there_is_data() {
        let corrected = Members::settle(Some(founded(&[1, 2])), &claimed(&[1, 3], false), true);
        assert_eq!(corrected, Ok(founded(&[1, 3])));
    }

    #[test]
    fn a_node_that_has_joined_refuses_the_founder_of_another_cluster() {
        let joined = founded(&[]).joined_with(&founded(&[1]));
        let later = founded(&[]).joined_with(&joined);
        assert_eq!(later.mismatch(&founded(&[1])), None);
        assert!(later.mismatch(&founded(&[3])).is_some());
    }

    #[test]
    fn a_node_that_waits_takes_only_a_cluster_that_has_added_it() {
        let (own, waiting) = (NodeId(2), founded(&[]));
        assert!(waiting.refusal_of_peer(own, &founded(&[1, 2, 3])).is_some());

        let cluster = founded(&[1]).with_added(own, "127.0.0.1:2".parse().unwrap(), 1);
        assert_eq!(waiting.refusal_of_peer(own, &cluster), None);
    }

    #[test]
    fn the_address_from_the_latest_epoch_counts() {
        let [mistyped, right] = ["127.0.0.1:9", "127.0.0.1:4"].map(|it| it.parse().unwrap());
        let add = |members: Members, address, epoch| members.with_added(NodeId(4), address, epoch);
        let deposed = add(add(founded(&[1, 2, 3]), right, 1), mistyped, 1);
        assert_eq!(deposed.added[&NodeId(4)].1, mistyped);

        let leader = add(founded(&[1, 2, 3]), right, 2);
        for joined in [leader.joined_with(&deposed), deposed.joined_with(&leader)] {
            assert_eq!(joined.added[&NodeId(4)].1, right);
        }
    }

    #[test]
    fn only_founders_from_a_first_start_are_compared() {
        let migrated = Members::settle(None, &claimed(&[1, 2], true), false).unwrap();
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
