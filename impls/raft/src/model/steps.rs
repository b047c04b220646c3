//! The properties of a single step of a Raft node. The model checker calls `judge` with the node's
//! state before and after each of its steps.
//!
//! These properties reveal a mistake long before it does harm. A node that forgets its vote breaks
//! one at once, while it takes many more steps until a term has two leaders.
//!
//! `RULES` lists them, each with its function. That function's error completes a sentence that
//! begins with the node's name. §n is a section of the Raft paper, and diss. §n one of Ongaro's
//! dissertation.

use std::ptr;

use crate::{Command, Leadership, Log, Raft, Role};

use super::{RaftModel, Scope};
use tribunal_machine::{Machine, NodeId};
use tribunal_search::system::{Judgement, Property, Violation};

/// A name, a description, and a check that compares a node before and after a step.
type StepRule = (&'static str, &'static str, fn(&Raft, &Raft) -> Judgement);

const VOTE_STAYS: &str = "A Vote Stays";
pub(super) const ADDRESS_STAYS: &str = "A Member Keeps Its Address";

static RULES: [StepRule; 11] = [
    (
        "Terms and Commits Never Go Back",
        "the term and the commit index of a running node never decrease (§5.1, Figure 2)",
        never_go_back,
    ),
    (
        VOTE_STAYS,
        "a running node never changes its vote within a term (§5.2)",
        vote_stays,
    ),
    (
        "Leader Append-Only",
        "a leader never overwrites or deletes entries in its log (§5.3)",
        leader_appends_only,
    ),
    (
        "Terms Rise Along a Log",
        "no entry has an earlier term than the entry before it, or a later term than its node \
         (§5.3)",
        terms_rise,
    ),
    (
        "Leaders Commit Their Own Term",
        "a leader counts replicas only to commit entries of its own term (§5.4.2)",
        commits_own_term,
    ),
    (
        "Reads Wait for a Majority",
        "a leader ends a round of reads only when a majority of the voters has answered it \
         (diss. §6.4)",
        reads_wait,
    ),
    (
        "One Change at a Time",
        "a leader starts a membership change only after the previous change and an entry of its \
         own term are committed (diss. §4.1; Ongaro, raft-dev, 10 July 2015)",
        one_change,
    ),
    (
        "Only Voters Stand",
        "a node stands for election only if it is a voter in the latest membership in its log, \
         or in an earlier one that it does not know to be replaced for good (diss. §4.2.2)",
        only_voters_stand,
    ),
    (
        "A Removed Leader Steps Down",
        "a leader that commits its own removal leads no longer (diss. §4.2.2)",
        removed_leader_steps_down,
    ),
    (
        "The Latest Membership Is in Force",
        "a node uses the latest membership in its log, and none that was removed from the log \
         (diss. §4.1)",
        latest_in_force,
    ),
    (
        ADDRESS_STAYS,
        "a leader never changes the address of a node that is a member",
        address_stays,
    ),
];

/// Returns the rules to check. `only_votes` is set for `raft-election`, the system that checks only
/// Raft's elections.
fn active_rules(only_votes: bool) -> impl Iterator<Item = &'static StepRule> {
    let is_active = move |name| !only_votes || name == VOTE_STAYS;
    RULES.iter().filter(move |(name, ..)| is_active(*name))
}

pub(super) fn properties<A: Scope>(
    only_votes: bool,
) -> impl Iterator<Item = Property<RaftModel<A>>> {
    active_rules(only_votes).map(|(name, about, _)| Property::observed(name, about))
}

/// Returns the violations in one step of `node`, from the state `before` to `after`.
pub(super) fn judge(only_votes: bool, node: NodeId, before: &Raft, after: &Raft) -> Vec<Violation> {
    let broken = active_rules(only_votes).filter_map(|(name, _, check)| {
        let why = check(before, after).err()?;
        Some(Violation::new(name, format!("{node} {why}")))
    });
    broken.collect()
}

fn keeps_leading(before: &Raft, after: &Raft) -> bool {
    before.leads() && after.leads() && before.term() == after.term()
}

