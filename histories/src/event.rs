//! The header and the events of a history.
//!
//! The format is JSON Lines. Line 1 is the [`Header`]. Every other line is an [`Event`], whose
//! fields have the same meaning as in Jepsen. The order of the lines counts; times are only for
//! information.
//!
//! `fail` means that an operation never takes effect. Anything less certain is `info`, and may still take
//! effect until the end of the history.

use serde::{Deserialize, Serialize};

use crate::Value;

/// Describes the file, and how to read its values.
///
/// Unknown fields are refused, because a misspelt one would silently change the meaning of the
/// history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// Always `tribunal-history`.
    pub format: String,
    /// The version of the format.
    pub version: u32,
    /// The workload that recorded the history, such as `register`.
    pub workload: String,
    /// The value of every key before the first operation. For a `bank`, a map with the balance of
    /// each account.
    #[serde(default)]
    pub initial: Value,
    /// The meaning of a read that returned nil.
    #[serde(default)]
    pub nil: Nil,
    /// The meaning of a failed cas.
    #[serde(default)]
    pub failed_cas: FailedCas,
    /// The meaning of the order of events.
    #[serde(default, skip_serializing_if = "Order::is_of_time")]
    pub order: Order,
}

const FORMAT: &str = "tribunal-history";
const VERSION: u32 = 1;

impl Default for Header {
    fn default() -> Self {
        Header::new("register")
    }
}

impl Header {
    /// Creates the header of a history of `workload` with the defaults: every key is nil at first,
    /// a read of nil found the initial value, and a failed cas proves nothing.
    pub fn new(workload: &str) -> Self {
        Header {
            format: FORMAT.to_owned(),
            version: VERSION,
            workload: workload.to_owned(),
            initial: Value::Null,
            nil: Nil::Initial,
            failed_cas: FailedCas::Fail,
            order: Order::Time,
        }
    }

    /// Returns the header as a line of a file, without the newline.
    pub(crate) fn to_line(&self) -> String {
        serde_json::to_string(self).expect("a header has no map with other keys than texts")
    }

    /// Checks the format and the version. The error names the wrong field, and says what was
    /// expected.
    pub(crate) fn validate(&self) -> Result<(), (&'static str, String)> {
        let Header {
            format, version, ..
        } = self;
        if format != FORMAT {
            return Err(("format", format!("format {FORMAT:?}, found {format:?}")));
        }
        if *version != VERSION {
            return Err(("version", format!("version {VERSION}, found {version}")));
        }
        Ok(())
    }
}

/// The meaning of a completed read whose value is null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Nil {
    /// The key holds the initial value.
    #[default]
    Initial,
    /// The value is unknown, so the read proves nothing.
    Unknown,
}

/// The meaning of a cas that ended with `fail`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailedCas {
    /// The cas had no effect, and proves nothing.
    #[default]
    Fail,
    /// The cas read a value other than the expected old one.
    Observed,
}

/// The meaning of the order of events in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// The events happened in this order.
    #[default]
    Time,
    /// The events of each client happened in this order. The order of different clients' events is
    /// unknown.
    Sessions,
}

impl Order {
    fn is_of_time(&self) -> bool {
        *self == Order::Time
    }
}

/// The process that an event belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Process {
    /// A logical client. It has at most one open operation, and does nothing after an `info`.
    Client(u64),
    /// The nemesis. Written as `"nemesis"`.
    Nemesis,
}

crate::named_enum! {
    /// The type of an event: the start of an operation, or its outcome.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Kind {
        /// The operation begins.
        Invoke = "invoke",
        /// The operation took effect.
        Ok = "ok",
        /// The operation did not take effect, and never will.
        Fail = "fail",
        /// Unknown: the operation may have taken effect, or may do so later.
        Info = "info",
    }
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The position in the history, from 0.
    pub index: u64,
    /// Nanoseconds since the run began, on a monotonic clock.
    pub time: u64,
    /// The client or the nemesis.
    pub process: Process,
    /// The start of the operation, or its outcome.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The operation: `read`, `write`, `cas` and so on. For the nemesis, the fault.
    pub f: String,
    /// The key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The value. A cas has `[old, new]`, and a completed read has the value that it returned. A
    /// `txn` has a list of `["r", key, seen]`, `["w", key, value]` and `["append", key, value]`.
    #[serde(default)]
    pub value: Value,
    /// The reason why the operation failed or its outcome is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The node that received the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The number of the fault. All events of a fault share it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<u64>,
}

impl Event {
    /// Creates an event of index and time 0, with no key, error, node or fault.
    pub fn new(process: Process, kind: Kind, f: &str, value: Value) -> Self {
        Event {
            index: 0,
            time: 0,
            process,
            kind,
            f: f.to_owned(),
            key: None,
            value,
            error: None,
            node: None,
            fault: None,
        }
    }
}

/// The invocation of a final read, which is written with the extra field `"final": true`.
#[derive(Serialize)]
pub(crate) struct FinalRead<'a> {
    #[serde(flatten)]
    event: &'a Event,
    #[serde(rename = "final")]
    is_final: bool,
}

impl FinalRead<'_> {
    pub(crate) fn new(event: &Event) -> FinalRead<'_> {
        FinalRead {
            event,
            is_final: true,
        }
    }
}

impl Serialize for Process {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Process::Client(number) => serializer.serialize_u64(*number),
            Process::Nemesis => serializer.serialize_str("nemesis"),
        }
    }
}

impl<'de> Deserialize<'de> for Process {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Process;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a process: a whole number, or \"nemesis\"")
            }
            fn visit_u64<E>(self, number: u64) -> Result<Process, E> {
                Ok(Process::Client(number))
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Process, E> {
                match text {
                    "nemesis" => Ok(Process::Nemesis),
                    _ => Err(E::invalid_value(serde::de::Unexpected::Str(text), &self)),
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}
