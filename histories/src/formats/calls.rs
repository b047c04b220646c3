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
use std::collections::{BTreeMap, BinaryHeap};

use rustc_hash::FxHashMap;

use super::fields::OpRecord;
use super::pairs::argument_of;
use super::times::event_time;
use crate::packed::EventParts;
use crate::{History, Kind, Process, Value, objects};

/// Processes that are a later session of another one.
pub(super) type SessionMap = BTreeMap<u64, u64>;

/// All that decides the positions of an operation's events.
#[derive(Clone, Copy)]
pub(super) struct CallSpan {
    pub(super) begin: u64,
    pub(super) end: Option<u64>,
    pub(super) client: Option<u64>,
    outcome: Kind,
    /// The position of the operation in its file.
    pub(super) place: u32,
}

impl CallSpan {
    pub(super) fn new(call: &OpRecord, place: u32) -> CallSpan {
        CallSpan {
            begin: event_time(call.begin),
            end: call.end.map(|_| event_time(call.end)),
            client: call.client_number(),
            outcome: call.kind.unwrap_or(Kind::Ok),
            place,
        }
    }

    pub(super) fn of_all(calls: &[OpRecord]) -> Vec<CallSpan> {
        Vec::from_iter(
            calls
                .iter()
                .zip(0..)
                .map(|(call, place)| CallSpan::new(call, place)),
        )
    }

    /// Its process, after [`order_calls`].
    pub(super) fn process(&self) -> u64 {
        self.client.expect("every call has a process by now")
    }
}

/// Adds the events of operations.
pub(super) fn add_operations(history: &mut History, calls: Vec<OpRecord>) -> SessionMap {
    let is_lock = |call: &OpRecord| objects::canonical_name(objects::LEASE, &call.f).is_some();
    let first = calls.iter().min_by_key(|call| call.begin);
    let mut spans = CallSpan::of_all(&calls);
    let sessions = order_calls(&mut spans, first.is_some_and(is_lock), history);

    for (place, kind) in order_events(&spans) {
        let span = &spans[place as usize];
        let call = &calls[span.place as usize];
        let index = history.events.len() as u64;
        let process = Process::Client(span.process());
        let event = with_event(call, kind, |parts| parts.to_event(index, process));
        history.push(event, call.place.line);
    }
    sessions
}

/// Sorts calls by their times, and gives each its process. A lock depends on its holder, so with
/// `has_locks` no client is split into threads.
pub(super) fn order_calls(
    calls: &mut [CallSpan],
    has_locks: bool,
    history: &mut History,
) -> SessionMap {
    for call in calls.iter_mut().filter(|it| it.outcome == Kind::Fail) {
        // What never happened is over, whenever that was known.
        call.end = call.end.or(Some(call.begin));
    }
    calls.sort_unstable_by_key(|it| (it.begin, it.end.unwrap_or(u64::MAX), it.place));

    let mut sessions = SessionMap::new();
    let [resumed, threads] = begin_sessions(calls, has_locks, &mut sessions);
    history.notes.extend(sessions_note(resumed));
    if threads > 0 {
        history.add_note(
            "a client had several operations open at once, so it was treated as several clients, \
                such as threads with one name",
        );
    }
    assign_processes(calls);
    sessions
}

/// Whether two clients each end one call and begin another at the same time. Their events then get an
/// order that the times do not prove. The calls are sorted by their times.
pub(super) fn have_tied_turns(calls: &[CallSpan]) -> bool {
    let mut ends = FxHashMap::default();
    let mut last_turn = None;
    for call in calls {
        if ends.insert(call.client, call.end) == Some(Some(call.begin))
            && let Some((time, client)) = last_turn.replace((call.begin, call.client))
            && time == call.begin
            && client != call.client
        {
            return true;
        }
    }
    false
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
fn begin_sessions(calls: &mut [CallSpan], has_locks: bool, later: &mut SessionMap) -> [usize; 2] {
    let most = calls.iter().filter_map(|call| call.client).max();
    let mut next = most.map_or(0, |most| most.saturating_add(1));
    let mut processes: FxHashMap<u64, ProcessSessions> = FxHashMap::default();
    let mut counts = [0; 2];
    for call in calls {
        let is_open = is_open(call);
        let Some(process) = &mut call.client else {
            continue;
        };
        let (begin, end) = (call.begin, call.end.unwrap_or(call.begin));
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

fn assign_processes(calls: &mut [CallSpan]) {
    let (mut idle, mut busy, mut next) = (BinaryHeap::new(), BinaryHeap::new(), 0);
    for call in calls.iter_mut().filter(|it| it.client.is_none()) {
        while let Some(&Reverse((end, process))) = busy.peek()
            && end < Some(call.begin)
        {
            busy.pop();
            idle.push(Reverse(process));
        }
        let Reverse(process) = idle.pop().unwrap_or(Reverse(next));
        next = next.max(process + 1);
        busy.extend((!is_open(call)).then_some(Reverse((call.end, process))));
        call.client = Some(process);
    }
}

/// The events of ordered calls, each with the position of its call.
pub(super) fn order_events(calls: &[CallSpan]) -> Vec<(u32, Kind)> {
    let mut ends = Vec::with_capacity(2 * calls.len());
    for (call, place) in calls.iter().zip(0..) {
        let event = |time, kind| (time, call.process(), place, kind);
        ends.push(event(call.begin, Kind::Invoke));
        ends.extend(call.end.map(|end| event(end, call.outcome)));
    }
    ends.sort_unstable();
    let mut ordered = Vec::with_capacity(ends.len());
    for moment in ends.chunk_by(|one, other| one.0 == other.0) {
        if let [(_, _, place, kind)] = *moment {
            ordered.push((place, kind));
            continue;
        }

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

fn is_open(call: &CallSpan) -> bool {
    call.outcome == Kind::Info || call.end.is_none()
}

/// Passes the invocation or the completion of a call to `take`.
pub(super) fn with_event<T>(
    call: &OpRecord,
    kind: Kind,
    take: impl FnOnce(&EventParts<'_>) -> T,
) -> T {
    let (time, value) = match kind {
        Kind::Invoke => (
            call.begin,
            &argument_of(&call.f, call.value.as_ref().unwrap_or(&Value::Null)),
        ),
        _ => (
            call.end.or(call.begin),
            call.answer.as_ref().unwrap_or(&Value::Null),
        ),
    };
    let has_error = matches!(kind, Kind::Fail | Kind::Info);
    take(&EventParts {
        time: event_time(time),
        kind,
        f: &call.f,
        key: call.key.as_ref(),
        value,
        node: call.extras().node.as_deref(),
        error: call.extras().error.as_deref().filter(|_| has_error),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::formats::{self, Format};

    #[test]
    fn an_order_that_equal_times_do_not_prove_is_a_question() {
        let questions = |write_start| {
            let text = format!(
                "client,op,value,start,end\na,read,2,1,5\na,read,2,5,9\nb,write,1,2,5\nb,write,2,{write_start},8\n"
            );
            formats::read(text.as_bytes(), Path::new("calls"), Format::Csv)
                .unwrap()
                .questions
        };

        assert_eq!(
            questions(5)[0].answers,
            ["--field client=session", "--field client=none"]
        );
        assert_eq!(questions(6), []);
    }
}
