//! Turns a log in JSON, EDN or CSV into a history, for `tribunal verify` and `tribunal convert`.
//! Such a log has no header, so the import has to infer what its fields and words mean. It takes
//! four passes:
//!
//! 1. [rows](super::rows) parses the file into rows of named fields.
//! 2. [fields](super::fields) makes a *record* of each row, with a client, a key, a value and so
//!    on. A record is an invocation, a completion, or a whole operation with both its times.
//! 3. [pairs](super::pairs) finds the invocation of each completion.
//! 4. [outcomes](super::outcome) decides the outcome and the response of each operation.
//!
//! `read` runs the first two passes row by row. `build_history` runs the others, and makes the
//! events.
//!
//! | module | job |
//! |---|---|
//! | `questions` | asks the user where the import has had to guess |
//! | `repeats` | handles lines that repeat an earlier line |
//! | `events` | turns the records into events, in their real order |
//! | `process_names` | names the client of each process, for reports |

mod events;
mod process_names;
mod questions;
mod repeats;

use std::collections::BTreeSet;

pub(super) use self::events::to_event;
pub(super) use self::process_names::name_processes;
pub(super) use self::questions::ask_about_fields;
pub(super) use self::repeats::{ask_about_repeat, is_common_repeat};
use super::fields::{OpRecord, RecordSet};
use super::outcome::{self, Vocabulary};
use super::pairs::PairedRecords;
use super::rows::{RecordReader, RowReader};
use super::source::{ParseError, ParseResult};
use super::times::event_time;
use super::{ignored, own_operations, pairs, workload};
use crate::objects::is_query;
use crate::{History, Kind, Truncated, Value, split};

/// Imports a log in any notation. `words` has the meanings of its names, including those that the
/// user's flags declare.
pub(super) fn read(notation: impl RecordReader, words: Vocabulary) -> ParseResult<History> {
    let mut rows = RowReader::new(notation);
    let mut parsed = RecordSet::new(words);
    let mut truncated = None;
    while add_next_row(&mut rows, &mut parsed, &mut truncated)? {}

    let notes = notes_on_rows(&rows, &parsed.words);
    parsed.files = rows.notation.file_lines();
    let mut history = build_history(parsed)?;
    history.truncated = truncated;
    history.notes.extend(notes);
    history.warnings.extend(rows.notation.warnings());
    Ok(history)
}

/// Reads one more row into `parsed`. Returns false at the end of the file. A last row that is cut
/// off is noted in `truncated`.
pub(super) fn add_next_row(
    rows: &mut RowReader<impl RecordReader>,
    parsed: &mut RecordSet,
    truncated: &mut Option<Truncated>,
) -> ParseResult<bool> {
    match rows.next() {
        Ok(Some(mut row)) => {
            if let Some((number, path)) = rows.notation.current_file() {
                parsed.file_clients.enter(number, path);
            }
            let added = parsed.add_row(&mut row, &rows.names);
            // Go's `omitempty` leaves out a time of 0, so the error for a row without times is held
            // back until the end of the file. If such an error is waiting, report it instead,
            // because its line is earlier.
            added.map_err(|later| parsed.omitted_zeros.first_error(later))?;
            rows.notation.reuse(row);
            Ok(true)
        }
        Ok(None) => Ok(false),
        // The writer was killed in the middle of the last row. The rows before it are whole.
        Err(ParseError::Unfinished(last, _)) if !parsed.records.is_empty() => {
            *truncated = Some(last);
            Ok(false)
        }
        Err(fault) => Err(fault),
    }
}

/// Returns the notes of the first pass, and one on a `--field` that names no field of the file.
pub(super) fn notes_on_rows(
    rows: &RowReader<impl RecordReader>,
    words: &Vocabulary,
) -> Vec<String> {
    Vec::from_iter(
        words
            .unused_note(&rows.names)
            .into_iter()
            .chain(rows.notation.note()),
    )
}

