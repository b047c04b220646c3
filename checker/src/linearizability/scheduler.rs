//! Checks many keys in parallel, fairly and within limits.
//!
//! The scheduler works in passes, here called *rounds*. In each, every undecided key gets a number
//! of moves: eight times as many as in the previous round, or twice as many if they are a model's.
//! So an obvious violation does not wait for a difficult key. The results are read only after a
//! round, so the verdict does not depend on the number of threads.
//!
//! A *move* is one decision of a search, such as to put a call next in the order. Moves also
//! measure its work. A *model* here is a specification that a user supplies at run time, such as a
//! program in another language. A model may allow *stale reads*, which return an earlier state.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::budget::Budget;
use super::engine_choice::KeyChecker;
use super::ties::{TiedCheck, TiedHistory, TiedResult};
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::{Call, NEVER};
use crate::linearizability::engines::engine::Engine;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::windows::TimeWindow;

const MOVES_IN_FIRST_ROUND: u64 = 1 << 16;

/// The moves in the first round for a model, whose moves are far slower. They are still enough for
/// a usual key.
const MODEL_MOVES_IN_FIRST_ROUND: u64 = 1 << 11;

/// The number of operations by which a stale read may go back at first. Every move looks at all
/// stale reads that may be next, so a long key with many of them takes quadratic time. Most reads
/// are not very stale, and this number covers all of a usual key. The limit grows only if it leaves
/// no order.
const FIRST_LOOK_BACK: usize = 256;

/// The time that the other keys of a model get after a violation. The verdict is clear by then, so
/// a user should not wait for the whole time limit.
const REMAINING_TIME: Duration = Duration::from_secs(10);

/// The check of one key, which continues from round to round.
pub(crate) struct KeyJob<'a> {
    pub(crate) key: &'a KeyHistory,
    /// The only algorithm that may be used; `None` lets the checker choose.
    engine: Option<Engine>,
    /// The key's checker. It exists only from the first turn to the last, so that the next key can
    /// reuse its memory.
    checker: Option<KeyChecker>,
    pub(crate) progress: SearchStatus,
    /// The call whose completion no order has explained so far.
    pub(crate) furthest: Option<u32>,
    /// The calls that caused the refutation, as far as known, sorted by completion.
    pub(crate) blame: Vec<u32>,
    /// The short span of the history whose calls refuted the key, if there is one.
    pub(crate) window: Option<TimeWindow>,
    /// True unless an order was found that then failed its replay.
    pub(crate) is_sound: bool,
    /// The memory that this job has charged to the budget.
    bytes: usize,
    /// The number of operations by which stale reads may go back; `None` without a limit.
    look_back: Option<usize>,
    /// The history with its *ties*, the events with equal times, if their order is a guess.
    ties: Option<&'a TiedHistory<'a>>,
    pub(crate) tied_result: TiedResult,
}

impl<'a> KeyJob<'a> {
    pub(crate) fn new(key: &'a KeyHistory, engine: Option<Engine>) -> Self {
        KeyJob {
            key,
            engine,
            checker: None,
            progress: SearchStatus::Paused,
            furthest: None,
            blame: Vec::new(),
            window: None,
            is_sound: true,
            bytes: 0,
            look_back: key.spec.model().map(|_| FIRST_LOOK_BACK),
            ties: None,
            tied_result: TiedResult::default(),
        }
    }

    pub(crate) fn of_tied(key: &'a KeyHistory, ties: &'a TiedHistory<'a>) -> Self {
        KeyJob {
            // A history with stale reads is never checked with its ties.
            look_back: None,
            ties: Some(ties),
            ..KeyJob::new(key, None)
        }
    }

    pub(crate) fn is_refuted(&self) -> bool {
        self.progress == SearchStatus::Refuted
    }

    pub(crate) fn is_explained(&self) -> bool {
        self.progress == SearchStatus::Explained && self.is_sound
    }

    pub(crate) fn blamed_call(&self) -> Option<u32> {
        self.blame.last().copied()
    }

    /// Returns whether the key is undecided, and a remaining engine may decide it.
    fn needs_turn(&self) -> bool {
        let is_exhausted = self.checker.as_ref().is_some_and(KeyChecker::is_exhausted);
        self.progress == SearchStatus::Paused && !is_exhausted
    }

    fn new_checker(&mut self) -> KeyChecker {
        if let Some(ties) = self.ties {
            return KeyChecker::Tied(Box::new(TiedCheck::of_key(self.key, ties)));
        }

        let limited = self
            .look_back
            .and_then(|it| self.key.calls_looking_back(it));
        let calls = limited.unwrap_or_else(|| {
            self.look_back = None;
            let mut calls = Vec::with_capacity(self.key.operations.len());
            calls.extend(self.key.all_calls());
            calls
        });
        KeyChecker::new(&self.key.object, calls, self.engine)
    }

