//! A way to add seeded bugs to a built-in protocol without changing its public types.
//!
//! A protocol's `Config` normally selects a seeded bug by a variant of the protocol's enum `Wrong`.
//! Both types are released and exhaustive, so a new variant or field would break users' programs.
//! A bug that was added later, a [`LaterBug`], is therefore a bit in a number that `Config` already
//! has.
//!
//! That number is `compact_keep`, the count of log entries that a compaction keeps. Here it is just
//! called `count`. A count is either plain, or *marked*, with this layout:
//!
//! | bits of a marked count | content |
//! |---|---|
//! | 56 to 63 | `TAG`, which tells a marked count from a plain one |
//! | 48 to 55 | the limit to which a model [lowers a server's thresholds](crate::limits), or 0 |
//! | 32 to 47 | one bit for each bug |
//! | 0 to 31 | the count itself |
//!
//! The tag sets the highest bit. No log has 2⁶³ entries, so no real count looks like a marked one.

use std::hash::{Hash, Hasher};

use crate::bugs::{Bug, check_catalogue};

/// The highest byte of a marked count.
const TAG: u64 = 0xb0;
const TAG_SHIFT: u32 = 56;
const LIMIT_SHIFT: u32 = 48;

/// A seeded bug without a variant of `Wrong`, or a behaviour of an earlier release that can be
/// turned on again.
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

    /// Returns `count` in its marked form, with this bug's bit set. The bits of other bugs stay
    /// set. To replay what a node of an earlier release has recorded, all the bugs of that release
    /// must be on at once.
    pub fn mark(self, count: u64) -> u64 {
        marked(count) | self.bit()
    }

    /// Returns whether `count` is marked, and has this bug's bit set.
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
    count >> TAG_SHIFT == TAG
}

/// Returns `count` in its marked form. A count that does not fit into 32 bits is capped.
fn marked(count: u64) -> u64 {
    if is_marked(count) {
        return count;
    }
    (TAG << TAG_SHIFT) | count.min(u32::MAX.into())
}

/// Returns `count` in its marked form, with this limit. `count` must not have a limit yet.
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

/// Returns the plain count, without the tag, the limit and the bugs.
pub fn unmarked(count: u64) -> u64 {
    if is_marked(count) {
        return count & u64::from(u32::MAX);
    }
    count
}

/// A wrapper for a field that was added to a state machine after its release. The field adds
/// nothing to a hash while it has its default value.
///
/// A server can record its steps in a trace, with the hash of its state after each. When a trace
/// from a release without the field is replayed, those hashes must still match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashedIfSet<T>(pub T);

impl<T: Default + Eq + Hash> Hash for HashedIfSet<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.0 != T::default() {
            self.0.hash(state);
        }
    }
}

/// Checks a protocol's list of seeded bugs, for tests. Like [`check_catalogue`], but `bugs` also
/// has the entries of `later`. `named` finds the variant of `Wrong` for a name.
pub fn check_catalogue_with<W: std::fmt::Debug>(
    bugs: &[Bug],
    named: fn(&str) -> Option<W>,
    later: &[LaterBug],
) {
    let has_variant = |bug: &Bug| LaterBug::named(later, Some(bug.name)).is_none();
    let with_variant: Vec<Bug> = bugs.iter().copied().filter(has_variant).collect();
    check_catalogue(&with_variant, named);

    assert!(bugs.is_sorted_by(|a, b| a.name < b.name));
    assert!(later.is_sorted_by(|a, b| a.number < b.number));
    assert_eq!(with_variant.len() + later.len(), bugs.len());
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
