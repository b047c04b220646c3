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
//!    only that call's session. Intervals can express that: the session's calls keep their guessed
//!    positions, and every other call is widened to its whole ticks. That is weaker than the proved
//!    order, so this can only show that the key is invalid.
//!
//! Unlike an order of intervals, the proved order is not local: each key may have an order, while
//! all keys together have none. [`joint`] decides that.
//!
//! A *position*, or `place`, is the index of an event in the guessed order.

pub(super) mod joint;

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Prepared;
use super::calls::encode::KeyHistory;
use super::calls::object::{Call, NEVER, Object};
use super::counterexample::furthest::FurthestOrders;
use super::engine_choice::KeyChecker;
use super::engines::search::SearchStatus;
use super::engines::sessions::{NONE, SessionCalls, SessionSearch};
use super::limiter::{Limiter, MayRun};

/// The number of moves that each check makes before the next one has its turn.
const MOVES_IN_TURN: u64 = 1 << 12;

/// The indices of the first and the third check in `TiedCheck::checker_bytes`.
const GUESS: usize = 0;
const ONE_SESSION: usize = 1;

/// The number of moves without a longer order after which the search counts as stuck. If a key has
/// more calls than this, their number is used instead. The third check has to go through all calls,
/// and must not take most of the time.
const MOVES_UNTIL_STUCK: u64 = 1 << 14;

/// A history with its ticks.
pub(crate) struct TiedHistory<'a> {
    recording: &'a Prepared<'a>,
    ticks: Arc<Ticks>,
}

/// The first and last position of each tick that has several events.
struct Ticks(Vec<(u32, u32)>);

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
    /// The linearization that the first or the second check has found, as indices of calls.
    order: Option<Vec<u32>>,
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
    /// For a valid key, the order of its calls.
    pub(crate) order: Vec<u32>,
}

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
    fn of(events: impl Iterator<Item = (u32, u64)>) -> Ticks {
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

    /// Returns the first and last position of the tick that contains `place`.
    fn around(&self, place: u32) -> (u32, u32) {
        let tick = self
            .0
            .get(self.0.partition_point(|(_, last)| *last < place));
        let tick = tick.filter(|(first, _)| *first <= place);
        tick.copied().unwrap_or((place, place))
    }

    /// Extends a call to the edges of its ticks, so that it overlaps all other calls in them.
    fn widen(&self, call: Call) -> Call {
        Call {
            invoked: self.around(call.invoked).0,
            completed: self.around(call.completed).1,
            ..call
        }
    }

    /// Widens each call to its ticks, and links it to its predecessor in its session. `guessed` is
    /// in order of invocation, and `processes` has the process of each call.
    fn proved_calls(&self, guessed: &[Call], processes: &[u64]) -> SessionCalls {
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
    fn likely_positions(&self, proved: &SessionCalls) -> Vec<u32> {
        let SessionCalls { calls, previous } = proved;
        let in_same_tick = |call: usize| {
            let before = calls.get(previous[call] as usize)?;
            (before.completed == calls[call].completed).then_some(previous[call] as usize)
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
            order: None,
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
        self.order.take().filter(|order| {
            self.proved.keeps_sessions(order)
                && self.object.is_valid_order(&self.proved.calls, order)
        })
    }

    /// Takes the findings. The order in them is a copy, so that `Self::order` can still return it.
    pub(crate) fn take_result(&mut self) -> TiedResult {
        TiedResult {
            order: self.order.clone().unwrap_or_default(),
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
                self.order = guess.order();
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
            SearchStatus::Explained => self.order = Some(search.order()),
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

    /// Gives the check of one session a turn. Returns whether it refuted the calls.
    fn run_one_session(&mut self, turn: u64, may_run: &mut MayRun<'_>) -> bool {
        let next = self.one_session.take().or_else(|| self.choose_session());
        let Some((process, mut checker)) = next else {
            return false;
        };

        match self.run_key_checker(ONE_SESSION, &mut checker, turn, may_run) {
            SearchStatus::Paused => self.one_session = Some((process, checker)),
            SearchStatus::Explained => {
                // This order ignores the other sessions, so it proves nothing. But it can guide the
                // search. That helps if the search cannot look ahead to the states that later calls
                // need, which it can do only for registers.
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

    /// Restarts the search along an order that other sessions may contradict. That order reflects
    /// later events, such as which element a queue will return first.
    fn follow(&mut self, order: &[u32]) {
        let mut ranks = vec![u32::MAX; self.guessed.len()];
        for (rank, call) in (0..).zip(order) {
            ranks[*call as usize] = rank;
        }
        self.search = Some(SessionSearch::new(&self.object, &self.proved, ranks));
        self.moves_without_gain = 0;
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
