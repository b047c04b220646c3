//! The properties of two-phase commit, and the goals. AC1 to AC5 are the conditions of atomic
//! commitment in Bernstein, Hadzilacos & Goodman 1987, §7.
//!
//! The *ghost* (`ghost.rs`) records past events, such as votes and responses to clients. It also
//! checks each `Property::observed` as those events happen, so this file only names them.
//!
//! `cluster.believed` returns a node's state machine at any time. `cluster.shown` hides it while
//! some of its outputs wait for the disk. No other node has seen such a state, and a crash could
//! undo it, so the invariants on locks skip it.
//!
//! A `Recovery` looks for a path without faults from each `from` state to a `to` state, within the
//! bounds that `grant` returns. With `repairs`, stopped nodes restart first. `exists` says whether
//! such a path must exist, or must not.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Key, Mode, ParticipantState, Prepared, TwoPhase, TxnId};
use tribunal_machine::NodeId;

use super::TwoPhaseSystem;
use tribunal_search::bounds::{Bounds, Limit};
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Check, Goal, Judgement, ModelSystem as _, Property, Recovery};

type TxnCluster = Cluster<TwoPhaseSystem>;

pub(super) fn properties() -> Vec<Property<TwoPhaseSystem>> {
    let property = |name, about, check| Property { name, about, check };
    vec![
        Property::observed(
            "AC1",
            "all nodes that decide on a transaction decide the same; losing a transaction after a \
             yes vote counts as an abort",
        ),
        Property::observed(
            "AC2",
            "a decision is never reversed, and neither is the response to the client",
        ),
        Property::observed(
            "AC3",
            "a transaction commits only if all participants have voted yes",
        ),
        Property::observed(
            "AC4",
            "a transaction commits if all participants have voted yes and nothing failed: no \
             crash, no timeout",
        ),
        property(
            "AC5",
            "once all failures are repaired, every transaction can end, and every node can learn \
             how",
            Check::Recoverable(Recovery {
                from: |_, _| true,
                to: |_, cluster| all_forgotten(cluster),
                goal: "where every transaction is over on every node",
                grant: retry_bounds,
                repairs: true,
                exists: true,
            }),
        ),
        property(
            "Lock Safety",
            "an exclusive lock has a single holder; an executed transaction holds all its locks, \
             and a prepared one its exclusive locks",
            Check::Node(lock_safety),
        ),
        property(
            "Locks Have Owners",
            "every lock, and every request for one, belongs to a transaction in which the node \
             takes part",
            Check::Node(owned_locks),
        ),
        property(
            "A Yes Is Kept",
            "from a yes vote to the decision, a node has on disk what it needs to commit (Mohan, \
             Lindsay & Obermarck 1986, §3)",
            Check::Node(yes_is_durable),
        ),
        Property::observed(
            "Decided Before Told",
            "before a node reports a commit, the commit is on its own disk (ibid.)",
        ),
        Property::observed(
            "Locks Are Held Throughout",
            "a yes vote is for the same execution that the coordinator has counted (Bernstein, \
             Hadzilacos & Goodman 1987, §3)",
        ),
        property(
            "Deadlock Freedom",
            "transactions never wait for each other in a cycle",
            Check::Cluster(deadlock_freedom),
        ),
        property(
            "In Doubt Means Blocked",
            "a node that stays in doubt, although it can reach all running nodes, is blocked: the \
             coordinator has stopped, and all other running nodes that wrote are in doubt too",
            Check::Recoverable(Recovery {
                from: |_, _| true,
                to: |_, cluster| in_doubt(cluster).all(|(_, txn, _)| is_blocked(cluster, txn)),
                goal: "where every node that is still in doubt is blocked",
                grant: retry_bounds,
                repairs: false,
                exists: true,
            }),
        ),
        property(
            "Blocked Stays Blocked",
            "a blocked node does not decide before the coordinator is repaired",
            Check::Recoverable(Recovery {
                from: |_, cluster| in_doubt(cluster).any(|(_, txn, _)| is_blocked(cluster, txn)),
                to: |_, cluster| in_doubt(cluster).all(|(_, txn, _)| !is_blocked(cluster, txn)),
                goal: "where no node is blocked",
                grant: retry_bounds,
                repairs: false,
                exists: false,
            }),
        ),
        property(
            "Fail Means Never",
            "an aborted transaction never takes effect",
            Check::FailMeansNever,
        ),
        property(
            "Serializability",
            "some order of the transactions explains the responses to all clients; a retry is a \
             new transaction, so no client repeats one that may have committed",
            Check::Serializable,
        ),
        property(
            "Strict Serializability",
            "such an order exists that also respects real time",
            Check::Linearizable,
        ),
    ]
}

