//! Finds the *ticks* of a history: the runs of events to which a coarse clock gave the same time.
//!
//! The order of the events within a tick is only a guess. So a call is *widened* to the edges of
//! its ticks, and then overlaps all other calls in them. Only its *session*, the calls of its
//! process, still orders it there.
//!
//! A *position*, or `place`, is the index of an event in the guessed order. If the events have the
//! times `[1, 2, 2, 2, 3]`, there is one tick, from position 1 to 3. A call from 2 to 4 is widened
//! to begin at 1.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::linearizability::Prepared;
use crate::linearizability::calls::object::Call;
use crate::linearizability::engines::sessions::{NONE, SessionCalls};

/// A history with its ticks.
pub(crate) struct TiedHistory<'a> {
    pub(super) recording: &'a Prepared<'a>,
    pub(super) ticks: Arc<Ticks>,
}

/// The first and last position of each tick that has several events.
pub(super) struct Ticks(Vec<(u32, u32)>);

impl<'a> TiedHistory<'a> {
    pub(crate) fn of(recording: &'a Prepared<'a>) -> Self {
        // Only the events of clients form ticks, so mark them first.
        let ends = recording.pairs.iter().map(|it| (it.invoked, it.completed));
        let count = ends.clone().map(|(begin, end)| end.unwrap_or(begin) + 1);
        let mut is_of_client = vec![false; count.max().unwrap_or(0) as usize];
        for place in ends.flat_map(|(begin, end)| std::iter::once(begin).chain(end)) {
            is_of_client[place as usize] = true;
        }

        // The checker has added the first events, as writes of initial values. They have no times.
        let places = (recording.added_events()..is_of_client.len() as u32)
            .filter(|place| is_of_client[*place as usize]);
        let ticks = Ticks::of(places.map(|place| (place, recording.time_at(place))));
        TiedHistory {
            recording,
            ticks: Arc::new(ticks),
        }
    }
}

impl Ticks {
    /// Finds the ticks. `events` has the position and the time of each event, in order.
    pub(super) fn of(events: impl Iterator<Item = (u32, u64)>) -> Ticks {
        let mut ticks: Vec<(u32, u32)> = Vec::new();
        let mut previous = None;
        for (place, time) in events {
            // Skip an event whose time differs from the previous event's.
            let earlier = previous.replace((place, time));
            let Some((before, _)) = earlier.filter(|&(_, earlier_time)| earlier_time == time)
            else {
                continue;
            };
            match ticks.last_mut() {
                Some((_, last)) if *last == before => *last = place,
                _ => ticks.push((before, place)),
            }
        }
        Ticks(ticks)
    }

    /// Returns the first and last position of the tick that contains `place`. A position in no
    /// tick, such as `NEVER`, is its own first and last.
    pub(super) fn around(&self, place: u32) -> (u32, u32) {
        let tick = self
            .0
            .get(self.0.partition_point(|(_, last)| *last < place));
        let tick = tick.filter(|(first, _)| *first <= place);
        tick.copied().unwrap_or((place, place))
    }

    /// Extends a call to the edges of its ticks, so that it overlaps all other calls in them.
    pub(super) fn widen(&self, call: Call) -> Call {
        Call {
            invoked: self.around(call.invoked).0,
            completed: self.around(call.completed).1,
            ..call
        }
    }

    /// Widens each call to its ticks, and links it to its predecessor in its session. `guessed` is
    /// in order of invocation, and `processes` has the process of each call.
    pub(super) fn proved_calls(&self, guessed: &[Call], processes: &[u64]) -> SessionCalls {
        let mut last_calls = FxHashMap::default();
        let mut previous = Vec::with_capacity(guessed.len());
        for ((number, call), process) in (0..).zip(guessed).zip(processes) {
            previous.push(last_calls.get(process).copied().unwrap_or(NONE));
            // A call with unknown outcome may take effect at any later time, so it precedes
            // nothing.
            if !call.is_unknown() {
                last_calls.insert(*process, number);
            }
        }

        let calls = guessed.iter().map(|call| self.widen(*call)).collect();
        SessionCalls { calls, previous }
    }

    /// Estimates where each call ended, assuming that each process spread its calls evenly over
    /// their tick. `SessionSearch` tries the calls with the earliest estimates first.
    pub(super) fn likely_positions(&self, proved: &SessionCalls) -> Vec<u32> {
        let SessionCalls { calls, previous } = proved;
        let in_same_tick = |call: usize| {
            if previous[call] == NONE {
                return None;
            }
            let before = previous[call] as usize;
            (calls[before].completed == calls[call].completed).then_some(before)
        };

        // For each call, find its rank among the calls of its process that end in its tick, and the
        // count of those calls.
        let mut rank_and_count = vec![(1, 1); calls.len()];
        for call in 0..calls.len() {
            if let Some(before) = in_same_tick(call) {
                let (rank_before, _) = rank_and_count[before];
                rank_and_count[call] = (rank_before + 1, rank_before + 1);
            }
        }
        // Only the last call of a process in a tick has the right count, so copy it backwards.
        for call in (0..calls.len()).rev() {
            if let Some(before) = in_same_tick(call) {
                rank_and_count[before].1 = rank_and_count[call].1;
            }
        }

        let position = |(call, (rank, count)): (&Call, (u64, u64))| {
            let (first, last) = self.around(call.completed);
            first + (u64::from(last - first) * rank / (count + 1)) as u32
        };
        calls.iter().zip(rank_and_count).map(position).collect()
    }
}
