//! Chooses and runs the engines that decide one object's history, without a search if possible.
//!
//! The engines are tried from the cheapest to the most general: zones, the specification's monitor,
//! and then a search. Zones are enough for a register with the writes 1, 2 and 3, while the writes
//! 1, 2 and 1 need the search. An order from any engine counts only after it was replayed. If the
//! search is stuck, a *window*, a span of the history around that point, may refute the history.
//!
//! *Zones* decide a register whose values are written only once, by comparing intervals of time. A
//! *monitor* is an algorithm that decides linearizability for one kind of object, without trying
//! all orders. A *move* is one decision of a search, such as to put a call next in the order. Moves
//! also measure its work.
//!
//! Calls with unknown outcomes make the *exact* search slow, because it must try each subset of
//! them. So a *relaxed* search may take turns with it, which can use such a call any number of
//! times. That only adds orders: if it finds none, the history is refuted, but an order that it
//! finds proves nothing.
//!
//! `KeyChecker` goes through these states:
//!
//! ```text
//! Ready ─┬─ zones or a monitor decide ──> Ordered or Refuted
//!        ├─ they do not ────────────────> Running: the searches and the windows
//!        └─ no search is allowed ───────> Exhausted
//! ```
//!
//! Calls are given by their numbers. `may_run` receives the bytes in use, and returns false once a
//! limit is reached.

use std::sync::Arc;

use super::budget::Budget;
use super::limiter::{Limiter, MayRun};
use super::ties::TiedCheck;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::engines::depth_first::{DepthFirst, depth_first, relaxed_search};
use crate::linearizability::engines::engine::Engine;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::stall::Stall;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::windows::{TimeWindow, find_refuted_window, supports_windows};
use crate::linearizability::engines::zones::{self, ZoneResult};
use crate::monitors::Decision;
use crate::sort::sort_by_u64;

/// The number of moves that each search makes before the next one has its turn.
const MOVES_IN_TURN: u64 = 1 << 12;

/// The number of calls from which a search counts as long. It takes a tenth of a second or more.
/// Without a window, the counterexample repeats it three times: to find the shortest refuted
/// prefix, the call to blame, and the longest partial orders.
const LONG_SEARCH_CALLS: u32 = 1 << 18;

/// The moves for finding a window after a long search. They are a small part of that search's
/// moves.
const COUNTEREXAMPLE_WINDOW_MOVES: u64 = 1 << 14;

/// The state of the check of one key. A check can be paused and resumed.
pub(crate) enum KeyChecker {
    /// No engine has begun yet.
    Ready(ReadyCheck),
    /// The calls have this order, which was verified.
    Ordered(Vec<u32>),
    /// The calls have no order. Contains the calls that prove it, if known, sorted by completion.
    Refuted(Vec<u32>),
    /// The searches have begun. The check stays in this state after they have decided.
    Running(RunningCheck),
    /// The check of a history in which the order of events with equal times is a guess.
    Tied(Box<TiedCheck>),
    /// The only allowed engine cannot decide.
    Exhausted,
}

pub(crate) struct ReadyCheck {
    object: Arc<Object>,
    /// The calls to decide.
    calls: Vec<Call>,
    /// The only allowed engine.
    forced: Option<Engine>,
}

pub(crate) struct RunningCheck {
    object: Arc<Object>,
    /// The calls, prepared for the searches.
    timeline: Arc<Timeline>,
    timeline_bytes: usize,
    /// The exact search. If the relaxed search refutes the calls, it takes this place.
    search: Box<dyn DepthFirst>,
    /// The relaxed search; `None` if it cannot help, or has ended.
    relaxed: Option<Box<dyn DepthFirst>>,
    /// The tracker of how long the searches have been stuck; `None` once the calls are known to
    /// support no windows.
    stall: Option<Stall>,
    /// The window that has refuted the calls.
    window: Option<TimeWindow>,
}

impl RunningCheck {
    /// Runs both searches and the windows in turns until one decides.
    fn run(&mut self, mut moves: u64, may_run: &mut MayRun<'_>) -> SearchStatus {
        while moves > 0 && may_run(self.bytes()) {
            let turn = moves.min(MOVES_IN_TURN);
            moves -= turn;

            let status = self.run_exact(turn, may_run);
            if status == SearchStatus::Explained {
                return status;
            }
            if status == SearchStatus::Refuted
                || self.run_relaxed(turn, may_run) == SearchStatus::Refuted
            {
                self.relaxed = None;
                self.window = self.window_for_counterexample(may_run);
                return SearchStatus::Refuted;
            }

            self.window = self.try_windows(turn, may_run);
            if self.window.is_some() {
                return SearchStatus::Refuted;
            }
        }
        SearchStatus::Paused
    }

    fn run_exact(&mut self, mut turn: u64, may_run: &mut MayRun<'_>) -> SearchStatus {
        // The limiter must also count the memory that is held outside this search.
        let other_bytes = self.timeline_bytes + self.bytes_of_relaxed();
        let mut limiter = Limiter::new(may_run, &*self.object.steps, other_bytes);
        self.search.run(&mut turn, &mut limiter)
    }