/// Properties that two-phase commit is known not to have.
pub(super) fn weaknesses() -> Vec<Property<TwoPhaseSystem>> {
    vec![Property {
        name: "Non-Blocking",
        about: "running nodes can decide without the stopped ones; no two-phase commit has this \
                property (Skeen 1981), so it is checked only if you name it",
        check: Check::Recoverable(Recovery {
            from: |_, _| true,
            to: |_, cluster| in_doubt(cluster).next().is_none(),
            goal: "where no running node is in doubt",
            grant: retry_bounds,
            repairs: false,
            exists: true,
        }),
    }]
}

/// Returns the bounds for a recovery. Each participant of each transaction may need a timeout to
/// repeat a request that was lost, so the bounds allow that many timeouts, but at least four.
///
/// The model's transactions use at most three keys, so there are at most three participants besides
/// the coordinator. A cluster of fewer than three nodes gets the budget of three nodes.
fn retry_bounds(bounds: Bounds) -> Bounds {
    let [writes, reads] = [Limit::Operations, Limit::Reads].map(|limit| bounds.get(limit));
    let participants = bounds.nodes.clamp(3, 4) - 1;
    let repeated_requests = writes.saturating_add(reads).saturating_mul(participants);
    bounds.with(Limit::Timers, repeated_requests.max(4))
}

pub(super) fn goals() -> Vec<Goal<TwoPhaseSystem>> {
    vec![
        Goal {
            name: "a transaction commits",
            about: "a client learns that its transaction has committed",
            needs: &[(Limit::Operations, 1)],
            // `told` has the response to each transaction's client: true for a commit.
            reached: |_, cluster| cluster.ghost().told.values().any(|commit| *commit),
        },
        Goal {
            name: "a transaction is aborted",
            about: "a client learns that its transaction was aborted",
            needs: &[(Limit::Operations, 1), (Limit::Timers, 1)],
            reached: |_, cluster| cluster.ghost().told.values().any(|commit| !*commit),
        },
        Goal {
            name: "a participant recovers in doubt",
            about: "a node has restarted with a prepared transaction whose outcome it does not know",
            needs: &[(Limit::Operations, 1), (Limit::Crashes, 1)],
            reached: |_, cluster| {
                in_doubt(cluster).any(|(node, _, prepared)| {
                    // The execution began in an earlier incarnation, so the node has restarted
                    // since.
                    prepared.execution.incarnation < cluster.believed(node).incarnation()
                })
            },
        },
        Goal {
            name: "a participant is blocked",
            about: "the coordinator has stopped, and all other running nodes that wrote are in doubt",
            needs: &[(Limit::Operations, 1), (Limit::Halts, 1)],
            reached: |_, cluster| in_doubt(cluster).any(|(_, txn, _)| is_blocked(cluster, txn)),
        },
        Goal {
            name: "everything is over",
            about: "a transaction has committed, and every node has forgotten it",
            needs: &[(Limit::Operations, 1)],
            reached: |_, cluster| {
                all_forgotten(cluster) && cluster.ghost().told.values().any(|commit| *commit)
            },
        },
    ]
}

/// The running participants in doubt, with their transactions.
fn in_doubt(cluster: &TxnCluster) -> impl Iterator<Item = (NodeId, TxnId, &Prepared)> {
    cluster.running().flat_map(|node| {
        let parts = cluster.believed(node).participations().iter();
        parts.filter_map(move |(txn, part)| match part {
            ParticipantState::Prepared(prepared) => Some((node, *txn, prepared)),
            _ => None,
        })
    })
}

/// Returns whether no running node can decide on a transaction: its coordinator has stopped, and
/// all its running writers are in doubt.
fn is_blocked(cluster: &TxnCluster, txn: TxnId) -> bool {
    let prepared_at: BTreeMap<NodeId, &Prepared> = in_doubt(cluster)
        .filter(|(_, of, _)| *of == txn)
        .map(|(node, _, prepared)| (node, prepared))
        .collect();
    let mut writers = prepared_at.values().flat_map(|prepared| &prepared.writers);
    cluster.is_halted(txn.coordinator)
        && writers.all(|node| cluster.is_halted(*node) || prepared_at.contains_key(node))
}