/// Builds a history from the records. `parsed.words.meanings` holds the user's flags, such as
/// `--field` and `--outcome`.
pub(super) fn build_history(mut parsed: RecordSet) -> ParseResult<History> {
    let mut history = History {
        files: parsed.files.clone(),
        ..History::default()
    };
    let mut pairs = pair_and_resolve(&mut parsed, &mut history)?;

    // With `--as-written`, and with a user's model, responses stay as they are.
    let meanings = &parsed.words.meanings;
    let has_own_operations = meanings.own_operations.is_some();
    if !meanings.is_literal && !has_own_operations {
        normalise_responses(&mut pairs, parsed.is_jepsens, &mut history);
    }
    if parsed.shortest_ttl.is_some() {
        allow_for_expiry(&mut pairs, &parsed, &mut history);
    }

    ask_about_fields(&pairs, &parsed, &mut history);
    let warnings = parsed.remarks.warnings_in(&parsed.files);
    history.warnings.extend(warnings);
    history.final_reads = find_final_reads(&pairs);

    let sessions = events::add_all(pairs, &mut parsed, &mut history)?;
    name_processes(&mut history, &parsed.clients, &sessions);
    // Reports quote indices and times as the file spells them.
    history.spellings = Some(parsed.take_spellings());

    if has_own_operations {
        // Remove the prefix that has hidden the names of the user's operations from the passes.
        own_operations::unmask(&mut history);
    } else {
        choose_workload(&parsed, &mut history)?;
    }
    Ok(history)
}

/// Completes pass 2, and runs passes 3 and 4.
fn pair_and_resolve(parsed: &mut RecordSet, history: &mut History) -> ParseResult<PairedRecords> {
    parsed.finish()?;
    let mut pairs = pairs::pair_records(parsed, history)?;
    outcome::resolve_outcomes(&mut pairs, parsed, history)?;

    // Warn of flags `--outcome NAME:VALUE=…` that apply to nothing in this file.
    let warnings = parsed.mark_usage.check(&parsed.words.meanings)?;
    history.warnings.extend(warnings);
    Ok(pairs)
}

/// Rewrites responses in the form that the checkers expect.
fn normalise_responses(pairs: &mut PairedRecords, is_jepsens: bool, history: &mut History) {
    if !is_jepsens {
        // Turn the 0 or `""` of a take from an empty queue into nil. Jepsen's files write nil
        // themselves.
        outcome::empty_takes::fill_nil(&mut pairs.records, history);
    }
    // Spell fractions in responses as the writes did: 1.50 becomes 1.5.
    outcome::respell(&mut pairs.records);
    outcome::decode_answers(&mut pairs.records, is_jepsens, history);
}

/// Adapts a log whose keys expire. A read of nil may then be right at any time, so it counts as
/// failed, and is not checked.
fn allow_for_expiry(pairs: &mut PairedRecords, parsed: &RecordSet, history: &mut History) {
    if let Some(question) = ignored::expiry_question(pairs, parsed) {
        history.ask(question);
    }
    let is_miss = |it: &&mut OpRecord| is_query(&it.f) && it.result() == Some(&Value::Null);
    let misses = pairs.records.iter_mut().filter(is_miss);
    misses.for_each(|it| it.kind = Some(Kind::Fail));
    history.add_note("keys expire; since that is not checked, a read of nil says nothing");
}

/// Returns the line and the time of the invocation of each read that has `"final":true`.
fn find_final_reads(pairs: &PairedRecords) -> BTreeSet<(usize, u64)> {
    let ends = pairs.records.iter().zip(&pairs.begins);
    let finals = ends.filter_map(|(end, begin)| begin.filter(|_| end.extras().is_final));
    let line_and_time = |it: &OpRecord| (it.place.line, event_time(it.begin));
    finals.map(|at| line_and_time(&pairs.records[at])).collect()
}

/// Guesses the workload from the events.
fn choose_workload(parsed: &RecordSet, history: &mut History) -> ParseResult<()> {
    // Split operations on the whole store, such as `clear`, into one for each key. A mistake in the
    // events is reported when they are checked.
    let _ = split::split_whole_store(history);
    workload::guess(history, parsed.object_hint);
    if parsed.has_ids_as_keys {
        questions::ask_whether_id_is_key(history)?;
    }
    Ok(())
}
