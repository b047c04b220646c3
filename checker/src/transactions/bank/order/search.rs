//! The depth-first search for an order of a bank's transfers and reads.
//!
//! The search walks through the invocations and completions, the *events*. An operation *waits*
//! from its invocation until the search *places* it in the order. Nothing is decided until a
//! waiting operation completes, and so is *due*. Then the search makes a *move*: it places some
//! transfers, and usually the read that returned the balances after them.
//!
//! At first the search leaves out unlikely moves. Where it is stuck, it allows more and goes back a
//! little (`allow_more_moves`).
//!
//! | module | content |
//! |---|---|
//! | `moves` | the moves that lead to a read |
//! | `overdrafts` | the moves that keep accounts from being overdrawn |
//! | `stuck` | the operations to report after a refutation |

mod moves;
mod overdrafts;
mod stuck;

use rustc_hash::FxHashSet;

use self::moves::{Listing, NextChoices};
use super::effort::Efforts;
use super::events::BankEvents;
use super::window::Window;
use super::{Money, Strategy};
use crate::heap_size;
use crate::linearizability::engines::pending_set::{UsedSet, UsedSets};
use crate::linearizability::limiter::MayRun;

/// The reason why one run of the search stopped.
pub(super) enum BankStatus {
    /// An order has placed every completed operation.
    Explained,
    /// All moves were tried in vain. `Strategy::Likely` never ends like this, but stalls instead.
    Refuted,
    /// The search is stuck, and can neither raise its effort nor widen its window.
    Stalled,
    /// The search reached a limit.
    Ended,
}

/// The state of the search after a partial order. The state determines the balances.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct BankState {
    /// The next event that is not accounted for.
    pub(super) at: u32,
    /// The operations that are open at that event, and are not placed yet.
    pub(super) waiting: Vec<u32>,
    /// The transfers of unknown outcome that are placed, as a count for each *class* of equal
    /// transfers. The counts are stored in `BankSearch::used_sets`.
    pub(super) used: UsedSet,
}

impl BankState {
    const START: BankState = BankState {
        at: 0,
        waiting: Vec::new(),
        used: UsedSet::NONE,
    };
}

/// A frame of the depth-first search: a state, and the moves to try from it.
struct BankFrame {
    state: BankState,
    balances: Vec<Money>,
    /// The moves that are left to try, the best last.
    choices: Vec<BankMove>,
    /// The frame's bytes on the heap when they were last counted.
    heap: usize,
    /// The list of moves to generate once `choices` is empty.
    next: NextChoices,
}

/// A step of the search: some transfers, by class, and optionally the read that returns the
/// balances after them.
struct BankMove {
    transfers: Vec<usize>,
    read: Option<u32>,
}

impl BankMove {
    fn new(transfers: Vec<usize>, read: Option<u32>) -> Self {
        BankMove { transfers, read }
    }
}

impl BankFrame {
    fn heap_bytes(&self) -> usize {
        let choices = self.choices.iter().map(|it| vec_bytes(&it.transfers));
        let own = vec_bytes(&self.state.waiting) + vec_bytes(&self.balances);
        own + vec_bytes(&self.choices) + choices.sum::<usize>()
    }
}

/// Returns the heap bytes of a list that will not grow.
fn vec_bytes<T>(list: &Vec<T>) -> usize {
    heap_size::allocated(list.capacity() * size_of::<T>())
}

/// A depth-first search for an order, with one strategy.
pub(super) struct BankSearch<'a> {
    bank: &'a BankEvents<'a>,
    /// The balances before the first transfer.
    initial: &'a [Money],
    strategy: Strategy,
    pub(super) efforts: Efforts,
    window: Window,
    /// The number of steps since an order last got further than all others.
    steps_without_progress: u32,
    used_sets: UsedSets,
    /// The states that were entered since the last `rewind_to`.
    visited: FxHashSet<BankState>,
    /// The stack of the depth-first search. The last frame is the current one.
    frames: Vec<BankFrame>,
    /// The bytes that the states in `visited` have on the heap.
    visited_heap: usize,
    /// The bytes that the frames have on the heap.
    frames_heap: usize,
    /// The state of the order that got furthest.
    furthest: BankState,
    furthest_balances: Vec<Money>,
    /// The classes of transfers that lacked money since the search last got further. They may have
    /// to come earlier, while their account still had it.
    unfunded: Vec<usize>,
}

impl<'a> BankSearch<'a> {
    pub(super) fn new(
        bank: &'a BankEvents<'a>,
        initial: &'a [Money],
        efforts: Efforts,
        strategy: Strategy,
    ) -> Self {
        let mut search = BankSearch {
            bank,
            efforts,
            steps_without_progress: 0,
            used_sets: UsedSets::new(bank.classes.len()),
            visited: FxHashSet::default(),
            frames: Vec::new(),
            visited_heap: 0,
            frames_heap: 0,
            initial,
            strategy,
            furthest: BankState::START,
            furthest_balances: initial.to_vec(),
            unfunded: Vec::new(),
            window: Window::default(),
        };
        search.begin();
        search
    }

    fn begin(&mut self) {
        self.enter(BankState::START, self.initial.to_vec());
    }

