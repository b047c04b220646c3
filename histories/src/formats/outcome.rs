//! Decides the outcome of each operation in an imported log (ok, fail or info), and its response.
//! Such a log has the user's own names for fields and outcomes. Earlier passes of the import have
//! parsed its lines, found the role of each field, and paired invocations with completions. They
//! leave *records*, each of which is an invocation (`Begin`), a completion, or a whole operation
//! (`Whole`).
//!
//! Logs state outcomes in many ways:
//!
//! | record | outcome | response |
//! |---|---|---|
//! | `{"op":"read","result":7}` | ok | 7 |
//! | `{"op":"read","status":404}` | ok | nil: a *miss*, which is a read that found nothing |
//! | `{"op":"read","result":{"ok":true,"value":7}}` | ok | 7 |
//! | `{"op":"write","value":7,"result":"timeout"}` | info | |
//! | `{"op":"write","value":7,"status":409}` | fail | |
//!
//! So the status fields decide first, and the response may then revise the outcome. A text that
//! some client wrote is always a value, even if it is `timeout`. So is an object, in a file where
//! clients write objects.
//!
//! `resolve_outcomes` is the pass. In identifiers, an *answer* is the response of the system under
//! test.
//!
//! | module | job |
//! |---|---|
//! | `meanings`, `marks` | hold and apply the user's flags, such as `--outcome busy=fail` |
//! | `operation` | resolves one operation |
//! | `status_words` | interprets status fields, and words such as `timeout` |
//! | `answer`, `numbers` | interpret responses |
//! | `omitted` | restores a `false` that the log has left out |
//! | `fit` | notices a word that was probably misread |
//! | `empty_takes`, `fractions`, `notation` | rewrite responses after this pass |

mod answer;
pub(super) mod empty_takes;
mod fit;
mod fractions;
mod marks;
mod meanings;
mod notation;
mod numbers;
mod omitted;
mod operation;
mod status_words;

use std::collections::BTreeMap;

pub(super) use self::answer::{AnswerRules, AnswerStyle, is_count};
pub(super) use self::fit::OutcomeFit;
pub(super) use self::fractions::{FractionHabits, respell};
pub(super) use self::marks::{MarkUsage, Marked};
pub(super) use self::meanings::ALL_FIELDS;
pub use self::meanings::Meanings;
pub(super) use self::notation::{decode_answers, has_written_answer, returned_value};
pub(super) use self::numbers::may_be_results;
pub(super) use self::omitted::OmittedFalse;
use self::operation::{PendingAnswer, resolve_operation};
pub(super) use self::status_words::{
    Meaning, StatusField, StatusKind, Vocabulary, is_nothing, retain_statuses,
};
use super::ambiguity::ask_for_value;
use super::fields::RecordPart::Begin;
use super::fields::{OpRecord, RecordSet};
use super::own_operations::{self, OwnOperations};
use super::pairs::PairedRecords;
use super::source::{ParseResult, Position};
use crate::objects::{is_query, signature};
use crate::{History, Value};

/// Decides the outcome and the response of every operation, and notes its decisions in `history`.
pub(super) fn resolve_outcomes(
    pairs: &mut PairedRecords,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    apply_marks(pairs, parsed);
    // If a model defines the operations, no name has its usual meaning.
    if let Some(operations) = parsed.words.meanings.own_operations.clone() {
        return resolve_own_operations(pairs, &operations, parsed, history);
    }

    learn_conventions(pairs, parsed, history);

    let mut data = DataByOperation::default();
    for at in 0..pairs.records.len() {
        let record = &pairs.records[at];
        if !record.is_nemesis() && record.part != Begin {
            resolve_operation(at, pairs, parsed, history, &mut data)?;
        }
    }
    parsed.words.end_calls();

    // The search for a clock that was set back needs the outcomes, and times that the file itself
    // gives.
    if pairs.are_whole && !parsed.decisions.lacks_ends {
        parsed.clock.setbacks.observe(&pairs.records);
    }
    // Resolving has turned the unchecked parts of responses into fields such as `write.answer`. A
    // mark may name those too.
    apply_marks(pairs, parsed);
    data.ask_for_missing(&pairs.records)?;
    note_conventions(parsed, history);
    Ok(())
}

/// Applies the user's *marks*: flags that give an outcome to some calls only, such as `--outcome
/// node:n3=info`.
fn apply_marks(pairs: &mut PairedRecords, parsed: &mut RecordSet) {
    parsed
        .words
        .meanings
        .apply_marks(pairs, &mut parsed.mark_usage);
}

fn resolve_own_operations(
    pairs: &mut PairedRecords,
    operations: &OwnOperations,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    // The file writes NaN for an empty cell.
    if parsed.has_nan_for_nil {
        own_operations::replace_nans(pairs);
    }
    own_operations::resolve_outcomes(pairs, operations, &mut parsed.words)?;
    history.notes.extend(own_operations::answer_note(pairs));
    history.notes.extend(parsed.words.summary());
    Ok(())
}

/// Learns from all records how the file writes outcomes and responses.
fn learn_conventions(pairs: &mut PairedRecords, parsed: &mut RecordSet, history: &mut History) {
    // A recorder may leave out a field such as `ok` when it is false, as Go's `omitempty` does.
    let omitted = &mut parsed.omitted_false;
    omitted.observe(pairs, &mut parsed.words);
    if let Some(question) = omitted.resolve(pairs, &mut parsed.words) {
        history.ask(question);
    }

    // For example, the numbers that writes return may be HTTP codes.
    parsed.answer_style.observe(pairs, &parsed.words.meanings);
    parsed.decisions.answers = parsed.answer_style.rules;
}

/// Notes the conventions that `verify` and the checkers must know.
fn note_conventions(parsed: &RecordSet, history: &mut History) {
    // The 17 in `"op":"append","result":17` was ignored, but may be an offset that can be checked.
    // `verify` needs the name of the field to ask about that.
    history.numbers = parsed
        .result_field
        .clone()
        .filter(|_| parsed.answer_style.has_append_numbers);
    // Record whether the completions of `add` only repeat its amount, so that no checker takes them
    // for sums.
    history.repeats_amounts = parsed.answer_style.rules.numbers.do_adds_only_acknowledge();
    history.notes.extend(parsed.words.summary());
}

/// Finds the operations that never have *data*: a response for a read, and an argument for any
/// other operation. The data is then probably in a field that was not recognised.
#[derive(Default)]
struct DataByOperation {
    /// For each name of an operation: the position of its first call, and true if some call has
    /// data.
    by_name: BTreeMap<String, (Position, bool)>,
}

impl DataByOperation {
    fn note(&mut self, f: &str, place: Position, has_data: bool) {
        match self.by_name.get_mut(f) {
            Some((_, has_ever_data)) => *has_ever_data |= has_data,
            None => drop(self.by_name.insert(f.to_owned(), (place, has_data))),
        }
    }

    /// Fails with the question which field holds the data, for the first operation that needs data
    /// and never has any.
    fn ask_for_missing(self, records: &[OpRecord]) -> ParseResult<()> {
        let mut in_file_order: Vec<_> = self.by_name.into_iter().collect();
        in_file_order.sort_by_key(|(_, (place, _))| place.line);
        for (f, (place, has_data)) in in_file_order {
            if !has_data && (signature(&f).arguments > 0 || is_query(&f)) {
                ask_for_value(records, &f, place)?;
            }
        }
        Ok(())
    }
}

/// Returns true for a missing value, nil, or a zero value that Go records in place of nil.
pub(super) fn is_zero(value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null | Value::Int(0)) => true,
        Some(other) => other.as_text() == Some(""),
    }
}
