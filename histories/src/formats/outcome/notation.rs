//! Decodes responses that an imported log records in another notation than the written values. A
//! client may log the write of `"blue"`, and a read of `"Ymx1ZQ=="` as the server sent it. Every
//! read would then be a false violation. The import calls `decode_answers` once all outcomes are
//! known.
//!
//! A single read that returns a value as it was written shows that the notation is the same.
//! Nothing is decoded then, because that could hide a wrong value.
//!
//! The module `known` has the notations that can be decoded, such as base64. If none fits, the log
//! may use an unknown notation, and an invalid verdict then becomes unknown.

mod known;

use std::collections::BTreeSet;

use self::known::{Notation, WrittenValues};
use super::is_count;
use crate::formats::ambiguity::abbreviate;
use crate::formats::fields::RecordPart::End;
use crate::formats::fields::{OpRecord, is_transaction};
use crate::objects::{CAS_REGISTER, canonical_name, is_query};
use crate::{History, Kind, Question, Value};

/// Returns true if a record holds a client's request for a change. A completion (`End`) holds no
/// request.
pub(super) fn is_update(record: &&OpRecord) -> bool {
    record.part != End && !record.is_nemesis() && !is_query(&record.f)
}

/// Returns true if some read returned a value as it was written, so that no response needs to be
/// decoded.
pub fn has_written_answer(records: &[OpRecord]) -> bool {
    let written = WrittenValues::new(records.iter().filter(is_update));
    records
        .iter()
        .filter_map(returned_value)
        .any(|answer| written.contains_written(answer))
}

/// Decodes the responses if none is a written value, and warns the user of that. `is_jepsens` is
/// true for a history in Jepsen's format.
pub fn decode_answers(records: &mut [OpRecord], is_jepsens: bool, history: &mut History) {
    if !are_comparable(records, is_jepsens) {
        return;
    }
    let Some(decoded) = decode_or_ask(records, is_jepsens, history) else {
        return;
    };
    let reads = records.iter_mut().filter(|it| returned_value(it).is_some());
    for (read, answer) in reads.zip(decoded) {
        *read.result_mut() = Some(answer);
    }
}

/// Returns true if the responses of this workload can be compared with single written values.
fn are_comparable(records: &[OpRecord], is_jepsens: bool) -> bool {
    let updates = || records.iter().filter(is_update);
    // The responses of transactions repeat their steps, so none is ever a written value.
    let has_steps = |it: &OpRecord| it.value.as_ref().is_some_and(is_transaction);
    if updates().next().is_none()
        || has_update(records, &["transfer", "txn"])
        || updates().any(has_steps)
    {
        return false;
    }
    // In Jepsen's format, decode only registers, whose client may record the text that its store
    // returned. The other workloads may be Maelstrom's. There, a node that returns "1" for the
    // message 1 has a bug, which decoding would hide.
    !is_jepsens || are_register_updates(updates())
}

/// Returns the decoded responses, in the order of their records, if they are in a known notation.
/// Otherwise adds a question to `history`, if they may be in an unknown notation.
fn decode_or_ask(
    records: &[OpRecord],
    is_jepsens: bool,
    history: &mut History,
) -> Option<Vec<Value>> {
    let written = WrittenValues::new(records.iter().filter(is_update));
    let answers: Vec<&Value> = records.iter().filter_map(returned_value).collect();

    // Rows do not count as written values, and no known notation decodes them.
    if !are_sql_rows(&answers, &written, records) {
        if answers.iter().any(|it| written.contains_written(it)) {
            return None;
        }
        if let Some(notation) = written.find_notation(&answers) {
            return Some(decode_all(&answers, notation, &written, history));
        }
    }

    // Jepsen's own checkers compare values as they are, so its histories get no question.
    if !is_jepsens
        && !has_derived_values(records)
        && let Some(sample) = written.find_in_unknown_notation(&answers)
    {
        history.ask(ask_about_notation(sample));
    }
    None
}

/// Returns true if the responses look like the rows of an SQL query. A read of `[5]` contains the
/// written 5, and usually is the read of a set. But here a register is written, and every read has
/// exactly one element.
fn are_sql_rows(answers: &[&Value], written: &WrittenValues, records: &[OpRecord]) -> bool {
    let is_row = |it: &&Value| matches!(it.as_list(), Some([_])) && !written.contains(it);
    has_update(records, &["write", "set", "update"])
        && answers.len() > 1
        && answers.iter().all(is_row)
}

/// Returns true if reads may return sums or concatenations, which no client has written.
fn has_derived_values(records: &[OpRecord]) -> bool {
    let is_increment_or_decrement = |it: &OpRecord| is_count(&it.f);
    has_update(records, &["add", "append", "add-and-get", "get-and-add"])
        || records
            .iter()
            .filter(is_update)
            .any(is_increment_or_decrement)
}

fn has_update(records: &[OpRecord], names: &[&str]) -> bool {
    let mut updates = records.iter().filter(is_update);
    updates.any(|it| names.iter().any(|f| it.f.eq_ignore_ascii_case(f)))
}

/// Decodes the responses, and adds a warning with the first as an example.
fn decode_all(
    answers: &[&Value],
    notation: Notation,
    written: &WrittenValues,
    history: &mut History,
) -> Vec<Value> {
    let first = answers[0];
    let (before, after) = (
        abbreviate(first),
        abbreviate(&written.decode(first, notation)),
    );
    let name = notation.describe(first);
    history.warnings.push(format!(
            "values were read as {name}, so {before} counts as {after} (to prevent this, use --as-written)"
        ));
    answers
        .iter()
        .map(|it| written.decode(it, notation))
        .collect()
}

/// Returns a question that no flag can settle. It turns an invalid verdict into unknown, with its
/// topic as the reason.
fn ask_about_notation(sample: &Value) -> Question {
    let topic = format!(
        "whether responses such as {} are in another notation, since no read returned a value that \
             was written; decode them first, or compare them as they are with --as-written",
        abbreviate(sample)
    );
    let doubts_valid_verdict = false;
    Question::without_answers(topic, doubts_valid_verdict)
}

/// Returns true if all updates are those of a register. Looks each name up once, because a history
/// has millions of updates and a few names.
fn are_register_updates<'a>(updates: impl Iterator<Item = &'a OpRecord>) -> bool {
    let mut names = BTreeSet::new();
    names.extend(updates.map(|update| update.f.as_str()));
    let is_of_register = |f| canonical_name(CAS_REGISTER, f).is_some();
    names.into_iter().all(is_of_register)
}

/// The value that a read or a swap returned, unless it is nil.
pub fn returned_value(record: &OpRecord) -> Option<&Value> {
    let is_read = record.kind == Some(Kind::Ok) && (is_query(&record.f) || record.f == "swap");
    record.result().filter(|it| is_read && **it != Value::Null)
}
