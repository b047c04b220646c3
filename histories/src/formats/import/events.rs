//! Turns the records of an imported log into the events of a history, in their real order. Either
//! each record is a whole operation, or each is an invocation or a completion.
//!
//! A *client* is a name or a number in the file. It may become several *processes* of the history,
//! because a process has one call open at a time, and none after an unknown outcome. A `SessionMap`
//! gives the client of each process that was added for this reason.
//!
//! The module `order` decides the order and the processes. Its `Evidence` is all that is known
//! about the order, apart from the times.

use super::repeats::handle_repeated_lines;
use crate::formats::calls::{self, CallSpan};
use crate::formats::fields::{OpRecord, RecordSet};
use crate::formats::merge_records;
use crate::formats::order::events::{EventLog, Mark};
use crate::formats::order::{self, Evidence, SessionMap, Ties};
use crate::formats::pairs::PairedRecords;
use crate::formats::source::ParseResult;
use crate::formats::times::event_time;
use crate::{Event, History, Process, objects};

/// Adds the events of all records to `history`.
pub(super) fn add_all(
    mut pairs: PairedRecords,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<SessionMap> {
    let mut evidence = parsed.evidence();
    let is_lock = |call: &OpRecord| objects::canonical_name(objects::LEASE, &call.f).is_some();
    // By default, two calls of a client may be made concurrent if their times are equal, by moving
    // one to another process. A lock would then seem to be released by a process that does not hold
    // it. So for locks, keep each client's order, and guess the order between clients.
    if pairs.records.first().is_some_and(is_lock) {
        evidence.ties.get_or_insert(Ties::Guessed);
    }

    if !pairs.are_whole {
        let records = merge_records::merge_retried_events(pairs);
        return Ok(add_single_events(history, records, &evidence));
    }

    // Warn if the clock is too coarse to order the calls.
    let is_clock_coarse = order::note_coarseness(&mut CallSpan::of_all(&pairs.records), history);
    handle_repeated_lines(&mut pairs.records, is_clock_coarse, parsed, history);
    let request_field = parsed.request_field.take();
    add_whole_operations(history, pairs.records, request_field, &evidence)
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
fn add_single_events(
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

    let clients = records.iter().filter_map(OpRecord::client_number);
    let mut processes = arrangement.into_processes(clients);
    for (at, record) in records.into_iter().enumerate() {
        let source = record.source();
        let mut event = to_event(record);
        if let Process::Client(client) = &mut event.process {
            *client = processes.of_event(at, *client, event.kind);
        }
        event.index = at as u64;
        history.push(event, source);
    }
    processes.finish(history)
}

pub(in crate::formats) fn to_event(record: OpRecord) -> Event {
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
