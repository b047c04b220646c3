//! Decides the linearizability of a FIFO queue in which every enqueued value is distinct, without
//! trying all orders.
//!
//! Two relations say that a value `a` must pass through the queue before a value `b`:
//!
//! - The enqueue of `a` ended before the enqueue of `b` began.
//! - An operation that saw `a` in front (a dequeue or a peek) ended before one that saw `b` began.
//!
//! Each is an interval order, and a cycle in their union contains a cycle of two values. So the
//! history is valid exactly if the relations never contradict each other for two values (the
//! patterns of Henzinger, Sezgin and Vafeiadis, "Aspect-Oriented Linearizability Proofs", CONCUR
//! 2013). Repeatedly taking a value that is minimal in both yields the order.
//!
//! This history is valid: the enqueues overlap, so `b` may have entered first. If the enqueue of
//! `a` had ended at 1, it would be invalid.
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
//! other value can be. Such a span of time is *tight*.
//!
//! `find_order` has three steps:
//!
//! 1. `front_times` computes when each value is in front, which gives the second relation.
//! 2. Each operation that found the queue empty gets a moment. `split_values` *cuts* the history at
//!    these moments into independent *parts*.
//! 3. `OrderBuilder::arrange` sorts the values of each part, and lists their operations.
//!
//! A failure *blames* a few operations that have no order by themselves. The input has a `Lifespan`
//! for each value, with these times:
//!
//! | field | meaning | if there is no such operation |
//! |---|---|---|
//! | `put_from`, `put_until` | the earliest and latest time of the enqueue | |
//! | `seen` | the first completion of a peek or dequeue of the value | the infinite future |
//! | `take_from` | the earliest time of the dequeue: after all calls on the value began | the infinite future |
//!
//! Dequeues of unknown outcome are handled by `container::decide`, which may call `find_order`
//! several times. In one of these attempts, a value that no completed dequeue took *may stay*: it
//! may either remain in the queue, or be removed by such a dequeue.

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
    let to_item_op = |operation: &Operation| match *operation {
        Operation::Enqueue(value) => ItemOp::Put(value),
        Operation::Dequeue(value) => ItemOp::Take(value),
        Operation::Peek(value) => ItemOp::Peek(value),
    };
    let limiter = &mut Limiter::none();
    decide_ops(&translate(intervals, to_item_op, limiter)?, limiter)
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

    // The moments at which the queue is empty cut the history into independent parts. Each cut has
    // the operations that found the queue empty at its moment.
    let cuts: Vec<&[TimedOp]> = moments
        .chunk_by(|one, other| one.time == other.time)
        .collect();
    let parts = split_values(&contents.values, &cuts);

    let mut last_cut = 0;
    for (index, values) in parts.iter().enumerate() {
        let is_last = index == cuts.len();
        builder.arrange(values, last_cut, is_last, limiter)?;
        for empty_read in cuts.get(index).copied().unwrap_or_default() {
            builder.order.push(empty_read.operation);
            last_cut = empty_read.time;
        }
    }
    Ok(builder.order)
}

/// Groups the values by the cut that they precede, with a last group after all cuts.
///
/// A cut is at a moment when no value has to be inside. So each value can either be dequeued by
/// then, or be enqueued afterwards. A value goes before the first cut by which it can be dequeued.
///
/// A value that may stay goes as late as possible instead, because more dequeues of unknown outcome
/// have begun by then. Its limit is the first cut after its enqueue has ended: it has certainly
/// entered by that cut, so it must also have left.
fn split_values(values: &[Lifespan], cuts: &[&[TimedOp]]) -> Vec<Vec<usize>> {
    let mut parts = vec![Vec::new(); cuts.len() + 1];
    for (value, lifespan) in values.iter().enumerate() {
        let part = if lifespan.may_stay() {
            cuts.partition_point(|cut| cut[0].time <= lifespan.put_until)
        } else {
            cuts.partition_point(|cut| cut[0].time < lifespan.take_from)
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
    /// True if the span is *tight*: the value is in front for all of this time. Otherwise it is in
    /// front only at some moment of it.
    is_tight: bool,
    /// The values whose tight spans moved the beginning and the end of this one.
    narrowed_by: [Option<usize>; 2],
}

/// A span during all of which a value is in front.
#[derive(Clone, Copy)]
struct TightSpan {
    time: TimeSpan,
    value: usize,
}

impl FrontTime {
    fn new(lifespan: &Lifespan) -> Self {
        // The span is tight if one operation that saw the value ended before another one began.
        // Otherwise all these operations overlap, and one moment in their overlap is enough.
        let is_tight = lifespan.seen < lifespan.take_from;
        let (from, until) = if is_tight {
            (2 * lifespan.seen + 1, 2 * lifespan.take_from - 1)
        } else {
            (2 * lifespan.take_from, 2 * lifespan.seen)
        };
        FrontTime {
            time: TimeSpan { from, until },
            is_tight,
            narrowed_by: [None; 2],
        }
    }

    /// Moves both ends out of the `tight` spans of other values, which are disjoint and sorted. For
    /// example, 4..20 becomes 12..20 if another value is in front during 3..11.
    fn avoid(&mut self, tight: &[TightSpan]) {
        if let Some(other) = span_around(tight, self.time.from) {
            self.time.from = other.time.until + 1;
            self.narrowed_by[0] = Some(other.value);
        }
        if let Some(other) = span_around(tight, self.time.until) {
            self.time.until = other.time.from - 1;
            self.narrowed_by[1] = Some(other.value);
        }
    }

    /// Returns `value`, together with the values that narrowed its span.
    fn values_to_blame(&self, value: usize) -> Vec<usize> {
        self.narrowed_by
            .into_iter()
            .flatten()
            .chain([value])
            .collect()
    }
}

/// Returns the tight span that strictly contains this time, if there is one.
fn span_around(tight: &[TightSpan], doubled_time: Time) -> Option<&TightSpan> {
    let begun = tight.partition_point(|span| span.time.from < doubled_time);
    tight[..begun]
        .last()
        .filter(|span| doubled_time < span.time.until)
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
            return Err(contents.blame(&front.values_to_blame(value)));
        }
    }
    Ok(fronts)
}

