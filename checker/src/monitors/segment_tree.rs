//! Segment trees: arrays in which an update or a query of a range takes O(log n). The fast checkers
//! of stacks, priority queues and counters use them. A range `from..to` excludes its end.
//!
//! | tree | changes | finds |
//! |---|---|---|
//! | `MinTree` | one number | the minimum of a range, or a small number in it |
//! | `CountTree` | all counts in a range | the first or last count in a range that is at most zero |
//! | `MaxTree` | one number, or all before a position | the maximum of all |
//!
//! Node 1 is the root, the children of node `n` are `2n` and `2n + 1`, and the leaves begin at
//! `width`.

use std::ops::Range;

use super::{NONE, Time};

const ROOT: usize = 1;

/// A segment tree that finds small numbers in a range.
pub(super) struct MinTree {
    /// The numbers begin at `width`. Each node before them is the minimum of its two children.
    nodes: Vec<Time>,
    width: usize,
}

impl MinTree {
    pub(super) fn new(numbers: impl ExactSizeIterator<Item = Time>) -> Self {
        let width = numbers.len().next_power_of_two();
        let mut nodes = vec![Time::MAX; width];
        nodes.extend(numbers);
        nodes.resize(2 * width, Time::MAX);
        for node in (1..width).rev() {
            nodes[node] = nodes[2 * node].min(nodes[2 * node + 1]);
        }
        MinTree { nodes, width }
    }

    pub(super) fn get(&self, place: usize) -> Time {
        self.nodes[self.width + place]
    }

    pub(super) fn set(&mut self, place: usize, number: Time) {
        let mut node = self.width + place;
        self.nodes[node] = number;
        while node > 1 {
            node /= 2;
            let least = self.nodes[2 * node].min(self.nodes[2 * node + 1]);
            // If this node is unchanged, so are its ancestors.
            if self.nodes[node] == least {
                break;
            }
            self.nodes[node] = least;
        }
    }

    pub(super) fn min_in(&self, from: usize, to: usize) -> Time {
        let mut least = Time::MAX;
        self.any_node(from, to, |node| {
            least = least.min(self.nodes[node]);
            false
        });
        least
    }

    /// Finds a position in `from..to` whose number is at most `bound`.
    pub(super) fn find(&self, from: usize, to: usize, bound: Time) -> Option<usize> {
        let mut node = self.any_node(from, to, |node| self.nodes[node] <= bound)?;
        // Descend to a leaf, and go right only if the left child is too large.
        while node < self.width {
            node *= 2;
            node += usize::from(self.nodes[node] > bound);
        }
        Some(node - self.width)
    }

    /// Splits the range into O(log n) whole subtrees, and returns the root of one that passes
    /// `test`. They are tried from both ends inwards, so the result need not be the leftmost.
    fn any_node(
        &self,
        from: usize,
        to: usize,
        mut test: impl FnMut(usize) -> bool,
    ) -> Option<usize> {
        let (mut from, mut to) = (from + self.width, to + self.width);
        while from < to {
            if from % 2 == 1 {
                if test(from) {
                    return Some(from);
                }
                from += 1;
            }
            if to % 2 == 1 {
                to -= 1;
                if test(to) {
                    return Some(to);
                }
            }
            from /= 2;
            to /= 2;
        }
        None
    }
}

/// A segment tree of counts that begin at zero and change by ranges. A position is *free* if its
/// count is not above zero.
///
/// A typical position is a point in time, and its count is the number of values that are certainly
/// in a container then. A free position is a time at which the container can be empty.
pub(super) struct CountTree {
    /// The smallest count below each node, without the amounts that were added to its ancestors.
    least: Vec<i64>,
    /// The amount that was added to everything below each node.
    added: Vec<i64>,
    width: usize,
}

/// The count of a closed position. No subtraction can make it free again.
const CLOSED: i64 = i64::MAX / 2;

impl CountTree {
    pub(super) fn new(count: usize) -> Self {
        let width = count.next_power_of_two();
        CountTree {
            least: vec![0; 2 * width],
            added: vec![0; 2 * width],
            width,
        }
    }

    pub(super) fn add(&mut self, from: usize, to: usize, by: i64) {
        if from >= to {
            return;
        }

        let (mut low, mut high) = (from + self.width, to + self.width);
        let (first, last) = (low, high - 1);
        while low < high {
            if low % 2 == 1 {
                self.add_to_node(low, by);
                low += 1;
            }
            if high % 2 == 1 {
                high -= 1;
                self.add_to_node(high, by);
            }
            low /= 2;
            high /= 2;
        }

        self.renew_above(first);
        self.renew_above(last);
    }