    fn run_relaxed(&mut self, mut turn: u64, may_run: &mut MayRun<'_>) -> SearchStatus {
        let Some(mut relaxed) = self.relaxed.take() else {
            return SearchStatus::Paused;
        };

        let other_bytes = self.timeline_bytes + self.search.bytes();
        let mut limiter = Limiter::new(may_run, &*self.object.steps, other_bytes);
        let status = relaxed.run(&mut turn, &mut limiter);
        match status {
            // Keep the search that refuted the calls, because it knows which call to blame.
            SearchStatus::Refuted => self.search = relaxed,
            SearchStatus::Paused => self.relaxed = Some(relaxed),
            // This search may use calls repeatedly, so its order proves nothing.
            SearchStatus::Explained => {}
        }
        status
    }

    /// Looks for a window without an order, if the searches have been stuck for long enough.
    fn try_windows(&mut self, turn: u64, may_run: &mut MayRun<'_>) -> Option<TimeWindow> {
        let stuck = self.stuck_call()?;
        let moves = self.stall.as_mut()?.record_turn(stuck, turn)?;
        if !supports_windows(&self.object, &self.timeline.calls) {
            self.stall = None;
            return None;
        }
        self.find_window(stuck, moves, may_run)
    }

    /// Finds a window for calls that a long search has already refuted. The counterexample then
    /// needs no further search of the whole history.
    fn window_for_counterexample(&self, may_run: &mut MayRun<'_>) -> Option<TimeWindow> {
        let stuck = self.search.furthest()?;
        // The number of a call tells how many calls precede it.
        let was_short = stuck < LONG_SEARCH_CALLS;
        if was_short || !supports_windows(&self.object, &self.timeline.calls) {
            return None;
        }
        self.find_window(stuck, COUNTEREXAMPLE_WINDOW_MOVES, may_run)
    }

    /// Returns the call at whose completion a search is stuck; of the two searches, the later call.
    /// The relaxed search may reach a violation while the exact one is still stuck before it.
    fn stuck_call(&self) -> Option<u32> {
        let searches = self.relaxed.iter().chain([&self.search]);
        let reached = searches.filter_map(|search| search.furthest());
        reached.max_by_key(|&call| self.timeline.ends[call as usize].moment)
    }

    fn find_window(&self, stuck: u32, moves: u64, may_run: &mut MayRun<'_>) -> Option<TimeWindow> {
        let other_bytes = self.timeline_bytes + self.search.bytes() + self.bytes_of_relaxed();
        let mut limiter = Limiter::new(may_run, &*self.object.steps, other_bytes);
        find_refuted_window(&self.object, &self.timeline, stuck, moves, &mut limiter)
    }

    fn bytes(&self) -> usize {
        let searches = self.search.bytes() + self.bytes_of_relaxed();
        self.timeline_bytes + searches + self.object.steps.bytes()
    }

    fn bytes_of_relaxed(&self) -> usize {
        self.relaxed.as_ref().map_or(0, |search| search.bytes())
    }
}

impl KeyChecker {
    /// Prepares a check of `calls`. If `forced` names an engine, no other engine is used.
    pub(crate) fn new(object: &Arc<Object>, calls: Vec<Call>, forced: Option<Engine>) -> Self {
        KeyChecker::Ready(ReadyCheck {
            object: Arc::clone(object),
            calls,
            forced,
        })
    }

    /// Continues for at most `moves` moves, and only while `may_run` accepts the memory in use.
    pub(crate) fn decide(&mut self, moves: u64, may_run: &mut MayRun<'_>) -> SearchStatus {
        if let KeyChecker::Ready(ready) = self {
            let Some(begun) = ready.begin(may_run) else {
                return SearchStatus::Paused;
            };
            *self = begun;
        }
        match self {
            KeyChecker::Ready(_) | KeyChecker::Exhausted => SearchStatus::Paused,
            KeyChecker::Ordered(_) => SearchStatus::Explained,
            KeyChecker::Refuted(_) => SearchStatus::Refuted,
            KeyChecker::Running(it) => it.run(moves, may_run),
            KeyChecker::Tied(it) => it.run(moves, may_run),
        }
    }

    /// Like `decide`, within the limits of `budget`.
    pub(crate) fn decide_within(&mut self, moves: u64, budget: &Budget<'_>) -> SearchStatus {
        let mut share = budget.share();
        self.decide(moves, &mut |bytes| share.resize(bytes))
    }

    /// Returns true if more moves would decide nothing.
    pub(crate) fn is_exhausted(&self) -> bool {
        match self {
            KeyChecker::Tied(it) => it.is_exhausted(),
            _ => matches!(self, KeyChecker::Exhausted),
        }
    }

