//! Checks the convergence of one counter, for `crdt`.
//!
//! A replica may have received any subset of the updates, so a read may return any of their sums.
//! After an acknowledged `add 5` and an `add 3` of unknown outcome, an early read may return 0, 3, 5
//! or 8. A final read must return 5 or 8.

use tribunal_histories::{Operation, Outcome};

use super::{Crdt, FinalReads, ParsedOp, may_count};
use crate::Specification;
use crate::specification::Counter;
use crate::specification::counter::{CounterCall, CounterReturn};
use crate::verdict::Breach;

/// The maximum number of separate runs in [`SubsetSums`]. Each update can double the number of
/// runs, and takes time in proportion to it.
const RUNS_MAX: usize = 1 << 10;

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
struct CounterRead<'a> {
    op: &'a Operation,
    value: i128,
}

/// Returns the successful reads, in order of completion.
fn counter_reads<'a>(ops: &[ParsedOp<'a, Counter>]) -> Vec<CounterRead<'a>> {
    let mut reads = Vec::new();
    for ParsedOp { op, call, returned } in ops {
        if let (CounterCall::Read, Some(CounterReturn::Value(value))) = (call, returned) {
            reads.push(CounterRead { op, value: *value });
        }
    }
    reads.sort_unstable_by_key(|read| read.op.completed);
    reads
}

/// The updates of one counter that may have taken effect.
struct CounterUpdates<'a> {
    initial: i128,
    /// Each update with its delta, in order of invocation.
    deltas: Vec<(&'a Operation, i128)>,
    /// The greatest common divisor of all deltas.
    step: i128,
}

impl<'a> CounterUpdates<'a> {
    fn new(initial: i128, ops: &[ParsedOp<'a, Counter>]) -> Self {
        let mut deltas = Vec::new();
        for ParsedOp { op, call, .. } in ops {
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

    /// Finds a read whose value is not a sum of updates that began before the read ended.
    fn find_unexpected(&self, reads: &[CounterRead<'a>]) -> Option<Breach<'a>> {
        let mut deltas = self.deltas.iter().peekable();
        let mut possible = SubsetSums::new(self.initial, self.step);

        // Reads are sorted by completion, so the set of possible sums only grows.
        for &CounterRead { op: read, value } in reads {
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
            return Some(Breach::new("unexpected", why, vec![read]));
        }
        None
    }

    /// Finds a final read that differs from the total of the acknowledged updates, whichever
    /// updates of unknown outcome took effect.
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
        let &CounterRead { op: read, value } = reads
            .iter()
            .find(|read| finals.contains(&read.op.invoked) && !possible.contains(read.value))?;

        let mut why = format!("a final read returned {value}, but the updates add up to {total}");
        if !unknown.is_empty() {
            let count = unknown.len();
            why += &format!("; {count} updates of unknown outcome do not explain it");
        }
        Some(Breach::new("lost", why, vec![read]))
    }
}

/// The sums of all subsets of some numbers, stored as *runs* of evenly spaced sums.
struct SubsetSums {
    /// The first and last sum of each run, sorted. The sums within a run are `step` apart.
    runs: Vec<(i128, i128)>,
    step: i128,
}

impl SubsetSums {
    /// Begins with the sum `first`. All numbers that are added must be multiples of `step`.
    fn new(first: i128, step: i128) -> Self {
        let runs = vec![(first, first)];
        SubsetSums { runs, step }
    }

    /// Adds a number that each sum may include or not.
    fn add(&mut self, more: i128) {
        let runs = self.runs.iter().copied();
        let shifted = runs
            .clone()
            .map(|(first, last)| (first + more, last + more));
        let mut all: Vec<(i128, i128)> = runs.chain(shifted).collect();
        all.sort();

        self.runs.clear();
        // Merge runs that overlap or touch.
        for (first, last) in all {
            match self.runs.last_mut() {
                Some((_, end)) if first <= *end + self.step => *end = last.max(*end),
                _ => self.runs.push((first, last)),
            }
        }

        // Allowing too many sums can miss a violation, but never reports a false one.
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
        // `step` is 0 if no update changes the counter, and `max` avoids dividing by it.
        run.is_some_and(|(first, last)| sum <= last && (sum - first) % self.step.max(1) == 0)
    }
}

fn gcd(one: i128, other: i128) -> i128 {
    match other {
        0 => one.abs(),
        _ => gcd(other, one % other),
    }
}
