//! Decides one object's history, without a search if possible.

use std::sync::Arc;

use super::guard::Guard;
use super::meter::Meter;
use crate::in_order::by_number;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::engines::depth_first::{DepthFirst, depth_first, relaxed};
use crate::linearizability::engines::engine::Engine;
use crate::linearizability::engines::search::Progress;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::zones::{self, Zones};
use crate::monitors::Decided;

/// The number of moves in a turn of each search.
const MOVES_IN_TURN: u64 = 1 << 12;

pub(crate) enum Judge {
    Waits(Waiting),
    /// An order that was checked.
    Ordered(Vec<u32>),
    /// The calls that prove the refutation, if known, last completion at the end.
    Refuted(Vec<u32>),
    Searches(Searching),
    /// The only allowed engine cannot decide.
    Exhausted,
}

pub(crate) struct Waiting {
    object: Arc<Object>,
    calls: Vec<Call>,
    /// The only allowed engine.
    forced: Option<Engine>,
}

pub(crate) struct Searching {
    object: Arc<Object>,
    timeline: Arc<Timeline>,
    timeline_bytes: usize,
    search: Box<dyn DepthFirst>,
    /// A search that can only refute, but does so earlier if outcomes are unknown.
    relaxed: Option<Box<dyn DepthFirst>>,
}

impl Searching {
    /// Runs both searches in turns until one decides.
    fn run(&mut self, mut moves: u64, goes_on: &mut dyn FnMut(usize) -> bool) -> Progress {
        while moves > 0 && goes_on(self.bytes()) {
            let turn = moves.min(MOVES_IN_TURN);
            moves -= turn;
            let steps = &*self.object.steps;
            let beside = self.timeline_bytes + self.bytes_of_relaxed();
            let mut guard = Guard::new(&mut *goes_on, steps, beside);
            let progress = self.search.run(&mut turn.clone(), &mut guard);
            if progress != Progress::Paused {
                return progress;
            }
            let Some(mut relaxed) = self.relaxed.take() else {
                continue;
            };
            let beside = self.timeline_bytes + self.search.bytes();
            let mut guard = Guard::new(&mut *goes_on, steps, beside);
            match relaxed.run(&mut turn.clone(), &mut guard) {
                Progress::Refuted => {
                    self.search = relaxed;
                    return Progress::Refuted;
                }
                Progress::Paused => self.relaxed = Some(relaxed),
                // This search may use calls repeatedly, so its order proves nothing.
                Progress::Explained => {}
            }
        }
        Progress::Paused
    }

    fn bytes(&self) -> usize {
        let searches = self.search.bytes() + self.bytes_of_relaxed();
        self.timeline_bytes + searches + self.object.steps.bytes()
    }

    fn bytes_of_relaxed(&self) -> usize {
        self.relaxed.as_ref().map_or(0, |search| search.bytes())
    }
}

impl Judge {
    /// Prepares a decision of `calls`, only by the engine `forced` if there is one.
    pub(crate) fn new(object: &Arc<Object>, calls: Vec<Call>, forced: Option<Engine>) -> Self {
        Judge::Waits(Waiting {
            object: Arc::clone(object),
            calls,
            forced,
        })
    }

    /// Continues for at most this many moves, while `goes_on` allows the number of bytes.
    pub(crate) fn decide(
        &mut self,
        moves: u64,
        goes_on: &mut dyn FnMut(usize) -> bool,
    ) -> Progress {
        if let Judge::Waits(waiting) = self {
            let Some(begun) = waiting.begin(goes_on) else {
                return Progress::Paused;
            };
            *self = begun;
        }
        match self {
            Judge::Waits(_) | Judge::Exhausted => Progress::Paused,
            Judge::Ordered(_) => Progress::Explained,
            Judge::Refuted(_) => Progress::Refuted,
            Judge::Searches(it) => it.run(moves, goes_on),
        }
    }

    /// The same within the limits of `meter`.
    pub(crate) fn decide_within(&mut self, moves: u64, meter: &Meter<'_>) -> Progress {
        let mut share = meter.share();
        self.decide(moves, &mut |bytes| share.goes_on(bytes))
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        matches!(self, Judge::Exhausted)
    }

