//! Parses keys, offsets and messages from the arguments and responses of operations on logs like
//! Kafka's. `replay` uses this for the checker in `offset_log`.
//!
//! An operation is either plain, or in Jepsen's form a list of *micro-operations*:
//!
//! | operation | argument | response |
//! |---|---|---|
//! | plain `send` | the message: `"a"` | its offset: `0` |
//! | plain `poll` of one key | the first offset: `0` | `[[0, "a"]]` |
//! | plain `poll` of several keys | `{"k": 0}` | `{"k": [[0, "a"]]}` |
//! | micro-operation | `["send", "k", "a"]` | `["send", "k", 0]` or `["send", "k", [0, "a"]]` |
//! | micro-operation | `["poll"]` | `["poll", {"k": [[0, "a"]]}]` |
//!
//! Each error is a string that describes the expected input.

use std::fmt;

use tribunal_histories::{Operation, Value};

use super::{POLL, SEND};
use crate::specification::parse::as_int;

/// The key of a log. The keys of a map are strings, so `1` and `"1"` are the same key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LogKey {
    /// The log of the operations without a key.
    Unnamed,
    Named(String),
}

impl LogKey {
    pub(super) fn new(key: Option<&Value>) -> Self {
        match key {
            None | Some(Value::Null) => LogKey::Unnamed,
            Some(Value::Text(name)) => LogKey::from_map_key(name),
            Some(key) => LogKey::Named(key.to_string()),
        }
    }

    /// Parses a map's key. A map cannot leave out a key, so it lists the unnamed log under `""`.
    fn from_map_key(name: &str) -> Self {
        match name {
            "" => LogKey::Unnamed,
            name => LogKey::Named(name.to_owned()),
        }
    }

    fn as_map_key(&self) -> &str {
        match self {
            LogKey::Unnamed => "",
            LogKey::Named(name) => name,
        }
    }

    /// Returns the key as a counterexample shows it.
    pub(super) fn to_value(&self) -> Value {
        match self {
            LogKey::Unnamed => Value::Null,
            LogKey::Named(name) => name
                .parse()
                .map_or_else(|_| name.as_str().into(), Value::Int),
        }
    }
}

impl fmt::Display for LogKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_map_key())
    }
}

/// Returns the parts of `["send", key, message]` or `["poll", …]`, or `None` for any other value.
pub(super) fn micro_op(value: &Value) -> Option<&[Value]> {
    let Value::List(parts) = value else {
        return None;
    };
    match parts.first() {
        Some(Value::Text(f)) if (f == SEND && parts.len() == 3) || f == POLL => Some(parts),
        _ => None,
    }
}

pub(super) fn are_micro_ops(list: &[Value]) -> bool {
    !list.is_empty() && list.iter().all(|value| micro_op(value).is_some())
}

/// Splits a response into the responses of `count` micro-operations.
pub(super) fn micro_answers(answer: &Value, count: usize) -> Result<&[Value], String> {
    match answer {
        Value::List(answers) if answers.len() == count => Ok(answers),
        other => Err(format!("{count} responses, found {other}")),
    }
}

/// Returns the offset in the response of a plain `send`, if it has one.
///
/// Some recorders repeat the message as the response, which then gives no offset. If `send 5`
/// returns 5, that may be such a repeat or the offset 5. This returns the number, and the caller
/// decides from the whole history.
pub(super) fn sent_offset(message: &Value, answer: Option<&Value>) -> Result<Option<i64>, String> {
    match answer {
        Some(Value::Int(offset)) => Ok(Some(*offset)),
        Some(Value::Null | Value::Bool(true)) | None => Ok(None),
        Some(other) if other == message => Ok(None),
        Some(other) => Err(format!("an offset, a whole number, found {other}")),
    }
}

/// Returns the offset in `["send", key, offset]` or `["send", key, [offset, message]]`.
pub(super) fn micro_sent_offset(message: &Value, answer: &[Value]) -> Option<i64> {
    match answer.get(2)? {
        Value::Int(offset) => Some(*offset),
        Value::List(pair) if pair.get(1) == Some(message) => as_int(&pair[0]),
        _ => None,
    }
}

/// The part of a poll that concerns one key.
pub(super) struct Batch<'a> {
    pub(super) key: LogKey,
    /// The offset that the client asked for; `None` if it went on after its previous poll.
    pub(super) from: Option<i64>,
    /// The entries of the response. [`PolledMessage::parse`] reads each.
    pub(super) entries: &'a [Value],
}

/// Splits a poll by key. `from` is its argument. Its response is a list for one key, or a map for
/// several.
pub(super) fn batches<'a>(
    from: &Value,
    answer: &'a Value,
    op: &Operation,
) -> Result<Vec<Batch<'a>>, String> {
    let own_key = || LogKey::new(op.key.as_ref());
    let mut batches = Vec::new();
    match answer {
        Value::Map(lists) => {
            for (name, list) in lists.iter() {
                let Value::List(entries) = list else {
                    return Err(expected_entries(list));
                };
                batches.push(Batch::new(LogKey::from_map_key(name), from, entries));
            }
        }
        Value::List(entries) => batches.push(Batch::new(own_key(), from, entries)),
        // If a poll from a given offset finds nothing, a message at that offset may be lost. So the
        // checker needs an empty batch for it. The same is done below for a map of offsets.
        Value::Null if matches!(from, Value::Int(_)) => {
            batches.push(Batch::new(own_key(), from, &[]));
        }
        Value::Null => {}
        other => return Err(expected_entries(other)),
    }

    // The response may leave out the keys for which the poll found nothing.
    if let Value::Map(offsets) = from {
        for name in offsets.keys() {
            if batches.iter().all(|batch| batch.key.as_map_key() != name) {
                batches.push(Batch::new(LogKey::from_map_key(name), from, &[]));
            }
        }
    }
    Ok(batches)
}

impl<'a> Batch<'a> {
    /// Creates a batch. `from` is the argument of the poll: one offset, or a map with an offset for
    /// each key.
    fn new(key: LogKey, from: &Value, entries: &'a [Value]) -> Self {
        let from = match from {
            Value::Map(offsets) => offsets.get(key.as_map_key()).and_then(as_int),
            offset => as_int(offset),
        };
        Batch { key, from, entries }
    }
}

/// An entry in the response of a poll.
pub(super) struct PolledMessage<'a> {
    pub(super) offset: i64,
    pub(super) message: &'a Value,
}

impl<'a> PolledMessage<'a> {
    pub(super) fn parse(entry: &'a Value) -> Result<Self, String> {
        match entry {
            Value::List(pair) if let [offset, message] = &pair[..] => {
                let offset = as_int(offset).ok_or_else(|| expected_entries(offset))?;
                Ok(PolledMessage { offset, message })
            }
            other => Err(expected_entries(other)),
        }
    }
}

fn expected_entries(found: &Value) -> String {
    format!("a list of [offset, message], found {found}")
}
