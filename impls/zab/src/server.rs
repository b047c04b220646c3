//! Zab as a real process, for `tribunal run zab`. The shared runtime supplies the sockets, the disk
//! and the timers. This file supplies Zab's side: the JSON of its clients' requests (`Service`),
//! and the configuration that follows from the command line (`ServerMachine`).
//!
//! A node accepts the usual requests of a key-value store ([`store`]). Zab executes all of them as
//! transactions, even `read`, so they are linearizable. It also accepts these:
//!
//! | `type` | fields | request |
//! |---|---|---|
//! | `local_read` | `key`, and optionally `seen` | a read from this node's own copy; `seen` is the latest zxid that the client knows |
//! | `compact` | | this node replaces transactions with a snapshot |
//!
//! Every response from the store has a field `zxid`, and reflects all transactions up to that one.

use std::collections::BTreeSet;

use crate::clients::NEVER_REFUSES;
use crate::snapshot::COMPACTS_AT_ONCE;
use crate::transfer::SENT_AT_ONCE;
use crate::{BUGS, Config, Message, Reply, Request, Wrong, Zab, Zxid};
use serde_json::Value as Json;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::object::Answer;
use tribunal_machine::{Machine, NodeId};

use tribunal_runtime::adapter::Capability;
use tribunal_runtime::claims::Claim;
use tribunal_runtime::service::{Body, Refusal, Service, one_field};
use tribunal_runtime::settings::Setting;
use tribunal_runtime::systems::store;
use tribunal_runtime::systems::{BuiltIn, ConfigError, ServerMachine, all_nodes, wrong_version};
use tribunal_runtime::trace::{Fix, NodeConfig};

const LOCAL_READ: &str = "local_read";

const OBSERVERS: &str = "observers";
const CHECK_QUORUM: &str = "check-quorum";
const SETTLE_LATE: &str = "settle-late";
const COUNTER_MAX: &str = "counter-max";

/// The server.
pub static SERVER: BuiltIn = BuiltIn::new::<Zab>(Zab::NAME, Zab::ABOUT, BUGS);

impl Service for Zab {
    const EPOCH: Option<fn(u64) -> String> = Some(|epoch| format!("epoch {epoch}"));

    fn request(kind: &str, body: &Body) -> Result<Request, Refusal> {
        Ok(match kind {
            "compact" => Request::Compact,
            LOCAL_READ => Request::Read {
                key: store::key(body)?,
                seen: parse_seen(body)?,
            },
            _ => Request::Call(store::parse_call(kind, body)?),
        })
    }

    /// Returns the *claim* that an outgoing message makes. A node logs its claims, and the harness
    /// compares those of all nodes, for example to find a node that voted twice in one epoch.
    ///
    /// NEWLEADER counts as the leader's vote for itself, and its acknowledgement as a vote for the
    /// leader, because only one node gets as far as NEWLEADER in an epoch. The votes of Zab's
    /// election would not do: they bind no node.
    fn claim_in_message(from: NodeId, to: NodeId, message: &Message) -> Option<Claim> {
        match *message {
            Message::NewLeader { epoch } => Some(Claim::Voted(from, epoch.into())),
            Message::AckNewLeader { epoch } => Some(Claim::Voted(to, epoch.into())),
            _ => None,
        }
    }

    /// Returns the epoch that an outgoing message commits its sender to. The node must not fall
    /// back below it, even after a restart.
    fn promised_epoch(message: &Message) -> Option<u64> {
        match *message {
            Message::AckNewLeader { epoch } => Some(epoch.into()),
            _ => None,
        }
    }

    fn reply(kind: &str, response: Reply) -> Result<Body, Refusal> {
        let Reply { zxid, answer } = response;
        let mut body = match (kind, answer) {
            // A local read of a missing key succeeds, without a `value`.
            (LOCAL_READ, Answer::Value(None)) => Body::new(),
            (_, answer) => store::reply_body(answer)?,
        };
        body.insert("zxid".into(), zxid.number().into());
        Ok(body)
    }

    /// Adds the zxid to errors too: a failed cas and a read of a missing key also reveal the data.
    fn common_fields(response: &Reply) -> Body {
        one_field("zxid", response.zxid.number())
    }
}

fn parse_seen(body: &Body) -> Result<Zxid, Refusal> {
    match body.get("seen").map(Json::as_u64) {
        None => Ok(Zxid::default()),
        Some(Some(number)) => Ok(Zxid::numbered(number)),
        Some(None) => Err(Refusal::malformed("a whole number from 0", "seen")),
    }
}

