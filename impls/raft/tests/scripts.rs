//! The script commands that are specific to Raft, in addition to those common to all systems.
//!
//! | command | |
//! |---|---|
//! | `cluster` | `pre-vote`, `check-quorum`, `batch N`, `chunk N`, `spares N`, `sessions N`, `bug NAME`; the last nodes, the spares, are no members |
//! | `timeout` | `election`, `heartbeat`, `quorum`, `transfer` |
//! | `request` | `register`, `read KEY`, `write KEY VALUE`, `cas KEY OLD NEW`; as an operator does, `compact`, `add PEER`, `promote PEER`, `remove PEER`, `transfer PEER` |

use tribunal_machine::NodeId;
use tribunal_machine::object::{Call, Ticket};
use tribunal_raft::{Change, Config, Durable, Raft, Request, Wrong};

use crate::scripts::cluster::{Scripted, Words, node, number, operation, set_common};

impl Scripted for Raft {
    const TIMERS: &'static [&'static str] = &["election", "heartbeat", "quorum", "transfer"];

    fn config(id: NodeId, nodes: &[NodeId], mut options: Words<'_>) -> Config {
        let mut config = Config::new(id, nodes.iter().copied());
        (config.pre_vote, config.check_quorum) = (false, false);
        while let Some(option) = options.next() {
            match option {
                "pre-vote" => config.pre_vote = true,
                "spares" => {
                    let members = nodes.len() as u64 - options.number();
                    config.voters.retain(|voter| u64::from(voter.0) <= members);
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
            ["add", peer] => Request::Reconfigure(Change::AddLearner(node(peer))),
            ["promote", peer] => Request::Reconfigure(Change::Promote(node(peer))),
            ["remove", peer] => Request::Reconfigure(Change::Remove(node(peer))),
            ["transfer", peer] => Request::Transfer(node(peer)),
            ["read", key] => Request::Read { key: number(key) },
            _ => Request::Call(Call::Execute {
                ticket,
                operation: operation(words),
            }),
        }
    }

    fn shown(&self, config: &Config, durable: &Durable) -> String {
        let terms: Vec<u64> = self.log().entries().iter().map(|e| e.term).collect();
        let (role, term, commit) = (self.role(), self.term(), self.commit());
        let durable = durable.log.last_index();
        let base = match self.log().base().index {
            0 => String::new(),
            index => format!("behind {index} "),
        };
        let membership = self.membership();
        let founding = membership.voters == config.voters;
        let members = if founding && membership.learners.is_empty() {
            String::new()
        } else {
            let (voters, learners) = (&membership.voters, &membership.learners);
            format!(", voters {voters:?}, learners {learners:?}")
        };
        format!(
            "{role} of term {term}, log {base}{terms:?}, durable {durable}, commit {commit}{members}"
        )
    }
}
