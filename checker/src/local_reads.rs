//! Checks reads from a single replica that report the log position they reflect.
//!
//! Some systems serve reads from any replica and say how old the response may be, as ZooKeeper does
//! with zxids. Such reads are not linearizable, but they have these guarantees (ZooKeeper
//! programmer's guide, "Consistency Guarantees"):
//!
//! - **Local Reads**: a read returns the result of all writes up to its position.
//! - **Session Order**: the positions that one client receives never decrease.
//! - **Write Order**: positions of writes are distinct, and agree with real time.
//!
//! This history is valid, although the read is stale. With position 7 it would be invalid.
//!
//! ```text
//! client 1    set a    ok [a, 3]
//! client 1    set b    ok [b, 7]
//! client 2    get      ok [a, 5]
//! ```
//!
//! # The histories
//!
//! `set` writes a value that no other operation writes to its key. `get` reads. Both complete with
//! `[value, position]`; the value is null if the key was empty. All keys are empty at first.
//! Positions are integers, and those of writes are above 0.
//!
//! Session Order and Write Order span all keys, but Local Reads is checked key by key. So a `set`
//! of unknown outcome may share its position with a `set` of another key, and the position of a
//! read is not compared with later `set`s of other keys.
//!
//! # Checking Local Reads
//!
//! Values are unique, so each read names its write, and no search is needed. `check_key` goes
//! through the reads of a key by position, and asks three things of each:
//!
//! 1. `check_change`: if the value differs from that of the previous read, is it a new one, at a
//!    higher position?
//! 2. `check_visible`: can the value's write have taken effect before the read?
//! 3. `check_current`: can that write be the last one up to the read's position?
//!
//! A `set` of unknown outcome reports no position. The check gives it the highest position that it
//! can have, that of the first read of its value, because any lower one only makes question 3
//! harder. Say that such a `set c` is read at positions 2 and 6, and `set b` has position 4. Then
//! `c` was written by 2 and replaced at 4, so the read at 6 is wrong.

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::sort::{sort_by_u64, sort_with};
pub use crate::verdict::Witness;
use crate::{ClientNames, Verdict, brief};

/// The operation that writes.
pub const SET: &str = "set";
/// The operation that reads.
pub const GET: &str = "get";

/// The only property whose explanation mentions a client.
pub(crate) const SESSION_ORDER: &str = "Session Order";

/// The result of a check of local reads.
#[derive(Clone, Debug)]
pub struct Report {
    /// The verdict. The check needs no search, so it is never unknown.
    pub verdict: Verdict<Witness>,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of completed reads.
    pub reads: usize,
    /// The number of stale reads: those that missed the next write, which had completed when they
    /// began.
    pub stale: usize,
    /// The number of keys.
    pub keys: usize,
}

/// Checks the three guarantees of this module.
///
/// # Errors
///
/// If an operation or its value is not as the module describes.
pub fn check(history: &History) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let mut ops = Vec::new();
    for operation in &operations {
        let expected = || format!("`{GET}` or `{SET}`, with [value, position] where ok");
        let malformed = || history.malformed(operation.invoked, expected());
        ops.push(LocalOp::parse(operation).ok_or_else(malformed)?);
    }

    let keys = index_keys(&ops).map_err(|repeated| {
        let expected = "a value that nothing else writes to its key".to_owned();
        history.malformed(repeated, expected)
    })?;

    let found = write_order(&ops)
        .or_else(|| session_order(&ops, ClientNames::NONE))
        .or_else(|| local_reads(&keys));
    Ok(Report {
        verdict: found.map_or(Verdict::Valid, Verdict::Invalid),
        operations: ops.len(),
        completed_ok: ops.iter().filter(|op| op.position.is_some()).count(),
        reads: keys.values().map(|key| key.reads.len()).sum(),
        stale: keys.values().map(KeyOps::count_stale).sum(),
        keys: keys.len(),
    })
}

/// Explains the violation of Session Order that [`check`] reports, with the name of the client.
pub(crate) fn explain_session_order(history: &History, names: ClientNames<'_>) -> Option<String> {
    let operations = history.operations().ok()?;
    let ops: Option<Vec<LocalOp<'_>>> = operations.iter().map(LocalOp::parse).collect();
    Some(session_order(&ops?, names)?.why)
}

