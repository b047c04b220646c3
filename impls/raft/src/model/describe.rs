//! Describes nodes and messages in words, for the steps of a counterexample.

use std::collections::BTreeSet;

use crate::{AppendResult, ChunkAck, Durable, Entry, Message, Position, Raft};
use tribunal_machine::NodeId;

use tribunal_search::register::KEY;

pub(super) fn node(founding: &BTreeSet<NodeId>, machine: &Raft, durable: &Durable) -> String {
    let log = machine.log();
    let mut parts = vec![format!("{} of term {}", machine.role(), machine.term())];
    let vote = machine.vote().filter(|_| machine.role() == "follower");
    parts.extend(vote.map(|vote| format!("voted for {vote}")));
    parts.push(match log.base() {
        Position { index: 0, .. } => format!("log {}", terms(log.entries())),
        base => format!("log behind {} {}", position(base), terms(log.entries())),
    });
    parts.push(format!("commit {}", machine.commit()));
    if let Some(value) = machine.store().read(KEY) {
        parts.push(format!("value {value}"));
    }
    let membership = machine.membership();
    if membership.voters != *founding {
        parts.push(format!("voters {}", names(&membership.voters)));
    }
    if !membership.learners.is_empty() {
        parts.push(format!("learners {}", names(&membership.learners)));
    }
    // Mention the disk only where it differs from memory.
    if durable.log != *log {
        let last = durable.log.last_index();
        parts.push(format!("on disk entries up to {last}"));
    }
    if (durable.term, durable.vote) != (machine.term(), machine.vote()) {
        let nobody = || "nobody".to_owned();
        let vote = durable.vote.map_or_else(nobody, |vote| vote.to_string());
        let term = durable.term;
        parts.push(format!("on disk term {term} with a vote for {vote}"));
    }
    parts.join(", ")
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::PreVote { asked, last } => {
            format!("pre-vote for term {asked}? log ends at {}", position(*last))
        }
        Message::PreVoteReply {
            term,
            asked,
            granted,
        } => format!(
            "pre-vote for term {asked}: {} (term {term})",
            yes_no(*granted)
        ),
        Message::Vote { term, last } => {
            format!("vote in term {term}? log ends at {}", position(*last))
        }
        Message::VoteReply { term, granted } => {
            format!("vote in term {term}: {}", yes_no(*granted))
        }
        Message::Append {
            term,
            previous,
            entries,
            commit,
            round,
        } => {
            let (behind, entries) = (position(*previous), terms(entries));
            format!(
                "append in term {term} after {behind}: {entries}, commit {commit}, round {round}"
            )
        }
        Message::AppendReply {
            term,
            round,
            result,
        } => format!("append in term {term}: {}, round {round}", outcome(result)),
        Message::Install { term, round, chunk } => {
            let (of, parts) = (position(chunk.head.last), chunk.describe_parts());
            format!("install in term {term} a snapshot up to {of}: {parts}, round {round}")
        }
        Message::InstallReply {
            term,
            round,
            receipt: ChunkAck { of, arrived, .. },
        } => {
            let of = position(*of);
            format!(
                "install in term {term}: {arrived} parts of the snapshot up to {of}, round {round}"
            )
        }
        Message::TimeoutNow { term } => format!("start an election at once, after term {term}"),
    }
}

fn outcome(result: &AppendResult) -> String {
    match result {
        AppendResult::Matched(index) => format!("matched up to {index}"),
        AppendResult::Rejected { previous, next } => format!("no match at {previous}, try {next}"),
    }
}

/// Formats the terms of `entries`, such as `[1 1 2]`.
fn terms(entries: &[Entry]) -> String {
    let terms: Vec<String> = entries.iter().map(|entry| entry.term.to_string()).collect();
    format!("[{}]", terms.join(" "))
}

pub(super) fn names(nodes: &BTreeSet<NodeId>) -> String {
    // A node that joins knows no members yet.
    if nodes.is_empty() {
        return "unknown".to_owned();
    }
    let names: Vec<String> = nodes.iter().map(NodeId::to_string).collect();
    names.join(" ")
}

fn position(position: Position) -> String {
    format!("index {} of term {}", position.index, position.term)
}

fn yes_no(granted: bool) -> &'static str {
    if granted { "yes" } else { "no" }
}
