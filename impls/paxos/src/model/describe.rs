//! Describes nodes and messages in words, for the steps of a counterexample.

use crate::flow::MORE_PAGES;
use crate::{Accepted, Command, Durable, Lease, Log, Message, Paxos, Slot};

use tribunal_search::register::{KEY, describe_call};

pub(super) fn node(machine: &Paxos, durable: &Durable) -> String {
    let role = match machine.role() {
        "follower" => "follower, promised",
        role => role,
    };
    let mut parts = vec![format!("{role} {}", machine.promised())];
    parts.push(format!("accepted {}", log(machine.log())));
    parts.push(format!("decided {}", machine.decided()));
    if let Some(value) = machine.store().read(KEY) {
        parts.push(format!("value {value}"));
    }
    // Mention the disk only where it differs from memory.
    if durable.promised != machine.promised() {
        parts.push(format!("on disk promised {}", durable.promised));
    }
    if durable.log != *machine.log() {
        parts.push(format!("on disk accepted {}", log(&durable.log)));
    }
    parts.join(", ")
}

fn log(log: &Log) -> String {
    slots(log.base(), log.from(0))
}

/// Formats accepted values. "behind 5" means that the slots up to 5 are compacted.
fn slots<'a>(base: Slot, accepted: impl Iterator<Item = (Slot, &'a Accepted)>) -> String {
    let slots =
        accepted.map(|(slot, it)| format!("{slot}:{} in {}", command(&it.command), it.ballot));
    let slots = slots.collect::<Vec<_>>().join(", ");
    match base {
        0 => format!("[{slots}]"),
        base => format!("behind {base} [{slots}]"),
    }
}

pub(super) fn command(command: &Command) -> String {
    match command {
        Command::Noop => "nothing".to_owned(),
        Command::Call(call) => describe_call(call),
    }
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::Prepare { ballot, from } => format!("prepare {ballot} from slot {from} on (1a)"),
        // A long promise is sent in several messages. All but the last have this special `base`.
        Message::Promise {
            ballot,
            base: MORE_PAGES,
            accepted,
        } => {
            let reported = slots(0, accepted.iter().map(|(slot, it)| (*slot, it)));
            format!("promise {ballot}, accepted {reported} and more (1b)")
        }
        Message::Promise {
            ballot,
            base,
            accepted,
        } => {
            let reported = slots(*base, accepted.iter().map(|(slot, it)| (*slot, it)));
            format!("promise {ballot}, accepted {reported} (1b)")
        }
        Message::Accept {
            ballot,
            first,
            commands,
            decided,
        } => {
            let commands: Vec<String> = commands.iter().map(command).collect();
            let commands = commands.join(", ");
            format!("accept in {ballot} from slot {first} on: {commands}; decided {decided} (2a)")
        }
        Message::Accepted {
            ballot,
            first,
            count,
        } => format!("accepted in {ballot}: {count} from slot {first} on (2b)"),
        Message::Refused { promised } => format!("refused: promised {promised}"),
        Message::Heartbeat {
            ballot,
            decided,
            lease,
        } => {
            let asks =
                |Lease { length, asked }| format!(", requests a lease of {length} at {asked}");
            let lease = lease.map_or(String::new(), asks);
            format!("heartbeat of {ballot}, decided {decided}{lease}")
        }
        Message::Following { ballot, lease } => {
            let grants = |Lease { length, asked }| {
                format!(", grants the lease of {length} requested at {asked}")
            };
            let lease = lease.map_or(String::new(), grants);
            format!("following {ballot}{lease}")
        }
        Message::Fetch { next, arrived } => match arrived {
            None => format!("fetch from slot {next} on"),
            Some((head, count)) => {
                format!("fetch from slot {next} on; has {count} parts of the snapshot up to {head}")
            }
        },
        Message::Install { chunk } => {
            let (head, parts) = (chunk.head, chunk.describe_parts());
            format!("install a snapshot up to slot {head}: {parts}")
        }
    }
}