/// A `set` or a `get`, with the position that it reported.
struct LocalOp<'a> {
    process: u64,
    key: &'a Value,
    invoked: u64,
    completed: Option<u64>,
    is_write: bool,
    has_failed: bool,
    /// The value that a write wrote, or that a successful read returned.
    value: &'a Value,
    /// The position that the client received, if the operation succeeded.
    position: Option<i64>,
}

impl<'a> LocalOp<'a> {
    fn parse(operation: &'a Operation) -> Option<Self> {
        let result = match &operation.outcome {
            Outcome::Ok(Value::List(pair)) if let [value, Value::Int(at)] = &pair[..] => {
                Some((value, *at))
            }
            Outcome::Ok(_) => return None,
            Outcome::Fail | Outcome::Info => None,
        };

        Some(LocalOp {
            process: operation.process,
            key: operation.key.as_ref()?,
            invoked: operation.invoked,
            completed: operation.completed,
            is_write: operation.f == SET,
            has_failed: operation.outcome == Outcome::Fail,
            value: match (operation.f.as_str(), result) {
                (GET, Some((value, _))) => value,
                (GET | SET, _) => &operation.argument,
                _ => return None,
            },
            position: result.map(|(_, position)| position),
        })
    }
}

/// An operation with its position: the reported one, or the highest possible one for a write that
/// reported none.
#[derive(Clone, Copy)]
struct PositionedOp<'a> {
    position: i64,
    op: &'a LocalOp<'a>,
}

/// The operations on a key.
#[derive(Default)]
struct KeyOps<'a> {
    /// The writes with a known position, sorted by position.
    positioned_writes: Vec<PositionedOp<'a>>,
    /// Every write, even if it failed or has an unknown outcome.
    write_by_value: FxHashMap<&'a Value, &'a LocalOp<'a>>,
    /// The reads that completed, by position and then by invocation.
    reads: Vec<PositionedOp<'a>>,
}

impl<'a> KeyOps<'a> {
    /// Returns the writes whose known position is at most `position`.
    fn writes_up_to(&self, position: i64) -> &[PositionedOp<'a>] {
        let count = self
            .positioned_writes
            .partition_point(|write| write.position <= position);
        &self.positioned_writes[..count]
    }

    /// Counts the reads that missed the next write, which had completed when they began.
    fn count_stale(&self) -> usize {
        let is_stale = |read: &&PositionedOp<'_>| {
            let next = self
                .positioned_writes
                .get(self.writes_up_to(read.position).len());
            let completed = next.and_then(|write| write.op.completed);
            completed.is_some_and(|at| at < read.op.invoked)
        };
        self.reads.iter().filter(is_stale).count()
    }

    /// Sorts the operations by position. If two writes have the same position, keeps the later one.
    /// Such a history violates Write Order, so this choice affects only the count of stale reads.
    fn sort(&mut self) {
        // Reverse first, because `dedup_by_key` keeps the first of equal entries.
        self.positioned_writes.reverse();
        sort_by_u64(&mut self.positioned_writes, |write| {
            to_unsigned(write.position)
        });
        self.positioned_writes.dedup_by_key(|write| write.position);
        sort_by_u64(&mut self.reads, |read| to_unsigned(read.position));
    }
}

/// Maps positions to unsigned numbers in the same order, as keys for `sort_by_u64`.
fn to_unsigned(position: i64) -> u64 {
    position.cast_unsigned() ^ 1 << 63
}

type OpsByKey<'a> = FxHashMap<&'a Value, KeyOps<'a>>;

/// Groups the operations by key. The error is the invocation of a write that repeats a value.
fn index_keys<'a>(ops: &'a [LocalOp<'a>]) -> Result<OpsByKey<'a>, u64> {
    let mut keys = OpsByKey::default();
    for op in ops {
        let key = keys.entry(op.key).or_default();
        let positioned = op.position.map(|position| PositionedOp { position, op });
        if op.is_write {
            if key.write_by_value.insert(op.value, op).is_some() {
                return Err(op.invoked);
            }
            key.positioned_writes.extend(positioned);
        } else {
            key.reads.extend(positioned);
        }
    }

    keys.values_mut().for_each(KeyOps::sort);
    Ok(keys)
}

fn witness<const N: usize>(property: &'static str, why: String, ops: [&LocalOp<'_>; N]) -> Witness {
    Witness::new(property, &Value::Null, why, ops.iter().map(|op| op.invoked))
}

