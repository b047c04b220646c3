//! The properties of a Zab cluster, named as in the paper and ZooKeeper's specification.
//!
//! The *ghost* (`ghost.rs`) records past events, such as leaders and deliveries. An *observed*
//! property has no function here, because the ghost checks it as it records the events.

use crate::{Durable, Zab};
use tribunal_machine::quorum::majority;

use super::{Scope, ZabModel, ZabSystem, steps};
use tribunal_search::bounds::Limit;
use tribunal_search::cluster::Cluster;
use tribunal_search::register;
use tribunal_search::system::{Check, Goal, Judgement, Property};

pub(super) fn properties() -> Vec<Property<ZabSystem>> {
    let own = [
        Property::observed(
            "Integrity",
            "each delivered transaction was requested by a client and broadcast by a leader (DSN 2011, §III)",
        ),
        Property::observed(
            "Agreement",
            "if two nodes each deliver a transaction, one of them delivers both (ibid.)",
        ),
        Property::observed(
            "Total Order",
            "before a node delivers a transaction, it delivers all that others delivered before it (ibid.)",
        ),
        Property::observed(
            "Local Primary Order",
            "before a node delivers a transaction, it delivers all that the same leader broadcast before it (ibid.)",
        ),
        Property::observed(
            "Global Primary Order",
            "transactions of earlier epochs are delivered before those of later ones (ibid.)",
        ),
        Property::observed(
            "Primary Integrity",
            "before a leader broadcasts, it has delivered all transactions of earlier epochs that \
             any node delivers (ibid.)",
        ),
        leadership(),
        Property::observed(
            "Leader Log Completeness",
            "an established leader has all transactions of earlier epochs that any node delivers (ibid.)",
        ),
        Property::observed(
            "Prefix Consistency",
            "each node has delivered a prefix of the common history, and its data is the result of \
             that prefix (ibid.)",
        ),
        Property::observed(
            "Snapshot Integrity",
            "a snapshot has the effects of all transactions up to its end",
        ),
        Property::observed(
            "Local Reads",
            "a local read returns the result of all writes up to the zxid that it reports \
             (ZooKeeper's programmer's guide, consistency guarantees)",
        ),
        Property::observed(
            "Session Order",
            "a client never receives data that is older than what it has already seen (ZooKeeper's \
             programmer's guide, consistency guarantees)",
        ),
        Property {
            name: "Committed Log Durability",
            about: "each delivered transaction is on the disks of a quorum (ZooKeeper's specification)",
            check: Check::Cluster(durability),
        },
    ];
    let own = own.into_iter().chain([steps::property()]);
    let mut all: Vec<_> = own.chain(register::properties()).collect();

    // The shared property's description does not mention Zab's local reads.
    for property in &mut all {
        if matches!(property.check, Check::Linearizable) {
            property.about = "the clients' operations are linearizable, as on a single register; \
                              local reads are left out, because they may be stale by design";
        }
    }
    all
}

pub(super) fn goals() -> Vec<Goal<ZabSystem>> {
    let own = [
        established(),
        second_epoch(),
        Goal {
            name: "a snapshot is made",
            about: "a node has replaced transactions with a snapshot",
            needs: &[(Limit::Operations, 1), (Limit::Compactions, 1)],
            reached: |_, cluster| {
                let mut nodes = cluster.nodes();
                nodes.any(|node| cluster.durable(node).snapshot.head.counter > 0)
            },
        },
    ];
    // A first election needs no timer, so drop that need. `register::goals` lists it first in each
    // goal.
    let usual = register::goals().map(|goal| Goal {
        needs: &goal.needs[1..],
        ..goal
    });
    own.into_iter().chain(usual).collect()
}

pub(super) fn leadership<A: Scope>() -> Property<ZabModel<A>> {
    Property::observed(
        "Leadership",
        "at most one leader is established in an epoch (ZooKeeper's specification)",
    )
}

pub(super) fn established<A: Scope>() -> Goal<ZabModel<A>> {
    Goal {
        name: "a leader is established",
        about: "a quorum has taken over the history of a leader",
        needs: &[],
        reached: |_, cluster| {
            let mut nodes = cluster.nodes();
            // `shown` hides a node whose outputs still wait for its disk.
            nodes.any(|node| cluster.shown(node).is_some_and(Zab::is_established))
        },
    }
}

pub(super) fn second_epoch<A: Scope>() -> Goal<ZabModel<A>> {
    Goal {
        name: "a second epoch begins",
        about: "leaders were established in two epochs",
        needs: &[(Limit::Crashes, 1)],
        reached: |_, cluster| cluster.ghost().primaries.len() > 1,
    }
}

/// Checks that every delivered transaction is on the disks of a majority of the voters.
fn durability(system: &ZabSystem, cluster: &Cluster<ZabSystem>) -> Judgement {
    let voters = &system.config.voters;
    let disks: Vec<_> = voters.iter().map(|node| cluster.durable(*node)).collect();
    // Skip the transactions that every disk has in its snapshot.
    let in_all = disks.iter().map(|disk| disk.snapshot.head).min();

    let delivered = &cluster.ghost().delivered;
    for (zxid, _) in delivered.after(|zxid| Some(*zxid) <= in_all) {
        let holds = |durable: &&&Durable| {
            let kept = durable.history.txns();
            // With a seeded bug, the history may be out of order, so fall back to a linear search.
            durable.snapshot.head >= *zxid
                || kept.binary_search_by_key(zxid, |txn| txn.zxid).is_ok()
                || kept.iter().any(|txn| txn.zxid == *zxid)
        };
        let mut holders = disks.iter().filter(holds);
        if holders.nth(majority(voters.len()) - 1).is_none() {
            return Err(format!(
                "{zxid} was delivered, but no quorum has it on disk"
            ));
        }
    }
    Ok(())
}
