//! The card of a node: the fields and the log that `explore` draws.

use tribunal_search::card::{LogCell, NodeCard};
use tribunal_search::register::{describe_call, describe_value};

use crate::{Durable, Zab, Zxid};

pub(super) fn node(machine: &Zab, durable: &Durable) -> NodeCard {
    let mut card = NodeCard::new(machine.role(), machine.is_established());
    card.add_durable_field("epoch", machine.current(), durable.current);
    card.add_durable_field("promised", machine.accepted().epoch, durable.accepted.epoch);

    // One row shows either the leader or the vote, so that the table keeps its height.
    let election = machine.election();
    match (machine.leader(), election.vote()) {
        (Some(leader), _) => card.add_field("leader", leader),
        (None, Some(vote)) => card.add_field("vote", format!("{vote:?}")),
        (None, None) => card.add_field("vote", "nil"),
    }
    card.add_field("round", election.round());
    card.add_field("committed", machine.committed());
    card.add_field("value", describe_value(machine.store()));

    // A crash would bring back the transactions whose truncation is not durable yet.
    let history = machine.history();
    let on_disk = durable.history.txns().iter();
    let truncated = on_disk
        .filter(|txn| txn.zxid > history.base() && !history.txns().contains(txn))
        .count();
    if truncated > 0 {
        card.add_field("entries only on disk", truncated);
    }

    card.log = Some(log_cells(machine, durable));
    card
}

fn log_cells(machine: &Zab, durable: &Durable) -> Vec<LogCell> {
    let mut cells = Vec::new();
    let base = machine.history().base();
    if base.number() > 0 {
        cells.push(LogCell::snapshot(base, is_durable(base, durable)));
    }

    for txn in machine.history().txns() {
        cells.push(LogCell {
            label: txn.zxid.to_string(),
            about: format!("zxid {}: {}", txn.zxid, describe_call(&txn.call)),
            epoch: txn.zxid.epoch.into(),
            is_durable: is_durable(txn.zxid, durable),
            is_committed: txn.zxid <= machine.committed(),
        });
    }
    cells
}

fn is_durable(zxid: Zxid, durable: &Durable) -> bool {
    let mut on_disk = durable.history.txns().iter();
    zxid <= durable.snapshot.head || on_disk.any(|txn| txn.zxid == zxid)
}
