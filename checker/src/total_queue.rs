//! Unordered queues: every element is delivered, at least once or exactly once.
//!
//! Many queues promise no order, or keep none under faults. This checker only requires that no
//! message is lost. With [`Delivery::AtLeastOnce`], it is Jepsen's `total-queue`.
//!
//! This history is invalid, because `a` is lost. That `b` overtook it does not matter.
//!
//! ```text
//! enqueue a    ok
//! enqueue b    ok
//! dequeue      ok b
//! dequeue      ok nil
//! ```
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
//! - **Doubled**: an element was dequeued twice, despite [`Delivery::ExactlyOnce`].
//! - **Lost**: an acknowledged element was never dequeued, although the queue was later empty.
//!
//! A `dequeue` of unknown outcome may have removed an element. The verdict is unknown if there are
//! enough of those to explain the missing elements, or if the queue was never found empty.

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::Verdict;
pub use crate::verdict::Witness;
use crate::verdict::{Breach, LISTED_MAX, count_ok, list_values};

/// The operation that adds an element.
pub const ENQUEUE: &str = "enqueue";
/// The operation that removes an element.
pub const DEQUEUE: &str = "dequeue";

/// The operation that removes all remaining elements.
const DRAIN: &str = "drain";

/// A promise about the number of times that an element is delivered, or that a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Repeats are only counted.
    AtLeastOnce,
    /// A repeat is a violation.
    ExactlyOnce,
}

impl Delivery {
    /// Returns the name of the promise on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Delivery::AtLeastOnce => "at-least-once",
            Delivery::ExactlyOnce => "exactly-once",
        }
    }

    /// Returns the promise with this name.
    pub fn named(name: &str) -> Option<Delivery> {
        [Delivery::AtLeastOnce, Delivery::ExactlyOnce]
            .into_iter()
            .find(|it| it.name() == name)
    }
}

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
    /// The number of deliveries after the first one of their element.
    pub repeats: usize,
    /// The number of queues.
    pub keys: usize,
}

/// Checks that no element is lost, invented or delivered twice.
///
/// # Errors
///
/// If an operation is not one that the module describes, or an element is enqueued twice.
pub fn check(history: &History) -> Result<Report, HistoryError> {
    check_delivery(history, Delivery::ExactlyOnce)
}

/// Like [`check`], for either at-least-once or exactly-once delivery.
///
/// # Errors
///
/// The same as for [`check`].
pub fn check_delivery(history: &History, delivery: Delivery) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let mut queues: FxHashMap<&Value, QueueOps<'_>> = FxHashMap::default();
    let mut doubled = None;
    for op in &operations {
        let key = op.key.as_ref().unwrap_or(&Value::Null);
        let queue = queues.entry(key).or_default();
        queue
            .add(op)
            .map_err(|expected| history.malformed(op.invoked, expected))?;
        if delivery == Delivery::ExactlyOnce {
            doubled = doubled.or_else(|| Some(queue.doubled.take()?.into_witness(key)));
        }
    }

    Ok(Report {
        verdict: doubled.map_or_else(|| judge(&queues), Verdict::Invalid),
        operations: operations.len(),
        completed_ok: count_ok(&operations),
        delivered: queues.values().map(|queue| queue.deliveries.len()).sum(),
        repeats: queues.values().map(|queue| queue.repeats).sum(),
        keys: queues.len(),
    })
}

/// Checks the queues once all operations are added. Looks for violations in every queue first, so
/// that an unknown verdict cannot hide one.
fn judge(queues: &FxHashMap<&Value, QueueOps<'_>>) -> Verdict<Witness> {
    let mut queues = Vec::from_iter(queues);
    // Sort, so that the witness does not depend on the order of the hash map.
    queues.sort_unstable_by_key(|(key, _)| *key);

    for (key, queue) in &queues {
        if let Some(breach) = queue.find_unexpected() {
            return Verdict::Invalid(breach.into_witness(key));
        }
    }

    let mut doubt = None;
    for (key, queue) in &queues {
        let undelivered = queue.undelivered();
        if let Some(breach) = queue.find_lost(&undelivered) {
            return Verdict::Invalid(breach.into_witness(key));
        }
        doubt = doubt.or_else(|| queue.describe_doubt(key, &undelivered));
    }
    doubt.map_or(Verdict::Valid, Verdict::unknown)
}

/// The operations on one queue.
#[derive(Default)]
struct QueueOps<'a> {
    enqueues: FxHashMap<&'a Value, &'a Operation>,
    deliveries: FxHashMap<&'a Value, &'a Operation>,
    repeats: usize,
    /// The first element that was delivered twice.
    doubled: Option<Breach<'a>>,
    /// The last operation to begin among those that found or left the queue empty.
    found_empty: Option<&'a Operation>,
    /// The number of dequeues of unknown outcome. Each may have taken one element.
    pending_dequeues: usize,
    /// True if a drain has an unknown outcome. It may have taken all elements.
    has_pending_drain: bool,
}

