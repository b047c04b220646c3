//! The general search for a linearizable order of one object's calls: depth first, and each call as
//! late as possible. This file has the backtracking. The module `moves` adds the methods that list
//! and apply the decisions, and explains each of the rules below.
//!
//! The search walks through the *moments*, the invocations and completions of the calls. A call
//! is *open* between its two moments. The search stops only at a completion whose call is not yet
//! *placed* in the order. There it makes a *move*, such as to place that call, or another one
//! first. It then *settles*: it advances as far as it can without another decision. The result is a
//! *configuration* (`SearchState`). Its size depends on the number of concurrent calls, not on the
//! length of the history.
//!
//! A call *sees* a state if it depends on it, as a read or a cas does. Of the orders that look the
//! same to all clients, only one is tried:
//!
//! - A read that is possible now is placed now. Later, it could only be in the way.
//! - When a write is placed, every other open write could have taken effect just before it, unseen.
//!   These writes become *skippable*: they may still be placed until they complete, but need not.
//! - A write is placed early, or although it is skippable, only if the next call sees its value.
//! - Calls with unknown outcome stay open forever, and need never be placed. Equal ones are
//!   interchangeable, so they are only counted.
//! - Among equal calls, the one that completes first is placed first.
//! - All states that no later call can see, directly or after appends, are equivalent.
//!
//! For example, `write 1` and `write 2` overlap and complete in this order, and a later read
//! returns 1. At the first completion, `write 1` is placed, and `write 2` becomes skippable. It is
//! skipped when it completes, and the read is possible. The order is `write 2`, `write 1`, `read`.
//!
//! A *user's model* is a specification that is supplied at run time. One of its steps may have
//! several possible results, and the next move then chooses one.
//!
//! This is the search of Wing and Gong with Lowe's set of visited configurations and just-in-time
//! rule. The set contains no fingerprints, because a collision could refute a correct history.
//!
//! The cost grows with the number of concurrent calls: exponentially in the worst case, but hardly
//! if every value is written once. The worst case is many clients with few values and cas.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::depth_first::DepthFirst;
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
    /// The table that gives meaning to `SearchState::used`.
    pub(super) used_sets: UsedSets,
    /// The visited configurations. Their successors have been tried, or will be.
    visited: FxHashSet<SearchState<B>>,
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
    /// The variant of the search: its start states, and the calls that it may skip or repeat.
    pub(super) rules: SearchRules,
    /// True if the steps come from a user's model. Such steps are slow, and can have several
    /// results.
    pub(super) is_model: bool,
    /// The first completion whose call needs a state that no earlier call produces. No order can
    /// get past it.
    dead_end: Option<u32>,
    /// The *watched* completion, at which a counterexample is to show the longest partial orders.
    /// The paths are kept only there, because copying them at every completion would take quadratic
    /// time.
    watch: Option<u32>,
    pub(super) furthest: DeepestPoint,
}

/// A configuration: everything about the order so far that matters for the rest of the search.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SearchState<B> {
    /// The open calls that are in the order.
    pub(super) placed: B,
    /// The open calls that may complete without being placed.
    pub(super) skippable: B,
    /// The moment of the next completion that the order does not explain yet.
    pub(super) at: u32,
    /// The number of placed calls with unknown outcome, for each *kind* of interchangeable calls.
    pub(super) used: UsedSet,
    /// The state of the object.
    pub(super) state: StateId,
    /// True if the last call was placed only so that another can see its state. No write may follow
    /// until one has.
    pub(super) must_be_seen: bool,
}

/// A configuration on the backtracking stack, with the lengths that `path` and `moves` had when it
/// was entered.
struct SearchFrame<B> {
    config: SearchState<B>,
    depth: u32,
    moves_from: u32,
}

/// A decision of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    /// Place this call next.
    Place(u32),
    /// Place a call of this kind with unknown outcome next.
    Use(u32),
    /// Skip the skippable call that completes here.
    Pass,
    /// Continue with this result, one of several that the last step has.
    Choose(StateId),
}

/// The furthest point that any partial order has reached.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeepestPoint {
    /// The completion that no order has explained so far.
    pub(crate) moment: u32,
    /// The possible states at that completion. For the watched completion, each has the longest
    /// sequence of moves that reaches it.
    pub(crate) states: Vec<(StateId, Vec<Move>)>,
}

