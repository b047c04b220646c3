//! Properties that compare a node's beliefs about other nodes with the disks of those nodes. A
//! restart loses everything but the disk, so a node may rely on nothing else.
//!
//! Say that a leader believes that n2 has stored entry 5, but n2 has it only in memory. A write is
//! lost only if a crash and an election follow. The false belief shows at once, so a much smaller
//! search finds the bug.
//!
//! | belief | property |
//! |---|---|
//! | a candidate's votes, and a leader's majority | Counted Votes Are True |
//! | the leader of a term | Known Leaders Are True |
//! | a follower's match index, on which a transfer and a promotion rest too | Match Indexes Are True |
//! | a follower's round of reads, and that it was heard | Confirmed Rounds Are True |
//! | a round of reads is over | Reads Wait for a Majority, in `steps.rs` |
//! | the commit index | Commit Indexes Are True |
//!
//! Before a leader answers reads, it sends a numbered *round* of heartbeats, and waits for a
//! majority to repeat the number (diss. §6.4). It also notes the followers that it has *heard*
//! lately, so that it can step down without a majority (diss. §6.2). "Diss." is Ongaro's
//! dissertation, and the other sections are those of the Raft paper.
//!
//! A pre-vote, the next index, and the arrived parts of a snapshot are only guesses (diss. §9.6;
//! §5.3). A restart or a late reply may make them false, which can only hinder progress.

use tribunal_machine::NodeId;
use tribunal_machine::quorum::majority;
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Judgement, Property};

use super::{RaftModel, Scope, properties};
use crate::{Durable, Raft, Role};

const VOTES: &str = "Counted Votes Are True";
const LEADERS: &str = "Known Leaders Are True";
const MATCHES: &str = "Match Indexes Are True";
const ROUNDS: &str = "Confirmed Rounds Are True";
const COMMITS: &str = "Commit Indexes Are True";

pub(super) fn properties<A: Scope>(system: &RaftModel<A>) -> Vec<Property<RaftModel<A>>> {
    let mut all = Vec::from(of_elections());
    if !system.checks_only_elections() {
        all.extend(of_replication());
    }
    all
}

fn of_elections<A: Scope>() -> [Property<RaftModel<A>>; 2] {
    [
        Property {
            name: VOTES,
            about: "each vote that a candidate counts, and a majority for each leader, is on the \
                    voter's disk until it enters a later term (§5.2)",
            check: Check::Cluster(|_, cluster| judge_each(cluster, counted_votes)),
        },
        Property {
            name: LEADERS,
            about: "a node that another takes for the leader of a term has won that term (§5.2)",
            check: Check::Cluster(|_, cluster| judge_each(cluster, known_leader)),
        },
    ]
}

fn of_replication<A: Scope>() -> [Property<RaftModel<A>>; 3] {
    [
        Property {
            name: MATCHES,
            about: "a follower's disk has the leader's log up to its match index, until it enters \
                    a later term (§5.3)",
            check: Check::Cluster(|_, cluster| judge_each(cluster, match_indexes)),
        },
        Property {
            name: ROUNDS,
            about: "a leader counts a follower as heard only once that is in its term, and only \
                    for rounds of reads that have begun, and that it has answered (diss. §6.2, §6.4)",
            check: Check::Cluster(|_, cluster| judge_each(cluster, confirmed_rounds)),
        },
        Property {
            name: COMMITS,
            about: "the last entry that a node takes for committed is as durable as an \
                    acknowledged write, and that of a leader is on the disks of a majority (§5.3)",
            check: Check::Cluster(commit_index),
        },
    ]
}

/// A check of one node's beliefs. An error continues a sentence that begins with the node's name.
type BeliefRule<A> = fn(&Cluster<RaftModel<A>>, NodeId, &Raft) -> Judgement;

/// Applies `rule` to every node that `shown` returns. That leaves out a node whose outputs still
/// wait for a disk write. No other node has seen its state, and a crash could undo it.
fn judge_each<A: Scope>(cluster: &Cluster<RaftModel<A>>, rule: BeliefRule<A>) -> Judgement {
    for id in cluster.nodes() {
        if let Some(node) = cluster.shown(id) {
            rule(cluster, id, node).map_err(|why| format!("{id} {why}"))?;
        }
    }
    Ok(())
}

/// Returns whether the disk rules out a vote for another candidate in this term. It does if it has
/// the vote, or a later term, because a node never votes in an earlier term than its own.
fn is_bound_to(disk: &Durable, candidate: NodeId, term: u64) -> bool {
    disk.term > term || (disk.term, disk.vote) == (term, Some(candidate))
}

