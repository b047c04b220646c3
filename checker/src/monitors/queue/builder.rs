//! Turns the order in which values pass through a queue into an order of operations.
//!
//! The enqueues follow the order of the values, and so do the peeks and dequeues. Each operation
//! happens as early as it can: at its invocation, or with the operation that it must follow.
//!
//! That never delays an operation beyond its end. If it did, it would have ended before an
//! operation on an earlier value began. Its own value would then have been sorted first.
//!
//! A value *may stay* if it can either remain in the queue, or leave by a dequeue of unknown
//! outcome. Such a value leaves only if it is in the way.

use crate::monitors::container::{Contents, Fate};
use crate::monitors::{Time, TimedOp};

/// Builds the order of operations, one part at a time. Between two parts, the queue is empty.
pub(super) struct OrderBuilder<'a> {
    contents: &'a Contents,
    /// The number of dequeues of unknown outcome that the order uses.
    pending_used: usize,
    pub(super) order: Vec<u32>,
}

impl<'a> OrderBuilder<'a> {
    pub(super) fn new(contents: &'a Contents) -> Self {
        OrderBuilder {
            contents,
            pending_used: 0,
            order: Vec::new(),
        }
    }

    /// Appends the operations on the sorted `values` of one part, all from the time `since` on.
    pub(super) fn arrange(&mut self, values: Vec<usize>, since: Time, is_last: bool) {
        let contents = self.contents;
        // The position in `values` from which on values may remain in the queue. Only the last part
        // may leave any.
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

            match lifespan.fate {
                Fate::TakenBy(take) => front_ops.push(lifespan.take_from, take),
                Fate::MayStay if position < first_to_stay => {
                    let take = contents.pending_take(self.pending_used);
                    self.pending_used += 1;
                    front_ops.push(take.time, take.operation);
                }
                Fate::MayStay | Fate::Stays => {}
            }
        }

        self.append_merged(enqueues, front_ops);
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
