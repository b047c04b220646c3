//! Properties of the model of two-phase commit that compare a node's beliefs about another node
//! with the truth.
//!
//! A node acts on what it has heard: a coordinator counts votes, and a participant accepts a
//! decision. A false belief is a bug long before two nodes decide differently. The truth is in the
//! other node's state, or in the *ghost*: the model's record of all past votes and decisions.
//!
//! # Why the beliefs hold in the correct protocol
//!
//! A belief could become false if the other node restarts, or if its message arrives late. The
//! table says why neither does harm. An *execution* is a period in which a transaction holds its
//! locks on one participant. A *writer* is a participant whose keys the transaction changes.
//!
//! | belief | if the other node restarts | if its message is late |
//! |---|---|---|
//! | coordinator: "P has executed, with these results" | P has lost that execution, and votes no | the message names its execution |
//! | coordinator: "P has voted yes" | the vote is on P's disk | the message names its transaction |
//! | coordinator: "P has the commit on disk" | the commit is still there | the belief is still true |
//! | participant: "these nodes are the writers" | they still are | the message names its transaction |
//! | participant: "the decision is to commit" | the commit is on the sender's disk | the belief is still true |
//! | participant: "the sender has aborted, or never heard of it" | that is still so | see below |
//! | participant: "no writer is in doubt any more" | that is still so | the belief is still true |
//!
//! A node presumes an abort for any transaction that it does not know. So once it has forgotten a
//! commit, it answers a late inquiry with an abort. That is harmless: a commit is forgotten only
//! when no writer is in doubt, and only a node in doubt acts on the answer.
//!
//! A coordinator's own restart erases its three beliefs. An undecided transaction is then aborted,
//! and for a committed one, the coordinator asks for the acknowledgements again. The ids of its new
//! transactions differ from all earlier ones.
//!
//! No property here checks a belief in an abort, because an abort leaves no state behind. The ghost
//! checks aborts when they happen, as part of AC1: all nodes decide the same.

use crate::{CoordinatorState, Execution, OpResult, ParticipantState, TxnId, Vote};
use tribunal_machine::NodeId;

use super::TwoPhaseSystem;
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Judgement, Property};

type TxnCluster = Cluster<TwoPhaseSystem>;

pub(super) fn properties() -> [Property<TwoPhaseSystem>; 3] {
    [
        Property {
            name: "Counted Replies Are True",
            about: "each execution, vote and acknowledgement that a coordinator counts has \
                    happened on that participant (Mohan, Lindsay & Obermarck 1986, §2)",
            check: Check::Node(check_coordinator),
        },
        Property {
            name: "Participants Know The Truth",
            about: "a participant in doubt knows exactly which nodes write, and remembers only \
                    commits that the coordinator has decided (Bernstein, Hadzilacos & Goodman \
                    1987, §7.4)",
            check: Check::Node(check_participant),
        },
        Property {
            name: "Commits Outlast Doubt",
            about: "no node forgets a commit while another has the transaction prepared on its \
                    disk (Mohan, Lindsay & Obermarck 1986, §3)",
            check: Check::Node(check_forgotten),
        },
    ]
}

/// Checks that each reply that `node` counts as a coordinator is true of its sender.
fn check_coordinator(system: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    // `shown` returns the node's state machine, or `None` while its outputs wait for its disk. No
    // other node has seen such a state yet, so it is not checked.
    let Some(machine) = cluster.shown(node) else {
        return Ok(());
    };

    // The coordinator may also be a participant. Skip that part, because the node needs no message
    // to know its own state, and the records of both roles reach the same disk in order.
    for (txn, state) in machine.coordinated() {
        for peer in cluster.nodes().filter(|peer| *peer != node) {
            if let Some(reply) = false_reply(system, cluster, *txn, state, peer) {
                return Err(format!(
                    "{node} counts {reply} of {txn} by {peer}, but that has not happened"
                ));
            }
        }
    }
    Ok(())
}

