//! Eventual consistency of sets and counters (CRDTs): replicas may differ for a while, but must not
//! lose an update.
//!
//! Leaderless stores promise no total order of operations (Shapiro, Preguiça, Baquero and Zawirski
//! 2011). So this checker looks mainly at the *final reads*, after all updates have ended:
//!
//! - **Lost**: a final read misses an update that certainly took effect.
//! - **Undone**: a final read has an element that was added once, and that a remove found there.
//! - **Unexpected**: any read returns a value that the updates so far cannot have produced.
//!
//! The operations are those of [`Set`] and [`Counter`]. A read is final if it begins
//! [`SETTLE_TIME`] after the last update of any key ended. If the history is shorter, or has no
//! times, the last read of each key is final if it follows the last update. If a file marks reads
//! as final, only those are.
//!
//! An update of unknown outcome may or may not have taken effect, unless a read saw it. An element
//! that is added and removed concurrently may be present or absent. The size of a set is ignored.

use std::collections::BTreeSet;
use std::time::Duration;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::{Event, History, HistoryError, Operation, Outcome, Value};

use crate::Specification;
use crate::Verdict;
use crate::specification::counter::{CounterCall, CounterReturn};
use crate::specification::elements::{ElementsCall, ElementsReturn};
use crate::specification::{Counter, RawCall, Recorded, Set};
use crate::verdict::{LISTED_MAX, Witness, list_values};

/// The time that replicas have to converge after the last update.
pub const SETTLE_TIME: Duration = Duration::from_secs(1);

/// So many runs of sums are told apart.
const RUNS_MAX: usize = 1 << 10;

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

/// An operation with what it asked, and what it was told if it took effect for certain.
type ParsedOp<'a, S> = (
    &'a Operation,
    <S as Specification>::Call,
    Option<<S as Specification>::Return>,
);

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

/// An object that can converge.
trait Crdt: Recorded {
    fn is_update(call: &Self::Call) -> bool;

    fn is_read(call: &Self::Call) -> bool;

    /// What is wrong with the operations on one key: a property, a sentence, and who shows it.
    /// `finals` has the invocations of the reads that must be complete.
    fn check_key<'a>(&self, ops: &[ParsedOp<'a, Self>], finals: &FinalReads) -> Option<Breach<'a>>;
}

type Breach<'a> = (&'static str, String, Vec<&'a Operation>);

/// When the reads began that came after the replicas had settled.
type FinalReads = FxHashSet<u64>;

fn check_as<S: Crdt>(history: &History) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let object = S::holding(&history.header.initial)
        .map_err(|expected| history.malformed_header(expected))?;
    let mut keys: FxHashMap<&Value, Vec<ParsedOp<'_, S>>> = FxHashMap::default();
    let mut last_update = None;
    for operation in &operations {
        let malformed = |expected| history.malformed(operation.invoked, expected);
        let asked = RawCall {
            process: operation.process,
            f: &operation.f,
            argument: &operation.argument,
        };
        let call = object.call(asked).map_err(malformed)?;
        let returned = match &operation.outcome {
            Outcome::Ok(value) => object.returned(&call, value).map_err(malformed)?,
            Outcome::Fail | Outcome::Info => None,
        };
        if S::is_update(&call) {
            last_update = last_update.max(operation.completed);
        }
        let key = operation.key.as_ref().unwrap_or(&Value::Null);
        let ops = keys.entry(key).or_default();
        ops.push((operation, call, returned));
    }
    let is_answered =
        |(_, call, returned): &&ParsedOp<'_, S>| S::is_read(call) && returned.is_some();
    let time = |event: Option<&Event>| event.map_or(0, |event| event.time);
    let duration = time(history.events.last()).saturating_sub(time(history.events.first()));
    let is_short = Duration::from_nanos(duration) <= SETTLE_TIME;
    let settled = match last_update {
        Some(updated) if !is_short => Some(last_unsettled_event(history, updated)),
        other => other,
    };
    let marked = history.final_reads();
    let mut sorted = Vec::new();
    for (key, ops) in &keys {
        let reads = ops.iter().filter(is_answered).map(|(op, ..)| op.invoked);
        let last = reads.clone().max().filter(|_| is_short);
        let ends = last.and_then(|last| last.checked_sub(1)).max(settled);
        let is_final = |read: &u64| match marked.is_empty() {
            true => Some(*read) > ends,
            false => marked.contains(read) && Some(*read) > last_update,
        };
        sorted.push((*key, ops, reads.filter(is_final).collect::<FinalReads>()));
    }
    sorted.sort_unstable_by_key(|(key, ..)| *key);
    let wrong = sorted.iter().find_map(|(key, ops, finals)| {
        let (property, why, acts) = object.check_key(ops, finals)?;
        let acts = acts.into_iter().take(LISTED_MAX).map(|op| op.invoked);
        Some(Witness::new(property, key, why, acts))
    });
    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    let reads_at_the_end = sorted.iter().map(|(.., finals)| finals.len()).sum();
    let verdict = match wrong {
        Some(wrong) => Verdict::Invalid(wrong),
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
        completed_ok: operations.iter().filter(is_ok).count(),
        reads_at_the_end,
        keys: keys.len(),
    })
}

