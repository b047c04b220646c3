//! Picks a few operations that show by themselves that a part of a stack's history has no order.
//!
//! Such a part has no moment at which the stack can be empty, and no value that can be at the
//! bottom. The blamed values must keep both facts true:
//!
//! - A chain of values, of which one is inside at any time, rules out an empty stack.
//! - The push that ends first and the pop that begins last are the limits that a bottom must meet.
//!   With these two values, each blamed value fails the same limit as in the whole part.
//! - If a blamed value fails only by a peek, the values that are inside during that peek are added.
//!
//! For example, after `push a`, `push b`, `pop -> a` and `pop -> b` in a row, the chain is `b`, and
//! `a` has the push that ends first.

use std::collections::BTreeSet;

use crate::monitors::Blame;
use crate::monitors::container::{Contents, Lifespan, PeekOp};
use crate::monitors::empty_intervals::{BusySpan, min_cover};

/// A peek during which some other value is always inside, so that the peeked value cannot be at the
/// bottom.
pub(super) struct BlockedPeek {
    pub(super) value: usize,
    pub(super) peek: PeekOp,
}

/// Returns the operations to blame. `remaining` has the values of the part, as indices into
/// `contents.values`, sorted by the earliest time of their pops.
pub(super) fn blame_part(
    contents: &Contents,
    remaining: &[usize],
    mut blocked: Vec<BlockedPeek>,
) -> Blame {
    let lifespans = &contents.values;
    let mut values = BTreeSet::from_iter(chain_and_limits(lifespans, remaining));

    // If only a peek keeps a blamed value from the bottom, its blockers are to blame too.
    let mut peeks = Vec::new();
    while let Some(place) = blocked.iter().position(|it| values.contains(&it.value)) {
        let BlockedPeek { value, peek } = blocked.swap_remove(place);
        let others = remaining.iter().filter(|&&other| other != value);
        let spans = others.map(|&other| lifespans[other].inside(other));
        values.extend(min_cover(spans.collect(), peek.from, peek.until));
        peeks.push(peek.operation);
    }

    let mut blame = contents.blame(&Vec::from_iter(values));
    blame.extend(peeks);
    blame
}

/// Picks the values for the first two points above.
fn chain_and_limits(lifespans: &[Lifespan], remaining: &[usize]) -> Vec<usize> {
    let (Some(&first_gone), Some(&last)) = (remaining.first(), remaining.last()) else {
        return Vec::new();
    };

    let inside = |value: &usize| lifespans[*value].inside(*value);
    let inside: Vec<BusySpan> = remaining.iter().map(inside).collect();
    let (begin, end) = (lifespans[first_gone].take_from, lifespans[last].take_from);
    // The stack could become empty at the pops in `begin..end`. Take a minimal set of values of
    // which one is inside at each of those times.
    let mut picked = Vec::new();
    if begin < end {
        picked = min_cover(inside, begin, end - 1);
    }

    // Add the push that ends first, and the pop that begins last unless the chain has such a pop.
    picked.extend(
        remaining
            .iter()
            .min_by_key(|&&value| lifespans[value].put_until),
    );
    if !picked
        .iter()
        .any(|&value| lifespans[value].take_from == end)
    {
        picked.push(last);
    }
    picked
}
