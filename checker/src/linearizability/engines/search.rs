//! The general search for a linearizable order of one object's calls: depth first, and each call as
//! late as possible. This is the search of Wing and Gong, with Lowe's just-in-time rule and his set
//! of visited configurations. The set contains no fingerprints, because a collision could refute a
//! correct history.
//!
//! The search walks through the *moments*: the invocations and completions of the calls. It stops
//! only at a completion whose call is not yet in the order. There it makes a *move*, such as to put
//! that call next, or another one first. It then *settles*: it advances as far as it can without
//! another decision. The result is a `Configuration`.
//!
//! For example, `write 1` and `read -> 1` overlap, and the read completes first. At that
//! completion, the move is to put the write next. Settling adds the read, and passes both
//! completions.
//!
//! This file has the backtracking, and [`super::moves`] lists and applies the moves.
//! [`super::best_first`] tries the same moves in another sequence, and uses the `pub(super)`
//! methods here.
//!
//! The cost grows with the number of concurrent calls: exponentially in the worst case, but hardly
//! if every value is written once. The worst case is many clients with few values and cas.

mod deepest;

use std::sync::Arc;

use rustc_hash::FxHashSet;

use self::deepest::DeepestPoint;
use super::depth_first::DepthFirst;
use super::moves::{Configuration, Move, WantedStates};
use super::order::OrderTrace;
use super::pending_set::{UsedSet, UsedSets};
use super::slots::SlotSet;
use super::timeline::{Moment, SearchRules, TimeCursor, Timeline};
use crate::heap_size;
use crate::linearizability::calls::object::{Object, StateId, UNNAMED};
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;

/// The outcome of a search so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchStatus {
    /// An order of all calls was found.
    Explained,
    /// There is no order.
    Refuted,
    /// The search has not ended, and can be resumed.
    Paused,
}

impl SearchStatus {
    /// Returns whether the search refuted the calls, or `None` if it has not ended.
    pub(crate) fn is_refuted(self) -> Option<bool> {
        (self != SearchStatus::Paused).then_some(self == SearchStatus::Refuted)
    }
}

/// A resumable search for an order of one object's calls. `B` is the type of its bit sets of open
/// calls. Each open call has one bit, its *slot*.
pub(crate) struct OrderSearch<B> {
    pub(super) object: Arc<Object>,
    pub(super) timeline: Arc<Timeline>,
    /// The current moment, with the calls that are open at it.
    pub(super) cursor: TimeCursor<B>,
    /// The table that gives meaning to `Configuration::used`.
    pub(super) used_sets: UsedSets,
    /// The visited configurations. Their successors have been tried, or will be.
    visited: FxHashSet<Configuration<B>>,
    /// The configurations with untried moves.
    frames: Vec<SearchFrame<B>>,
    /// The moves to the current configuration.
    pub(super) path: Vec<Move>,
    /// The untried moves. Those of each frame begin at its `moves_from`.
    pub(super) moves: Vec<Move>,
    /// Two reusable buffers for listing moves.
    pub(super) wanted: WantedStates,
    pub(super) candidates: Vec<u32>,
    pub(super) progress: SearchStatus,
    /// The variant of the search. To check a span of a history, it may have several start states,
    /// and optional calls. To refute a history quickly, it may repeat calls with unknown outcome.
    pub(super) rules: SearchRules,
    /// True if the steps come from a *user's model*: a specification that is supplied at run time.
    /// Such steps are slow, and can have several results.
    pub(super) is_model: bool,
    /// The first completion whose call needs a state that no earlier call produces. No order can
    /// get past it. The search still runs up to there, because an earlier completion may have no
    /// order either, and a counterexample shows the first.
    dead_end: Option<u32>,
    pub(super) furthest: DeepestPoint,
}

/// A configuration on the backtracking stack, with the lengths that `path` and `moves` had when it
/// was entered.
struct SearchFrame<B> {
    config: Configuration<B>,
    depth: u32,
    moves_from: u32,
}

/// A configuration with at most one move is remembered only if its moment is a multiple of this.
const CACHE_EVERY: u32 = 4;

impl<B: SlotSet> OrderSearch<B> {
    /// Prepares a search, which keeps the longest partial orders that reach the completion `watch`.
    pub(crate) fn new(
        object: Arc<Object>,
        timeline: Arc<Timeline>,
        rules: SearchRules,
        watch: Option<u32>,
    ) -> Self {
        OrderSearch {
            cursor: TimeCursor::new(&timeline),
            used_sets: UsedSets::new(timeline.unknown.calls.len()),
            visited: FxHashSet::default(),
            frames: Vec::new(),
            path: Vec::new(),
            moves: Vec::new(),
            wanted: WantedStates::default(),
            candidates: Vec::new(),
            progress: SearchStatus::Paused,
            dead_end: timeline.find_dead_end(&object, &rules),
            rules,
            is_model: object.steps.is_model(),
            furthest: DeepestPoint::new(watch),
            object,
            timeline,
        }
    }

    /// Begins a depth-first search.
    pub(super) fn start_depth_first(mut self) -> Self {
        // A search of a span from the middle of a history may begin in any of several states.
        for place in 0..self.rules.starts.len() {
            let config = self.settled_start(self.rules.starts[place]);
            self.enter(config);
            if self.progress == SearchStatus::Explained {
                break;
            }
        }
        self
    }

    /// Returns the configuration at the first decision, starting from `state`.
    pub(super) fn settled_start(&mut self, state: StateId) -> Configuration<B> {
        self.cursor.go_to(&self.timeline, 0);
        let mut config = self.start(state);
        self.settle(&mut config, &mut OrderTrace::default());
        config
    }