/// The last event before replicas had time to settle after an update.
fn last_unsettled_event(history: &History, updated: u64) -> u64 {
    let events = &history.events;
    let update = events.iter().find(|event| event.index == updated);
    let until = update.map_or(0, |event| event.time);
    let until = until.saturating_add(SETTLE_TIME.as_nanos() as u64);
    let within = events.iter().filter(|event| event.time < until);
    within.map(|event| event.index).fold(updated, u64::max)
}

/// Whether an operation may have taken effect.
fn may_count(op: &Operation) -> bool {
    op.outcome != Outcome::Fail
}

/// Whether it was over before another began.
fn is_before(one: &Operation, other: &Operation) -> bool {
    one.outcome != Outcome::Info && one.completed.is_some_and(|end| end < other.invoked)
}

/// Who added an element, and who took it out.
#[derive(Default)]
struct ElementOps<'a> {
    added: Vec<&'a Operation>,
    removed: Vec<&'a Operation>,
    /// One that found it there.
    taken: Option<&'a Operation>,
    was_seen: bool,
}

/// The elements that a read found.
fn elements_read<'a>(call: &'a ElementsCall, returned: Option<&'a ElementsReturn>) -> &'a [Value] {
    match (call, returned) {
        (ElementsCall::Read, Some(ElementsReturn::All(all))) => all,
        (ElementsCall::Contains(it), Some(ElementsReturn::Whether(true))) => {
            std::slice::from_ref(it)
        }
        _ => &[],
    }
}

impl Crdt for Set {
    fn is_update(call: &ElementsCall) -> bool {
        matches!(call, ElementsCall::Add(_) | ElementsCall::Remove(_))
    }

    fn is_read(call: &ElementsCall) -> bool {
        matches!(call, ElementsCall::Read | ElementsCall::Contains(_))
    }

