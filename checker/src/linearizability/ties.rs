//! Decides a key of a history whose clock is so coarse that events have equal times.
//!
//! Such a history has its events in a guessed order. The history proves less than that order: one
//! call precedes another if it ended at an earlier time than the other began, or if the same
//! process made both. The calls of one process are a *session*. A *tick* is a run of events with
//! the same time.
//!
//! ```text
//! process A: write 1, read -> 2     all in one tick
//! process B: write 2
//! ```
//!
//! The guessed order may be `write 2`, `write 1`, `read -> 2`, which is not linearizable. But the
//! *proved* order only puts A's write before A's read. So `write 2` may come between them, and the
//! key is valid.
//!
//! Calls on other keys can be left out, because they order no further calls of this key. Suppose
//! that a chain of calls on other keys leads from one call of this key to another. If the chain
//! stays in one session, that session already orders the two. If it changes sessions, it moves to a
//! later time there, so the times already order them.
//!
//! The ordinary checker of a key (`KeyChecker`) is fast, but knows only intervals, not sessions. So
//! three checks take turns. A turn is measured in *moves*: decisions of a search, such as to put a
//! call next.
//!
//! 1. `KeyChecker` checks the guessed order. That order is stricter than the proved one, so this
//!    can only show that the key is valid.
//! 2. [`SessionSearch`] checks the proved order, and can show either verdict.
//! 3. If that search is stuck at a call, `KeyChecker` checks the times together with the order of
//!    only that call's session. That is weaker than the proved order, so it can only show that the
//!    key is invalid. If it finds an order instead, that order may guide the search.
//!
//! Unlike an order of intervals, the proved order is not local: each key may have an order, while
//! all keys together have none. [`joint`] decides that.
//!
//! A *position* is the index of an event in the guessed order.

pub(super) mod joint;
mod one_session;
mod ticks;

use std::sync::Arc;

use rustc_hash::FxHashSet;

use self::ticks::Ticks;
pub(crate) use self::ticks::TiedHistory;
use super::calls::encode::KeyHistory;
use super::calls::object::{Call, NEVER, Object};
use super::counterexample::furthest::FurthestOrders;
use super::engine_choice::KeyChecker;
use super::engines::search::SearchStatus;
use super::engines::sessions::{SessionCalls, SessionSearch};
use super::limiter::{Limiter, MayRun};

/// The number of moves that each check makes before the next one has its turn.
const MOVES_IN_TURN: u64 = 1 << 12;

/// The indices of the first and the third check in `TiedCheck::checker_bytes`.
const GUESS: usize = 0;
const ONE_SESSION: usize = 1;

/// The three checks of one key, which take turns.
pub(crate) struct TiedCheck {
    object: Arc<Object>,
    /// The calls at their guessed positions.
    guessed: Vec<Call>,
    /// The calls, each widened to cover all of its first and its last tick.
    proved: Arc<SessionCalls>,
    /// The process of each call.
    processes: Vec<u64>,
    ticks: Arc<Ticks>,

    /// The check of the guessed order; `None` once that is refuted.
    guess: Option<KeyChecker>,
    /// The check of the proved order; `None` before its first turn.
    search: Option<SessionSearch>,
    /// The check of the times and one session's order, with that session's process.
    one_session: Option<(u64, KeyChecker)>,
    /// The processes for which `one_session` has been started.
    tried_sessions: FxHashSet<u64>,
    /// The number of moves since `search` last found a longer order.
    moves_without_gain: u64,
    /// The last known sizes of `guess` and `one_session`.
    checker_bytes: [usize; 2],
    /// The findings so far. `take_result` fills in their `order`.
    result: TiedResult,
    /// The linearization that the first or the second check has found, as indices of calls. Only
    /// the method `order` verifies it.
    unverified_order: Option<Vec<u32>>,
}

/// The findings of a check, apart from its verdict.
#[derive(Default)]
pub(crate) struct TiedResult {
    /// The verdict of the first check: true if the guessed order is linearizable. `None` if that
    /// check has not finished.
    pub(crate) is_guess_right: Option<bool>,
    /// For a refuted key, the process whose own order probably shows the violation, and the longest
    /// partial order.
    pub(crate) refutation: Option<(u64, FurthestOrders)>,
    /// For a valid key, a copy of the unverified order. It only guides the check of all keys
    /// together.
    pub(crate) order: Vec<u32>,
}

impl TiedCheck {
    pub(crate) fn of_key(key: &KeyHistory, ties: &TiedHistory<'_>) -> TiedCheck {
        // `NEVER - 1` lies after every event, so these are the calls of the whole history.
        let (guessed, operations) = key.calls(NEVER - 1);
        let processes = operations.iter().map(|it| ties.recording.process_of(*it));
        TiedCheck::new(&key.object, guessed, processes.collect(), &ties.ticks)
    }

