//! Shares the threads, the time and the memory of a linearizability check among the keys of a
//! history. The caller makes a `KeyJob` for each key, calls `run`, and reads the results from
//! the jobs.
//!
//! One key may take minutes to decide, while another has an obvious violation. So that the
//! violation does not wait, the keys take turns. A turn is measured in *moves*: decisions of the
//! search for an order, such as to put a call next.
//!
//! 1. In a *pass*, every undecided key gets one turn, with the same number of moves. A search that
//!    uses them up is paused until its next turn.
//! 2. If a key was *refuted*, which means that its calls have no linearizable order, the scheduler
//!    stops. It looks for such a key only after a whole pass, so the verdict does not depend on the
//!    number of threads.
//! 3. Otherwise another pass follows, with more moves for each turn.
//!
//! # A user's model
//!
//! A user may supply a model at run time, such as a program in another language; `spec.model()`
//! then returns it. Its moves are far slower, so its turns are shorter. The search also begins with
//! two shortcuts:
//!
//! - **Look-back.** The model may allow stale reads, which return an earlier state. The search
//!   limits the number of operations by which such a read may go back.
//! - **Few guesses.** If a response was lost, the search must guess its value. It tries only the
//!   likely values.
//!
//! An order that is found with these shortcuts is valid. But a shortcut may hide the only order, so
//! after a refutation the key is checked again, until no shortcut can be the cause.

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

/// The moves of a turn in the first pass, and the factor by which they grow with each pass.
const FIRST_TURN_MOVES: u64 = 1 << 16;
const TURN_GROWTH: u64 = 8;

/// The same for a user's model. The first turn is still long enough for a typical key.
const USER_MODEL_FIRST_TURN_MOVES: u64 = 1 << 11;
const USER_MODEL_TURN_GROWTH: u64 = 2;

/// The number of operations by which a stale read may go back at first. Every move looks at all
/// stale reads that may come next, so without a limit, a long key with many of them takes quadratic
/// time. Most reads are not very stale, and a typical key has no more operations than this.
const FIRST_LOOK_BACK: usize = 256;

/// The factor by which the look-back grows after each refutation.
const LOOK_BACK_GROWTH: usize = 8;

/// The time that `run_remaining` gives to the undecided keys. The verdict is clear by then, so a
/// user should not have to wait for the whole time limit.
const TIME_AFTER_VIOLATION: Duration = Duration::from_secs(10);

