//! The properties of a Raft cluster, with the names of the paper's Figure 3, and the goals.
//!
//! The *ghost* is the model's record of past leaders and commits. A property is checked in one of
//! two places:
//!
//! - `Check::Cluster` and `Check::Pair` name a function in this file, which looks at one state.
//! - `Property::observed` only declares a property that is checked at each step, when the ghost is
//!   updated.
//!
//! The functions read a node through `shown`, which returns `None` while the node's outputs still
//! wait for its disk. No other node has seen that state, and a crash could undo it, so it may
//! contradict the others without a bug.
//!
//! `RaftSystem` is the model of all of Raft. There is also a model of only its elections, and the
//! functions that are generic over `Scope` fit both. A goal's `needs` are the lowest bounds at
//! which a search must reach it.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use crate::{Durable, Entry, Raft};
use tribunal_machine::NodeId;
use tribunal_machine::quorum::majority;

use super::{RaftModel, RaftSystem, Scope, addresses, steps};
use tribunal_search::bounds::Limit;
use tribunal_search::cluster::Cluster;
use tribunal_search::register;
use tribunal_search::system::{Check, Goal, Judgement, Property};

pub(super) fn properties() -> Vec<Property<RaftSystem>> {
    let of_raft = [
        election_safety(),
        Property {
            name: "Log Matching",
            about: "if two logs have the same term at an index, they are identical up to it (§5.3)",
            check: Check::Pair(log_matching),
        },
        completeness(),
        Property::observed(
            "State Machine Safety",
            "no two nodes apply different entries at the same index (§5.4.3)",
        ),
        Property {
            name: "Durability of Acknowledged Writes",
            about: "every write that a client knows to have taken effect is on the disks of a \
                    majority; if the membership can change, on a disk of every majority",
            check: Check::Cluster(durability),
        },
        Property::observed(
            "Snapshot Integrity",
            "a snapshot has the effects of all committed entries up to its end, and the \
                    log begins there or earlier (§7)",
        ),
        addresses::members_know_each_other(),
    ];
    // Add all rules about single steps, and the properties that clients of a register can see.
    let only_votes = false;
    let of_raft = of_raft.into_iter().chain(steps::properties(only_votes));
    of_raft.chain(register::properties()).collect()
}

pub(super) fn goals() -> Vec<Goal<RaftSystem>> {
    let of_raft: [Goal<RaftSystem>; 5] = [
        elected(),
        Goal {
            name: "a crashed leader's entry survives",
            about: "a later leader commits an entry whose own leader has crashed",
            needs: &[(Limit::Elections, 2), (Limit::Crashes, 1)],
            reached: |_, cluster| {
                let ghost = cluster.ghost();
                // `commit.term` is the term of the commit, and `commit.entry.term` that of the
                // leader that created the entry. `fallen` has the terms whose leader crashed.
                let survives = |commit: &super::ghost::CommittedEntry| {
                    commit.term > commit.entry.term && ghost.fallen.contains(&commit.entry.term)
                };
                ghost.committed.values().any(survives)
            },
        },
        Goal {
            name: "a snapshot is made",
            about: "a node has replaced a part of its log with a snapshot",
            needs: &[(Limit::Elections, 1), (Limit::Compactions, 1)],
            reached: |_, cluster| {
                let mut nodes = cluster.nodes();
                nodes.any(|node| cluster.durable(node).snapshot.head.last.index > 0)
            },
        },
        Goal {
            name: "a membership change commits",
            about: "the log entry of a membership change is committed",
            needs: &[(Limit::Elections, 1), (Limit::Changes, 1)],
            reached: |_, cluster| cluster.ghost().membership().is_some(),
        },
        transferred(),
    ];
    of_raft.into_iter().chain(register::goals()).collect()
}

/// Declares Election Safety, which [`super::ghost`] checks.
pub(super) fn election_safety<A: Scope>() -> Property<RaftModel<A>> {
    Property::observed(
        "Election Safety",
        "at most one leader is ever elected in a term (§5.2)",
    )
}

pub(super) fn completeness<A: Scope>() -> Property<RaftModel<A>> {
    Property {
        name: "Leader Completeness",
        about: "every entry committed in a term is in the logs of all later leaders (§5.4)",
        check: Check::Cluster(leader_completeness),
    }
}

pub(super) fn elected<A: Scope>() -> Goal<RaftModel<A>> {
    Goal {
        name: "a leader is elected",
        about: "a node has become leader",
        needs: &[(Limit::Elections, 1)],
        reached: |_, cluster| !cluster.ghost().leaders.is_empty(),
    }
}

pub(super) fn transferred<A: Scope>() -> Goal<RaftModel<A>> {
    Goal {
        name: "a leader makes way",
        about: "a leader asks a node to take over, and a leader is elected in the next term",
        needs: &[(Limit::Elections, 1), (Limit::Transfers, 1)],
        reached: |_, cluster| {
            let ghost = cluster.ghost();
            // The terms whose leader asked another node to take over.
            let mut made_way = ghost.made_way.iter();
            made_way.any(|term| ghost.leaders.contains_key(&(term + 1)))
        },
    }
}

