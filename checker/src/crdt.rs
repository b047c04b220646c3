//! Eventual consistency of sets and counters (CRDTs): replicas may differ for a while, but must not
//! lose an update.
//!
//! Leaderless stores promise no total order of operations (Shapiro, Preguiça, Baquero and Zawirski
//! 2011). So this checker looks mainly at the *final reads*, after all updates have ended:
//!
//! - **Lost**: a final read misses an update that certainly took effect.
//! - **Undone**: a final read has an element that was added only once, and that a remove found and
//!   removed.
//! - **Unexpected**: any read returns a value that the updates so far cannot have produced.
//!
//! This history of a set is invalid. The first read may be stale, but the final one has lost 2:
//!
//! ```text
//! at 0.0 s    add 1    ok
//! at 0.1 s    add 2    ok
//! at 0.2 s    read     ok []
//! at 2.0 s    read     ok [1]
//! ```
//!
//! The operations are those of [`Set`] and [`Counter`]. A read is final if it begins
//! [`SETTLE_TIME`] after the last update of any key ended. If the history is shorter, or has no
//! times, the last read of each key is final if it follows the last update. If a file marks reads
//! as final, only the marked reads count.
//!
//! An update of unknown outcome may or may not have taken effect, unless a read saw it. An element
//! that is added and removed concurrently may be present or absent. The size of a set is ignored.

mod counter;
mod set;

use std::time::Duration;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::Specification;
use crate::Verdict;
use crate::specification::{Counter, RawCall, Recorded, Set};
use crate::verdict::{Breach, Witness, count_ok};

/// The time that replicas have to converge after the last update.
pub const SETTLE_TIME: Duration = Duration::from_secs(1);

/// A kind of replicated data type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrdtKind {
    /// A set, with adds and removes.
    Set,
    /// A counter, with increments and decrements.
    Counter,
}

impl CrdtKind {
    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            CrdtKind::Set => "converging-set",
            CrdtKind::Counter => "converging-counter",
        }
    }
}

/// The result of a convergence check.
#[derive(Clone, Debug)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict<Witness>,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of final reads.
    pub reads_at_the_end: usize,
    /// The number of keys.
    pub keys: usize,
}

/// An operation, parsed as a call on its data type.
struct ParsedOp<'a, S: Specification> {
    op: &'a Operation,
    call: S::Call,
    /// The response, if the operation has one and certainly took effect.
    returned: Option<S::Return>,
}

/// Checks that the replicas of a set or a counter converge, and lose no update.
///
/// # Errors
///
/// If an operation does not belong to this data type.
pub fn check(history: &History, object: CrdtKind) -> Result<Report, HistoryError> {
    match object {
        CrdtKind::Set => check_as::<Set>(history),
        CrdtKind::Counter => check_as::<Counter>(history),
    }
}

/// A data type whose convergence can be checked.
trait Crdt: Recorded {
    fn is_update(call: &Self::Call) -> bool;

    fn is_read(call: &Self::Call) -> bool;

    /// Finds a violation in the operations on one key.
    fn check_key<'a>(&self, ops: &[ParsedOp<'a, Self>], finals: &FinalReads) -> Option<Breach<'a>>;
}

/// The invocation events of the final reads of one key.
type FinalReads = FxHashSet<u64>;

/// The operations on each key, sorted by key.
type OpsByKey<'a, S> = Vec<(&'a Value, Vec<ParsedOp<'a, S>>)>;

fn check_as<S: Crdt>(history: &History) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let object = S::holding(&history.header.initial)
        .map_err(|expected| history.malformed_header(expected))?;
    let keys = parse_by_key(&object, history, &operations)?;

    let rule = FinalReadRule::new(history, last_update(&keys));
    let mut witness = None;
    let mut reads_at_the_end = 0;
    for (key, ops) in &keys {
        let finals = rule.select(ops);
        reads_at_the_end += finals.len();
        // Keep the first violation, but carry on to count the final reads of all keys.
        witness = witness.or_else(|| Some(object.check_key(ops, &finals)?.into_witness(key)));
    }

    let verdict = match witness {
        Some(witness) => Verdict::Invalid(witness),
        None if reads_at_the_end == 0 => Verdict::unknown(format!(
            "no read came after the replicas had settled: let clients read again {} s after the last \
             update",
            SETTLE_TIME.as_secs()
        )),
        None => Verdict::Valid,
    };
    Ok(Report {
        verdict,
        operations: operations.len(),
        completed_ok: count_ok(&operations),
        reads_at_the_end,
        keys: keys.len(),
    })
}