impl<'a> QueueOps<'a> {
    /// Records an operation. If it is malformed, the error says what was expected.
    fn add(&mut self, op: &'a Operation) -> Result<(), String> {
        match (&*op.f, &op.outcome) {
            (ENQUEUE, _) => {
                if self.enqueues.insert(&op.argument, op).is_some() {
                    return Err("an element that nothing else puts in".to_owned());
                }
            }
            (DEQUEUE | DRAIN, Outcome::Fail) => {}
            (DEQUEUE | DRAIN, Outcome::Ok(Value::Null)) => self.mark_empty(op),
            (DEQUEUE, Outcome::Ok(element)) => self.deliver(element, op),
            (DEQUEUE, Outcome::Info) => self.pending_dequeues += 1,
            (DRAIN, Outcome::Ok(Value::List(elements))) => {
                for element in elements {
                    self.deliver(element, op);
                }
                self.mark_empty(op);
            }
            (DRAIN, Outcome::Info) => self.has_pending_drain = true,
            _ => {
                return Err(format!(
                    "`{ENQUEUE}`, `{DEQUEUE}` or `{DRAIN}`, which returns a list"
                ));
            }
        }
        Ok(())
    }

    /// Records that `op` delivered `element`, and notes a repeat.
    fn deliver(&mut self, element: &'a Value, op: &'a Operation) {
        if let Some(before) = self.deliveries.insert(element, op) {
            self.repeats += 1;
            // Keep the earliest delivery: if any delivery came before the enqueue, that one did.
            if before.completed < op.completed {
                self.deliveries.insert(element, before);
            }

            let why = format!("{element} was delivered twice");
            self.doubled
                .get_or_insert(Breach::new("doubled", why, vec![before, op]));
        }
    }

    /// Records that `op` found or left the queue empty.
    fn mark_empty(&mut self, op: &'a Operation) {
        if self
            .found_empty
            .is_none_or(|other| other.invoked < op.invoked)
        {
            self.found_empty = Some(op);
        }
    }

    /// Finds an unexpected element: one that was delivered before any enqueue can have added it.
    fn find_unexpected(&self) -> Option<Breach<'a>> {
        let mut deliveries = Vec::from_iter(&self.deliveries);
        deliveries.sort_unstable_by_key(|(_, delivery)| delivery.invoked);

        deliveries.into_iter().find_map(|(&element, &delivery)| {
            let (how, ops) = match self.enqueues.get(element).copied() {
                None => (", but never enqueued", vec![delivery]),
                Some(enqueue) if enqueue.outcome == Outcome::Fail => {
                    (", though its enqueue had failed", vec![enqueue, delivery])
                }
                Some(enqueue) if delivery.completed < Some(enqueue.invoked) => {
                    (" before it was enqueued", vec![enqueue, delivery])
                }
                Some(_) => return None,
            };
            let why = format!("{element} was delivered{how}");
            Some(Breach::new("unexpected", why, ops))
        })
    }

    /// The acknowledged enqueues whose elements were never delivered, sorted by invocation.
    fn undelivered(&self) -> Vec<&'a Operation> {
        let mut enqueues: Vec<&Operation> = self
            .enqueues
            .values()
            .copied()
            .filter(|enqueue| matches!(enqueue.outcome, Outcome::Ok(_)))
            .filter(|enqueue| !self.deliveries.contains_key(&enqueue.argument))
            .collect();
        enqueues.sort_unstable_by_key(|enqueue| enqueue.invoked);
        enqueues
    }

    /// Returns true if an operation that began after `enqueue` completed found the queue empty.
    fn was_empty_after(&self, enqueue: &Operation) -> bool {
        self.found_empty
            .is_some_and(|empty| enqueue.completed < Some(empty.invoked))
    }

    /// Finds lost elements: more elements are gone than operations of unknown outcome can have
    /// taken.
    fn find_lost(&self, undelivered: &[&'a Operation]) -> Option<Breach<'a>> {
        let mut gone = undelivered.to_vec();
        gone.retain(|enqueue| self.was_empty_after(enqueue));
        if self.has_pending_drain || gone.len() <= self.pending_dequeues {
            return None;
        }

        let listed = list_values(gone.iter().map(|enqueue| &enqueue.argument));
        let why =
            format!("acknowledged, but not delivered by the time the queue was empty: {listed}");
        let ops = gone.into_iter().take(LISTED_MAX).chain(self.found_empty);
        Some(Breach::new("lost", why, ops.collect()))
    }

    /// Explains why undelivered elements do not count as lost, if there are any.
    fn describe_doubt(&self, key: &Value, undelivered: &[&Operation]) -> Option<String> {
        if undelivered.is_empty() {
            return None;
        }

        let but = if undelivered
            .iter()
            .any(|enqueue| self.was_empty_after(enqueue))
        {
            "; dequeues of unknown outcome may have taken them"
        } else {
            ", but no dequeue found it empty"
        };
        let count = undelivered.len();
        Some(format!(
            "{count} elements of queue {key} were not delivered{but}"
        ))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Parses a history of one key, with one operation per line: `f argument type answer`.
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
    fn an_enqueued_element_is_delivered_exactly_once() {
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
    fn an_element_that_may_have_been_dequeued_is_not_lost() {
        let put = "enqueue 1 ok null\n";
        let open = judged(&format!(
            "{put}dequeue null info null\ndequeue null ok null"
        ));
        assert!(open.contains("may have taken them"), "{open}");
        let full = judged(put);
        assert!(full.contains("no dequeue found it empty"), "{full}");
        assert_eq!(judged("enqueue 1 info 1\ndequeue null ok null"), "valid");
    }

    #[test]
    fn a_repeat_is_counted_and_breaks_only_exactly_once() {
        let history = read("enqueue 1 ok 1\ndequeue null ok 1\ndrain null ok [1]");
        let report = check_delivery(&history, Delivery::AtLeastOnce).unwrap();
        assert_eq!((report.verdict, report.repeats), (Verdict::Valid, 1));
        assert!(matches!(
            check(&history).unwrap().verdict,
            Verdict::Invalid(_)
        ));
    }
}
