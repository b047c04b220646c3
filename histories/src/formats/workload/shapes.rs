//! Summarises the values of an imported history, which tell objects with the same operations apart.
//! For example, `add` and `read` belong to a set if the reads return lists.

use crate::formats::fields::is_transaction;
use crate::{Event, History, Kind, Value};

/// The shapes of the values of all clients' operations.
#[derive(Default)]
pub(super) struct ValueShapes {
    /// True if some operation has a value, and each such value is a transaction.
    pub(super) are_transactions: bool,
    /// True if a completed read found several values.
    pub(super) reads_several: bool,
    /// True if an operation other than a read or a cas has several values.
    pub(super) writes_several: bool,
    /// True if some value is a map, as those of a bank are.
    pub(super) has_maps: bool,
    /// True if some transaction appends to a list.
    pub(super) appends: bool,
    /// True if messages are sent and polled with their offsets.
    pub(super) has_offsets: bool,
}

/// The shape of one event's value.
enum Shape<'a> {
    Nil,
    /// Messages of a log, each with its offset.
    Messages,
    /// One or more micro-operations.
    Transaction(&'a [Value]),
    /// Any other list.
    List,
    Map,
    Single,
}

impl<'a> Shape<'a> {
    fn of(event: &'a Event) -> Self {
        match &event.value {
            Value::Null => Shape::Nil,
            Value::List(all) if is_log(&event.f, all) => Shape::Messages,
            Value::List(micros) if !micros.is_empty() && is_transaction(&event.value) => {
                Shape::Transaction(micros)
            }
            Value::List(_) => Shape::List,
            Value::Map(_) => Shape::Map,
            _ => Shape::Single,
        }
    }

    /// Returns true if a history of transactions has no such value in an operation named `f`.
    fn rules_out_transactions(&self, f: &str) -> bool {
        match self {
            Shape::Nil | Shape::Transaction(_) => false,
            // A `txn` with any other list, such as an empty one, is still a transaction.
            Shape::List => f != "txn",
            Shape::Messages | Shape::Map | Shape::Single => true,
        }
    }
}

impl ValueShapes {
    pub(super) fn infer(history: &History) -> ValueShapes {
        let mut shapes = ValueShapes::default();
        let mut has_transactions = false;
        let mut has_other_values = false;
        for event in history.client_events() {
            let shape = Shape::of(event);
            has_other_values |= shape.rules_out_transactions(&event.f);
            match shape {
                Shape::Messages => shapes.has_offsets = true,
                Shape::Transaction(micros) => {
                    has_transactions = true;
                    shapes.appends |= micros.iter().any(is_append);
                }
                Shape::List if event.f == "read" => shapes.reads_several |= event.kind == Kind::Ok,
                Shape::List => shapes.writes_several |= event.f != "cas",
                Shape::Map => shapes.has_maps = true,
                Shape::Nil | Shape::Single => {}
            }
        }
        shapes.are_transactions = has_transactions && !has_other_values;
        shapes
    }
}

/// Returns true if messages of a log are sent or polled, each with its offset.
fn is_log(f: &str, all: &[Value]) -> bool {
    let is_one = |one: &Value| match one.as_list() {
        // A micro-operation of Jepsen's Kafka test, such as `["send", key, message]`.
        Some([Value::Text(f), ..]) => f == "send" || f == "poll",
        // A polled `[offset, message]`.
        Some([Value::Int(_), _]) => f == "poll" || f == "consume",
        _ => false,
    };
    !all.is_empty() && all.iter().all(is_one)
}

fn is_append(micro: &Value) -> bool {
    matches!(micro, Value::List(parts) if parts.first() == Some(&Value::from("append")))
}
