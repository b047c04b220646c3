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
//! that its own write does not overlap. A read need not identify its write.
//!
//! In this file, a *slot* is the number of one value of the key.
//!
//! For example, this history is regular, though the second read returns an older value than the
//! first. If the write had ended before the second read began, it would not even be safe.
//!
//! ```text
//! |------------ write 1 ------------|
//!    |- read 1 -|   |- read nil -|
//! ```

use super::operations::{OpTable, RwKind, SessionOp, ValueId};
use super::witness::Overwrite;
use super::{Finding, Property, witness};
use crate::sort::sort_by_u64;

pub(super) fn check(ops: &OpTable<'_>, property: Property) -> Finding {
    for ops in &ops.by_key() {
        let writes = WriteIndex::new(ops);
        for (number, op) in (0..).zip(&ops.list) {
            // An operation with unknown outcome returned nothing, so there is nothing to check.
            if !op.is_certain() || writes.allows(number, op, property) {
                continue;
            }
            let overwrite = writes.find_overwrite(op);
            return Finding::Invalid(witness::overwritten(ops, property, number, overwrite));
        }
    }
    Finding::Valid
}

/// The completion time of a write with unknown outcome.
const NEVER: u64 = u64::MAX;
/// The time at which the initial value is written. This file adds 1 to the index of each event, so
/// that all events come later.
const BEGINNING: u64 = 0;
/// The operation number that represents the write of the initial value, which is not in the
/// history.
const INITIAL_OP: u32 = u32::MAX;

#[derive(Clone, Copy)]
struct TimedWrite {
    op: u32,
    slot: ValueId,
    invoked: u64,
    completed: u64,
}

/// The two latest completions of writes to different slots.
type LatestTwo = [Option<(u64, ValueId)>; 2];

/// The writes to one key, sorted in three ways for binary searches.
struct WriteIndex {
    /// For each slot, its writes in order of invocation, each with the latest completion time so
    /// far.
    by_slot: Vec<Vec<(TimedWrite, u64)>>,
    /// All writes in order of invocation, each with the two latest completions so far.
    begun: Vec<(TimedWrite, LatestTwo)>,
    /// The completed writes in order of completion, each with the write that began last so far.
    ended: Vec<(TimedWrite, TimedWrite)>,
}

impl WriteIndex {
    fn new(ops: &OpTable<'_>) -> Self {
        let first = TimedWrite {
            op: INITIAL_OP,
            slot: ops.initial[0],
            invoked: BEGINNING,
            completed: BEGINNING,
        };
        let written = (0..).zip(&ops.list).filter_map(|(number, op)| {
            Some(TimedWrite {
                op: number,
                slot: op.kind.writes()?,
                invoked: op.invoked + 1,
                completed: op.completed.map_or(NEVER, |at| at + 1),
            })
        });
        let all: Vec<TimedWrite> = std::iter::once(first).chain(written).collect();

        let mut by_slot: Vec<Vec<(TimedWrite, u64)>> = vec![Vec::new(); ops.key_of.len()];
        let mut latest = [None; 2];
        let mut begun = Vec::with_capacity(all.len());
        for &write in &all {
            let list = &mut by_slot[write.slot as usize];
            let before = list.last().map_or(BEGINNING, |last| last.1);
            list.push((write, before.max(write.completed)));
            latest = add_latest(latest, (write.completed, write.slot));
            begun.push((write, latest));
        }

        WriteIndex {
            by_slot,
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

    /// Returns the write that began last among those that ended before `op` began.
    fn last_before(&self, op: &SessionOp) -> Option<TimedWrite> {
        let count = self.ended_before(op);
        Some(self.ended[count.checked_sub(1)?].1)
    }

    /// Counts the writes that ended before `op` began.
    fn ended_before(&self, op: &SessionOp) -> usize {
        self.ended
            .partition_point(|(write, _)| write.completed < op.invoked + 1)
    }

    /// Returns true if the property allows the value that an operation returned.
    fn allows(&self, number: u32, op: &SessionOp, property: Property) -> bool {
        let Some(completed) = op.completed.map(|at| at + 1) else {
            return true;
        };
        let has_begun = |write: &TimedWrite| write.invoked < completed;

        // A safe register may return anything to a read that overlaps a write.
        if property == Property::Safe {
            // Subtract the write of the initial value.
            let begun = self.begun.partition_point(|(write, _)| has_begun(write)) - 1;
            let own = usize::from(op.kind.writes().is_some());
            // Some write other than `op` began before `op` ended, and had not ended when `op`
            // began.
            if begun - own > self.ended_before(op) {
                return true;
            }
        }

        // `least` is the earliest time at which the read's write may have ended. A write that ended
        // before that was overwritten before the read began.
        let least = self.last_before(op).map_or(BEGINNING, |last| last.invoked);
        match op.kind {
            RwKind::Write(_) => true,
            // This cas must not count its own write, so scan the list instead of using its running
            // maximum.
            RwKind::Cas { from, to } if from == to => {
                let mut list = self.by_slot[from as usize].iter().map(|(write, _)| write);
                list.any(|it| it.op != number && has_begun(it) && it.completed >= least)
            }
            RwKind::Read(slot) | RwKind::Cas { from: slot, .. } => {
                // Some write of the value must have begun in time, and must not have been
                // overwritten.
                let list = &self.by_slot[slot as usize];
                let begun = list.partition_point(|(write, _)| has_begun(write));
                begun > 0 && list[begun - 1].1 >= least
            }
            RwKind::ReadOther(slot) => {
                // A failed cas needs such a write of any other value. Of the two latest, at most
                // one has the expected value.
                let begun = self.begun.partition_point(|(write, _)| has_begun(write));
                let latest = self.begun[begun - 1].1.into_iter().flatten();
                let mut others = latest.filter(|(_, other)| *other != slot);
                others.any(|(completed, _)| completed >= least)
            }
        }
    }

    /// Finds a write that `op` may have returned, and a write that overwrote it before `op` began.
    fn find_overwrite(&self, op: &SessionOp) -> Overwrite {
        let completed = op.completed.map_or(NEVER, |at| at + 1);
        let source = op.kind.reads().and_then(|slot| {
            let writes = self.by_slot[slot as usize].iter().map(|(write, _)| *write);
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

/// Adds a completion to the two latest ones, which must stay on different slots.
fn add_latest([first, second]: LatestTwo, new: (u64, ValueId)) -> LatestTwo {
    let is_same = |latest: Option<(u64, ValueId)>| latest.is_some_and(|(_, slot)| slot == new.1);
    if is_same(first) {
        return [first.max(Some(new)), second];
    }

    let second = second.max(Some(new));
    if second > first && is_same(second) {
        [second, first]
    } else {
        [first, second]
    }
}
