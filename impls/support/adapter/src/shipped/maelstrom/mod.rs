//! Nodes and clients that speak Maelstrom's protocol.
//!
//! A node is any program that reads messages as lines of JSON from its standard input, and writes
//! others to its standard output. `node` connects it with its peers and with the driver. In the
//! driver, `hub` passes messages to the `client`s, and to the `services` that every node can ask.
//!
//! Source: github.com/jepsen-io/maelstrom, doc/protocol.md, doc/workloads.md and doc/services.md.

mod client;
mod flood;
mod hub;
mod node;
mod services;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

pub(super) use client::client;
pub(super) use hub::serve;
pub use node::run;

const PORT: u16 = 7000;

/// The sender of the driver's own messages to a node's *bridge*, the process that runs the node's
/// program (see `node`). The first message is empty, and only identifies the driver's connection.
/// Any later message has a `text` that says what is wrong with a response.
const DRIVER: &str = "driver";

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