/// Sorts operations by `completed`, in the order of that `Option`.
fn sort_by_completion(ops: &mut Vec<&LocalOp<'_>>) {
    sort_by_u64(ops, |op| op.completed.map_or(0, |at| at + 1));
}

/// Checks Write Order: positions are distinct, and a write that completed before another began has
/// the lower position.
fn write_order(ops: &[LocalOp<'_>]) -> Option<Witness> {
    let is_successful_write = |op: &&LocalOp<'_>| op.is_write && op.position.is_some();
    let by_invocation: Vec<&LocalOp<'_>> = ops.iter().filter(is_successful_write).collect();
    let mut by_completion = by_invocation.clone();
    sort_by_completion(&mut by_completion);
    let mut by_completion = by_completion.into_iter().peekable();

    // The write with the highest position among those that completed before `write` began.
    let mut highest: Option<&LocalOp<'_>> = None;
    let mut by_position: FxHashMap<i64, &LocalOp<'_>> = FxHashMap::default();
    for write in by_invocation {
        while let Some(before) = by_completion.next_if(|op| op.completed < Some(write.invoked)) {
            if highest.is_none_or(|highest| highest.position < before.position) {
                highest = Some(before);
            }
        }

        let position = write.position?;
        if let Some(other) = by_position.insert(position, write) {
            let why = format!("two writes report position {position}");
            return Some(witness("Write Order", why, [other, write]));
        }
        if let Some(before) = highest.filter(|before| before.position > Some(position)) {
            let why = format!(
                "a write reports position {position}, and one that had completed before it began {}",
                before.position?
            );
            return Some(witness("Write Order", why, [before, write]));
        }
    }
    None
}

/// Checks Session Order: the positions that a client receives never decrease.
fn session_order(ops: &[LocalOp<'_>], names: ClientNames<'_>) -> Option<Witness> {
    let mut last_of_client: FxHashMap<u64, &LocalOp<'_>> = FxHashMap::default();
    let mut by_completion: Vec<&LocalOp<'_>> =
        ops.iter().filter(|op| op.position.is_some()).collect();
    sort_by_completion(&mut by_completion);

    for op in by_completion {
        let Some(before) = last_of_client.insert(op.process, op) else {
            continue;
        };
        if before.position > op.position {
            let client = names.label(op.process);
            let (first, then) = (before.position?, op.position?);
            let why = format!("{client} was at position {first} and then at {then}");
            return Some(witness(SESSION_ORDER, why, [before, op]));
        }
    }
    None
}

/// Checks Local Reads: a read returns the result of all writes up to its position.
fn local_reads(keys: &OpsByKey<'_>) -> Option<Witness> {
    let mut keys: Vec<_> = keys.iter().collect();
    // Sort the keys, so that the counterexample does not depend on the order of the hash map.
    sort_with(&mut keys, |one, other| one.0.cmp(other.0));
    keys.into_iter().find_map(|(_, key)| check_key(key))
}

/// The reason why a read is wrong, and the operation that it contradicts.
struct Conflict<'a> {
    why: String,
    with: &'a LocalOp<'a>,
}

/// Checks the reads of a key in the order of their positions. Each value is visible from its write
/// to the next one, and never again.
fn check_key(key: &KeyOps<'_>) -> Option<Witness> {
    // The values that earlier reads returned, before the current one.
    let mut replaced: FxHashSet<&Value> = FxHashSet::default();
    // The first read of the current value.
    let mut first = *key.reads.first()?;
    let mut previous: Option<PositionedOp<'_>> = None;

    for &read in &key.reads {
        if first.op.value != read.op.value {
            replaced.insert(first.op.value);
            first = read;
        }

        let changed_from = previous.filter(|previous| previous.op.value != read.op.value);
        let conflict = changed_from
            .and_then(|previous| check_change(previous, read, &replaced))
            .or_else(|| check_read(key, read, first.position, changed_from));
        if let Some(Conflict { why, with }) = conflict {
            return Some(witness("Local Reads", why, [with, first.op, read.op]));
        }
        previous = Some(read);
    }
    None
}

/// Checks two successive reads of different values. The position must grow, and the value be new.
fn check_change<'a>(
    previous: PositionedOp<'a>,
    read: PositionedOp<'a>,
    replaced: &FxHashSet<&Value>,
) -> Option<Conflict<'a>> {
    let (at, position) = (previous.position, read.position);
    // Nil is the initial value, so it is never new after another value.
    let is_old = replaced.contains(read.op.value) || *read.op.value == Value::Null;
    if at != position && !is_old {
        return None;
    }

    let value = brief(read.op.value);
    let other = brief(previous.op.value);
    let why = if at == position {
        format!("reads at position {position} returned {value} and {other}")
    } else {
        format!(
            "a read at position {position} returned {value}, though one at {at} had returned {other}"
        )
    };
    Some(Conflict {
        why,
        with: previous.op,
    })
}