fn parse_by_key<'a, S: Crdt>(
    object: &S,
    history: &History,
    operations: &'a [Operation],
) -> Result<OpsByKey<'a, S>, HistoryError> {
    let mut keys: FxHashMap<&Value, Vec<ParsedOp<'_, S>>> = FxHashMap::default();
    for op in operations {
        let parsed = ParsedOp::new(object, op)
            .map_err(|expected| history.malformed(op.invoked, expected))?;
        let key = op.key.as_ref().unwrap_or(&Value::Null);
        keys.entry(key).or_default().push(parsed);
    }

    let mut keys = Vec::from_iter(keys);
    keys.sort_unstable_by_key(|(key, _)| *key);
    Ok(keys)
}

impl<'a, S: Crdt> ParsedOp<'a, S> {
    /// Parses an operation. The error describes the expected form.
    fn new(object: &S, op: &'a Operation) -> Result<Self, String> {
        let call = object.call(RawCall {
            process: op.process,
            f: &op.f,
            argument: &op.argument,
        })?;
        let returned = match &op.outcome {
            Outcome::Ok(value) => object.returned(&call, value)?,
            Outcome::Fail | Outcome::Info => None,
        };
        Ok(ParsedOp { op, call, returned })
    }
}

/// Returns the last completion event of an update of any key.
fn last_update<S: Crdt>(keys: &OpsByKey<'_, S>) -> Option<u64> {
    keys.iter()
        .flat_map(|(_, ops)| ops)
        .filter(|parsed| S::is_update(&parsed.call))
        .filter_map(|update| update.op.completed)
        .max()
}

/// The rule that distinguishes the final reads of a history from its other reads.
struct FinalReadRule {
    /// Final reads begin after the event with this index. `None` if no update has completed.
    after: Option<u64>,
    candidates: Candidates,
}

/// The reads that are final if they begin late enough.
enum Candidates {
    All,
    /// Only the last read of each key, because the history is too short to wait for
    /// [`SETTLE_TIME`], or has no times.
    LastOfEachKey,
    /// The invocations of the reads that the file marks as final.
    Marked(FinalReads),
}

impl FinalReadRule {
    fn new(history: &History, last_update: Option<u64>) -> Self {
        let marked = FinalReads::from_iter(history.final_reads());
        let (after, candidates) = if !marked.is_empty() {
            (last_update, Candidates::Marked(marked))
        } else if duration(history) <= SETTLE_TIME {
            (last_update, Candidates::LastOfEachKey)
        } else {
            let unsettled = last_update.map(|update| last_unsettled_event(history, update));
            (unsettled, Candidates::All)
        };
        FinalReadRule { after, candidates }
    }

    /// Selects the final reads among the operations on one key.
    fn select<S: Crdt>(&self, ops: &[ParsedOp<'_, S>]) -> FinalReads {
        let late_reads = ops
            .iter()
            .filter(|parsed| S::is_read(&parsed.call) && parsed.returned.is_some())
            .map(|read| read.op.invoked)
            .filter(|&invoked| Some(invoked) > self.after);

        match &self.candidates {
            Candidates::All => late_reads.collect(),
            Candidates::LastOfEachKey => late_reads.max().into_iter().collect(),
            Candidates::Marked(marked) => late_reads.filter(|read| marked.contains(read)).collect(),
        }
    }
}

/// Returns the time from the first event to the last.
fn duration(history: &History) -> Duration {
    let first = history.events.first().map_or(0, |event| event.time);
    let last = history.events.last().map_or(0, |event| event.time);
    Duration::from_nanos(last.saturating_sub(first))
}

/// Returns the last event within the settle time that follows the event `updated`.
fn last_unsettled_event(history: &History, updated: u64) -> u64 {
    let events = &history.events;
    let update = events.iter().find(|event| event.index == updated);
    let until = update.map_or(0, |event| event.time);
    let until = until.saturating_add(SETTLE_TIME.as_nanos() as u64);
    let within = events.iter().filter(|event| event.time < until);
    within.map(|event| event.index).fold(updated, u64::max)
}

/// Returns true if an operation may have taken effect.
fn may_count(op: &Operation) -> bool {
    op.outcome != Outcome::Fail
}

#[doc(hidden)] // former names
pub use self::{CrdtKind as Object, SETTLE_TIME as SETTLES};

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict on operations of one key. Each is written as
    /// `at f argument type answer`, and happens instantly at `at` milliseconds.
    fn judged(object: CrdtKind, text: &str) -> String {
        let mut lines =
            vec![r#"{"format":"tribunal-history","version":1,"workload":"x"}"#.to_owned()];
        for (process, line) in text.split("; ").enumerate() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let [at, f, argument, kind, answer] = words[..] else {
                panic!("{line}");
            };
            let time = at.parse::<u64>().unwrap() * 1_000_000;
            for (step, kind, value) in [(0, "invoke", argument), (1, kind, answer)] {
                let index = 2 * process + step;
                lines.push(format!(
                    r#"{{"index":{index},"time":{time},"process":{process},"type":"{kind}","f":"{f}","key":1,"value":{value}}}"#
                ));
            }
        }
        let source = lines.join("\n");
        let history = History::read(source.as_bytes(), std::path::Path::new("h")).unwrap();
        match check(&history, object).unwrap().verdict {
            Verdict::Valid => "valid".to_owned(),
            Verdict::Unknown(limit) => limit.reason,
            Verdict::Invalid(witness) => witness.to_string(),
        }
    }

