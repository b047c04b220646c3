//! Decides whether transfers and reads have an order that agrees with real time, and in which every
//! read returns the balances that the transfers before it left.
//!
//! For example, two accounts hold 10 each, and transfers of 3 and of 4 from the first to the second
//! are both open. A read of 6 and 14 puts the transfer of 4 before it, and leaves the other for
//! later. A read of 5 and 15 is refuted, because no set of these transfers moves 5.
//!
//! Balances reveal which transfers took effect, except for the few that cancel out. So the search
//! goes from read to read. It walks through the invocations and completions, the *events*. An
//! operation *waits* from its invocation until the search *places* it in the order. Nothing is
//! decided until a waiting operation completes, and so is *due*. Then the search makes a *move*: it
//! places the next read, with a set of open transfers that leads to its balances (`subsets`).
//! Transfers commute, so their order between two reads does not matter, and those that cancel out
//! are left for later.
//!
//! Transfers with the same accounts and amount are of one *class*. Once they have begun, they
//! differ only in their deadlines. So within a class, the search always places the transfer that
//! completes first.
//!
//! Two things can make the search slow. For each, it first leaves out the unlikely moves, and adds
//! them only where it gets stuck. A refutation counts only if nothing was left out.
//!
//! # Unknown outcomes: the effort
//!
//! A transfer of unknown outcome may take effect at any time, or never. Some combination of them
//! can explain nearly any read, so to try all combinations would take too long. But few really take
//! effect between two reads. The *effort* limits their number, at first to one. Each *region* of
//! the history has its own effort, which rises if the search is stuck there. If that does not help,
//! `search_with` starts again without limits.
//!
//! # Overdrafts: the strategy
//!
//! If no account may be overdrawn, transfers no longer commute: one may have to wait for the money
//! that another brings. So a transfer may have to be placed although no read shows it yet. The
//! *strategy* says which of these extra moves are tried. `find` runs up to four searches, each with
//! its own efforts:
//!
//! 1. `Likely` places an extra transfer only if it brings the money for the one that is due, or if
//!    the search has found that it would lack money later. Where it is stuck, it also tries all
//!    open transfers, within a narrow *window* of events.
//! 2. `Overdrafts` needs no extra moves. If even this finds no order, the history is refuted.
//! 3. `Likely` again, with a wider window.
//! 4. `All` tries every extra transfer everywhere.
//!
//! The cost grows with the number of transfers that are open at a time, exponentially at worst.
//!
//! # The parts of this file
//!
//! 1. `find` tries the strategies, and `search_with` runs a `BankSearch` for one of them.
//! 2. `BankEvents` is the prepared input. A `BankState` is a point of the search, and a `BankFrame`
//!    adds the moves that are left to try from there.
//! 3. `BankSearch::run` is the depth-first loop. It calls `raise_effort` and `widen_window` where
//!    it is stuck, `list_choices` to generate moves, and `apply_move` to make one.
//! 4. `stuck_at` picks the operations to report after a refutation.

mod subsets;

use std::cmp::Reverse;
use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

use crate::heap_size;
use crate::linearizability::engines::pending_set::{UsedSet, UsedSets};
use crate::linearizability::limiter::MayRun;
use subsets::{Available, Outcomes, SubsetSearch, Supply, difference};

/// An amount or a balance. A history's amounts have 64 bits, and it has fewer than 2^32 operations,
/// so no sum or difference of them overflows.
pub(super) type Money = i128;

/// A transfer or a read.
#[derive(Clone, Debug)]
pub(super) struct TimedOp {
    pub(super) invoked: u64,
    /// The event that completed the operation; `None` if its outcome is unknown.
    pub(super) completed: Option<u64>,
    pub(super) kind: BankKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BankKind {
    Transfer(Transfer),
    /// A read, with the balance that it returned for each account.
    Read(Vec<Money>),
}

/// Money that goes from one account to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) amount: Money,
}

