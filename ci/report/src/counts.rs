//! The numbers and latencies of operations.

use serde::{Deserialize, Serialize};
use tribunal_adapter::Completion;

/// The name under which a fault's evidence holds its longest outage, in milliseconds.
pub const OUTAGE: &str = "longest_without_ok_ms";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpCounts {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

impl OpCounts {
    pub fn total(self) -> u64 {
        self.ok + self.fail + self.info
    }

    pub fn add(&mut self, completion: &Completion) {
        match completion {
            Completion::Ok(_) => self.ok += 1,
            Completion::Fail(_) | Completion::Refused(_) => self.fail += 1,
            Completion::Info(_) => self.info += 1,
        }
    }
}

/// Returns a remark for a valid verdict if fewer than one in ten operations took effect. Even in a
/// cluster of five in which only the leader serves, two in ten do.
///
/// `when` names the period that was counted. It is empty, or begins with a space.
pub fn describe_few_effects(ok: u64, all: u64, when: &str) -> Option<String> {
    if 10 * ok.max(1) >= all {
        return None;
    }
    Some(match ok {
        0 => format!("none of {all} operations{when} took effect"),
        _ => format!("only {ok} of {all} operations{when} took effect"),
    })
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ByOperation {
    pub f: String,
    #[serde(flatten)]
    pub counts: OpCounts,
    /// The latencies of the operations that took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_ms: Option<Latencies>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Latencies {
    pub p50: f64,
    pub p95: f64,
    pub p99: f64,
    pub max: f64,
}

/// The counts of the operations during one kind of fault.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Availability {
    pub during: String,
    #[serde(flatten)]
    pub counts: OpCounts,
    /// The successful share of the operations that a healthy system would not refuse. A cas that
    /// finds another value is an example of such a refusal. `None` if no operation is left.
    pub availability: Option<f64>,
}
