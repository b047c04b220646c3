//! Finds and orders *turns*. In a turn, a client ends one call and begins the next in the same tick
//! of the clock, so only the session orders the two calls. A tick is *tied* if several clients take
//! a turn in it.
//!
//! A file may record only one time of each call, and a rounded duration. The other time is then
//! *computed*, and moved outwards by the *slack* to allow for the rounding. `Slack::OfBegins` means
//! that the starts are computed, and `Slack::OfEnds` the ends.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Slack;
use crate::formats::calls::CallSpan;

/// The number of calls longer than a tick after which threads that share a name would have been
/// seen to overlap.
const CALLS_WITHOUT_OVERLAP: usize = 100;

#[derive(Default)]
pub(super) struct Turns {
    /// The turns, sorted by time and client.
    turns: Vec<Turn>,
    /// True if a client had two calls open at once.
    pub(super) has_overlaps: bool,
    /// True if some calls are shorter than a tick, or overlap by no more than rounding explains,
    /// and too few are longer.
    may_hide_overlaps: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    time: u64,
    client: u64,
    /// The positions of the two calls.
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

    /// Returns true if a call may have taken no time at all.
    pub(in crate::formats) fn hides(self, call: &CallSpan) -> bool {
        is_short(call, self)
    }

    /// Returns the times that show the order of a session, as a key for sorting. A computed time
    /// shows nothing, so 0 takes its place.
    fn recorded_times(self, call: &CallSpan) -> (u64, u64) {
        match self {
            // A client may have given up at once, and begun its next call in the same tick.
            Slack::None => (call.begin, call.end.unwrap_or(call.begin)),
            Slack::OfBegins(_) => (call.end.unwrap_or(call.begin), 0),
            Slack::OfEnds(_) => (call.begin, 0),
        }
    }
}

impl Turns {
    /// Finds the turns. Sorts the calls by their times, and equal ones by their lines.
    pub(super) fn find(calls: &mut [CallSpan], slack: Slack) -> Turns {
        calls.sort_unstable_by_key(|it| (slack.recorded_times(it), it.place));

        let mut found = Turns::default();
        let mut last_calls = FxHashMap::default();
        let mut shared_names = FxHashSet::default();
        let mut ordered_by_lines = FxHashSet::default();
        let mut are_lines_mixed = false;
        let mut visible_calls = 0;
        for (call, begun) in calls.iter().zip(0..) {
            let Some(client) = call.client else { continue };
            let Some(ended) = last_calls.insert(client, begun) else {
                continue;
            };
            let last = &calls[ended as usize];
            are_lines_mixed |= last.place > call.place;
            visible_calls += usize::from(!is_short(call, slack));
            let Some(end) = last.end.filter(|end| *end >= call.begin) else {
                continue;
            };

            // An overlap beyond the slack is real, so several threads share this name.
            if end - call.begin > slack.width() {
                shared_names.insert(client);
            } else if !last.is_open() || matches!(slack, Slack::OfBegins(_)) {
                // After an unknown outcome, the next call need not follow. But a computed start may
                // have been moved before that of the previous call, so a turn is kept to restore
                // their order.
                if slack.recorded_times(last) == slack.recorded_times(call) {
                    ordered_by_lines.insert(client);
                }
                // Threads may go unnoticed if a call is very short, or if the overlap is more than
                // rounding to the nearest unit explains.
                found.may_hide_overlaps |= is_short(last, slack)
                    || is_short(call, slack)
                    || end - call.begin > slack.width() / 2;
                let time = match slack {
                    Slack::OfBegins(_) => end,
                    Slack::None | Slack::OfEnds(_) => call.begin,
                };
                found.turns.push(Turn {
                    time,
                    client,
                    ended,
                    begun,
                });
            }
        }

        found.has_overlaps = !shared_names.is_empty();
        found.may_hide_overlaps &= visible_calls < CALLS_WITHOUT_OVERLAP;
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

    /// Puts the calls of each turn in order. In a tied tick, does so only for the clients that
    /// `wins_tie` accepts.
    pub(super) fn apply(&self, calls: &mut [CallSpan], wins_tie: impl Fn(u64) -> bool) {
        for tick in self.ticks() {
            for turn in tick {
                // Within a session the calls cannot overlap, so remove the slack.
                let ended = &mut calls[turn.ended as usize];
                ended.end = Some(turn.time.max(ended.begin));

                let begun = &mut calls[turn.begun as usize];
                begun.begin = turn.time;
                // `takes_turn` keeps the call on the process of the previous call, and so after it.
                begun.takes_turn = !is_tied(tick) || wins_tie(turn.client);
            }
        }
    }

    /// Ranks the turns of each tick by their lines. A client writes its line between its calls, so if all
    /// share one file, a correct system has an order that fits this guess.
    pub(super) fn follow_lines(&self, calls: &mut [CallSpan]) {
        // If the lines are sorted by their starts, each was written when its call began.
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
            // The calls of a session stay in their order, wherever their lines are.
            for both in tick.windows(2).filter(|it| it[0].client == it[1].client) {
                let earlier = calls[both[0].begun as usize].turn_rank;
                let later = &mut calls[both[1].begun as usize].turn_rank;
                *later = earlier.max(*later);
            }
        }
    }

    /// Returns an upper bound on the number of ways to interleave the turns of different clients.
    pub(super) fn count_guesses(&self) -> usize {
        let ways = self.ticks().map(|tick| {
            by_client(tick)
                .count()
                .saturating_pow(tick.len() as u32 - 1)
        });
        ways.fold(1, usize::saturating_mul)
    }

    /// Ranks the turns by the interleaving with this number. Each digit of the number says whose
    /// turn is next.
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

fn is_short(call: &CallSpan, slack: Slack) -> bool {
    call.end
        .is_some_and(|end| end.saturating_sub(call.begin) <= slack.width())
}