/// A configuration with at most one move is remembered only if its moment is a multiple of this.
/// With `unlimited`, every configuration is remembered.
const CACHE_EVERY: u32 = 4;

/// The number of states that are kept to explain a refutation.
const STATES_SHOWN: usize = 8;

/// The states that unplaced open calls wait for. A write is placed early only if it leads to one.
#[derive(Default)]
pub(super) struct WantedStates {
    /// The states that reads and cas need.
    pub(super) states: Vec<StateId>,
    /// True if a call waits for any state except the current one, as a failed cas does.
    pub(super) wants_change: bool,
    /// True if any state may help, because it is not known which states some call needs.
    pub(super) wants_any: bool,
}

impl<B: SlotSet> OrderSearch<B> {
    /// Prepares a search, which keeps the longest orders that reach the completion `watch`.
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
            watch,
            furthest: DeepestPoint::default(),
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
    pub(super) fn settled_start(&mut self, state: StateId) -> SearchState<B> {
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

    fn start(&self, state: StateId) -> SearchState<B> {
        SearchState {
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
    pub(super) fn is_new(&self, config: &SearchState<B>) -> bool {
        self.is_at_end() || !self.visited.contains(&self.normalize(config))
    }

    /// Returns whether [`OrderSearch::visit`] would keep the path to this configuration.
    pub(super) fn needs_path(&self, config: &SearchState<B>) -> bool {
        self.is_at_end() || Some(config.at) == self.watch
    }

    /// Visits a configuration, and keeps it for backtracking if it has any moves.
    fn enter(&mut self, config: SearchState<B>) {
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
    pub(super) fn visit(&mut self, config: &SearchState<B>) {
        // A state that stands for several results of a step cannot be shown in a counterexample.
        if self.unchosen_results(config).is_empty() {
            self.update_furthest(config);
        }
        if self.is_at_end() {
            self.progress = SearchStatus::Explained;
            // Free the visited set, because the search is over.
            self.visited = FxHashSet::default();
            return;
        }
        if Some(config.at) == self.dead_end {
            self.progress = SearchStatus::Refuted;
            return;
        }

        let moves_from = self.moves.len();
        self.list_moves(config);
        let has_choice = self.moves.len() - moves_from > 1;
        // To save memory, most configurations without a choice are not remembered. A second visit
        // then repeats only a few forced moves, before it meets a configuration that was. With
        // `unlimited`, the search may use a call of unknown outcome repeatedly, so its moves can go
        // in a circle. It must then remember every configuration.
        if has_choice || self.rules.unlimited || config.at.is_multiple_of(CACHE_EVERY) {
            self.visited.insert(self.normalize(config));
        }
    }

    /// Replaces a state that no later call can see with the placeholder `UNNAMED`, so that such
    /// configurations compare equal.
    fn normalize(&self, config: &SearchState<B>) -> SearchState<B> {
        let mut normal = config.clone();
        if !self.is_seen_from(normal.state, normal.at) {
            normal.state = UNNAMED;
        }
        normal
    }

    /// Records a configuration if it gets at least as far as all earlier ones.
    fn update_furthest(&mut self, config: &SearchState<B>) {
        let SearchState { at, state, .. } = *config;
        let DeepestPoint { moment, states } = &mut self.furthest;
        if at > *moment {
            *moment = at;
            states.clear();
        }
        if at < *moment {
            return;
        }

        let known = states.iter().position(|(known, _)| *known == state);
        if known.is_none() && states.len() < STATES_SHOWN {
            states.push((state, Vec::new()));
        }

        // Keep the longest path to this state, but only at the watched completion. A new state is
        // the last entry, unless the list was full. The comparison with `kept_state` catches that
        // case.
        let place = known.unwrap_or(states.len() - 1);
        if Some(at) == self.watch
            && let (kept_state, kept_path) = &mut states[place]
            && *kept_state == state
            && self.path.len() > kept_path.len()
        {
            kept_path.clone_from(&self.path);
        }
    }
}

impl<B: SlotSet> DepthFirst for OrderSearch<B> {
    fn bytes(&self) -> usize {
        // Each configuration has two sets of slots.
        let bytes_of_sets = 2 * self.cursor.open.heap_bytes();
        heap_size::table::<SearchState<B>>(self.visited.capacity(), self.visited.len())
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