    /// Returns the call whose completion no order has explained so far, or `None` without a search.
    pub(crate) fn furthest(&self) -> Option<u32> {
        match self {
            KeyChecker::Running(it) => it.search.furthest(),
            _ => None,
        }
    }

    /// Returns the window that refuted the calls, if there is one.
    pub(crate) fn window(&self) -> Option<TimeWindow> {
        match self {
            KeyChecker::Running(it) => it.window,
            _ => None,
        }
    }

    /// Returns the call at which the calls are most likely refuted: the last call of a proof, or
    /// else the call at which a search was stuck.
    pub(crate) fn blamed_call(&self) -> Option<u32> {
        match self {
            KeyChecker::Refuted(calls) => calls.last().copied(),
            KeyChecker::Running(it) if it.window.is_some() => it.stuck_call(),
            _ => self.furthest(),
        }
    }

    /// Returns the calls that caused the refutation, as far as known.
    pub(crate) fn into_blame(self) -> Vec<u32> {
        match self {
            KeyChecker::Refuted(calls) => calls,
            checker => checker.blamed_call().into_iter().collect(),
        }
    }

    /// Returns the order, if one was found and it passes the replay.
    pub(crate) fn order(&mut self) -> Option<Vec<u32>> {
        match self {
            KeyChecker::Ordered(order) => Some(std::mem::take(order)),
            KeyChecker::Running(it) => {
                let order = it.search.orders().into_iter().next();
                order.filter(|order| it.object.is_valid_order(&it.timeline.calls, order))
            }
            KeyChecker::Tied(it) => it.order(),
            KeyChecker::Ready(_) | KeyChecker::Refuted(_) | KeyChecker::Exhausted => None,
        }
    }
}

impl ReadyCheck {
    fn bytes(&self) -> usize {
        self.calls.capacity() * size_of::<Call>()
    }

    fn may_use(&self, engine: Engine) -> bool {
        self.forced.is_none_or(|forced| forced == engine)
    }

    /// Decides without a search, or prepares a search. Returns `None` if `may_run` stops the work.
    fn begin(&mut self, may_run: &mut MayRun<'_>) -> Option<KeyChecker> {
        if let Some(decided) = self
            .try_zones(may_run)
            .or_else(|| self.try_monitor(may_run))
        {
            return Some(decided);
        }

        // The cheap engines may have stopped at a limit, or the timeline may exceed one.
        let bytes = self.bytes() + Timeline::bytes_of(&self.calls);
        if !may_run(bytes) {
            return None;
        }
        if !self.may_use(Engine::DepthFirst) {
            return Some(KeyChecker::Exhausted);
        }

        let mut limiter = Limiter::new(may_run, &*self.object.steps, bytes);
        let calls = std::mem::take(&mut self.calls);
        let timeline = match Timeline::new(&self.object, calls, &mut limiter) {
            Ok(timeline) => Arc::new(timeline),
            Err(calls) => {
                // Put the calls back, so that a later attempt can start again.
                self.calls = calls;
                return None;
            }
        };

        Some(KeyChecker::Running(RunningCheck {
            object: Arc::clone(&self.object),
            timeline_bytes: timeline.bytes(),
            // `None`: the search keeps no partial orders for a counterexample.
            search: depth_first(&self.object, &timeline, None),
            relaxed: relaxed_search(&self.object, &timeline),
            stall: Some(Stall::new(timeline.calls.len())),
            window: None,
            timeline,
        }))
    }

    fn try_zones(&self, may_run: &mut MayRun<'_>) -> Option<KeyChecker> {
        if !self.may_use(Engine::Zones) {
            return None;
        }

        let mut limiter = Limiter::new(may_run, &*self.object.steps, self.bytes());
        match zones::decide(&self.object, &self.calls, &mut limiter)? {
            ZoneResult::Refuted(call) => Some(KeyChecker::Refuted(call.into_iter().collect())),
            ZoneResult::Order(order) => self.accept_order(order),
        }
    }

    fn try_monitor(&self, may_run: &mut MayRun<'_>) -> Option<KeyChecker> {
        if !self.may_use(Engine::Monitor) {
            return None;
        }

        let calls = &self.calls;
        let mut limiter = Limiter::new(may_run, &*self.object.steps, self.bytes());
        match self.object.steps.monitor(calls, &mut limiter)? {
            Decision::Refuted { mut blame } => {
                // The blame is sorted by completion, and a call with unknown outcome has none.
                blame.retain(|&call| !calls[call as usize].is_unknown());
                sort_by_u64(&mut blame, |&call| calls[call as usize].completed.into());
                Some(KeyChecker::Refuted(blame))
            }
            Decision::Order(order) => self.accept_order(order),
        }
    }

    /// Verifies an order. Returns `None` if it is wrong, which leaves the decision to the next
    /// engine.
    fn accept_order(&self, order: Vec<u32>) -> Option<KeyChecker> {
        if !self.object.is_valid_order(&self.calls, &order) {
            return None;
        }
        Some(KeyChecker::Ordered(order))
    }
}