    #[test]
    fn added_elements_must_be_in_final_reads() {
        let set = |text: &str| judged(CrdtKind::Set, text);
        let added = "0 add 1 ok null; 1 add 2 info null; 2 read null ok []; 3 add 3 fail null";
        for (text, expected) in [
            ("4 read null ok [1]", "valid"),
            ("4 read null ok [2,1]", "valid"),
            ("4 contains 1 ok true", "valid"),
            (
                "4 read null ok [2]",
                "lost: key 1: added successfully, but missing from a final read: 1",
            ),
            ("4 contains 1 ok false", "lost: "),
            (
                "4 read null ok [1,3]",
                "unexpected: key 1: a read returned 3",
            ),
            ("4 remove 1 ok null; 5 read null ok []", "valid"),
            (
                "4 remove 1 ok true; 5 read null ok [1]",
                "undone: key 1: 1 was removed",
            ),
            // The remove may have found nothing.
            ("4 remove 1 ok null; 5 read null ok [1]", "valid"),
            (
                "4 add 1 ok null; 5 remove 1 ok true; 6 read null ok [1]",
                "valid",
            ),
            // In a short history, the replicas may not have converged by the earlier read.
            ("4 read null ok []; 5 read null ok [1]", "valid"),
            ("4 read null ok [1,2]; 5 read null ok [1]", "lost: "),
            ("4 remove 1 ok false; 5 read null ok []", "lost: "),
            ("4 remove 1 info null; 5 read null ok []", "valid"),
            (
                "4 remove 1 ok null; 5 add 1 ok null; 6 read null ok []",
                "lost: ",
            ),
            // The first read saw the first add, and does not prove the second.
            (
                "4 read null ok [1]; 5 remove 1 ok null; 6 add 1 info null; 2000 read null ok []",
                "valid",
            ),
            ("4 add 4 ok null", "no read came after"),
            // Replicas have one second to converge.
            (
                "4000 add 4 ok null; 4900 read null ok []",
                "no read came after",
            ),
            ("4000 add 4 ok null; 5000 read null ok [1]", "lost: "),
        ] {
            let told = set(&format!("{added}; {text}"));
            assert!(told.starts_with(expected), "{text}: {told}");
        }
    }

    #[test]
    fn a_loss_is_shown_with_acknowledged_adds_if_any_is_missing() {
        let added = "0 add 1 info null; 1 add 2 info null; 2 read null ok [1,2]; 3 add 3 ok null";
        let acknowledged = "added successfully, but missing from a final read:";
        for (text, expected) in [
            ("2000 read null ok []", format!("{acknowledged} 3")),
            (
                "2000 read null ok [3]; 2001 read null ok [1,2]",
                format!("{acknowledged} 3"),
            ),
            (
                "4 add 2 ok null; 2000 read null ok [3]",
                format!("{acknowledged} 2"),
            ),
            (
                "2000 read null ok [3]",
                "returned by another read, but missing from a final read: 1, 2".to_owned(),
            ),
        ] {
            let told = judged(CrdtKind::Set, &format!("{added}; {text}"));
            assert!(told.contains(&expected), "{text}: {told}");
        }
    }

    #[test]
    fn a_counter_comes_to_its_total() {
        let added =
            "0 add 5 ok null; 1 increment null ok null; 2 add 3 info null; 3 read null ok 0";
        for (text, expected) in [
            ("4 read null ok 6", "valid"),
            ("4 read null ok 9", "valid"),
            (
                "4 read null ok 8",
                "lost: key 1: a final read returned 8, but the updates add up to 6",
            ),
            (
                "4 read null ok 10",
                "unexpected: key 1: a read returned 10, but only 0 to 9 was possible",
            ),
            // No read may return a value that is not a sum of updates.
            (
                "4 read null ok 2; 5 read null ok 6",
                "unexpected: key 1: a read returned 2, but no updates by then add up to that",
            ),
            ("4 read null ok 8; 5 read null ok 6", "valid"),
            ("4 decrement null ok null; 5 read null ok 5", "valid"),
            ("4 decrement null ok null; 5 read null ok 6", "lost: "),
            ("4 add 1 ok null", "no read came after"),
        ] {
            let told = judged(CrdtKind::Counter, &format!("{added}; {text}"));
            assert!(told.starts_with(expected), "{text}: {told}");
        }
    }
}
