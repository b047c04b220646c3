//! etcd through its JSON gateway, in which keys and values are base64.
//!
//! Source: etcd.io/docs/v3.4/dev-guide/api_grpc_gateway, also for where 3.3 has it.

use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};
use tribunal_histories::Value;

use super::protocols::Access;
use super::{DriverOp, HostPort, OpError, OpHandler, connect, host_port, lock_token, parse_stored};

const PORT: u16 = 2379;

/// Whether the nodes have the gateway where etcd 3.3 has it.
static IS_OLD: AtomicBool = AtomicBool::new(false);

/// A client whose reads ask a quorum.
pub fn client(access: Access, address: &str) -> OpHandler {
    let at = host_port(address, access.port.unwrap_or(PORT));
    let token = encode(&Value::Text(lock_token()));
    Box::new(move |op| match &*op.f {
        "acquire" | "release" => lock_or_unlock(&at, op, &token),
        _ => perform(&at, op, false),
    })
}

/// A client whose reads are answered by the node alone.
pub fn stale_client(access: Access, address: &str) -> OpHandler {
    let at = host_port(address, access.port.unwrap_or(PORT));
    Box::new(move |op| perform(&at, op, true))
}

/// A lock is a key: its holder creates it, and deletes it again.
fn lock_or_unlock(at: &HostPort, op: &DriverOp, token: &str) -> Result<Value, OpError> {
    let key = encode(&op.key);
    let change = match &*op.f {
        "acquire" => json!({ "requestPut": { "key": key, "value": token } }),
        _ => json!({ "requestDeleteRange": { "key": key } }),
    };
    let holder = (op.f != "acquire").then_some(token);
    change_if(at, &key, holder, change).map(Value::Bool)
}

/// Makes a change if a key has this value, or does not exist. Returns whether it was made.
fn change_if(at: &HostPort, key: &str, value: Option<&str>, change: Json) -> Result<bool, OpError> {
    let compare = match value {
        None => json!({ "key": key, "target": "VERSION", "result": "EQUAL", "version": 0 }),
        Some(value) => json!({ "key": key, "target": "VALUE", "result": "EQUAL", "value": value }),
    };
    let body = json!({ "compare": [compare], "success": [change] });
    Ok(post(at, "kv/txn", &body)?["succeeded"] == true)
}

fn perform(at: &HostPort, op: &DriverOp, serializable: bool) -> Result<Value, OpError> {
    let key = encode(&op.key);
    let put = |value: &Value| json!({ "key": key, "value": encode(value) });
    match (&*op.f, &op.value) {
        ("read", _) => {
            let body = json!({ "key": key, "serializable": serializable });
            match post(at, "kv/range", &body)?["kvs"][0]["value"].as_str() {
                Some(text) => parse_stored(STANDARD.decode(text).unwrap_or_default()),
                None => Ok(Value::Null),
            }
        }
        // The revision grows with every write, whatever the key.
        ("generate", _) => {
            let answer = post(at, "kv/put", &put(&Value::Null))?;
            let revision = answer["header"]["revision"].as_str();
            let revision = revision.and_then(|text| text.parse().ok()).map(Value::Int);
            revision.ok_or_else(|| OpError::Unknown("the answer has no revision".to_owned()))
        }
        ("write", value) => post(at, "kv/put", &put(value)).map(|_| Value::Null),
        ("cas", Value::List(pair)) if pair.len() == 2 => {
            let old = (pair[0] != Value::Null).then(|| encode(&pair[0]));
            let put = json!({ "requestPut": put(&pair[1]) });
            let is_done = change_if(at, &key, old.as_deref(), put)?;
            is_done.then_some(Value::Null).ok_or(OpError::Refused)
        }
        (f, _) => Err(OpError::Failed(format!("{f} is not supported"))),
    }
}

/// Whether a node holds itself for the leader.
pub fn is_leader(address: &str) -> bool {
    let status = post(&host_port(address, PORT), "maintenance/status", &json!({}));
    status.is_ok_and(|status| {
        let own = &status["header"]["member_id"];
        own.is_string() && *own == status["leader"]
    })
}

