//! Maelstrom clients. They turn operations into requests, and accept only the responses that
//! Maelstrom accepts (`doc/workloads.md`).
//!
//! Messages travel through the *hub* (`hub.rs`), which holds one connection to each node. At the
//! node, a *bridge* (`node.rs`) passes them to the user's program. Clients leave `dest` empty, and
//! the bridge fills in its node's name.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::time::Instant;

use serde_json::{Map, Value as Json, json};
use tribunal_histories::Value;

use super::{DRIVER, Message, hub};
use crate::shipped::protocols::Access;
use crate::shipped::{DriverOp, OpError, OpHandler, REPLY_TIMEOUT};

/// The environment variable that names the workload. The workload decides the message type of an
/// operation.
const WORKLOAD: &str = "TRIBUNAL_MAELSTROM";

/// The error codes that mean that the operation did not take effect, and never will
/// (`resources/errors.edn`).
const DEFINITE: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

pub fn client(_: Access, address: &str) -> OpHandler {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let name = format!("c{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let workload = std::env::var(WORKLOAD).unwrap_or_default();
    let (address, mut number) = (address.to_owned(), 0);
    Box::new(move |op| {
        number += 1;
        let mut request = request_body(&workload, op)?;
        request["msg_id"] = json!(number);
        let (from, answer) = call(&address, &name, &request)?;
        if answer["type"] == "error" {
            let text = answer["text"].as_str().unwrap_or("no text");
            let why = format!("error {}: {text}", answer["code"]);
            // Code 20 means that the key does not exist, and 22 that a precondition failed.
            return match (&*op.f, answer["code"].as_u64()) {
                ("read", Some(20)) if workload == "lin-kv" => Ok(Value::Null),
                ("poll", Some(20)) => Ok(Value::List(Vec::new())),
                ("committed-offset", Some(20)) => Ok(Value::Null),
                ("cas", Some(20 | 22)) => Err(OpError::Refused),
                (_, Some(code)) if DEFINITE.contains(&code) => Err(OpError::Failed(why)),
                _ => Err(OpError::Unknown(why)),
            };
        }
        reply_value(&workload, &request, &answer).map_err(|expected| {
            let text =
                format!("a malformed response to {request}: expected {expected}, not {answer}");
            // Report the problem to the node's bridge, which ends the node with this text.
            hub::send(&from, &Message::new(DRIVER, "", json!({ "text": text })));
            OpError::Unknown(format!("a malformed response: expected {expected}"))
        })
    })
}

fn request_body(workload: &str, op: &DriverOp) -> Result<Json, OpError> {
    let (key, value) = (&op.key, &op.value);
    let pair = |place: usize| match value {
        Value::List(pair) => pair.get(place).cloned().unwrap_or_default(),
        _ => Value::Null,
    };
    Ok(match (&*op.f, workload) {
        ("echo", _) => json!({ "type": "echo", "echo": value }),
        ("generate", _) => json!({ "type": "generate" }),
        ("add", "broadcast") => json!({ "type": "broadcast", "message": value }),
        ("add", "g-set") => json!({ "type": "add", "element": value }),
        ("add", _) => json!({ "type": "add", "delta": value }),
        ("read", "lin-kv") => json!({ "type": "read", "key": key }),
        ("read", _) => json!({ "type": "read" }),
        ("write", _) => json!({ "type": "write", "key": key, "value": value }),
        ("cas", _) => json!({ "type": "cas", "key": key, "from": pair(0), "to": pair(1) }),
        ("txn", _) => json!({ "type": "txn", "txn": value }),
        ("send", _) => json!({ "type": "send", "key": key.to_string(), "msg": value }),
        ("poll", _) => json!({ "type": "poll", "offsets": { key.to_string(): value } }),
        ("commit-offset", _) => {
            json!({ "type": "commit_offsets", "offsets": { key.to_string(): value } })
        }
        ("committed-offset", _) => {
            json!({ "type": "list_committed_offsets", "keys": [key.to_string()] })
        }
        (f, _) => return Err(OpError::Failed(format!("{workload} has no operation {f}"))),
    })
}

/// Extracts the value from a response. The error describes what was expected instead.
fn reply_value(workload: &str, request: &Json, answer: &Json) -> Result<Value, String> {
    let kind = request["type"].as_str().unwrap_or_default();
    if answer["type"] != format!("{kind}_ok") {
        return Err(format!("`type` to be {kind}_ok or error"));
    }

    // Some nodes answer a commit like a listing. Their further fields claim nothing.
    if kind == "commit_offsets" {
        return Ok(Value::Null);
    }

    // Go writes an empty list as null, and Maelstrom accepts that.
    let is_list = |it: &Json| it.is_null() || it.is_array();
    let all = |list: &Json, is: &dyn Fn(&Json) -> bool| {
        is_list(list) && list.as_array().into_iter().flatten().all(is)
    };
    let is_entry = |it: &Json| matches!(it.as_array().map(Vec::as_slice), Some([offset, _]) if offset.is_i64());
    let is_logs = |msgs: &Json| {
        let logs = msgs.as_object();
        logs.is_some_and(|logs| logs.values().all(|log| all(log, &is_entry)))
    };
    // The field that holds the result, a description of its shape, and a check of that shape.
    let (field, shape, fits): (_, _, &dyn Fn(&Json) -> bool) = match (kind, workload) {
        ("echo", _) => ("echo", "any value", &|_| true),
        ("generate", _) => ("id", "any value", &|_| true),
        ("read", "lin-kv") => ("value", "any value", &|_| true),
        ("read", "broadcast") => ("messages", "a list", &is_list),
        ("read", "g-set") => ("value", "a list", &is_list),
        ("read", _) => ("value", "a whole number", &Json::is_i64),
        ("send", _) => ("offset", "a whole number", &Json::is_i64),
        ("poll", _) => ("msgs", "a list of [offset, message] for each key", &is_logs),
        ("list_committed_offsets", _) => ("offsets", "a whole number for each key", &is_offsets),
        ("txn", _) => (
            "txn",
            "the request's operations, with the values that were read",
            &|txn| is_completed(workload, &request["txn"], txn),
        ),
        _ => ("", "", &|_| true),
    };

    if !field.is_empty() && !answer.get(field).is_some_and(fits) {
        return Err(format!("a field `{field}` with {shape}"));
    }
    // Unknown fields are refused too.
    let mut names = answer.as_object().into_iter().flat_map(Map::keys);
    if let Some(name) = names.find(|it| !["type", "msg_id", "in_reply_to", field].contains(&&***it))
    {
        return Err(format!("no field `{name}`"));
    }

    let value = match only_log_key(request) {
        Some(key) => &answer[field][key],
        None if shape == "a list" && answer[field].is_null() => &json!([]),
        None => &answer[field],
    };
    serde_json::from_value(value.clone()).map_err(|error| format!("another `{field}` ({error})"))
}

/// Returns whether a value maps keys to offsets. Null stands for an empty map, or for no offset.
fn is_offsets(offsets: &Json) -> bool {
    match offsets {
        Json::Object(by_key) => by_key.values().all(|it| it.is_i64() || it.is_null()),
        other => other.is_null(),
    }
}

/// Returns the key of a poll or a listing, under which the response has its result.
fn only_log_key(request: &Json) -> Option<&str> {
    match request["offsets"].as_object() {
        Some(offsets) => offsets.keys().next().map(String::as_str),
        None => request["keys"][0].as_str(),
    }
}

/// Returns whether the transaction in a response equals the requested transaction, apart from the
/// results of its reads.
fn is_completed(workload: &str, request: &Json, answer: &Json) -> bool {
    let is_same = |(asked, done): (&Json, &Json)| {
        // A read returns a list in `txn-list-append`, and a single value otherwise.
        let is_result = done[2].is_null() || done[2].is_array() == (workload == "txn-list-append");
        asked == done || asked[0] == "r" && is_result && *done == json!(["r", asked[1], done[2]])
    };
    let both = request.as_array().zip(answer.as_array());
    both.is_some_and(|(asked, done)| {
        asked.len() == done.len() && asked.iter().zip(done).all(is_same)
    })
}

/// Sends a request, and returns its response with the address of the node that sent it. Any node
/// may respond.
fn call(address: &str, name: &str, request: &Json) -> Result<(String, Json), OpError> {
    let (inbox, replies) = channel();
    let _waiting = hub::WaitingClient::new(name, address, inbox);
    if !hub::send(address, &Message::new(name, "", request.clone())) {
        return Err(OpError::Failed("no connection: the node is down".into()));
    }
    let (began, mut hint) = (Instant::now(), "");
    while let Ok(reply) = replies.recv_timeout(REPLY_TIMEOUT.saturating_sub(began.elapsed())) {
        let closed = || OpError::Unknown("the node closed the connection".to_owned());
        let (from, body) = reply.ok_or_else(closed)?;
        if body["in_reply_to"] == request["msg_id"] {
            return Ok((from, body));
        } else if body["in_reply_to"].is_null() {
            hint = ", only a message without `in_reply_to`";
        }
    }
    let why = format!("no response within {} s{hint}", REPLY_TIMEOUT.as_secs());
    Err(OpError::Unknown(why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_answer_is_refused_with_its_field() {
        let txn = json!({ "type": "txn", "txn": [["r", 1, null], ["append", 1, 2]] });
        let (read, send) = (json!({ "type": "read" }), json!({ "type": "send" }));
        let poll = json!({ "type": "poll", "offsets": { "7": 0 } });
        let list = json!({ "type": "list_committed_offsets", "keys": ["7"] });
        for (workload, request, answer, result) in [
            (
                "kafka",
                &list,
                r#"{"type":"list_committed_offsets_ok","offsets":{"7":3}}"#,
                Ok("3"),
            ),
            (
                "kafka",
                &list,
                r#"{"type":"list_committed_offsets_ok","offsets":{}}"#,
                Ok("null"),
            ),
            (
                "kafka",
                &list,
                r#"{"type":"list_committed_offsets_ok","offsets":{"7":"3"}}"#,
                Err("`offsets`"),
            ),
            (
                "broadcast",
                &read,
                r#"{"type":"read_ok","messages":[1]}"#,
                Ok("[1]"),
            ),
            (
                "broadcast",
                &read,
                r#"{"type":"read_ok","value":[1]}"#,
                Err("`messages`"),
            ),
            (
                "broadcast",
                &read,
                r#"{"type":"read_ok","messages":null}"#,
                Ok("[]"),
            ),
            (
                "g-counter",
                &read,
                r#"{"type":"read_ok","value":1,"more":2}"#,
                Err("`more`"),
            ),
            ("g-counter", &read, r#"{"type":"add_ok"}"#, Err("`type`")),
            (
                "kafka",
                &send,
                r#"{"type":"send_ok","offset":"1"}"#,
                Err("`offset`"),
            ),
            (
                "kafka",
                &poll,
                r#"{"type":"poll_ok","msgs":{"7":[[0,5]]}}"#,
                Ok("[[0,5]]"),
            ),
            (
                "kafka",
                &poll,
                r#"{"type":"poll_ok","msgs":{"7":[5]}}"#,
                Err("`msgs`"),
            ),
            (
                "txn-list-append",
                &txn,
                r#"{"type":"txn_ok","txn":[["r",1,[]],["append",1,2]]}"#,
                Ok(r#"[["r",1,[]],["append",1,2]]"#),
            ),
            (
                "txn-list-append",
                &txn,
                r#"{"type":"txn_ok","txn":[["r",1,3],["append",1,2]]}"#,
                Err("`txn`"),
            ),
            (
                "txn-list-append",
                &txn,
                r#"{"type":"txn_ok","txn":[["r",1,[]]]}"#,
                Err("`txn`"),
            ),
        ] {
            match (
                reply_value(workload, request, &answer.parse().unwrap()),
                result,
            ) {
                (Ok(value), Ok(expected)) => assert_eq!(value.to_string(), expected),
                (Err(why), Err(field)) => assert!(why.contains(field), "{answer}: {why}"),
                (found, _) => panic!("{answer}: {found:?}"),
            }
        }
    }
}
