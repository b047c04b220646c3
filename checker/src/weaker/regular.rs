//! Regular and safe registers, checked for each read separately (Lamport, "On Interprocess
//! Communication", 1986).
//!
//! Lamport has a single writer. With several, a read of a **regular** register returns the value of
//! an overlapping write, or of an earlier one if no other write lies completely between them. The
//! initial value counts as the first write. This is MWRegWeak of Shao, Welch, Pierce and Lee
//! (2011): for each read, there is an order in real time of it and all writes. A read of a **safe**
//! register may return anything if it overlaps a write. Otherwise, it is the same as for a regular
//! one.
//!
//! A write with unknown outcome never ends: it overlaps every read that ends after it began. So a
//! safe register promises nothing after such a write. A successful cas is a write, and also a read
//! that its own write does not overlap. A read need not identify its write.

use super::acts::{Act, Acts, Does, Slot};
use super::{Found, Property, witness};
use crate::in_order::by_number;

pub(super) fn judge(acts: &Acts<'_>, property: Property) -> Found {
    for acts in &acts.by_key() {
        let writes = Writes::of(acts);
        for (number, act) in (0..).zip(&acts.list) {
            if !act.is_sure() || writes.explain(number, act, property) {
                continue;
            }
            let between = writes.between(act);
            return Found::Invalid(witness::overwritten(acts, property, number, between));
        }
    }
    Found::Valid
}

/// The end of a write with unknown outcome.
const NEVER: u64 = u64::MAX;
/// The end of the write of the initial value. The events are counted from 1 here.
const BEGINNING: u64 = 0;

#[derive(Clone, Copy)]
struct Write {
    act: u32,
    slot: Slot,
    invoked: u64,
    completed: u64,
}

/// The two latest completions of writes to different slots.
type Latest = [Option<(u64, Slot)>; 2];

/// The writes to a key, sorted for searches.
struct Writes {
    /// By slot and invocation, each with the latest completion up to it.
    by_slot: Vec<Vec<(Write, u64)>>,
    /// By invocation, each with the latest completions up to it.
    begun: Vec<(Write, Latest)>,
    /// By completion, each with the write up to it that began last.
    ended: Vec<(Write, Write)>,
}

impl Writes {
    fn of(acts: &Acts<'_>) -> Self {
        let first = Write {
            act: u32::MAX,
            slot: acts.initial[0],
            invoked: BEGINNING,
            completed: BEGINNING,
        };
        let written = (0..).zip(&acts.list).filter_map(|(number, act)| {
            Some(Write {
                act: number,
                slot: act.writes()?,
                invoked: act.invoked + 1,
                completed: act.completed.map_or(NEVER, |at| at + 1),
            })
        });
        let all: Vec<Write> = std::iter::once(first).chain(written).collect();
        let mut by_slot: Vec<Vec<(Write, u64)>> = vec![Vec::new(); acts.key_of.len()];
        let mut latest = [None; 2];
        let mut begun = Vec::with_capacity(all.len());
        for &write in &all {
            let list = &mut by_slot[write.slot as usize];
            let before = list.last().map_or(BEGINNING, |last| last.1);
            list.push((write, before.max(write.completed)));
            latest = later(latest, (write.completed, write.slot));
            begun.push((write, latest));
        }
        let mut ended: Vec<Write> = all.into_iter().skip(1).collect();
        ended.retain(|write| write.completed != NEVER);
        by_number(&mut ended, |write| write.completed);
        let mut last = first;
        let ended = ended.into_iter().map(|write| {
            if write.invoked > last.invoked {
                last = write;
            }
            (write, last)
        });
        Writes {
            by_slot,
            begun,
            ended: ended.collect(),
        }
    }

    /// The write that began last among those that ended before `act` began.
    fn last_before(&self, act: &Act) -> Option<Write> {
        let count = self.ended_before(act);
        Some(self.ended[count.checked_sub(1)?].1)
    }

    fn ended_before(&self, act: &Act) -> usize {
        self.ended
            .partition_point(|(write, _)| write.completed < act.invoked + 1)
    }

    /// Whether the value that an act returned is allowed.
    fn explain(&self, number: u32, act: &Act, property: Property) -> bool {
        let Some(completed) = act.completed.map(|at| at + 1) else {
            return true;
        };
        let has_begun = |write: &Write| write.invoked < completed;
        if property == Property::Safe {
            // Without the write of the initial value.
            let begun = self.begun.partition_point(|(write, _)| has_begun(write)) - 1;
            let own = usize::from(act.writes().is_some());
            if begun - own > self.ended_before(act) {
                return true;
            }
        }
        // Writes that ended before this time were overwritten before the read began.
        let least = self.last_before(act).map_or(BEGINNING, |last| last.invoked);
        match act.does {
            Does::Write(_) => true,
            Does::Cas { from, to } if from == to => {
                let mut list = self.by_slot[from as usize].iter().map(|(write, _)| write);
                list.any(|it| it.act != number && has_begun(it) && it.completed >= least)
            }
            Does::Read(slot) | Does::Cas { from: slot, .. } => {
                let list = &self.by_slot[slot as usize];
                let begun = list.partition_point(|(write, _)| has_begun(write));
                begun > 0 && list[begun - 1].1 >= least
            }
            Does::ReadOther(slot) => {
                let begun = self.begun.partition_point(|(write, _)| has_begun(write));
                let latest = self.begun[begun - 1].1.into_iter().flatten();
                let mut others = latest.filter(|(_, other)| *other != slot);
                others.any(|(completed, _)| completed >= least)
            }
        }
    }

    /// A write that the act may have returned, and one that overwrote it before the act began.
    fn between(&self, act: &Act) -> (Option<u32>, Option<u32>) {
        let completed = act.completed.map_or(NEVER, |at| at + 1);
        let source = act.saw().and_then(|slot| {
            let writes = self.by_slot[slot as usize].iter().map(|(write, _)| *write);
            let begun = writes.filter(|it| it.invoked < completed && it.act != u32::MAX);
            begun.max_by_key(|write| write.completed)
        });
        let last = self.last_before(act).map(|last| last.act);
        let last = last.filter(|&last| last != u32::MAX);
        (source.map(|write| write.act), last)
    }
}

/// Adds a completion to the two latest.
fn later([first, second]: Latest, new: (u64, Slot)) -> Latest {
    let is_same = |it: Option<(u64, Slot)>| it.is_some_and(|it| it.1 == new.1);
    if is_same(first) {
        return [first.max(Some(new)), second];
    }
    let second = match is_same(second) {
        true => second.max(Some(new)),
        false => Some(new).max(second),
    };
    match second > first && is_same(second) {
        true => [second, first],
        false => [first, second],
    }
}