impl Transfer {
    /// Applies the transfer `times` times. A count of -1 undoes it.
    pub(super) fn apply(&self, balances: &mut [Money], times: Money) {
        balances[self.from as usize] -= times * self.amount;
        balances[self.to as usize] += times * self.amount;
    }

    /// Returns true if the source account holds enough money for the transfer.
    fn is_covered(&self, balances: &[Money]) -> bool {
        balances[self.from as usize] >= self.amount
    }
}

/// The orders that a search tries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    /// All orders, including those that overdraw accounts.
    Overdrafts,
    /// Some of the orders that overdraw no account. The number is the size of the widest window, in
    /// events.
    Likely(u32),
    /// All orders that overdraw no account.
    All,
}

/// The result of the search for an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BankResult {
    /// An order exists.
    Order,
    /// No order exists.
    None(StuckAt),
    /// The search reached a limit, so there may still be an order.
    Ended,
}

/// The operation that no order gets past.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StuckAt {
    /// The read that no order explains, or the transfer that would overdraw an account.
    pub(super) op: usize,
    /// A transfer that had completed when the read began, if missing it explains the read.
    pub(super) missing: Option<usize>,
}

/// The widest windows of `Strategy::Likely`, before and after an order with overdrafts is known.
const NARROW_WINDOW: u32 = 1 << 7;
const WIDE_WINDOW: u32 = 1 << 11;

/// Searches for an order of the operations, which are sorted by invocation. `may_run` receives the
/// size of the search in bytes, and can end it.
pub(super) fn find(
    initial: &[Money],
    operations: &[TimedOp],
    may_overdraw: bool,
    may_run: &mut MayRun<'_>,
) -> BankResult {
    let bank = BankEvents::new(operations);
    let mut search = |strategy| search_with(&bank, initial, strategy, may_run);
    if may_overdraw {
        return search(Strategy::Overdrafts);
    }

    // Most valid histories end here.
    if search(Strategy::Likely(NARROW_WINDOW)) == BankResult::Order {
        return BankResult::Order;
    }

    // A refutation is much cheaper with overdrafts, because transfers then commute.
    let with_overdrafts = search(Strategy::Overdrafts);
    if with_overdrafts != BankResult::Order {
        return with_overdrafts;
    }

    // An order with overdrafts exists, so spend more on finding one without.
    if search(Strategy::Likely(WIDE_WINDOW)) == BankResult::Order {
        return BankResult::Order;
    }
    search(Strategy::All)
}

/// Searches with growing effort, and then again without limits if they may have hidden an order.
fn search_with(
    bank: &BankEvents<'_>,
    initial: &[Money],
    strategy: Strategy,
    may_run: &mut MayRun<'_>,
) -> BankResult {
    let mut search = BankSearch::new(bank, initial, LEAST_EFFORT, strategy);
    let mut status = search.run(may_run);
    if matches!(status, BankStatus::Stalled) && search.has_skipped {
        search = BankSearch::new(bank, initial, FULL_EFFORT, strategy);
        status = search.run(may_run);
    }

    match status {
        BankStatus::Explained => BankResult::Order,
        BankStatus::Refuted => BankResult::None(search.stuck_at(may_run)),
        BankStatus::Stalled | BankStatus::Ended => BankResult::Ended,
    }
}

/// The limits on the search among transfers of unknown outcome.
#[derive(Clone, Copy)]
struct Effort {
    /// The maximum number of transfers of unknown outcome between two reads.
    unknown: usize,
    /// The maximum number of sets of transfers that lead to a read.
    sets: usize,
    /// The maximum number of steps to find these sets.
    steps: u32,
}

/// The efforts in the order in which they are tried. Usually few transfers of unknown outcome take
/// effect at a time, but many do after an outage. The last effort has no limits.
const EFFORTS: [Effort; 5] = [
    Effort::new(1, usize::MAX, u32::MAX),
    Effort::new(3, 16, 1 << 14),
    Effort::new(6, 64, 1 << 18),
    Effort::new(usize::MAX, 64, 1 << 18),
    Effort::new(usize::MAX, usize::MAX, u32::MAX),
];

