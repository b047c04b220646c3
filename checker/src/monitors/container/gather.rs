//! Groups the operations on a container by value, for the monitors of queues, stacks and priority
//! queues.

use rustc_hash::FxHashMap;

use super::{Blame, Contents, EmptyRead, Failure, ItemOp, Lifespan, OP_BYTES, PeekOp};
use crate::linearizability::limiter::Limiter;
use crate::monitors::{Interval, NEVER, NONE, TimedOp, check_limit};
use crate::sort::sort_by_u64;

impl Contents {
    /// Groups the operations. Fails if a value was put in twice, some operations have no valid
    /// order, or `limiter` stops.
    pub(super) fn new(
        intervals: &[Interval<ItemOp>],
        limiter: &mut Limiter<'_>,
    ) -> Result<Self, Failure> {
        // Puts come first, because a take may be listed before the put of its value.
        let mut index = ValueIndex::default();
        for (operation, interval) in (0..).zip(intervals) {
            check_limit(limiter, OP_BYTES * operation as usize)?;
            if let ItemOp::Put(value) = interval.operation {
                index.put(value, operation, interval)?;
            }
        }

        let mut contents = Contents::default();
        for operation in 0..intervals.len() as u32 {
            check_limit(limiter, OP_BYTES * intervals.len())?;
            contents.add_read(operation, intervals, &mut index)?;
        }

        // Sort by value, and then by time. An invocation is a position of 32 bits, so it fits in
        // the low half.
        sort_by_u64(&mut contents.peeks, |peek| {
            u64::from(peek.value) << 32 | peek.from
        });
        // `pending` has the takes with an unknown outcome.
        contents.pending.sort_unstable();
        contents.values = index.held;
        contents.narrow()?;
        Ok(contents)
    }

    /// Adds an operation if it is a take or a peek. Fails if its value was never put in, or is
    /// taken twice.
    fn add_read(
        &mut self,
        operation: u32,
        intervals: &[Interval<ItemOp>],
        index: &mut ValueIndex,
    ) -> Result<(), Failure> {
        let interval = &intervals[operation as usize];
        let (from, until) = (interval.from(), interval.until());

        match (interval.operation, interval.completed) {
            (ItemOp::Put(_), _) | (ItemOp::Peek(_), None) => {}
            (ItemOp::Take(_), None) => self.pending.push(TimedOp::new(from, operation)),
            (ItemOp::Take(None) | ItemOp::Peek(None), Some(_)) => {
                self.empties.push(EmptyRead {
                    from,
                    until,
                    operation,
                });
            }
            (ItemOp::Take(Some(value)), Some(_)) => {
                let held = index.find_value(value, operation, intervals)?;
                if held.is_taken() {
                    return Err(Failure::Refuted(vec![held.put, held.take, operation]));
                }
                held.record_read(operation, interval);
                held.take = operation;
                held.take_until = until;
            }
            (ItemOp::Peek(Some(value)), Some(_)) => {
                let held = index.find_value(value, operation, intervals)?;
                held.record_read(operation, interval);
                self.peeks.push(PeekOp {
                    value,
                    from: from.max(held.put_from),
                    until,
                    operation,
                });
            }
        }
        Ok(())
    }

    /// Narrows the time in which each operation can have taken effect, using the other operations
    /// on the same value.
    fn narrow(&mut self) -> Result<(), Blame> {
        for held in &mut self.values {
            // The value was seen before its put began.
            if held.seen < held.put_from {
                return Err(vec![held.put, held.seen_by]);
            }
            // The take ended before another operation on the value began.
            if held.take_until < held.take_from {
                return Err(vec![held.put, held.take, held.take_from_by]);
            }

            held.put_until = held.put_until.min(held.seen);
            if !held.is_taken() {
                held.take_from = NEVER;
            }
        }
        sort_by_u64(&mut self.values, |held| held.take_from);
        Ok(())
    }
}

impl Lifespan {
    /// Records a take or a peek. Updates `seen`, the earliest completion of an operation that saw
    /// the value, and `take_from`, the latest invocation of an operation on it.
    fn record_read(&mut self, operation: u32, interval: &Interval<ItemOp>) {
        if interval.until() < self.seen {
            (self.seen, self.seen_by) = (interval.until(), operation);
        }
        if interval.from() > self.take_from {
            (self.take_from, self.take_from_by) = (interval.from(), operation);
        }
    }
}

#[derive(Default)]
struct ValueIndex {
    held: Vec<Lifespan>,
    places: FxHashMap<u32, u32>,
    /// The puts with an unknown outcome whose value has not been seen. They are ignored unless it
    /// is.
    unseen: FxHashMap<u32, u32>,
}

impl ValueIndex {
    fn put(&mut self, value: u32, put: u32, interval: &Interval<ItemOp>) -> Result<(), Failure> {
        if self.places.contains_key(&value) || self.unseen.contains_key(&value) {
            // A repeated value is legal, but these monitors support only distinct values.
            return Err(Failure::Undecided);
        }
        if interval.completed.is_some() {
            self.add(value, put, interval);
        } else {
            self.unseen.insert(value, put);
        }
        Ok(())
    }

    fn add(&mut self, value: u32, put: u32, interval: &Interval<ItemOp>) -> usize {
        let place = self.held.len();
        self.places.insert(value, place as u32);
        self.held.push(Lifespan {
            value,
            put,
            put_from: interval.from(),
            put_until: interval.until(),
            take: NONE,
            take_until: NEVER,
            seen: NEVER,
            seen_by: NONE,
            take_from: interval.from(),
            take_from_by: put,
        });
        place
    }

    /// Returns the lifespan of the value that the operation `by` saw. Fails if nothing put that
    /// value.
    fn find_value(
        &mut self,
        value: u32,
        by: u32,
        intervals: &[Interval<ItemOp>],
    ) -> Result<&mut Lifespan, Failure> {
        let place = match self.places.get(&value) {
            Some(&place) => place as usize,
            // Seeing the value proves that a put with an unknown outcome took effect.
            None => match self.unseen.remove(&value) {
                Some(put) => self.add(value, put, &intervals[put as usize]),
                None => return Err(Failure::Refuted(vec![by])),
            },
        };
        Ok(&mut self.held[place])
    }
}
