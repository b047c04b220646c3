//! A client of the replicated store, through the client port of the built-in servers.
//!
//! Every operation goes to the client's own node first, so a workload determines the nodes; the
//! client then follows redirects. The rules in [`outcome`] determine the outcome.
//!
//! `StoreClient` has two sets of operations:
//!
//! - `read`, `write` and `cas` are those of a linearizable register.
//! - `get` and `set` are for the workload `local-reads`. A `get` reads one node's own copy, which
//!   may be stale. Both return a *position* with their value: the zxid of the latest write that the
//!   response reflects.
//!
//! A read can safely be sent again. A write can only if it has a *ticket*: a session with a serial
//! number, by which the servers recognise a repeated command.
//!
//! `retry` sends the requests of all clients. `object`, `suspects` and `transactions` have the
//! clients of other kinds of system.

mod connection;
mod object;
pub mod outcome;
mod retry;
mod suspects;
mod transactions;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::{Value as Json, json};
use tokio::time::Instant;
use tribunal_histories::Value;

pub use self::connection::Connection;
pub use self::object::ObjectClient;
use self::outcome::{Attempt, OpOutcome};
use self::retry::Requester;
pub use self::suspects::{SUSPECTS, SuspectsClient};
pub use self::transactions::{BEGIN, COMMIT, TRANSACTION, TXN, TransactionsClient};
use crate::adapter::{BoxFuture, Client, ClientOptions, Completion, Invocation, NodeNumber};
use crate::service::{Body, Code, one_field};

/// The operation that reads the copy of a single node.
const GET: &str = "get";

/// A write whose completion contains its position in the order of all writes.
const SET: &str = "set";

/// A logical client of the store.
#[derive(Debug)]
pub struct StoreClient {
    requester: Requester,
    /// The open session, and the serial number of its latest command.
    session: Option<(u64, u64)>,
    /// The highest position in any response so far; 0 before the first.
    latest_position: u64,
}

impl StoreClient {
    /// Creates a client that prefers `home`. `nodes` are the client addresses of all nodes.
    pub fn new(
        home: NodeNumber,
        nodes: BTreeMap<NodeNumber, SocketAddr>,
        options: ClientOptions,
    ) -> StoreClient {
        StoreClient {
            requester: Requester::new(home, nodes, options),
            session: None,
            latest_position: 0,
        }
    }

    async fn perform(&mut self, invocation: &Invocation) -> Completion {
        let mut body = match body_of(invocation) {
            Ok(body) => body,
            Err(why) => return Completion::Fail(why),
        };
        let deadline = Instant::now() + self.requester.options.timeout;
        if invocation.f == GET {
            // The node must refuse if it is behind this client.
            body.insert("seen".into(), self.latest_position.into());
        }
        // A read changes nothing. So it can be retried without a ticket, and it definitely fails if
        // its response is lost.
        if matches!(invocation.f.as_str(), "read" | GET) {
            let (is_read, may_repeat) = (true, self.requester.options.retry);
            let retry = self.requester.retry_state(is_read, may_repeat);
            return match self.requester.send(retry, &body, deadline).await {
                op_outcome if invocation.f == GET => self.with_position(op_outcome, value_in),
                OpOutcome::Ok(reply) => {
                    value_in(&reply).map_or_else(Completion::Fail, Completion::Ok)
                }
                other => other.completion(|_| Value::Null),
            };
        }

        let ticket = match self.ticket(deadline).await {
            Ok(ticket) => ticket,
            // The operation itself was never sent.
            Err(why) => return Completion::Fail(format!("no session: {why}")),
        };
        let (is_read, may_repeat) = (false, ticket.is_some());
        let mut retry = self.requester.retry_state(is_read, may_repeat);
        if let Some((session, serial)) = ticket {
            retry = retry.in_session();
            body.insert("session".into(), session.into());
            body.insert("serial".into(), serial.into());
        }

        let op_outcome = self.requester.send(retry, &body, deadline).await;
        if matches!(&op_outcome, OpOutcome::Info(_)) {
            // The session may have executed this command or not, or may have expired. So the client
            // opens a new one for its next command.
            self.session = None;
        }
        if invocation.f == SET {
            return self.with_position(op_outcome, |_| Ok(invocation.value.clone()));
        }
        op_outcome.completion(|_| invocation.value.clone())
    }

    /// Builds the completion of a `get` or a `set`, `[value, position]`, and updates
    /// `latest_position`.
    fn with_position(
        &mut self,
        op_outcome: OpOutcome<Body>,
        value: impl FnOnce(&Body) -> Result<Value, String>,
    ) -> Completion {
        let OpOutcome::Ok(reply) = op_outcome else {
            return op_outcome.completion(|_| Value::Null);
        };
        let Some(position) = reply.get("zxid").and_then(Json::as_i64) else {
            return Completion::Info("the response contains no position".to_owned());
        };
        self.latest_position = self.latest_position.max(position.unsigned_abs());
        match value(&reply) {
            Ok(value) => Completion::Ok(Value::List(vec![value, Value::Int(position)])),
            Err(why) => Completion::Fail(why),
        }
    }

