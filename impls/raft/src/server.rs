//! Raft as a server: its requests, its settings and its configuration.
//!
//! In addition to the requests of [`store`], a node accepts administrative ones:
//!
//! | type | fields | effect |
//! |---|---|---|
//! | `compact` | | this node replaces log entries with a snapshot |
//! | `reconfigure` | `change`: `add-learner`, `promote` or `remove`; `node`, such as `n3`; for a new node, its `address` | the leader changes the members of the cluster |
//! | `transfer` | `to`, such as `n2` | the leader transfers its role to that node |
//!
//! The reply to the first two has no fields of its own. After a successful transfer, the old leader
//! cannot confirm it, so the reply is that the outcome is unknown. The `status` of the nodes shows
//! all outcomes.

use crate::bugs::{
    COMPACTS_AT_ONCE, COMPACTS_WITHOUT_MEMBERS, IGNORES_SILENCE, LATER_BUGS, LEARNER_AHEAD,
    NEEDS_LEVEL, NEVER_STANDS, ORDERS_BLINDLY, REFUSAL_CONFIRMS, REPEATS_BLINDLY, UNBOUNDED,
};
use crate::roster::Addition;
use crate::{BUGS, Change, Config, Message, Raft, Request, Wrong};
use serde_json::Value as Json;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::object::Answer;
use tribunal_machine::{Machine, NodeId};

use tribunal_runtime::adapter::Capability;
use tribunal_runtime::claims::Claim;
use tribunal_runtime::service::{Body, Refusal, Service};
use tribunal_runtime::settings::Setting;
use tribunal_runtime::systems::store;
use tribunal_runtime::systems::{BuiltIn, ConfigError, ServerMachine, all_nodes, wrong_version};
use tribunal_runtime::trace::{Fix, NodeConfig};

const PRE_VOTE: &str = "pre-vote";
const CHECK_QUORUM: &str = "check-quorum";

/// The server.
pub static SERVER: BuiltIn = BuiltIn::new::<Raft>(Raft::NAME, Raft::ABOUT, BUGS);

impl Service for Raft {
    const EPOCH: Option<fn(u64) -> String> = Some(|term| format!("term {term}"));

    fn request(kind: &str, body: &Body) -> Result<Request, Refusal> {
        match kind {
            "compact" => Ok(Request::Compact),
            "reconfigure" => parse_reconfiguration(body),
            "transfer" => parse_node(body, "to").map(Request::Transfer),
            _ => store::parse_request(kind, body, |key| Request::Read { key }, Request::Call),
        }
    }

    /// Returns the vote that a message implies. The node logs it as a *claim*, and a run checks
    /// that no two claims contradict each other. A candidate that asks for votes has voted for
    /// itself.
    fn claim_in_message(from: NodeId, to: NodeId, message: &Message) -> Option<Claim> {
        match *message {
            Message::Vote { term, .. } => Some(Claim::Voted(from, term)),
            Message::VoteReply {
                term,
                granted: true,
            } => Some(Claim::Voted(to, term)),
            _ => None,
        }
    }

    /// Returns the term that a message promises: its sender must never be in a lower one again,
    /// even after a crash. These messages report a vote or an acknowledgement, which must be
    /// durable.
    fn promised_epoch(message: &Message) -> Option<u64> {
        match *message {
            Message::Vote { term, .. }
            | Message::VoteReply { term, .. }
            | Message::AppendReply { term, .. } => Some(term),
            _ => None,
        }
    }

    fn reply(_kind: &str, response: Answer) -> Result<Body, Refusal> {
        store::reply_body(response)
    }
}

/// Parses a `reconfigure` request. A new learner with an address becomes an `Addition`.
fn parse_reconfiguration(body: &Body) -> Result<Request, Refusal> {
    let change = parse_change(body)?;
    let (Change::AddLearner(node), Some(address)) = (change, body.get("address")) else {
        return Ok(Request::Reconfigure(change));
    };

    let expected = || Refusal::malformed("an address such as 127.0.0.1:7004", "address");
    let address = address.as_str().and_then(|text| text.parse().ok());

    // The *founders* are the cluster's first members. The server's runtime fills this field in,
    // whatever the client has sent.
    let founders = body
        .get("founders")
        .and_then(Json::as_array)
        .into_iter()
        .flatten();
    let addition = Addition {
        node,
        address: address.ok_or_else(expected)?,
        founders: founders
            .filter_map(Json::as_str)
            .filter_map(NodeId::named)
            .collect(),
    };
    Ok(addition.into_request())
}

fn parse_change(body: &Body) -> Result<Change, Refusal> {
    let expected = "one of add-learner, promote, remove";
    let node = parse_node(body, "node");
    match body.get("change").and_then(Json::as_str) {
        Some("add-learner") => node.map(Change::AddLearner),
        Some("promote") => node.map(Change::Promote),
        Some("remove") => node.map(Change::Remove),
        _ => Err(Refusal::malformed(expected, "change")),
    }
}

fn parse_node(body: &Body, field: &str) -> Result<NodeId, Refusal> {
    let name = body.get(field).and_then(Json::as_str);
    name.and_then(NodeId::named)
        .ok_or_else(|| Refusal::malformed("the name of a node such as n1", field))
}

