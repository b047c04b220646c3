//! The driver that `ci/tests/languages/drivers.rs` describes.

use std::io;
use std::sync::Barrier;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};

use crate::tribunal::{Client, Outcome};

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

        Ok(match f.as_str().unwrap_or_default() {
            "fail" => Outcome::Fail(value.clone()),
            "info" => Outcome::Info(value.clone()),
            "failed" => Outcome::Failed(value.clone()),
            "error" => return Err(io::Error::other(value.to_string())),
            "connection" => Outcome::Ok(json!(self.0)),
            _ => Outcome::Ok(json!([key, value])),
        })
    }
}
