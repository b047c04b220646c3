//! Seeded bugs that were added after the public types of their protocol were released.
//!
//! Each built-in protocol has a *catalogue* that describes its seeded bugs, and an enum `Wrong`
//! with a variant for each *rule* that one of them breaks.
//!
//! The released `Wrong` and `Config` are exhaustive, so a new variant or field would break users'
//! programs. A later bug is therefore a mark in the upper half of a count that the configuration
//! already has, `compact_keep`. No log has 2⁶³ entries, so a marked count is never a real one.
//!
//! | bits of a marked count | content |
//! |---|---|
//! | 56 to 63 | the mark |
//! | 48 to 55 | the [lowered limits](crate::limits), or 0 |
//! | 32 to 47 | one bit for each bug |
//! | 0 to 31 | the count itself |

use std::hash::{Hash, Hasher};

use crate::bugs::{Bug, check_catalogue};

/// The highest byte of a marked count.
const MARK: u64 = 0xb0;
const MARK_SHIFT: u32 = 56;
const LIMIT_SHIFT: u32 = 48;

/// A seeded bug without a variant of `Wrong`. Its row in the catalogue names no rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LaterBug {
    name: &'static str,
    number: u8,
}

impl LaterBug {
    /// Creates a bug. The bugs of one protocol need different numbers below 16.
    pub const fn new(number: u8, name: &'static str) -> Self {
        assert!(number < 16);
        LaterBug { name, number }
    }

    /// The name, for `--bug`.
    pub fn name(self) -> &'static str {
        self.name
    }

    /// The bug with this name, if it is one of `all`.
    pub fn named(all: &[LaterBug], name: Option<&str>) -> Option<LaterBug> {
        all.iter().copied().find(|bug| Some(bug.name) == name)
    }

    /// Returns `count` with the mark of this bug. Other marks stay: an earlier release had several
    /// bugs.
    pub fn mark(self, count: u64) -> u64 {
        marked(count) | self.bit()
    }

    /// Returns whether `count` has the mark of this bug.
    #[inline]
    pub fn is_in(self, count: u64) -> bool {
        is_marked(count) && count & self.bit() != 0
    }

    #[inline]
    fn bit(self) -> u64 {
        1 << (32 + self.number)
    }
}

#[inline]
fn is_marked(count: u64) -> bool {
    count >> MARK_SHIFT == MARK
}

/// Returns `count` in its marked form. A count that does not fit into 32 bits is capped.
fn marked(count: u64) -> u64 {
    if is_marked(count) {
        return count;
    }
    (MARK << MARK_SHIFT) | count.min(u32::MAX.into())
}

/// Returns `count` with a limit. It must not have one yet.
pub(crate) fn with_limit(count: u64, limit: u8) -> u64 {
    marked(count) | (u64::from(limit) << LIMIT_SHIFT)
}

/// The limit in a count, or 0.
#[inline]
pub(crate) fn limit_in(count: u64) -> u8 {
    if is_marked(count) {
        return (count >> LIMIT_SHIFT) as u8;
    }
    0
}

/// The count without any mark.
pub fn unmarked(count: u64) -> u64 {
    if is_marked(count) {
        return count & u64::from(u32::MAX);
    }
    count
}

/// A field that adds nothing to a hash while it has its default value. Traces contain hashes of
/// nodes, and the hashes from releases without the field must still match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashedIfSet<T>(pub T);

impl<T: Default + Eq + Hash> Hash for HashedIfSet<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.0 != T::default() {
            self.0.hash(state);
        }
    }
}

/// Like [`check_catalogue`], for a catalogue that also lists these later bugs.
pub fn check_catalogue_with<W: std::fmt::Debug>(
    bugs: &[Bug],
    named: fn(&str) -> Option<W>,
    later: &[LaterBug],
) {
    let has_variant = |bug: &Bug| LaterBug::named(later, Some(bug.name)).is_none();
    let earlier: Vec<Bug> = bugs.iter().copied().filter(has_variant).collect();
    check_catalogue(&earlier, named);

    assert!(bugs.is_sorted_by(|a, b| a.name < b.name));
    assert!(later.is_sorted_by(|a, b| a.number < b.number));
    assert_eq!(earlier.len() + later.len(), bugs.len());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_selects_one_bug_and_keeps_the_count() {
        let [one, other] = [LaterBug::new(0, "one"), LaterBug::new(1, "other")];
        assert!(one.is_in(one.mark(7)) && !other.is_in(one.mark(7)));
        assert_eq!(unmarked(other.mark(7)), 7);

        let both = one.mark(other.mark(7));
        assert!(one.is_in(both) && other.is_in(both));
        assert_eq!(unmarked(both), 7);

        for count in [0, 7, 1 << 40, u64::MAX] {
            assert!(!one.is_in(count));
            assert_eq!(unmarked(count), count);
        }
    }
}