    /// Ensures that a position is never free again.
    pub(super) fn close(&mut self, place: usize) {
        self.add_to_node(self.width + place, CLOSED);
        self.renew_above(self.width + place);
    }

    pub(super) fn first_free(&self, from: usize, to: usize) -> Option<usize> {
        self.free_below::<false>(ROOT, 0, self.width, 0, &(from..to))
    }

    pub(super) fn last_free(&self, from: usize, to: usize) -> Option<usize> {
        self.free_below::<true>(ROOT, 0, self.width, 0, &(from..to))
    }

    /// Finds the first or last free position of `range` below `node`. The node covers `begin..end`,
    /// and `above` is the amount added by its ancestors.
    fn free_below<const IS_LAST: bool>(
        &self,
        node: usize,
        begin: usize,
        end: usize,
        above: i64,
        range: &Range<usize>,
    ) -> Option<usize> {
        if end <= range.start || range.end <= begin || self.least[node] + above > 0 {
            return None;
        }
        if end - begin == 1 {
            return Some(begin);
        }

        let above = above + self.added[node];
        let middle = begin.midpoint(end);
        let left = || self.free_below::<IS_LAST>(2 * node, begin, middle, above, range);
        let right = || self.free_below::<IS_LAST>(2 * node + 1, middle, end, above, range);
        if IS_LAST {
            right().or_else(left)
        } else {
            left().or_else(right)
        }
    }

    fn add_to_node(&mut self, node: usize, by: i64) {
        self.least[node] += by;
        self.added[node] += by;
    }

    /// Recomputes the ancestors of `node`.
    fn renew_above(&mut self, mut node: usize) {
        while node > 1 {
            node /= 2;
            let below = self.least[2 * node].min(self.least[2 * node + 1]);
            self.least[node] = below + self.added[node];
        }
    }
}

/// A segment tree that finds the highest of some numbers, while prefixes of them are raised. Each
/// number has an *owner*, an id that the caller chooses and gets back with the maximum.
///
/// A raise is stored at the first leaf that it does not cover. On the way up, each node adds the
/// raises under its right child to the maximum of its left child. So at the root, every number has
/// been raised by all raises to its right. For the numbers 5, 1, 7, `raise_before(2, 4)` stores 4
/// at the leaf of the 7. They then count as 9, 5, 7.
pub(super) struct MaxTree {
    nodes: Vec<MaxNode>,
    width: usize,
}

#[derive(Clone, Copy)]
struct MaxNode {
    /// The amount by which the leaves below this node raise all numbers to the left of the node.
    raises: i128,
    /// The highest number below this node, with its owner.
    highest: (i128, u32),
}

/// The value of a number that was not set. The division leaves room to add raises without overflow.
const LOWEST: i128 = i128::MIN / 4;

impl MaxTree {
    pub(super) fn new(count: usize) -> Self {
        // One more leaf, so that `raise_before(count, …)` can raise the last number too.
        let width = (count + 1).next_power_of_two();
        let none = MaxNode {
            raises: 0,
            highest: (LOWEST, NONE),
        };
        MaxTree {
            nodes: vec![none; 2 * width],
            width,
        }
    }

    pub(super) fn highest(&self) -> (i128, u32) {
        self.nodes[ROOT].highest
    }

    pub(super) fn set(&mut self, place: usize, number: (i128, u32)) {
        let node = self.width + place;
        self.nodes[node].highest = number;
        self.renew_above(node);
    }

    /// Raises all positions before `place`. The raise also applies to a number that is set at one
    /// of them later. So to exempt a new number from earlier raises, set it at or after their
    /// `place`.
    pub(super) fn raise_before(&mut self, place: usize, by: i128) {
        let node = self.width + place;
        self.nodes[node].raises += by;
        self.renew_above(node);
    }

    fn renew_above(&mut self, mut node: usize) {
        while node > 1 {
            node /= 2;
            let (left, right) = (self.nodes[2 * node], self.nodes[2 * node + 1]);
            let (number, owner) = left.highest;
            let raised = (number + right.raises, owner);
            self.nodes[node] = MaxNode {
                raises: left.raises + right.raises,
                highest: raised.max(right.highest),
            };
        }
    }
}