impl ServerMachine for Zab {
    const CAPABILITIES: &'static [Capability] = &[
        Capability::Leader,
        Capability::Compaction,
        Capability::LocalReads,
    ];
    const SETTINGS: &'static [Setting] = &[
        Setting {
            name: OBSERVERS,
            about: "number of nodes, the last ones, that receive what is committed, but never vote (none)",
        },
        Setting {
            name: CHECK_QUORUM,
            about: "a leader that cannot reach a quorum gives up its role, 0 or 1 (1)",
        },
        Setting {
            name: SETTLE_LATE,
            about: "once a quorum agrees on a leader, wait a little for a better vote, 0 or 1 (1)",
        },
        Setting {
            name: COUNTER_MAX,
            about: "number of proposals after which a leader must begin a new epoch (4294967295)",
        },
    ];

    /// The settings that make Zab's model behave like this server. A run asks that model whether
    /// the cluster must stay available without certain nodes. The answer depends on `check-quorum`,
    /// which is off in the model by default, but on in the server.
    const AS_MODEL: &'static [(&'static str, u8)] = &[(CHECK_QUORUM, 1)];

    /// The changes of behaviour since earlier releases.
    ///
    /// A server can record its inputs and outputs in a *trace*. A replay feeds the inputs to the
    /// state machine, and expects the same outputs. So to replay an old trace, `restore_bug` turns
    /// the old behaviour on again. `since` is the first version of the trace format with the fix.
    const FIXES: &'static [Fix] = &[
        Fix {
            bug: SENT_AT_ONCE,
            since: 2,
            about: "a leader sent a long history at once, which could break the session",
        },
        Fix {
            bug: COMPACTS_AT_ONCE,
            since: 3,
            about: "a large store was compacted in one step",
        },
        Fix {
            bug: NEVER_REFUSES,
            since: 3,
            about: "any number of requests could wait at a leader",
        },
    ];

    fn restore_bug(config: &mut Config, bug: LaterBug) {
        // The public `Config` cannot get new fields, so spare bits of `compact_keep` turn old bugs
        // on.
        config.compact_keep = bug.mark(config.compact_keep);
    }

    fn observers(config: &Config) -> BTreeSet<NodeId> {
        config.observers.clone()
    }

    /// Builds the configuration from the options on the node's command line.
    fn config(options: &NodeConfig) -> Result<Config, ConfigError> {
        let settings = &options.settings;
        let nodes: BTreeSet<NodeId> = all_nodes(options).collect();
        let observers = settings.count(OBSERVERS)?;
        let observers = observers.map_or(0, |count| usize::try_from(count).unwrap_or(usize::MAX));
        // The last nodes are the observers, and at least one node must vote.
        let Some(voters @ 1..) = nodes.len().checked_sub(observers) else {
            return Err(ConfigError::Setting(format!(
                "expected {OBSERVERS} to be less than the {} nodes, not {observers}",
                nodes.len()
            )));
        };
        let mut config = Config::new(options.node, nodes.iter().copied().take(voters));
        config.observers = nodes.into_iter().skip(voters).collect();

        // The seeded bug that `--bug` names, if any.
        config.bug = wrong_version(options, BUGS, Wrong::named)?;

        let check_quorum = settings.switch(CHECK_QUORUM)?;
        config.check_quorum = check_quorum.unwrap_or(config.check_quorum);
        config.settles_late = settings.switch(SETTLE_LATE)?.unwrap_or(config.settles_late);
        if let Some(most) = settings.count(COUNTER_MAX)? {
            config.counter_max = u32::try_from(most).map_err(|_| {
                ConfigError::Setting(format!(
                    "expected {COUNTER_MAX} to be at most {}, not {most}",
                    u32::MAX
                ))
            })?;
        }

        if let Some((after, keep)) = options.compaction.lengths() {
            config.compact_after = Some(after);
            config.compact_keep = keep;
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tribunal_runtime::settings::ChosenSettings;

    fn ask(text: &str) -> Result<Request, Refusal> {
        let body: Body = serde_json::from_str(text).unwrap();
        Zab::request(body["type"].as_str().unwrap(), &body)
    }

    #[test]
    fn a_local_read_carries_the_zxid_that_the_client_has_seen() {
        let seen = Zxid {
            epoch: 2,
            counter: 3,
        };
        let text = format!(
            r#"{{"type": "local_read", "key": 5, "seen": {}}}"#,
            seen.number()
        );
        assert_eq!(ask(&text), Ok(Request::Read { key: 5, seen }));
        let wrong = ask(r#"{"type": "local_read", "key": 5, "seen": "2.3"}"#);
        assert!(wrong.unwrap_err().text.contains("`seen`"));
    }

    #[test]
    fn a_reply_has_the_zxid_that_it_reflects() {
        let zxid = Zxid {
            epoch: 1,
            counter: 7,
        };
        let answer = Answer::Value(Some(4));
        let body = Zab::reply("local_read", Reply { zxid, answer }).unwrap();
        assert_eq!(body["value"], 4);
        assert_eq!(body["zxid"], zxid.number());
        let answer = Answer::Value(None);
        let body = Zab::reply("local_read", Reply { zxid, answer }).unwrap();
        assert!(!body.contains_key("value") && body.contains_key("zxid"));
    }

    #[test]
    fn observers_are_the_last_and_some_node_votes() {
        let config = |observers: &str| {
            let chosen = (OBSERVERS.to_owned(), observers.to_owned());
            Zab::config(&NodeConfig {
                node: NodeId(1),
                peers: [NodeId(2), NodeId(3)].into(),
                bug: None,
                compaction: tribunal_runtime::Compaction::default(),
                settings: ChosenSettings::from_iter([chosen]),
            })
        };
        let one = config("1").unwrap();
        assert_eq!(one.observers, BTreeSet::from([NodeId(3)]));
        assert_eq!(one.voters, BTreeSet::from([NodeId(1), NodeId(2)]));
        let none = config("3").unwrap_err().to_string();
        assert!(none.contains("less than the 3 nodes"), "{none}");
    }
}
