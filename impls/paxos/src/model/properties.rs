//! The properties of a Paxos cluster, named as in Lamport's papers, and the goals.
//!
//! An *observed* property is only declared here. The modules `ghost` and `steps` check it as the
//! nodes act. The *ghost* is the model's record of all proposals, votes and decisions. As in
//! Lamport's specification, a *vote* is a node's acceptance of a value.

use crate::{Accepted, Command, Paxos};
use tribunal_machine::NodeId;
use tribunal_machine::quorum::Phase;

use super::{LEASE, PaxosSystem, WINDOW};
use tribunal_search::bounds::Limit;
use tribunal_search::cluster::Cluster;
use tribunal_search::register;
use tribunal_search::system::{Check, Goal, Judgement, Property};

/// The name of a goal that some quorums make unreachable.
const GAP: &str = "a gap is filled";

pub(super) fn properties() -> Vec<Property<PaxosSystem>> {
    let own = [
        Property::observed(
            "Agreement",
            "no two values are chosen in the same slot (\"Paxos Made Simple\", §2.1)",
        ),
        Property::observed(
            "Validity",
            "only requests of clients and no-ops are proposed (ibid.)",
        ),
        Property::observed(
            "Integrity",
            "a node considers a value decided only if it was chosen (ibid.)",
        ),
        Property::observed(
            "OneValuePerBallot",
            "each slot has one proposed value per ballot (Lamport's specification Voting)",
        ),
        Property::observed(
            "VotesSafe",
            "once a node accepts a value in a ballot, no other value can be chosen in a \
                    lower ballot (ibid.)",
        ),
        Property {
            name: "Promises Are Kept",
            about: "every promise and every acceptance that a node has reported is on its disk \
                    (\"Paxos Made Simple\", §2.5)",
            check: Check::Node(promises_kept),
        },
        Property::observed(
            "Nothing Goes Back",
            "while a node runs, its promise, decisions and dropped slots never go back",
        ),
        Property::observed(
            "State Machine Safety",
            "no two nodes apply different commands in the same slot",
        ),
        Property::observed(
            "Snapshot Integrity",
            "a snapshot has the effects of all decisions up to its end",
        ),
        Property {
            name: "Durability of Acknowledged Writes",
            about: "each acknowledged write is on a disk of every quorum of phase 1",
            check: Check::Cluster(durability),
        },
        Property {
            name: "One Lease at a Time",
            about: "while a leader trusts its lease, no other node leads a higher ballot (\"Paxos \
                    Made Live\", §5.2)",
            check: Check::Cluster(one_lease),
        },
        Property::observed(
            "A Lease Is Kept",
            "a leader does not give up its role while it holds a lease (ibid.)",
        ),
    ];
    own.into_iter().chain(register::properties()).collect()
}

pub(super) fn goals(system: &PaxosSystem) -> Vec<Goal<PaxosSystem>> {
    let own = [
        Goal {
            name: "a leader is elected",
            about: "a node leads a ballot",
            needs: &[(Limit::Elections, 1)],
            reached: |_, cluster| any_leader(cluster).is_some(),
        },
        Goal {
            name: "a value is proposed again",
            about: "two leaders propose the same request of a client in the same slot",
            needs: &[(Limit::Elections, 2), (Limit::Operations, 1)],
            reached: |_, cluster| {
                let votes = &cluster.ghost().votes;
                votes.is_any_repeated(|command| *command != Command::Noop)
            },
        },
        Goal {
            name: GAP,
            about: "a no-op is proposed in a slot before one that may be decided",
            needs: &[(Limit::Elections, 2), (Limit::Operations, 2)],
            reached: |_, cluster| {
                let votes = &cluster.ghost().votes;
                votes.is_any_proposed(|command| *command == Command::Noop)
            },
        },
        Goal {
            name: "a snapshot is made",
            about: "a node has replaced slots with a snapshot",
            needs: &[
                (Limit::Elections, 1),
                (Limit::Operations, 1),
                (Limit::Compactions, 1),
            ],
            reached: |_, cluster| {
                let mut nodes = cluster.nodes();
                nodes.any(|node| cluster.durable(node).snapshot.head > 0)
            },
        },
    ];
    let reads_by_lease = Goal {
        name: "a read is answered without a slot",
        about: "a client receives the value of a key, and no read was proposed",
        needs: &[(Limit::Elections, 1), (Limit::Timers, 1), (Limit::Reads, 1)],
        reached: |_, cluster: &Cluster<PaxosSystem>| {
            let is_answered =
                (0..cluster.operations().len()).any(|index| cluster.result(index).is_some());
            is_answered && !cluster.ghost().votes.is_any_proposed(|_| true)
        },
    };
    // `Limit::Operations` counts only writes. The goal needs a search without any, because it tests
    // that nothing at all was proposed.
    let can_test_lease_reads =
        system.setting(&LEASE) > 0 && system.bounds.get(Limit::Operations) == 0;
    let leased = can_test_lease_reads.then_some(reads_by_lease);
    // A new leader finds a gap if it hears of a value in slot 2, but of none in slot 1. That takes
    // two slots that are open at once, and a quorum of phase 1 that leaves out some node.
    let members = system.quorums.members();
    let without = |node| members.iter().copied().filter(|id| id != node).collect();
    let is_dispensable = |node| system.quorums.is_quorum(Phase::One, &without(node));
    let has_gaps = system.setting(&WINDOW) > 1 && members.iter().any(is_dispensable);
    let own = own.into_iter().filter(|goal| has_gaps || goal.name != GAP);
    own.chain(register::goals()).chain(leased).collect()
}

