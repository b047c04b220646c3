//! Properties of Zab's model that compare a node's beliefs about another node with the truth.
//!
//! A node acts on what it has heard: a leader counts promises and acknowledgements, and a voter
//! counts votes. A false belief is a bug long before it loses data, so these properties find bugs
//! in smaller searches than the properties about data do.
//!
//! The truth is on the other node's disk, where none of these ever goes back:
//!
//! - `accepted`, the node's latest promise: an epoch, and the leader that the promise was made to;
//! - `current`, the latest epoch that the node has *entered*, by taking over its leader's history;
//! - the history, within one epoch.
//!
//! A node's beliefs end with its own restart. They could become false if the other node restarts,
//! or if a message is late. Each property says why neither does harm in correct Zab. The arguments
//! rely on *sessions*: connections that deliver in order until they break, as they do at a restart.
//! In each attempt to follow a leader, a node exchanges these messages in its session:
//!
//! ```text
//!   follower                  leader    the leader's record of the follower
//!      | -- FOLLOWERINFO ------> |      Learner::Informed(its accepted epoch)
//!      | <---------- NEWEPOCH -- |
//!      | -- ACKEPOCH ----------> |      Learner::Promised(the end of its history)
//!      | <- history, NEWLEADER - |
//!      | -- ACK-NEWLEADER -----> |      Learner::Active(the last zxid that it has acknowledged)
//!      | -- ACK, ACK, ... -----> |
//! ```
//!
//! One belief has no property here: that a follower is alive. A wrong belief of that kind lasts
//! until the leader's next quorum check, so at worst the leader stays for one more check. Every
//! simulation tests at its end that leaders step down.
//!
//! The type parameter `A: Scope` says whether all of Zab is checked, or only its elections.

use crate::election::Vote;
use crate::{Durable, FollowerInfo, FollowerPhase, LeaderPhase, Learner, Role, Zab, Zxid};
use tribunal_machine::NodeId;

use super::{Scope, ZabModel};
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Judgement, Property};

pub(super) fn properties<A: Scope>(system: &ZabModel<A>) -> Vec<Property<ZabModel<A>>> {
    let mut all = vec![votes(), promises(), quorums()];
    if !system.checks_only_elections() {
        all.push(acknowledgements());
    }
    all
}

/// Holds in correct Zab, because:
///
/// - a node drops a peer's vote, and the peer's leader, when their session breaks;
/// - a late vote counts only in its own round;
/// - a candidate's history is durable before its vote leaves. If the vote is out of date, the
///   leader compares the histories again when it receives each ACKEPOCH.
fn votes<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: "Counted Votes Were Cast",
        about: "a node counts only votes of connected peers, and a candidate has the history that \
                its votes claim; with settle-late, as on servers, each vote is also compared with \
                those sent in its round (Medeiros 2012, §4.2)",
        check: Check::Node(check_votes),
    }
}

/// Holds in correct Zab, because:
///
/// - a promise is durable before ACKEPOCH leaves, and the leader's epoch before NEWEPOCH leaves;
/// - the leader drops its record of a follower when their session breaks;
/// - a late FOLLOWERINFO can only understate the follower's epoch;
/// - a late ACKEPOCH still arrives before the FOLLOWERINFO of the follower's next attempt, and that
///   FOLLOWERINFO replaces the leader's record;
/// - NEWEPOCH repeats the number of the attempt, so a follower ignores a late NEWEPOCH.
fn promises<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: "Counted Promises Were Made",
        about: "the epochs and histories that a leader and its followers believe of each other are \
                on their disks, and a promise counts only for the node that received it (DSN 2011, \
                §IV, phase 1)",
        check: Check::Pair(|_, cluster, one, other| both_ways(cluster, one, other, check_promise)),
    }
}

fn quorums<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: "Counted Quorums Exist",
        about: "a leader synchronizes only once a quorum of voters has promised its epoch, and is \
                established only once one has entered it (DSN 2011, §IV, phases 1 and 2)",
        check: Check::Node(check_quorums),
    }
}

