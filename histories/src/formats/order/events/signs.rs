//! Examines the times in a log that has one line for each start of a call, and one for each end.
//! The findings decide whether the order of the lines or the order of the times is the real one.
//!
//! A *position* is the index of an event in the order of the lines. A `Mark` is the time, the
//! client and the kind of an event.

use rustc_hash::FxHashMap;

use super::{EventLog, Mark};
use crate::Kind;
use crate::formats::times::RawTime;

impl EventLog<'_> {
    /// Returns the position of the first event that is earlier than the previous one of its client.
    pub(super) fn find_step_back(&self) -> Option<usize> {
        let mut latest = FxHashMap::default();
        self.marks().position(|it| {
            let Some(client) = it.client else {
                return false;
            };
            let previous = latest.insert(client, it.time);
            previous.is_some_and(|previous| previous > it.time)
        })
    }

    /// Returns true if the times prove that some line was written late.
    ///
    /// Take the lines `b at 50`, `a at 20`, `a at 30`. The second line follows the first, so it was
    /// written at 50 or later. But `a` had its next event at 30, before that line was written. So
    /// the line must have waited in a buffer.
    pub(super) fn has_buffered_lines(&self) -> bool {
        let mut latest = 0;
        // For each client, the earliest time at which its previous line can have been written.
        let mut written_at = FxHashMap::default();
        self.marks().filter(|it| it.client.is_some()).any(|it| {
            latest = it.time.max(latest);
            let previous = written_at.insert(it.client, latest);
            previous.is_some_and(|previous| previous > it.time)
        })
    }

    /// Counts the *joins* in a file that concatenates several logs of one test: the positions at
    /// which a further log begins.
    ///
    /// A join has two signs. No client of the previous log appears again, and the time goes
    /// far back. Small steps back may also occur within one log, because several threads read one
    /// clock. Published logs have steps of up to a millisecond.
    pub(super) fn count_joins(&self) -> usize {
        let events = self
            .marks()
            .filter_map(|it| Some((it.client?, RawTime::from(it.time))));
        let mut last_index_of = FxHashMap::default();
        for (index, (client, _)) in events.clone().enumerate() {
            last_index_of.insert(client, index);
        }

        // The current log extends at least to `log_end`, the last event of any of its clients. Its
        // times so far range from `earliest` to `latest`.
        let mut log_end = 0;
        let (mut earliest, mut latest) = (RawTime::MAX, 0);
        let mut joins = 0;
        for (index, (client, time)) in events.enumerate() {
            // This is negative if the time goes forward.
            let back = latest - time;
            // Logs of one test cover about the same times, so the next one begins near the start of
            // the current one. The time must go back by at least half of the current log's range.
            if index > log_end && back > 0 && back >= (latest - earliest) / 2 {
                joins += 1;
                (earliest, latest) = (RawTime::MAX, 0);
            }
            (earliest, latest) = (earliest.min(time), latest.max(time));
            log_end = log_end.max(last_index_of.get(&client).copied().unwrap_or(0));
        }
        joins
    }

    /// Returns whether the log has a tie. `positions` lists the events in the order of their times,
    /// and is empty if the lines are sorted already.
    pub(super) fn has_ties(&self, positions: &[u32]) -> bool {
        let mut ties = TieFinder::default();
        (0..self.count).any(|at| {
            let position = positions.get(at).map_or(at, |it| *it as usize);
            let Mark { time, client, kind } = (self.mark_at)(position);
            client.is_some_and(|client| ties.is_tie(time, client, kind))
        })
    }
}

/// Finds a *tie*: a start that follows another client's end, and has the same time.
#[derive(Default)]
pub(crate) struct TieFinder {
    time: u64,
    ended: EndedClients,
}

/// The clients that have ended a call at the current time.
#[derive(Clone, Copy, Default)]
enum EndedClients {
    #[default]
    None,
    One(u64),
    Several,
}

impl TieFinder {
    /// Returns true if this event is such a start. Events must arrive in the order of their times.
    pub(crate) fn is_tie(&mut self, time: u64, client: u64, kind: Kind) -> bool {
        if time != self.time {
            *self = TieFinder {
                time,
                ..TieFinder::default()
            };
        }
        let follows_other = match self.ended {
            EndedClients::None => false,
            EndedClients::One(ended) => ended != client,
            EndedClients::Several => true,
        };
        if kind == Kind::Invoke {
            return follows_other;
        }

        self.ended = if follows_other {
            EndedClients::Several
        } else {
            EndedClients::One(client)
        };
        false
    }
}