fn any_leader(cluster: &Cluster<PaxosSystem>) -> Option<&Paxos> {
    // `shown` returns a node's state in memory, unless its outputs still wait for its disk.
    let mut shown = cluster.nodes().filter_map(|node| cluster.shown(node));
    shown.find(|machine| machine.leads())
}

/// Checks that every promise and vote that a node has sent is on its disk, or replaced by a
/// snapshot.
fn promises_kept(_: &PaxosSystem, cluster: &Cluster<PaxosSystem>, node: NodeId) -> Judgement {
    let (votes, durable) = (&cluster.ghost().votes, cluster.durable(node));
    if let Some(promised) = votes.promised_by(node)
        && promised > durable.promised
    {
        let found = durable.promised;
        return Err(format!("{node} sent {promised}, but its disk has {found}"));
    }

    // The votes and the log are both sorted by slot, so walk them together.
    let mut on_disk = durable.log.from(0).peekable();
    for (slot, ballot) in votes.votes_after(durable.log.base(), node) {
        while on_disk.next_if(|(other, _)| *other < slot).is_some() {}
        let accepted = on_disk.peek().filter(|(other, _)| *other == slot);
        if accepted.is_none_or(|(_, accepted)| accepted.ballot < ballot) {
            return Err(format!(
                "{node} has accepted a value in slot {slot} and {ballot}, but its disk does not \
                 have it"
            ));
        }
    }
    Ok(())
}

/// Checks that no node leads a higher ballot while another leader trusts its lease.
fn one_lease(system: &PaxosSystem, cluster: &Cluster<PaxosSystem>) -> Judgement {
    if system.configs[0].lease.is_none() {
        return Ok(());
    }

    // The clock of a stopped node stands still, but that node answers no read.
    for holder in cluster.running() {
        let (config, clock) = (system.config_of(holder), cluster.clock(holder));
        let Some(leaseholder) = cluster
            .shown(holder)
            .filter(|node| node.excludes_rivals(config, clock))
        else {
            continue;
        };

        let mut shown = cluster.nodes().filter_map(|node| cluster.shown(node));
        if let Some(rival) = shown.find(|node| node.leads() && node.promised > leaseholder.promised)
        {
            let (ballot, rival) = (rival.promised, rival.promised.node);
            return Err(format!(
                "{holder} trusts its lease, but {rival} leads {ballot}"
            ));
        }
    }
    Ok(())
}

/// Checks that every quorum of phase 1 has a disk with each acknowledged value.
fn durability(system: &PaxosSystem, cluster: &Cluster<PaxosSystem>) -> Judgement {
    let ghost = cluster.ghost();
    let disks: Vec<_> = cluster.nodes().map(|node| cluster.durable(node)).collect();
    // Check up to `acknowledged`, the last slot that was decided when a client last received a
    // result. Skip the slots that every disk has in its snapshot.
    let in_all_snapshots = disks.iter().map(|disk| disk.snapshot.head).min();

    for slot in in_all_snapshots.unwrap_or(0) + 1..=ghost.acknowledged {
        let Some(command) = ghost.votes.decision(slot, &system.quorums) else {
            continue;
        };
        let holds = |node: NodeId| {
            let durable = disks[usize::from(node.0) - 1];
            let has_it = |accepted: &Accepted| accepted.command == *command;
            durable.snapshot.head >= slot || durable.log.get(slot).is_some_and(has_it)
        };
        // If the nodes without the value form a quorum of phase 1, a new leader could miss it.
        if system
            .quorums
            .is_quorum_where(Phase::One, |node| !holds(node))
        {
            return Err(format!(
                "a client received the response for slot {slot}, but only {} of {} disks have it",
                cluster.nodes().filter(|node| holds(*node)).count(),
                cluster.size()
            ));
        }
    }
    Ok(())
}