/// Holds in correct Zab, because:
///
/// - the leader drops a follower's acknowledgements when their session breaks;
/// - a late ACK still arrives before the ACK-NEWLEADER of the follower's next attempt, so it never
///   counts for that attempt.
fn acknowledgements<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: "Counted Copies Exist",
        about: "a follower has on disk the epoch and all transactions that its leader counts as \
                acknowledged (DSN 2011, §IV, phases 2 and 3)",
        check: Check::Pair(|_, cluster, one, other| both_ways(cluster, one, other, check_copy)),
    }
}

/// Compares each node's memory with the other's disk.
fn both_ways<A: Scope>(
    cluster: &Cluster<ZabModel<A>>,
    one: NodeId,
    other: NodeId,
    check: fn(&Zab, NodeId, &Durable) -> Judgement,
) -> Judgement {
    for (node, peer) in [(one, other), (other, one)] {
        // `shown` returns a node's state machine, or `None` while its outputs wait for its disk. No
        // other node has seen such a state yet, so all checks here skip it.
        if let Some(zab) = cluster.shown(node) {
            check(zab, peer, cluster.durable(peer)).map_err(|why| format!("{node} {why}"))?;
        }
    }
    Ok(())
}

/// Checks the votes that `node` counts in an election, and its vote for itself.
fn check_votes<A: Scope>(
    system: &ZabModel<A>,
    cluster: &Cluster<ZabModel<A>>,
    node: NodeId,
) -> Judgement {
    let Some(zab) = cluster.shown(node) else {
        return Ok(());
    };

    for (voter, round, vote) in zab.election.counted_votes() {
        if !zab.links.contains_key(&voter) {
            return Err(format!(
                "{node} counts a vote of {voter}, whose session has ended"
            ));
        }
        // Votes are not on disk. Some searches record them in the *ghost*, the model's memory of
        // past events. The others save those states, and skip this comparison.
        if system.records_votes() && !cluster.ghost().cast.contains(&(round, voter, vote)) {
            return Err(format!(
                "{node} counts a vote for {vote:?} that {voter} has not cast in round {round}"
            ));
        }
        let disk = cluster.durable(vote.leader);
        if (vote.epoch, vote.zxid) > (disk.current, disk.history.last()) {
            return Err(format!(
                "{node} counts a vote for {vote:?}, whose disk has less"
            ));
        }
    }

    // All votes for a candidate are copies of its own vote, so check that one against its history.
    let true_vote = Vote {
        // With a seeded bug, the epoch in memory can be lower than the true one on disk.
        epoch: zab.current.max(cluster.durable(node).current),
        zxid: zab.history.last(),
        leader: node,
    };
    match zab.election.candidacy() {
        Some(vote) if vote != true_vote => Err(format!("{true_vote:?} stands as {vote:?}")),
        _ => Ok(()),
    }
}

/// Checks that the quorums by which a leader has advanced exist on the nodes' disks.
fn check_quorums<A: Scope>(
    system: &ZabModel<A>,
    cluster: &Cluster<ZabModel<A>>,
    node: NodeId,
) -> Judgement {
    let Some(zab) = cluster.shown(node) else {
        return Ok(());
    };
    let Role::Leading(leading) = &zab.role else {
        return Ok(());
    };
    let epoch = zab.accepted.epoch;

    let promising = cluster
        .nodes()
        .filter(|peer| has_promised(cluster.durable(*peer), zab));
    if leading.stage > LeaderPhase::Discovery && !system.is_quorum(promising) {
        return Err(format!(
            "{node} leads epoch {epoch}, which no quorum has promised to it"
        ));
    }

    let entered = cluster
        .nodes()
        .filter(|peer| cluster.durable(*peer).current >= epoch);
    if zab.is_established() && !system.is_quorum(entered) {
        return Err(format!(
            "{node} is established in epoch {epoch}, which no quorum has entered"
        ));
    }
    Ok(())
}

/// Returns whether a node with this disk may have promised this leader's epoch to this leader. A
/// disk keeps only the latest promise, so one with a later epoch gets the benefit of the doubt.
fn has_promised(disk: &Durable, leader: &Zab) -> bool {
    // A leader's own promise names its epoch and itself.
    let is_same_epoch_and_leader = disk.accepted == leader.accepted;
    is_same_epoch_and_leader || disk.accepted.epoch > leader.accepted.epoch
}

