//! Checks that the outcomes, as they were read, are plausible. In every recording some writes
//! succeed, and some reads find nothing. The values of failed writes are not read about as often as
//! those of successful writes.
//!
//! A file gives outcomes in words such as `false` or `error`. If the usual meaning of a word does
//! not fit, the user gets a question about that word in that operation.

use std::collections::BTreeMap;
use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use super::PendingAnswer;
use super::answer::is_lock;
use super::status_words::is_no;
use crate::formats::fields::{is_cas, micro_name};
use crate::{Choice, Kind, Question, Value};

/// The number of calls whose values are compared, which is enough to show a pattern.
const CALLS_COMPARED_MAX: usize = 1 << 16;

/// The number of values of failed writes that must be read to show a pattern. Fewer are a real
/// violation.
const SEEN_MIN: usize = 3;

#[derive(Default)]
pub(in crate::formats) struct OutcomeFit {
    operations: BTreeMap<String, Operation>,
    has_miss: bool,

    /// The hashes of values with their keys.
    read: FxHashSet<u64>,
    written: FxHashSet<u64>,
    maybe_written: FxHashSet<u64>,
    swapped_in: FxHashSet<u64>,
    compared: usize,
}

#[derive(Default)]
struct Operation {
    is_read: bool,
    has_success: bool,
    /// The failed calls, by the word that made them fail.
    refusals: BTreeMap<String, Refusals>,
}

#[derive(Default)]
struct Refusals {
    count: usize,
    values: FxHashSet<u64>,
}

/// The outcome and the response of a call.
pub(super) struct Ending<'a> {
    pub(super) key: Option<&'a Value>,
    pub(super) outcome: Kind,
    pub(super) answer: &'a Value,
    /// The word whose usual meaning made the call fail.
    pub(super) refusal: Option<String>,
}

impl OutcomeFit {
    pub(super) fn observe(&mut self, call: &PendingAnswer, ending: Ending<'_>) {
        let value = match (call.is_read, &call.argument) {
            (true, _) => Some(ending.answer),
            (false, Some(Value::List(both))) if is_cas(&call.f) => both.last(),
            (false, argument) => argument.as_ref(),
        };
        self.compared += 1;
        let value = value.filter(|it| self.compared <= CALLS_COMPARED_MAX && **it != Value::Null);
        let value = value.map(|it| FxBuildHasher.hash_one((ending.key, it)));

        if !self.operations.contains_key(&call.f) {
            self.operations.insert(call.f.clone(), Operation::default());
        }
        let operation = self.operations.get_mut(&call.f).expect("it was inserted");
        operation.is_read = call.is_read;
        operation.has_success |= ending.outcome == Kind::Ok;

        match (ending.outcome, ending.refusal) {
            (Kind::Ok, _) if call.is_read => {
                self.has_miss |= *ending.answer == Value::Null;
                self.read.extend(value);
            }
            (Kind::Ok, _) => {
                self.written.extend(value);
                self.swapped_in.extend(value.filter(|_| is_cas(&call.f)));
            }
            (Kind::Fail, Some(word)) => {
                let refusals = operation.refusals.entry(word).or_default();
                refusals.count += 1;
                refusals.values.extend(value.filter(|_| !call.is_read));
            }
            (Kind::Info, _) if !call.is_read => self.maybe_written.extend(value),
            _ => {}
        }
    }

    pub(in crate::formats) fn questions(&self) -> Vec<Question> {
        let mut questions = Vec::new();
        for (f, operation) in &self.operations {
            for (word, refusals) in &operation.refusals {
                let answers = |kinds: &[Kind]| {
                    let kinds = kinds.iter();
                    Vec::from_iter(kinds.map(|it| Choice::Outcome(format!("{f}:{word}"), *it)))
                };

                if operation.is_read && is_no(word) && self.lacks_misses() {
                    let topic = format!(
                        "whether a {f} with `{word}` has failed (fail), or has found no value (ok), as no \
                         other read has"
                    );
                    let question = Question::new(topic, answers(&[Kind::Fail, Kind::Ok]));
                    // `limited_to` takes the verdict for which the question matters (true for
                    // valid), and whether further answers are possible.
                    questions.push(question.limited_to(true, false));
                } else if is_no(word) && self.never_succeeds(f, operation, refusals) {
                    let topic = format!(
                        "whether `{word}` means that a {f} has failed (fail), although then none has \
                         succeeded, or means something else (ok)"
                    );
                    questions.push(Question::new(topic, answers(&[Kind::Fail, Kind::Ok])));
                } else if self.are_read_throughout(refusals) {
                    let topic = format!(
                        "whether a {f} with `{word}` never took effect (fail), although the values of many \
                         were read, or did (ok), or may have (info)"
                    );
                    let question =
                        Question::new(topic, answers(&[Kind::Fail, Kind::Ok, Kind::Info]));
                    questions.push(question.limited_to(false, false));
                }
            }
        }
        questions
    }

    /// Returns true if some cas has succeeded, but no read has returned the value of any. The
    /// import then suspects that those cas have failed, and that the file leaves out `false`.
    pub(in crate::formats) fn are_swaps_unseen(&self) -> bool {
        !self.swapped_in.is_empty() && self.swapped_in.is_disjoint(&self.read)
    }

    /// Returns true if `false` may be how reads say that there was no value, as in Go's
    /// `value, ok := m[key]`.
    fn lacks_misses(&self) -> bool {
        let writes = self
            .operations
            .iter()
            .filter(|(f, _)| micro_name(f) == Some("w"));
        let mut refusals = writes.flat_map(|(_, it)| it.refusals.keys());
        // If writes have such a word too, it means failure in this file.
        !self.has_miss && !refusals.any(|word| is_no(word))
    }

    /// Returns true if it is suspicious that an operation never succeeds. A cas or a lock may well
    /// be refused every time, and so may a single call.
    fn never_succeeds(&self, f: &str, operation: &Operation, refusals: &Refusals) -> bool {
        let may_be_refused = operation.is_read || is_cas(f) || is_lock(&f.to_lowercase());
        let mut updates = self.operations.values().filter(|it| !it.is_read);
        let is_alone = !updates.any(|it| it.has_success);
        !may_be_refused && !operation.has_success && (refusals.count > 1 || is_alone)
    }

    /// Returns true if the values of failed writes were read at least half as often as those of
    /// successful writes.
    fn are_read_throughout(&self, refusals: &Refusals) -> bool {
        let is_own = |it: &&u64| !self.written.contains(it) && !self.maybe_written.contains(it);
        let own = Vec::from_iter(refusals.values.iter().filter(is_own));
        let seen = own.iter().filter(|it| self.read.contains(it)).count();
        let seen_of_others = self.written.intersection(&self.read).count();
        // Compare the two rates without a division.
        seen >= SEEN_MIN && 2 * seen * self.written.len() >= seen_of_others * own.len()
    }
}
