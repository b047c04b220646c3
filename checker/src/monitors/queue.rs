//! Monitors FIFO queues in which every enqueued value is distinct.
//!
//! A value must come before another if its enqueue ended before the other's began, or if an
//! operation that saw it in front did. Each of the two relations is an interval order, and a cycle
//! in their union contains a cycle of two values. So the history is valid exactly if the relations
//! never contradict each other for two values (the patterns of Henzinger, Sezgin and Vafeiadis,
//! "Aspect-Oriented Linearizability Proofs", CONCUR 2013). Repeatedly taking a value that is
//! minimal in both yields the order.
//!
//! This history is valid: the enqueues overlap, so `b` may have entered first. If the enqueue of `a`
//! had ended at 1, it would be invalid.
//!
//! ```text
//! 0..3   enqueue a
//! 2..4   enqueue b
//! 5..6   dequeue -> b
//! 7..8   dequeue -> a
//! ```
//!
//! Peeks go beyond the paper. All peeks of a value and its dequeue happen while it is in front. If
//! one of them ends before another one begins, the value is in front all the time between, and no
//! other value can be.
//!
//! A value *may stay* if no completed dequeue took it, so that only a dequeue of unknown outcome
//! can.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::container::{self, Contents, ItemOp, Lifespan, OP_BYTES, translate};
use super::{Blame, Decision, Failure, Interval, Time, TimedOp, check_limit, to_decision};
use crate::linearizability::limiter::Limiter;
use crate::sort::{argsort, sort_by_u64};

/// An operation on a queue that is empty at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Puts a value at the back.
    Enqueue(u32),
    /// Takes the value in front, if there is one.
    Dequeue(Option<u32>),
    /// Returns the value in front, if there is one.
    Peek(Option<u32>),
}

/// Decides the history of one queue, in O(n log n). Returns `None` if a value is enqueued twice,
/// and for some histories with dequeues of unknown outcome.
pub fn decide(intervals: &[Interval<Operation>]) -> Option<Decision> {
    let role = |operation: &Operation| match *operation {
        Operation::Enqueue(value) => ItemOp::Put(value),
        Operation::Dequeue(value) => ItemOp::Take(value),
        Operation::Peek(value) => ItemOp::Peek(value),
    };
    let limiter = &mut Limiter::none();
    decide_ops(&translate(intervals, role, limiter)?, limiter)
}

pub(crate) fn decide_ops(ops: &[Interval<ItemOp>], limiter: &mut Limiter<'_>) -> Option<Decision> {
    to_decision(container::decide(ops, &find_order, limiter))
}

fn find_order(contents: &Contents, limiter: &mut Limiter<'_>) -> Result<Vec<u32>, Failure> {
    let moments = contents.empty_moments()?;
    let mut builder = OrderBuilder {
        contents,
        fronts: front_times(contents)?,
        pending_used: 0,
        order: Vec::new(),
    };

    // The moments at which the queue is empty cut the history into independent parts.
    let cuts: Vec<&[TimedOp]> = moments
        .chunk_by(|one, other| one.time == other.time)
        .collect();
    let parts = split_values(&contents.values, &cuts);

    let mut since = 0;
    for (index, values) in parts.iter().enumerate() {
        builder.arrange(values, since, index == cuts.len(), limiter)?;
        for empty_read in cuts.get(index).copied().unwrap_or_default() {
            builder.order.push(empty_read.operation);
            since = empty_read.time;
        }
    }
    Ok(builder.order)
}

/// Groups the values by the cut that they precede, with a last group after all cuts. A value comes
/// before the first cut by which it can be gone. A value that may stay comes before the first cut
/// by which it must be gone.
fn split_values(values: &[Lifespan], cuts: &[&[TimedOp]]) -> Vec<Vec<usize>> {
    let mut parts = vec![Vec::new(); cuts.len() + 1];
    for (value, held) in values.iter().enumerate() {
        let part = if held.may_stay() {
            cuts.partition_point(|cut| cut[0].time <= held.put_until)
        } else {
            cuts.partition_point(|cut| cut[0].time < held.take_from)
        };
        parts[part].push(value);
    }
    parts
}

/// A span of time. One span is before another if it ends before the other begins.
#[derive(Clone, Copy, Debug)]
struct TimeSpan {
    from: Time,
    until: Time,
}

/// The time in which a value is in front. Times are doubled here, so that a span can begin just
/// after an event or end just before it: 2t + 1 lies between the events at t and at t + 1.
struct FrontTime {
    time: TimeSpan,
    /// True if the value is in front for all of this time, and false if only at some moment of it.
    is_tight: bool,
    /// The values whose time in front moved the beginning and the end of this one.
    bounds: [Option<usize>; 2],
}

/// A span during all of which a value is in front.
#[derive(Clone, Copy)]
struct TightSpan {
    time: TimeSpan,
    value: usize,
}

