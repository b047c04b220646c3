//! The built-in driver for etcd. It uses the JSON gateway, in which keys and values are base64.
//!
//! `client` and `stale_client` perform the operations of workloads, and `is_leader` probes a node.
//! `administer` executes an operator's commands, such as a compaction or a change of members.
//!
//! Source: etcd.io/docs/v3.4/dev-guide/api_grpc_gateway, which also gives the gateway's path in
//! etcd 3.3.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};
use tribunal_histories::Value;

use self::gateway::Gateway;
use self::watcher::Watcher;
use super::protocols::Access;
use super::{DriverOp, OpError, OpHandler, host_port, lock_token, parse_stored};

mod gateway;
mod watcher;

const PORT: u16 = 2379;

/// Creates a client whose reads go through a quorum. In etcd's terms, they are not `serializable`.
pub fn client(access: Access, address: &str) -> OpHandler {
    let mut node_api = Gateway::new(host_port(address, access.port.unwrap_or(PORT)));
    let token = encode(&Value::Text(lock_token()));
    let mut watcher = Watcher::default();
    let serializable = false;
    Box::new(move |op| match (&*op.f, &op.value) {
        ("acquire" | "release", _) => lock_or_unlock(&mut node_api, op, &token),
        // A watch changes nothing, so each of its errors is a definite failure.
        ("watch", Value::Int(from)) => match watcher.watch(&mut node_api, &op.key, *from) {
            Err(OpError::Unknown(why)) => Err(OpError::Failed(why)),
            done => done,
        },
        _ => perform(&mut node_api, op, serializable),
    })
}

/// Creates a client whose reads the node answers by itself, so they may be stale.
pub fn stale_client(access: Access, address: &str) -> OpHandler {
    let mut node_api = Gateway::new(host_port(address, access.port.unwrap_or(PORT)));
    let serializable = true;
    Box::new(move |op| perform(&mut node_api, op, serializable))
}

/// Acquires or releases a lock. A lock is a key that holds its owner's token: the owner creates the
/// key, and deletes it again.
fn lock_or_unlock(node_api: &mut Gateway, op: &DriverOp, token: &str) -> Result<Value, OpError> {
    let key = encode(&op.key);
    let change = match &*op.f {
        "acquire" => json!({ "requestPut": { "key": key, "value": token } }),
        _ => json!({ "requestDeleteRange": { "key": key } }),
    };
    // To acquire, the key must not exist. To release, it must hold this client's token.
    let holder = (op.f != "acquire").then_some(token);
    change_if(node_api, &key, holder, change).map(Value::Bool)
}

/// Makes a change if a key has this value or, for `None`, does not exist. Returns whether the
/// change was made.
fn change_if(
    node_api: &mut Gateway,
    key: &str,
    value: Option<&str>,
    change: Json,
) -> Result<bool, OpError> {
    // A key that does not exist has version 0.
    let compare = match value {
        None => json!({ "key": key, "target": "VERSION", "result": "EQUAL", "version": 0 }),
        Some(value) => json!({ "key": key, "target": "VALUE", "result": "EQUAL", "value": value }),
    };
    let body = json!({ "compare": [compare], "success": [change] });
    Ok(node_api.post("kv/txn", &body)?["succeeded"] == true)
}

/// Performs any operation except those of locks and watches. `serializable` allows a stale read.
fn perform(node_api: &mut Gateway, op: &DriverOp, serializable: bool) -> Result<Value, OpError> {
    let key = encode(&op.key);
    let put = |value: &Value| json!({ "key": key, "value": encode(value) });
    match (&*op.f, &op.value) {
        ("read", _) => {
            let body = json!({ "key": key, "serializable": serializable });
            Ok(decode(
                &node_api.post("kv/range", &body)?["kvs"][0]["value"],
            ))
        }
        // A write to any key raises the revision, so the revision serves as a unique id.
        ("generate", _) => revision_of(&node_api.post("kv/put", &put(&Value::Null))?),
        // `store` and `erase` serve the check of watches, which needs the revision of each change.
        ("store", value) => revision_of(&node_api.post("kv/put", &put(value))?),
        ("erase", _) => match node_api.post("kv/deleterange", &json!({ "key": key }))? {
            // The delete is a change only if the key existed. `deleted` counts the keys.
            answer if answer["deleted"] == "1" => revision_of(&answer),
            _ => Ok(Value::Null),
        },
        ("compact", Value::Int(revision)) => {
            compact_to(node_api, &json!({ "revision": revision })).map(|()| Value::Null)
        }
        ("write", value) => node_api.post("kv/put", &put(value)).map(|_| Value::Null),
        ("cas", Value::List(pair)) if pair.len() == 2 => {
            let old = (pair[0] != Value::Null).then(|| encode(&pair[0]));
            let put = json!({ "requestPut": put(&pair[1]) });
            let is_done = change_if(node_api, &key, old.as_deref(), put)?;
            is_done.then_some(Value::Null).ok_or(OpError::Refused)
        }
        (f, _) => Err(OpError::Failed(format!("{f} is not supported"))),
    }
}

/// Returns whether a node believes that it is the leader. Uses etcd's default port, unless the
/// address has one.
pub fn is_leader(address: &str) -> bool {
    let status = Gateway::new(host_port(address, PORT)).post("maintenance/status", &json!({}));
    status.is_ok_and(|status| {
        let own = &status["header"]["member_id"];
        own.is_string() && *own == status["leader"]
    })
}