    /// Searches depth first until the answer is known, or a limit is reached.
    pub(super) fn run(&mut self, may_run: &mut MayRun<'_>) -> BankStatus {
        let mut steps = 0_u32;
        loop {
            steps = steps.wrapping_add(1);
            // Check the budget only at every 16th step.
            if steps.is_multiple_of(16) && !may_run(self.bytes()) {
                return BankStatus::Ended;
            }

            self.steps_without_progress += 1;
            if !self.allow_more_moves() {
                return BankStatus::Stalled;
            }

            // If any move was left out, `allow_more_moves` has refilled an empty stack, or failed.
            // So an empty stack here is a real refutation.
            let Some(frame) = self.frames.last_mut() else {
                return BankStatus::Refuted;
            };
            if frame.state.at as usize == self.bank.events.len() {
                return BankStatus::Explained;
            }
            // When a frame has tried all its moves, generate its next list or backtrack.
            let Some(choice) = frame.choices.pop() else {
                match self.list_choices(may_run) {
                    Listing::Listed => {}
                    Listing::Exhausted => self.pop_frame(),
                    Listing::Ended => return BankStatus::Ended,
                }
                continue;
            };
            let (state, balances) = (frame.state.clone(), frame.balances.clone());
            self.apply_move(state, balances, &choice);
        }
    }

    /// Widens the window, or raises the effort, if the search is stuck or has run out of moves.
    /// Returns false if that is necessary, but impossible.
    fn allow_more_moves(&mut self) -> bool {
        if let Strategy::Likely(widest) = self.strategy {
            let patience = self.window.patience(self.furthest.at, widest);
            if self.frames.is_empty() || self.steps_without_progress > patience {
                let Some(event) = self.window.widen(self.furthest.at, widest) else {
                    return false;
                };
                self.rewind_to(event);
            }
        }

        let here = self.frames.last().map(|frame| frame.state.at);
        if self
            .efforts
            .are_too_low(self.furthest.at, here, self.steps_without_progress)
        {
            let Some(event) = self.efforts.raise(self.furthest.at) else {
                return false;
            };
            self.rewind_to(event);
        }
        true
    }

    /// Drops the frames after an event, and lets the last remaining one generate its moves again.
    fn rewind_to(&mut self, event: u32) {
        while self.frames.len() > 1
            && let Some(frame) = self.frames.last()
            && frame.state.at > event
        {
            self.pop_frame();
        }
        // With a higher effort or a wider window, visited states may have new moves.
        self.visited.clear();
        self.visited_heap = 0;
        self.steps_without_progress = 0;
        match self.frames.last_mut() {
            Some(frame) => {
                frame.next = NextChoices::Known;
                frame.choices.clear();
            }
            None => self.begin(),
        }
    }

    fn bytes(&self) -> usize {
        heap_size::table::<BankState>(self.visited.capacity(), self.visited.len())
            + self.visited_heap
            + heap_size::list(&self.frames)
            + self.frames_heap
            + self.used_sets.bytes()
    }

    fn pop_frame(&mut self) {
        self.frames_heap -= self.frames.pop().map_or(0, |frame| frame.heap);
    }

    /// Applies a move to a copy of a frame's state, and enters the result.
    fn apply_move(&mut self, mut state: BankState, mut balances: Vec<Money>, choice: &BankMove) {
        for &class in &choice.transfers {
            self.bank.classes[class].apply(&mut balances, 1);
            let completes = |&index: &usize| {
                let operation = state.waiting[index];
                self.bank.operations[operation as usize].completed
            };
            // Use the waiting transfer of this class that completes first. If none waits, use one
            // of unknown outcome.
            let of_class = (0..state.waiting.len())
                .filter(|&index| self.bank.class_of[state.waiting[index] as usize] == class);
            match of_class.min_by_key(completes) {
                Some(index) => drop(state.waiting.remove(index)),
                None => state.used = self.used_sets.add(state.used, class as u32),
            }
        }
        state.waiting.retain(|&it| Some(it) != choice.read);
        self.enter(state, balances);
    }

    /// Advances past the events that need no decision, and pushes a frame if the state is new.
    fn enter(&mut self, mut state: BankState, balances: Vec<Money>) {
        let bank = self.bank;
        // A read that returned the current balances can be placed at once.
        let reads_these_balances =
            |operation: u32| bank.balances_read(operation) == Some(&balances);
        state
            .waiting
            .retain(|&operation| !reads_these_balances(operation));
        while let Some(event) = bank.events.get(state.at as usize) {
            // An operation that completes before it is placed forces a decision.
            let is_due = event.ends && state.waiting.contains(&event.operation);
            if is_due {
                break;
            }
            if !event.ends && !reads_these_balances(event.operation) {
                state.waiting.push(event.operation);
            }
            state.at += 1;
        }

        if state.at > self.furthest.at {
            self.furthest = state.clone();
            self.furthest_balances = balances.clone();
            self.steps_without_progress = 0;
            self.unfunded.clear();
        }

        if self.visited.insert(state.clone()) {
            self.visited_heap += heap_size::allocated(size_of_val(&state.waiting[..]));
            let mut frame = BankFrame {
                state,
                balances,
                choices: Vec::new(),
                heap: 0,
                next: NextChoices::Known,
            };
            frame.heap = frame.heap_bytes();
            self.frames_heap += frame.heap;
            self.frames.push(frame);
        }
    }
}
