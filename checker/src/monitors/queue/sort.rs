//! Sorts the values of a queue into the order in which they pass through it.
//!
//! Each value has two spans of time: its enqueue, and its time in front. If a span of `a` ends
//! before the same span of `b` begins, `a` must come first. That gives two relations. The sort
//! repeatedly takes a value that is *minimal* in both: no remaining value must come before it.
//!
//! If there is no such value, two values are enough to show it. Among the remaining values, let `a`
//! be the one whose enqueue ends first, and `b` the one whose time in front ends first. Then `a` is
//! minimal in the first relation, so some value precedes it in the second. So does `b`, which ends
//! no later. In the same way, `a` precedes `b` in the first relation, which is a contradiction.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::TimeSpan;
use super::front_times::FrontTime;
use crate::linearizability::limiter::Limiter;
use crate::monitors::container::{Contents, Lifespan, OP_BYTES};
use crate::monitors::{Blame, Failure, Time, check_limit};
use crate::sort::argsort;

/// Sorts the values in `part`, which are indices into `contents.values` and `fronts`.
pub(super) fn sort_part(
    contents: &Contents,
    fronts: &[FrontTime],
    part: &[usize],
    limiter: &mut Limiter<'_>,
) -> Result<Vec<usize>, Failure> {
    let values = &contents.values;
    let enqueues = part.iter().map(|&value| TimeSpan {
        from: values[value].put_from,
        until: values[value].put_until,
    });
    let in_front = part.iter().map(|&value| fronts[value].time);
    let mut relations = [
        MinimalSpans::new(enqueues.collect()),
        MinimalSpans::new(in_front.collect()),
    ];

    let mut ready = ReadyValues::new(part.len());
    let mut done = vec![false; part.len()];
    let mut order = Vec::with_capacity(part.len());
    while order.len() < part.len() {
        check_limit(limiter, OP_BYTES * values.len())?;
        for relation in &mut relations {
            relation.advance(&done, |position| {
                ready.mark_minimal(position, &values[part[position]])
            });
        }

        let Some(position) = ready.pop() else {
            // Blame the values `a` and `b` of the argument above.
            let firsts = relations
                .iter()
                .filter_map(|relation| relation.first_to_end(&done));
            let firsts = firsts.map(|position| part[position]);
            return Err(blame_fronts(contents, fronts, firsts).into());
        };
        done[position] = true;
        order.push(part[position]);
    }
    Ok(order)
}

/// Blames these values, and those that narrowed their times in front.
fn blame_fronts(
    contents: &Contents,
    fronts: &[FrontTime],
    values: impl Iterator<Item = usize>,
) -> Blame {
    let values: Vec<usize> = values
        .flat_map(|value| fronts[value].values_to_blame(value))
        .collect();
    contents.blame(&values)
}

/// The values of a part that are minimal in both relations, by their positions in the part.
struct ReadyValues {
    /// The number of relations in which each value is minimal.
    minimal_in: Vec<u8>,
    /// The values whose fate is certain: they are known to leave, or known to remain.
    certain: Vec<usize>,
    /// The values that may either stay, or leave by a dequeue of unknown outcome. Each has the end
    /// of its enqueue.
    may_stay: BinaryHeap<Reverse<(Time, usize)>>,
}

impl ReadyValues {
    fn new(count: usize) -> Self {
        ReadyValues {
            minimal_in: vec![0; count],
            certain: Vec::new(),
            may_stay: BinaryHeap::new(),
        }
    }

    /// Records that a value has become minimal in one more relation.
    fn mark_minimal(&mut self, position: usize, lifespan: &Lifespan) {
        self.minimal_in[position] += 1;
        if self.minimal_in[position] < 2 {
            return;
        }

        if lifespan.may_stay() {
            self.may_stay.push(Reverse((lifespan.put_until, position)));
        } else {
            self.certain.push(position);
        }
    }

    /// Takes a ready value. Values that may stay come last. Among them, the one whose enqueue ended
    /// first is taken, because every value that was enqueued after that end must wait for it.
    fn pop(&mut self) -> Option<usize> {
        self.certain
            .pop()
            .or_else(|| self.may_stay.pop().map(|Reverse((_, position))| position))
    }
}

/// Finds the minimal elements of an interval order, while other elements are removed. A span is
/// minimal if no remaining span ends before it begins. Here a value is its position in the part,
/// and `done` marks the removed ones.
struct MinimalSpans {
    spans: Vec<TimeSpan>,
    /// The values, sorted by the beginnings of their spans.
    by_from: Vec<u32>,
    /// The values, sorted by the ends of their spans.
    by_until: Vec<u32>,
    /// The length of the prefix of `by_from` that is minimal.
    begun: usize,
    /// The length of the prefix of `by_until` that is done.
    ended: usize,
}

impl MinimalSpans {
    fn new(spans: Vec<TimeSpan>) -> Self {
        MinimalSpans {
            by_from: argsort(spans.len(), &|value| spans[value].from),
            by_until: argsort(spans.len(), &|value| spans[value].until),
            spans,
            begun: 0,
            ended: 0,
        }
    }

    /// Reports the values that have become minimal.
    fn advance(&mut self, done: &[bool], mut found: impl FnMut(usize)) {
        while let Some(&value) = self.by_until.get(self.ended)
            && done[value as usize]
        {
            self.ended += 1;
        }

        let Some(&first) = self.by_until.get(self.ended) else {
            return;
        };
        // A span is minimal if it begins no later than the first remaining span ends.
        let until = self.spans[first as usize].until;
        while let Some(&value) = self.by_from.get(self.begun)
            && self.spans[value as usize].from <= until
        {
            self.begun += 1;
            found(value as usize);
        }
    }

    /// Returns the value that ends first among those that are not done.
    fn first_to_end(&self, done: &[bool]) -> Option<usize> {
        let mut left = self.by_until[self.ended..].iter().map(|&it| it as usize);
        left.find(|&value| !done[value])
    }
}