    fn check_key<'a>(&self, ops: &[ParsedOp<'a, Self>], finals: &FinalReads) -> Option<Breach<'a>> {
        let mut elements: FxHashMap<&Value, ElementOps<'a>> = FxHashMap::default();
        for (op, call, returned) in ops.iter().filter(|(op, ..)| may_count(op)) {
            match call {
                ElementsCall::Add(it) => elements.entry(it).or_default().added.push(op),
                // Who found nothing took nothing out.
                ElementsCall::Remove(it) if *returned != Some(ElementsReturn::Whether(false)) => {
                    let element = elements.entry(it).or_default();
                    element.removed.push(op);
                    let found = *returned == Some(ElementsReturn::Whether(true));
                    element.taken = element.taken.or(found.then_some(op));
                }
                _ => {}
            }
        }
        for (_, call, returned) in ops {
            for it in elements_read(call, returned.as_ref()) {
                if let Some(element) = elements.get_mut(it) {
                    element.was_seen = true;
                }
            }
        }
        let initial: FxHashSet<Value> = self.initial().into_iter().collect();
        for element in &initial {
            elements.entry(element).or_default();
        }
        let none = ElementOps::default();
        let is_strange = |element: &Value, read: &Operation| {
            let added = &elements.get(element).unwrap_or(&none).added;
            let by_then = |add: &&Operation| Some(add.invoked) < read.completed;
            !initial.contains(element) && !added.iter().any(by_then)
        };
        // What must be there in the end, and what must not.
        let mut kept: FxHashMap<&Value, Option<&Operation>> = FxHashMap::default();
        let mut gone = FxHashMap::default();
        for (&element, it) in &elements {
            let is_certain = |op: &&&Operation| it.was_seen || matches!(op.outcome, Outcome::Ok(_));
            let stays = |add: &&&Operation| it.removed.iter().all(|remove| is_before(remove, add));
            let times_added = it.added.len() + usize::from(initial.contains(element));
            if let Some(add) = it.added.iter().filter(is_certain).find(stays) {
                kept.insert(element, Some(*add));
            } else if it.removed.is_empty() && initial.contains(element) {
                kept.insert(element, None);
            } else if let Some(remove) = it.taken.filter(|_| times_added == 1) {
                // Of several adds it may have seen one.
                gone.insert(element, remove);
            }
        }
        for (read, call, returned) in ops {
            let asked = match call {
                ElementsCall::Contains(it) => Some(it),
                ElementsCall::Read => None,
                _ => continue,
            };
            if returned.is_none() {
                continue;
            }
            let seen = elements_read(call, returned.as_ref());
            if let Some(strange) = seen.iter().find(|element| is_strange(element, read)) {
                let why = match elements.get(strange).is_some_and(|it| !it.added.is_empty()) {
                    true => format!("a read returned {strange} before it was added"),
                    false => format!("a read returned {strange}, which was never added"),
                };
                return Some(("unexpected", why, vec![read]));
            }
            if !finals.contains(&read.invoked) {
                continue;
            }
            let mut undone = seen.iter().filter_map(|it| gone.get_key_value(it));
            if let Some((element, &remove)) = undone.next() {
                let why = format!("{element} was removed, but is in a final read");
                return Some(("undone", why, vec![remove, read]));
            }
            let there: FxHashSet<&Value> = seen.iter().collect();
            let mut lost = match asked {
                Some(asked) => Vec::from_iter(kept.get_key_value(asked)),
                None => Vec::from_iter(&kept),
            };
            lost.retain(|(element, _)| !there.contains(*element));
            if !lost.is_empty() {
                lost.sort_unstable_by_key(|(element, add)| (add.map(|add| add.invoked), *element));
                let lacks = |(op, call, returned): &&ParsedOp<'a, Self>| {
                    let seen = elements_read(call, returned.as_ref());
                    finals.contains(&op.invoked)
                        && *call == ElementsCall::Read
                        && !seen.contains(lost[0].0)
                };
                let lacking = ops.iter().filter(lacks);
                let nodes = BTreeSet::from_iter(lacking.filter_map(|it| it.0.node.as_deref()));
                let place = match Vec::from_iter(nodes).join(", ") {
                    nodes if nodes.is_empty() => String::new(),
                    nodes => format!("; {} is missing at {nodes}", lost[0].0),
                };
                let listed = list_values(lost.iter().map(|(element, _)| **element));
                let why =
                    format!("added successfully, but missing from a final read: {listed}{place}");
                let adds = lost.iter().filter_map(|it| *it.1).take(LISTED_MAX - 1);
                return Some(("lost", why, std::iter::once(*read).chain(adds).collect()));
            }
        }
        None
    }
}

impl Crdt for Counter {
    fn is_update(call: &CounterCall) -> bool {
        !Self::is_read(call)
    }

    fn is_read(call: &CounterCall) -> bool {
        *call == CounterCall::Read
    }

