//! The addresses of the spare nodes, and the properties of rosters. A spare is a node that can be
//! added to the cluster later. A roster lists the founding members, and the addresses of added
//! nodes.

use std::net::{Ipv4Addr, SocketAddr};

use tribunal_machine::{Machine, NodeId};
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Judgement, Property};

use super::{RaftModel, RaftSystem, Scope};
use crate::roster::latest_roster;

pub(super) const KNOWN: &str = "Members Know Each Other";

/// Returns the address of a spare node, and a second address that an operator types by mistake.
pub(super) fn addresses_of(node: NodeId) -> [SocketAddr; 2] {
    [7000, 7900].map(|first| (Ipv4Addr::LOCALHOST, first + u16::from(node.0)).into())
}

pub(super) fn members_know_each_other() -> Property<RaftSystem> {
    Property {
        name: KNOWN,
        about: "a node has the address of every member that was added, and the true founders, from the \
                latest roster in its log",
        check: Check::Node(|system, cluster, id| {
            knows_members(system, cluster, id).map_err(|why| format!("{id} {why}"))
        }),
    }
}

/// Checks that node `id` uses the latest roster in its log, and has an address for every member.
fn knows_members<A: Scope>(
    system: &RaftModel<A>,
    cluster: &Cluster<RaftModel<A>>,
    id: NodeId,
) -> Judgement {
    // Only spares have addresses, and searching a log takes time. So skip clusters without spares.
    let founders = system.first_voters();
    if founders.len() == cluster.size() {
        return Ok(());
    }
    // `shown` returns `None` while the node's outputs wait for its disk. Such a node is checked
    // once they have left.
    let Some(node) = cluster.shown(id) else {
        return Ok(());
    };

    let roster = node.roster();
    if roster != latest_roster(node.snapshot(), node.log()).as_ref() {
        return Err("uses a roster that is not the latest in its log".to_owned());
    }
    if roster.is_some_and(|roster| roster.founders != *founders) {
        return Err("takes other nodes for the founders".to_owned());
    }

    let has_address = |member: &NodeId| {
        founders.contains(member) || roster.is_some_and(|it| it.addresses.contains_key(member))
    };
    match node.membership().members().find(|it| !has_address(it)) {
        Some(member) => Err(format!("has no address for the member {member}")),
        None => Ok(()),
    }
}