/// Checks the beliefs of `zab` about the epochs of `peer` against that peer's disk.
fn check_promise(zab: &Zab, peer: NodeId, disk: &Durable) -> Judgement {
    let epoch = zab.accepted.epoch;
    match &zab.role {
        // Nodes that learn the election's result before its winner does send their FOLLOWERINFO
        // early.
        Role::Looking(followers) => {
            if let Some(info) = followers.get(&peer) {
                check_learner(zab, peer, Learner::Informed(*info), disk)?;
            }
        }
        Role::Following(following) if following.leader == peer => {
            let reached = match following.phase {
                FollowerPhase::Discovery => return Ok(()),
                FollowerPhase::Synchronization(_) => disk.accepted.epoch,
                FollowerPhase::Synchronized | FollowerPhase::Broadcast => disk.current,
            };
            if reached < epoch {
                return Err(format!(
                    "follows {peer} in epoch {epoch}, whose disk is in {reached}"
                ));
            }
        }
        Role::Following(_) => {}
        Role::Leading(leading) => {
            if leading.promised.contains(&peer) && !has_promised(disk, zab) {
                return Err(format!(
                    "counts a promise of epoch {epoch} that {peer} has not made"
                ));
            }
            if let Some(learner) = leading.learners.get(&peer) {
                check_learner(zab, peer, *learner, disk)?;
            }
        }
    }
    Ok(())
}

/// Checks `learner`, which is the record that `zab` keeps of its follower `peer`, against that
/// follower's disk.
fn check_learner(zab: &Zab, peer: NodeId, learner: Learner, disk: &Durable) -> Judgement {
    if !zab.links.contains_key(&peer) {
        return Err(format!(
            "counts {peer} as a follower, whose session has ended"
        ));
    }

    let epoch = match learner {
        Learner::Informed(FollowerInfo { accepted, .. }) => accepted,
        _ => zab.accepted.epoch,
    };
    if disk.accepted.epoch < epoch {
        return Err(format!(
            "believes that {peer} has accepted epoch {epoch}, but it has not"
        ));
    }

    // A promise reports the end of the follower's history. Only a leader of that epoch or a later
    // one may then change the history. So the end must stay the same until the follower enters the
    // epoch.
    let last = disk.history.last();
    match learner {
        Learner::Promised(believed_end) if disk.current < epoch && believed_end != last => {
            Err(format!(
                "believes that the history of {peer} ends at {believed_end}, but it ends at {last}"
            ))
        }
        _ => Ok(()),
    }
}

/// Checks that the disk of `peer` has everything that the leader `zab` counts as acknowledged.
fn check_copy(zab: &Zab, peer: NodeId, disk: &Durable) -> Judgement {
    let Role::Leading(leading) = &zab.role else {
        return Ok(());
    };
    let Some(Learner::Active(zxid)) = leading.learners.get(&peer).copied() else {
        return Ok(());
    };

    // If the peer has entered a later epoch, its new leader may have replaced the history.
    let epoch = zab.current;
    let has_moved_on = disk.current > epoch;
    if has_moved_on || (disk.current == epoch && has_copy(zab, disk, zxid)) {
        return Ok(());
    }
    Err(format!(
        "counts {peer} for its history up to {zxid} in epoch {epoch}, but that is not on its disk"
    ))
}

/// Returns whether a disk has the leader's history up to `end`, as far as neither has compacted it.
fn has_copy(leader: &Zab, disk: &Durable, end: Zxid) -> bool {
    let base = leader.history.base().max(disk.history.base());
    let own = leader.history.between(base, end);
    let copied = disk.history.between(base, end);

    // To save time, compare only the number of transactions and the last one. The earlier
    // transactions follow by induction over the states of the path: each was the last in an earlier
    // state, and was compared there. If one acknowledgement has covered several at once, the
    // property Agreement compares them when the follower delivers them.
    disk.history.last() >= end && own.len() == copied.len() && own.last() == copied.last()
}
