//! The third check of a key whose events have equal times. It steps in when the search for an order
//! is stuck at a call, and checks the times together with only that call's *session*: the calls of
//! its process.
//!
//! `KeyChecker` is fast, but knows only intervals. Intervals can express one session. Its calls
//! keep their guessed positions, and every other call is widened to its whole *ticks*: the runs of
//! events with the same time.
//!
//! ```text
//!                  one tick
//! process A     |write 1| |read -> 2|
//! process B    |------- write 2 -------|
//! ```
//!
//! A widened call overlaps all others in its ticks, so this orders A's calls and nothing else. Two
//! sessions at their guessed positions would also be ordered against each other, which the history
//! does not prove. So a refutation here is final, but an order is not.

use super::{ONE_SESSION, TiedCheck};
use crate::linearizability::counterexample::furthest::FurthestOrders;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::sessions::SessionSearch;
use crate::linearizability::limiter::MayRun;

/// The least number of moves without a longer order after which the search counts as stuck.
const MOVES_UNTIL_STUCK: u64 = 1 << 14;

impl TiedCheck {
    /// Gives the check of one session a turn. Returns whether it refuted the calls.
    pub(super) fn run_one_session(&mut self, turn: u64, may_run: &mut MayRun<'_>) -> bool {
        let next = self.one_session.take().or_else(|| self.choose_session());
        let Some((process, mut checker)) = next else {
            return false;
        };

        match self.run_key_checker(ONE_SESSION, &mut checker, turn, may_run) {
            SearchStatus::Paused => self.one_session = Some((process, checker)),
            SearchStatus::Explained => {
                // For a register, the search knows which values later calls need. For other objects
                // it is blind, and this order is a better guess than its own. In a queue, for
                // example, the order has two tied enqueues in the sequence of their dequeues.
                let is_blind = self.search.as_ref().is_some_and(|it| !it.looks_ahead());
                if let Some(order) = checker.order().filter(|_| is_blind) {
                    self.follow(&order);
                }
            }
            SearchStatus::Refuted => {
                let furthest = FurthestOrders::empty(checker.blamed_call());
                self.result.refutation = Some((process, furthest));
                return true;
            }
        }
        false
    }

    /// If the search is stuck, starts a check for the session of the call that blocks it. Each
    /// session is tried once.
    fn choose_session(&mut self) -> Option<(u64, KeyChecker)> {
        // This check has to go through all calls. Let the search first waste a move for each call,
        // so that these checks cannot take most of the time.
        let is_stuck = self.moves_without_gain >= MOVES_UNTIL_STUCK.max(self.guessed.len() as u64);
        let blamed = self.search.as_ref().filter(|_| is_stuck)?.deepest.blamed?;
        let process = self.processes[blamed as usize];
        if !self.tried_sessions.insert(process) {
            return None;
        }

        // That session's calls keep their guessed positions. All other calls stay widened to their
        // ticks.
        let mut calls = self.proved.calls.clone();
        for (number, call) in calls.iter_mut().enumerate() {
            if self.processes[number] == process {
                *call = self.guessed[number];
            }
        }
        Some((process, KeyChecker::new(&self.object, calls, None)))
    }

    /// Restarts the search, so that it tries the calls in this order first.
    fn follow(&mut self, order: &[u32]) {
        let mut ranks = vec![u32::MAX; self.guessed.len()];
        for (rank, call) in (0..).zip(order) {
            ranks[*call as usize] = rank;
        }
        self.search = Some(SessionSearch::new(&self.object, &self.proved, ranks));
        self.moves_without_gain = 0;
    }
}
