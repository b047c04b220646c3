//! Searches for a linearizable order if the specification is a user's *model*: one that is supplied
//! at run time, such as a program in another language.
//!
//! A *move* is one decision, such as to put a call next in the order. The moves are those of
//! [`super::search`], but they are not tried depth first. Each leads to a *configuration*: the
//! object's state, the open calls that are already in the order, and the *moment* that the order
//! has reached. Moments count the invocations and completions in the history.
//!
//! A step of a model is slow, and nothing is known about its effect. That makes calls with unknown
//! outcome expensive. Say that `put(1)` and `put(2)` overlap, ten other calls have timed out, and a
//! read refutes the order that was tried first. A depth-first search would try all sequences of
//! those ten, with all their guessed responses, before it swaps the two puts.
//!
//! So this search keeps all untried moves in a priority queue:
//!
//! - The move from the latest moment comes first.
//! - Each call with unknown outcome that an order places adds one to its *debt*. A move with debt
//!   is ranked as if it came from an earlier moment: by 8 moments for a debt of 1, by 24 for 2, by
//!   56 for 3, and so on. Swapping the two puts has no debt, so it comes before those ten calls.
//! - An order that gets further than all others loses its debt, since its calls have proved useful.
//!
//! Every move is tried in the end, so no order is missed.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::depth_first::DepthFirst as ResumableSearch;
use super::moves::{Configuration, Move};
use super::order::OrderTrace;
use super::search::{OrderSearch, SearchStatus};
use super::slots::SlotSet;
use crate::heap_size;
use crate::linearizability::calls::object::StateId;
use crate::linearizability::limiter::Limiter;

/// The number of moments by which the first debt sets a move back. Each further debt adds twice as
/// many as the one before.
const FIRST_SETBACK: i64 = 8;

/// The debt beyond which the setback stops growing, so that it cannot overflow. At this debt, it
/// already exceeds the length of any history.
const DEBT_MAX: u32 = 32;

/// A search that always tries the best-ranked move of any configuration it has reached. `B` is the
/// type of the bit sets over the open calls.
pub(super) struct BestFirst<B> {
    /// The depth-first search. This type uses it to list and apply moves, and to remember visited
    /// configurations, but chooses the next move itself.
    search: OrderSearch<B>,
    untried: BinaryHeap<Candidate<B>>,
    /// The number of moves that were ever queued, which gives each its serial number.
    queued_count: u64,
    /// The moves that were made, as a tree in which each points to the move before it.
    made: Vec<MadeMove>,
}

/// A position in [`BestFirst::made`]; `None` before the first move.
type PathEnd = Option<u32>;

struct MadeMove {
    before: PathEnd,
    next: Move,
}

/// A move that has not been tried, with the configuration that it starts from.
struct Candidate<B> {
    /// The priority: the moment of `config` minus the setback for the debt, and then a serial
    /// number. The highest is tried first, so without debt, the search is depth first.
    rank: (i64, u64),
    config: Configuration<B>,
    /// The last of the moves that led to `config`.
    path: PathEnd,
    next: Move,
    /// The debt of the path, including that of `next`.
    debt: u32,
}

impl<B: SlotSet> BestFirst<B> {
    /// Starts a best-first search. `search` must not have started yet.
    pub(super) fn start(search: OrderSearch<B>) -> Self {
        let mut this = BestFirst {
            search,
            untried: BinaryHeap::new(),
            queued_count: 0,
            made: Vec::new(),
        };
        for state in this.search.rules.starts.clone() {
            if this.search.progress != SearchStatus::Explained {
                // Start in `state`, and advance to the first point that needs a decision.
                let config = this.search.settled_start(state);
                this.enter(config, None, 0);
            }
        }
        this
    }

    /// Makes the best untried move, unless it is impossible, useless, or leads to a visited
    /// configuration. With no move left, the history is refuted.
    fn try_next(&mut self) {
        let Some(candidate) = self.untried.pop() else {
            self.search.progress = SearchStatus::Refuted;
            return;
        };
        let Candidate {
            mut config, next, ..
        } = candidate;

        let search = &mut self.search;
        // The cursor knows which calls are open. The previous move may have left it at any moment.
        search.cursor.go_to(&search.timeline, config.at);
        if !search.is_worth_trying(&config, next) {
            return;
        }
        search.apply_move(&mut config, next, &mut OrderTrace::default());
        if !search.is_new(&config) {
            return;
        }

        let is_furthest = config.at > search.furthest.moment;
        let debt = if is_furthest { 0 } else { candidate.debt };
        let before = candidate.path;
        self.made.push(MadeMove { before, next });
        self.enter(config, Some(self.made.len() as u32 - 1), debt);
    }

    /// Visits a configuration, and queues its moves.
    fn enter(&mut self, config: Configuration<B>, path: PathEnd, debt: u32) {
        // The search keeps the path of a complete order, and of the partial orders that a
        // counterexample shows. Rebuilding a path is slow, so do it only for those.
        if self.search.needs_path(&config) {
            self.search.path = self.moves_to(path);
        }
        self.search.visit(&config);

        for next in self.search.moves.drain(..) {
            // `Move::Use` places a call with unknown outcome.
            let debt = debt + u32::from(matches!(next, Move::Use(_)));
            let setback = FIRST_SETBACK * ((1 << debt.min(DEBT_MAX)) - 1);
            self.queued_count += 1;
            self.untried.push(Candidate {
                rank: (i64::from(config.at) - setback, self.queued_count),
                config: config.clone(),
                path,
                next,
                debt,
            });
        }
    }

    /// Returns the moves from the start to `end`.
    fn moves_to(&self, mut end: PathEnd) -> Vec<Move> {
        let mut moves = Vec::new();
        while let Some(position) = end {
            let made = &self.made[position as usize];
            moves.push(made.next);
            end = made.before;
        }
        moves.reverse();
        moves
    }
}

impl<B: SlotSet> ResumableSearch for BestFirst<B> {
    /// Continues the search, and subtracts its work from `moves`.
    ///
    /// The scheduler runs the searches of all keys in turns, and gives each the same `moves`. A
    /// move may call the model many times, so each of those steps counts as a move. A turn then
    /// takes about the same time for every key.
    fn run(&mut self, moves: &mut u64, limiter: &mut Limiter<'_>) -> SearchStatus {
        while *moves > 0
            && self.search.progress == SearchStatus::Paused
            && limiter.allows(|| self.bytes())
        {
            let before = self.search.object.steps.model_steps();
            self.try_next();
            let taken = self.search.object.steps.model_steps() - before;
            *moves = moves.saturating_sub(taken.max(1));
        }
        self.search.progress
    }

    fn bytes(&self) -> usize {
        // Each configuration has two bit sets, `placed` and `skippable`. Each is about as large as
        // the cursor's set of open calls.
        let bytes_of_sets = 2 * self.search.cursor.open.heap_bytes();
        self.search.bytes()
            + self.untried.capacity() * size_of::<Candidate<B>>()
            + self.untried.len() * bytes_of_sets
            + heap_size::list(&self.made)
    }

    fn furthest(&self) -> Option<u32> {
        self.search.furthest()
    }

    fn states(&self) -> Vec<StateId> {
        self.search.states()
    }

    fn orders(&mut self) -> Vec<Vec<u32>> {
        self.search.orders()
    }
}

impl<B> Ord for Candidate<B> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank.cmp(&other.rank)
    }
}

impl<B> PartialOrd for Candidate<B> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<B> PartialEq for Candidate<B> {
    fn eq(&self, other: &Self) -> bool {
        self.rank == other.rank
    }
}

impl<B> Eq for Candidate<B> {}