/// Builds the order of operations, one independent part at a time.
struct OrderBuilder<'a> {
    contents: &'a Contents,
    /// The time in front of each value.
    fronts: Vec<FrontTime>,
    /// The number of dequeues of unknown outcome that the order uses.
    pending_used: usize,
    order: Vec<u32>,
}

impl OrderBuilder<'_> {
    /// Appends the operations on the values of one part, all of them from the time `since` on.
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
        // The position in `values` from which on values may remain in the queue. Before a cut, all
        // must leave.
        let first_to_stay = if is_last {
            self.last_in_front(&values)
        } else {
            values.len()
        };

        let mut enqueues = Timeline::new(since, values.len());
        // The peeks and the dequeues.
        let mut front_ops = Timeline::new(since, values.len());
        for (position, value) in values.into_iter().enumerate() {
            let lifespan = &contents.values[value];
            enqueues.push(lifespan.put_from, lifespan.put);
            // A value cannot be seen before it was enqueued.
            front_ops.now = front_ops.now.max(enqueues.now);
            for peek in contents.peeks_of(lifespan) {
                front_ops.push(peek.from, peek.operation);
            }

            if lifespan.may_stay() {
                if position < first_to_stay {
                    // Use the next dequeue of unknown outcome. There may be none, or it may have
                    // begun too late. `container::decide` checks the order for that, and tries
                    // another way.
                    let take = contents.pending_take(self.pending_used);
                    self.pending_used += 1;
                    front_ops.push(take.time, take.operation);
                }
            } else if lifespan.is_taken() {
                front_ops.push(lifespan.take_from, lifespan.take);
            }
        }

        self.append_merged(enqueues, front_ops);
        Ok(())
    }

    /// Returns the position of the last value that must come to the front, because an operation saw
    /// it there; 0 if there is none. All values before it must leave to let it through. From there
    /// on, the values that may stay do so.
    fn last_in_front(&self, values: &[usize]) -> usize {
        let last = values.iter().rposition(|&value| {
            let lifespan = &self.contents.values[value];
            !lifespan.may_stay() || !self.contents.peeks_of(lifespan).is_empty()
        });
        last.unwrap_or(0)
    }

    /// Appends both timelines in the order of time. At the same time, enqueues come first.
    fn append_merged(&mut self, enqueues: Timeline, front_ops: Timeline) {
        let mut enqueues = enqueues.ops.into_iter().peekable();
        for front_op in front_ops.ops {
            while let Some(enqueue) = enqueues.next_if(|enqueue| enqueue.time <= front_op.time) {
                self.order.push(enqueue.operation);
            }
            self.order.push(front_op.operation);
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
                relation.advance(&done, |position| {
                    ready.mark_minimal(position, &values[part[position]])
                });
            }

            let Some(position) = ready.pop() else {
                // No value is minimal in both relations: the first to be enqueued cannot be the
                // first to leave.
                let firsts = relations
                    .iter()
                    .filter_map(|relation| relation.first_to_end(&done));
                return Err(self
                    .blame_fronts(firsts.map(|position| part[position]))
                    .into());
            };
            done[position] = true;
            order.push(part[position]);
        }
        Ok(order)
    }

    /// Blames these values, and those that narrowed their times in front.
    fn blame_fronts(&self, values: impl Iterator<Item = usize>) -> Blame {
        let values: Vec<usize> = values
            .flat_map(|value| self.fronts[value].values_to_blame(value))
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
    /// The values whose fate is certain: they are known to leave, or known to remain.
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

    // Defines the tests against brute force and on long histories. With 0, the long ones have no
    // unknown outcomes.
    tried!(CASE; [0]);
}
