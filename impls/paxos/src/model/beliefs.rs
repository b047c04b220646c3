//! Properties of Multi-Paxos that check a node's *beliefs* about other nodes, such as "n2 has
//! accepted my proposal for slot 4". A bug makes a belief false many steps before it breaks
//! Agreement or linearizability. So these properties find the bug in a smaller search.
//!
//! A belief is compared with the other node's disk, since it must survive that node's restart. A
//! node that has granted a lease is *bound*: until the lease ends, it must not promise the ballot
//! of any other node. This file checks the following fields of `Paxos` and its roles:
//!
//! | property | field | belief |
//! |---|---|---|
//! | Known Ballots Are True | `promised`, `leader` | this ballot has begun, and this node leads it |
//! | | `seen_round` | some node has promised this round |
//! | Counted Promises Are True | `promised_by`, `reported` | these nodes have promised my ballot, and had accepted these values |
//! | | `compacted` | the named node has a snapshot up to this slot |
//! | | `recovered` | no earlier ballot has chosen a slot after this one |
//! | Counted Acceptances Are True | `accepted_by` | these nodes have accepted my proposal for this slot |
//! | | `heard` | these nodes follow my ballot |
//! | Counted Leases Are True | `leases` | these nodes are bound by my lease until these times |
//!
//! The usual cause of a false belief is a late message of an earlier ballot. The protocol guards
//! against these messages as follows:
//!
//! - A node refuses the proposals and heartbeats of earlier ballots, and ignores their replies.
//! - A refusal changes `seen_round` only if it names a ballot above the node's own promise.
//! - Chunks of a snapshot count from any ballot, because a snapshot is the same in all.
//! - A restart clears every belief but `promised`. The node stays bound by a lease that it granted.
//!
//! Other properties cover the remaining beliefs:
//!
//! - the lease of an earlier ballot (`carried_lease`): One Lease at a Time;
//! - a lost quorum (`has_lost_quorum`): A Connected Majority Takes Writes, only in simulations;
//! - the decided slots (`decided`): Integrity and State Machine Safety;
//! - snapshots in transfer (`arriving`, `lent`): Snapshot Integrity.
//!
//! Two beliefs that Raft has do not exist here. The sender of a snapshot keeps no count of its
//! chunks. And a read needs no confirming heartbeats: it takes a slot, or relies on the lease.

use tribunal_machine::NodeId;
use tribunal_machine::quorum::Phase;
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Judgement, Property};

use super::PaxosSystem;
use crate::proposer::{Leadership, PrepareState};
use crate::{Accepted, Ballot, Paxos, Role, margin};

type Nodes = Cluster<PaxosSystem>;

const BALLOTS: &str = "Known Ballots Are True";
const PROMISES: &str = "Counted Promises Are True";
const ACCEPTANCES: &str = "Counted Acceptances Are True";
pub(super) const LEASES: &str = "Counted Leases Are True";

pub(super) fn properties() -> [Property<PaxosSystem>; 4] {
    [
        Property {
            name: BALLOTS,
            about: "each ballot that a node knows of has begun on the disk of its proposer, and a \
                    node names only that proposer as its leader (\"Paxos Made Simple\", §2.5)",
            check: Check::Cluster(ballots_are_true),
        },
        Property {
            name: PROMISES,
            about: "a proposer counts only acceptors that have promised its ballot, and knows all \
                    that they have accepted below it (ibid., §2.2, P2c)",
            check: Check::Cluster(promises_are_true),
        },
        Property {
            name: ACCEPTANCES,
            about: "a leader counts only acceptors that have followed its ballot, and for a slot \
                    only those that have accepted its proposal (ibid., §2.3)",
            check: Check::Cluster(acceptances_are_true),
        },
        Property {
            name: LEASES,
            about: "while a leader trusts a grant, the node that gave it is bound, and would be \
                    after a restart (Gray & Cheriton, \"Leases\", §2)",
            check: Check::Cluster(leases_are_true),
        },
    ]
}

/// Returns the nodes whose beliefs count.
///
/// A node that has stopped for good acts on no belief, and its clock stands still. `shown` also
/// leaves out a node whose outputs still wait for its disk. No other node has seen that state, and
/// a crash could undo it.
fn believers(cluster: &Nodes) -> impl Iterator<Item = (NodeId, &Paxos)> {
    cluster
        .running()
        .filter_map(|id| Some((id, cluster.shown(id)?)))
}

fn leaders(cluster: &Nodes) -> impl Iterator<Item = (&Paxos, &Leadership)> {
    believers(cluster).filter_map(|(_, node)| match &node.role {
        Role::Leader(leadership) => Some((node, leadership)),
        _ => None,
    })
}

/// Checks that the disk of `acceptor` has promised `ballot` or a higher one, as the ballot's
/// proposer believes.
fn check_promised(cluster: &Nodes, acceptor: NodeId, ballot: Ballot) -> Judgement {
    let promised = cluster.durable(acceptor).promised;
    if promised < ballot {
        return Err(format!(
            "{} counts {acceptor} for {ballot}, but the disk of {acceptor} has only {promised}",
            ballot.node
        ));
    }
    Ok(())
}

/// Checks `promised`, `leader` and `seen_round` of every node.
fn ballots_are_true(_: &PaxosSystem, cluster: &Nodes) -> Judgement {
    for (id, node) in believers(cluster) {
        let (ballot, proposer) = (node.promised, node.promised.node);
        // Round 0 means that the node has promised nothing yet.
        let is_ballot_of_other = ballot.round > 0 && proposer != id;
        if is_ballot_of_other && cluster.durable(proposer).promised < ballot {
            return Err(format!(
                "{id} has promised {ballot}, which is not on the disk of {proposer}"
            ));
        }
        if let Some(leader) = node.leader.filter(|leader| *leader != proposer) {
            return Err(format!("{id} takes {leader} for the leader of {ballot}"));
        }

        let round = node.seen_round;
        if cluster
            .nodes()
            .all(|other| cluster.durable(other).promised.round < round)
        {
            return Err(format!("{id} knows of round {round}, which is on no disk"));
        }
    }
    Ok(())
}

