//! The card of a node: the fields and the log that `explore` draws.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;
use tribunal_search::card::{LogCell, NodeCard};
use tribunal_search::register::{describe_call, describe_value};

use super::describe::names;
use crate::roster::roster_in;
use crate::{Command, Durable, Raft};

pub(super) fn node(founding: &BTreeSet<NodeId>, machine: &Raft, durable: &Durable) -> NodeCard {
    let mut card = NodeCard::new(machine.role(), machine.leads());
    card.add_durable_field("term", machine.term(), durable.term);
    card.add_durable_field("vote", vote(machine.vote()), vote(durable.vote));
    card.add_field("commit", machine.commit());
    card.add_field("value", describe_value(machine.store()));

    let membership = machine.membership();
    // Show the membership only if it differs from the first one.
    if membership.voters != *founding {
        card.add_field("voters", names(&membership.voters));
    }
    if !membership.learners.is_empty() {
        card.add_field("learners", names(&membership.learners));
    }

    // A crash would bring back the entries whose truncation is not durable yet.
    let log = machine.log();
    let on_disk = durable.log.indexed();
    let truncated = on_disk
        .filter(|(index, entry)| *index > log.base().index && log.get(*index) != Some(entry))
        .count();
    if truncated > 0 {
        card.add_field("entries only on disk", truncated);
    }

    card.log = Some(log_cells(machine, durable));
    card
}

/// Returns a cell for the compacted part of the log, if any, and a cell for each entry.
fn log_cells(machine: &Raft, durable: &Durable) -> Vec<LogCell> {
    let mut cells = Vec::new();
    let (base, saved) = (machine.log().base(), durable.snapshot.head.last.index);
    if base.index > 0 {
        // The compacted entries survive a crash if the disk has them, in its snapshot or still in
        // its log.
        let is_durable = base.index <= saved || durable.log.holds(base);
        cells.push(LogCell::snapshot(base.index, is_durable));
    }

    for (index, entry) in machine.log().indexed() {
        let content = command(&entry.command);
        cells.push(LogCell {
            label: entry.term.to_string(),
            about: format!("index {index} of term {}: {content}", entry.term),
            epoch: entry.term,
            is_durable: index <= saved || durable.log.get(index) == Some(entry),
            is_committed: index <= machine.commit(),
        });
    }
    cells
}

fn command(command: &Command) -> String {
    match command {
        Command::Noop => "no-op".to_owned(),
        Command::Configure(membership) => format!("voters {}", names(&membership.voters)),
        // The addresses of added nodes (the *roster*) are stored in the log as a special call.
        Command::Call(_) if roster_in(command).is_some() => "addresses".to_owned(),
        Command::Call(call) => describe_call(call),
    }
}

fn vote(vote: Option<NodeId>) -> String {
    vote.map_or("nil".to_owned(), |node| node.to_string())
}
