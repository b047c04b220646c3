//! Finds a moment for each operation that found a container empty. Any moment will do at which no
//! value must be inside, whatever the order of the other operations is.
//!
//! To see why, take such a moment, and any valid order of the other operations. Call a value
//! *early* if it can be put and taken before the moment. Every other value is *late*: it can be put
//! after the moment. Move the operations on the early values to the front. Both groups keep their
//! order, and the container is empty between them.
//!
//! For example, `a` and `c` are early, and `b` is late:
//!
//! ```text
//! before   put a, put b, take a, take b, put c, take c
//! after    put a, take a, put c, take c, (empty), put b, take b
//! ```

use super::Contents;
use crate::monitors::empty_intervals::{BusySpan, gap_finder, min_cover};
use crate::monitors::{Blame, TimedOp};
use crate::sort::sort_by_u64;

impl Contents {
    /// Returns the earliest possible moment of each operation that found the container empty,
    /// sorted.
    pub(in crate::monitors) fn empty_moments(&self) -> Result<Vec<TimedOp>, Blame> {
        if self.empties.is_empty() {
            return Ok(Vec::new());
        }

        let next_gap = gap_finder(self.busy_spans());
        let mut moments = Vec::with_capacity(self.empties.len());
        for empty in &self.empties {
            let moment = next_gap(empty.from);
            if moment > empty.until {
                // The container was never empty during the operation. Blame the values that cover
                // its interval.
                let mut blame = self.blame(&min_cover(self.busy_spans(), empty.from, empty.until));
                blame.push(empty.operation);
                return Err(blame);
            }
            moments.push(TimedOp::new(moment, empty.operation));
        }

        moments.sort_unstable();
        Ok(moments)
    }

    /// Returns the spans during which the values are certainly inside.
    ///
    /// A value that may stay (`Fate::MayStay`) needs a take of unknown outcome to leave. So the
    /// container can be empty only once as many such takes have begun as such values were put. To
    /// express that, the first of these values stays until the first take begins, the next until
    /// the second, and so on. This only counts: it does not say which take removes which value, so
    /// it holds for any container.
    fn busy_spans(&self) -> Vec<BusySpan> {
        let inside = (0..).zip(&self.values);
        let mut inside: Vec<BusySpan> = inside
            .map(|(index, lifespan)| lifespan.inside(index))
            .collect();

        let all = 0..self.values.len();
        let mut may_stay: Vec<usize> = all.filter(|&index| self.values[index].may_stay()).collect();
        sort_by_u64(&mut may_stay, |&index| inside[index].after);
        for (used, index) in may_stay.into_iter().enumerate() {
            inside[index].before = inside[index].before.max(self.pending_take(used).time);
        }
        inside
    }
}
