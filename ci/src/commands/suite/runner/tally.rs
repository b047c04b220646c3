//! Counts the endings of a suite entry's seeds, and decides the entry.
//!
//! An entry is *met* once enough seeds had the expected verdict, and *lost* once too few can still
//! have it. With three seeds, `at_least = 2` and the expected verdict invalid:
//!
//! | verdicts so far | state |
//! |---|---|
//! | invalid, invalid | met, so the third seed is skipped |
//! | valid, valid | lost, so the third seed is skipped |
//! | valid, invalid | open, so the third seed decides |
//!
//! With `at_least = 0`, any verdict will do, but every seed must have one.

use tribunal_terminal::exit::Conclusion;

use super::Ending;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SeedTally {
    pub(super) seeds: usize,
    /// The number of seeds that must have the expected verdict.
    pub(super) at_least: usize,
    /// The number of seeds with the expected verdict.
    pub(super) expected: usize,
    /// The number of seeds with another verdict.
    pub(super) unexpected: usize,
    /// The number of seeds that ended with an error that a retry would not change.
    errors: usize,
}

impl SeedTally {
    pub(super) fn new(seeds: usize, at_least: usize) -> SeedTally {
        SeedTally {
            seeds,
            at_least,
            ..SeedTally::default()
        }
    }

    pub(super) fn add(&mut self, ending: Ending, expected: Conclusion) {
        match ending {
            Ending::Verdict(verdict) if verdict == expected => self.expected += 1,
            Ending::Verdict(_) => self.unexpected += 1,
            Ending::Error => self.errors += 1,
            Ending::Interrupted | Ending::NotRun => {}
        }
    }

    pub(super) fn accepts_any_verdict(self) -> bool {
        self.at_least == 0
    }

    pub(super) fn is_met(self) -> bool {
        if self.accepts_any_verdict() {
            return self.expected + self.unexpected == self.seeds;
        }
        self.expected >= self.at_least
    }

    pub(super) fn is_lost(self) -> bool {
        if self.accepts_any_verdict() {
            return self.errors > 0;
        }
        self.unexpected + self.errors > self.seeds - self.at_least
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_needs_a_verdict_even_if_none_must_meet_the_expectation() {
        let [valid, unknown, invalid] =
            [Conclusion::Valid, Conclusion::Unknown, Conclusion::Invalid].map(Ending::Verdict);
        for (at_least, verdicts, is_met, is_lost) in [
            (0, &[valid, unknown, invalid][..], true, false),
            (0, &[valid, invalid, Ending::Error], false, true),
            (0, &[valid, invalid, Ending::Interrupted], false, false),
            (0, &[], false, false),
            (2, &[invalid, invalid, Ending::Error], true, false),
            (2, &[invalid, Ending::Interrupted], false, false),
            (2, &[invalid, Ending::Error, valid], false, true),
        ] {
            let mut tally = SeedTally::new(3, at_least);
            let expected = Conclusion::Invalid;
            verdicts.iter().for_each(|it| tally.add(*it, expected));
            let seen = (tally.is_met(), tally.is_lost());
            assert_eq!(seen, (is_met, is_lost), "{at_least} {verdicts:?}");
        }
    }
}
