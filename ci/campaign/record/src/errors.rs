//! The errors of one kind of operation, in bounded memory: the most frequent one, and those since the
//! last success.

use std::fmt;
use std::time::Duration;

use tribunal_adapter::Completion;
use tribunal_terminal::units::with_commas;

/// The number of different errors that are counted at a time. An error is certainly kept if more
/// than one in this many are like it (Misra and Gries 1982, "Finding repeated elements", §3).
const KINDS_MAX: usize = 16;

/// A verdict has room for about two lines of an error.
const SHOWN_CHARACTERS_MAX: usize = 160;

/// After this many errors in a row, a kind of operation has stopped working. A few may still be on
/// their way from a fault; and the load goes on until the next success anyway.
pub const STREAK_MAX: u64 = 10;

/// Errors that differ only in their numbers count as one.
#[derive(Default)]
pub struct ErrorTally {
    kinds: Vec<ErrorKind>,
}

struct ErrorKind {
    without_digits: String,
    /// The count, less the errors of other kinds for which there was no room.
    weight: u64,
    error: CommonError,
}

/// The first error of a kind, and the number of those like it.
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

/// The errors since the last success, as far as nothing excuses them: no fault was in place, and
/// another operation had taken effect since the error before.
#[derive(Default)]
pub struct ErrorStreak {
    last_ok: Option<Duration>,
    length: u64,
    /// The number of all successes at the last completion.
    successes_then: u64,
    last_error: String,
}

/// A kind of operation that used to take effect, and now fails while others work.
pub struct StoppedOperation {
    pub f: String,
    pub last_ok: Duration,
    pub last_error: String,
}

impl ErrorStreak {
    /// Counts a completion at this time. `is_excused` holds if a fault was in place or a healthy
    /// system may refuse the operation, and `successes` counts those of all kinds.
    pub fn record(
        &mut self,
        completion: &Completion,
        at: Duration,
        is_excused: bool,
        successes: u64,
    ) {
        let have_others_worked = successes > self.successes_then;
        self.successes_then = successes;

        match completion {
            Completion::Ok(_) => {
                self.last_ok = Some(at);
                self.length = 0;
            }
            Completion::Fail(why) | Completion::Info(why) if !is_excused && have_others_worked => {
                self.length += 1;
                self.last_error.clone_from(why);
            }
            _ => {}
        }
    }

    /// Describes the operations called `f`, if they have stopped working.
    pub fn to_stopped(&self, f: &str) -> Option<StoppedOperation> {
        if self.length < STREAK_MAX {
            return None;
        }
        Some(StoppedOperation {
            f: f.to_owned(),
            last_ok: self.last_ok?,
            last_error: self.last_error.clone(),
        })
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