/// The check of one key, which continues from turn to turn. Calls are identified by their indices
/// among the calls of the key.
pub(crate) struct KeyJob<'a> {
    pub(crate) key: &'a KeyHistory,
    /// The only algorithm that may be used; `None` lets the checker choose.
    engine: Option<Engine>,
    /// The paused search. It exists only from the first turn to the last, so that other keys can
    /// reuse its memory.
    checker: Option<KeyChecker>,
    /// `Explained` if an order was found, `Refuted` if there is none, and `Paused` while undecided.
    pub(crate) progress: SearchStatus,
    /// The call at which the search is stuck: no partial order gets past its completion.
    pub(crate) furthest: Option<u32>,
    /// The calls that caused the refutation, as far as known, sorted by completion.
    pub(crate) blame: Vec<u32>,
    /// A short span of the history whose calls are enough to refute the key, if one was found.
    pub(crate) window: Option<TimeWindow>,
    /// False if the search found an order that then failed its replay on the specification.
    pub(crate) is_sound: bool,
    /// The memory that this job has charged to the budget.
    charged_bytes: usize,
    /// The number of operations by which stale reads may go back; `None` without a limit.
    look_back: Option<usize>,
    /// The history with its ties, in a job from `KeyJob::of_tied`.
    ties: Option<&'a TiedHistory<'a>>,
    /// The details that such a job reports once it is decided, such as the order that it found.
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
            charged_bytes: 0,
            look_back: key.spec.model().map(|_| FIRST_LOOK_BACK),
            ties: None,
            tied_result: TiedResult::default(),
        }
    }

    /// Creates the job for a history with *ties*: events that have the same time, because the clock
    /// was coarse. Their real order is unknown, so they need a checker of their own.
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

    /// Returns whether the key is proved linearizable: an order was found, and passed its replay.
    pub(crate) fn is_explained(&self) -> bool {
        self.progress == SearchStatus::Explained && self.is_sound
    }

    pub(crate) fn blamed_call(&self) -> Option<u32> {
        self.blame.last().copied()
    }

    /// Returns whether the key is undecided, and more moves may decide it. They cannot if the
    /// checker is exhausted, which means that it has no algorithm left to try.
    fn needs_turn(&self) -> bool {
        let is_exhausted = self.checker.as_ref().is_some_and(KeyChecker::is_exhausted);
        self.progress == SearchStatus::Paused && !is_exhausted
    }

    fn new_checker(&mut self) -> KeyChecker {
        if let Some(ties) = self.ties {
            return KeyChecker::Tied(Box::new(TiedCheck::of_key(self.key, ties)));
        }

        let limited_calls = self
            .look_back
            .and_then(|operations| self.key.calls_looking_back(operations));
        let calls = limited_calls.unwrap_or_else(|| {
            // There is no limit, or it restricts no read. So it cannot be the cause of a
            // refutation.
            self.look_back = None;
            let mut calls = Vec::with_capacity(self.key.operations.len());
            calls.extend(self.key.all_calls());
            calls
        });
        KeyChecker::new(&self.key.object, calls, self.engine)
    }

    /// After a refutation, makes a user's model guess more values for lost responses, and confirm
    /// each reply. Returns true if that is a change, so that the key must be checked again.
    fn widen_guesses(&self) -> bool {
        if self.key.spec.model().is_none() {
            return false;
        }

        // Calls that began after the search got stuck play no part in the refutation, so their
        // values need not be guessed.
        let stuck_call = self
            .furthest
            .and_then(|index| self.key.all_calls().nth(index as usize));
        let stuck_at = stuck_call.map_or(NEVER, |call| call.completed);
        let involved = self.key.all_calls().filter(|call| call.invoked <= stuck_at);

        // Calls with the same arguments and response share a number, their *class*. Classes are
        // numbered from 0 as they first occur, so the involved calls have the first `class_count`.
        // `make_thorough` adds the values of those classes to the guesses.
        let class_count = involved.map(|call| call.class as usize + 1).max();
        self.key
            .object
            .steps
            .make_thorough(class_count.unwrap_or(0))
    }

    /// Continues the check of the key for at most `moves` moves, and records the result. A
    /// refutation that may be due to a shortcut is not recorded: the check starts again.
    fn take_turn(&mut self, moves: u64, budget: &Budget<'_>) {
        // A new checker copies the key's calls. Charge that memory first, because it may exceed the
        // limit.
        if self.checker.is_none() && budget.may_run() {
            let bytes = self.key.operations.len() * size_of::<Call>();
            budget.update_usage(&mut self.charged_bytes, bytes);
        }
        if !budget.may_run() {
            return;
        }

        let mut checker = self.checker.take().unwrap_or_else(|| self.new_checker());
        // The checker reports its size as it works, and pauses once the closure returns false.
        self.progress = checker.decide(moves, &mut |bytes| {
            budget.update_usage(&mut self.charged_bytes, bytes);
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
                // `order` replays the order, and returns `None` if the replay fails.
                self.is_sound = checker.order().is_some();
                drop(checker);
            }
            // Stale reads that go back further may allow an order. The next turn builds a new
            // checker with the larger limit, so the memory of this one is released below.
            SearchStatus::Refuted if let Some(operations) = self.look_back => {
                self.look_back = Some(operations.saturating_mul(LOOK_BACK_GROWTH));
                self.progress = SearchStatus::Paused;
            }
            // More guesses may allow an order. Retry at once: if the violation is real, the next
            // pass would report it only after the longer turns of all difficult keys.
            SearchStatus::Refuted if self.widen_guesses() => {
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

        // This search is over. Free the states that it has cached, and return its memory to the
        // budget for other keys.
        self.key.object.steps.clear_cache();
        budget.update_usage(&mut self.charged_bytes, 0);
    }
}

/// Runs the jobs until all are decided, one is refuted, or a limit is reached.
pub(crate) fn run(jobs: &mut [KeyJob<'_>], budget: &Budget<'_>) {
    let (mut moves, growth) = match jobs.first().and_then(|job| job.key.spec.model()) {
        Some(_) => (USER_MODEL_FIRST_TURN_MOVES, USER_MODEL_TURN_GROWTH),
        None => (FIRST_TURN_MOVES, TURN_GROWTH),
    };
    while budget.may_run() && jobs.iter().any(KeyJob::needs_turn) {
        run_pass(jobs, moves, budget);
        if jobs.iter().any(KeyJob::is_refuted) {
            return;
        }
        moves = moves.saturating_mul(growth);
    }
}

/// Continues for a short time after `run` has stopped at a violation, so that the report can list
/// the other refuted keys too. This is for a user's model, whose short turns leave keys undecided.
pub(crate) fn run_remaining(jobs: &mut [KeyJob<'_>], budget: &Budget<'_>) {
    let deadline = Instant::now() + TIME_AFTER_VIOLATION;
    while Instant::now() < deadline && budget.may_run() && jobs.iter().any(KeyJob::needs_turn) {
        run_pass(jobs, USER_MODEL_FIRST_TURN_MOVES, budget);
    }
}

/// Gives one turn to each job that needs one, in parallel.
fn run_pass(jobs: &mut [KeyJob<'_>], moves: u64, budget: &Budget<'_>) {
    let waiting_count = jobs.iter().filter(|job| job.needs_turn()).count();
    let threads = waiting_count.min(budget.limits.threads);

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