/// Asks the node at `member` to remove the member with this URL for peers, unless it is gone.
pub fn remove_member(member: &str, peer_url: &str) -> Result<(), OpError> {
    let at = host_port(member, PORT);
    match find_member(&at, peer_url)? {
        Some(id) => post(&at, "cluster/member/remove", &json!({ "ID": id })).map(drop),
        None => Ok(()),
    }
}

/// Asks the node at `member` to add a member with this URL for peers, unless there is one.
pub fn add_member(member: &str, peer_url: &str) -> Result<(), OpError> {
    let at = host_port(member, PORT);
    match find_member(&at, peer_url)? {
        Some(_) => Ok(()),
        None => post(
            &at,
            "cluster/member/add",
            &json!({ "peerURLs": [peer_url] }),
        )
        .map(drop),
    }
}

/// Returns the id of a member.
fn find_member(at: &HostPort, peer_url: &str) -> Result<Option<Json>, OpError> {
    // Before etcd 3.5, a node lists the members that it knows. A read brings it up to date.
    post(at, "kv/range", &json!({ "key": encode(&Value::Null) }))?;

    let list = post(at, "cluster/member/list", &json!({}))?;
    let mut members = list["members"].as_array().into_iter().flatten();
    let found = members.find(|member| member["peerURLs"][0] == peer_url);
    Ok(found.map(|member| member["ID"].clone()))
}

fn encode(value: &Value) -> String {
    STANDARD.encode(value.to_string())
}

/// Asks a node, wherever its version has the gateway.
fn post(at: &HostPort, path: &str, body: &Json) -> Result<Json, OpError> {
    if !IS_OLD.load(Ordering::Relaxed) {
        match post_to(at, &format!("/v3/{path}"), body)? {
            Some(answer) => return Ok(answer),
            None => IS_OLD.store(true, Ordering::Relaxed),
        }
    }
    let answer = post_to(at, &format!("/v3beta/{path}"), body)?;
    answer
        .ok_or_else(|| OpError::Failed("expected etcd 3.3 or newer: it has no /v3beta".to_owned()))
}

/// HTTP 1.0 ends with the answer; none if there is no such path. Whatever else is no success
/// may have taken effect: etcd also gives up on what it has proposed.
fn post_to(at: &HostPort, path: &str, body: &Json) -> Result<Option<Json>, OpError> {
    let mut stream = connect(at)?;
    let body = body.to_string();
    let length = body.len();
    let request = format!("POST {path} HTTP/1.0\r\nContent-Length: {length}\r\n\r\n{body}");
    let mut answer = String::new();
    let sent = stream.write_all(request.as_bytes());
    let answered = sent.and_then(|()| stream.read_to_string(&mut answer));
    answered.map_err(|error| OpError::Unknown(super::no_answer(&error)))?;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    match head.split(' ').nth(1) {
        Some("404") => Ok(None),
        Some("200") => serde_json::from_str(body)
            .map(Some)
            .map_err(|error| OpError::Unknown(format!("the answer is not JSON: {error}"))),
        _ => Err(OpError::Unknown(format!("etcd returned: {}", body.trim()))),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_gateway_is_found_where_an_older_version_has_it() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = &server.local_addr().unwrap().to_string();
        let serving = std::thread::spawn(move || {
            let mut asked = Vec::new();
            for stream in server.incoming().take(3) {
                let mut stream = stream.unwrap();
                let mut line = String::new();
                BufReader::new(&stream).read_line(&mut line).unwrap();
                let answer = match line.contains("/v3beta/") {
                    true => "200 OK\r\n\r\n{}",
                    false => "404 Not Found\r\n\r\n404 page not found",
                };
                write!(stream, "HTTP/1.0 {answer}").unwrap();
                asked.push(line.split(' ').nth(1).unwrap().to_owned());
            }
            asked
        });
        for _ in 0..2 {
            assert_eq!(
                post(&host_port(node, PORT), "kv/put", &json!({})).unwrap(),
                json!({})
            );
        }
        let (old, new) = ("/v3beta/kv/put", "/v3/kv/put");
        assert_eq!(serving.join().unwrap(), [new, old, old]);
    }
}