/// Returns the kind of reply that the coordinator counts for this peer, if that reply is not backed
/// by the peer's state.
fn false_reply(
    system: &TwoPhaseSystem,
    cluster: &TxnCluster,
    txn: TxnId,
    state: &CoordinatorState,
    peer: NodeId,
) -> Option<&'static str> {
    let (reply, is_true) = match state {
        CoordinatorState::Executing { executed, .. } => {
            let (execution, seen) = executed.get(&peer)?;
            (
                "an execution",
                has_executed(cluster, peer, txn, *execution, seen),
            )
        }
        CoordinatorState::Voting { awaited, .. } if awaited.contains(&peer) => return None,
        CoordinatorState::Voting { writers, .. } => {
            // The coordinator does not wait for this peer. So a writer must have voted yes, and a
            // reader read-only. A peer that has not voted must have no key of the transaction.
            let has_agreed = match cluster.ghost().voted.get(&(txn, peer)) {
                Some(Vote::Yes) => writers.contains(&peer),
                Some(Vote::ReadOnly) => !writers.contains(&peer),
                Some(Vote::No) => false,
                None => !writers.contains(&peer) && !takes_part(system, cluster, txn, peer),
            };
            ("an approval", has_agreed)
        }
        CoordinatorState::Committed { writers, unacked } => {
            let is_counted = writers.contains(&peer) && !unacked.contains(&peer);
            (
                "a durable commit",
                !is_counted || has_committed(cluster, txn, peer),
            )
        }
    };
    if is_true { None } else { Some(reply) }
}

/// Returns whether the node has begun this execution. If the node still has the execution, its
/// results must equal `results`.
fn has_executed(
    cluster: &TxnCluster,
    node: NodeId,
    txn: TxnId,
    counted: Execution,
    results: &[OpResult],
) -> bool {
    // Unlike `shown`, `believed` returns the state machine even while it waits for its disk.
    let machine = cluster.believed(node);
    for (executed_txn, state) in machine.participations() {
        if let ParticipantState::Executed {
            execution, seen, ..
        } = state
            && *execution == counted
        {
            return *executed_txn == txn && seen == results;
        }
    }
    // The node no longer has the execution, so check only that it has issued this id. The ids rise:
    // `incarnation` with each restart, and `executions` with each execution in between.
    (counted.incarnation, counted.serial) <= (machine.incarnation, machine.executions)
}

/// Returns whether `node` owns any key of the transaction.
fn takes_part(system: &TwoPhaseSystem, cluster: &TxnCluster, txn: TxnId, node: NodeId) -> bool {
    // The clients' requests are fixed in a plan. The ghost's `of` gives the index in that plan.
    let index = cluster.ghost().of.get(&txn);
    index.is_some_and(|index| system.participants(*index).all.contains(&node))
}

fn has_committed(cluster: &TxnCluster, txn: TxnId, node: NodeId) -> bool {
    cluster.ghost().decided.get(&(txn, node)) == Some(&true)
}

/// Checks that `node` knows the true writers of each prepared transaction, and that each commit
/// that it knows of was decided by the coordinator.
fn check_participant(system: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    let disk = cluster.durable(node);
    for (txn, prepared) in &disk.prepared {
        if let Some(index) = cluster.ghost().of.get(txn) {
            let writers = system.participants(*index).writers;
            if prepared.writers != writers {
                return Err(format!(
                    "{node} believes that {:?} write in {txn}, but {writers:?} do",
                    prepared.writers
                ));
            }
        }
    }

    // A node answers inquiries from its memory, and after a restart from the commits that its disk
    // has as `remembered`. So check both.
    let is_known_commit = |txn: &&TxnId| {
        let shown = cluster.shown(node);
        shown.is_some_and(|machine| machine.decision(**txn) == Some(true))
    };
    let in_memory = cluster.ghost().of.keys().filter(is_known_commit);
    let mut remembered = disk.remembered.iter().chain(in_memory);
    match remembered.find(|txn| !has_committed(cluster, **txn, txn.coordinator)) {
        Some(txn) => Err(format!(
            "{node} has committed {txn}, but its coordinator has not"
        )),
        None => Ok(()),
    }
}

/// Checks that `node` keeps each commit for as long as another node may ask about it.
fn check_forgotten(_: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    let disk = cluster.durable(node);
    // Each pair is a transaction, and a node that still has it prepared on its disk.
    for (txn, doubter) in cluster.ghost().prepared.keys() {
        let is_kept = if node == txn.coordinator {
            disk.commits.contains_key(txn)
        } else {
            disk.remembered.contains(txn)
        };
        if !is_kept && has_committed(cluster, *txn, node) {
            return Err(format!(
                "{node} has forgotten the commit of {txn}, but {doubter} may still ask for it"
            ));
        }
    }
    Ok(())
}
