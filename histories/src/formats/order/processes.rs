//! Gives the calls of an imported log their processes. The checkers expect Jepsen's rule: a process
//! has one call open at a time, and none after an unknown outcome.
//!
//! A *client* is a name in the log, and need not obey that rule. Its first process has the client's
//! own number. It gets a further process in two cases:
//!
//! - It goes on after an unknown outcome. This begins a new *session*.
//! - Two calls of one session may overlap. Threads may share the name, or the calls have equal
//!   times and the parent module has left their order open.
//!
//! For example, if the highest client in the log is 3:
//!
//! ```text
//! client 3, from 1 to 2, ok     process 3
//! client 3, from 3 on, info     process 3
//! client 3, from 5 to 8, ok     process 4, which begins a new session
//! client 3, from 7 to 9, ok     process 5, in the same session
//! ```
//!
//! There are two entry points. `assign` takes whole calls with their times, and handles both cases.
//! `Sessions::process_of` takes single events that are in their final order, so only the first case
//! arises. Both produce a `SessionMap`, from which reports get the client of each added process.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use rustc_hash::FxHashMap;

use crate::formats::calls::CallSpan;
use crate::{History, Kind};

/// The client of each process that does not have its client's number.
pub(in crate::formats) type SessionMap = BTreeMap<u64, u64>;

/// The processes of one session.
struct ProcessPool {
    /// The session's first process.
    first: u64,
    /// The end of the session's latest call, and that call's process.
    latest: (u64, u64),
    /// The same for the session's other processes, with the earliest end first.
    others: BinaryHeap<Reverse<(u64, u64)>>,
}

impl ProcessPool {
    /// Takes a process that is idle when the call begins, preferably that of the latest call.
    /// Returns `None` if all are busy.
    ///
    /// In either case, the caller must then overwrite `latest` with this call. So if the latest
    /// process is not taken, it moves to `others` here.
    fn take_idle(&mut self, call: &CallSpan) -> Option<u64> {
        let (end, process) = self.latest;
        // With `takes_turn`, the call is known to follow the previous one, although their times are
        // equal.
        let follows_at_same_time = end == call.begin && call.takes_turn;
        if end < call.begin || follows_at_same_time {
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
    let mut allocator = Sessions::new(calls.iter().filter_map(|call| call.client));
    // The pool of each client's current session. A client has no entry before its first call, and
    // the entry `None` after an unknown outcome.
    let mut pools: FxHashMap<u64, Option<ProcessPool>> = FxHashMap::default();
    let mut later_sessions = 0;

    for call in calls.iter_mut() {
        let Some(client) = call.client else { continue };
        let process = match pools.get_mut(&client) {
            // The client's first call.
            None => client,
            // The first call of a new session.
            Some(None) => {
                later_sessions += 1;
                allocator.add_process(client)
            }
            Some(Some(pool)) => pool.take_idle(call).unwrap_or_else(|| {
                let process = allocator.add_process(client);
                // Checkers that care about sessions need to know that these processes belong
                // together.
                history.sessions.insert(process, pool.first);
                process
            }),
        };
        call.client = Some(process);

        let latest = (call.end.unwrap_or(call.begin), process);
        match pools.entry(client).or_default() {
            // The call has an unknown outcome, or no end.
            pool if call.is_open() => *pool = None,
            Some(pool) => pool.latest = latest,
            pool => {
                *pool = Some(ProcessPool {
                    first: process,
                    latest,
                    others: BinaryHeap::new(),
                });
            }
        }
    }

    history.notes.extend(sessions_note(later_sessions));
    assign_unnamed(calls);
    allocator.added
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
        // After an unknown outcome, a process never becomes idle again.
        if !call.is_open() {
            busy.push(Reverse((call.end, process)));
        }
        call.client = Some(process);
    }
}

fn sessions_note(count: usize) -> Option<String> {
    let times = if count == 1 { "time" } else { "times" };
    (count > 0).then(|| {
        format!("processes continued after `info` {count} {times}, each time as a new session")
    })
}

/// Hands out the numbers of added processes, which are above those of all clients. For
/// `process_of`, it also tracks each client's current session.
pub(in crate::formats) struct Sessions {
    next: u64,
    /// By client, its current process, and true if that process has had an unknown outcome.
    current: FxHashMap<u64, (u64, bool)>,
    /// The client of each process that was added.
    added: SessionMap,
}

impl Sessions {
    pub(in crate::formats) fn new(clients: impl Iterator<Item = u64>) -> Sessions {
        Sessions {
            next: clients.max().map_or(0, |most| most.saturating_add(1)),
            current: FxHashMap::default(),
            added: SessionMap::new(),
        }
    }

    /// Returns the process of a client's next event.
    pub(in crate::formats) fn process_of(&mut self, client: u64, kind: Kind) -> u64 {
        let (process, has_had_info) = self.current.entry(client).or_insert((client, false));
        if kind != Kind::Invoke || !*has_had_info {
            *has_had_info |= kind == Kind::Info;
            return *process;
        }

        let process = self.add_process(client);
        self.current.insert(client, (process, false));
        process
    }

    fn add_process(&mut self, client: u64) -> u64 {
        let process = self.next;
        self.next = self.next.saturating_add(1);
        self.added.insert(process, client);
        process
    }

    pub(in crate::formats) fn finish(self, history: &mut History) -> SessionMap {
        history.notes.extend(sessions_note(self.added.len()));
        self.added
    }
}