impl ServerMachine for Raft {
    const CAPABILITIES: &'static [Capability] = &[
        Capability::Leader,
        Capability::Compaction,
        Capability::Membership,
        Capability::Transfer,
    ];
    const SETTINGS: &'static [Setting] = &[
        Setting {
            name: PRE_VOTE,
            about: "hold a pre-vote before each election, 0 or 1 (1)",
        },
        Setting {
            name: CHECK_QUORUM,
            about: "a leader that cannot reach a majority steps down, 0 or 1 (1)",
        },
    ];

    /// The fixes that changed the behaviour after a release. `since` is the first version of the
    /// trace format with the fix. An older trace is checked with the bug turned on.
    const FIXES: &'static [Fix] = &[
        Fix {
            bug: LEARNER_AHEAD,
            since: 2,
            about: "a new leader sent entries to a learner before it had committed one",
        },
        Fix {
            bug: REFUSAL_CONFIRMS,
            since: 2,
            about: "a refusal of an earlier term's append could confirm a read",
        },
        Fix {
            bug: NEVER_STANDS,
            since: 2,
            about: "a node used an outdated membership to decide whether it may stand",
        },
        Fix {
            bug: UNBOUNDED,
            since: 3,
            about: "a message had 512 entries or parts of any size, and no request was refused",
        },
        Fix {
            bug: COMPACTS_AT_ONCE,
            since: 3,
            about: "a large store was compacted in one step, and without regard to followers",
        },
        Fix {
            bug: REPEATS_BLINDLY,
            since: 3,
            about: "every heartbeat repeated a long message that was still on its way",
        },
        Fix {
            bug: IGNORES_SILENCE,
            since: 3,
            about: "a leader did not count unanswered heartbeats before a change of members",
        },
        Fix {
            bug: NEEDS_LEVEL,
            since: 3,
            about: "a learner was promoted only if it had every committed entry",
        },
        Fix {
            bug: ORDERS_BLINDLY,
            since: 3,
            about: "the order to take over was sent to a node that might be down",
        },
        Fix {
            bug: COMPACTS_WITHOUT_MEMBERS,
            since: 4,
            about: "a node that had joined took a snapshot before it knew the members",
        },
    ];

    /// Turns on a bug that was added after `Config` and `Wrong` were released. A new field or
    /// variant would break users' code, so the bug is a flag in the unused upper bits of
    /// `compact_keep`.
    fn restore_bug(config: &mut Config, bug: LaterBug) {
        config.compact_keep = bug.mark(config.compact_keep);
        // The releases with this bug had these limits.
        if bug == UNBOUNDED {
            (config.batch_max, config.chunk_max) = (512, 512);
        }
    }

    fn config(node_config: &NodeConfig) -> Result<Config, ConfigError> {
        let switch = |name| node_config.settings.switch(name);
        let mut config = Config::new(node_config.node, all_nodes(node_config));
        config.pre_vote = switch(PRE_VOTE)?.unwrap_or(config.pre_vote);
        config.check_quorum = switch(CHECK_QUORUM)?.unwrap_or(config.check_quorum);
        if let Some((after, keep)) = node_config.compaction.lengths() {
            config.compact_after = Some(after);
            config.compact_keep = keep;
        }

        match LaterBug::named(LATER_BUGS, node_config.bug.as_deref()) {
            Some(bug) => Self::restore_bug(&mut config, bug),
            None => config.bug = wrong_version(node_config, BUGS, Wrong::named)?,
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(text: &str) -> Result<Request, Refusal> {
        let body: Body = serde_json::from_str(text).unwrap();
        Raft::request(body["type"].as_str().unwrap(), &body)
    }

    #[test]
    fn administrative_requests_are_parsed() {
        assert_eq!(ask(r#"{"type": "compact"}"#), Ok(Request::Compact));
        assert_eq!(
            ask(r#"{"type": "transfer", "to": "n2"}"#),
            Ok(Request::Transfer(NodeId(2)))
        );
        for (word, change) in [
            ("add-learner", Change::AddLearner(NodeId(3))),
            ("promote", Change::Promote(NodeId(3))),
            ("remove", Change::Remove(NodeId(3))),
        ] {
            let text = format!(r#"{{"type": "reconfigure", "change": "{word}", "node": "n3"}}"#);
            assert_eq!(ask(&text), Ok(Request::Reconfigure(change)));
        }
    }

    #[test]
    fn a_malformed_request_is_refused_and_its_field_is_named() {
        for (text, field) in [
            (r#"{"type": "transfer"}"#, "`to`"),
            (
                r#"{"type": "reconfigure", "change": "add-learner", "node": "n3", "address": "here"}"#,
                "`address`",
            ),
            (r#"{"type": "transfer", "to": "n0"}"#, "`to`"),
            (r#"{"type": "reconfigure", "node": "n3"}"#, "`change`"),
            (
                r#"{"type": "reconfigure", "change": "remove", "node": 3}"#,
                "`node`",
            ),
        ] {
            assert!(ask(text).unwrap_err().text.contains(field), "{text}");
        }
    }
}