fn never_go_back(before: &Raft, after: &Raft) -> Judgement {
    for (what, was, is) in [
        ("term", before.term(), after.term()),
        ("commit index", before.commit(), after.commit()),
    ] {
        if is < was {
            return Err(format!("went back from {what} {was} to {is}"));
        }
    }
    Ok(())
}

fn vote_stays(before: &Raft, after: &Raft) -> Judgement {
    match before.vote() {
        Some(vote) if before.term() == after.term() && after.vote() != Some(vote) => Err(format!(
            "voted for {vote} in term {} and forgot it",
            after.term()
        )),
        _ => Ok(()),
    }
}

fn leader_appends_only(before: &Raft, after: &Raft) -> Judgement {
    match keeps_leading(before, after) && !keeps_entries(before.log(), after.log()) {
        true => Err(format!("leads term {}, but rewrote its log", after.term())),
        false => Ok(()),
    }
}

/// Returns whether a log still has its previous entries, except those in a snapshot.
fn keeps_entries(before: &Log, after: &Log) -> bool {
    let snapshot_end = after.base().index;
    let mut must_stay = before.indexed().filter(|(index, _)| *index > snapshot_end);
    before == after || must_stay.all(|(index, entry)| after.get(index) == Some(entry))
}

fn only_voters_stand(before: &Raft, after: &Raft) -> Judgement {
    // A candidate has voted for itself, so its vote gives its name.
    let (true, Some(candidate)) = (after.role() == "candidate", after.vote()) else {
        return Ok(());
    };
    // Only a step that raises the term begins an election.
    match before.term() == after.term() || may_be_voter(after, candidate) {
        true => Ok(()),
        false => Err(format!("stands in term {}, but is no voter", after.term())),
    }
}

/// Returns whether `node`, whose name is `id`, votes in the membership that it knows to be
/// committed, or in a later one in its log. Any of these may be the committed one, because a node
/// can be behind with its commit index, as after a restart.
fn may_be_voter(node: &Raft, id: NodeId) -> bool {
    let entries = node.log().indexed();
    let uncommitted = entries.filter(|(index, _)| *index > node.commit());
    let later_memberships = uncommitted.filter_map(|(_, entry)| super::membership_in(entry));
    let mut possible = later_memberships.chain([node.committed_membership()]);
    possible.any(|membership| membership.voters.contains(&id))
}

fn removed_leader_steps_down(before: &Raft, after: &Raft) -> Judgement {
    // A leader knows itself as the leader, which gives its name.
    let Some(leader) = after.leader().filter(|_| keeps_leading(before, after)) else {
        return Ok(());
    };
    if !may_be_voter(after, leader) {
        let term = after.term();
        return Err(format!(
            "has committed its own removal, but still leads term {term}"
        ));
    }
    Ok(())
}

fn latest_in_force(_: &Raft, after: &Raft) -> Judgement {
    let newest_first = after.log().indexed().rev();
    let mut uncommitted = newest_first.take_while(|(index, _)| *index > after.commit());
    let latest = uncommitted.find_map(|(_, entry)| super::membership_in(entry));
    let expected = latest.unwrap_or(after.committed_membership());
    // Comparing the pointers first saves comparing the sets.
    match ptr::eq(after.membership(), expected) || after.membership() == expected {
        true => Ok(()),
        false => Err("uses a membership that is not the latest in its log".to_owned()),
    }
}

fn address_stays(before: &Raft, after: &Raft) -> Judgement {
    // The *roster* has the addresses of the nodes that were added to the cluster.
    let Some(roster) = before.roster().filter(|_| keeps_leading(before, after)) else {
        return Ok(());
    };

    for member in before.membership().members() {
        let now = after.roster().and_then(|it| it.addresses.get(&member));
        if let Some(address) = roster.addresses.get(&member)
            && now != Some(address)
        {
            return Err(format!(
                "has replaced {address}, the address of the member {member}"
            ));
        }
    }
    Ok(())
}

