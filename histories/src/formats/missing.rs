//! Fills in the starts, ends and clients that an imported log leaves out. Each case adds a note to
//! the report of `tribunal verify`.
//!
//! A wrong guess must not cause a false violation. So each call is made as long as it can have
//! been, given that a client makes one call at a time. Suppose that a client's calls have only the
//! starts 10, 25 and 40, and the last start in the file is 90. They become 10–25, 25–40 and 40–90.
//!
//! `complete_calls` handles a log in which each record is a whole operation. `complete_events`
//! handles a log in which each record is an invocation or a completion.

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
    let has_only_starts = records.len() > 1 && records.iter().all(|it| it.end.is_none());
    let without_start = records.iter().filter(|it| it.begin.is_none()).count();
    let fills_in_times = has_only_starts || without_start > 0;
    // Despite its name, this flag covers missing starts too.
    parsed.decisions.lacks_ends = fills_in_times;

    // Filling in assumes that each client makes one call at a time. If a client's time goes back,
    // several threads may share its name instead. Ask the user about that, unless the name of the
    // client field, such as `thread`, or a flag has already ruled it out.
    if fills_in_times
        && has_time_going_back(records, |it| it.end.or(it.begin))
        && let Some(name) = parsed.undeclared_client_field()
    {
        // If threads share the name, the calls can only be longer than assumed, and longer calls
        // allow more orders. So a valid verdict stands either way: ask only after an invalid one.
        let (is_valid, is_open_ended) = (false, false);
        history.ask(order::ask_about_threads(name).limited_to(is_valid, is_open_ended));
    }

    if without_start > 0 {
        fill_begins(records);
        let which = if without_start == records.len() {
            "operations have".to_owned()
        } else {
            format!("{without_start} of {} operations have", records.len())
        };
        history.add_note(format!(
            "{which} no start: each may have begun as soon as its client was free"
        ));
    } else if has_only_starts {
        // If an unknown field has distinct times, it may hold the ends. Stop and ask the user then.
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
    for groups in calls_by_client(records, |it| it.end) {
        let mut previous_end = None;
        for group in groups {
            for &at in &group {
                records[at].begin = records[at].begin.or(previous_end).or(Some(0));
            }
            previous_end = records[group[0]].end;
        }
    }
}

/// Sets each end to the start of its client's next call, or to the last start in the file.
fn fill_ends(records: &mut [OpRecord]) {
    let latest = records.iter().filter_map(|it| it.begin).max();
    for groups in calls_by_client(records, |it| it.begin) {
        let mut next_begin = latest;
        for group in groups.iter().rev() {
            for &at in group {
                records[at].end = next_begin;
            }
            next_begin = records[group[0]].begin;
        }
    }
}

/// Returns true if the time of some client goes back: the lines are out of order, or threads share
/// its name.
fn has_time_going_back(records: &[OpRecord], time_of: fn(&OpRecord) -> Option<RawTime>) -> bool {
    let mut latest = HashMap::new();
    let mut calls = records
        .iter()
        .filter_map(|it| it.client_number().zip(time_of(it)));
    calls.any(|(client, time)| {
        let previous = latest.insert(client, time);
        previous.is_some_and(|previous| previous > time)
    })
}

/// The positions of those calls of a client that have no known order among themselves. Most groups
/// have a single call.
type CallGroup = Vec<usize>;

/// Returns each client's calls in their order. A call without a client counts as a client of its
/// own.
///
/// If two calls of a client have the same time, their lines normally show their order. But if some
/// time goes back in the file, the lines prove nothing, so such calls form one group.
fn calls_by_client(
    records: &[OpRecord],
    time_of: fn(&OpRecord) -> Option<RawTime>,
) -> Vec<Vec<CallGroup>> {
    let mut all = Vec::new();
    let mut by_client: HashMap<u64, Vec<usize>> = HashMap::new();
    for (at, record) in records.iter().enumerate() {
        match record.client_number() {
            Some(client) => by_client.entry(client).or_default().push(at),
            None => all.push(vec![vec![at]]),
        }
    }

    let time_at = |at: &usize| time_of(&records[*at]);
    let are_lines_mixed = has_time_going_back(records, time_of);
    for mut calls in by_client.into_values() {
        calls.sort_by_key(time_at);
        let groups = calls.chunk_by(|one, other| are_lines_mixed && time_at(one) == time_at(other));
        all.push(groups.map(<[_]>::to_vec).collect());
    }
    all
}

/// Completes records that are each an invocation or a completion.
pub(super) fn complete_events(
    records: &mut Vec<OpRecord>,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    let (have_begins, has_no_clients) = (records.iter().any(is_begin), lack_clients(records));
    if has_no_clients {
        // Two invocations in a row need two clients. If an unknown field may name them, stop and
        // ask the user.
        if let Some([_, second]) = records.windows(2).find(|both| both.iter().all(is_begin)) {
            ambiguity::ask_for_clients(records, second.place)?;
        }
        // A completion finds its invocation by its client, so these records must share one. If
        // there are only completions, nothing shows which calls overlapped. Each then gets its own
        // client, so that all may overlap.
        for (record, number) in records.iter_mut().zip(0..) {
            record.client = Some(Process::Client(if have_begins { 0 } else { number }));
        }
        if have_begins {
            history.add_note("no operation names its process, so all count as one client's");
        }
    }

    // The log has only completions, so make up the invocations. Sort by time first, unless the user
    // has passed `--order file`.
    if !have_begins && !records.is_empty() {
        parsed.decisions.lacks_ends = true;
        let has_declared_line_order = parsed.words.meanings.order == Some(RealOrder::Lines);
        // A record of a single event keeps its time in `begin`, even if it is a completion.
        if !has_declared_line_order && records.iter().all(|it| it.begin.is_some()) {
            events::sort_mixed_lines(records)?;
            records.sort_by_key(|it| it.begin);
        }
        begin_all(records);
        history.add_note(match has_no_clients {
            true => "operations have no start: all may have overlapped",
            false => {
                "operations have no start: each may have begun as soon as its process was free"
            }
        });
    }
    Ok(())
}

/// Adds an invocation for each completion, as early as possible: right after its client's previous
/// completion, or else at the start of the log. With the clients a and b, the completions `a1 b1
/// a2` become `(a1 (b1 a1) (a2 b1) a2)`, where `(` marks an invocation and `)` a completion.
fn begin_all(records: &mut Vec<OpRecord>) {
    let ends = std::mem::take(records);
    // By client, the position right after its latest completion.
    let mut free_from: HashMap<Option<Process>, usize> = HashMap::new();
    // For each completion, the invocations that go right before it.
    let mut begins: Vec<Vec<OpRecord>> = ends.iter().map(|_| Vec::new()).collect();
    for (position, end) in ends.iter().enumerate().filter(|(_, it)| !it.is_nemesis()) {
        let earliest = free_from.insert(end.client, position + 1).unwrap_or(0);
        // The invocation gets the time of its client's previous completion, or of the first record.
        let time = ends[earliest.saturating_sub(1)].begin;
        begins[earliest].push(begin_of(end, time));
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
