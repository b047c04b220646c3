//! The fields of a *witness* (a checker's counterexample) that reports use, whichever checker wrote
//! it.
//!
//! A counterexample leaves the checker as JSON. It is read by its fixed JSON names, never by its
//! sentences.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value as Json;
use tribunal_checker::brief;
use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::Value;
use tribunal_terminal::output::joined;

use super::saved::or_default;

/// The fields of a counterexample. Each checker writes only some of them. With
/// `or_default`, a field that has an unexpected shape counts as missing, and the others are still
/// read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct WitnessFields {
    /// The checker's name for the anomaly, or for the violated property.
    #[serde(deserialize_with = "or_default")]
    pub anomaly: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub property: Option<String>,
    /// The way in which the property is violated.
    #[serde(deserialize_with = "or_default")]
    pub pattern: Option<String>,
    pub key: Json,
    #[serde(deserialize_with = "or_default")]
    explanation: Option<String>,
    #[serde(deserialize_with = "or_default")]
    why: Option<Reasons>,
    /// The time of a violation that is not a wrong response, such as a node's crash or a failed
    /// test, in milliseconds since the run began.
    #[serde(deserialize_with = "or_default")]
    pub at_ms: Option<u64>,
    /// The start of the test that failed at `at_ms`.
    #[serde(deserialize_with = "or_default")]
    pub began_ms: Option<u64>,
    /// The edges of a cycle.
    #[serde(deserialize_with = "or_default")]
    pub links: Vec<Link>,
    /// The operations that prove that one object has no order.
    #[serde(deserialize_with = "or_default")]
    needed: Vec<NeededOperation>,
    /// The shortest beginning of the history that has no order.
    #[serde(deserialize_with = "or_default")]
    prefix: Option<Prefix>,
    /// The operations that contradict each other.
    #[serde(deserialize_with = "or_default")]
    operations: Vec<OperationRef>,
}

/// One reason, or one for each edge of a cycle.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
enum Reasons {
    One(String),
    Several(Vec<String>),
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Link {
    #[serde(deserialize_with = "or_default")]
    pub kind: Dependency,
    pub key: Json,
}

/// The kinds of edge between two transactions (Adya, "Weak Consistency", 1999, §3.1.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum Dependency {
    #[serde(rename = "ww")]
    WriteWrite,
    #[serde(rename = "wr")]
    WriteRead,
    #[serde(rename = "rw")]
    ReadWrite,
    #[serde(rename = "real-time")]
    RealTime,
    #[serde(rename = "session")]
    Session,
    #[default]
    Other,
}

#[derive(Clone, Debug, Deserialize)]
struct NeededOperation {
    process: u64,
    f: String,
    #[serde(default)]
    value: Value,
    /// The response, which may be nil. `None` if the operation has no response.
    #[serde(default, deserialize_with = "present")]
    seen: Option<Value>,
}

/// The index of an operation's invocation, by itself or in a description of the operation.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged)]
enum OperationRef {
    Index(u64),
    Described { invoked: u64 },
}

#[derive(Clone, Debug, Deserialize)]
struct Prefix {
    /// The index of the prefix's last event.
    last: u64,
}

/// Distinguishes a field that is `null` from one that is missing.
fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

impl WitnessFields {
    /// Reads a counterexample. If it is not a JSON object, it has none of the fields.
    pub fn of(witness: &Json) -> WitnessFields {
        if !witness.is_object() {
            return WitnessFields::default();
        }
        WitnessFields::deserialize(witness).unwrap_or_default()
    }

    fn reasons(&self) -> &[String] {
        match &self.why {
            Some(Reasons::One(reason)) => std::slice::from_ref(reason),
            Some(Reasons::Several(reasons)) => reasons,
            None => &[],
        }
    }

    /// Returns the most informative of the counterexample's texts.
    pub fn gist(&self) -> Option<&str> {
        let texts = [
            self.explanation.as_ref(),
            self.reasons().first(),
            self.property.as_ref(),
        ];
        texts.into_iter().flatten().next().map(String::as_str)
    }

    /// Returns the index of the event that completes the violation.
    pub fn last_event(&self) -> Option<u64> {
        self.end_of_prefix().or_else(|| self.invocations().max())
    }

    /// Returns the index of the last event of the shortest beginning that has no order.
    pub fn end_of_prefix(&self) -> Option<u64> {
        self.prefix.as_ref().map(|prefix| prefix.last)
    }

    /// Returns the indexes of the invocations of the operations that contradict each other.
    pub fn invocations(&self) -> impl Iterator<Item = u64> {
        self.operations.iter().map(|operation| match *operation {
            OperationRef::Index(invoked) | OperationRef::Described { invoked } => invoked,
        })
    }

    /// Returns a sentence, with a line for each operation that proves it, or each edge of a cycle.
    pub fn with_evidence(&self, sentence: &str) -> String {
        let mut lines = vec![sentence.to_owned()];
        lines.extend(self.needed.iter().map(NeededOperation::describe));
        // A cycle has one reason for each edge. Other counterexamples have no edges, and get no
        // line for their reason.
        lines.extend(self.reasons().iter().take(self.links.len()).cloned());
        joined(lines, "\n  ")
    }
}

impl NeededOperation {
    fn describe(&self) -> String {
        let values = match (&self.value, &self.seen) {
            (Value::Null, Some(answer)) => brief(answer),
            (value, Some(answer)) => format!("{} -> {}", brief(value), brief(answer)),
            (value, None) => brief(value),
        };
        format!("process {} {} {values}", self.process, self.f)
    }
}

/// Returns the operations that a counterexample names, by the index of their invocation. Unlike the
/// rest of this module, it takes the linearizability checker's own type, not JSON.
pub fn named_by(witness: &Witness) -> BTreeSet<u64> {
    let steps = witness.orders.iter().flat_map(|order| &order.steps);
    let placed = steps.map(|step| &step.operation);
    let missing = witness.orders.iter().flat_map(|order| &order.missing);
    let single = witness.refuted.iter().chain(&witness.failed_writer);
    let evidence = witness.needed.iter().chain(&witness.optional);
    let all = placed.chain(missing).chain(single).chain(evidence);
    all.map(|shown| shown.invoked).collect()
}
