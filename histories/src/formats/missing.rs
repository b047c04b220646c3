//! Fills in the starts, ends and clients that a file leaves out, with a note that says how.
//!
//! A missing start or end is as far away as possible, so that no possible order is excluded.

use std::collections::HashMap;

use super::ambiguity;
use super::calls::argument_of;
use super::fields::RecordPart::Begin;
use super::fields::{OpRecord, RecordSet};
use super::order::{self, RealOrder, events};
use super::source::ParseResult;
use super::times::RawTime;
use crate::{History, Process};

pub(super) fn is_begin(record: &OpRecord) -> bool {
    record.part == Begin
}

pub(super) fn lack_clients(records: &[OpRecord]) -> bool {
    records.iter().any(|it| it.client.is_none())
}

/// Completes records that are whole operations.
pub(super) fn complete_calls(
    records: &mut [OpRecord],
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    let lack_ends = records.len() > 1 && records.iter().all(|it| it.end.is_none());
    let missing = records.iter().filter(|it| it.begin.is_none()).count();
    // Here, "ends" means both ends of a call: the flag says that some times were filled in.
    parsed.decisions.lacks_ends = lack_ends || missing > 0;
    if parsed.decisions.lacks_ends
        && are_mixed(records, |it| it.end.or(it.begin))
        && let Some(name) = parsed.undeclared_client_field()
    {
        // The question matters only for an invalid verdict, and has no answers but those listed.
        history.ask(order::ask_about_threads(name).limited_to(false, false));
    }

    if missing > 0 {
        fill_begins(records);
        let which = if missing == records.len() {
            "operations have".to_owned()
        } else {
            format!("{missing} of {} operations have", records.len())
        };
        history.add_note(format!(
            "{which} no start: each may have begun as soon as its client was free"
        ));
    } else if lack_ends {
        ambiguity::ask_for_ends(records, records[0].place)?;
        fill_ends(records);
        history.add_note(
            "operations have no end: each may have lasted until its client began the next",
        );
    }
    Ok(())
}

/// Sets each missing start to the end of its client's previous call, or to 0.
fn fill_begins(records: &mut [OpRecord]) {
    for session in sessions(records, |it| it.end) {
        let mut free = None;
        for step in session {
            for &at in &step {
                records[at].begin = records[at].begin.or(free).or(Some(0));
            }
            free = records[step[0]].end;
        }
    }
}

/// Sets each end to the start of its client's next call, or to the last start in the file.
fn fill_ends(records: &mut [OpRecord]) {
    let latest = records.iter().filter_map(|it| it.begin).max();
    for session in sessions(records, |it| it.begin) {
        let mut next = latest;
        for step in session.iter().rev() {
            for &at in step {
                records[at].end = next;
            }
            next = records[step[0]].begin;
        }
    }
}

/// Returns true if the time of some client goes back: the lines are out of order, or threads share
/// its name.
fn are_mixed(records: &[OpRecord], time_of: fn(&OpRecord) -> Option<RawTime>) -> bool {
    let mut latest = HashMap::new();
    let mut calls = records
        .iter()
        .filter_map(|it| it.client_number().zip(time_of(it)));
    calls.any(|(client, time)| latest.insert(client, time) > Some(time))
}

/// Returns the positions of each client's calls, step by step. If the lines are mixed, the calls of
/// one tick are one step, because nothing shows their order.
fn sessions(
    records: &[OpRecord],
    time_of: fn(&OpRecord) -> Option<RawTime>,
) -> Vec<Vec<Vec<usize>>> {
    let mut sessions = Vec::new();
    let mut by_client: HashMap<u64, Vec<usize>> = HashMap::new();
    for (at, record) in records.iter().enumerate() {
        match record.client_number() {
            Some(client) => by_client.entry(client).or_default().push(at),
            None => sessions.push(vec![vec![at]]),
        }
    }

    let time_at = |at: &usize| time_of(&records[*at]);
    let are_mixed = are_mixed(records, time_of);
    for mut calls in by_client.into_values() {
        calls.sort_by_key(time_at);
        let steps = calls.chunk_by(|one, other| are_mixed && time_at(one) == time_at(other));
        sessions.push(steps.map(<[_]>::to_vec).collect());
    }
    sessions
}

/// Completes records that are each an invocation or a completion.
pub(super) fn complete_events(
    records: &mut Vec<OpRecord>,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    let (have_begins, is_nobodys) = (records.iter().any(is_begin), lack_clients(records));
    if is_nobodys {
        if let Some([_, second]) = records.windows(2).find(|both| both.iter().all(is_begin)) {
            ambiguity::ask_for_clients(records, second.place)?;
        }
        // With invocations, all records belong to one client. Without, each gets its own.
        for (record, number) in records.iter_mut().zip(0..) {
            record.client = Some(Process::Client(if have_begins { 0 } else { number }));
        }
        if have_begins {
            history.add_note("no operation names its process, so all count as one client's");
        }
    }
    if !have_begins && !records.is_empty() {
        parsed.decisions.lacks_ends = true;
        let is_by_lines = parsed.words.meanings.order == Some(RealOrder::Lines);
        // A record of a single event keeps its time in `begin`, even if it is a completion.
        if !is_by_lines && records.iter().all(|it| it.begin.is_some()) {
            events::sort_mixed_lines(records)?;
            records.sort_by_key(|it| it.begin);
        }
        begin_all(records);
        history.add_note(match is_nobodys {
            true => "operations have no start: all may have overlapped",
            false => {
                "operations have no start: each may have begun as soon as its process was free"
            }
        });
    }
    Ok(())
}

/// Adds an invocation for each completion, as early as possible: right after its client's previous
/// completion.
fn begin_all(records: &mut Vec<OpRecord>) {
    let ends = std::mem::take(records);
    // By client, the position at which its next operation may begin.
    let mut free: HashMap<Option<Process>, usize> = HashMap::new();
    let mut begins: Vec<Vec<OpRecord>> = ends.iter().map(|_| Vec::new()).collect();
    for (place, end) in ends.iter().enumerate().filter(|(_, it)| !it.is_nemesis()) {
        let after = free.insert(end.client, place + 1).unwrap_or(0);
        begins[after].push(begin_of(end, ends[after.saturating_sub(1)].begin));
    }
    for (begins, end) in begins.into_iter().zip(ends) {
        records.extend(begins);
        records.push(end);
    }
}

/// Builds the invocation of an operation from its completion.
fn begin_of(end: &OpRecord, time: Option<RawTime>) -> OpRecord {
    OpRecord {
        place: end.place,
        number: end.number,
        client: end.client,
        part: Begin,
        f: end.f.clone(),
        key: end.key.clone(),
        value: end.value.as_ref().map(|result| argument_of(&end.f, result)),
        begin: time,
        ..OpRecord::default()
    }
}
