//! Cuts a history at a crash, and continues it with the responses after the restart. In
//! `tribunal crashes`, each crash comes just before a recorded system call: *the call* of the
//! crash.
//!
//! ```text
//! recorded:  write 1 → ok,  write 2 … crash … → ok,  write 3 → ok
//! checked:   write 1 → ok,  write 2 stays open,      read → 1
//! ```
//!
//! The read may return 1 or 2, because the crash came before the second response. Nil would be a
//! loss.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use tribunal_adapter::Invocation;
use tribunal_histories::{Event, History, Kind, Process};
use tribunal_nemesis::disk::crash::RecordedCall;
use tribunal_workload::WorkloadInfo;

/// The first process number for operations that were invoked during the call of a crash. No short
/// run has that many clients.
const FIRST_CUT_PROCESS: u64 = 1_000_000;

/// Returns the history up to a crash before this call. Operations without a response by then stay
/// open.
pub fn history_until(whole: &History, call: &RecordedCall, started: Instant) -> History {
    // If the time of the call is unknown, cut at the beginning of the history.
    let time = call.time.clone().unwrap_or(started..started);
    // The crash lies somewhere in this range. Responses before its start have certainly arrived.
    // Operations invoked up to its end may have reached the disk.
    let [answered, invoked] = [time.start, time.end].map(|it| (it - started).as_nanos() as u64);
    let cut = |event: &Event| match event.kind {
        _ if event.time < answered => Some(event.clone()),
        // Keep an invocation from during the call, since the disk may hold its effect. It needs a
        // new process, because its own may still be waiting for another response.
        Kind::Invoke if event.time <= invoked => Some(Event {
            process: Process::Client(FIRST_CUT_PROCESS + event.index),
            ..event.clone()
        }),
        _ => None,
    };
    let events = whole.events.iter().filter_map(cut).collect();
    History::new(whole.header.clone(), events)
}

/// Returns the acknowledged writes of a history, in the order of their acknowledgements.
pub fn acknowledged_writes(
    history: &History,
    workload: &WorkloadInfo,
) -> impl Iterator<Item = Invocation> {
    let mut open = BTreeMap::new();
    let acknowledged = history.client_events().filter_map(move |event| {
        let begun = open.insert(event.process, event);
        if event.kind != Kind::Ok {
            return None;
        }

        // The completion of a user-defined operation has only the response, so use its invocation.
        match begun {
            Some(begun) if workload.has_own_operations() => Some(to_invocation(begun)),
            _ => Some(to_invocation(event)),
        }
    });
    acknowledged.filter(|it| workload.is_write(it))
}

fn to_invocation(event: &Event) -> Invocation {
    Invocation {
        f: event.f.clone(),
        key: event.key.clone().unwrap_or_default(),
        value: event.value.clone(),
    }
}

/// Returns the history before a crash, continued with the operations after the restart.
pub fn history_across(before: &History, after: &[Event], workload: &WorkloadInfo) -> History {
    let mut events = before.events.clone();
    let crash = events.last().map_or(0, |event| event.time) + 1;
    let first = after.first().map_or(0, |event| event.time);
    let processes = events.iter().filter_map(|event| match event.process {
        Process::Client(number @ ..FIRST_CUT_PROCESS) => Some(number + 1),
        _ => None,
    });
    let mut process = processes.max().unwrap_or(0);

    // `after` consists of pairs of invocation and completion. Skip failed pairs, since those
    // requests were sent again with the same values.
    let counts = |pair: &&[Event]| pair.iter().all(|it| it.kind != Kind::Fail);
    for event in after.chunks(2).filter(counts).flatten() {
        events.push(Event {
            time: crash + event.time - first,
            process: Process::Client(process),
            ..event.clone()
        });
        // A process cannot go on after an unknown outcome.
        process += u64::from(event.kind == Kind::Info);
    }
    for (event, index) in events.iter_mut().zip(0..) {
        event.index = index;
    }

    let mut all = History::new(before.header.clone(), events);
    // The user's model may allow stale reads, which would hide a loss.
    if workload.has_own_operations() {
        mark_final_reads(&mut all, before.events.len(), workload);
    }
    all
}

/// Marks the last occurrence of each read from the position `restart` on as *final*. A final read
/// must reflect all acknowledged writes, even if other reads may be stale.
fn mark_final_reads(history: &mut History, restart: usize, workload: &WorkloadInfo) {
    let mut marked = BTreeSet::new();
    for place in (restart..history.events.len()).rev() {
        let read = to_invocation(&history.events[place]);
        let is_read = history.events[place].kind == Kind::Invoke && !workload.is_write(&read);
        if is_read && marked.insert((read.key, read.f, read.value)) {
            history.mark_final(place);
        }
    }
}
