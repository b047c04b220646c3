//! The driver that `ci/tests/languages/drivers.rs` describes.

use std::io;
use std::sync::Barrier;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};

use crate::tribunal::{Client, Outcome, nodes, parse_json, parse_stored};

static CONNECTION_COUNT: AtomicU64 = AtomicU64::new(0);
static GATE: Barrier = Barrier::new(2);

pub struct Connection(u64);

impl Client for Connection {
    fn connect(address: &str) -> io::Result<Connection> {
        if address == "nowhere" {
            return Err(io::Error::other(address));
        }
        Ok(Connection(CONNECTION_COUNT.fetch_add(1, Ordering::Relaxed)))
    }

    fn perform(&mut self, f: &Value, key: &Value, value: &Value) -> io::Result<Outcome> {
        if f == "wait" || f == "open-gate" {
            GATE.wait();
        }
        if f == "print" {
            println!("{value}");
        }

        let text = value.as_str().unwrap_or_default();
        Ok(match f.as_str().unwrap_or_default() {
            "fail" => Outcome::Fail(value.clone()),
            "info" => Outcome::Info(value.clone()),
            "failed" => Outcome::Failed(value.clone()),
            "error" => return Err(io::Error::other(value.to_string())),
            "panic" => panic!("{text}"),
            "nodes" => Outcome::Ok(json!(nodes())),
            "unsendable" => Outcome::Ok(json!([1e30])),
            "parse" => Outcome::Ok(json!([key, parse_json(text)?])),
            "parse-stored" => Outcome::Ok(json!([key, parse_stored(text)])),
            "parse-as-usual" => Outcome::Ok(serde_json::from_str::<Value>(text)?["count"].take()),
            "parse-and-unwrap" => Outcome::Ok(serde_json::from_str(text).unwrap()),
            "parse-integer" => Outcome::Ok(json!(text.parse::<i64>().map_err(io::Error::other)?)),
            "connection" => Outcome::Ok(json!(self.0)),
            _ => Outcome::Ok(json!([key, value])),
        })
    }
}
