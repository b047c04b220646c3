//! Tracks the moments at which a poll or a peek of a priority queue can take effect. A moment is
//! *free* until `block` is called for a value of higher priority that must be inside then.
//!
//! Some values *may stay*: they remain inside, or leave by a *pending poll*, whose outcome is
//! unknown. Such values block a moment only if too few pending polls have begun to remove them all.
//!
//! Only a few moments are listed: the beginning of each operation that needs a moment, and the
//! times at which a blocked span can end. So if an operation has a free moment at all, its first
//! one is listed. All operations take listed moments, so the others do not matter to `last_free`
//! either.

use crate::monitors::container::{Contents, Lifespan};
use crate::monitors::segment_tree::CountTree;
use crate::monitors::{NEVER, Time};

pub(super) struct FreeMoments {
    /// The listed moments, sorted.
    moments: Vec<Time>,
    /// A count for each of `moments`, which is free unless its count is positive. The count is the
    /// sum of:
    ///
    /// - a huge number for each value that is certainly inside;
    /// - 1 for each value that may stay and has entered, because it needs a pending poll to leave;
    /// - -1 for each pending poll that has begun.
    excess: CountTree,
}

impl FreeMoments {
    pub(super) fn new(contents: &Contents) -> Self {
        // A blocked span can end when its value can first be taken, or when a pending poll begins.
        let take_starts = contents.values.iter().map(|it| it.take_from);
        let mut moments: Vec<Time> = take_starts.chain(contents.pending_starts()).collect();
        // Add the beginnings of the peeks, and of the polls that found the queue empty.
        moments.extend(contents.read_starts());
        moments.sort_unstable();
        moments.dedup();

        let mut free = FreeMoments {
            excess: CountTree::new(moments.len()),
            moments,
        };
        if contents.values.iter().any(Lifespan::may_stay) {
            for from in contents.pending_starts() {
                free.add(from, NEVER + 1, -1);
            }
        }
        free
    }

    /// Returns the first free moment at or after `from`, or `NEVER`.
    pub(super) fn next_free(&self, from: Time) -> Time {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let free = self.excess.first_free(begin, self.moments.len());
        free.map_or(NEVER, |free| self.moments[free])
    }

    /// Returns the last listed moment in `from..=until` that is free.
    pub(super) fn last_free(&self, from: Time, until: Time) -> Option<Time> {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let end = self.moments.partition_point(|moment| *moment <= until);
        Some(self.moments[self.excess.last_free(begin, end)?])
    }

    /// Blocks the moments at which a value must be inside.
    pub(super) fn block(&mut self, lifespan: &Lifespan) {
        /// A count that exceeds the number of operations, so that no polls can offset it.
        const MANY: i64 = 1 << 32;
        // A value that may stay uses up one poll of unknown outcome at every later moment.
        if lifespan.may_stay() {
            self.add(lifespan.put_until + 1, NEVER + 1, 1);
        }
        self.add(lifespan.put_until + 1, lifespan.take_from, MANY);
    }

    /// Adds `by` to the counts of the moments in `from..before`.
    fn add(&mut self, from: Time, before: Time, by: i64) {
        let begin = self.moments.partition_point(|moment| *moment < from);
        let end = self.moments.partition_point(|moment| *moment < before);
        self.excess.add(begin, end, by);
    }
}