/// The positions of the first and the last entry in [`EFFORTS`].
const LEAST_EFFORT: usize = 0;
const FULL_EFFORT: usize = EFFORTS.len() - 1;

impl Effort {
    const fn new(unknown: usize, sets: usize, steps: u32) -> Self {
        Effort {
            unknown,
            sets,
            steps,
        }
    }
}

/// The number of consecutive events that share an effort.
const REGION: u32 = 256;

/// The number of steps without progress after which the effort is raised. *Progress* means that
/// some order gets to a later event than all others.
const IDLE_MAX: u32 = 1 << 17;

/// The number of steps without progress after which `Strategy::Likely` widens its window.
const LIKELY_IDLE_MAX: u32 = 1 << 12;

/// The additional steps that `Strategy::Likely` gets inside its window, for each event of the
/// widest window. It tries every open transfer there, so it needs more.
const STEPS_PER_WINDOW_EVENT: u32 = 64;

/// The initial size of the window of `Strategy::Likely`. The window grows fourfold while the search
/// is stuck at the same event.
const FIRST_WINDOW: u32 = 32;

/// The reason why one run of the search stopped.
enum BankStatus {
    /// An order has placed every completed operation.
    Explained,
    /// All moves were tried in vain. `Strategy::Likely` never ends like this, but stalls instead.
    Refuted,
    /// The search is stuck, and can neither raise its effort nor widen its window.
    Stalled,
    /// The search reached a limit.
    Ended,
}

/// The invocations and completions in order, with the transfers grouped into classes of equal ones.
struct BankEvents<'a> {
    operations: &'a [TimedOp],
    events: Vec<BankEvent>,
    /// The distinct transfers, one for each class.
    classes: Vec<Transfer>,
    /// By operation, its position in `classes`; [`NO_CLASS`] for a read.
    class_of: Vec<usize>,
    /// By class, the invocations of the transfers of unknown outcome.
    unknown: Vec<Vec<u64>>,
}

/// The class of a read.
const NO_CLASS: usize = usize::MAX;

/// The invocation of an operation, or its completion if `ends` is true.
#[derive(Clone, Copy)]
struct BankEvent {
    /// The event's index in the history. In contrast, `BankState::at` is a position in
    /// `BankEvents::events`.
    at: u64,
    operation: u32,
    ends: bool,
}

impl<'a> BankEvents<'a> {
    fn new(operations: &'a [TimedOp]) -> Self {
        let mut bank = BankEvents {
            operations,
            events: Vec::with_capacity(2 * operations.len()),
            classes: Vec::new(),
            class_of: Vec::with_capacity(operations.len()),
            unknown: Vec::new(),
        };

        let mut class_numbers: FxHashMap<Transfer, usize> = FxHashMap::default();
        for (number, operation) in (0..).zip(operations) {
            let class = match operation.kind {
                BankKind::Read(_) => NO_CLASS,
                BankKind::Transfer(transfer) => {
                    *class_numbers.entry(transfer).or_insert_with(|| {
                        bank.classes.push(transfer);
                        bank.unknown.push(Vec::new());
                        bank.classes.len() - 1
                    })
                }
            };
            bank.class_of.push(class);

            // Only operations that completed have events, because the others are never due.
            let event = |at, ends| BankEvent {
                at,
                operation: number,
                ends,
            };
            match operation.completed {
                Some(completed) => {
                    let ends = [event(operation.invoked, false), event(completed, true)];
                    bank.events.extend(ends);
                }
                None if class != NO_CLASS => bank.unknown[class].push(operation.invoked),
                None => {}
            }
        }

        bank.events.sort_unstable_by_key(|event| event.at);
        bank
    }

    /// Returns the class of a transfer; `None` for a read.
    fn transfer_class(&self, operation: u32) -> Option<usize> {
        Some(self.class_of[operation as usize]).filter(|&class| class != NO_CLASS)
    }

