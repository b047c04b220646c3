//! The script commands that are specific to Multi-Paxos, in addition to those common to all
//! systems.
//!
//! | command | |
//! |---|---|
//! | `cluster` | `check-quorum`, `phases ONE TWO`, `window N`, `waiting N`, `batch N`, `chunk N`, `lease N`, `compact-after N KEEP`, `sessions N`, `bug NAME` |
//! | `timeout` | `election`, `heartbeat`, `quorum` |
//! | `request` | `register`, `read KEY`, `write KEY VALUE`, `cas KEY OLD NEW`; as an operator does, `compact` |
//!
//! `show` prints a node's promise, the value and ballot that it has accepted in each slot, how much
//! of that is on disk, how many decisions it knows, and the state of the object.

use tribunal_machine::NodeId;
use tribunal_machine::object::{Call, Operation, Ticket};
use tribunal_machine::quorum::{Quorums, Rule};
use tribunal_paxos::{Command, Config, Durable, Log, Paxos, Request, Wrong};

use crate::scripts::cluster::{Scripted, Words, number, operation, set_common, values};

impl Scripted for Paxos {
    const TIMERS: &'static [&'static str] = &["election", "heartbeat", "quorum"];

    fn config(id: NodeId, nodes: &[NodeId], mut options: Words<'_>) -> Config {
        let members = || nodes.iter().copied();
        let mut config = Config::new(id, Quorums::majorities(members()));
        config.check_quorum = false;
        while let Some(option) = options.next() {
            match option {
                "phases" => {
                    let rule = Rule::Counts {
                        one: options.number() as usize,
                        two: options.number() as usize,
                    };
                    config.quorums = Quorums::new(members(), rule).expect("quorums that meet");
                }
                "window" => config.window = options.number(),
                "waiting" => config.waiting_max = options.number() as usize,
                "lease" => config.lease = Some(options.number()),
                "compact-after" => {
                    config.compact_after = Some(options.number());
                    config.compact_keep = options.number();
                }
                _ => set_common!(config, option, options),
            }
        }
        config
    }

    fn request(words: &[&str], ticket: Option<Ticket>) -> Request {
        match *words {
            ["register"] => Request::Call(Call::Register),
            ["compact"] => Request::Compact,
            ["read", key] => Request::Read { key: number(key) },
            _ => Request::Call(Call::Execute {
                ticket,
                operation: operation(words),
            }),
        }
    }

    fn shown(&self, _config: &Config, durable: &Durable) -> String {
        let (role, promised, decided) = (self.role(), self.promised(), self.decided());
        let log = shown_log(self.log());
        let lags = durable.promised != promised || durable.log != *self.log();
        let disk = if lags {
            let log = shown_log(&durable.log);
            format!(", on disk {} {log}", durable.promised)
        } else {
            String::new()
        };
        let values = values(self.store());
        format!("{role}, {promised} {log}{disk}, decided {decided}, object {values}")
    }
}

/// Formats a log, such as `behind 1 [2: noop in 3.n1]`.
fn shown_log(log: &Log) -> String {
    let base = match log.base() {
        0 => String::new(),
        base => format!("behind {base} "),
    };
    let accepted = log.from(0).map(|(slot, accepted)| {
        let command = shown_command(&accepted.command);
        format!("{slot}: {command} in {}", accepted.ballot)
    });
    let accepted: Vec<String> = accepted.collect();
    format!("{base}[{}]", accepted.join(", "))
}

fn shown_command(command: &Command) -> String {
    match command {
        Command::Noop => "noop".into(),
        Command::Call(Call::Register) => "register".into(),
        Command::Call(Call::Other(_)) => "something else".into(),
        Command::Call(Call::Execute { operation, .. }) => match operation {
            Operation::Read { key } => format!("read {key}"),
            Operation::Write { key, value } => format!("write {key} {value}"),
            Operation::Cas { key, from, to } => match from {
                Some(from) => format!("cas {key} {from} {to}"),
                None => format!("cas {key} nothing {to}"),
            },
        },
    }
}
