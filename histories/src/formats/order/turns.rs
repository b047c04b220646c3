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
//! A sequence of events that keeps both turns must put one first. If that is a's, a1 also precedes
//! b2, which may be false. So the parent module either drops such turns, or guesses their order:
//!
//! 1. `Turns::find` lists the turns.
//! 2. `apply` marks the turns to keep. The two calls of a kept turn stay on one process, so the
//!    second follows the first. If a turn is dropped, its second call later gets another process,
//!    so that the two calls overlap.
//! 3. If all turns are kept, each gets a `turn_rank`, by which the turns of its tick are sorted.
//!    `follow_lines` makes the most likely guess. `interleave` makes any one of the `count_guesses`
//!    possible guesses, so that `tribunal verify` can try them all.
//!
//! A log may record only one time of each call, and a rounded duration. The other time is then
//! *computed*, and moved outwards by up to the *slack* to allow for the rounding. `Slack::OfBegins`
//! means that the starts are computed, and `Slack::OfEnds` the ends. Two calls that overlap by no
//! more than the slack form a turn too. With computed ends and a slack of 2, a call from 1 to 7 and
//! a call from 5 form a turn at 5.
//!
//! A call's `place` is its position in the file, which the comments call its *line*.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Slack;
use crate::formats::calls::CallSpan;

/// Threads that share a name give themselves away by overlapping calls, but only calls longer than
/// a tick can show that. After this many such calls without an overlap, threads are ruled out.
const CALLS_WITHOUT_OVERLAP: usize = 100;

#[derive(Default)]
pub(super) struct Turns {
    /// The turns, sorted by time and client.
    turns: Vec<Turn>,
    /// True if a client had two calls open at once.
    pub(super) has_overlaps: bool,
    /// True if the turns may really be overlaps of threads, which the log is too coarse and too
    /// short to show.
    may_hide_overlaps: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    time: u64,
    client: u64,
    /// The positions of the call that ends, and of the one that begins.
    ended: u32,
    begun: u32,
}

impl Slack {
    fn width(self) -> u64 {
        match self {
            Slack::None => 0,
            Slack::OfBegins(width) | Slack::OfEnds(width) => width,
        }
    }

    /// Returns true if a call may have taken no time at all, because it is no longer than the
    /// slack.
    pub(in crate::formats) fn may_be_instant(self, call: &CallSpan) -> bool {
        call.end
            .is_some_and(|end| end.saturating_sub(call.begin) <= self.width())
    }

    /// Returns the times that show the order of a client's calls, as a key for sorting. A computed
    /// time shows nothing, so 0 takes its place.
    fn recorded_times(self, call: &CallSpan) -> (u64, u64) {
        match self {
            // A call without an end counts as instant, because its client may have given up at
            // once.
            Slack::None => (call.begin, call.end.unwrap_or(call.begin)),
            Slack::OfBegins(_) => (call.end.unwrap_or(call.begin), 0),
            Slack::OfEnds(_) => (call.begin, 0),
        }
    }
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

        let mut found = Turns::default();
        // The position of each client's previous call.
        let mut last_calls = FxHashMap::default();
        // The clients whose calls overlap, so that they must be several threads.
        let mut shared_names = FxHashSet::default();
        // The clients with two calls that have equal times, so that only their lines order them.
        let mut ordered_by_lines = FxHashSet::default();
        // True if some client's lines are not in the order of their times.
        let mut are_lines_mixed = false;
        let mut long_calls = 0;
        for (call, begun) in calls.iter().zip(0..) {
            let Some(client) = call.client else { continue };
            let Some(ended) = last_calls.insert(client, begun) else {
                continue;
            };
            let last = &calls[ended as usize];
            are_lines_mixed |= last.place > call.place;
            long_calls += usize::from(!slack.may_be_instant(call));
            let Some(end) = last.end.filter(|end| *end >= call.begin) else {
                continue;
            };

            let overlap = end - call.begin;
            if overlap > slack.width() {
                shared_names.insert(client);
                continue;
            }

            // A call with an unknown outcome may take effect after the next one, so it normally
            // needs no turn. Computed starts are the exception. The next call's start may have been
            // moved before that of the previous call, and only a turn puts it back.
            let are_starts_computed = matches!(slack, Slack::OfBegins(_));
            if last.is_open() && !are_starts_computed {
                continue;
            }

            if slack.recorded_times(last) == slack.recorded_times(call) {
                ordered_by_lines.insert(client);
            }
            // An instant call cannot show an overlap. And the slack is generous: it is twice the
            // rounding of a duration. So an overlap of more than half of it may be real too.
            found.may_hide_overlaps |= slack.may_be_instant(last)
                || slack.may_be_instant(call)
                || overlap > slack.width() / 2;
            // The turn takes place at the time that was recorded, and not at the computed one.
            let time = if are_starts_computed { end } else { call.begin };
            found.turns.push(Turn {
                time,
                client,
                ended,
                begun,
            });
        }

