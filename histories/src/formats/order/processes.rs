//! Splits clients into processes. A process has one call open at a time, and none after an unknown
//! outcome, since that call may take effect at any later time.
//!
//! A *client* is a name in the file. A *session* is its calls up to an unknown outcome. A session
//! needs several processes if its calls may overlap.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use rustc_hash::FxHashMap;

use crate::formats::calls::CallSpan;
use crate::{History, Kind};

/// The client of each process that does not have its client's number.
pub(in crate::formats) type SessionMap = BTreeMap<u64, u64>;

/// The processes of one session of a client. It has several if its calls may overlap.
struct Session {
    /// The session's first process.
    first: u64,
    /// The end of the session's latest call, and that call's process.
    latest: (u64, u64),
    /// The same for the session's other processes, with the earliest end first.
    others: BinaryHeap<Reverse<(u64, u64)>>,
}

impl Session {
    /// Takes a process that is idle when the call begins.
    fn take_idle(&mut self, call: &CallSpan) -> Option<u64> {
        let (end, process) = self.latest;
        // With `takes_turn`, the call is known to follow the previous one, although their times are
        // equal.
        if end < call.begin || end == call.begin && call.takes_turn {
            return Some(process);
        }

        self.others.push(Reverse(self.latest));
        let &Reverse((end, process)) = self.others.peek()?;
        if end >= call.begin {
            return None;
        }
        self.others.pop();
        Some(process)
    }
}

/// Replaces the client of each call with its process. The calls are sorted by their starts.
pub(super) fn assign(calls: &mut [CallSpan], history: &mut History) -> SessionMap {
    let mut numbers = Sessions::new(calls.iter().filter_map(|call| call.client));
    // A client's session is `None` after an unknown outcome.
    let mut sessions: FxHashMap<u64, Option<Session>> = FxHashMap::default();
    let mut resumed = 0;

    for call in calls.iter_mut() {
        let Some(client) = call.client else { continue };
        let process = match sessions.get_mut(&client) {
            None => client,
            Some(None) => {
                resumed += 1;
                numbers.add_process(client)
            }
            Some(Some(session)) => session.take_idle(call).unwrap_or_else(|| {
                let process = numbers.add_process(client);
                history.sessions.insert(process, session.first);
                process
            }),
        };
        call.client = Some(process);

        let latest = (call.end.unwrap_or(call.begin), process);
        match sessions.entry(client).or_default() {
            // The call has an unknown outcome, or no end.
            session if call.is_open() => *session = None,
            Some(session) => session.latest = latest,
            session => {
                *session = Some(Session {
                    first: process,
                    latest,
                    others: BinaryHeap::new(),
                });
            }
        }
    }

    history.notes.extend(sessions_note(resumed));
    assign_unnamed(calls);
    numbers.later
}

/// Gives each call without a client the lowest process that is idle.
fn assign_unnamed(calls: &mut [CallSpan]) {
    // Either all calls of a file have a client or none has, so these numbers cannot clash with
    // clients.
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
        busy.extend((!call.is_open()).then_some(Reverse((call.end, process))));
        call.client = Some(process);
    }
}

fn sessions_note(count: usize) -> Option<String> {
    let times = if count == 1 { "time" } else { "times" };
    (count > 0).then(|| {
        format!("processes continued after `info` {count} {times}, each time as a new session")
    })
}

/// Numbers the processes of clients. A client that continues after an operation of unknown outcome
/// begins a new session, because the operation may still take effect.
pub(in crate::formats) struct Sessions {
    next: u64,
    /// By client, its current process, and whether its next invocation needs a new one.
    current: FxHashMap<u64, (u64, bool)>,
    /// The client of each process that was added.
    later: SessionMap,
}

impl Sessions {
    pub(in crate::formats) fn new(clients: impl Iterator<Item = u64>) -> Sessions {
        Sessions {
            next: clients.max().map_or(0, |most| most.saturating_add(1)),
            current: FxHashMap::default(),
            later: SessionMap::new(),
        }
    }

    /// Returns the process of a client's next event.
    pub(in crate::formats) fn process_of(&mut self, client: u64, kind: Kind) -> u64 {
        let (process, is_over) = self.current.entry(client).or_insert((client, false));
        if kind != Kind::Invoke || !*is_over {
            *is_over |= kind == Kind::Info;
            return *process;
        }

        let process = self.add_process(client);
        self.current.insert(client, (process, false));
        process
    }

    fn add_process(&mut self, client: u64) -> u64 {
        let process = self.next;
        self.next = self.next.saturating_add(1);
        self.later.insert(process, client);
        process
    }

    pub(in crate::formats) fn finish(self, history: &mut History) -> SessionMap {
        history.notes.extend(sessions_note(self.later.len()));
        self.later
    }
}
