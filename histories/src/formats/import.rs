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
//! Where the import has to guess, it adds a *question* to the history, with other ways to read the
//! file. `verify` tries those, and asks the user if they change the verdict.
//!
//! A *client* is a name or a number in the file. It may become several *processes* of the history,
//! because a process has one call open at a time, and none after an unknown outcome. A `SessionMap`
//! gives the client of each process that was added for this reason.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::calls::{self, CallSpan};
use super::fields::{FIRST_NAMED, OpRecord, RecordSet, is_cas, micro_name};
use super::order::events::{EventLog, Mark};
use super::order::{self, Evidence, SessionMap, Sessions, Slack, Ties};
use super::outcome::{self, Vocabulary};
use super::pairs::PairedRecords;
use super::rows::{RecordReader, RowReader};
use super::source::{ParseError, ParseResult, Position};
use super::times::event_time;
use super::{ambiguity, ignored, merge_records, own_operations, pairs, workload};
use crate::escape::in_line;
use crate::objects::{self, is_query};
use crate::{Choice, Event, History, Kind, Process, Question, Truncated, Value, split};

/// The number of clients' names that a note lists with their numbers.
const NAMES_SHOWN: usize = 8;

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
            added.map_err(|later| parsed.zeros.first_error(later))?;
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

/// Builds a history from the records, in these steps:
///
/// 1. Run passes 3 and 4.
/// 2. Normalise the responses.
/// 3. Add the questions and warnings.
/// 4. Put the events in order, and give each its process.
/// 5. Guess the workload, unless the user's model defines the operations.
///
/// `parsed.words.meanings` holds the user's flags, such as `--field` and `--outcome`.
pub(super) fn build_history(mut parsed: RecordSet) -> ParseResult<History> {
    let mut history = History {
        files: parsed.files.clone(),
        ..History::default()
    };
    parsed.finish()?;
    let mut pairs = pairs::pair_records(&mut parsed, &mut history)?;
    outcome::resolve_outcomes(&mut pairs, &mut parsed, &mut history)?;
    let meanings = &parsed.words.meanings;
    // Warn of flags `--outcome NAME:VALUE=…` that apply to nothing in this file.
    history.warnings.extend(parsed.mark_usage.check(meanings)?);

    // `is_literal` is true with `--as-written`. Own operations are those of the user's model.
    let has_own_operations = meanings.own_operations.is_some();
    if !meanings.is_literal && !has_own_operations {
        normalise_responses(&mut pairs, parsed.is_jepsens, &mut history);
    }
    let do_keys_expire = parsed.lifetime.is_some();
    if do_keys_expire {
        allow_for_expiry(&mut pairs, &parsed, &mut history);
    }

    ask_about_fields(&pairs, &parsed, &mut history);
    let warnings = parsed.remarks.warnings_in(&parsed.files);
    history.warnings.extend(warnings);
    history.final_reads = find_final_reads(&pairs);

    // The *evidence* is all that is known about the order of the calls, apart from their times.
    let mut evidence = parsed.evidence();
    let is_lock = |call: &OpRecord| objects::canonical_name(objects::LEASE, &call.f).is_some();
    // By default, two calls of a client may be made concurrent if their times are equal, by moving
    // one to another process. A lock would then seem to be released by a process that does not hold
    // it. So for locks, keep each client's order, and guess the order between clients.
    if pairs.records.first().is_some_and(is_lock) {
        evidence.ties.get_or_insert(Ties::Guessed);
    }
    // Either each record is a whole operation, or each is an invocation or a completion.
    let sessions = if pairs.are_whole {
        // Warn if the clock is too coarse to order the calls.
        let is_clock_coarse =
            order::note_coarseness(&mut CallSpan::of_all(&pairs.records), &mut history);
        handle_repeated_lines(&mut pairs.records, is_clock_coarse, &parsed, &mut history);
        add_whole_operations(
            &mut history,
            pairs.records,
            parsed.request.take(),
            &evidence,
        )?
    } else {
        add_events(
            &mut history,
            merge_records::merge_retried_events(pairs),
            &evidence,
        )
    };
    name_processes(&mut history, &parsed.clients, &sessions);
    // Reports quote indices and times as the file spells them.
    history.spellings = Some(parsed.take_spellings());

    if has_own_operations {
        // Remove the prefix that has hidden the names of the user's operations from the passes.
        own_operations::unmask(&mut history);
        return Ok(history);
    }
    // Split operations on the whole store, such as `clear`, into one for each key. A mistake in the
    // events is reported when they are checked.
    let _ = split::split_whole_store(&mut history);
    // `named` is the kind of object, such as `queue`, if the name of a field or operation reveals
    // it.
    workload::guess(&mut history, parsed.named);
    // `has_rows` is true if the log is about the rows of a table, whose ids were taken as keys.
    let are_keys_from_ids = parsed.has_rows;
    if are_keys_from_ids {
        ask_whether_id_is_key(&history)?;
    }
    Ok(history)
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

/// Adds the questions about the clock, the words for outcomes and the ignored fields.
pub(super) fn ask_about_fields(pairs: &PairedRecords, parsed: &RecordSet, history: &mut History) {
    // If the file names no clients, they were made up. An ignored field may name the real ones.
    if pairs.has_made_up {
        let fields = ambiguity::client_fields(&pairs.records).into_iter();
        history.may_be_clients = Some(fields.map(str::to_owned).collect());
    }
    // Ask whether the clock was set back, unless the user has passed `--order`.
    if parsed.words.meanings.order.is_none() {
        parsed.clock.steps.ask(history);
    }

    // Jepsen documents its fields and outcomes. In any other log they were inferred, so the report
    // shows how some lines were read, and the inferences may need questions.
    history.has_own_layout = !parsed.is_jepsens;
    if !parsed.is_jepsens {
        // For example, if `false` means failure, no write has ever succeeded.
        let about_words = parsed.outcome_fit.questions().into_iter();
        // Go's `omitempty` leaves out `false`, so a failed cas may look successful. But if a read
        // has returned the new value of some cas, that cas did succeed, and there is no reason to
        // ask.
        let about_cas = parsed.omitted_false.ask_about_cas(&parsed.words.meanings);
        let about_cas = about_cas.filter(|_| parsed.outcome_fit.are_swaps_unseen());
        let about_responses = parsed.style.questions();
        let all = about_words.chain(about_cas).chain(about_responses);
        all.for_each(|it| history.ask(it));
    }
    ignored::add_questions(pairs, parsed, history);
}

/// Finds the lines that repeat an earlier line with all its times, as when a log is collected
/// twice. `--repeated-lines` says whether to drop or keep them. Without that flag, adds a question.
fn handle_repeated_lines(
    records: &mut Vec<OpRecord>,
    is_clock_coarse: bool,
    parsed: &RecordSet,
    history: &mut History,
) {
    let meanings = &parsed.words.meanings;
    let mut seen = HashSet::new();
    let is_repeat = records.iter().map(|it| {
        let data = (&it.f, &it.key, &it.value, &it.answer, &it.extras().request);
        let duration = it.extras().duration.as_ref().map(|it| it.number.to_bits());
        !seen.insert((it.client, it.begin, it.end, duration, it.kind, data))
    });
    let is_repeat: Vec<bool> = is_repeat.collect();
    if meanings.drops_duplicates == Some(true) {
        merge_records::remove_marked(records, is_repeat);
    } else if meanings.drops_duplicates.is_none() {
        let repeats = records
            .iter()
            .zip(is_repeat)
            .filter(|(_, is_repeat)| *is_repeat);
        let repeats = Vec::from_iter(repeats.map(|(record, _)| record));
        let Some(first) = repeats.first() else {
            return;
        };
        let slack = parsed.decisions.slack;
        let are_common = repeats
            .iter()
            .all(|it| is_common_repeat(&it.f, &CallSpan::new(it, 0), slack));
        let line = parsed.files.describe(first.place.line);
        history.ask(ask_about_repeat(&line, is_clock_coarse || are_common));
    }
}

/// Returns true if two real calls may well have this same line, and a valid history would stay
/// valid with only one of them.
///
/// A client can make two calls with the same times only if they are too quick for its clock.
/// Repeating a read changes nothing, so that is accepted whatever its times.
pub(super) fn is_common_repeat(f: &str, call: &CallSpan, slack: Slack) -> bool {
    let is_read = micro_name(f) == Some("r");
    let sets_value = micro_name(f) == Some("w") || is_cas(f);
    if is_read {
        true
    } else if sets_value {
        // `slack` is the most by which a call may look too long, because its duration is rounded.
        slack.may_be_instant(call)
    } else {
        call.end == Some(call.begin)
    }
}

/// Asks whether a repeated line is another operation. `is_harmless` says that real calls may well
/// have equal lines, as with a coarse clock. A valid verdict is then accepted without the question.
pub(super) fn ask_about_repeat(line: &str, is_harmless: bool) -> Question {
    let topic = format!(
        "whether {line}, which repeats another with its times, is another operation (keep), \
         or was collected twice (drop)"
    );
    let mut question = Question::new(topic, [false, true].map(Choice::DropsRepeats));
    // `Some(false)` limits the question to an invalid verdict.
    question.if_valid = is_harmless.then_some(false);
    question
}

/// Adds whole operations, in the order of their times. `request` is the name of the field with the
/// ids of requests, if there is one.
fn add_whole_operations(
    history: &mut History,
    mut records: Vec<OpRecord>,
    request: Option<String>,
    evidence: &Evidence,
) -> ParseResult<SessionMap> {
    let faults: Vec<OpRecord> = records.extract_if(.., |it| it.is_nemesis()).collect();
    let (retries, are_replays_marked) = merge_records::merge_retried_operations(&mut records);
    if retries > 0 {
        let times = if retries == 1 { "retry" } else { "retries" };
        let note = format!("requests with the same id count once: {retries} {times}");
        history.add_note(note);
        // Unless responses mark the retries, the merge assumes that the store recognises a repeated
        // id. Record the field's name, so that `verify` can ask about that.
        history.request = request.filter(|_| !are_replays_marked);
    }
    // A log may have one record for each step of a transaction. Merge those into one operation.
    let note = merge_records::merge_steps(&mut records)?;
    history.notes.extend(note);

    // Merging has sorted the records by time. Restore the order of the lines, which helps to order
    // calls with equal times.
    records.sort_unstable_by_key(|it| it.number);
    let sessions = calls::add_operations(history, records, evidence);
    if !faults.is_empty() {
        for fault in faults {
            let source = fault.source();
            history.push(to_event(fault), source);
        }
        history.order_by_time();
    }
    Ok(sessions)
}

/// Adds records that are each an invocation or a completion.
fn add_events(
    history: &mut History,
    mut records: Vec<OpRecord>,
    evidence: &Evidence,
) -> SessionMap {
    // Choose between the order of the lines and that of the times. A `Mark` is the time, the client
    // and the type of an event.
    let log = EventLog {
        count: records.len(),
        mark_at: &|at| Mark::of(&records[at]),
        lacks_times: records
            .iter()
            .any(|it| it.begin.is_none() && !it.is_nemesis()),
    };
    let arrangement = log.arrange(evidence, history);
    // If a client's time jumps back, only the user knows which order is real. `doubt` says why.
    history.doubt = arrangement.step_back.map(|at| {
        let line = history.files.describe(records[at].place.line);
        format!("on {line}, the time of a client jumps back")
    });
    arrangement.apply(&mut records);

    // To order the events, the arrangement may have paired them into calls. It has then given each
    // its process too. Otherwise `Sessions` does that here: a client keeps its process until a call
    // has an unknown outcome.
    let mut sessions = Sessions::new(records.iter().filter_map(OpRecord::client_number));
    for (at, record) in records.into_iter().enumerate() {
        let source = record.source();
        let mut event = to_event(record);
        if let Process::Client(client) = &mut event.process {
            *client = arrangement
                .process_at(at)
                .unwrap_or_else(|| sessions.process_of(*client, event.kind));
        }
        event.index = at as u64;
        history.push(event, source);
    }
    arrangement
        .into_sessions()
        .unwrap_or_else(|| sessions.finish(history))
}

pub(super) fn to_event(record: OpRecord) -> Event {
    let kind = record.event_kind();
    let extras = record.extras.unwrap_or_default();
    Event {
        index: 0,
        time: event_time(record.begin),
        process: record.client.unwrap_or(Process::Client(0)),
        kind,
        f: record.f,
        key: record.key,
        value: record.value.unwrap_or_default(),
        error: extras.error,
        node: extras.node,
        fault: None,
    }
}

/// Records, for reports, the name that the file gives to the client of each process.
///
/// During the import, a numbered client keeps its number, and a named client has a number from
/// `FIRST_NAMED` upwards, which `names` gives. If all clients are named, this function also
/// renumbers the processes from 0. So `alice` and `bob` become the processes 0 and 1, and a note
/// says so.
pub(super) fn name_processes(
    history: &mut History,
    names: &HashMap<String, u64>,
    sessions: &SessionMap,
) {
    // An added process of a numbered client has that client's number as its name.
    for (process, client) in sessions
        .iter()
        .filter(|(_, client)| **client < FIRST_NAMED || names.is_empty())
    {
        history.clients.insert(*process, client.to_string());
    }
    if names.is_empty() {
        return;
    }

    // Small numbers would clash with those of numbered clients, so renumber only if there are none.
    let has_number = |event: &Event| matches!(event.process, Process::Client(..FIRST_NAMED));
    let has_numbered_clients = history.events.iter().any(has_number);
    let shift = if has_numbered_clients { 0 } else { FIRST_NAMED };

    let named: BTreeMap<u64, String> = names.iter().map(|(name, at)| (*at, name.clone())).collect();
    let added = sessions.iter();
    let added = added.filter_map(|(process, client)| Some((process, named.get(client)?)));
    for (process, name) in added.chain(&named) {
        history.clients.insert(process - shift, name.clone());
    }
    if has_numbered_clients {
        return;
    }

    // Renumber the processes wherever the history refers to them: in its events, and in `sessions`,
    // which maps each added process to the first process of its client.
    for event in &mut history.events {
        if let Process::Client(number) = &mut event.process {
            *number -= shift;
        }
    }
    let added_processes = history.sessions.iter();
    history.sessions = added_processes
        .map(|(process, first_process)| (process - shift, first_process - shift))
        .collect();

    let shown = named.iter().take(NAMES_SHOWN);
    let shown = shown.map(|(at, name)| format!("{} is {}", at - shift, in_line(name)));
    let has_more = names.len() > NAMES_SHOWN;
    let more = if has_more { ", …" } else { "" };
    let shown: Vec<String> = shown.collect();
    history.add_note(format!("processes by number: {}{more}", shown.join(", ")));
}

/// Checks the keys that were taken from a field `id` next to a table's name. If no id repeats, the
/// field may only number the records, and no two calls would be compared. Returns an error then,
/// which asks the user.
fn ask_whether_id_is_key(history: &History) -> ParseResult<()> {
    let events = history.events.iter();
    let begins = events.filter(|event| event.kind == Kind::Invoke);
    let keys: BTreeSet<_> = begins.clone().map(|event| &event.key).collect();
    if keys.len() < 2 || keys.len() < begins.count() {
        return Ok(());
    }
    let place = Position::of_line(history.line(0));
    let question = "no two operations have the same id; is it their key, or only the number of the \
                    record (none)?";
    ambiguity::ask_meaning(place, question, "id", &["key", "none"])
}