fn log_matching(
    _: &RaftSystem,
    cluster: &Cluster<RaftSystem>,
    one: NodeId,
    other: NodeId,
) -> Judgement {
    let (Some(left), Some(right)) = (cluster.shown(one), cluster.shown(other)) else {
        return Ok(());
    };
    let (left, right) = (left.log(), right.log());
    // Find the last index at which both logs have the same term. They must be equal up to there. A
    // log's *base* is the last entry that it has compacted away, so begin at the later base.
    let first = left.base().index.max(right.base().index);
    let last = left.last_index().min(right.last_index());
    let agree_at = |index: &u64| left.term_at(*index) == right.term_at(*index);
    let Some(agreed) = (first..=last).rev().find(agree_at) else {
        return Ok(());
    };
    // A log keeps only the term of its base. So compare terms at `first`, and whole entries after
    // it.
    let count = (agreed - first) as usize;
    if left.slice(first + 1, count) == right.slice(first + 1, count) && agree_at(&first) {
        return Ok(());
    }
    Err(format!(
        "{one} and {other} have an entry of term {} at index {agreed}, but differ at it or before it",
        left.term_at(agreed).unwrap_or_default()
    ))
}

fn leader_completeness<A: Scope>(_: &RaftModel<A>, cluster: &Cluster<RaftModel<A>>) -> Judgement {
    let committed = &cluster.ghost().committed;
    for node in cluster.nodes() {
        let Some(leader) = cluster.shown(node).filter(|machine| machine.leads()) else {
            continue;
        };
        // Entries before the end of the snapshot are left to Snapshot Integrity.
        for (index, commit) in committed.range(leader.snapshot().head.last.index..) {
            if commit.term < leader.term() && !has_entry(leader, *index, &commit.entry) {
                let (leader_term, term) = (leader.term(), commit.term);
                return Err(format!(
                    "{node} leads term {leader_term} without the entry at index {index} that was committed in term {term}"
                ));
            }
        }
    }
    Ok(())
}

/// Returns whether a node has an entry, or a snapshot that covers it. Snapshot Integrity checks the
/// snapshot's content.
fn has_entry(node: &Raft, index: u64, entry: &Entry) -> bool {
    let snapshot_end = node.snapshot().head.last;
    match index.cmp(&snapshot_end.index) {
        Ordering::Less => true,
        Ordering::Equal => snapshot_end.term == entry.term,
        Ordering::Greater => node.log().get(index) == Some(entry),
    }
}

/// Checks the entries up to `acknowledged`, the highest index that was committed when a client last
/// received a result.
fn durability(system: &RaftSystem, cluster: &Cluster<RaftSystem>) -> Judgement {
    are_durable(system, cluster, 1..=cluster.ghost().acknowledged)
        .map_err(|why| format!("a client received the response for {why}"))
}

/// Checks that enough disks have the committed entries at `indices`. The error is the end of a
/// sentence, which the caller begins.
///
/// If the membership can change, an entry may have been committed by a majority of an earlier
/// membership, which need not be a majority of the latest one. The entry is still safe if every
/// majority of the latest membership includes a node that has it.
pub(super) fn are_durable<A: Scope>(
    system: &RaftModel<A>,
    cluster: &Cluster<RaftModel<A>>,
    indices: RangeInclusive<u64>,
) -> Judgement {
    let ghost = cluster.ghost();
    let (first, last) = indices.into_inner();
    // Entries are numbered from 1, so the range has none.
    if last == 0 {
        return Ok(());
    }

    // The latest committed membership, or the initial one if no change has been committed.
    let initial_voters = system.first_voters();
    let membership = ghost.membership();
    let voters = membership.map_or(initial_voters, |membership| &membership.voters);
    let majority = majority(voters.len());
    // If the membership can change, require only enough disks to overlap with every majority.
    let needed = match system.bounds.get(Limit::Changes) {
        0 => majority,
        _ => voters.len() - majority + 1,
    };

    let disks: Vec<&Durable> = voters.iter().map(|node| cluster.durable(*node)).collect();
    let compacted = |disk: &Durable| disk.snapshot.head.last.index;
    // Skip the entries that every disk has in its snapshot.
    let compacted_by_all = disks.iter().map(|disk| compacted(disk)).min().unwrap_or(0);
    for (index, commit) in ghost
        .committed
        .range(first.max(compacted_by_all + 1)..=last)
    {
        let holds = |disk: &&&Durable| {
            compacted(disk) >= *index || disk.log.get(*index) == Some(&commit.entry)
        };
        let holders = disks.iter().filter(holds).take(needed).count();
        if holders < needed {
            return Err(format!(
                "index {index}, but only {holders} of {} disks have the entry",
                voters.len()
            ));
        }
    }
    Ok(())
}