/// Executes an operator's command. `words` holds its name, the address of a node, and further
/// arguments.
pub fn administer(words: &[String]) -> Result<(), OpError> {
    let connect = |address: &str| Gateway::new(host_port(address, PORT));
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words[..] {
        ["remove", member, peer_url] => remove_member(&mut connect(member), peer_url),
        ["add", member, peer_url] => add_member(&mut connect(member), peer_url),
        ["compact", node] => compact(&mut connect(node)),
        ["digest", node] => print_state(&mut connect(node)),
        ["defragment", node] => connect(node)
            .post("maintenance/defragment", &json!({}))
            .map(drop),
        _ => Err(OpError::Failed(format!(
            "expected remove, add, compact, defragment or digest with an address, not {}",
            words.join(" ")
        ))),
    }
}

/// Prints the revision of a node's own store, and each key in it. `HashKV` is not used, because its
/// hash also depends on how far each node has got with a compaction.
fn print_state(node_api: &mut Gateway) -> Result<(), OpError> {
    const KEYS_PER_REQUEST: u32 = 200;

    // Start at the smallest key. As the end of a range, a zero byte means all later keys.
    let mut from = vec![0];
    let mut limit = KEYS_PER_REQUEST;
    loop {
        let range = json!({
            "key": STANDARD.encode(&from),
            "range_end": STANDARD.encode([0]),
            "limit": limit,
            "serializable": true,
        });
        let answer = match node_api.post("kv/range", &range) {
            // The gateway of some versions passes on no more than 4 MiB, so retry with smaller
            // pages.
            Err(OpError::Unknown(why)) if why.contains("larger than max") && limit > 1 => {
                limit /= 2;
                continue;
            }
            answer => answer?,
        };

        let bytes_of = |field: &Json| STANDARD.decode(field.as_str().unwrap_or_default());
        for entry in answer["kvs"].as_array().into_iter().flatten() {
            from = bytes_of(&entry["key"]).unwrap_or_default();
            let value = bytes_of(&entry["value"]).unwrap_or_default();
            let revision = revision_in(&entry["mod_revision"]).unwrap_or_default();
            let [key, value] = [&from, &value].map(|it| String::from_utf8_lossy(it).into_owned());
            println!("key {key} of revision {revision}: {value}");
        }

        if answer["more"] != true {
            println!("revision {}", revision_of(&answer)?);
            return Ok(());
        }
        // Appending a zero byte gives the smallest key after the last key of this page.
        from.push(0);
    }
}

/// Discards all revisions before the current revision. With `physical`, etcd responds only once it
/// has removed them from its database.
fn compact(node_api: &mut Gateway) -> Result<(), OpError> {
    // The header of any response has the current revision, so read an arbitrary key.
    let read = node_api.post("kv/range", &json!({ "key": encode(&Value::Null) }))?;
    let body = json!({ "revision": read["header"]["revision"], "physical": true });
    compact_to(node_api, &body)
}

fn compact_to(node_api: &mut Gateway, body: &Json) -> Result<(), OpError> {
    match node_api.post("kv/compaction", body) {
        // Another compaction has already reached this revision.
        Err(OpError::Unknown(why)) if why.contains("has been compacted") => Ok(()),
        done => done.map(drop),
    }
}

/// Removes the member with this peer URL, unless it is already gone.
fn remove_member(node_api: &mut Gateway, peer_url: &str) -> Result<(), OpError> {
    if let Some(id) = find_member(node_api, peer_url)? {
        node_api.post("cluster/member/remove", &json!({ "ID": id }))?;
    }
    Ok(())
}

/// Adds a member with this peer URL, unless it already exists.
fn add_member(node_api: &mut Gateway, peer_url: &str) -> Result<(), OpError> {
    if find_member(node_api, peer_url)?.is_none() {
        node_api.post("cluster/member/add", &json!({ "peerURLs": [peer_url] }))?;
    }
    Ok(())
}

/// Returns the id of the member with this peer URL.
fn find_member(node_api: &mut Gateway, peer_url: &str) -> Result<Option<Json>, OpError> {
    // Before etcd 3.5, a node lists only the members that it knows of. A read brings it up to date.
    node_api.post("kv/range", &json!({ "key": encode(&Value::Null) }))?;

    let list = node_api.post("cluster/member/list", &json!({}))?;
    let mut members = list["members"].as_array().into_iter().flatten();
    let found = members.find(|member| member["peerURLs"][0] == peer_url);
    Ok(found.map(|member| member["ID"].clone()))
}

fn encode(value: &Value) -> String {
    STANDARD.encode(value.to_string())
}

/// Decodes the value of a key. The result is null if the response has no value.
fn decode(value: &Json) -> Value {
    match value.as_str() {
        Some(text) => parse_stored(STANDARD.decode(text).unwrap_or_default()),
        None => Value::Null,
    }
}

/// The revision of the change that a response confirms.
fn revision_of(answer: &Json) -> Result<Value, OpError> {
    let revision = revision_in(&answer["header"]["revision"]).map(Value::Int);
    revision.ok_or_else(|| OpError::Unknown("the response has no revision".to_owned()))
}

/// Parses a revision. The gateway writes 64-bit numbers as strings.
fn revision_in(field: &Json) -> Option<i64> {
    field.as_str()?.parse().ok()
}
