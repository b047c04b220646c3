//! The order that was chosen for a log with one line for each event, and the processes of its
//! events.
//!
//! The caller first moves its events into that order, with `Arrangement::apply`. It then turns the
//! arrangement into `Processes`, which gives each event its process.

use crate::formats::order::{SessionMap, Sessions};
use crate::{History, Kind};

pub(in crate::formats) struct Arrangement {
    /// `positions[i]` is the position in the file of the event that comes `i`-th. It is empty if
    /// the lines stay in their order.
    pub positions: Vec<u32>,
    /// Set if the events were ordered as calls, which has given them their processes too.
    pub(super) processes: Option<Processes>,
    /// The first event that is earlier than the previous one of its client. Either the clock or the
    /// order of the lines is wrong then, and only the user knows which.
    pub step_back: Option<usize>,
}

impl Arrangement {
    pub(super) fn by_lines() -> Arrangement {
        Arrangement {
            positions: Vec::new(),
            processes: None,
            step_back: None,
        }
    }

    /// Keeps the order of the lines, although the time of a client jumps back at this position.
    pub(super) fn by_lines_despite(step_back: usize) -> Arrangement {
        Arrangement {
            step_back: Some(step_back),
            ..Arrangement::by_lines()
        }
    }

    /// Moves the events to their positions in place, by following the cycles of the permutation.
    pub(in crate::formats) fn apply<T>(&self, events: &mut [T]) {
        let mut is_placed = vec![false; self.positions.len()];
        for first in 0..self.positions.len() {
            let mut at = first;
            while !std::mem::replace(&mut is_placed[at], true)
                && self.positions[at] as usize != first
            {
                events.swap(at, self.positions[at] as usize);
                at = self.positions[at] as usize;
            }
        }
    }

    /// Returns the source of the events' processes. `clients` has the client of each event.
    pub(in crate::formats) fn into_processes(
        self,
        clients: impl Iterator<Item = u64>,
    ) -> Processes {
        self.processes
            .unwrap_or_else(|| Processes::BySession(Sessions::new(clients)))
    }
}

/// Gives the events of an `Arrangement` their processes.
pub(in crate::formats) enum Processes {
    /// The process of each event in the new order, and the client of each process that was added.
    Chosen(Vec<u64>, SessionMap),
    /// A client keeps its process until a call has an unknown outcome.
    BySession(Sessions),
}

impl Processes {
    /// Returns the process of a client's event, which comes `at`-th in the new order. Ask for the
    /// events in that order.
    pub(in crate::formats) fn of_event(&mut self, at: usize, client: u64, kind: Kind) -> u64 {
        match self {
            Processes::Chosen(processes, _) => processes[at],
            Processes::BySession(sessions) => sessions.process_of(client, kind),
        }
    }

    /// Returns the client of each process that was added. May add a note to `history`.
    pub(in crate::formats) fn finish(self, history: &mut History) -> SessionMap {
        match self {
            Processes::Chosen(_, added) => added,
            Processes::BySession(sessions) => sessions.finish(history),
        }
    }
}
