//! Extracts the part of a long history that explains its violation. Unpacking the whole history
//! into events would take several times the memory and the time of the check.
//!
//! An excerpt has the faults, the operations that a diagnosis examines, and some *background*: the
//! last operations of each node, and the writes whose values were read. The operations that explain
//! the background may be missing, so it is never reported as wrong.

mod lists;
mod registers;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeSet;

use tribunal_histories::{History, Value};

pub use self::lists::of_transactions;
pub use self::registers::of_registers;

pub struct Excerpt<'a> {
    pub history: Cow<'a, History>,
    /// The part of the history that may be examined. `None` if nothing is left out.
    pub scope: Option<Scope>,
}

impl Excerpt<'_> {
    pub fn whole(history: Cow<'_, History>) -> Excerpt<'_> {
        Excerpt {
            history,
            scope: None,
        }
    }
}

/// The part of an excerpt that a diagnosis may examine.
#[derive(Default)]
pub struct Scope {
    pub(crate) keys: BTreeSet<Value>,
    /// The number of failing or suspect keys for which there was no room.
    pub(crate) other_keys: usize,
    /// The indexes of the events that invoke the background operations on the key of the
    /// counterexample.
    pub(crate) background: BTreeSet<u64>,
    /// The numbers of operations on that key that were left out, before its violation and after it.
    pub missing_before: usize,
    pub missing_after: usize,
}

impl Scope {
    /// Returns a scope with all operations on these keys. `other_keys` more keys are known to fail.
    pub fn of_keys(keys: &[Value], other_keys: usize) -> Scope {
        Scope {
            keys: keys.iter().cloned().collect(),
            other_keys,
            ..Scope::default()
        }
    }

    pub(crate) fn is_key_cut(&self) -> bool {
        self.missing_before + self.missing_after > 0
    }

    /// Returns a remark that the history may have more kinds of anomaly, and on more keys.
    pub(crate) fn remark(&self) -> Option<String> {
        let mut parts = Vec::new();
        if self.other_keys > 0 {
            let all = self.keys.len() + self.other_keys;
            parts.push(format!("{} of {all} suspect keys", self.other_keys));
        }
        if self.is_key_cut() {
            let missing = self.missing_before + self.missing_after;
            parts.push(format!("{missing} operations on the first failing key"));
        }
        if parts.is_empty() {
            return None;
        }

        let left_out = parts.join(" and ");
        Some(format!(
            "The history is long, so the search for kinds of violation left out {left_out}."
        ))
    }
}
