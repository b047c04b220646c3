//! Pairs the events of a log into calls, each with its start and its end.
//!
//! Equal times leave the order of events open, and the module `order` can handle that only for
//! whole calls. It may split a client into several processes, so that the client's calls can
//! overlap.
//!
//! A *position* is the index of an event in the order of the lines. A `Mark` is the time, the
//! client and the kind of an event.

use rustc_hash::{FxHashMap, FxHashSet};

use super::arrangement::{Arrangement, Processes};
use super::{EventLog, Mark};
use crate::formats::calls::CallSpan;
use crate::formats::fields::OpRecord;
use crate::formats::order::{Evidence, note_coarseness, order_calls, order_events};
use crate::formats::source::ParseResult;
use crate::{History, Kind};

impl EventLog<'_> {
    /// Pairs the events into calls, and orders those. Returns `None` if the events do not pair. The
    /// history is then refused later, with the offending line.
    pub(super) fn arrange_as_calls(
        &self,
        evidence: &Evidence,
        history: &mut History,
    ) -> Option<Arrangement> {
        let (mut calls, ends) = self.pair_up()?;
        // Warn if the clock is so coarse that it orders few calls.
        note_coarseness(&mut calls, history);
        let sessions = order_calls(&mut calls, evidence, history);

        let mut events = Vec::with_capacity(self.count);
        for (call_index, kind) in order_events(&calls) {
            let call = &calls[call_index as usize];
            let position = match kind {
                Kind::Invoke => call.place,
                _ => ends[call.place as usize],
            };
            events.push((call.time_of(kind), position, call.process()));
        }
        // Merge in the events of the nemesis. Their process is never used, so 0 stands in for it.
        let faults = self.marks().zip(0..).filter(|(it, _)| it.client.is_none());
        events.extend(faults.map(|(it, position)| (it.time, position, 0)));
        events.sort_by_key(|(time, ..)| *time);

        let (positions, processes) = events
            .into_iter()
            .map(|(_, position, process)| (position, process))
            .unzip();
        Some(Arrangement {
            positions,
            processes: Some(Processes::Chosen(processes, sessions)),
            step_back: None,
        })
    }

    /// Pairs the events into calls, or returns `None` if they do not pair. The `place` of a call is
    /// the position of its start. The second list has the position of its end at that index.
    fn pair_up(&self) -> Option<(Vec<CallSpan>, Vec<u32>)> {
        let mut calls: Vec<CallSpan> = Vec::new();
        let mut ends = vec![0; self.count];
        let mut open = FxHashMap::default();
        for (Mark { time, client, kind }, position) in self.marks().zip(0..) {
            if client.is_none() {
                continue;
            }
            if kind == Kind::Invoke {
                if open.insert(client, calls.len()).is_some() {
                    return None;
                }
                calls.push(CallSpan::without_end(time, client, position));
                continue;
            }

            let call = &mut calls[open.remove(&client)?];
            if time < call.begin {
                return None;
            }
            (call.end, call.outcome) = (Some(time), kind);
            ends[call.place as usize] = position;
        }
        Some((calls, ends))
    }
}

/// Sorts records by time if the order of their lines does not even pair each start with its end.
/// The import does this before it pairs the records: for `--order time`, and for a log that has
/// only completions. The record of an event keeps its time in `begin`, even if it is an end.
pub(in crate::formats) fn sort_mixed_lines(records: &mut [OpRecord]) -> ParseResult<()> {
    let log = EventLog {
        count: records.len(),
        mark_at: &|at| Mark::of(&records[at]),
        lacks_times: records.iter().any(|it| it.begin.is_none()),
    };
    if log.lacks_times || log.find_step_back().is_none() || log.pair_up().is_some() {
        return Ok(());
    }

    // Viewers of logs export the newest line first.
    if records.iter().rev().is_sorted_by_key(|it| it.begin) {
        records.reverse();
        return Ok(());
    }

    // Sorting cannot order two events of one client that have the same time.
    let mut client_times = FxHashSet::default();
    let mut of_clients = records.iter().filter(|it| !it.is_nemesis());
    if let Some(ambiguous) = of_clients.find(|it| !client_times.insert((it.client, it.begin))) {
        return Err(ambiguous.place.expected(
            "the lines of each client in their order, or finer times: this one has the time of another, so \
             it is unclear which start belongs to which end",
        ));
    }
    records.sort_by_key(|it| it.begin);
    Ok(())
}