    fn check_key<'a>(&self, ops: &[ParsedOp<'a, Self>], finals: &FinalReads) -> Option<Breach<'a>> {
        let initial = self.initial();
        let counted = ops.iter().filter(|(op, ..)| may_count(op));
        let updates = counted.filter(|(_, call, _)| Self::is_update(call));
        let begin = |(op, call, _): &ParsedOp<'a, Self>| (op.invoked, call.delta());
        let mut begun: Vec<(u64, i128)> = updates.clone().map(begin).collect();
        begun.sort_unstable();
        let step = begun.iter().fold(0, |step, it| gcd(step, it.1));
        let as_read = |(read, call, returned): &ParsedOp<'a, Self>| match (call, returned) {
            (CounterCall::Read, Some(CounterReturn::Value(value))) => Some((*read, *value)),
            _ => None,
        };
        let mut reads: Vec<(&Operation, i128)> = ops.iter().filter_map(as_read).collect();
        reads.sort_unstable_by_key(|(read, _)| read.completed);
        let mut begun = begun.into_iter().peekable();
        let mut possible = SubsetSums::new(initial, step);
        for &(read, value) in &reads {
            while let Some((_, delta)) = begun.next_if(|&(begin, _)| Some(begin) < read.completed) {
                possible.add(delta);
            }
            if !possible.contains(value) {
                let (least, most) = possible.bounds();
                let but = match (least..=most).contains(&value) {
                    true => "no updates by then add up to that".to_owned(),
                    false => format!("only {least} to {most} was possible by then"),
                };
                let why = format!("a read returned {value}, but {but}");
                return Some(("unexpected", why, vec![read]));
            }
        }
        let is_certain = |op: &Operation| matches!(op.outcome, Outcome::Ok(_));
        let certain = updates.clone().filter(|(op, ..)| is_certain(op));
        let total = initial + certain.map(|(_, call, _)| call.delta()).sum::<i128>();
        let mut sums = SubsetSums::new(total, step);
        let open = updates.filter(|(op, ..)| !is_certain(op));
        let open: Vec<i128> = open.map(|(_, call, _)| call.delta()).collect();
        open.iter().for_each(|delta| sums.add(*delta));
        for (read, value) in reads {
            if finals.contains(&read.invoked) && !sums.contains(value) {
                let unknown = match open.len() {
                    0 => String::new(),
                    count => format!("; {count} updates of unknown outcome do not explain it"),
                };
                let why = format!(
                    "a final read returned {value}, but the updates add up to {total}{unknown}"
                );
                return Some(("lost", why, vec![read]));
            }
        }
        None
    }
}

/// What numbers can add up to, some of them or all: runs of equal steps, in order.
struct SubsetSums {
    runs: Vec<(i128, i128)>,
    step: i128,
}

impl SubsetSums {
    /// The first sum; all numbers that are added are multiples of `step`.
    fn new(first: i128, step: i128) -> Self {
        let runs = vec![(first, first)];
        SubsetSums { runs, step }
    }

    /// Adds another number or not. Where there are too many runs, everything between the least
    /// and the most is taken to be possible.
    fn add(&mut self, more: i128) {
        let runs = self.runs.iter().copied();
        let shifted = runs.clone().map(|run| (run.0 + more, run.1 + more));
        let mut all: Vec<(i128, i128)> = runs.chain(shifted).collect();
        all.sort();
        self.runs.clear();
        for (first, last) in all {
            match self.runs.last_mut() {
                Some(run) if first <= run.1 + self.step => run.1 = run.1.max(last),
                _ => self.runs.push((first, last)),
            }
        }
        if self.runs.len() > RUNS_MAX {
            self.runs = vec![self.bounds()];
        }
    }

    fn bounds(&self) -> (i128, i128) {
        (self.runs[0].0, self.runs[self.runs.len() - 1].1)
    }

    fn contains(&self, sum: i128) -> bool {
        let after = self.runs.partition_point(|(first, _)| *first <= sum);
        let run = after.checked_sub(1).map(|place| self.runs[place]);
        run.is_some_and(|(first, last)| sum <= last && (sum - first) % self.step.max(1) == 0)
    }
}

fn gcd(one: i128, other: i128) -> i128 {
    match other {
        0 => one.abs(),
        _ => gcd(other, one % other),
    }
}

#[doc(hidden)] // former names
pub use self::{CrdtKind as Object, SETTLE_TIME as SETTLES};

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on operations of one key: `at f argument type answer`, each at once, at a time
    /// in milliseconds.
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
    fn what_was_added_is_there_in_the_end() {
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
            // It may have found nothing there.
            ("4 remove 1 ok null; 5 read null ok [1]", "valid"),
            (
                "4 add 1 ok null; 5 remove 1 ok true; 6 read null ok [1]",
                "valid",
            ),
            // A short one may be one of replicas that did not agree yet.
            ("4 read null ok []; 5 read null ok [1]", "valid"),
            ("4 read null ok [1,2]; 5 read null ok [1]", "lost: "),
            ("4 remove 1 ok false; 5 read null ok []", "lost: "),
            ("4 remove 1 info null; 5 read null ok []", "valid"),
            (
                "4 remove 1 ok null; 5 add 1 ok null; 6 read null ok []",
                "lost: ",
            ),
            ("4 add 4 ok null", "no read came after"),
            // Replicas have a second.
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
            // Nobody can have seen what no updates add up to.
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