fn terms_rise(_: &Raft, after: &Raft) -> Judgement {
    // The base of a log is the last entry in its snapshot.
    let mut previous = after.log().base().term;
    for (index, entry) in after.log().indexed() {
        if entry.term < previous || entry.term > after.term() {
            let (term, current) = (entry.term, after.term());
            return Err(format!(
                "is in term {current} and has an entry of term {term} at index {index}, after one of term {previous}"
            ));
        }
        previous = entry.term;
    }
    Ok(())
}

fn commits_own_term(before: &Raft, after: &Raft) -> Judgement {
    let (commit, term) = (after.commit(), after.term());
    let term_at_commit = after.log().term_at(commit);
    if !keeps_leading(before, after) || commit <= before.commit() || term_at_commit == Some(term) {
        return Ok(());
    }
    let entry_term = term_at_commit.unwrap_or_default();
    Err(format!(
        "leads term {term} and committed an entry of term {entry_term} at index {commit} by counting"
    ))
}

/// A leader must confirm that it still leads before it answers a read. For that it sends numbered
/// *rounds* of heartbeats, and each read waits for a round that began after the read arrived.
fn reads_wait(before: &Raft, after: &Raft) -> Judgement {
    let (Role::Leader(earlier), Role::Leader(leadership)) = (&before.role, &after.role) else {
        return Ok(());
    };
    let round = last_ended_round(leadership);
    // Check only the steps that end a round.
    if round <= last_ended_round(earlier) {
        return Ok(());
    }

    let followers = leadership.followers.iter();
    let answered = followers.filter(|(_, progress)| progress.round >= round);
    let confirming = answered.map(|(node, _)| *node).chain(after.leader());
    if !after.membership().is_majority(confirming) {
        return Err(format!(
            "answered the reads of round {round}, which no majority of the voters has confirmed"
        ));
    }
    Ok(())
}

/// Returns the round before the earliest one that a read waits for. If no read waits, that is the
/// latest round.
fn last_ended_round(leadership: &Leadership) -> u64 {
    let awaited = leadership.reads.iter().map(|read| read.round).min();
    awaited.map_or(leadership.round, |round| round.saturating_sub(1))
}

fn one_change(before: &Raft, after: &Raft) -> Judgement {
    let last = before.log().last_index();
    if !keeps_leading(before, after) || after.log().last_index() <= last {
        return Ok(());
    }
    // Collect the uncommitted membership changes. An index above `last` was added in this step.
    let changes = after.log().indexed().filter(|(index, entry)| {
        *index > after.commit() && matches!(entry.command, Command::Configure(_))
    });
    let changes: Vec<u64> = changes.map(|(index, _)| index).collect();
    let starts_change = changes.last().is_some_and(|latest| *latest > last);
    if starts_change && after.log().term_at(after.commit()) != Some(after.term()) {
        return Err(format!(
            "started a membership change before it committed an entry of its term {}",
            after.term()
        ));
    }
    match changes[..] {
        [.., earlier, latest] if latest > last => Err(format!(
            "started a membership change at index {latest}, while the one at {earlier} is open"
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use tribunal_machine::machine::{Context, Machine, NodeId, Outputs};

    use super::*;
    use crate::{Config, Durable, PeerProgress};

    /// The leader of three voters, after a round of reads that only this node has answered.
    fn leader_after(round: u64, answering: u8) -> Raft {
        let config = Config::new(NodeId(1), [1, 2, 3].map(NodeId));
        let mut node = Raft::recover(
            Context::untimed(&config),
            &Durable::default(),
            &mut Outputs::new(),
        );

        let mut leadership = Leadership {
            round,
            ..Leadership::default()
        };
        let progress = PeerProgress {
            round,
            ..PeerProgress::default()
        };
        leadership.followers.insert(NodeId(answering), progress);
        node.leader = Some(config.id);
        node.role = Role::Leader(leadership);
        node
    }

    #[test]
    fn only_voters_end_a_round_of_reads() {
        assert_eq!(reads_wait(&leader_after(0, 2), &leader_after(1, 2)), Ok(()));
        assert!(reads_wait(&leader_after(0, 4), &leader_after(1, 4)).is_err());
    }
}