    /// Returns the balances that a read returned; `None` for a transfer.
    fn balances_read(&self, operation: u32) -> Option<&[Money]> {
        match &self.operations[operation as usize].kind {
            BankKind::Read(found) => Some(found),
            BankKind::Transfer(_) => None,
        }
    }
}

/// The state of the search after a partial order. The state determines the balances.
#[derive(Clone, PartialEq, Eq, Hash)]
struct BankState {
    /// The next event that is not accounted for.
    at: u32,
    /// The operations that are open at that event, and are not placed yet.
    waiting: Vec<u32>,
    /// The transfers of unknown outcome that are placed, as a count for each class. The counts are
    /// stored in `BankSearch::used_sets`.
    used: UsedSet,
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

/// The lists of moves that a frame generates, in the order in which it tries them.
#[derive(Clone, Copy)]
enum NextChoices {
    /// Moves without transfers of unknown outcome.
    Known,
    /// Moves with at least one transfer of unknown outcome.
    Unknown,
    /// The extra moves that avoid overdrafts: transfers that no read asks for yet.
    Extra,
    Nothing,
}

/// The result of asking a frame for more choices.
enum Listing {
    /// The frame has its next list, which may be empty.
    Listed,
    /// The frame has no more lists.
    Exhausted,
    /// The search reached a limit.
    Ended,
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
struct BankSearch<'a> {
    bank: &'a BankEvents<'a>,
    /// The balances before the first transfer.
    initial: &'a [Money],
    strategy: Strategy,
    /// For each region of `REGION` events, a position in [`EFFORTS`].
    efforts: Vec<usize>,
    /// The number of steps since an order last got further than all others.
    steps_without_progress: u32,
    /// True if a limit of the effort left moves out.
    has_skipped: bool,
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
    /// The window of events in which `Strategy::Likely` tries all open transfers.
    window: Range<u32>,
}

impl<'a> BankSearch<'a> {
    fn new(
        bank: &'a BankEvents<'a>,
        initial: &'a [Money],
        effort: usize,
        strategy: Strategy,
    ) -> Self {
        let mut search = BankSearch {
            bank,
            efforts: vec![effort; bank.events.len() / REGION as usize + 1],
            steps_without_progress: 0,
            has_skipped: false,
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
            window: 0..0,
        };
        search.begin();
        search
    }

    fn begin(&mut self) {
        self.enter(BankState::START, self.initial.to_vec());
    }

