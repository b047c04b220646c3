//! The initial values of keys, for a log that begins in the middle: on a store that was already in
//! use, or as a part of a longer log.
//!
//! Say that such a log begins with a read of key `a` that returns 7. Nobody has written 7, so the
//! log is invalid if keys begin empty. This module does two things about that for `verify`:
//!
//! - `ask_for_values` scans the log for values that were read before anybody wrote them, and
//!   proposes flags such as `--initial 7`. `verify` tries each, and asks the user if the verdicts
//!   differ.
//! - `apply` changes the history according to such a flag.
//!
//! Both rely on the module `scan`.

mod applying;
mod question;
mod scan;

use std::str::FromStr;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{History, Kind, Nil, Value};

pub use self::applying::apply;
pub use self::question::ask_for_values;
use super::infer_spec::is_foreign;

/// The value of `--initial`.
#[derive(Clone, Debug, PartialEq)]
pub enum InitialArg {
    /// One value for all keys, or a map with a value for each.
    Value(Value),
    /// Each key holds whatever the first reads find before any client has written it.
    Unknown,
}

impl InitialArg {
    /// Returns whether `apply` puts writes before the history. A single value needs none, because
    /// it goes into the history's header.
    pub fn adds_writes(&self) -> bool {
        matches!(self, InitialArg::Unknown | InitialArg::Value(Value::Map(_)))
    }
}

impl FromStr for InitialArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "unknown" {
            return Ok(InitialArg::Unknown);
        }
        let expected = r#"expected JSON such as 0, null, "x" or {"key":3}, or unknown"#;
        let value: Value =
            serde_json::from_str(text).map_err(|error| format!("{expected}: {error}"))?;
        // The import of most formats turns a fraction or a number beyond 64 bits into a text. As a
        // number, the initial value would never equal what a read has found.
        if value.has_wide_number() {
            return Err(format!(
                "{expected}: put a fraction or a number beyond 64 bits in quotes"
            ));
        }
        Ok(InitialArg::Value(value))
    }
}

impl std::fmt::Display for InitialArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            InitialArg::Value(value) => value.fmt(f),
            InitialArg::Unknown => f.write_str("unknown"),
        }
    }
}

/// The topic of the question about initial values. It completes "it depends on …".
pub const AT_FIRST: &str = "what the keys held at first";

/// Returns the operation that gives a key an initial value, if the checker's object has one.
fn write_op(checker: Checker) -> Option<&'static str> {
    let spec = match checker {
        Checker::Order(spec) => spec,
        Checker::Weaker { .. } => Spec::Register,
        Checker::Level(_) => return Some("txn"),
        _ => return None,
    };
    let mut writes = ["write", "put", "add", "txn"].into_iter();
    writes.find(|f| can_be_set_by_write(spec) && spec.functions().contains(f))
}

/// Returns whether an added write can set the initial value. Each key must hold one value.
fn can_be_set_by_write(spec: Spec) -> bool {
    let is_register_or_counter = spec.has_unknown_values();
    // A versioned register counts its writes, and would count the added one.
    is_register_or_counter && spec != Spec::VersionedRegister
}

/// Replaces nil in a counter's reads with the counter's initial value, if the history's header says
/// that nil stands for that value.
pub fn fill_nil_counts(history: &mut History) {
    // Our own runs already record a missing counter as 0.
    if history.header.nil != Nil::Initial || !is_foreign(history) {
        return;
    }
    let initial = match history.header.initial {
        Value::Int(initial) => initial,
        _ => 0,
    };
    for event in &mut history.events {
        if event.kind == Kind::Ok && event.f == "read" && event.value == Value::Null {
            event.value = Value::Int(initial);
        }
    }
}

/// Returns the name, the key and the value of each micro-operation of a transaction.
fn split_micros(micros: &Value) -> impl Iterator<Item = (&str, &Value, &Value)> {
    let micros = micros.as_list().unwrap_or_default().iter();
    micros.filter_map(|micro| match micro.as_list()? {
        [Value::Text(f), key, value] => Some((&**f, key, value)),
        _ => None,
    })
}
