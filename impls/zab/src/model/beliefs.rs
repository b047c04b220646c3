//! Properties of Zab's model that compare a node's beliefs about another node with the truth.
//!
//! A node acts on what it has heard: a leader counts promises and acknowledgements, and a voter
//! counts votes. A false belief is a bug long before it loses data, so these properties find bugs
//! in smaller searches than the properties about data do.
//!
//! The truth is on the other node's disk. That has two epochs: `accepted` is the latest that the
//! node has promised, and `current` is the latest whose leader's history it has taken over, or
//! *entered*. Neither ever goes back, and neither does the history within an epoch. So the disk
//! shows what the node has done. Only votes are not on disk. They are in the *ghost*, the model's
//! record of past events, but only in searches with the setting `settle-late`, because they add
//! many states.
//!
//! # Why the beliefs hold in correct Zab
//!
//! A belief could become false if the other node restarts, or if its message arrives late. The
//! table says why neither does harm. A *session* is a connection, which delivers in order until it
//! breaks; a restart breaks it. A node's own restart erases all of its beliefs.
//!
//! | a node believes that it knows | if the other node restarts | if the message is late |
//! |---|---|---|
//! | a peer's vote, and its leader | the node drops them with the session | a vote counts only in its round |
//! | a candidate's history | the history was durable before the vote left | discovery compares the histories again |
//! | a follower's accepted epoch, from FOLLOWERINFO | the leader drops it with the session | the true epoch can only be higher |
//! | a follower's promise | the promise is durable | it arrives before the follower's next FOLLOWERINFO |
//! | the end of a follower's history | the leader drops it with the session | it arrives before the follower's next FOLLOWERINFO |
//! | a follower's acknowledgements | the leader drops them with the session | they arrive before the follower's next ACK-NEWLEADER |
//! | its leader's epoch | the epoch was durable before NEWEPOCH left | NEWEPOCH names the attempt to follow that it answers, so an old one is ignored |
//! | that a follower is alive | the leader forgets that at its next quorum check | the leader stays for one more check |
//!
//! No property here checks the last row. It only decides when a leader steps down, which every
//! simulation checks at its end.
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

fn votes<A: Scope>() -> Property<ZabModel<A>> {
    Property {
        name: "Counted Votes Were Cast",
        about: "a node counts only votes of connected peers, and a candidate has the history that \
                its votes claim; with settle-late, as on servers, each vote is also compared with \
                those sent in its round (Medeiros 2012, §4.2)",
        check: Check::Node(check_votes),
    }
}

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
    disk.accepted == leader.accepted || disk.accepted.epoch > leader.accepted.epoch
}

/// Checks the beliefs of `zab` about the epochs of `peer` against that peer's disk.
fn check_promise(zab: &Zab, peer: NodeId, disk: &Durable) -> Judgement {
    let epoch = zab.accepted.epoch;
    match &zab.role {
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
        Learner::Promised(believed) if disk.current < epoch && believed != last => Err(format!(
            "believes that the history of {peer} ends at {believed}, but it ends at {last}"
        )),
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

    // Compare only the number of transactions and the last one. This check has compared an earlier
    // transaction in the state in which that was the last. If there was no such state, Agreement
    // compares it when the follower delivers it.
    disk.history.last() >= end && own.len() == copied.len() && own.last() == copied.last()
}
