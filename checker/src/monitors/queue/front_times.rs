//! Computes when each value of a queue is in front.
//!
//! The peeks of a value and its dequeue all happen while it is in front. `seen` is the first
//! completion among these operations, and `take_from` the last invocation. There are two cases:
//!
//! ```text
//!            they overlap                 one ends before another begins
//! peek       |---------|                  |---|
//! dequeue         |---------|                         |---|
//!         take_from    seen                 seen      take_from
//! in front        ?????? at some moment        ======= all the time
//! ```
//!
//! The second sort of span is *tight*. No other value can be in front during it.
//!
//! A tight span excludes the events at its ends. To express that, all times in this file are
//! doubled: 2t is the event at t, and 2t + 1 lies between t and t + 1.

use super::TimeSpan;
use crate::monitors::container::{Contents, Lifespan};
use crate::monitors::{Blame, Time};
use crate::sort::sort_by_u64;

/// The time in which a value is in front.
pub(super) struct FrontTime {
    /// The span, in doubled times. It may only be compared with the spans of other `FrontTime`s.
    pub(super) time: TimeSpan,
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
    pub(super) fn values_to_blame(&self, value: usize) -> Vec<usize> {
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
pub(super) fn front_times(contents: &Contents) -> Result<Vec<FrontTime>, Blame> {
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
