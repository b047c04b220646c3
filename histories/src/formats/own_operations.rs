//! Imports a log whose operations are the user's own, as with `tribunal verify --model`.
//!
//! The import knows what `get`, `commit` or `transfer` usually mean, and interprets arguments,
//! responses and outcomes by that knowledge. A user's model may mean anything by these names. So
//! the names are *masked* while a file is read: `get` becomes `own:get`, which the import does not
//! recognise. Arguments and responses then stay as they are written. `resolve_outcomes` decides the
//! outcomes, and `unmask` restores the names.
//!
//! A log has two records for an operation, or one:
//!
//! | record | argument | response, which `OpRecord::result` returns |
//! |---|---|---|
//! | an invocation (`Begin`) | `value` | |
//! | a completion | | `value` |
//! | a whole operation (`Whole`) | `value` | `answer` |
//!
//! `pairs.begins` gives the position of each record's invocation. For a whole operation, that is
//! the record itself.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::OpRecord;
use super::fields::RecordPart::{Begin, Whole};
use super::outcome::{Meaning, Vocabulary};
use super::pairs::PairedRecords;
use super::source::ParseResult;
use crate::escape::{in_line, shell_flag};
use crate::{Header, History, Kind, Process, Value, synonyms};

/// The prefix of a masked name. No table of names has a word that begins like this.
const MASK: &str = "own:";

/// The workload in the header of such a file.
const WORKLOAD: &str = "model";

/// The names of the parameters of each operation.
pub(super) type OwnOperations = BTreeMap<String, Vec<String>>;

pub(super) fn mask(name: &str) -> String {
    format!("{MASK}{name}")
}

/// The name of an operation as the file has it.
pub(super) fn unmasked(name: &str) -> &str {
    name.strip_prefix(MASK).unwrap_or(name)
}

/// The parameters of an operation with a masked name; `None` if the model does not have it. A log's
/// `try-lock` also matches a model's `try_lock`.
pub(super) fn parameters<'a>(operations: &'a OwnOperations, masked: &str) -> Option<&'a [String]> {
    let name = masked.strip_prefix(MASK)?;
    let found = operations.get(name);
    let found = found.or_else(|| operations.get(&name.replace('-', "_")));
    found.map(Vec::as_slice)
}

/// Gives the operations their names back, and replaces the header with that for a user's model.
pub(super) fn unmask(history: &mut History) {
    for event in &mut history.events {
        if event.process != Process::Nemesis && event.f.starts_with(MASK) {
            event.f.replace_range(..MASK.len(), "");
        }
    }
    history.header = Header::new(WORKLOAD);
}

/// Decides the outcome and the response of every operation. This replaces the function of the same
/// name in the module `outcome`, which relies on the usual meanings of operations.
/// `vocabulary` knows which outcome each status word of the file stands for.
pub(super) fn resolve_outcomes(
    pairs: &mut PairedRecords,
    operations: &OwnOperations,
    vocabulary: &mut Vocabulary,
) -> ParseResult<()> {
    // The records that end an operation of a client: completions and whole operations.
    let ends: Vec<usize> = (0..pairs.records.len())
        .filter(|end| pairs.records[*end].part != Begin && !pairs.records[*end].is_nemesis())
        .collect();

    // For each name of an operation, true if any of its calls has a response.
    let mut ever_responds: BTreeMap<String, bool> = BTreeMap::new();
    for &end in &ends {
        let begin = pairs.begins[end].unwrap_or(end);
        // A completion need not repeat the name of its operation.
        if pairs.records[end].f.is_empty() {
            pairs.records[end].f = pairs.records[begin].f.clone();
        }

        // If the model gives the operation no parameters, `value` cannot be an argument. Drop it
        // from an invocation. In a whole operation without an `answer`, it is the response.
        if parameters(operations, &pairs.records[end].f).is_some_and(<[String]>::is_empty) {
            let value = pairs.records[begin].value.take();
            let record = &mut pairs.records[end];
            if record.part == Whole && record.answer.is_none() {
                record.answer = value;
            }
        }

        let record = &mut pairs.records[end];
        record.kind = Some(outcome(record, vocabulary)?);
        *ever_responds.entry(record.f.clone()).or_default() |= record.result().is_some();
    }

    // An operation that never has a response is only acknowledged. As in Jepsen, its completion
    // then repeats its argument. But if other calls of the operation have a response, a missing one
    // stays nil, because many programs leave out a field that is nil.
    for &end in &ends {
        if !ever_responds[&pairs.records[end].f] {
            let argument = pairs.records[pairs.begins[end].unwrap_or(end)]
                .value
                .clone();
            *pairs.records[end].result_mut() = argument;
        }
    }
    Ok(())
}

/// Returns a call's outcome: `fail` or `info` if its type or its status fields say so, and
/// otherwise `ok`.
///
/// The user may also declare that a response means an outcome, as in `--outcome timeout=info`. That
/// overrides a status of `ok`, because some logs write `ok` for every call that returned at all.
fn outcome(record: &OpRecord, vocabulary: &mut Vocabulary) -> ParseResult<Kind> {
    let stated = match record.kind {
        Some(kind) => Meaning::Outcome(kind),
        None => vocabulary.combine(&record.extras().statuses, record.place)?,
    };
    // The value of a completion may be just a copy of the argument, so it cannot name an outcome.
    let answer = record.result().filter(|_| record.part == Whole);

    Ok(match (stated, answer) {
        (Meaning::Outcome(kind @ (Kind::Fail | Kind::Info)), _) => kind,
        (_, Some(answer)) if let Some(kind) = vocabulary.user_outcome(&answer.to_text()) => kind,
        _ => Kind::Ok,
    })
}

/// Returns a note for the user if a response such as `timeout` was taken as a successful call's
/// value. The writer of the file may have meant an unknown outcome, so the note has the flag that
/// declares this.
pub(super) fn answer_note(pairs: &PairedRecords) -> Option<String> {
    let mut answers = BTreeSet::new();
    for record in &pairs.records {
        let has_no_status = record.part == Whole && record.extras().statuses.is_empty();
        if has_no_status && record.kind == Some(Kind::Ok) {
            answers.extend(record.answer.as_ref().and_then(Value::as_text));
        }
    }

    let is_outcome = |word: &&str| synonyms::matches("outcome", "info", word);
    let word = answers.into_iter().find(is_outcome)?;
    let flag = shell_flag("--outcome", format!("{word}=info"));
    Some(format!(
        "`{}` is read as a response; if it means that there was none, pass {flag}",
        in_line(word)
    ))
}

/// Replaces NaN by nil, in a file that has it for empty cells.
pub(super) fn replace_nans(pairs: &mut PairedRecords) {
    for record in &mut pairs.records {
        for value in record.value.iter_mut().chain(&mut record.answer) {
            if value.is_nan() {
                *value = Value::Null;
            }
        }
    }
}
