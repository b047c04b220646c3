//! Nodes and clients that speak Maelstrom's protocol.
//!
//! A node is any program that reads messages as lines of JSON from its standard input, and writes
//! others to its standard output. [`node`] connects it with its peers and clients, and [`services`]
//! are the stores that every node can ask.
//!
//! Source: github.com/jepsen-io/maelstrom, doc/protocol.md, doc/workloads.md and doc/services.md.

mod node;
mod services;

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json, json};
use tribunal_histories::Value;
use tribunal_histories::objects::{AnswerKind, signature};

use super::protocols::Access;
use super::{DriverOp, HostPort, OpError, OpHandler, REPLY_TIMEOUT, connect, host_port};

pub use node::run;
pub(super) use services::serve;

const PORT: u16 = 7000;

/// The environment variable with the workload, which decides what an operation is called.
const WORKLOAD: &str = "TRIBUNAL_MAELSTROM";

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Message {
    src: String,
    dest: String,
    body: Map<String, Json>,
}

impl Message {
    fn new(src: &str, dest: &str, body: Json) -> Message {
        let body = match body {
            Json::Object(body) => body,
            _ => Map::new(),
        };
        let (src, dest) = (src.to_owned(), dest.to_owned());
        Message { src, dest, body }
    }

    fn reply(&self, mut body: Json) -> Message {
        body["in_reply_to"] = self.body.get("msg_id").cloned().unwrap_or_default();
        Message::new(&self.dest, &self.src, body)
    }

    fn line(&self) -> String {
        serde_json::to_string(self).expect("a message is plain data") + "\n"
    }
}

/// Error codes of which a client knows that nothing happened, and never will.
const DEFINITE: [u64; 10] = [1, 10, 11, 12, 14, 20, 21, 22, 30, 40];

/// A key, a value or an expected value was not found.
const MISMATCH: [u64; 2] = [20, 22];

pub(super) fn client(access: Access, address: &str) -> OpHandler {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let name = format!("c{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let at = host_port(address, access.port.unwrap_or(PORT));
    let workload = std::env::var(WORKLOAD).unwrap_or_default();
    let (mut connection, mut number) = (None, 0);
    Box::new(move |op| {
        number += 1;
        let body = request_body(&workload, op)?;
        let answered = call(&mut connection, &at, &name, body, number);
        if answered.is_err() {
            connection = None;
        }
        let answer = answered?;
        let code = answer["code"].as_u64();
        match (&answer["type"], code) {
            (Json::String(kind), Some(code)) if kind == "error" => {
                let text = answer["text"].as_str().unwrap_or("no text");
                let why = format!("error {code}: {text}");
                Err(match (&*op.f, code) {
                    ("read", 20) => return Ok(Value::Null),
                    ("cas", code) if MISMATCH.contains(&code) => OpError::Refused,
                    _ if DEFINITE.contains(&code) => OpError::Failed(why),
                    _ => OpError::Unknown(why),
                })
            }
            _ => reply_value(op, &answer),
        }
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
        ("poll", _) => {
            let offsets = Map::from_iter([(key.to_string(), json!(value))]);
            json!({ "type": "poll", "offsets": offsets })
        }
        (f, _) => return Err(OpError::Failed(format!("{workload} has no operation {f}"))),
    })
}

/// The value in an answer, which has the type and the fields that it must have.
fn reply_value(op: &DriverOp, answer: &Json) -> Result<Value, OpError> {
    let key = op.key.to_string();
    let field = match &*op.f {
        "echo" => &answer["echo"],
        "generate" => &answer["id"],
        "read" => match &answer["messages"] {
            Json::Null => &answer["value"],
            messages => messages,
        },
        "txn" => &answer["txn"],
        "send" => &answer["offset"],
        "poll" => &answer["msgs"][&key],
        f if signature(f).answer == AnswerKind::Ack => return Ok(Value::Null),
        f => return Err(OpError::Unknown(format!("{f} has no known answer"))),
    };
    let unknown = |error| OpError::Unknown(format!("{error} in the answer {answer}"));
    serde_json::from_value(field.clone()).map_err(unknown)
}

/// Sends a request, and waits for its reply. Late replies to earlier requests are skipped.
fn call(
    connection: &mut Option<BufReader<TcpStream>>,
    at: &HostPort,
    name: &str,
    mut body: Json,
    number: u64,
) -> Result<Json, OpError> {
    let stream = match connection {
        Some(stream) => stream,
        None => connection.insert(BufReader::new(connect(at)?)),
    };
    body["msg_id"] = json!(number);
    let unknown = |error: std::io::Error| match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            OpError::Unknown(format!("no answer within {} s", REPLY_TIMEOUT.as_secs()))
        }
        _ => OpError::Unknown(format!("no answer: {error}")),
    };
    let request = Message::new(name, "", body).line();
    let sent = stream.get_mut().write_all(request.as_bytes());
    sent.map_err(unknown)?;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).map_err(unknown)? == 0 {
            return Err(OpError::Unknown(
                "the node closed the connection".to_owned(),
            ));
        }
        // The node's side has checked that it is a message.
        let reply: Message = serde_json::from_str(&line).map_err(|error| unknown(error.into()))?;
        if reply.body.get("in_reply_to") == Some(&number.into()) {
            return Ok(Json::Object(reply.body));
        }
    }
}
