//! Properties that compare a node's beliefs about another node with what that node has done.
//!
//! Each row of the table is a belief, with the reasons why it does no harm after a restart or a
//! late message. An *execution* is a period in which a transaction holds its locks on one
//! participant. A late abort of a committed transaction is harmless, because its receiver is no
//! longer in doubt.
//!
//! | belief about the other node | if the other node restarts | if its message is late |
//! |---|---|---|
//! | it has executed, with these results | it votes no on that execution | names its execution |
//! | it has voted yes | stays, because it is durable | names its transaction |
//! | it writes in the transaction | stays true | names its transaction |
//! | it has decided to commit | stays, because it is durable | is still true |
//! | it has aborted, or never heard of it | stays true | finds nothing in doubt after a commit |
//! | it has the commit on disk | stays, because it is durable | is still true |
//! | no writer is in doubt any more | stays true | is still true |
//!
//! A coordinator's own restart erases the first two beliefs, which aborts the transaction, and
//! makes the coordinator ask for the acknowledgements again. The ids of its new transactions differ
//! from all earlier ones. An abort leaves no state behind. The property AC1, that all nodes decide
//! the same, compares it with the other decisions.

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

fn check_coordinator(system: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    // `shown` is `None` while the node's outputs wait for its disk, so that its state is not
    // visible to others yet. `believed` returns the state even then.
    let Some(machine) = cluster.shown(node) else {
        return Ok(());
    };

    // Skip the coordinator itself: its own part needs no message, and its records reach one disk in
    // order.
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
            // The peer is not awaited, so it must have voted as its role requires, or have no part.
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
    let machine = cluster.believed(node);
    for (of, part) in machine.participations() {
        if let ParticipantState::Executed {
            execution, seen, ..
        } = part
            && *execution == counted
        {
            return *of == txn && seen == results;
        }
    }
    // The node no longer has the execution, so check only that it has issued this id.
    (counted.incarnation, counted.serial) <= (machine.incarnation, machine.executions)
}

fn takes_part(system: &TwoPhaseSystem, cluster: &TxnCluster, txn: TxnId, node: NodeId) -> bool {
    // The ghost records past events. Its `of` maps each transaction to the client's operation that
    // it executes.
    cluster.ghost().of.get(&txn).is_some_and(|operation| {
        let [all, _] = system.participants(*operation);
        all.contains(&node)
    })
}

fn has_committed(cluster: &TxnCluster, txn: TxnId, node: NodeId) -> bool {
    cluster.ghost().decided.get(&(txn, node)) == Some(&true)
}

fn check_participant(system: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    let disk = cluster.durable(node);
    for (txn, prepared) in &disk.prepared {
        if let Some(operation) = cluster.ghost().of.get(txn) {
            let [_, writers] = system.participants(*operation);
            if prepared.writers != writers {
                return Err(format!(
                    "{node} believes that {:?} write in {txn}, but {writers:?} do",
                    prepared.writers
                ));
            }
        }
    }

    // A node answers inquiries from its memory, and from its disk after a restart.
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
