//! Regular and safe registers, checked for each read separately (Lamport, "On Interprocess
//! Communication", 1986).
//!
//! Lamport has a single writer. With several, a read of a **regular** register returns the value of
//! an overlapping write, or of an earlier one if no other write lies completely between them. The
//! initial value counts as the first write. This is MWRegWeak of Shao, Welch, Pierce and Lee
//! (2011): for each read, there is a real-time order of that read and all writes. A read of a
//! **safe** register may return anything if it overlaps a write. Otherwise, it follows the rule for
//! a regular register.
//!
//! A write with unknown outcome never ends: it overlaps every read that ends after it began. So a
//! safe register promises nothing after such a write. A successful cas is a write, and also a read
//! that its own write does not overlap. A failed cas may count as a read of any value except the
//! expected one (`RwKind::ReadOther`). Several writes may have the same value.
//!
//! For example, this history is regular, though the second read returns an older value than the
//! first. If the write had ended before the second read began, it would not even be safe.
//!
//! ```text
//! |------------ write 1 ------------|
//!    |- read 1 -|   |- read nil -|
//! ```
//!
//! To check a read, take the writes that ended before it began, and among them the write W that
//! began last. Every write that ended before W began is overwritten. So the read is regular if some
//! write of its value began before the read ended, and had not ended when W began. `WriteIndex`
//! finds both writes by binary search.

use super::operations::{OpTable, RwKind, SessionOp, ValueId};
use super::witness::Overwrite;
use super::{Finding, Property, witness};
use crate::sort::sort_by_u64;

pub(super) fn check(ops: &OpTable<'_>, property: Property) -> Finding {
    for of_key in &ops.by_key() {
        let writes = WriteIndex::new(of_key);
        for (number, op) in (0..).zip(&of_key.list) {
            // An operation with unknown outcome returned nothing, so there is nothing to check.
            if !op.is_certain() || writes.allows(number, op, property) {
                continue;
            }
            let overwrite = writes.find_overwrite(op);
            return Finding::Invalid(witness::overwritten(of_key, property, number, overwrite));
        }
    }
    Finding::Valid
}

/// The completion time of a write with unknown outcome.
const NEVER: u64 = u64::MAX;
/// The time at which the initial value is written.
const BEGINNING: u64 = 0;
/// The operation number that represents the write of the initial value, which is not in the
/// history.
const INITIAL_OP: u32 = u32::MAX;

/// Returns the time of the event with this index. Every event comes after `BEGINNING`.
fn time_of(event: u64) -> u64 {
    event + 1
}

#[derive(Clone, Copy)]
struct TimedWrite {
    op: u32,
    value: ValueId,
    invoked: u64,
    completed: u64,
}

/// The times and values of two completions: the latest, and the latest with a different value. A
/// failed cas needs the latest write of any value except one, and that is always one of these two.
type LatestTwo = [Option<(u64, ValueId)>; 2];

/// The writes to one key, sorted in three ways for binary searches. Each write is paired with a
/// summary of its list up to and including that write.
struct WriteIndex {
    /// For each value, its writes in order of invocation. The summary is the latest completion.
    by_value: Vec<Vec<(TimedWrite, u64)>>,
    /// All writes in order of invocation, with their `LatestTwo` as the summary.
    begun: Vec<(TimedWrite, LatestTwo)>,
    /// The completed writes in order of completion. The summary is the write that began last.
    ended: Vec<(TimedWrite, TimedWrite)>,
}

impl WriteIndex {
    fn new(ops: &OpTable<'_>) -> Self {
        let first = TimedWrite {
            op: INITIAL_OP,
            value: ops.initial[0],
            invoked: BEGINNING,
            completed: BEGINNING,
        };
        let written = (0..).zip(&ops.list).filter_map(|(number, op)| {
            Some(TimedWrite {
                op: number,
                value: op.kind.writes()?,
                invoked: time_of(op.invoked),
                completed: op.completed.map_or(NEVER, time_of),
            })
        });
        let all: Vec<TimedWrite> = std::iter::once(first).chain(written).collect();

        // Values are numbered from 0, and `key_of` has one entry for each.
        let value_count = ops.key_of.len();
        let mut by_value: Vec<Vec<(TimedWrite, u64)>> = vec![Vec::new(); value_count];
        let mut latest = [None; 2];
        let mut begun = Vec::with_capacity(all.len());
        for &write in &all {
            let list = &mut by_value[write.value as usize];
            let before = list.last().map_or(BEGINNING, |&(_, completed)| completed);
            list.push((write, before.max(write.completed)));
            latest = add_latest(latest, (write.completed, write.value));
            begun.push((write, latest));
        }

        WriteIndex {
            by_value,
            begun,
            ended: Self::by_completion(first, &all[1..]),
        }
    }

