//! The first step in checking that the history of a queue, a stack or a priority queue is
//! linearizable: groups its puts, takes and peeks by value.
//!
//! Each value gets a `Lifespan`, with the times at which it can have entered and left the
//! container. A take or a peek *sees* the value that it returns. The put takes effect before each
//! operation that sees the value, and the take after all others. That narrows their times:
//!
//! ```text
//! 0..9   put 7     takes effect in 0..4, because the peek has seen 7 by then
//! 2..4   peek 7
//! 3..8   take 7    takes effect in 5..8, because 7 is still there for the next peek
//! 5..6   peek 7
//! ```
//!
//! If no time is left, the history is not linearizable. The error then has a `Blame`: the few
//! operations that have no valid order even by themselves. Operations are named by their indices in
//! `intervals`.

use rustc_hash::FxHashMap;

use super::{Contents, EmptyRead, Fate, ItemOp, Lifespan, OP_BYTES, PeekOp};
use crate::linearizability::limiter::Limiter;
use crate::monitors::{Blame, Failure, Interval, NEVER, NONE, TimedOp, check_limit};
use crate::sort::sort_by_u64;

impl Contents {
    /// Groups the operations. Fails if a value was put in twice, if the operations on one value
    /// have no valid order, or if `limiter` has run out of time or memory.
    pub(super) fn new(
        intervals: &[Interval<ItemOp>],
        limiter: &mut Limiter<'_>,
    ) -> Result<Self, Failure> {
        // Puts come first, because a take may be listed before the put of its value.
        let mut lifespans = Lifespans::default();
        for (operation, interval) in (0..).zip(intervals) {
            check_limit(limiter, OP_BYTES * operation as usize)?;
            if let ItemOp::Put(value) = interval.operation {
                lifespans.add_put(value, operation, interval)?;
            }
        }

        let mut contents = Contents::default();
        for operation in 0..intervals.len() as u32 {
            check_limit(limiter, OP_BYTES * intervals.len())?;
            contents.add_take_or_peek(operation, intervals, &mut lifespans)?;
        }

        // Sort by value, and then by time. A time is the position of an event in the history, so it
        // fits in the low 32 bits.
        sort_by_u64(&mut contents.peeks, |peek| {
            u64::from(peek.value) << 32 | peek.from
        });
        // Sort the takes with an unknown outcome by their invocations.
        contents.pending.sort_unstable();
        contents.values = lifespans.all;
        contents.narrow()?;
        Ok(contents)
    }

    /// Adds an operation if it is a take or a peek. Fails if its value was never put in, or is
    /// taken twice.
    fn add_take_or_peek(
        &mut self,
        operation: u32,
        intervals: &[Interval<ItemOp>],
        lifespans: &mut Lifespans,
    ) -> Result<(), Failure> {
        let interval = &intervals[operation as usize];
        let (from, until) = (interval.from(), interval.until());

        match (interval.operation, interval.completed) {
            // The puts are added already. A peek with an unknown outcome changes and shows nothing.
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
                let lifespan = lifespans.of_seen_value(value, operation, intervals)?;
                if let Fate::TakenBy(first_take) = lifespan.fate {
                    return Err(Failure::Refuted(vec![lifespan.put, first_take, operation]));
                }
                lifespan.record_sighting(operation, interval);
                lifespan.fate = Fate::TakenBy(operation);
                lifespan.take_until = until;
            }
            (ItemOp::Peek(Some(value)), Some(_)) => {
                let lifespan = lifespans.of_seen_value(value, operation, intervals)?;
                lifespan.record_sighting(operation, interval);
                self.peeks.push(PeekOp {
                    value,
                    // The peek cannot have seen the value before its put began.
                    from: from.max(lifespan.put_from),
                    until,
                    operation,
                });
            }
        }
        Ok(())
    }

    /// Narrows the time of each put, as in the header, and fails if a put or a take has no time
    /// left. Then sorts the values by the earliest time at which they can leave, so that those that
    /// are never taken come last.
    fn narrow(&mut self) -> Result<(), Blame> {
        for lifespan in &mut self.values {
            // The value was seen before its put began.
            if lifespan.seen < lifespan.put_from {
                return Err(vec![lifespan.put, lifespan.seen_by]);
            }
            // The take ended before another operation on the value began.
            if let Fate::TakenBy(take) = lifespan.fate
                && lifespan.take_until < lifespan.take_from
            {
                return Err(vec![lifespan.put, take, lifespan.take_from_by]);
            }

            lifespan.put_until = lifespan.put_until.min(lifespan.seen);
            if lifespan.fate == Fate::Stays {
                lifespan.take_from = NEVER;
            }
        }
        sort_by_u64(&mut self.values, |lifespan| lifespan.take_from);
        Ok(())
    }
}

