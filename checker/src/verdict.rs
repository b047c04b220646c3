//! Verdicts, and the witnesses and reports that several checkers share.
//!
//! A check that gives up is unknown, never valid.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use tribunal_histories::{Operation, Outcome, Value, escape};

use crate::linearizability::budget::Budget;

/// The verdict of a checker on a history, with a witness of type `W` if it is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<W> {
    /// The history has every property that the checker tests.
    Valid,
    /// The checker could not decide.
    Unknown(Limit),
    /// The history violates a property, as this witness proves.
    Invalid(W),
}

impl<W> Verdict<W> {
    /// Creates an unknown verdict that more time or memory would not change.
    pub(crate) fn unknown(reason: impl Into<String>) -> Self {
        Verdict::Unknown(Limit {
            reason: reason.into(),
            resource: None,
            checked: 0,
        })
    }
}

/// A verdict without its evidence, for one history or for many.
///
/// The greater verdict outranks the lesser: one invalid run among many unknown ones is a finding.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Conclusion {
    /// No property was violated. Commands that check nothing also report this.
    Valid,
    /// The check could not decide, for example because it reached a limit.
    #[default]
    Unknown,
    /// A property was violated.
    Invalid,
}

impl Conclusion {
    /// The verdict as a word: `valid`, `unknown` or `invalid`.
    pub fn word(self) -> &'static str {
        match self {
            Conclusion::Valid => "valid",
            Conclusion::Unknown => "unknown",
            Conclusion::Invalid => "invalid",
        }
    }
}

impl fmt::Display for Conclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

/// Finds the item with this name. The error lists all names.
pub(crate) fn parse_name<T: Copy + fmt::Display>(all: &[T], name: &str) -> Result<T, String> {
    let found = all.iter().find(|it| it.to_string() == name);
    found.copied().ok_or_else(|| {
        let names: Vec<String> = all.iter().map(T::to_string).collect();
        format!("expected one of {}", names.join(", "))
    })
}

/// Formats a value in a few characters, with `nil` for null.
pub fn brief(value: &Value) -> String {
    let text = match value {
        Value::Null => "nil".to_owned(),
        other => escape::brief(other),
    };

    // `escape::brief` cuts a long list at its front, and puts `..` there. That may be in the middle
    // of an element, so leave that element out.
    match (value, text.split_once(',')) {
        (Value::List(_), Some((first, rest))) if first.starts_with("..") => format!("[…,{rest}"),
        _ => text,
    }
}

/// The evidence of a violation: operations that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The broken property, such as `lost`.
    pub property: &'static str,
    /// The key of the object; null if it has none, or if it does not matter.
    pub key: Value,
    /// The violation in one sentence.
    pub why: String,
    /// The operations, as the indices of their invocations.
    pub operations: Vec<u64>,
}

impl Witness {
    pub(crate) fn new(
        property: &'static str,
        key: &Value,
        why: String,
        operations: impl Iterator<Item = u64>,
    ) -> Witness {
        let operations: BTreeSet<u64> = operations.collect();
        Witness {
            property,
            key: key.clone(),
            why,
            operations: operations.into_iter().collect(),
        }
    }
}

/// A violation that was found in the operations on one key. With that key, it becomes a `Witness`.
pub(crate) struct Breach<'a> {
    pub(crate) property: &'static str,
    /// The violation in one sentence.
    pub(crate) why: String,
    /// The operations that prove the violation.
    ops: Vec<&'a Operation>,
}

impl<'a> Breach<'a> {
    pub(crate) fn new(property: &'static str, why: String, ops: Vec<&'a Operation>) -> Self {
        Breach { property, why, ops }
    }

    pub(crate) fn into_witness(self, key: &Value) -> Witness {
        let invocations = self.ops.iter().map(|op| op.invoked);
        Witness::new(self.property, key, self.why, invocations)
    }
}

/// Counts the operations that certainly took effect.
pub(crate) fn count_ok(operations: &[Operation]) -> usize {
    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    operations.iter().filter(is_ok).count()
}

/// The result of a checker that compares returned values: ids, echoes or the messages of logs.
#[derive(Clone, Debug)]
pub struct ValueReport {
    /// The verdict.
    pub verdict: Verdict<Witness>,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of keys.
    pub keys: usize,
    /// The number of distinct ids or messages that clients received, or of echoes.
    pub values: usize,
}

impl ValueReport {
    pub(crate) fn new(
        verdict: Verdict<Witness>,
        operations: &[Operation],
        keys: usize,
        values: usize,
    ) -> ValueReport {
        ValueReport {
            verdict,
            operations: operations.len(),
            completed_ok: count_ok(operations),
            keys,
            values,
        }
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.property)?;
        if self.key != Value::Null {
            write!(f, "key {}: ", self.key)?;
        }
        write!(f, "{} {}", self.why, began_at(&self.operations))
    }
}

/// Formats the indices at which the operations of a witness began.
pub(crate) fn began_at(operations: &[u64]) -> String {
    let indices: Vec<String> = operations.iter().map(u64::to_string).collect();
    format!("(operations that began at index {})", indices.join(", "))
}

/// The number of values that a sentence lists.
pub(crate) const LISTED_MAX: usize = 8;

/// Formats the first `LISTED_MAX` values, and the number of the others.
pub(crate) fn list_values<'a>(values: impl ExactSizeIterator<Item = &'a Value>) -> String {
    let more = match values.len().saturating_sub(LISTED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let named: Vec<String> = values.take(LISTED_MAX).map(Value::to_string).collect();
    named.join(", ") + &more
}

/// A resource that a checker can run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The time for a search.
    Time,
    /// The memory for a search.
    Memory,
}

/// The reason for an unknown verdict, and the progress until then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The reason in words: the limit that was reached, or the information that is missing.
    pub reason: String,
    /// The resource that ran out, if that is known.
    pub resource: Option<Resource>,
    /// The number of completed operations in the longest prefix that was found valid.
    pub checked: usize,
}

impl Limit {
    /// Returns the limit at which `budget` has stopped a check, before any operation was found
    /// valid.
    pub(crate) fn reached(budget: &Budget<'_>) -> Limit {
        Limit::from_budget(budget, "a limit was met")
    }

    /// Like [`Limit::reached`], for a check that can also give up within its limits. Then the
    /// reason is `otherwise`.
    pub(crate) fn from_budget(budget: &Budget<'_>, otherwise: &str) -> Limit {
        Limit {
            reason: budget.reason().unwrap_or_else(|| otherwise.to_owned()),
            resource: budget.exhausted(),
            checked: 0,
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        match self.checked {
            0 => Ok(()),
            checked => write!(f, "; the first {checked} operations are valid"),
        }
    }
}

#[doc(hidden)] // former names
pub use self::ValueReport as Told;
