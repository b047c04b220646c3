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

impl<'a> ElementOps<'a> {
    /// The first add that certainly took effect, and began after all removes had ended.
    fn lasting_add(&self) -> Option<&'a Operation> {
        self.added.iter().copied().find(|add| {
            let is_certain = self.was_seen || matches!(add.outcome, Outcome::Ok(_));
            is_certain && self.removed.iter().all(|remove| is_before(remove, add))
        })
    }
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
        let initial: FxHashSet<Value> = self.initial().into_iter().collect();
        let set = SetHistory::new(&initial, ops, finals);

        ops.iter().filter_map(SetRead::parse).find_map(|read| {
            set.find_unexpected(&read)
                .or_else(|| set.find_undone(&read))
                .or_else(|| set.find_lost(&read))
        })
    }
}

/// A read of a set that was answered.
struct SetRead<'a, 'v> {
    op: &'a Operation,
    /// The element of a `contains`; `None` for a read of the whole set.
    asked: Option<&'v Value>,
    seen: &'v [Value],
}

impl<'a, 'v> SetRead<'a, 'v> {
    fn parse((op, call, returned): &'v ParsedOp<'a, Set>) -> Option<Self> {
        let asked = match call {
            ElementsCall::Contains(element) => Some(element),
            ElementsCall::Read => None,
            _ => return None,
        };
        let seen = elements_read(call, Some(returned.as_ref()?));
        Some(SetRead { op, asked, seen })
    }
}

/// The operations on one set, and the elements that they leave in it.
struct SetHistory<'a, 'v> {
    initial: &'v FxHashSet<Value>,
    ops: &'v [ParsedOp<'a, Set>],
    finals: &'v FinalReads,
    elements: FxHashMap<&'v Value, ElementOps<'a>>,
    /// The elements that a final read must have, each with its add, unless it is an initial one.
    kept: FxHashMap<&'v Value, Option<&'a Operation>>,
    /// The elements that a final read must not have, each with its remove.
    gone: FxHashMap<&'v Value, &'a Operation>,
}

impl<'a, 'v> SetHistory<'a, 'v> {
    fn new(
        initial: &'v FxHashSet<Value>,
        ops: &'v [ParsedOp<'a, Set>],
        finals: &'v FinalReads,
    ) -> Self {
        let mut elements = index_elements(ops);
        for element in initial {
            elements.entry(element).or_default();
        }

        let mut kept = FxHashMap::default();
        let mut gone = FxHashMap::default();
        for (&element, updates) in &elements {
            let is_initial = initial.contains(element);
            let times_added = updates.added.len() + usize::from(is_initial);
            if let Some(add) = updates.lasting_add() {
                kept.insert(element, Some(add));
            } else if updates.removed.is_empty() && is_initial {
                kept.insert(element, None);
            } else if let Some(remove) = updates.taken
                && times_added == 1
            {
                // After several adds, the remove may have seen only one of them.
                gone.insert(element, remove);
            }
        }

        SetHistory {
            initial,
            ops,
            finals,
            elements,
            kept,
            gone,
        }
    }

    /// Unexpected: a read returns an element that no add had begun to add when the read ended.
    fn find_unexpected(&self, read: &SetRead<'a, '_>) -> Option<Breach<'a>> {
        let is_in_time = |add: &&Operation| Some(add.invoked) < read.op.completed;
        let element = read.seen.iter().find(|element| {
            !self.initial.contains(*element) && !self.adds_of(element).iter().any(is_in_time)
        })?;

        let why = if self.adds_of(element).is_empty() {
            format!("a read returned {element}, which was never added")
        } else {
            format!("a read returned {element} before it was added")
        };
        Some(("unexpected", why, vec![read.op]))
    }

    /// Undone: a final read returns an element that was certainly removed.
    fn find_undone(&self, read: &SetRead<'a, '_>) -> Option<Breach<'a>> {
        if !self.finals.contains(&read.op.invoked) {
            return None;
        }

        let mut seen = read.seen.iter();
        let (element, &remove) = seen.find_map(|element| self.gone.get_key_value(element))?;
        let why = format!("{element} was removed, but is in a final read");
        Some(("undone", why, vec![remove, read.op]))
    }

    /// Lost: a final read misses an element that was certainly added, and not removed since.
    fn find_lost(&self, read: &SetRead<'a, '_>) -> Option<Breach<'a>> {
        if !self.finals.contains(&read.op.invoked) {
            return None;
        }

        let seen: FxHashSet<&Value> = read.seen.iter().collect();
        let mut lost = match read.asked {
            Some(asked) => Vec::from_iter(self.kept.get_key_value(asked)),
            None => Vec::from_iter(&self.kept),
        };
        lost.retain(|(element, _)| !seen.contains(*element));
        lost.sort_unstable_by_key(|(element, add)| (add.map(|add| add.invoked), *element));
        let (first, _) = lost.first()?;

        let listed = list_values(lost.iter().map(|(element, _)| **element));
        let mut why = format!("added successfully, but missing from a final read: {listed}");
        let nodes = self.nodes_without(first).join(", ");
        if !nodes.is_empty() {
            why += &format!("; {first} is missing at {nodes}");
        }

        let adds = lost
            .iter()
            .filter_map(|(_, add)| **add)
            .take(LISTED_MAX - 1);
        Some(("lost", why, std::iter::once(read.op).chain(adds).collect()))
    }

    fn adds_of(&self, element: &Value) -> &[&'a Operation] {
        self.elements
            .get(element)
            .map_or(&[], |updates| &updates.added)
    }

    /// The nodes at which a final read of the whole set misses an element, sorted by name.
    fn nodes_without(&self, element: &Value) -> Vec<&'a str> {
        let mut nodes = BTreeSet::new();
        for read in self.ops.iter().filter_map(SetRead::parse) {
            let is_final = self.finals.contains(&read.op.invoked);
            if is_final && read.asked.is_none() && !read.seen.contains(element) {
                nodes.extend(read.op.node.as_deref());
            }
        }
        Vec::from_iter(nodes)
    }
}

