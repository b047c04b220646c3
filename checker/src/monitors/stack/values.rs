//! The values of a stack's history that have not been ordered yet. Finds a moment at which the
//! stack can be empty (a *cut*), or a value that can lie below all others (the *bottom*).
//!
//! A value is its index among all values, sorted by `take_from`: the earliest time of its pop. The
//! stack can become empty only when a value is popped. So the only cuts to consider are those
//! *after a value*, at its `take_from`, and each *part* of the history is a range of values.
//!
//! A value *forbids* the cuts at which it must be inside. Here `b` forbids the cut after `a`:
//!
//! ```text
//! value   push ends   pop begins   values that forbid the cut after it
//! 0: a    1           4            1
//! 1: b    3           6            0
//! ```

use std::ops::Range;

use super::blame::{BlockedPeek, blame_part};
use super::candidates::Candidates;
use crate::linearizability::limiter::Limiter;
use crate::monitors::container::{Contents, Lifespan, OP_BYTES, PeekOp};
use crate::monitors::segment_tree::{CountTree, MinTree};
use crate::monitors::{Failure, NEVER, Time, TimedOp, check_limit};

/// A value that can be below all others of its part.
pub(super) struct Bottom {
    pub(super) value: usize,
    /// The moments of the value's peeks, sorted.
    pub(super) peeks: Vec<TimedOp>,
}

pub(super) struct StackValues<'a> {
    contents: &'a Contents,
    lifespans: &'a [Lifespan],
    /// The earliest time of each value's pop, in ascending order.
    take_from: Vec<Time>,
    /// For each value, the number of values that forbid the cut after it. One tree serves all
    /// parts, because a value forbids no cut before the cut that begins its part.
    cuts: CountTree,
    /// The end of each value's push.
    put_until: MinTree,
    candidates: Candidates,
    /// The last remaining value up to each value, as a union-find structure. Positions are one
    /// higher, and 0 stands for none.
    last_remaining: Vec<u32>,
}

impl<'a> StackValues<'a> {
    pub(super) fn new(contents: &'a Contents) -> Self {
        let lifespans = &contents.values;
        let count = lifespans.len();
        let mut stack = StackValues {
            contents,
            lifespans,
            take_from: lifespans.iter().map(|it| it.take_from).collect(),
            cuts: CountTree::new(count),
            put_until: MinTree::new(lifespans.iter().map(|it| it.put_until)),
            candidates: Candidates::new(lifespans),
            last_remaining: (0..=count as u32).collect(),
        };
        for value in 0..count {
            stack.count_in_cuts(value, 1);
        }
        stack
    }

    /// Adds `by` to the cuts that a value forbids: those after the earlier values whose pops begin
    /// after its push has ended.
    fn count_in_cuts(&mut self, value: usize, by: i64) {
        let put_until = self.lifespans[value].put_until;
        let first_forbidden = self.take_from.partition_point(|&time| time <= put_until);
        self.cuts.add(first_forbidden, value, by);
    }

    /// Drops the removed values from the end of a part.
    pub(super) fn trim(&mut self, part: Range<usize>) -> Range<usize> {
        let mut place = part.end;
        // Follow the union-find links, and shorten the path on the way.
        while self.last_remaining[place] as usize != place {
            let next = self.last_remaining[place] as usize;
            self.last_remaining[place] = self.last_remaining[next];
            place = next;
        }
        part.start..place.max(part.start)
    }

    /// Finds the first cut within a trimmed part that no value forbids. Returns the value that
    /// follows the cut.
    pub(super) fn find_cut(&self, part: &Range<usize>) -> Option<usize> {
        let last = part.end - 1;
        Some(self.cuts.first_free(part.start, last)? + 1)
    }

    /// Returns the end of the values in `part` that can be gone at `time`.
    pub(super) fn gone_by(&self, part: &Range<usize>, time: Time) -> usize {
        let take_from = &self.take_from[part.start..part.end];
        part.start + take_from.partition_point(|&earliest| earliest <= time)
    }

    /// Removes the bottom of a trimmed part. Fails if there is none.
    ///
    /// Each candidate is *lifted* out on trial. If each of its peeks then has a moment at which the
    /// part is empty, it is removed for good. Otherwise it is put back, and tried again after
    /// another candidate has been removed. The pushes of two candidates overlap. So at worst, a
    /// value's peeks are tested once for each push that overlaps its own.
    pub(super) fn remove_bottom(
        &mut self,
        part: &Range<usize>,
        limiter: &mut Limiter<'_>,
    ) -> Result<Bottom, Failure> {
        let first_push_end = self.put_until.min_in(part.start, part.end);
        let last_pop_start = self.take_from[part.end - 1];
        self.candidates.update(part, first_push_end, last_pop_start);

        let mut blocked: Vec<BlockedPeek> = Vec::new();
        while let Some(value) = self.candidates.take(part) {
            check_limit(limiter, OP_BYTES * self.lifespans.len())?;
            self.lift(value);

            match self.time_peeks(value, part) {
                Ok(peeks) => {
                    self.remove_lifted(value);
                    // This value may have been all that blocked the others.
                    for other in blocked {
                        self.candidates.give_back(other.value);
                    }
                    return Ok(Bottom { value, peeks });
                }
                Err(peek) => {
                    self.put_back(value);
                    blocked.push(BlockedPeek { value, peek });
                }
            }
        }

        let is_remaining = |&value: &usize| self.last_remaining[value + 1] as usize == value + 1;
        let remaining: Vec<usize> = (part.start..part.end).filter(is_remaining).collect();
        Err(blame_part(self.contents, &remaining, blocked).into())
    }

    /// Returns the sorted moments for the peeks at a lifted value, or a peek that has no possible
    /// moment.
    fn time_peeks(&self, value: usize, part: &Range<usize>) -> Result<Vec<TimedOp>, PeekOp> {
        let mut moments = Vec::new();
        for peek in self.contents.peeks_of(&self.lifespans[value]) {
            let moment = self.next_gap(part, peek.from);
            if moment > peek.until {
                return Err(*peek);
            }
            moments.push(TimedOp::new(moment, peek.operation));
        }
        Ok(moments)
    }

    /// Returns the first moment from `time` on at which no value in `part` must be inside.
    fn next_gap(&self, part: &Range<usize>, time: Time) -> Time {
        let gone = self.gone_by(part, time);
        // The values before `gone` can be popped by then. If the others can all be pushed
        // afterwards, the stack can be empty at once.
        if self.put_until.min_in(gone, part.end) >= time {
            return time;
        }
        // Otherwise it can next be empty after some pop, at the first cut that no value forbids.
        let cut = self.cuts.first_free(gone, part.end);
        cut.map_or(NEVER, |cut| self.take_from[cut])
    }

    /// Stops counting a value as inside, so that it does not block its own peeks.
    fn lift(&mut self, value: usize) {
        self.count_in_cuts(value, -1);
        self.put_until.set(value, Time::MAX);
    }

    /// Undoes `lift`.
    fn put_back(&mut self, value: usize) {
        self.count_in_cuts(value, 1);
        self.put_until.set(value, self.lifespans[value].put_until);
    }

    /// Removes a lifted value permanently.
    fn remove_lifted(&mut self, value: usize) {
        // The cut after this value no longer exists.
        self.cuts.close(value);
        self.last_remaining[value + 1] = value as u32;
    }
}