    /// Searches depth first until the answer is known, or a limit is reached.
    fn run(&mut self, may_run: &mut MayRun<'_>) -> BankStatus {
        let mut steps = 0_u32;
        loop {
            steps = steps.wrapping_add(1);
            // Check the budget only at every 16th step.
            if steps.is_multiple_of(16) && !may_run(self.bytes()) {
                return BankStatus::Ended;
            }

            self.steps_without_progress += 1;
            if let Strategy::Likely(widest) = self.strategy
                && self.needs_wider_window(widest)
            {
                let was_widened = self.widen_window(widest);
                if !was_widened {
                    return BankStatus::Stalled;
                }
            }
            if self.needs_more_effort() {
                let was_raised = self.raise_effort();
                if !was_raised {
                    return BankStatus::Stalled;
                }
            }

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

    /// Returns true if the search probably needs more effort to get further: it has made no
    /// progress for long, or has backtracked by more than a region.
    fn needs_more_effort(&self) -> bool {
        let has_full_effort = self.efforts.iter().all(|&it| it == FULL_EFFORT);
        let furthest = self.furthest.at;
        let here = self.frames.last().map(|frame| frame.state.at);
        let is_far_behind = here.is_none_or(|here| here + REGION < furthest);
        // More effort only helps if a limit left moves out.
        self.has_skipped
            && !has_full_effort
            && (self.steps_without_progress > IDLE_MAX || is_far_behind)
    }

    /// Raises the effort around the furthest event. Returns false if only the full effort is left.
    fn raise_effort(&mut self) -> bool {
        let region = self.furthest.at / REGION;
        let first = region.saturating_sub(1);
        let efforts = &mut self.efforts[first as usize..=region as usize];
        // The full effort is for a fresh search, which `search_with` starts.
        if efforts.iter().any(|&it| it + 1 >= FULL_EFFORT) {
            return false;
        }
        efforts.iter_mut().for_each(|effort| *effort += 1);
        self.rewind_to(first * REGION);
        true
    }

    /// Returns true if `Strategy::Likely` has run out of moves, or has made no progress for too
    /// long.
    fn needs_wider_window(&self, widest: u32) -> bool {
        let is_in_window = self.window.contains(&self.furthest.at);
        let extra = if is_in_window {
            STEPS_PER_WINDOW_EVENT * widest
        } else {
            0
        };
        self.frames.is_empty() || self.steps_without_progress > LIKELY_IDLE_MAX + extra
    }

    /// Tries all open transfers in a wider window before the furthest event. Returns false if the
    /// window cannot grow, or would have more than `widest` events.
    fn widen_window(&mut self, widest: u32) -> bool {
        let at = self.furthest.at;
        let is_same_event = self.window.end == at + 1;
        if is_same_event && self.window.start == 0 {
            return false;
        }

        let events = if is_same_event {
            4 * self.window.len() as u32
        } else {
            FIRST_WINDOW
        };
        self.window = at.saturating_sub(events)..at + 1;
        self.rewind_to(self.window.start);
        events <= widest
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

    /// Gives the top frame its next list of choices.
    fn list_choices(&mut self, may_run: &mut MayRun<'_>) -> Listing {
        // Pop the frame for the moment, so that the calls below can borrow both it and `self`.
        let bytes = self.bytes();
        let Some(mut frame) = self.frames.pop() else {
            return Listing::Exhausted;
        };

        let listing = match frame.next {
            NextChoices::Known => {
                frame.next = NextChoices::Unknown;
                self.list_moves(&mut frame, Outcomes::Known, bytes, may_run)
            }
            NextChoices::Unknown => {
                frame.next = match self.strategy {
                    Strategy::Overdrafts => NextChoices::Nothing,
                    Strategy::Likely(_) | Strategy::All => NextChoices::Extra,
                };
                self.list_moves(&mut frame, Outcomes::Any, bytes, may_run)
            }
            NextChoices::Extra => {
                frame.next = NextChoices::Nothing;
                frame.choices = self.single_moves(&frame);
                self.add_cancelling_moves(&mut frame, &mut |more| may_run(bytes + more));
                Listing::Listed
            }
            NextChoices::Nothing => Listing::Exhausted,
        };

        self.frames.push(frame);
        listing
    }

    /// Lists the moves that lead to a waiting read, or that place the transfer which is due.
    /// `bytes` is the size of the search so far, for `may_run`.
    fn list_moves(
        &mut self,
        frame: &mut BankFrame,
        outcomes: Outcomes,
        bytes: usize,
        may_run: &mut MayRun<'_>,
    ) -> Listing {
        let due = self.bank.events[frame.state.at as usize].operation;
        let due_class = self.bank.transfer_class(due);
        // If the due operation is a transfer, list only the reads that come before it, and so leave
        // its class out of the available transfers. That loses no order. If the next read includes
        // the transfer, the move below places the transfer by itself, and the read can follow in a
        // later move.
        let available = Available::new(
            self.bank,
            &frame.state,
            &self.used_sets,
            due_class,
            outcomes,
        );
        let effort = match outcomes {
            // The effort limits only the sets with unknown outcomes.
            Outcomes::Known => None,
            Outcomes::Any if !available.has_unknown() => return Listing::Listed,
            Outcomes::Any => Some(EFFORTS[self.efforts[(frame.state.at / REGION) as usize]]),
        };
        let Some(mut moves) = self.moves_to_reads(frame, &available, effort, bytes, may_run) else {
            return Listing::Ended;
        };

        // The last move is tried first: the read that needs the fewest transfers, and among equals
        // the read that ends now.
        moves.sort_by_key(|choice| Reverse((choice.transfers.len(), choice.read != Some(due))));
        // As a last resort, place only the transfer that ends now.
        if let (Some(class), Outcomes::Known) = (due_class, outcomes) {
            moves.insert(0, BankMove::new(vec![class], None));
        }
        if self.strategy != Strategy::Overdrafts {
            self.retain_covered(&mut moves, &frame.balances);
        }

        frame.choices = moves;
        self.frames_heap -= frame.heap;
        frame.heap = frame.heap_bytes();
        self.frames_heap += frame.heap;
        Listing::Listed
    }

    /// Returns the sets of transfers that lead to each waiting read; `None` if a limit was reached.
    fn moves_to_reads(
        &mut self,
        frame: &BankFrame,
        available: &Available,
        effort: Option<Effort>,
        mut bytes: usize,
        may_run: &mut MayRun<'_>,
    ) -> Option<Vec<BankMove>> {
        let is_read = |read: &u32| self.bank.balances_read(*read).is_some();
        let mut reads: Vec<u32> = frame
            .state
            .waiting
            .iter()
            .copied()
            .filter(is_read)
            .collect();
        if effort.is_some_and(|effort| effort.steps < u32::MAX) && reads.len() > 1 {
            // An effort with a limit on steps tries only one read. The read that completes first is
            // the likeliest to be next.
            let completes = |read: &u32| self.bank.operations[*read as usize].completed;
            reads = Vec::from_iter(reads.into_iter().min_by_key(completes));
            self.has_skipped = true;
        }

        let mut moves = Vec::new();
        for read in reads {
            let Some(returned) = self.bank.balances_read(read) else {
                continue;
            };
            let mut subsets = SubsetSearch::new(self.bank, available, effort);
            subsets.find(difference(returned, &frame.balances), &mut |more| {
                may_run(bytes + more)
            });
            if subsets.is_ended {
                return None;
            }

            self.has_skipped |= subsets.has_skipped;
            // A step of the subset search is much cheaper than a step of this search, so it counts
            // for 1/64.
            self.steps_without_progress += subsets.steps >> 6;
            bytes += subsets.bytes();
            let sets = subsets.found.into_iter();
            moves.extend(sets.map(|transfers| BankMove::new(transfers, Some(read))));
        }
        Some(moves)
    }

    /// Keeps the moves whose transfers are all *covered*, which means that they overdraw no
    /// account. Notes the transfers that lacked money in `unfunded`.
    ///
    /// `order_covered` may give up, and so drop a possible move. That cannot cause a false
    /// refutation: `Strategy::All` also tries each transfer as a move of its own.
    fn retain_covered(&mut self, moves: &mut Vec<BankMove>, balances: &[Money]) {
        let classes = &self.bank.classes;
        moves.retain_mut(|choice| {
            // The 0 starts the count of steps that `order_covered` limits.
            if order_covered(classes, balances, &mut choice.transfers, &mut 0) {
                return true;
            }
            for &class in &choice.transfers {
                if !classes[class].is_covered(balances) && !self.unfunded.contains(&class) {
                    self.unfunded.push(class);
                }
            }
            false
        });
    }

    /// Returns the moves of a single transfer that no read asks for: transfers that pay for the one
    /// which ends now, transfers that lack money later, and any others that the strategy tries.
    fn single_moves(&self, frame: &BankFrame) -> Vec<BankMove> {
        let classes = &self.bank.classes;
        let due = self.bank.events[frame.state.at as usize].operation;
        let due_transfer = self.bank.transfer_class(due).map(|class| classes[class]);
        let unpaid = due_transfer.filter(|it| !it.is_covered(&frame.balances));
        let is_in_window = self.window.contains(&frame.state.at);

        let available = Available::new(
            self.bank,
            &frame.state,
            &self.used_sets,
            None,
            Outcomes::Any,
        );
        let mut supplies = available.classes;
        supplies.retain(|&Supply { class, open, .. }| {
            let pays = unpaid.is_some_and(|unpaid| unpaid.from == classes[class].to);
            // `open` counts the waiting transfers of this class that will succeed.
            let is_tried = self.strategy == Strategy::All || (is_in_window && open > 0);
            let may_help = pays || is_tried || self.unfunded.contains(&class);
            may_help && classes[class].is_covered(&frame.balances)
        });

        // The last choice is tried first: a transfer that is known to have taken effect.
        supplies.sort_by_key(|supply| supply.open > 0);
        supplies
            .iter()
            .map(|supply| BankMove::new(vec![supply.class], None))
            .collect()
    }

    /// Adds the moves that place a transfer together with others that cancel it out, so that the
    /// balances stay as the reads found them. This helps a transfer that lacks money later, but may
    /// have it now.
    fn add_cancelling_moves(&self, frame: &mut BankFrame, may_run: &mut MayRun<'_>) {
        let classes = &self.bank.classes;
        for &operation in &frame.state.waiting {
            let class = self.bank.class_of[operation as usize];
            if !self.unfunded.contains(&class) {
                continue;
            }

            let others = Available::new(
                self.bank,
                &frame.state,
                &self.used_sets,
                Some(class),
                Outcomes::Known,
            );
            let mut wanted = vec![0; frame.balances.len()];
            classes[class].apply(&mut wanted, -1);
            let mut subsets = SubsetSearch::new(self.bank, &others, None);
            subsets.find(wanted, may_run);

            for mut transfers in subsets.found {
                transfers.push(class);
                if order_covered(classes, &frame.balances, &mut transfers, &mut 0) {
                    frame.choices.push(BankMove::new(transfers, None));
                }
            }
        }
    }

    /// Returns the operation at which the furthest order is stuck, after a refutation.
    fn stuck_at(&self, may_run: &mut MayRun<'_>) -> StuckAt {
        let op = self.bank.events[self.furthest.at as usize].operation;
        let missing = match self.strategy {
            Strategy::Overdrafts => self.find_missing(op, may_run),
            Strategy::Likely(_) | Strategy::All => None,
        };
        StuckAt {
            op: op as usize,
            missing,
        }
    }

    /// Finds the last transfer that had completed when a read began, and without which the read
    /// would be right.
    fn find_missing(&self, read: u32, may_run: &mut MayRun<'_>) -> Option<usize> {
        let found = self.bank.balances_read(read)?;
        let began = self.bank.operations[read as usize].invoked;
        let is_earlier_transfer = |operation: &usize| {
            let completed = self.bank.operations[*operation].completed;
            self.bank.class_of[*operation] != NO_CLASS && completed.is_some_and(|at| at < began)
        };

        let available = Available::new(
            self.bank,
            &self.furthest,
            &self.used_sets,
            None,
            Outcomes::Known,
        );
        let bytes = self.bytes();
        let mut earlier = (0..read as usize).rev().filter(is_earlier_transfer);
        earlier.find(|&transfer| {
            // Undo this transfer, and see whether the open transfers then explain the read.
            let mut wanted = difference(found, &self.furthest_balances);
            self.bank.classes[self.bank.class_of[transfer]].apply(&mut wanted, 1);
            let mut subsets = SubsetSearch::new(self.bank, &available, None);
            subsets.find(wanted, &mut |more| may_run(bytes + more));
            !subsets.found.is_empty()
        })
    }
}

/// Reorders `transfers` so that no account is overdrawn. Returns false if it finds no such order
/// within `STEPS_MAX` steps. Tries each transfer as the first, and recurses on the rest.
fn order_covered(
    classes: &[Transfer],
    balances: &[Money],
    transfers: &mut [usize],
    steps: &mut u32,
) -> bool {
    const STEPS_MAX: u32 = 1000;
    for index in 0..transfers.len() {
        let transfer = classes[transfers[index]];
        *steps += 1;
        if transfer.is_covered(balances) && *steps < STEPS_MAX {
            let mut left = balances.to_vec();
            transfer.apply(&mut left, 1);
            transfers.swap(0, index);
            if order_covered(classes, &left, &mut transfers[1..], steps) {
                return true;
            }
            transfers.swap(0, index);
        }
    }
    transfers.is_empty()
}