    /// The call whose completion no order has explained so far; `None` without a search.
    pub(crate) fn furthest(&self) -> Option<u32> {
        match self {
            Judge::Searches(it) => it.search.furthest(),
            _ => None,
        }
    }

    /// The call that caused the refutation.
    pub(crate) fn blamed(&self) -> Option<u32> {
        match self {
            Judge::Refuted(calls) => calls.last().copied(),
            _ => self.furthest(),
        }
    }

    /// The calls that caused the refutation, as far as known.
    pub(crate) fn blame(self) -> Vec<u32> {
        match self {
            Judge::Refuted(calls) => calls,
            judge => judge.blamed().into_iter().collect(),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        match self {
            Judge::Waits(waiting) => waiting.bytes(),
            Judge::Ordered(calls) | Judge::Refuted(calls) => calls.capacity() * size_of::<u32>(),
            Judge::Searches(it) => it.bytes(),
            Judge::Exhausted => 0,
        }
    }

    /// The order, if it was found and is correct.
    pub(crate) fn order(&mut self) -> Option<Vec<u32>> {
        match self {
            Judge::Ordered(order) => Some(std::mem::take(order)),
            Judge::Searches(it) => {
                let order = it.search.orders().into_iter().next();
                order.filter(|order| it.object.replays(&it.timeline.calls, order))
            }
            Judge::Waits(_) | Judge::Refuted(_) | Judge::Exhausted => None,
        }
    }
}

impl Waiting {
    fn bytes(&self) -> usize {
        self.calls.capacity() * size_of::<Call>()
    }

    fn may_use(&self, engine: Engine) -> bool {
        self.forced.is_none_or(|forced| forced == engine)
    }

    /// Decides without a search, or prepares one; `None` if `goes_on` stops.
    fn begin(&mut self, goes_on: &mut dyn FnMut(usize) -> bool) -> Option<Judge> {
        if let Some(decided) = self.decide(goes_on) {
            return Some(decided);
        }
        // The limits may have been reached, or are now.
        let bytes = self.bytes() + Timeline::bytes_of(&self.calls);
        if !goes_on(bytes) {
            return None;
        }
        if !self.may_use(Engine::DepthFirst) {
            return Some(Judge::Exhausted);
        }
        let mut guard = Guard::new(goes_on, &*self.object.steps, bytes);
        let calls = std::mem::take(&mut self.calls);
        let timeline = match Timeline::new(&self.object, calls, &mut guard) {
            Ok(timeline) => Arc::new(timeline),
            Err(calls) => {
                self.calls = calls;
                return None;
            }
        };
        Some(Judge::Searches(Searching {
            object: Arc::clone(&self.object),
            timeline_bytes: timeline.bytes(),
            search: depth_first(&self.object, &timeline, None),
            relaxed: relaxed(&self.object, &timeline),
            timeline,
        }))
    }

    fn decide(&self, goes_on: &mut dyn FnMut(usize) -> bool) -> Option<Judge> {
        let (object, calls) = (&self.object, &self.calls);
        let mut guard = Guard::new(&mut *goes_on, &*object.steps, self.bytes());
        let zones = self
            .may_use(Engine::Zones)
            .then(|| zones::decide(object, calls, &mut guard));
        match zones.flatten() {
            Some(Zones::Refuted(call)) => {
                return Some(Judge::Refuted(call.into_iter().collect()));
            }
            Some(Zones::Order(order)) if object.replays(calls, &order) => {
                return Some(Judge::Ordered(order));
            }
            Some(Zones::Order(_)) | None => {}
        }
        let mut guard = Guard::new(goes_on, &*object.steps, self.bytes());
        let monitor = self
            .may_use(Engine::Monitor)
            .then(|| object.steps.monitor(calls, &mut guard));
        match monitor.flatten() {
            Some(Decided::Refuted { mut blame }) => {
                blame.retain(|&call| !calls[call as usize].is_unknown());
                by_number(&mut blame, |&call| calls[call as usize].completed.into());
                Some(Judge::Refuted(blame))
            }
            Some(Decided::Order(order)) if object.replays(calls, &order) => {
                Some(Judge::Ordered(order))
            }
            Some(Decided::Order(_)) | None => None,
        }
    }
}