    /// Sorts the completed writes by completion. Pairs each with the write that began last among it
    /// and its predecessors.
    fn by_completion(initial: TimedWrite, writes: &[TimedWrite]) -> Vec<(TimedWrite, TimedWrite)> {
        let mut ended = writes.to_vec();
        ended.retain(|write| write.completed != NEVER);
        sort_by_u64(&mut ended, |write| write.completed);

        let mut last = initial;
        let pairs = ended.into_iter().map(|write| {
            if write.invoked > last.invoked {
                last = write;
            }
            (write, last)
        });
        pairs.collect()
    }

    /// Returns the header's W: the write that began last among those that ended before `op` began.
    /// `None` if that is the write of the initial value.
    fn last_before(&self, op: &SessionOp) -> Option<TimedWrite> {
        let count = self.ended_before(op);
        let (_, began_last) = self.ended[count.checked_sub(1)?];
        Some(began_last)
    }

    /// Counts the writes that ended before `op` began.
    fn ended_before(&self, op: &SessionOp) -> usize {
        self.ended
            .partition_point(|(write, _)| write.completed < time_of(op.invoked))
    }

    /// Returns true if the property allows the value that an operation returned.
    fn allows(&self, number: u32, op: &SessionOp, property: Property) -> bool {
        let Some(completed) = op.completed.map(time_of) else {
            return true;
        };
        let has_begun = |write: &TimedWrite| write.invoked < completed;

        // A safe register may return anything to a read that overlaps a write.
        if property == Property::Safe {
            // Count the writes that began before `op` ended, without the initial one and `op`
            // itself. Any of them that had not ended when `op` began overlaps it.
            let with_initial = self.begun.partition_point(|(write, _)| has_begun(write));
            let own = usize::from(op.kind.writes().is_some());
            let others_begun = with_initial - 1 - own;
            if others_begun > self.ended_before(op) {
                return true;
            }
        }

        // A write that ended before this time was overwritten before the read began.
        let earliest_end = self.last_before(op).map_or(BEGINNING, |last| last.invoked);
        match op.kind {
            RwKind::Write(_) => true,
            // This cas writes the value that it read, and must not count its own write. The list's
            // summaries include that write, so scan the list instead.
            RwKind::Cas { from, to } if from == to => {
                let mut list = self.by_value[from as usize].iter().map(|(write, _)| write);
                list.any(|it| it.op != number && has_begun(it) && it.completed >= earliest_end)
            }
            RwKind::Read(value) | RwKind::Cas { from: value, .. } => {
                // Some write of the value must have begun in time, and must not have been
                // overwritten.
                let list = &self.by_value[value as usize];
                let begun_count = list.partition_point(|(write, _)| has_begun(write));
                let last = list[..begun_count].last();
                last.is_some_and(|&(_, latest_completion)| latest_completion >= earliest_end)
            }
            RwKind::ReadOther(value) => {
                // A failed cas needs such a write of any other value. Of the two latest, at most
                // one has the expected value.
                let begun_count = self.begun.partition_point(|(write, _)| has_begun(write));
                let (_, latest_two) = self.begun[begun_count - 1];
                let latest = latest_two.into_iter().flatten();
                let mut others = latest.filter(|(_, other)| *other != value);
                others.any(|(completed, _)| completed >= earliest_end)
            }
        }
    }

    /// Finds two writes for the counterexample: one whose value `op` returned, and one that
    /// overwrote it before `op` began. The initial write is no operation, so neither can be that.
    fn find_overwrite(&self, op: &SessionOp) -> Overwrite {
        let completed = op.completed.map_or(NEVER, time_of);
        let source = op.kind.reads().and_then(|value| {
            let writes = self.by_value[value as usize]
                .iter()
                .map(|(write, _)| *write);
            let begun = writes.filter(|it| it.invoked < completed && it.op != INITIAL_OP);
            begun.max_by_key(|write| write.completed)
        });
        let last = self.last_before(op).map(|last| last.op);
        let last = last.filter(|&last| last != INITIAL_OP);
        Overwrite {
            source: source.map(|write| write.op),
            later: last,
        }
    }
}

/// Adds a completion to the two latest ones, and keeps their values different.
fn add_latest([first, second]: LatestTwo, new: (u64, ValueId)) -> LatestTwo {
    let (_, new_value) = new;
    let has_new_value =
        |latest: Option<(u64, ValueId)>| latest.is_some_and(|(_, value)| value == new_value);
    // With the value of `first`, the new completion competes only with `first`.
    if has_new_value(first) {
        return [first.max(Some(new)), second];
    }

    // Otherwise it competes with `second`. Both differ from the value of `first`, so the winner
    // does too. If the new completion is the latest of all, it moves to the front.
    let second = second.max(Some(new));
    if second > first && has_new_value(second) {
        [second, first]
    } else {
        [first, second]
    }
}