impl Lifespan {
    /// Records a take or a peek that saw the value. This may tighten two limits:
    ///
    /// - `seen` is the earliest completion of such an operation. The value was put in by then.
    /// - `take_from` is the latest invocation of any operation on the value, which cannot have left
    ///   before then.
    ///
    /// `seen_by` and `take_from_by` name the operations that set the limits, for the blame.
    fn record_sighting(&mut self, operation: u32, interval: &Interval<ItemOp>) {
        if interval.until() < self.seen {
            (self.seen, self.seen_by) = (interval.until(), operation);
        }
        if interval.from() > self.take_from {
            (self.take_from, self.take_from_by) = (interval.from(), operation);
        }
    }
}

/// The lifespans while they are being built.
#[derive(Default)]
struct Lifespans {
    all: Vec<Lifespan>,
    /// For each value, the index of its lifespan in `all`.
    index_of_value: FxHashMap<u32, u32>,
    /// The puts with an unknown outcome, by their values. Such a put gets a lifespan only once an
    /// operation has seen its value. Otherwise it counts as failed.
    unconfirmed_puts: FxHashMap<u32, u32>,
}

impl Lifespans {
    fn add_put(
        &mut self,
        value: u32,
        put: u32,
        interval: &Interval<ItemOp>,
    ) -> Result<(), Failure> {
        if self.index_of_value.contains_key(&value) || self.unconfirmed_puts.contains_key(&value) {
            // A repeated value is legal, but these monitors support only distinct values.
            return Err(Failure::Undecided);
        }
        if interval.completed.is_some() {
            self.begin_lifespan(value, put, interval);
        } else {
            self.unconfirmed_puts.insert(value, put);
        }
        Ok(())
    }

    /// Adds the lifespan of a value that nothing has seen or taken yet. Returns its index.
    fn begin_lifespan(&mut self, value: u32, put: u32, interval: &Interval<ItemOp>) -> usize {
        let index = self.all.len();
        self.index_of_value.insert(value, index as u32);
        self.all.push(Lifespan {
            value,
            put,
            put_from: interval.from(),
            put_until: interval.until(),
            fate: Fate::Stays,
            take_until: NEVER,
            seen: NEVER,
            seen_by: NONE,
            take_from: interval.from(),
            take_from_by: put,
        });
        index
    }

    /// Returns the lifespan of the value that the operation `by` saw. Fails if nothing put that
    /// value.
    fn of_seen_value(
        &mut self,
        value: u32,
        by: u32,
        intervals: &[Interval<ItemOp>],
    ) -> Result<&mut Lifespan, Failure> {
        let index = match self.index_of_value.get(&value) {
            Some(&index) => index as usize,
            // Seeing the value proves that a put with an unknown outcome took effect.
            None => match self.unconfirmed_puts.remove(&value) {
                Some(put) => self.begin_lifespan(value, put, &intervals[put as usize]),
                None => return Err(Failure::Refuted(vec![by])),
            },
        };
        Ok(&mut self.all[index])
    }
}
