//! The driver of NAME: the client that Tribunal tests it with (see docs/own-system.md).
//!
//! Change `Node` for your system. `tribunal.rs` talks to Tribunal.

mod tribunal;

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::{Value, json};

use tribunal::{Client, Outcome, parse_json, to_json};

const PORT: u16 = 7000;

/// A client's connection to a node. It closes when it is dropped.
struct Node(TcpStream);

impl Client for Node {
    /// An error counts as `Fail`, since nothing was sent.
    fn connect(address: &str) -> io::Result<Node> {
        let ip = address.parse().map_err(io::Error::other)?;
        let node = TcpStream::connect_timeout(&SocketAddr::new(ip, PORT), Duration::from_secs(1))?;
        node.set_read_timeout(Some(Duration::from_secs(3)))?;
        Ok(Node(node))
    }

    /// An error, such as a timeout, counts as `Info`. An answer that cannot be parsed makes the run
    /// unknown, and so does `InvalidData`, for one of the wrong shape.
    fn perform(&mut self, f: &Value, key: &Value, value: &Value) -> io::Result<Outcome> {
        let line = to_json(&json!([f, key, value])) + "\n";
        self.0.write_all(line.as_bytes())?;

        let mut answer = Vec::new();
        BufReader::new(&self.0).read_until(b'\n', &mut answer)?;
        if !answer.ends_with(b"\n") {
            return Ok(Outcome::Info(json!("the node closed the connection")));
        }

        // `serde_json` would round large numbers.
        let answer = parse_json(answer)?;
        if let Some(value) = answer.get("ok") {
            return Ok(Outcome::Ok(value.clone()));
        }
        if let Some(why @ (Value::Null | Value::String(_))) = answer.get("no") {
            return Ok(Outcome::Fail(why.clone()));
        }
        if let Some(why @ (Value::Null | Value::String(_))) = answer.get("unknown") {
            return Ok(Outcome::Info(why.clone()));
        }

        let why = format!("the answer `{:.100}` has the wrong shape", to_json(&answer));
        Err(io::Error::new(io::ErrorKind::InvalidData, why))
    }
}

fn main() -> io::Result<()> {
    tribunal::serve::<Node>()
}