impl FrontTime {
    fn new(held: &Lifespan) -> Self {
        // The span is tight if one operation that saw the value ended before another one began.
        // `seen` is the earliest completion of such an operation, and `take_from` is the latest
        // invocation on the value.
        let is_tight = held.seen < held.take_from;
        let (from, until) = if is_tight {
            (2 * held.seen + 1, 2 * held.take_from - 1)
        } else {
            (2 * held.take_from, 2 * held.seen)
        };
        FrontTime {
            time: TimeSpan { from, until },
            is_tight,
            bounds: [None; 2],
        }
    }

    /// Moves both ends out of the `tight` spans, which are disjoint and sorted.
    fn avoid(&mut self, tight: &[TightSpan]) {
        if let Some(other) = span_around(tight, self.time.from) {
            self.time.from = other.time.until + 1;
            self.bounds[0] = Some(other.value);
        }
        if let Some(other) = span_around(tight, self.time.until) {
            self.time.until = other.time.from - 1;
            self.bounds[1] = Some(other.value);
        }
    }

    /// Returns `value`, together with the values in `bounds`.
    fn with_bounds(&self, value: usize) -> Vec<usize> {
        self.bounds.into_iter().flatten().chain([value]).collect()
    }
}

/// Returns the tight span that strictly contains `step`, a doubled time, if there is one.
fn span_around(tight: &[TightSpan], step: Time) -> Option<&TightSpan> {
    let begun = tight.partition_point(|span| span.time.from < step);
    tight[..begun].last().filter(|span| step < span.time.until)
}

/// Computes when each value is in front, outside the times that belong to other values.
fn front_times(contents: &Contents) -> Result<Vec<FrontTime>, Blame> {
    let mut fronts: Vec<FrontTime> = contents.values.iter().map(FrontTime::new).collect();

    // Two values cannot be in front at once.
    let mut tight = Vec::new();
    for (value, &FrontTime { time, is_tight, .. }) in fronts.iter().enumerate() {
        if is_tight {
            tight.push(TightSpan { time, value });
        }
    }
    sort_by_u64(&mut tight, |span| span.time.from);
    for pair in tight.windows(2) {
        if pair[1].time.from <= pair[0].time.until {
            return Err(contents.blame(&[pair[0].value, pair[1].value]));
        }
    }

    // Every other value needs a moment outside these spans.
    for (value, front) in fronts.iter_mut().enumerate() {
        if front.is_tight {
            continue;
        }
        front.avoid(&tight);
        if front.time.until < front.time.from {
            return Err(contents.blame(&front.with_bounds(value)));
        }
    }
    Ok(fronts)
}

/// Builds the order of operations, one independent part at a time.
struct OrderBuilder<'a> {
    contents: &'a Contents,
    fronts: Vec<FrontTime>,
    /// The number of dequeues of unknown outcome that the order uses.
    pending_used: usize,
    order: Vec<u32>,
}