/// Checks that the votes of a candidate, and those that elected a new leader, are durable.
fn counted_votes<A: Scope>(cluster: &Cluster<RaftModel<A>>, id: NodeId, node: &Raft) -> Judgement {
    let term = node.term;
    let has_voted = |voter: &&NodeId| is_bound_to(cluster.durable(**voter), id, term);
    if let Role::Candidate(grants) = &node.role
        && let Some(voter) = grants.iter().find(|voter| !has_voted(voter))
    {
        return Err(format!(
            "counts a vote in term {term} that the disk of {voter} lacks"
        ));
    }

    // A leader's votes can be recounted only while it has the membership that elected it. It keeps
    // that at least until its first commit (diss. §4.1).
    if node.leads() && !node.has_committed_own_term() {
        let voters = &node.membership().voters;
        let (votes, all) = (voters.iter().filter(has_voted).count(), voters.len());
        if votes < majority(all) {
            return Err(format!(
                "leads term {term}, but only {votes} of {all} disks have a vote for it"
            ));
        }
    }
    Ok(())
}

/// Checks that the leader which a node follows has won the node's term.
fn known_leader<A: Scope>(cluster: &Cluster<RaftModel<A>>, _: NodeId, node: &Raft) -> Judgement {
    let (Some(leader), term) = (node.leader, node.term) else {
        return Ok(());
    };
    // The *ghost* is the model's record of the past, such as the winner of each term.
    let has_won = match cluster.ghost().leaders.get(&term) {
        Some(winner) => *winner == leader,
        // A leader's appends can be sent before the model has observed it as a leader. Then demand
        // only that its vote for itself is durable.
        None => is_bound_to(cluster.durable(leader), leader, term),
    };
    if !has_won {
        return Err(format!("follows {leader}, which has not won term {term}"));
    }
    Ok(())
}

/// Checks that each follower's disk has the entry at the leader's match index for it.
fn match_indexes<A: Scope>(cluster: &Cluster<RaftModel<A>>, _: NodeId, node: &Raft) -> Judgement {
    let Role::Leader(leadership) = &node.role else {
        return Ok(());
    };
    for (follower, progress) in leadership.followers.iter() {
        let (disk, index) = (cluster.durable(*follower), progress.matched);
        // A follower in a later term may have replaced the entry, so its disk proves nothing.
        let is_in_later_term = disk.term > node.term;
        let is_beyond_own_log = index > node.log.last_index();
        if is_beyond_own_log || (!has_entry(disk, node, index) && !is_in_later_term) {
            return Err(format!(
                "believes that the disk of {follower} has its log up to index {index}"
            ));
        }
    }
    Ok(())
}

/// Returns whether `disk` has the leader's entry at `index`, in its log or its snapshot.
fn has_entry(disk: &Durable, leader: &Raft, index: u64) -> bool {
    match leader.log.term_at(index) {
        _ if index <= disk.snapshot.head.last.index => true,
        Some(term) => disk.log.term_at(index) == Some(term),
        // The leader has compacted the entry, so its term cannot be compared.
        None => index <= disk.log.last_index(),
    }
}

/// Checks a leader's record of each follower. The latest round that it counts for the follower (0
/// for none) must have begun, and the follower must have answered it. A follower that counts as
/// heard must have the leader's term, or a later one, on its disk.
fn confirmed_rounds<A: Scope>(
    cluster: &Cluster<RaftModel<A>>,
    _: NodeId,
    node: &Raft,
) -> Judgement {
    let Role::Leader(leadership) = &node.role else {
        return Ok(());
    };
    for (follower, progress) in leadership.followers.iter() {
        let (round, term) = (progress.round, node.term);
        if round > leadership.round {
            return Err(format!(
                "counts {follower} for round {round} of term {term}, which has not begun"
            ));
        }
        if round > 0 && cluster.ghost().answered_rounds.get(follower) < Some(&(term, round)) {
            return Err(format!(
                "counts {follower} for round {round} of term {term}, which that has not answered"
            ));
        }

        // `roll.call()` returns the followers that were heard lately. It also resets them, hence
        // the clone.
        let is_heard = || round > 0 || leadership.roll.clone().call().contains(follower);
        if cluster.durable(*follower).term < term && is_heard() {
            return Err(format!(
                "counts {follower} as heard in term {term}, which that has not entered"
            ));
        }
    }
    Ok(())
}

/// Checks that the highest committed entry is safe from crashes, and then each leader's own count.
fn commit_index<A: Scope>(system: &RaftModel<A>, cluster: &Cluster<RaftModel<A>>) -> Judgement {
    // The highest index that any node has ever committed.
    let last = cluster.ghost().commit();
    properties::are_durable(system, cluster, last..=last)
        .map_err(|why| format!("a node has committed {why}"))?;
    judge_each(cluster, own_commit)
}

/// Checks that a majority has a leader's last committed entry on disk.
///
/// The leader has counted a majority of the membership that was its latest at the time. It may have
/// appended a new membership since. So a majority of either the latest or the committed one will
/// do.
fn own_commit<A: Scope>(cluster: &Cluster<RaftModel<A>>, _: NodeId, node: &Raft) -> Judgement {
    if !node.leads() || !node.has_committed_own_term() {
        return Ok(());
    }

    let index = node.commit;
    for membership in [node.membership(), node.committed_membership()] {
        let holders = cluster
            .nodes()
            .filter(|id| has_entry(cluster.durable(*id), node, index));
        if membership.is_majority(holders) {
            return Ok(());
        }
    }
    Err(format!(
        "has committed index {index}, which no majority has on disk"
    ))
}