/// Checks a read against the writes, by questions 2 and 3 of the header. Its value was first read
/// at the position `first_read_at`.
/// `changed_from` is the previous read, if that returned another value.
fn check_read<'a>(
    key: &KeyOps<'a>,
    read: PositionedOp<'a>,
    first_read_at: i64,
    changed_from: Option<PositionedOp<'a>>,
) -> Option<Conflict<'a>> {
    let PositionedOp { position, op } = read;
    let last_write = key.writes_up_to(position).last().copied();
    if *op.value == Value::Null {
        // Nil is correct only if no write lies at or before this position.
        let PositionedOp {
            position: at,
            op: with,
        } = last_write?;
        let why = format!("a read at position {position} returned nil, though a write was at {at}");
        return Some(Conflict { why, with });
    }

    let Some(&write) = key.write_by_value.get(op.value) else {
        let why = format!(
            "a read returned {}, which was never written",
            brief(op.value)
        );
        return Some(Conflict { why, with: op });
    };

    // A write of unknown outcome lies at or before the first read of its value.
    let write = PositionedOp {
        position: write.position.unwrap_or(first_read_at),
        op: write,
    };
    check_visible(write, read).or_else(|| check_current(write, read, last_write, changed_from))
}

/// Checks that the write of a value can have taken effect before its read.
fn check_visible<'a>(write: PositionedOp<'a>, read: PositionedOp<'a>) -> Option<Conflict<'a>> {
    let value = || brief(read.op.value);
    let why = if read.op.completed < Some(write.op.invoked) {
        format!("a read returned {} before its write began", value())
    } else if write.op.has_failed {
        format!("a read returned {}, whose write had failed", value())
    } else if write.position > read.position {
        format!(
            "a read at position {} returned {}, written at {}",
            read.position,
            value(),
            write.position
        )
    } else {
        return None;
    };
    Some(Conflict {
        why,
        with: write.op,
    })
}

