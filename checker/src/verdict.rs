//! What a checker concludes.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use tribunal_histories::{Operation, Outcome, Value, escape};

use crate::linearizability::budget::Budget;

/// What a checker concluded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<W> {
    /// Every property the checker tests holds of this history.
    Valid,
    /// The checker stopped before it knew.
    Unknown(Limit),
    /// The history breaks a property, and here is the proof.
    Invalid(W),
}

impl<W> Verdict<W> {
    /// Nothing is known, and more time or memory would not help.
    pub(crate) fn unknown(reason: impl Into<String>) -> Self {
        Verdict::Unknown(Limit {
            reason: reason.into(),
            resource: None,
            checked: 0,
        })
    }
}

/// What was concluded in the end, of one history or of many.
///
/// Ordered so that the greater outweighs: one invalid run among many unknown
/// ones is a finding.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Conclusion {
    /// Nothing was broken; also said by commands that judge nothing.
    Valid,
    /// A limit was met before the truth was known.
    #[default]
    Unknown,
    /// Something was broken, with a witness.
    Invalid,
}

impl Conclusion {
    /// The word for it.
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

/// The one of this name, or else the names that there are.
pub(crate) fn parse_name<T: Copy + fmt::Display>(all: &[T], name: &str) -> Result<T, String> {
    let found = all.iter().find(|it| it.to_string() == name);
    found.copied().ok_or_else(|| {
        let names: Vec<String> = all.iter().map(T::to_string).collect();
        format!("expected one of {}", names.join(", "))
    })
}

/// A value in few characters.
pub fn brief(value: &Value) -> String {
    let text = match value {
        Value::Null => "nil".to_owned(),
        other => escape::brief(other),
    };
    // Of a long list, the first element that is left may have lost its beginning.
    match (value, text.split_once(',')) {
        (Value::List(_), Some((first, rest))) if first.starts_with("..") => format!("[…,{rest}"),
        _ => text,
    }
}

/// Operations that cannot all be right.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The broken property, such as `lost`.
    pub property: &'static str,
    /// Of which object, where that matters and it has a name.
    pub key: Value,
    /// What contradicts it, in a sentence.
    pub why: String,
    /// The operations, by the indices of the events that began them.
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

/// What a checker says that holds operations against each other.
#[derive(Clone, Debug)]
pub struct ValueReport {
    /// The verdict.
    pub verdict: Verdict<Witness>,
    /// Operations of clients.
    pub operations: usize,
    /// How many of them took effect for certain.
    pub completed_ok: usize,
    /// Keys.
    pub keys: usize,
    /// Different ids or messages that clients got.
    pub values: usize,
}

impl ValueReport {
    pub(crate) fn new(
        verdict: Verdict<Witness>,
        operations: &[Operation],
        keys: usize,
        values: usize,
    ) -> ValueReport {
        let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
        ValueReport {
            verdict,
            operations: operations.len(),
            completed_ok: operations.iter().filter(is_ok).count(),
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

/// The operations of a witness, by the events that began them.
pub(crate) fn began_at(operations: &[u64]) -> String {
    let indices: Vec<String> = operations.iter().map(u64::to_string).collect();
    format!("(operations that began at index {})", indices.join(", "))
}

pub(crate) const LISTED_MAX: usize = 8;

/// The first of some values, and how many more there are.
pub(crate) fn list_values<'a>(values: impl ExactSizeIterator<Item = &'a Value>) -> String {
    let more = match values.len().saturating_sub(LISTED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let named: Vec<String> = values.take(LISTED_MAX).map(Value::to_string).collect();
    named.join(", ") + &more
}

/// What a checker may run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Time to search.
    Time,
    /// Memory to search in.
    Memory,
}

/// Which limit stopped a checker, and what it had established by then.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    /// Why nothing is known: what ran out, with the amount, or what is missing.
    pub reason: String,
    /// What ran out, if that is known.
    pub resource: Option<Resource>,
    /// How many operations, counted by completion, the largest prefix held
    /// that was checked and found valid.
    pub checked: usize,
}

impl Limit {
    /// What was met before anything was established; `otherwise` is the reason if nothing was.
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
