//! Describes nodes and messages in words, for the steps of a counterexample.

use crate::{Durable, Epoch, History, Message, Promise, Txn, Zab};

use tribunal_search::register::KEY;

pub(super) fn node(machine: &Zab, durable: &Durable) -> String {
    let mut parts = vec![machine.role().to_owned()];
    if let Some(leader) = machine.leader() {
        parts.push(format!("of {leader}"));
    }
    parts.push(epochs(machine.current(), machine.accepted()));
    parts.push(history(machine.history()));
    parts.push(format!("committed {}", machine.committed()));
    if let Some(value) = machine.store().read(KEY) {
        parts.push(format!("value {value}"));
    }
    let election = machine.election();
    if let Some(vote) = election.vote() {
        parts.push(format!("round {}, votes for {vote:?}", election.round()));
    }
    // Mention the disk only where it differs from memory.
    if durable.accepted != machine.accepted() || durable.current != machine.current() {
        let epochs = epochs(durable.current, durable.accepted);
        parts.push(format!("on disk {epochs}"));
    }
    if durable.history != *machine.history() {
        parts.push(format!("on disk {}", history(&durable.history)));
    }
    parts.join(", ")
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::Election(notice) => {
            let asks = if notice.asks { ", and you?" } else { "" };
            let vote = notice.vote.map_or("nobody".into(), |it| format!("{it:?}"));
            let (standing, round) = (notice.standing, notice.round);
            format!("{standing:?}, round {round}, for {vote}{asks}")
        }
        Message::FollowerInfo { accepted, attempt } => {
            format!("FOLLOWERINFO: promised {accepted}, attempt {attempt}")
        }
        Message::NewEpoch { epoch, attempt } => format!("NEWEPOCH {epoch}, attempt {attempt}"),
        Message::AckEpoch {
            current,
            last,
            counts,
        } => {
            let counts = if *counts { "" } else { ", promised to another" };
            format!("ACKEPOCH: epoch {current}, history ends at {last}{counts}")
        }
        Message::Trunc { to } => format!("TRUNC after {to}"),
        Message::Snap(chunk) => format!("SNAP up to {}: {}", chunk.head, chunk.describe_parts()),
        Message::Diff(txns) => format!("DIFF {}", zxids(txns)),
        Message::NewLeader { epoch } => format!("NEWLEADER {epoch}"),
        Message::AckNewLeader { epoch } => format!("ACK of NEWLEADER {epoch}"),
        Message::UpToDate { committed } => format!("UPTODATE, committed {committed}"),
        Message::Propose(txn) => format!("PROPOSE {}", txn.zxid),
        Message::Ack { zxid } => format!("ACK {zxid}"),
        Message::Commit { zxid } => format!("COMMIT {zxid}"),
        Message::Inform(txn) => format!("INFORM {}", txn.zxid),
        Message::Ping => "PING".to_owned(),
        Message::Pong => "PONG".to_owned(),
    }
}

fn epochs(current: Epoch, accepted: Promise) -> String {
    format!("epoch {current}, promised {}", accepted.epoch)
}

fn history(history: &History) -> String {
    let txns = zxids(history.txns());
    match history.base().number() {
        0 => format!("history {txns}"),
        _ => format!("history after {} {txns}", history.base()),
    }
}

fn zxids(txns: &[Txn]) -> String {
    let zxids: Vec<String> = txns.iter().map(|txn| txn.zxid.to_string()).collect();
    format!("[{}]", zxids.join(" "))
}
