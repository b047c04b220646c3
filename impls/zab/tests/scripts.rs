//! The script commands that are specific to Zab, in addition to those common to all systems.
//!
//! | command | |
//! |---|---|
//! | `cluster` | `settles-late`, `check-quorum`, `observers N`, `counter-max N`, `batch N`, `chunk N`, `compact-after N KEEP`, `sessions N`, `bug NAME`; the last nodes are the observers |
//! | `timeout` | `election`, `settle`, `heartbeat`, `quorum` |
//! | `request` | `register`, `write KEY VALUE`, `cas KEY OLD NEW`, `read KEY` by a transaction; `local KEY [EPOCH.COUNTER]` reads the node's own copy, unless the client has seen a later state; as an operator does, `compact` |
//!
//! `show` prints a node's role, its epoch, the epoch that it has promised and to whom, its history
//! and how much of that is on disk, the transactions that it knows to be committed, and the state
//! of the object.

use tribunal_machine::NodeId;
use tribunal_machine::object::{Call, Ticket};
use tribunal_zab::{Config, Durable, Request, Wrong, Zab, Zxid};

use crate::scripts::cluster::{Scripted, Words, number, operation, set_common, values};

impl Scripted for Zab {
    const TIMERS: &'static [&'static str] = &["election", "settle", "heartbeat", "quorum"];

    fn config(id: NodeId, nodes: &[NodeId], mut options: Words<'_>) -> Config {
        let mut config = Config::new(id, nodes.iter().copied());
        (config.settles_late, config.check_quorum) = (false, false);
        while let Some(option) = options.next() {
            match option {
                "settles-late" => config.settles_late = true,
                "observers" => {
                    let voters = nodes.len() - options.number() as usize;
                    config.voters = nodes[..voters].iter().copied().collect();
                    config.observers = nodes[voters..].iter().copied().collect();
                }
                "counter-max" => config.counter_max = options.number() as u32,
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
            ["local", key] => Request::Read {
                key: number(key),
                seen: Zxid::default(),
            },
            ["local", key, seen] => Request::Read {
                key: number(key),
                seen: zxid(seen),
            },
            _ => Request::Call(Call::Execute {
                ticket,
                operation: operation(words),
            }),
        }
    }

    fn shown(&self, _config: &Config, durable: &Durable) -> String {
        let (role, current, accepted) = (self.role(), self.current(), self.accepted());
        let promised = if accepted.epoch == 0 {
            String::new()
        } else {
            format!(" (promised {} to {})", accepted.epoch, accepted.to)
        };
        let zxids = |durable: &tribunal_zab::History| {
            let zxids: Vec<Zxid> = durable.txns().iter().map(|txn| txn.zxid).collect();
            match durable.base() {
                base if base == Zxid::default() => format!("{zxids:?}"),
                base => format!("behind {base} {zxids:?}"),
            }
        };
        let lags = durable.history != *self.history()
            || durable.current != current
            || durable.accepted != accepted;
        let disk = if lags {
            let (epoch, history) = (durable.current, zxids(&durable.history));
            let promised = durable.accepted.epoch;
            format!(", on disk epoch {epoch} (promised {promised}) {history}")
        } else {
            String::new()
        };
        let (history, committed) = (zxids(self.history()), self.committed());
        let values = values(self.store());
        format!(
            "{role}, epoch {current}{promised} {history}{disk}, committed {committed}, object {values}"
        )
    }
}

fn zxid(word: &str) -> Zxid {
    let (epoch, counter) = word.split_once('.').expect("EPOCH.COUNTER");
    Zxid {
        epoch: number(epoch) as u32,
        counter: number(counter) as u32,
    }
}
