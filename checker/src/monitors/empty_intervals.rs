//! Finds the moments at which a container can have been empty.
//!
//! A value is certainly inside between the last moment at which it can be put and the first at
//! which it can be taken. Any other moment has all operations on the value before it or after it. A
//! moment outside all such stretches splits the history in two, and the container may have been
//! empty then. Stretches do not include their ends.
//!
//! A value that is put during 0..2 and taken during 6..8 is certainly inside between 2 and 6. So a
//! take during 3..5 cannot find the container empty, but one during 3..7 can.

use super::Time;
use crate::sort::sort_by_u64;

/// The time during which a value is certainly inside, without its ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct BusySpan {
    pub after: Time,
    pub before: Time,
    /// The index of the value.
    pub value: usize,
}

/// Returns a function that finds the first moment, from a given one on, that the stretches do not cover.
pub(super) fn gap_finder(stretches: Vec<BusySpan>) -> impl Fn(Time) -> Time {
    let all = stretches.iter().map(|it| (it.after, it.before));
    let mut all: Vec<_> = all.filter(|(after, before)| after < before).collect();
    all.sort_unstable();

    // Merge the stretches, so that they are disjoint and sorted.
    let mut merged: Vec<(Time, Time)> = Vec::new();
    for (after, before) in all {
        match merged.last_mut() {
            Some(last) if after < last.1 => last.1 = last.1.max(before),
            _ => merged.push((after, before)),
        }
    }

    move |from| {
        let begun = merged.partition_point(|(after, _)| *after < from);
        let around = begun.checked_sub(1).map(|last| merged[last].1);
        around.map_or(from, |before| before.max(from))
    }
}

/// Returns the values of a minimal set of stretches that together cover `from..=until`.
pub(super) fn min_cover(mut stretches: Vec<BusySpan>, from: Time, until: Time) -> Vec<usize> {
    sort_by_u64(&mut stretches, |stretch| stretch.after);

    let mut chain = Vec::new();
    let mut next = stretches.iter().peekable();
    let mut reached = from;
    let mut best: Option<&BusySpan> = None;
    while reached <= until {
        // Among the stretches that have begun, the one that ends last covers most.
        while let Some(stretch) = next.next_if(|stretch| stretch.after < reached) {
            if best.is_none_or(|best| best.before < stretch.before) {
                best = Some(stretch);
            }
        }
        match best {
            Some(best) if best.before > reached => {
                chain.push(best.value);
                reached = best.before;
            }
            _ => break,
        }
    }
    chain
}
