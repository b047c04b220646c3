//! Finds the most frequent error of one kind of operation, in bounded memory.

use std::fmt;

use tribunal_terminal::units::with_commas;

/// The number of different errors that are counted at a time. An error is certain to be kept if
/// more than one in this many errors match it (Misra and Gries 1982, "Finding repeated elements",
/// §3).
const KINDS_MAX: usize = 16;

/// The number of characters of an error that are kept. A verdict has room for about two lines.
const SHOWN_CHARACTERS_MAX: usize = 160;

/// Counts errors. Errors that differ only in their digits count as the same.
#[derive(Default)]
pub struct ErrorTally {
    kinds: Vec<ErrorKind>,
}

struct ErrorKind {
    without_digits: String,
    /// The Misra-Gries counter: the count, less the errors of other kinds for which there was no
    /// room.
    weight: u64,
    error: CommonError,
}

/// The first error of a kind, and the number of errors of that kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonError {
    pub count: u64,
    pub text: String,
}

impl ErrorTally {
    pub fn add(&mut self, error: &str) {
        let shown = || error.trim().chars().take(SHOWN_CHARACTERS_MAX);
        let without_digits: String = shown().filter(|c| !c.is_ascii_digit()).collect();

        let mut kinds = self.kinds.iter_mut();
        if let Some(kind) = kinds.find(|kind| kind.without_digits == without_digits) {
            kind.weight += 1;
            kind.error.count += 1;
        } else if self.kinds.len() < KINDS_MAX {
            self.kinds.push(ErrorKind {
                without_digits,
                weight: 1,
                error: CommonError {
                    count: 1,
                    text: shown().collect(),
                },
            });
        } else {
            // There is no room for a new kind. It costs every kept kind one point, and rare kinds
            // drop out.
            self.kinds.iter_mut().for_each(|kind| kind.weight -= 1);
            self.kinds.retain(|kind| kind.weight > 0);
        }
    }

    pub fn most_frequent(&self) -> Option<&CommonError> {
        let errors = self.kinds.iter().map(|kind| &kind.error);
        errors.max_by_key(|error| error.count)
    }
}

impl fmt::Display for CommonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => write!(f, "one ended with `{}`", self.text),
            count => write!(f, "{} ended with `{}`", with_commas(count), self.text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_error_is_found_among_any_number_of_others() {
        let mut tally = ErrorTally::default();
        assert_eq!(tally.most_frequent(), None);

        for number in 0..2000 {
            tally.add(&format!("no table for key {number}"));
            tally.add(&"x".repeat(number % 100));
        }

        let error = tally.most_frequent().unwrap().to_string();
        assert_eq!(error, "2,000 ended with `no table for key 0`");
        assert!(tally.kinds.len() <= KINDS_MAX);
    }
}
