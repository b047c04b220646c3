//! Unordered queues: every element is delivered exactly once.
//!
//! Many queues promise no order, or keep none under faults. This checker only requires that no
//! message is lost or delivered twice (Jepsen's `total-queue`).
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `enqueue` | an element that no other operation enqueues | ignored |
//! | `dequeue` | null | the element, or null if the queue is empty |
//! | `drain` | null | a list of all elements that were left |
//!
//! These anomalies are checked for each key:
//!
//! - **Unexpected**: an element was dequeued that was never enqueued, or before it was.
//! - **Doubled**: an element was dequeued twice.
//! - **Lost**: an acknowledged element was never dequeued, although the queue was later empty.
//!
//! A `dequeue` of unknown outcome may have removed an element. The verdict is unknown if there are
//! enough of those to explain the missing elements, or if the queue was never found empty.

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::Verdict;
pub use crate::verdict::Witness;
use crate::verdict::{LISTED_MAX, list_values};

/// The operation that adds an element.
pub const ENQUEUE: &str = "enqueue";
/// The operation that removes an element.
pub const DEQUEUE: &str = "dequeue";

/// The operation that takes out all there is.
const DRAIN: &str = "drain";

/// The result of a check of unordered queues.
#[derive(Clone, Debug)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict<Witness>,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of delivered elements.
    pub delivered: usize,
    /// The number of queues.
    pub keys: usize,
}

/// What became of the elements of one queue.
#[derive(Default)]
struct QueueOps<'a> {
    put: FxHashMap<&'a Value, &'a Operation>,
    taken: FxHashMap<&'a Value, &'a Operation>,
    /// The latest beginning of a dequeue that found nothing.
    found_empty: Option<&'a Operation>,
    /// Dequeues of unknown outcome.
    open: usize,
}

impl<'a> QueueOps<'a> {
    /// Nothing was left when this operation had ended.
    fn mark_empty(&mut self, operation: &'a Operation) {
        let is_later = |other: &Operation| other.invoked < operation.invoked;
        if self.found_empty.is_none_or(is_later) {
            self.found_empty = Some(operation);
        }
    }
}

/// Checks that no element is lost, invented or delivered twice.
///
/// # Errors
///
/// If an operation is not one that the module describes, or an element is enqueued twice.
pub fn check(history: &History) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let mut queues: FxHashMap<&Value, QueueOps<'_>> = FxHashMap::default();
    let mut found = None;
    for operation in &operations {
        let key = operation.key.as_ref().unwrap_or(&Value::Null);
        let queue = queues.entry(key).or_default();
        let mut take = |element| {
            if let Some(before) = queue.taken.insert(element, operation) {
                let why = format!("{element} was delivered twice");
                found.get_or_insert(witness("doubled", key, why, &[before, operation]));
            }
        };
        match (&*operation.f, &operation.outcome) {
            (ENQUEUE, _) => {
                if queue.put.insert(&operation.argument, operation).is_some() {
                    let expected = "an element that nothing else puts in".to_owned();
                    return Err(history.malformed(operation.invoked, expected));
                }
            }
            (DEQUEUE | DRAIN, Outcome::Fail) => {}
            (DRAIN, Outcome::Ok(Value::List(elements))) => {
                elements.iter().for_each(take);
                queue.mark_empty(operation);
            }
            (DEQUEUE | DRAIN, Outcome::Ok(Value::Null)) => queue.mark_empty(operation),
            (DEQUEUE, Outcome::Info) => queue.open += 1,
            // It may have taken everything with it.
            (DRAIN, Outcome::Info) => queue.open = usize::MAX / 2,
            (DEQUEUE, Outcome::Ok(element)) => take(element),
            _ => {
                let expected =
                    format!("`{ENQUEUE}`, `{DEQUEUE}` or `{DRAIN}`, which answers with a list");
                return Err(history.malformed(operation.invoked, expected));
            }
        }
    }
    let mut keys = Vec::from_iter(&queues);
    keys.sort_unstable_by_key(|(key, _)| *key);
    let unexpected = || keys.iter().find_map(|(key, it)| find_unexpected(key, it));
    let mut unknown = None;
    let mut all = keys.iter();
    let lost = || all.find_map(|(key, queue)| find_lost(key, queue, &mut unknown));
    let verdict = match (found.or_else(unexpected).or_else(lost), unknown) {
        (Some(found), _) => Verdict::Invalid(found),
        (None, Some(reason)) => Verdict::unknown(reason),
        (None, None) => Verdict::Valid,
    };
    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    Ok(Report {
        verdict,
        operations: operations.len(),
        completed_ok: operations.iter().filter(is_ok).count(),
        delivered: queues.values().map(|queue| queue.taken.len()).sum(),
        keys: queues.len(),
    })
}

fn witness(property: &'static str, key: &Value, why: String, ops: &[&Operation]) -> Witness {
    Witness::new(property, key, why, ops.iter().map(|op| op.invoked))
}

