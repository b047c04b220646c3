//! Orders the calls of one client where their times in an imported log do not.
//!
//! A recorded time stands for a whole *tick* of the clock. In a *turn*, a client ends one call and
//! begins its next in the same tick. The times then prove no order. The calls are still ordered if
//! the client makes one call at a time, but not if several threads share its name.
//!
//! A tick is *tied* if several clients take a turn in it:
//!
//! ```text
//! a:  a1 from 1 to 5, then a2 from 5 to 9
//! b:  b1 from 2 to 5, then b2 from 5 to 8
//! ```
//!
//! A sequence of events that keeps both turns must put one first, as in `end a1, begin a2, end b1,
//! begin b2`. There a1 also precedes b2, which may be false. So the parent module either drops such
//! turns, or lets the module `guesses` order them.
//!
//! `Turns::find` lists the turns, and `apply` marks the turns to keep. The two calls of a kept turn
//! stay on one process. If a turn is dropped, its second call later gets another process, so that
//! the two calls overlap.
//!
//! If one time of each call was computed from a rounded duration, it may be off by the *slack*. Two
//! calls that overlap by no more than the slack form a turn too. With computed ends and a slack of
//! 2, a call from 1 to 7 and a call from 5 form a turn at 5.
//!
//! A call's `place` is its position in the file, which the comments call its *line*.

mod guesses;

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Slack;
use crate::formats::calls::CallSpan;

#[derive(Default)]
pub(super) struct Turns {
    /// The turns, sorted by time and client.
    turns: Vec<Turn>,
    threads: ThreadSigns,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    time: u64,
    client: u64,
    /// The positions of the call that ends, and of the one that begins.
    ended: u32,
    begun: u32,
}

/// The evidence on whether several threads share a client's name.
#[derive(Default)]
struct ThreadSigns {
    /// The clients that had two calls open at once, and so must be several threads.
    shared_names: FxHashSet<u64>,
    /// True if some turn may really be an overlap that the times are too coarse to show.
    has_unclear_turn: bool,
    /// The number of calls that were long enough to show an overlap.
    long_calls: usize,
}

impl ThreadSigns {
    fn suggest_threads(&self) -> bool {
        /// After this many long calls without an overlap, threads are ruled out.
        const CALLS_WITHOUT_OVERLAP: usize = 100;

        if !self.shared_names.is_empty() {
            return true;
        }
        self.has_unclear_turn && self.long_calls < CALLS_WITHOUT_OVERLAP
    }
}

/// Returns true if two calls that seem to form a turn may really have overlapped.
fn may_hide_overlap(last: &CallSpan, next: &CallSpan, overlap: u64, slack: Slack) -> bool {
    // A call that seems to take no time may lie inside the other call.
    if slack.may_be_instant(last) || slack.may_be_instant(next) {
        return true;
    }
    // The slack is twice the rounding of a duration. So rounding explains only half of it.
    overlap > slack.width() / 2
}

impl Turns {
    /// Finds the turns. Sorts the calls by their times, and equal ones by their lines. Then
    /// compares each call with the previous call of its client:
    ///
    /// | the previous call ends | conclusion |
    /// |---|---|
    /// | in an earlier tick than this one begins | the times order them, so no turn is needed |
    /// | in the same tick, or later within the slack | a turn |
    /// | later than that | several threads share the name, so this client has no turns at all |
    pub(super) fn find(calls: &mut [CallSpan], slack: Slack) -> Turns {
        calls.sort_unstable_by_key(|it| (slack.recorded_times(it), it.place));

        let mut turns = Vec::new();
        let mut threads = ThreadSigns::default();
        // The position of each client's previous call.
        let mut last_calls = FxHashMap::default();
        // The clients with two calls that have equal times, so that only their lines order them.
        let mut ordered_by_lines = FxHashSet::default();
        // True if some client's lines are not in the order of their times.
        let mut are_lines_mixed = false;
        for (call, begun) in calls.iter().zip(0..) {
            let Some(client) = call.client else { continue };
            let Some(ended) = last_calls.insert(client, begun) else {
                continue;
            };
            let last = &calls[ended as usize];
            are_lines_mixed |= last.place > call.place;
            threads.long_calls += usize::from(!slack.may_be_instant(call));
            let Some(end) = last.end.filter(|end| *end >= call.begin) else {
                continue;
            };

            let overlap = end - call.begin;
            if overlap > slack.width() {
                threads.shared_names.insert(client);
                continue;
            }

            // A call with an unknown outcome may take effect after the next one, so it needs a turn
            // only if the starts are computed. Take such a call from 9 to 10, and a next call whose
            // start was computed as 8. The two would be sorted in the wrong order, unless a turn
            // moves that start to 10.
            if last.is_open() && !slack.are_starts_computed() {
                continue;
            }

            if slack.recorded_times(last) == slack.recorded_times(call) {
                ordered_by_lines.insert(client);
            }
            threads.has_unclear_turn |= may_hide_overlap(last, call, overlap, slack);
            // The turn takes place at the time that was recorded, and not at the computed one.
            let time = if slack.are_starts_computed() {
                end
            } else {
                call.begin
            };
            turns.push(Turn {
                time,
                client,
                ended,
                begun,
            });
        }

        turns.retain(|it| !threads.shared_names.contains(&it.client));
        // If the lines are out of order, they cannot order calls with equal times.
        if are_lines_mixed {
            turns.retain(|it| !ordered_by_lines.contains(&it.client));
        }
        turns.sort_unstable();
        Turns { turns, threads }
    }

    /// Returns true if a client had two calls open at once.
    pub(super) fn has_overlaps(&self) -> bool {
        !self.threads.shared_names.is_empty()
    }

    /// Returns true if there are turns, and a reason to think that threads may share a name.
    pub(super) fn may_be_of_threads(&self) -> bool {
        !self.turns.is_empty() && self.threads.suggest_threads()
    }

    /// The clients that take a turn in the same tick as another.
    pub(super) fn tied_clients(&self) -> Vec<u64> {
        let mut clients = BTreeSet::new();
        for tick in self.ticks().filter(|tick| is_tied(tick)) {
            clients.extend(tick.iter().map(|it| it.client));
        }
        Vec::from_iter(clients)
    }

    /// Makes the two calls of every turn meet at its time, and sets `takes_turn` for the turns to
    /// keep. These are all turns of untied ticks, and in a tied tick those of the clients that
    /// `wins_tie` accepts.
    pub(super) fn apply(&self, calls: &mut [CallSpan], wins_tie: impl Fn(u64) -> bool) {
        for tick in self.ticks() {
            for turn in tick {
                // The client made one call at a time, so remove the slack: the two calls meet at
                // the turn.
                let ended = &mut calls[turn.ended as usize];
                ended.end = Some(turn.time.max(ended.begin));

                let begun = &mut calls[turn.begun as usize];
                begun.begin = turn.time;
                begun.takes_turn = !is_tied(tick) || wins_tie(turn.client);
            }
        }
    }

    /// Returns the turns, grouped by their tick.
    fn ticks(&self) -> impl Iterator<Item = &[Turn]> {
        self.turns.chunk_by(|one, other| one.time == other.time)
    }
}

fn is_tied(tick: &[Turn]) -> bool {
    tick[0].client != tick[tick.len() - 1].client
}