    fn new(
        object: &Arc<Object>,
        guessed: Vec<Call>,
        processes: Vec<u64>,
        ticks: &Arc<Ticks>,
    ) -> TiedCheck {
        let proved = ticks.proved_calls(&guessed, &processes);
        TiedCheck {
            object: Arc::clone(object),
            guess: Some(KeyChecker::new(object, guessed.clone(), None)),
            guessed,
            proved: Arc::new(proved),
            processes,
            ticks: Arc::clone(ticks),
            search: None,
            one_session: None,
            tried_sessions: FxHashSet::default(),
            moves_without_gain: 0,
            checker_bytes: [0; 2],
            result: TiedResult::default(),
            unverified_order: None,
        }
    }

    /// Continues the checks for about `moves` moves each, while `may_run` accepts the memory in
    /// use.
    pub(crate) fn run(&mut self, mut moves: u64, may_run: &mut MayRun<'_>) -> SearchStatus {
        while moves > 0 && !self.is_exhausted() && may_run(self.bytes()) {
            let turn = moves.min(MOVES_IN_TURN);
            moves -= turn;

            // The search waits for as long as the check of the guess makes progress.
            let reached = self.guess.as_ref().and_then(KeyChecker::furthest);
            if self.run_guess(turn, may_run) {
                return SearchStatus::Explained;
            }
            if self.guess.as_ref().and_then(KeyChecker::furthest) > reached {
                continue;
            }

            match self.run_search(turn, may_run) {
                SearchStatus::Paused => {}
                status => return status,
            }
            if self.run_one_session(turn, may_run) {
                return SearchStatus::Refuted;
            }
        }
        SearchStatus::Paused
    }

    /// Returns true if no remaining check could decide.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.guess.is_none() && self.search.as_ref().is_some_and(|it| it.is_given_up)
    }

    /// Takes the order that was found. As a safeguard, returns it only if it respects the sessions,
    /// and if replaying it on the object confirms it.
    pub(crate) fn order(&mut self) -> Option<Vec<u32>> {
        self.unverified_order.take().filter(|order| {
            self.proved.keeps_sessions(order)
                && self.object.is_valid_order(&self.proved.calls, order)
        })
    }

    /// Takes the findings.
    pub(crate) fn take_result(&mut self) -> TiedResult {
        TiedResult {
            order: self.unverified_order.clone().unwrap_or_default(),
            ..std::mem::take(&mut self.result)
        }
    }

    /// Gives the check of the guessed order a turn. Returns whether it found an order.
    fn run_guess(&mut self, turn: u64, may_run: &mut MayRun<'_>) -> bool {
        let Some(mut guess) = self.guess.take() else {
            return false;
        };

        match self.run_key_checker(GUESS, &mut guess, turn, may_run) {
            SearchStatus::Paused => self.guess = Some(guess),
            SearchStatus::Refuted => self.result.is_guess_right = Some(false),
            SearchStatus::Explained => {
                self.result.is_guess_right = Some(true);
                self.unverified_order = guess.order();
                return true;
            }
        }
        false
    }

    /// Gives the search of the proved order a turn.
    fn run_search(&mut self, turn: u64, may_run: &mut MayRun<'_>) -> SearchStatus {
        let mut search = self.search.take().unwrap_or_else(|| {
            SessionSearch::new(
                &self.object,
                &self.proved,
                self.ticks.likely_positions(&self.proved),
            )
        });

        let reached = search.longest_order_len();
        let mut limiter = Limiter::new(may_run, &*self.object.steps, self.bytes());
        let status = search.run(turn, &mut limiter);
        if search.longest_order_len() > reached {
            self.moves_without_gain = 0;
        } else {
            self.moves_without_gain += turn;
        }

        match status {
            SearchStatus::Paused => self.search = Some(search),
            SearchStatus::Explained => self.unverified_order = Some(search.order()),
            SearchStatus::Refuted => {
                // The longest partial order, and the call that could not follow it (`blamed`).
                let end = search.deepest;
                let furthest = FurthestOrders {
                    orders: vec![end.order],
                    ..FurthestOrders::empty(end.blamed)
                };
                let process = self.processes[end.blamed.unwrap_or(0) as usize];
                self.result.refutation = Some((process, furthest));
            }
        }
        status
    }

    /// Runs `checker` for a turn, and records its memory in `checker_bytes[which]`.
    fn run_key_checker(
        &mut self,
        which: usize,
        checker: &mut KeyChecker,
        turn: u64,
        may_run: &mut MayRun<'_>,
    ) -> SearchStatus {
        self.checker_bytes[which] = 0;
        let (bytes_of_others, mut own) = (self.bytes(), 0);
        let status = checker.decide(turn, &mut |bytes| {
            own = bytes;
            may_run(bytes_of_others + bytes)
        });

        if status == SearchStatus::Paused {
            self.checker_bytes[which] = own;
        }
        status
    }

    /// Returns the memory of all three checks.
    fn bytes(&self) -> usize {
        // A call is kept as guessed and as widened, with its predecessor and its process.
        let each = 2 * size_of::<Call>() + size_of::<u32>() + size_of::<u64>();
        self.guessed.len() * each
            + self.search.as_ref().map_or(0, SessionSearch::bytes)
            + self.checker_bytes.iter().sum::<usize>()
    }
}

#[cfg(test)]
mod tests;
