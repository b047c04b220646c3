//! Generators of ids, which must never return an id twice.
//!
//! If three operations return 4, 9 and 4, the history is invalid, whether or not they overlap.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `generate` | ignored | the id, of any type |
//!
//! Each key is a generator of its own. Jepsen's checker `unique-ids` and Maelstrom's workload of the
//! same name check this property.

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::{History, HistoryError, Outcome, Value};

use crate::Verdict;
use crate::verdict::{ValueReport, Witness};

/// The operation that returns a new id.
pub const GENERATE: &str = "generate";

/// Checks that no generator returned an id twice.
///
/// # Errors
///
/// If an operation has another name, or returns nothing.
pub fn check(history: &History) -> Result<ValueReport, HistoryError> {
    let operations = history.operations()?;
    let mut given: FxHashMap<(&Value, &Value), u64> = FxHashMap::default();
    let mut keys = FxHashSet::default();
    let mut verdict = Verdict::Valid;

    for operation in &operations {
        let key = operation.key.as_ref().unwrap_or(&Value::Null);
        keys.insert(key);
        let id = match (&*operation.f, &operation.outcome) {
            (GENERATE, Outcome::Ok(id)) if *id != Value::Null => id,
            (GENERATE, Outcome::Fail | Outcome::Info) => continue,
            _ => {
                let expected = format!("`{GENERATE}`, which returns an id");
                return Err(history.malformed(operation.invoked, expected));
            }
        };

        // Keep the first duplicate, but go on to validate and count the rest.
        if let Some(before) = given.insert((key, id), operation.invoked)
            && verdict == Verdict::Valid
        {
            let why = format!("{id} was given out twice");
            let both = [before, operation.invoked].into_iter();
            verdict = Verdict::Invalid(Witness::new("duplicate-id", key, why, both));
        }
    }

    let (keys, ids) = (keys.len(), given.len());
    Ok(ValueReport::new(verdict, &operations, keys, ids))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::total_queue::tests::{read, said};

    #[test]
    fn no_id_is_given_out_twice() {
        let judged = |text: &str| said(&check(&read(text)).unwrap().verdict);
        let two = "generate null ok 1\ngenerate null ok \"1\"\ngenerate null info null\n";
        assert_eq!(judged(two), "valid");
        let again = judged(&format!("{two}generate null ok 1"));
        assert!(
            again.starts_with("duplicate-id: key 1: 1 was given out twice"),
            "{again}"
        );
        assert!(check(&read("generate null ok null")).is_err());
        assert!(check(&read("read null ok 1")).is_err());
    }
}
