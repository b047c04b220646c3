//! Orders the events of operations whose start and end times are known.
//!
//! Operations that touch are concurrent, because coarse clocks do not show their order: at equal
//! times, starts come before ends. Only within a process does an end come before the next start. If
//! several processes end one operation and start another at the same time, all these ends come
//! first. Operations without a process get the first one that is idle.
//!
//! An operation with an unknown outcome may take effect at any later time, so its client continues
//! as a new process.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};

use super::fields::OpRecord;
use super::pairs::argument_of;
use super::times::{RawTime, event_time};
use crate::{Event, History, Kind, Process, Value, objects};

/// Processes that are a later session of another one.
pub(super) type SessionMap = BTreeMap<u64, u64>;

/// Adds the events of operations.
pub(super) fn add_operations(history: &mut History, mut calls: Vec<OpRecord>) -> SessionMap {
    for call in calls.iter_mut().filter(|it| it.kind == Some(Kind::Fail)) {
        // What never happened is over, whenever that was known.
        call.end = call.end.or(call.begin);
    }
    calls.sort_by_cached_key(|it| (it.begin, it.end.unwrap_or(RawTime::MAX)));
    let mut sessions = SessionMap::new();
    let [resumed, threads] = begin_sessions(&mut calls, &mut sessions);
    history.notes.extend(sessions_note(resumed));
    if threads > 0 {
        history.add_note(
            "a client had several operations open at once, so it was treated as several clients, \
                such as threads with one name",
        );
    }
    assign_processes(&mut calls);
    for (place, kind) in order_events(&calls) {
        let (call, index) = (&calls[place], history.events.len() as u64);
        history.push(to_event(call, index, kind), call.place.line);
    }
    sessions
}

pub(super) fn sessions_note(count: usize) -> Option<String> {
    let times = if count == 1 { "time" } else { "times" };
    (count > 0).then(|| {
        format!("processes continued after `info` {count} {times}, each time as a new session")
    })
}

/// The sessions of a process. It has several at once if threads share its name.
#[derive(Default)]
struct ProcessSessions {
    /// Idle sessions, each with its number and the time at which it became idle.
    free: Vec<(u64, u64)>,
    /// When the first operation with an unknown outcome ended.
    gave_up: Option<u64>,
}

/// Splits processes into sessions. Counts those after an unknown outcome, and those of threads.
fn begin_sessions(calls: &mut [OpRecord], later: &mut SessionMap) -> [usize; 2] {
    let most = calls.iter().filter_map(OpRecord::client_number).max();
    let mut next = most.map_or(0, |most| most.saturating_add(1));
    // A lock depends on its holder, so its clients are not split into threads.
    let is_lock = |call: &OpRecord| objects::canonical_name(objects::LEASE, &call.f).is_some();
    let has_locks = calls.first().is_some_and(is_lock);
    let mut processes: HashMap<u64, ProcessSessions> = HashMap::new();
    let mut counts = [0; 2];
    for call in calls {
        let is_open = is_open(call);
        let Some(Process::Client(process)) = &mut call.client else {
            continue;
        };
        let (begin, end) = (event_time(call.begin), event_time(call.end.or(call.begin)));
        let sessions = processes.entry(*process).or_default();
        let is_first = sessions.free.is_empty() && sessions.gave_up.is_none();
        let gave_up = sessions.gave_up.is_some_and(|gave_up| gave_up <= begin);
        let found = sessions.free.iter().position(|(_, free)| *free <= begin);
        let number = match found {
            Some(found) => sessions.free.swap_remove(found).0,
            None if is_first || has_locks && !gave_up => *process,
            None => {
                later.insert(next, *process);
                next = next.saturating_add(1);
                counts[usize::from(!gave_up)] += 1;
                next - 1
            }
        };
        match is_open {
            true => sessions.gave_up = Some(sessions.gave_up.map_or(end, |it| it.min(end))),
            false => sessions.free.push((number, end)),
        }
        *process = number;
    }
    counts
}

fn assign_processes(calls: &mut [OpRecord]) {
    let (mut idle, mut busy, mut next) = (BinaryHeap::new(), BinaryHeap::new(), 0);
    for call in calls.iter_mut().filter(|it| it.client.is_none()) {
        while let Some(&Reverse((end, process))) = busy.peek()
            && end < call.begin
        {
            busy.pop();
            idle.push(Reverse(process));
        }
        let Reverse(process) = idle.pop().unwrap_or(Reverse(next));
        next = next.max(process + 1);
        busy.extend((!is_open(call)).then_some(Reverse((call.end, process))));
        call.client = Some(Process::Client(process));
    }
}

fn order_events(calls: &[OpRecord]) -> Vec<(usize, Kind)> {
    let mut ends = Vec::with_capacity(2 * calls.len());
    for (place, call) in calls.iter().enumerate() {
        let event = |time, kind| (event_time(time), call.client, place, kind);
        ends.push(event(call.begin, Kind::Invoke));
        ends.extend(
            call.end
                .map(|_| event(call.end, call.kind.unwrap_or(Kind::Ok))),
        );
    }
    ends.sort_unstable();
    let mut ordered = Vec::with_capacity(ends.len());
    for moment in ends.chunk_by(|one, other| one.0 == other.0) {
        let of_processes = moment.chunk_by(|one, other| one.1 == other.1);
        let mut active: Vec<_> = of_processes.collect();
        let mut last = Vec::new();
        while !active.is_empty() {
            for rest in &mut active {
                if let [(_, _, place, Kind::Invoke), after @ ..] = *rest {
                    ordered.push((*place, Kind::Invoke));
                    *rest = after;
                }
            }
            active.retain_mut(|rest| match *rest {
                [] => false,
                [(_, _, _, Kind::Invoke), ..] => true,
                [(_, _, place, kind)] => {
                    last.push((*place, *kind));
                    false
                }
                [(_, _, place, kind), after @ ..] => {
                    ordered.push((*place, *kind));
                    *rest = after;
                    true
                }
            });
        }
        ordered.append(&mut last);
    }
    ordered
}

fn is_open(call: &OpRecord) -> bool {
    call.kind == Some(Kind::Info) || call.end.is_none()
}

fn to_event(call: &OpRecord, index: u64, kind: Kind) -> Event {
    let argument = call.value.as_ref().unwrap_or(&Value::Null);
    let (time, value) = match kind {
        Kind::Invoke => (call.begin, argument_of(&call.f, argument)),
        _ => (call.end, call.answer.clone().unwrap_or_default()),
    };
    let process = call.client.expect("every call has a process by now");
    let has_error = matches!(kind, Kind::Fail | Kind::Info);
    Event {
        index,
        time: event_time(time),
        key: call.key.clone(),
        node: call.extras().node.clone(),
        error: call.extras().error.clone().filter(|_| has_error),
        ..Event::new(process, kind, &call.f, value)
    }
}
