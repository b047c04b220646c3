//! The card of a node: the fields and the log that `explore` draws.

use tribunal_search::card::{LogCell, NodeCard};
use tribunal_search::register::describe_value;

use super::describe::command;
use crate::{Durable, Paxos, Slot};

pub(super) fn node(machine: &Paxos, durable: &Durable) -> NodeCard {
    let mut card = NodeCard::new(machine.role(), machine.leads());
    card.add_durable_field("promised", machine.promised(), durable.promised);
    card.add_field("decided", machine.decided());
    card.add_field("value", describe_value(machine.store()));

    let log = machine.log();
    let mut cells = Vec::new();
    if log.base() > 0 {
        // The compacted slots survive a crash if the disk has each of them, in its snapshot or
        // still in its log.
        let is_durable =
            (durable.snapshot.head + 1..=log.base()).all(|slot| durable.log.get(slot).is_some());
        cells.push(LogCell::snapshot(log.base(), is_durable));
    }
    cells.extend((log.base() + 1..=log.last()).map(|slot| slot_cell(slot, machine, durable)));
    card.log = Some(cells);
    card
}

/// Returns the cell of one slot. Slots are filled in any order. A gap gets a cell too, so that the
/// logs of all nodes line up.
fn slot_cell(slot: Slot, machine: &Paxos, durable: &Durable) -> LogCell {
    let is_committed = slot <= machine.decided();
    let Some(accepted) = machine.log().get(slot) else {
        return LogCell {
            label: String::new(),
            about: format!("slot {slot}: empty"),
            epoch: 0,
            is_durable: false,
            is_committed,
        };
    };

    let (ballot, content) = (accepted.ballot, command(&accepted.command));
    LogCell {
        label: ballot.to_string(),
        about: format!("slot {slot} in ballot {ballot}: {content}"),
        epoch: ballot.round,
        is_durable: slot <= durable.snapshot.head || durable.log.get(slot) == Some(accepted),
        is_committed,
    }
}