    /// Rebuilds the order from these moves. A search records no order while it runs.
    fn replay_moves(&mut self, moves: &[Move]) -> Vec<u32> {
        let mut order = OrderTrace::new(self.timeline.calls.len());
        let trace = &mut order;
        self.cursor.go_to(&self.timeline, 0);
        // Searches with other start states only need a verdict, and never ask for an order.
        let mut config = self.start(self.object.initial);
        self.settle(&mut config, trace);
        for &next in moves {
            self.apply_move(&mut config, next, trace);
        }
        order.into_calls()
    }

    fn start(&self, state: StateId) -> Configuration<B> {
        Configuration {
            placed: B::empty(self.timeline.slots),
            skippable: B::empty(self.timeline.slots),
            at: 0,
            used: UsedSet::NONE,
            state,
            must_be_seen: false,
        }
    }

    /// Makes the next untried move, backtracking if necessary. Refutes the calls if no move is
    /// left.
    fn try_next(&mut self) {
        let (Some(frame), Some(next)) = (self.frames.last(), self.moves.pop()) else {
            self.progress = SearchStatus::Refuted;
            return;
        };

        // Go back to the configuration of this move, and drop its frame if this is the frame's last
        // move.
        self.path.truncate(frame.depth as usize);
        let mut config = frame.config.clone();
        if self.moves.len() == frame.moves_from as usize {
            self.frames.pop();
        }
        self.cursor.go_to(&self.timeline, config.at);

        self.apply_move(&mut config, next, &mut OrderTrace::default());
        if self.is_new(&config) {
            self.path.push(next);
            self.enter(config);
        }
    }

    fn is_at_end(&self) -> bool {
        self.cursor.at as usize == self.timeline.moments.len()
    }

    /// Returns true if `config` has not been visited. The cursor must be at `config`.
    pub(super) fn is_new(&self, config: &Configuration<B>) -> bool {
        self.is_at_end() || !self.visited.contains(&self.normalize(config))
    }

    /// Returns whether [`OrderSearch::visit`] would keep the path to this configuration.
    pub(super) fn needs_path(&self, config: &Configuration<B>) -> bool {
        self.is_at_end() || self.furthest.is_watched(config.at)
    }

    /// Visits a configuration, and keeps it for backtracking if it has any moves.
    fn enter(&mut self, config: Configuration<B>) {
        let moves_from = self.moves.len();
        self.visit(&config);
        if self.moves.len() > moves_from {
            self.frames.push(SearchFrame {
                config,
                depth: self.path.len() as u32,
                moves_from: moves_from as u32,
            });
        }
    }

    /// Records a new configuration, and lists its moves unless it ends the search.
    pub(super) fn visit(&mut self, config: &Configuration<B>) {
        // A state that stands for several results of a step cannot be shown in a counterexample.
        if self.unchosen_results(config).is_empty() {
            self.furthest.record(config.at, config.state, &self.path);
        }
        if self.is_at_end() {
            self.progress = SearchStatus::Explained;
            // Free the visited set, because the search is over.
            self.visited = FxHashSet::default();
            return;
        }
        // No other order can get further than this one, so none needs to be tried.
        if Some(config.at) == self.dead_end {
            self.progress = SearchStatus::Refuted;
            return;
        }

        let moves_from = self.moves.len();
        self.list_moves(config);
        let has_choice = self.moves.len() - moves_from > 1;
        // To save memory, most configurations without a choice are not remembered. A second visit
        // then repeats only a few forced moves, before it meets a configuration that was. But a
        // search that repeats calls can go in a circle, so it must remember every configuration.
        if has_choice || self.rules.may_repeat_unknown || config.at.is_multiple_of(CACHE_EVERY) {
            self.visited.insert(self.normalize(config));
        }
    }

    /// Replaces a state that no later call can see with the placeholder `UNNAMED`, so that such
    /// configurations compare equal.
    fn normalize(&self, config: &Configuration<B>) -> Configuration<B> {
        let mut normal = config.clone();
        if !self.is_seen_from(normal.state, normal.at) {
            normal.state = UNNAMED;
        }
        normal
    }
}

impl<B: SlotSet> DepthFirst for OrderSearch<B> {
    fn bytes(&self) -> usize {
        // Each configuration has two sets of slots.
        let bytes_of_sets = 2 * self.cursor.open.heap_bytes();
        heap_size::table::<Configuration<B>>(self.visited.capacity(), self.visited.len())
            + (self.visited.len() + self.frames.len()) * bytes_of_sets
            + heap_size::list(&self.frames)
            + heap_size::list(&self.path)
            + heap_size::list(&self.moves)
            + self.used_sets.bytes()
    }

    fn run(&mut self, moves_left: &mut u64, limiter: &mut Limiter<'_>) -> SearchStatus {
        while *moves_left > 0
            && self.progress == SearchStatus::Paused
            && limiter.allows(|| self.bytes())
        {
            self.try_next();
            *moves_left -= 1;
        }
        self.progress
    }

    fn orders(&mut self) -> Vec<Vec<u32>> {
        let paths = match self.progress {
            SearchStatus::Explained => vec![self.path.clone()],
            SearchStatus::Refuted | SearchStatus::Paused => {
                let states = self.furthest.states.iter();
                states.map(|(_, moves)| moves.clone()).collect()
            }
        };
        let mut orders: Vec<Vec<u32>> = paths.iter().map(|path| self.replay_moves(path)).collect();
        // Longest first.
        sort_by_u64(&mut orders, |order| (usize::MAX - order.len()) as u64);
        orders
    }

    fn furthest(&self) -> Option<u32> {
        match self.timeline.moments.get(self.furthest.moment as usize) {
            Some(&Moment::End(call)) => Some(call),
            _ => None,
        }
    }

    fn states(&self) -> Vec<StateId> {
        self.furthest.states.iter().map(|it| it.0).collect()
    }
}