    /// Returns whether a refutation may be due to shortcuts in a model's steps, and turns those
    /// shortcuts off. At first, a model tries only the likely values for a lost response. Calls
    /// that began after the furthest completion play no part in the refutation.
    fn must_look_closer(&self) -> bool {
        if self.key.spec.model().is_none() {
            return false;
        }
        let furthest = self
            .furthest
            .and_then(|call| self.key.all_calls().nth(call as usize));
        let until = furthest.map_or(NEVER, |call| call.completed);

        let involved = self.key.all_calls().filter(|call| call.invoked <= until);
        // Equal calls share a class, and classes are numbered from 0 as they first occur. So this
        // counts the classes that had begun.
        let classes = involved.map(|call| call.class as usize + 1).max();
        self.key.object.steps.look_closer(classes.unwrap_or(0))
    }

    /// Continues the check of the key for at most this many moves.
    fn take_turn(&mut self, moves: u64, budget: &Budget<'_>) {
        if self.checker.is_none() && budget.may_run() {
            let bytes = self.key.operations.len() * size_of::<Call>();
            budget.update_usage(&mut self.bytes, bytes);
        }
        if !budget.may_run() {
            return;
        }

        let mut checker = self.checker.take().unwrap_or_else(|| self.new_checker());
        self.progress = checker.decide(moves, &mut |bytes| {
            budget.update_usage(&mut self.bytes, bytes);
            budget.may_run()
        });
        self.furthest = checker.furthest();
        if let KeyChecker::Tied(check) = &mut checker
            && self.progress != SearchStatus::Paused
        {
            self.tied_result = check.take_result();
        }

        match self.progress {
            SearchStatus::Paused => {
                self.checker = Some(checker);
                return;
            }
            SearchStatus::Explained => {
                self.is_sound = checker.order().is_some();
                drop(checker);
            }
            // Stale reads that go back further may allow an order. The next turn builds a new
            // checker with the larger limit, so the memory of this one is released below.
            SearchStatus::Refuted if let Some(operations) = self.look_back => {
                self.look_back = Some(operations.saturating_mul(8));
                self.progress = SearchStatus::Paused;
            }
            // Retry at once. In the next round, a violation would wait for many more moves of
            // difficult keys.
            SearchStatus::Refuted if self.must_look_closer() => {
                drop(checker);
                self.key.object.steps.clear_cache();
                self.progress = SearchStatus::Paused;
                return self.take_turn(moves, budget);
            }
            SearchStatus::Refuted => {
                self.window = checker.window();
                self.blame = checker.into_blame();
            }
        }

        // The search is over, so other keys can use its memory.
        self.key.object.steps.clear_cache();
        budget.update_usage(&mut self.bytes, 0);
    }
}

/// Runs the jobs until all are decided, one is refuted, or a limit is reached.
pub(crate) fn run(jobs: &mut [KeyJob<'_>], budget: &Budget<'_>) {
    let (mut moves, growth) = match jobs.first().and_then(|job| job.key.spec.model()) {
        Some(_) => (MODEL_MOVES_IN_FIRST_ROUND, 2),
        None => (MOVES_IN_FIRST_ROUND, 8),
    };
    while budget.may_run() && jobs.iter().any(KeyJob::needs_turn) {
        run_round(jobs, moves, budget);
        if jobs.iter().any(KeyJob::is_refuted) {
            return;
        }
        moves = moves.saturating_mul(growth);
    }
}

/// Continues after a refutation, until all keys of a model are decided or a short time is up.
pub(crate) fn run_remaining(jobs: &mut [KeyJob<'_>], budget: &Budget<'_>) {
    let deadline = Instant::now() + REMAINING_TIME;
    while Instant::now() < deadline && budget.may_run() && jobs.iter().any(KeyJob::needs_turn) {
        run_round(jobs, MODEL_MOVES_IN_FIRST_ROUND, budget);
    }
}

fn run_round(jobs: &mut [KeyJob<'_>], moves: u64, budget: &Budget<'_>) {
    let threads = jobs.iter().filter(|job| job.needs_turn()).count();
    let threads = threads.min(budget.limits.threads);

    // Each thread takes the next waiting key, and holds the lock only for that.
    let waiting = Mutex::new(jobs.iter_mut().filter(|job| job.needs_turn()));
    let next = || waiting.lock().next();
    let work = || std::iter::from_fn(next).for_each(|job| job.take_turn(moves, budget));
    std::thread::scope(|scope| {
        // Start one thread fewer, because this thread works too.
        for _ in 1..threads {
            scope.spawn(work);
        }
        work();
    });
}