        found.has_overlaps = !shared_names.is_empty();
        found.may_hide_overlaps &= long_calls < CALLS_WITHOUT_OVERLAP;
        found.turns.retain(|it| !shared_names.contains(&it.client));
        // If the lines are out of order, they cannot order calls with equal times.
        if are_lines_mixed {
            found
                .turns
                .retain(|it| !ordered_by_lines.contains(&it.client));
        }
        found.turns.sort_unstable();
        found
    }

    /// Returns true if there are turns, and a reason to think that threads may share a name.
    pub(super) fn may_be_of_threads(&self) -> bool {
        !self.turns.is_empty() && (self.has_overlaps || self.may_hide_overlaps)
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

    /// Ranks the turns of each tick by their lines. A client writes a line after one call has ended
    /// and before its next begins, that is, during its turn. So if all clients write to one file,
    /// the lines show the real order of the turns, and this guess causes no false violation.
    pub(super) fn follow_lines(&self, calls: &mut [CallSpan]) {
        // If the lines are sorted by their starts, each was written when its call began. Otherwise
        // it was written when its call ended.
        let are_written_at_starts = {
            let mut ticks = calls.chunk_by(|one, other| one.begin == other.begin);
            let mut latest = None;
            ticks.all(|tick| {
                let places = || tick.iter().map(|it| it.place);
                // All lines of this tick must come after all lines of the previous tick.
                std::mem::replace(&mut latest, places().max()) < places().min()
            })
        };

        for tick in self.ticks().filter(|tick| is_tied(tick)) {
            let line_of = |turn: &Turn| match are_written_at_starts {
                true => calls[turn.begun as usize].place,
                false => calls[turn.ended as usize].place,
            };
            let mut lines = Vec::from_iter(tick.iter().map(|it| (line_of(it), it.begun)));
            lines.sort_unstable();

            for (rank, (_, begun)) in lines.into_iter().enumerate() {
                calls[begun as usize].turn_rank = rank.try_into().unwrap_or(u16::MAX);
            }
            // Several turns of one client stay in their order, wherever their lines are.
            for both in tick.windows(2).filter(|it| it[0].client == it[1].client) {
                let earlier = calls[both[0].begun as usize].turn_rank;
                let later = &mut calls[both[1].begun as usize].turn_rank;
                *later = earlier.max(*later);
            }
        }
    }

    /// Returns an upper bound on the number of ways to interleave the turns of different clients.
    /// Each turn of a tick is a choice among its clients, except the last, for which only one
    /// client is left. A tick with three turns of two clients gives 2².
    pub(super) fn count_guesses(&self) -> usize {
        let ways = self.ticks().map(|tick| {
            by_client(tick)
                .count()
                .saturating_pow(tick.len() as u32 - 1)
        });
        ways.fold(1, usize::saturating_mul)
    }

    /// Ranks the turns by the interleaving with this number. Each digit of the number says whose
    /// turn is next. The base of a digit is the number of clients that are still waiting in the
    /// tick.
    pub(super) fn interleave(&self, calls: &mut [CallSpan], mut number: usize) {
        for tick in self.ticks().filter(|tick| is_tied(tick)) {
            let mut waiting = Vec::from_iter(by_client(tick));
            for rank in 0..tick.len() {
                let next = number % waiting.len();
                number /= waiting.len();

                calls[waiting[next][0].begun as usize].turn_rank =
                    rank.try_into().unwrap_or(u16::MAX);
                waiting[next] = &waiting[next][1..];
                waiting.retain(|turns| !turns.is_empty());
            }
        }
    }

    /// Returns the turns, grouped by their tick.
    fn ticks(&self) -> impl Iterator<Item = &[Turn]> {
        self.turns.chunk_by(|one, other| one.time == other.time)
    }
}

fn by_client(tick: &[Turn]) -> impl Iterator<Item = &[Turn]> {
    tick.chunk_by(|one, other| one.client == other.client)
}

fn is_tied(tick: &[Turn]) -> bool {
    tick[0].client != tick[tick.len() - 1].client
}