/// Checks the conclusions that a node draws from phase 1, while it prepares and once it leads.
fn promises_are_true(system: &PaxosSystem, cluster: &Nodes) -> Judgement {
    for (_, node) in believers(cluster) {
        match &node.role {
            Role::Follower => {}
            Role::Preparing(preparing) => reports_are_true(cluster, node, preparing)?,
            Role::Leader(leadership) => phase_one_is_over(system, cluster, node, leadership)?,
        }
    }
    Ok(())
}

/// Checks the promises that a preparing node has collected against the disks of their senders.
fn reports_are_true(cluster: &Nodes, node: &Paxos, preparing: &PrepareState) -> Judgement {
    let (ballot, id) = (node.promised, node.promised.node);
    let (compacted, holder) = preparing.compacted;
    if holder != id && cluster.durable(holder).snapshot.head < compacted {
        return Err(format!(
            "{id} expects a snapshot up to slot {compacted}, which {holder} does not have"
        ));
    }

    for &acceptor in &preparing.promised_by {
        check_promised(cluster, acceptor, ballot)?;

        // Since its promise, the acceptor has accepted nothing below the ballot. So each such value
        // on its disk was in the promise, and the proposer must know it, or one of a higher ballot.
        // Slots that are decided or in a snapshot need no report.
        let first_undecided = node.decided.max(compacted) + 1;
        for (slot, accepted) in cluster.durable(acceptor).log.from(first_undecided) {
            let reported = preparing.reported.get(&slot).map(|value| value.ballot);
            let is_overlooked = reported.is_none_or(|reported| reported < accepted.ballot);
            if accepted.ballot < ballot && is_overlooked {
                return Err(format!(
                    "{id} counts the promise of {acceptor}, but not its value of {} in slot {slot}",
                    accepted.ballot
                ));
            }
        }
    }
    Ok(())
}

/// Checks that a quorum has promised the leader's ballot, and that no earlier ballot has chosen a
/// slot that the leader considers free.
///
/// A leader has forgotten the single promises, and keeps only its conclusion: that all slots after
/// `recovered` are free. So this compares that conclusion with the *ghost*, the model's record of
/// all votes.
fn phase_one_is_over(
    system: &PaxosSystem,
    cluster: &Nodes,
    node: &Paxos,
    leadership: &Leadership,
) -> Judgement {
    let (ballot, id) = (node.promised, node.promised.node);
    let has_promised = |acceptor| cluster.durable(acceptor).promised >= ballot;
    if !system.quorums.is_quorum_where(Phase::One, has_promised) {
        return Err(format!("{id} leads {ballot}, which no quorum has promised"));
    }

    let votes = &cluster.ghost().votes;
    let mut chosen = votes.chosen_after(leadership.recovered, &system.quorums);
    match chosen.find(|(_, earlier)| *earlier < ballot) {
        Some((slot, earlier)) => Err(format!(
            "{id} takes slot {slot} for free in {ballot}, but {earlier} has chosen its value"
        )),
        None => Ok(()),
    }
}

/// Checks each leader's `heard`, and `accepted_by` of each proposal that is still open.
fn acceptances_are_true(_: &PaxosSystem, cluster: &Nodes) -> Judgement {
    for (node, leadership) in leaders(cluster) {
        let (ballot, id) = (node.promised, node.promised.node);
        for &acceptor in &leadership.heard {
            check_promised(cluster, acceptor, ballot)?;
        }

        for (&slot, open) in leadership.open.iter() {
            // The acceptor's disk must have the leader's proposal, unless a higher ballot or a
            // snapshot has replaced it since.
            let is_proposal_or_newer =
                |value: &Accepted| value.ballot > ballot || node.log.get(slot) == Some(value);
            for &acceptor in &open.accepted_by {
                let log = &cluster.durable(acceptor).log;
                let is_in_snapshot = slot <= log.base();
                if !is_in_snapshot && !log.get(slot).is_some_and(is_proposal_or_newer) {
                    return Err(format!(
                        "{id} counts {acceptor} for slot {slot} in {ballot}, but the disk of \
                         {acceptor} does not have that proposal"
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Checks that each node is bound for as long as a leader relies on its grant.
fn leases_are_true(system: &PaxosSystem, cluster: &Nodes) -> Judgement {
    for (node, leadership) in leaders(cluster) {
        let id = node.promised.node;
        let length = system.config_of(id).lease.unwrap_or(0);
        for (&granter, &until) in leadership.leases.iter() {
            check_promised(cluster, granter, node.promised)?;

            // The leader stops trusting a grant early, by a margin for the drift of the clocks.
            let is_trusted = cluster.clock(id).0 + margin(length) < until;
            if !is_trusted {
                continue;
            }

            // The granter must be bound in its memory. `believed` returns that memory even while
            // outputs wait for the disk, and `granted` is the end of the grant by the granter's
            // clock. Its disk must have the lease's length, because a restarted node stays bound
            // for that long.
            let defect = if cluster.believed(granter).granted <= cluster.clock(granter) {
                "is no longer bound"
            } else if cluster.durable(granter).lease.0 < length {
                "does not have its length on disk"
            } else {
                continue;
            };
            return Err(format!(
                "{id} trusts the lease from {granter}, which {defect}"
            ));
        }
    }
    Ok(())
}