/// Checks that the write of a value can be the last one up to its read. `write` has its highest
/// possible position. That must lie above three others:
///
/// - that of `last_write`, the last write with a known position up to the read, if it is another;
/// - that of `changed_from`, a read that still returned another value;
/// - 0, where the key is empty.
fn check_current<'a>(
    write: PositionedOp<'a>,
    read: PositionedOp<'a>,
    last_write: Option<PositionedOp<'a>>,
    changed_from: Option<PositionedOp<'a>>,
) -> Option<Conflict<'a>> {
    let value = || brief(read.op.value);
    let written_by = write.position;

    if let Some(other) = last_write
        && !std::ptr::eq(other.op, write.op)
        && other.position >= written_by
    {
        let why = format!(
            "a read at position {} returned {}, though a write had replaced it at {}",
            read.position,
            value(),
            other.position
        );
        return Some(Conflict {
            why,
            with: other.op,
        });
    }

    if let Some(other) = changed_from
        && other.position >= written_by
    {
        let why = format!(
            "{} was written by position {written_by}, and replaced when a read at {} returned {}",
            value(),
            other.position,
            brief(other.op.value)
        );
        return Some(Conflict {
            why,
            with: other.op,
        });
    }

    if written_by <= 0 {
        let why = format!(
            "a read at position {written_by} returned {}, before any write",
            value()
        );
        return Some(Conflict {
            why,
            with: write.op,
        });
    }
    None
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tribunal_histories::{Event, Header, Kind, Process};

    use super::*;

    /// An operation of a sequential history: its process, name, argument and outcome.
    type OpSpec = (u64, &'static str, i64, Outcome);

    fn history(specs: &[OpSpec]) -> History {
        let mut events = Vec::new();
        for (process, f, argument, outcome) in specs {
            let argument = match *f {
                SET => Value::Int(*argument),
                _ => Value::Null,
            };
            let (kind, value) = match outcome {
                Outcome::Ok(value) => (Kind::Ok, value.clone()),
                Outcome::Fail => (Kind::Fail, argument.clone()),
                Outcome::Info => (Kind::Info, argument.clone()),
            };
            for (kind, value) in [(Kind::Invoke, argument.clone()), (kind, value)] {
                let index = events.len() as u64;
                events.push(Event {
                    index,
                    time: index,
                    key: Some(Value::Int(1)),
                    ..Event::new(Process::Client(*process), kind, f, value)
                });
            }
        }
        History::new(Header::new("local-reads"), events)
    }

    fn at(value: Option<i64>, position: i64) -> Outcome {
        let value = value.map_or(Value::Null, Value::Int);
        Outcome::Ok(Value::List(vec![value, Value::Int(position)]))
    }

    fn violated_property(specs: &[OpSpec]) -> Option<&'static str> {
        match check(&history(specs)).expect("a history").verdict {
            Verdict::Invalid(witness) => Some(witness.property),
            _ => None,
        }
    }

    fn set(process: u64, value: i64, position: i64) -> OpSpec {
        (process, SET, value, at(Some(value), position))
    }

    fn get(process: u64, value: Option<i64>, position: i64) -> OpSpec {
        (process, GET, 0, at(value, position))
    }

    #[test]
    fn an_old_read_is_right_as_of_its_position() {
        let specs = [
            set(1, 7, 1),
            set(1, 8, 3),
            get(2, Some(7), 2),
            get(2, Some(8), 3),
            get(3, None, 0),
        ];
        assert_eq!(violated_property(&specs), None);
        let report = check(&history(&specs)).unwrap();
        assert_eq!((report.reads, report.stale), (3, 2));
    }

    #[test]
    fn each_property_can_be_broken() {
        let writes = [set(1, 7, 1), set(1, 8, 3)];
        let then = |op: OpSpec| violated_property(&[writes.clone().to_vec(), vec![op]].concat());
        for wrong in [
            get(2, Some(7), 3),
            get(2, Some(8), 2),
            get(2, None, 1),
            get(2, Some(9), 9),
        ] {
            assert_eq!(then(wrong.clone()), Some("Local Reads"), "{wrong:?}");
        }
        assert_eq!(then(get(1, Some(7), 2)), Some("Session Order"));
        assert_eq!(then(set(2, 9, 2)), Some("Write Order"));
        assert_eq!(then(set(2, 9, 3)), Some("Write Order"));
        let failed = (1, SET, 5, Outcome::Fail);
        let read_all_the_same = [failed, get(2, Some(5), 1)];
        assert_eq!(violated_property(&read_all_the_same), Some("Local Reads"));
    }

    #[test]
    fn an_open_write_takes_any_position_that_all_reads_allow() {
        let open = (9, SET, 5, Outcome::Info);
        let fine = [
            open.clone(),
            set(1, 7, 1),
            set(1, 8, 4),
            get(2, Some(7), 1),
            get(2, Some(5), 2),
            get(2, Some(5), 3),
        ];
        assert_eq!(violated_property(&fine), None);
        let torn = [
            open,
            set(1, 7, 1),
            set(1, 8, 4),
            get(2, Some(5), 2),
            get(2, Some(5), 6),
        ];
        assert_eq!(violated_property(&torn), Some("Local Reads"));
    }

    #[test]
    fn malformed_histories_are_refused() {
        let twice = [set(1, 7, 1), set(1, 7, 2)];
        assert!(check(&history(&twice)).is_err());
        let bare = [(1, GET, 0, Outcome::Ok(Value::Int(7)))];
        assert!(check(&history(&bare)).is_err());
    }

    /// Returns whether the *open* writes, those of unknown outcome, can be positioned so that every
    /// read is correct. Tries all positions, by counting through `chosen` like an odometer.
    fn reads_fit(specs: &[OpSpec]) -> bool {
        let open: Vec<usize> = (0..specs.len())
            .filter(|place| specs[*place].1 == SET && specs[*place].3 == Outcome::Info)
            .collect();
        let mut chosen = vec![0; open.len()];
        loop {
            if fits(specs, &open, &chosen) {
                return true;
            }
            let Some(next) = chosen.iter().position(|place| *place < PLACES) else {
                return false;
            };
            chosen[next] += 1;
            chosen[..next].fill(0);
        }
    }

    /// The factor by which positions are spread, so that open writes fit between them.
    const SPREAD: i64 = 4;
    const POSITIONS: i64 = 6;
    /// The number of possible positions of an open write. The last one means that it never took
    /// effect.
    const PLACES: i64 = (POSITIONS + 1) * SPREAD;

    /// Returns whether every read is correct if the write `specs[open[i]]` has the spread position
    /// `chosen[i]`.
    fn fits(specs: &[OpSpec], open: &[usize], chosen: &[i64]) -> bool {
        let mut applied_writes: Vec<(i64, i64)> = Vec::new();
        for (place, (_, f, value, outcome)) in specs.iter().enumerate() {
            match outcome {
                Outcome::Ok(Value::List(pair)) if *f == SET => {
                    let Value::Int(position) = pair[1] else {
                        continue;
                    };
                    applied_writes.push((position * SPREAD, *value));
                }
                Outcome::Info if *f == SET => {
                    let at = open.iter().position(|open| *open == place);
                    let at = chosen[at.expect("an open write")];
                    if at < PLACES && at % SPREAD > 0 {
                        applied_writes.push((at, *value));
                    }
                }
                _ => {}
            }
        }
        let mut places: Vec<i64> = applied_writes.iter().map(|(at, _)| *at).collect();
        places.sort_unstable();
        places.dedup();
        if places.len() < applied_writes.len() {
            return false;
        }
        specs.iter().enumerate().all(|(place, (_, f, _, outcome))| {
            let (GET, Outcome::Ok(Value::List(pair))) = (*f, outcome) else {
                return true;
            };
            let Value::Int(position) = pair[1] else {
                return false;
            };
            let seen = applied_writes
                .iter()
                .filter(|(at, _)| *at <= position * SPREAD);
            let last = seen.max_by_key(|(at, _)| *at).map(|(_, value)| *value);
            let is_begun = |value: i64| {
                let write = specs
                    .iter()
                    .position(|(_, f, of, _)| *f == SET && *of == value);
                write.is_some_and(|write| write < place)
            };
            let expected = last.map_or(Value::Null, Value::Int);
            expected == pair[0] && last.is_none_or(is_begun)
        })
    }

    fn outcome() -> impl Strategy<Value = u8> {
        0..6_u8
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(16 * ProptestConfig::default().cases))]

        /// Each operation has its own client, so that only the reads decide the verdict.
        #[test]
        fn verdicts_on_reads_agree_with_brute_force(
            drawn in prop::collection::vec((any::<bool>(), outcome(), 0..=POSITIONS, 0..6_i64), 1..7)
        ) {
            let mut specs: Vec<OpSpec> = Vec::new();
            let mut position = 0;
            let mut open = 0;
            for (place, (writes, outcome, drawn, value)) in drawn.into_iter().enumerate() {
                let process = place as u64;
                let own = place as i64 + 1;
                specs.push(match (writes, outcome) {
                    (true, 0) => (process, SET, own, Outcome::Fail),
                    (true, 1 | 2) if open < 2 => {
                        open += 1;
                        (process, SET, own, Outcome::Info)
                    }
                    (true, _) => {
                        position += 1;
                        set(process, own, position)
                    }
                    (false, _) => get(process, (value > 0).then_some(value), drawn),
                });
            }
            prop_assert_eq!(violated_property(&specs).is_none(), reads_fit(&specs), "{:?}", specs);
        }
    }
}
