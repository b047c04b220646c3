//! Notices when the import has probably misread a word for failure.
//!
//! A log gives outcomes in words such as `false` or `error`, and the import assumes their usual
//! meaning. A failed call is not checked, so a wrong assumption changes the verdict. These patterns
//! are suspicious:
//!
//! | pattern | the word may instead mean |
//! |---|---|
//! | reads have `"ok":false`, and no read ever returns nil | the key had no value |
//! | an update always has `false`, and so never succeeds | something harmless |
//! | the values of writes with `conflict` are read about as often as others | the write took effect |
//!
//! Each pattern leads to a question, with answers such as `--outcome get:false=ok`. `tribunal
//! verify` tries them, and asks the user if the verdicts differ.
//!
//! A *refusal* here is a call that counts as failed because of such a word. `is_no` recognises the
//! words that are a plain no, such as `false`.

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

/// The statistics that show how well the assumed meanings fit the log. `observe` collects them, and
/// `questions` looks for the patterns.
#[derive(Default)]
pub(in crate::formats) struct OutcomeFit {
    /// By the name of the operation, such as `get`.
    operations: BTreeMap<String, OperationStats>,
    has_read_nil: bool,

    /// The values that reads returned. Each set holds hashes of a key with a value.
    read: FxHashSet<u64>,
    /// The values of successful updates.
    written: FxHashSet<u64>,
    /// The values of updates with an unknown outcome.
    maybe_written: FxHashSet<u64>,
    /// The new values of successful cas calls.
    swapped_in: FxHashSet<u64>,
    calls_seen: usize,
}

#[derive(Default)]
struct OperationStats {
    is_read: bool,
    has_success: bool,
    /// The failed calls, by the word that made them fail.
    refusals: BTreeMap<String, Refusals>,
}

#[derive(Default)]
struct Refusals {
    count: usize,
    /// The values that these calls tried to write.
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
    /// Adds one call to the statistics. `call` has its name and its argument.
    pub(super) fn observe(&mut self, call: &PendingAnswer, ending: Ending<'_>) {
        // The value that the call has read, or has tried to write.
        let value = match (call.is_read, &call.argument) {
            (true, _) => Some(ending.answer),
            (false, Some(Value::List(both))) if is_cas(&call.f) => both.last(),
            (false, argument) => argument.as_ref(),
        };
        self.calls_seen += 1;
        let value = value.filter(|it| self.calls_seen <= CALLS_COMPARED_MAX && **it != Value::Null);
        let hash = value.map(|it| FxBuildHasher.hash_one((ending.key, it)));

        if !self.operations.contains_key(&call.f) {
            self.operations
                .insert(call.f.clone(), OperationStats::default());
        }
        let operation = self.operations.get_mut(&call.f).expect("it was inserted");
        operation.is_read = call.is_read;
        operation.has_success |= ending.outcome == Kind::Ok;

        match (ending.outcome, ending.refusal) {
            (Kind::Ok, _) if call.is_read => {
                self.has_read_nil |= *ending.answer == Value::Null;
                self.read.extend(hash);
            }
            (Kind::Ok, _) => {
                self.written.extend(hash);
                self.swapped_in.extend(hash.filter(|_| is_cas(&call.f)));
            }
            (Kind::Fail, Some(word)) => {
                let refusals = operation.refusals.entry(word).or_default();
                refusals.count += 1;
                refusals.values.extend(hash.filter(|_| !call.is_read));
            }
            (Kind::Info, _) if !call.is_read => self.maybe_written.extend(hash),
            _ => {}
        }
    }

    /// Returns a question for each operation and word that shows a suspicious pattern.
    pub(in crate::formats) fn questions(&self) -> Vec<Question> {
        let mut questions = Vec::new();
        for (f, operation) in &self.operations {
            for (word, refusals) in &operation.refusals {
                let answers = |kinds: &[Kind]| {
                    let kinds = kinds.iter();
                    Vec::from_iter(kinds.map(|it| Choice::Outcome(format!("{f}:{word}"), *it)))
                };

                if operation.is_read && is_no(word) && self.may_false_mean_nil() {
                    let topic = format!(
                        "whether a {f} with `{word}` has failed (fail), or has found no value (ok), as no \
                         other read has"
                    );
                    let question = Question::new(topic, answers(&[Kind::Fail, Kind::Ok]));
                    // Counting these reads as successful only checks more, which cannot cure a
                    // violation. So ask only if the verdict is valid.
                    let (verdict_is_valid, has_other_answers) = (true, false);
                    questions.push(question.limited_to(verdict_is_valid, has_other_answers));
                } else if is_no(word) && self.never_succeeds(f, operation, refusals) {
                    let topic = format!(
                        "whether `{word}` means that a {f} has failed (fail), although then none has \
                         succeeded, or means something else (ok)"
                    );
                    questions.push(Question::new(topic, answers(&[Kind::Fail, Kind::Ok])));
                } else if self.are_read_like_successes(refusals) {
                    let topic = format!(
                        "whether a {f} with `{word}` never took effect (fail), although the values of many \
                         were read, or did (ok), or may have (info)"
                    );
                    let question =
                        Question::new(topic, answers(&[Kind::Fail, Kind::Ok, Kind::Info]));
                    // The reads of these values are violations, which another meaning may excuse.
                    // So ask only if the verdict is invalid.
                    let (verdict_is_valid, has_other_answers) = (false, false);
                    questions.push(question.limited_to(verdict_is_valid, has_other_answers));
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
    fn may_false_mean_nil(&self) -> bool {
        let is_write = |f: &str| micro_name(f) == Some("w");
        let writes = self.operations.iter().filter(|(f, _)| is_write(f));
        let mut refusals = writes.flat_map(|(_, it)| it.refusals.keys());
        // If writes have such a word too, it means failure in this file.
        !self.has_read_nil && !refusals.any(|word| is_no(word))
    }

    /// Returns true if an operation never succeeds, and that is suspicious.
    fn never_succeeds(&self, f: &str, operation: &OperationStats, refusals: &Refusals) -> bool {
        // A cas or a lock may well be refused every time, and a read may never find its key.
        let may_be_refused = operation.is_read || is_cas(f) || is_lock(&f.to_lowercase());
        // A single failure is no pattern, unless it leaves the log without any successful update.
        let mut updates = self.operations.values().filter(|it| !it.is_read);
        let has_no_update_succeeded = !updates.any(|it| it.has_success);
        let is_pattern = refusals.count > 1 || has_no_update_succeeded;
        !may_be_refused && !operation.has_success && is_pattern
    }

    /// Returns true if the values of failed writes were read at least half as often as those of
    /// successful writes.
    fn are_read_like_successes(&self, refusals: &Refusals) -> bool {
        // A value that another call may have written shows nothing.
        let has_no_other_writer =
            |it: &&u64| !self.written.contains(it) && !self.maybe_written.contains(it);
        let failed = Vec::from_iter(refusals.values.iter().filter(has_no_other_writer));
        let failed_seen = failed.iter().filter(|it| self.read.contains(it)).count();
        let written_seen = self.written.intersection(&self.read).count();
        // Compare `failed_seen / failed` with `written_seen / written`, without a division.
        failed_seen >= SEEN_MIN
            && 2 * failed_seen * self.written.len() >= written_seen * failed.len()
    }
}