/// The updates of each element that may have taken effect, and whether a read saw the element.
fn index_elements<'a, 'v>(ops: &'v [ParsedOp<'a, Set>]) -> FxHashMap<&'v Value, ElementOps<'a>> {
    let mut elements: FxHashMap<&Value, ElementOps<'a>> = FxHashMap::default();
    for (op, call, returned) in ops.iter().filter(|(op, ..)| may_count(op)) {
        match call {
            ElementsCall::Add(element) => elements.entry(element).or_default().added.push(op),
            // A remove that found nothing removed nothing.
            ElementsCall::Remove(element) if *returned != Some(ElementsReturn::Whether(false)) => {
                let updates = elements.entry(element).or_default();
                updates.removed.push(op);
                if *returned == Some(ElementsReturn::Whether(true)) {
                    updates.taken.get_or_insert(op);
                }
            }
            _ => {}
        }
    }

    for (_, call, returned) in ops {
        for element in elements_read(call, returned.as_ref()) {
            if let Some(updates) = elements.get_mut(element) {
                updates.was_seen = true;
            }
        }
    }
    elements
}

impl Crdt for Counter {
    fn is_update(call: &CounterCall) -> bool {
        !Self::is_read(call)
    }

    fn is_read(call: &CounterCall) -> bool {
        *call == CounterCall::Read
    }

    fn check_key<'a>(&self, ops: &[ParsedOp<'a, Self>], finals: &FinalReads) -> Option<Breach<'a>> {
        let updates = CounterUpdates::new(self.initial(), ops);
        let reads = counter_reads(ops);

        updates
            .find_unexpected(&reads)
            .or_else(|| updates.find_lost(&reads, finals))
    }
}

/// A read of a counter, with the value that it returned.
type CounterRead<'a> = (&'a Operation, i128);

/// The reads that were answered, in the order of their completions.
fn counter_reads<'a>(ops: &[ParsedOp<'a, Counter>]) -> Vec<CounterRead<'a>> {
    let mut reads = Vec::new();
    for (op, call, returned) in ops {
        if let (CounterCall::Read, Some(CounterReturn::Value(value))) = (call, returned) {
            reads.push((*op, *value));
        }
    }
    reads.sort_unstable_by_key(|(read, _)| read.completed);
    reads
}

/// The updates of one counter that may have taken effect.
struct CounterUpdates<'a> {
    initial: i128,
    /// Each update with its delta, in the order of their invocations.
    deltas: Vec<(&'a Operation, i128)>,
    /// The greatest common divisor of all deltas.
    step: i128,
}

impl<'a> CounterUpdates<'a> {
    fn new(initial: i128, ops: &[ParsedOp<'a, Counter>]) -> Self {
        let mut deltas = Vec::new();
        for (op, call, _) in ops {
            if may_count(op) && Counter::is_update(call) {
                deltas.push((*op, call.delta()));
            }
        }
        deltas.sort_unstable_by_key(|(op, delta)| (op.invoked, *delta));

        let step = deltas.iter().fold(0, |step, (_, delta)| gcd(step, *delta));
        CounterUpdates {
            initial,
            deltas,
            step,
        }
    }

    /// Unexpected: a read returns a value that is no sum of the updates that began before it ended.
    fn find_unexpected(&self, reads: &[CounterRead<'a>]) -> Option<Breach<'a>> {
        let mut deltas = self.deltas.iter().peekable();
        let mut possible = SubsetSums::new(self.initial, self.step);

        for &(read, value) in reads {
            while let Some((_, delta)) = deltas.next_if(|(op, _)| Some(op.invoked) < read.completed)
            {
                possible.add(*delta);
            }
            if possible.contains(value) {
                continue;
            }

            let (least, most) = possible.bounds();
            let but = if (least..=most).contains(&value) {
                "no updates by then add up to that".to_owned()
            } else {
                format!("only {least} to {most} was possible by then")
            };
            let why = format!("a read returned {value}, but {but}");
            return Some(("unexpected", why, vec![read]));
        }
        None
    }

    /// Lost: a final read differs from the total of the acknowledged updates, whichever updates of
    /// unknown outcome took effect.
    fn find_lost(&self, reads: &[CounterRead<'a>], finals: &FinalReads) -> Option<Breach<'a>> {
        let mut total = self.initial;
        let mut unknown = Vec::new();
        for &(op, delta) in &self.deltas {
            match op.outcome {
                Outcome::Ok(_) => total += delta,
                _ => unknown.push(delta),
            }
        }

        let mut possible = SubsetSums::new(total, self.step);
        for &delta in &unknown {
            possible.add(delta);
        }
        let &(read, value) = reads
            .iter()
            .find(|(read, value)| finals.contains(&read.invoked) && !possible.contains(*value))?;

        let mut why = format!("a final read returned {value}, but the updates add up to {total}");
        if !unknown.is_empty() {
            let count = unknown.len();
            why += &format!("; {count} updates of unknown outcome do not explain it");
        }
        Some(("lost", why, vec![read]))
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
