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

use crate::{Event, History, Kind, Process, Value, objects};

#[derive(Clone, Debug)]
pub(super) struct TimedOp {
    pub(super) process: Option<u64>,
    pub(super) f: String,
    pub(super) key: Option<Value>,
    pub(super) argument: Value,
    pub(super) result: Value,
    pub(super) outcome: Kind,
    pub(super) error: Option<String>,
    pub(super) begin: u64,
    pub(super) end: Option<u64>,
    pub(super) line: usize,
}

/// Adds the events of operations. Returns the processes that are a later session of another one.
pub(super) fn add_operations(history: &mut History, mut calls: Vec<TimedOp>) -> BTreeMap<u64, u64> {
    let mut sessions = BTreeMap::new();
    calls.sort_by_key(|it| (it.begin, it.end.unwrap_or(u64::MAX)));
    let [resumed, threads] = begin_sessions(&mut calls, &mut sessions);
    history.notes.extend(sessions_note(resumed));
    if threads > 0 {
        history.add_note(
            "a client had several operations open at once, so it was treated as several clients, \
                such as threads with one name",
        );
    }
    let processes = assign_processes(&calls);
    for (place, kind) in order_events(&calls, &processes) {
        let call = &calls[place];
        let event = call.to_event(history.events.len(), processes[place], kind);
        history.push(event, call.line);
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
fn begin_sessions(calls: &mut [TimedOp], later: &mut BTreeMap<u64, u64>) -> [usize; 2] {
    let most = calls.iter().filter_map(|call| call.process).max();
    let mut next = most.map_or(0, |most| most.saturating_add(1));
    // A lock depends on its holder, so its clients are not split into threads.
    let is_lock = |call: &TimedOp| objects::canonical_name(objects::LEASE, &call.f).is_some();
    let has_locks = calls.first().is_some_and(is_lock);
    let mut processes: HashMap<u64, ProcessSessions> = HashMap::new();
    let mut counts = [0; 2];
    for call in calls {
        let is_open = call.is_open();
        let Some(process) = &mut call.process else {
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

fn assign_processes(calls: &[TimedOp]) -> Vec<u64> {
    let mut idle = BinaryHeap::new();
    let mut busy: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    let mut next = 0;
    let mut allot = |call: &TimedOp| {
        while let Some(&Reverse((end, process))) = busy.peek()
            && end < call.begin
        {
            busy.pop();
            idle.push(Reverse(process));
        }
        let Reverse(process) = idle.pop().unwrap_or(Reverse(next));
        next = next.max(process + 1);
        let free = call.end.filter(|_| !call.is_open());
        busy.push(Reverse((free.unwrap_or(u64::MAX), process)));
        process
    };
    let each = calls.iter();
    each.map(|it| it.process.unwrap_or_else(|| allot(it)))
        .collect()
}

fn order_events(calls: &[TimedOp], processes: &[u64]) -> Vec<(usize, Kind)> {
    let mut ends: Vec<(u64, u64, usize, Kind)> = Vec::with_capacity(2 * calls.len());
    for (place, call) in calls.iter().enumerate() {
        let process = processes[place];
        ends.push((call.begin, process, place, Kind::Invoke));
        let end = call.end.map(|end| (end, process, place, call.outcome));
        ends.extend(end);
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

impl TimedOp {
    fn is_open(&self) -> bool {
        self.outcome == Kind::Info || self.end.is_none()
    }

    fn to_event(&self, index: usize, process: u64, kind: Kind) -> Event {
        let is_begin = kind == Kind::Invoke;
        let (time, value) = match is_begin {
            true => (self.begin, &self.argument),
            false => (self.end.unwrap_or(self.begin), &self.result),
        };
        Event {
            index: index as u64,
            time,
            key: self.key.clone(),
            error: self.error.clone().filter(|_| !is_begin),
            ..Event::new(Process::Client(process), kind, &self.f, value.clone())
        }
    }
}