    /// Returns the ticket of the next command, and opens a session if needed. Returns `None` if
    /// commands are never repeated.
    async fn ticket(&mut self, deadline: Instant) -> Result<Option<(u64, u64)>, String> {
        if !self.requester.options.retry {
            return Ok(None);
        }
        let (session, serial) = match self.session {
            Some(session) => session,
            None => (self.register(deadline).await?, 0),
        };
        self.session = Some((session, serial + 1));
        Ok(self.session)
    }

    /// Opens a session. If the response is lost, the session is never used, and is eventually
    /// evicted.
    async fn register(&mut self, deadline: Instant) -> Result<u64, String> {
        let body = one_field("type", "register");
        // An unused session is harmless, so this request is retried like a read.
        let (is_like_read, may_repeat) = (true, true);
        let retry = self.requester.retry_state(is_like_read, may_repeat);
        match self.requester.send(retry, &body, deadline).await {
            OpOutcome::Ok(reply) => {
                let session = reply.get("session").and_then(Json::as_u64);
                session.ok_or_else(|| "the response contains no session".to_owned())
            }
            OpOutcome::Fail(why) | OpOutcome::Refused(why) | OpOutcome::Info(why) => Err(why),
        }
    }
}

impl Client for StoreClient {
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(self.perform(invocation))
    }

    fn node(&self) -> NodeNumber {
        self.requester.last_node
    }
}

/// Translates an operation of the history into the body of a request.
fn body_of(invocation: &Invocation) -> Result<Body, String> {
    let kind = match invocation.f.as_str() {
        GET => "local_read",
        SET => "write",
        other => other,
    };
    let mut body = one_field("type", kind);
    body.insert("key".into(), json!(invocation.key));
    match (kind, &invocation.value) {
        ("read" | "local_read", _) => {}
        ("write", value) => drop(body.insert("value".into(), json!(value))),
        ("cas", Value::List(pair)) if pair.len() == 2 => {
            body.insert("from".into(), json!(pair[0]));
            body.insert("to".into(), json!(pair[1]));
        }
        (f, value) => return Err(format!("this client does not support `{f}` of {value}")),
    }
    Ok(body)
}

/// Returns the value in the response to a read. A response without one means that the key is empty.
fn value_in(reply: &Body) -> Result<Value, String> {
    match reply.get("value").map(Json::as_i64) {
        Some(Some(value)) => Ok(Value::Int(value)),
        None => Ok(Value::Null),
        Some(None) => Err("the response is not a number".to_owned()),
    }
}

/// Classifies a node's reply as a success, a refusal or a lost attempt. `Requester` calls this
/// after each attempt.
fn parse_reply(request: &Body, reply: Body) -> Attempt<Body> {
    let text = |field: &str| reply.get(field).and_then(Json::as_str).unwrap_or_default();
    if text("type") != "error" {
        return Attempt::Done(reply);
    }
    let Some(code) = reply.get("code").and_then(Json::as_u64).map(Code) else {
        return Attempt::Lost("the node returned an error without a code".to_owned());
    };
    let is_read = request.get("type").and_then(Json::as_str) == Some("read");
    if is_read && code == Code::KEY_DOES_NOT_EXIST {
        // The result of the read is that there is no value.
        return Attempt::Done(Body::new());
    }
    let leader = text("leader").strip_prefix('n');
    Attempt::Refused {
        code,
        text: text("text").to_owned(),
        leader: leader.and_then(|number| number.parse().ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invocation(f: &str, value: Value) -> Invocation {
        Invocation {
            f: f.to_owned(),
            key: Value::Int(3),
            value,
        }
    }

    #[test]
    fn each_operation_has_its_body() {
        let text = |f, value| Json::from(body_of(&invocation(f, value)).unwrap()).to_string();
        assert_eq!(text("read", Value::Null), r#"{"key":3,"type":"read"}"#);
        assert_eq!(
            text("write", Value::Int(5)),
            r#"{"key":3,"type":"write","value":5}"#
        );
        let pair = Value::List(vec![Value::Null, Value::Int(5)]);
        assert_eq!(
            text("cas", pair),
            r#"{"from":null,"key":3,"to":5,"type":"cas"}"#
        );
        assert!(body_of(&invocation("append", Value::Int(1))).is_err());
    }

    #[test]
    fn a_leader_is_read_from_a_refusal() {
        let refusal = crate::service::Refusal::redirect(tribunal_machine::NodeId(4));
        let attempt = parse_reply(&Body::new(), refusal.into_body());
        assert!(matches!(
            attempt,
            Attempt::Refused {
                leader: Some(4),
                ..
            }
        ));
    }

    #[test]
    fn nothing_under_a_key_answers_a_read_and_refuses_a_cas() {
        let refusal = crate::service::Refusal::new(Code::KEY_DOES_NOT_EXIST, "nothing");
        let after = |f, value| {
            parse_reply(
                &body_of(&invocation(f, value)).unwrap(),
                refusal.clone().into_body(),
            )
        };
        assert_eq!(after("read", Value::Null), Attempt::Done(Body::new()));
        let pair = Value::List(vec![Value::Int(1), Value::Int(2)]);
        assert!(matches!(after("cas", pair), Attempt::Refused { .. }));
    }
}