/// Returns whether no node has data of any transaction, in memory or on disk.
fn all_forgotten(cluster: &TxnCluster) -> bool {
    cluster.nodes().all(|node| {
        let (machine, durable) = (cluster.believed(node), cluster.durable(node));
        machine.participations().is_empty()
            && machine.coordinated().is_empty()
            && durable.prepared.is_empty()
            && durable.commits.is_empty()
            && durable.remembered.is_empty()
    })
}

/// Checks that an exclusive lock has one holder, and that each transaction holds the locks it
/// needs.
fn lock_safety(system: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    let Some(machine) = cluster.shown(node) else {
        return Ok(());
    };
    let locks = machine.locks();
    for (key, holders) in &locks {
        if holders.len() > 1 && holders.values().any(|mode| *mode == Mode::Exclusive) {
            return Err(format!("key {key} is locked by {holders:?} on {node}"));
        }
    }
    // Each transaction must hold the locks for its writes and, until it is prepared, for its reads.
    let holds = |txn: TxnId, key: &Key, mode: Mode| {
        let held_mode = locks.get(key).and_then(|holders| holders.get(&txn));
        // An exclusive lock also serves as a shared one.
        held_mode.is_some_and(|held_mode| *held_mode >= mode)
    };
    for (txn, part) in machine.participations() {
        let (written, read) = match part {
            ParticipantState::Waiting { .. } => continue,
            ParticipantState::Executed { writes, .. } => {
                (writes, keys_read(system, cluster, *txn, node))
            }
            ParticipantState::Prepared(prepared) => (&prepared.writes, Vec::new()),
        };
        let written = written.keys().map(|key| (key, Mode::Exclusive));
        let read = read.iter().map(|key| (key, Mode::Shared));
        let mut needed = written.chain(read);
        if let Some((key, _)) = needed.find(|(key, mode)| !holds(*txn, key, *mode)) {
            return Err(format!(
                "{txn} needs the lock of key {key}, but {node} has released it"
            ));
        }
    }
    Ok(())
}

fn owned_locks(_: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    let Some(machine) = cluster.shown(node) else {
        return Ok(());
    };
    let holders = machine.locks().into_values().flat_map(BTreeMap::into_keys);
    let mut holding_or_waiting = holders.chain(machine.waits_for().map(|(waiting, _)| waiting));
    match holding_or_waiting.find(|txn| !machine.participations().contains_key(txn)) {
        None => Ok(()),
        Some(txn) => Err(format!("{node} holds locks for {txn} without taking part")),
    }
}

fn yes_is_durable(_: &TwoPhaseSystem, cluster: &TxnCluster, node: NodeId) -> Judgement {
    let (ghost, durable) = (cluster.ghost(), cluster.durable(node));
    match ghost.lost_votes(node, durable).next() {
        None => Ok(()),
        Some(txn) => Err(format!(
            "{node} has voted yes on {txn}, but its disk has no record of it"
        )),
    }
}

/// Returns the keys of this node that a transaction reads.
fn keys_read(system: &TwoPhaseSystem, cluster: &TxnCluster, txn: TxnId, node: NodeId) -> Vec<Key> {
    // `of` maps a transaction to the client's request, which is a list of reads and writes.
    let Some(request) = cluster.ghost().of.get(&txn) else {
        return Vec::new();
    };
    let accesses = system.transaction(*request);
    let reads = accesses.iter().filter(|access| access.is_read());
    let keys = reads.map(|read| read.key());
    let config = system.config(node);
    keys.filter(|key| config.owner(*key) == node).collect()
}

/// Checks that the waiting transactions form no cycle. It repeatedly removes those that wait for no
/// waiting transaction. Any that remain are deadlocked.
fn deadlock_freedom(_: &TwoPhaseSystem, cluster: &TxnCluster) -> Judgement {
    let mut waits: BTreeMap<TxnId, BTreeSet<TxnId>> = BTreeMap::new();
    let shown = cluster.running().filter_map(|node| cluster.shown(node));
    for (waiting, blocker) in shown.flat_map(TwoPhase::waits_for) {
        waits.entry(waiting).or_default().insert(blocker);
    }
    loop {
        let waiting: BTreeSet<TxnId> = waits.keys().copied().collect();
        let before = waits.len();
        waits.retain(|_, blockers| !blockers.is_disjoint(&waiting));
        if waits.is_empty() {
            return Ok(());
        }
        if waits.len() == before {
            let circle: Vec<_> = waits.keys().collect();
            return Err(format!("{circle:?} wait for each other"));
        }
    }
}
