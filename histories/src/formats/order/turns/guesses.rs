//! Guesses the order of the turns in each tied tick. In a *turn*, a client ends one call and begins
//! the next in the same tick of the clock. A tick is *tied* if several clients take a turn in it.
//!
//! A guess gives the call that begins in each turn a `turn_rank`, by which the turns of its tick
//! are sorted later. `follow_lines` makes the most likely guess. `interleave` makes any one of the
//! `count_guesses` possible guesses, so that `tribunal verify` can try them all.
//!
//! In this file, a `tick` is the list of the turns in one tick, sorted by client. A call's `place`
//! is its line.

use super::{Turn, Turns, is_tied};
use crate::formats::calls::CallSpan;

impl Turns {
    /// Ranks the turns of each tick by their lines. A client writes a line after one call has ended
    /// and before its next begins, that is, during its turn. So if all clients write to one file,
    /// the lines show the real order of the turns, and this guess causes no false violation.
    pub(in crate::formats::order) fn follow_lines(&self, calls: &mut [CallSpan]) {
        // If the lines are sorted by their starts, each was written when its call began. Otherwise
        // it was written when its call ended.
        let are_written_at_starts = are_lines_sorted_by_start(calls);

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
    pub(in crate::formats::order) fn count_guesses(&self) -> usize {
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
    pub(in crate::formats::order) fn interleave(&self, calls: &mut [CallSpan], mut number: usize) {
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
}

/// Returns true if the lines of the calls with each start come after the lines of the calls with
/// the previous start.
fn are_lines_sorted_by_start(calls: &[CallSpan]) -> bool {
    let mut previous_last_line = None;
    for same_start in calls.chunk_by(|one, other| one.begin == other.begin) {
        let mut lines = same_start.iter().map(|it| it.place);
        let last_line = lines.clone().max();
        if previous_last_line.is_some_and(|last| lines.any(|line| line <= last)) {
            return false;
        }
        previous_last_line = last_line;
    }
    true
}

fn by_client(tick: &[Turn]) -> impl Iterator<Item = &[Turn]> {
    tick.chunk_by(|one, other| one.client == other.client)
}