impl OrderBuilder<'_> {
    /// Appends the operations on some values, all of them after `since`.
    ///
    /// Enqueues follow the order of the values, and so do the other operations. Each happens as
    /// early as possible. This respects all intervals, because otherwise two values would have to
    /// precede each other.
    fn arrange(
        &mut self,
        part: &[usize],
        since: Time,
        is_last: bool,
        limiter: &mut Limiter<'_>,
    ) -> Result<(), Failure> {
        let contents = self.contents;
        let values = self.sort_part(part, limiter)?;
        // Before a cut, all values must leave. In the last part, those at the back may stay.
        let leaving = if is_last {
            self.last_in_front(&values)
        } else {
            values.len()
        };

        let mut enqueues = Timeline::new(since, values.len());
        // `reads` has the operations at the front: peeks and dequeues.
        let mut reads = Timeline::new(since, values.len());
        for (place, value) in values.into_iter().enumerate() {
            let held = &contents.values[value];
            enqueues.push(held.put_from, held.put);
            // A value cannot be seen before it was enqueued.
            reads.now = reads.now.max(enqueues.now);
            for peek in contents.peeks_of(held) {
                reads.push(peek.from, peek.operation);
            }

            if held.may_stay() {
                if place < leaving {
                    let take = contents.pending_take(self.pending_used);
                    self.pending_used += 1;
                    reads.push(take.time, take.operation);
                }
            } else if held.is_taken() {
                reads.push(held.take_from, held.take);
            }
        }

        self.append_merged(enqueues, reads);
        Ok(())
    }

    /// Returns the position of the last value that must come to the front. From there on, the
    /// values that may stay do so.
    fn last_in_front(&self, values: &[usize]) -> usize {
        let last = values.iter().rposition(|&value| {
            let held = &self.contents.values[value];
            !held.may_stay() || !self.contents.peeks_of(held).is_empty()
        });
        last.unwrap_or(0)
    }

    /// Appends both timelines in the order of time. At the same time, enqueues come first.
    fn append_merged(&mut self, enqueues: Timeline, reads: Timeline) {
        let mut enqueues = enqueues.ops.into_iter().peekable();
        for read in reads.ops {
            while let Some(enqueue) = enqueues.next_if(|enqueue| enqueue.time <= read.time) {
                self.order.push(enqueue.operation);
            }
            self.order.push(read.operation);
        }
        self.order.extend(enqueues.map(|enqueue| enqueue.operation));
    }

    /// Returns the values in the order in which they pass through the queue.
    fn sort_part(&self, part: &[usize], limiter: &mut Limiter<'_>) -> Result<Vec<usize>, Failure> {
        let values = &self.contents.values;
        let enqueues = part.iter().map(|&value| TimeSpan {
            from: values[value].put_from,
            until: values[value].put_until,
        });
        let fronts = part.iter().map(|&value| self.fronts[value].time);
        let mut relations = [
            MinimalSpans::new(enqueues.collect()),
            MinimalSpans::new(fronts.collect()),
        ];

        let mut ready = ReadyValues::new(part.len());
        let mut done = vec![false; part.len()];
        let mut order = Vec::with_capacity(part.len());
        while order.len() < part.len() {
            check_limit(limiter, OP_BYTES * values.len())?;
            for relation in &mut relations {
                relation.advance(&done, |place| {
                    ready.mark_minimal(place, &values[part[place]])
                });
            }

            let Some(place) = ready.pop() else {
                // No value is minimal in both relations: the first to be enqueued cannot be the
                // first to leave.
                let firsts = relations
                    .iter()
                    .filter_map(|relation| relation.first_to_end(&done));
                return Err(self.blame_fronts(firsts.map(|place| part[place])).into());
            };
            done[place] = true;
            order.push(part[place]);
        }
        Ok(order)
    }

    /// Blames these values, and those that narrowed their times in front.
    fn blame_fronts(&self, values: impl Iterator<Item = usize>) -> Blame {
        let values: Vec<usize> = values
            .flat_map(|value| self.fronts[value].with_bounds(value))
            .collect();
        self.contents.blame(&values)
    }
}

/// Operations in a fixed order, each at the earliest possible time.
struct Timeline {
    now: Time,
    ops: Vec<TimedOp>,
}

impl Timeline {
    fn new(now: Time, capacity: usize) -> Self {
        let ops = Vec::with_capacity(capacity);
        Timeline { now, ops }
    }

    fn push(&mut self, not_before: Time, operation: u32) {
        self.now = self.now.max(not_before);
        self.ops.push(TimedOp::new(self.now, operation));
    }
}

/// The values of a part that are minimal in both relations, by their positions in the part.
struct ReadyValues {
    /// The number of relations in which each value is minimal.
    minimal_in: Vec<u8>,
    certain: Vec<usize>,
    /// The values that may stay, with the ends of their enqueues.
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
    fn mark_minimal(&mut self, place: usize, held: &Lifespan) {
        self.minimal_in[place] += 1;
        if self.minimal_in[place] < 2 {
            return;
        }

        if held.may_stay() {
            self.may_stay.push(Reverse((held.put_until, place)));
        } else {
            self.certain.push(place);
        }
    }

    /// Takes a ready value. Values that may stay come last. Among them, the one whose enqueue ended
    /// first is taken, because every value that was enqueued after that end must wait for it.
    fn pop(&mut self) -> Option<usize> {
        self.certain
            .pop()
            .or_else(|| self.may_stay.pop().map(|Reverse((_, place))| place))
    }
}

/// Finds the minimal elements of an interval order, while other elements are removed.
struct MinimalSpans {
    spans: Vec<TimeSpan>,
    by_from: Vec<u32>,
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

#[cfg(test)]
mod tests {
    use rustc_hash::FxHashSet;

    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{Random, SimQueue};

    fn any(random: &mut Random) -> Operation {
        let value = 1 + random.below(8) as u32;
        match random.below(8) {
            0 | 1 => Operation::Enqueue(value),
            2..=4 => Operation::Dequeue(Some(value)),
            5 => Operation::Dequeue(None),
            6 => Operation::Peek(Some(value)),
            _ => Operation::Peek(None),
        }
    }

    fn qualifies(intervals: &[Interval<Operation>]) -> bool {
        let mut seen = FxHashSet::default();
        intervals.iter().all(|interval| match interval.operation {
            Operation::Enqueue(value) => seen.insert(value),
            Operation::Dequeue(_) => interval.completed.is_some(),
            Operation::Peek(_) => true,
        })
    }

    const CASE: MonitorCase<SimQueue> = MonitorCase {
        decide,
        any,
        qualifies,
        blames_what_has_no_order: true,
    };

    tried!(CASE; [0]);
}