/// An element that came out and was not in.
fn find_unexpected(key: &Value, queue: &QueueOps<'_>) -> Option<Witness> {
    let mut taken: Vec<(&&Value, &&Operation)> = queue.taken.iter().collect();
    taken.sort_unstable_by_key(|(_, op)| op.invoked);
    taken.into_iter().find_map(|(element, out)| {
        let (how, ops) = match queue.put.get(*element) {
            None => (", but never enqueued", vec![*out]),
            Some(put) if put.outcome == Outcome::Fail => {
                (", though its enqueue had failed", vec![*put, *out])
            }
            Some(put) if out.completed < Some(put.invoked) => {
                (" before it was enqueued", vec![*put, *out])
            }
            Some(_) => return None,
        };
        let why = format!("{element} was delivered{how}");
        Some(witness("unexpected", key, why, &ops))
    })
}

/// Elements that were acknowledged and are gone; or why that is not known.
fn find_lost(key: &Value, queue: &QueueOps<'_>, unknown: &mut Option<String>) -> Option<Witness> {
    let is_left = |(element, put): &(&&Value, &&Operation)| {
        matches!(put.outcome, Outcome::Ok(_)) && !queue.taken.contains_key(**element)
    };
    let mut left: Vec<(&&Value, &&Operation)> = queue.put.iter().filter(is_left).collect();
    left.sort_unstable_by_key(|(_, put)| put.invoked);
    let empty = queue.found_empty;
    let is_gone = |put: &Operation| empty.is_some_and(|it| put.completed < Some(it.invoked));
    let gone: Vec<&(&&Value, &&Operation)> = left.iter().filter(|(_, put)| is_gone(put)).collect();
    if gone.len() > queue.open {
        let listed = list_values(gone.iter().map(|(element, _)| **element));
        let why =
            format!("acknowledged, but not delivered by the time the queue was empty: {listed}");
        let mut ops: Vec<&Operation> = gone.iter().take(LISTED_MAX).map(|(_, put)| **put).collect();
        ops.extend(queue.found_empty);
        return Some(witness("lost", key, why, &ops));
    }
    if !left.is_empty() {
        let but = match gone.len() {
            0 => ", but no dequeue found it empty",
            _ => "; dequeues of unknown outcome may have taken them",
        };
        let count = left.len();
        unknown.get_or_insert(format!(
            "{count} elements of queue {key} were not delivered{but}"
        ));
    }
    None
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A history of one key, an operation a line: `f argument type answer`.
    pub(crate) fn read(text: &str) -> History {
        let mut lines =
            vec![r#"{"format":"tribunal-history","version":1,"workload":"x"}"#.to_owned()];
        for (at, line) in text
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty())
            .enumerate()
        {
            let words: Vec<&str> = line.split_whitespace().collect();
            let [f, argument, kind, answer] = words[..] else {
                panic!("{line}");
            };
            for (step, kind, value) in [(0, "invoke", argument), (1, kind, answer)] {
                let index = 2 * at + step;
                lines.push(format!(
                    r#"{{"index":{index},"time":{index},"process":{at},"type":"{kind}","f":"{f}","key":1,"value":{value}}}"#
                ));
            }
        }
        History::read(lines.join("\n").as_bytes(), std::path::Path::new("h")).unwrap()
    }

    pub(crate) fn said(verdict: &Verdict<Witness>) -> String {
        match verdict {
            Verdict::Valid => "valid".to_owned(),
            Verdict::Unknown(limit) => limit.reason.clone(),
            Verdict::Invalid(witness) => witness.to_string(),
        }
    }

    fn judged(text: &str) -> String {
        said(&check(&read(text)).unwrap().verdict)
    }

    #[test]
    fn what_is_put_in_comes_out_once() {
        let both = "enqueue 1 ok null\nenqueue 2 ok null\n";
        let taken = "dequeue null ok 2\ndequeue null ok 1\n";
        assert_eq!(
            judged(&format!("{both}{taken}dequeue null ok null")),
            "valid"
        );
        let twice = judged(&format!("{both}{taken}dequeue null ok 2"));
        assert!(
            twice.starts_with("doubled: key 1: 2 was delivered twice"),
            "{twice}"
        );
        let lost = judged(&format!("{both}dequeue null ok 2\ndequeue null ok null"));
        assert!(
            lost.starts_with("lost: ") && lost.contains("empty: 1 ("),
            "{lost}"
        );
        let stranger = judged("enqueue 1 fail 1\ndequeue null ok 1");
        assert!(stranger.starts_with("unexpected: "), "{stranger}");
        assert!(judged("dequeue null ok 1").contains("never enqueued"));
    }

    #[test]
    fn what_may_have_been_taken_is_not_lost() {
        let put = "enqueue 1 ok null\n";
        let open = judged(&format!(
            "{put}dequeue null info null\ndequeue null ok null"
        ));
        assert!(open.contains("may have taken them"), "{open}");
        let full = judged(put);
        assert!(full.contains("no dequeue found it empty"), "{full}");
        assert_eq!(judged("enqueue 1 info 1\ndequeue null ok null"), "valid");
    }
}
