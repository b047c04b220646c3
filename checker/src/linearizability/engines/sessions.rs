//! Searches for a linearization of a history whose clock is so coarse that many events share a
//! time.
//!
//! A *session* is the calls of one process. If two of them fall into the same tick of the clock,
//! the times no longer show which came first. The other engines go only by times, so they cannot
//! keep such calls in order. This file adapts the search of Wing and Gong to do so.
//!
//! The search is depth first, and *places* one call after another in its order. A call is *ready*
//! if its predecessor in its session, and all calls that ended before it began, are placed. So each
//! session has at most one ready call. A *move* places one call that is not a read. The placed
//! calls and the resulting state of the object are a *configuration*.
//!
//! # Three rules that avoid most backtracking
//!
//! 1. A read that is possible now is placed now. It changes nothing, so it is in no call's way.
//! 2. No move may *strand* a call: overwrite a value that the call needs, if nothing can write that
//!    value again before the call ends.
//! 3. A state is *spent* if no unplaced call needs it. Suppose that a sequence of moves began in a
//!    spent state, and every state that it has passed through or ended in is spent by now. Its
//!    calls are a finished *block*: no other call depends on what they wrote or overwrote. Take any
//!    valid order that continues differently from the start of the block. That order stays valid if
//!    the block's calls are pulled forward to there. So alternatives to a block are never tried.
//!
//! ```text
//! session A: write 1, read -> 2     all in one tick
//! session B: write 2, read -> 2
//! ```
//!
//! If the search begins with `write 2`, it places B's read at once. Rule 2 then forbids `write 1`,
//! which would strand A's read. So it goes back, and begins with `write 1`. No call needs nil or 1,
//! so that write is a block. The other three calls follow.
//!
//! # Restarts
//!
//! If every value is written once, these rules leave nothing to guess. Either all reads of a write
//! can follow it, and they make a block. Or one of them waits for another write, which rule 2
//! forbids, so the search goes back at once.
//!
//! If values repeat, a tick has many orders, and a bad start can take very long to fail. So a
//! search that makes no progress *restarts*: it goes back a little, and shuffles the ready calls
//! (Gomes, Selman and Kautz, "Boosting Combinatorial Search Through Randomization", 1998). A
//! restart loses no order, because each remaining frame of the stack tries all its moves again. The
//! search still ends, because it remembers the failed configurations, and waits longer before each
//! restart.
//!
//! # The code
//!
//! `run` repeats `try_next_move`, which works on the top `Frame` of the backtracking stack:
//!
//! 1. `restart_if_stuck` may drop some frames first.
//! 2. `undo` takes back the calls that were placed after the frame.
//! 3. `next_move` picks the frame's next call that rule 2 allows. If none is left, `abandon_frame`
//!    backtracks.
//! 4. `place` appends the call, and updates the ready calls.
//! 5. `enter_configuration` applies rules 1 and 3, and pushes a new frame.
//!
//! A call with unknown outcome need not be placed at all. Such calls never count as ready, and
//! `next_move` tries them last.
//!
//! A *joint* search finds one order for the calls on several keys, which the sessions tie together.
//! The module `joint` has its extra rules.

mod demand;
mod joint;

use std::hash::BuildHasher;
use std::sync::Arc;

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use self::demand::Demand;
pub(crate) use self::joint::JointCalls;
use super::search::SearchStatus;
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;
use crate::specification::Effect;

/// The marker for the absence of a call.
pub(crate) const NONE: u32 = u32::MAX;

/// The index of the first key, which is the only one unless this is a joint search.
const FIRST_KEY: usize = 0;

/// The number of moves without progress before the first restart. Each further restart waits for
/// this many more.
const MOVES_UNTIL_RESTART: u64 = 64;

/// The numbers of calls by which successive restarts go back, in rotation.
const CALLS_BACK: [usize; 4] = [16, 32, 64, 256];

/// The input of a search. Everywhere else, a `u32` that stands for a call is an index into these
/// lists.
pub(crate) struct SessionCalls {
    /// The calls, in order of invocation.
    pub(crate) calls: Vec<Call>,
    /// Each call's predecessor: the latest earlier call of its session that completed, or `NONE`.
    pub(crate) previous: Vec<u32>,
}

/// A resumable search for an order that respects both real time and the sessions.
pub(crate) struct SessionSearch {
    keys: Vec<Key>,
    /// The memory of all `Key::demand`.
    demand_bytes: usize,
    /// The calls on all keys.
    all: Arc<SessionCalls>,
    /// The key of each call, and its *guide*: an order that was already found for that key by
    /// itself. Empty if there is only one key.
    joint: JointCalls,
    /// For each call, the next call of its session that completes, or `NONE`.
    successors: Vec<u32>,
    /// The rank of each call. Among ready calls, the lowest rank is tried first. The caller
    /// supplies the ranks, as its best guess of the order.
    ranks: Vec<u32>,
    /// The completed calls, sorted by completion.
    by_completion: Vec<u32>,
    /// The calls with unknown outcome that can change the state, in order of invocation. Each comes
    /// with the latest earlier one that is equal to it, or `NONE`.
    unknown: Vec<(u32, u32)>,

    // The current configuration.
    now: Progress,
    is_placed: Vec<bool>,
    /// The ready calls, sorted by rank. Calls of unknown outcome are not listed.
    ready: Vec<u32>,
    /// The order so far.
    placements: Vec<Placement>,
    /// A hash of the states of all keys. It is exact for one key. For several, a collision of its
    /// 64 bits would make the search skip a configuration that it has not tried, and perhaps miss
    /// an order.
    fingerprint: u64,
    /// The backtracking stack.
    frames: Vec<Frame>,

    /// The configurations that lead to no order.
    failed: FxHashSet<Configuration>,
    /// The memory of the lists of ready calls in `failed`.
    failed_bytes: usize,
    /// Interns the lists of placed calls with unknown outcome. Maps the id of a list and one more
    /// call to the id of the longer list.
    unknown_lists: FxHashMap<(UnknownListId, u32), UnknownListId>,
    /// The longest dead end so far. Progress is measured against it, and a refutation reports it.
    pub(crate) deepest: DeadEnd,
    /// The number of restarts since the order last grew well beyond `deepest`. While this is 0, the
    /// ready calls are not shuffled.
    restarts: u32,
    moves_since_restart: u64,
    /// Identifies the current sorting of the ready calls, and seeds its noise. Unlike `restarts`,
    /// this never goes back.
    shuffle: u32,
    status: SearchStatus,
    /// True if a call had several possible results, as it may if a user supplied a nondeterministic
    /// specification. This search cannot branch on those, so it stops.
    pub(crate) is_given_up: bool,
}

/// Stands for a list of placed calls with unknown outcome, so that a configuration needs only one
/// number for them. The empty list has 0.
type UnknownListId = u32;

/// The ready calls, the fingerprint of the states, and the placed calls with unknown outcome. The
/// ready calls determine which completed calls are placed.
type Configuration = (Box<[u32]>, u64, UnknownListId);

struct Key {
    object: Arc<Object>,
    state: StateId,
    /// An index of the unplaced calls that need or write each state, for rules 2 and 3. `None`
    /// unless every call behaves like that of a register.
    demand: Option<Demand>,
}

/// A placed call, with all that `undo` needs to take it back.
#[derive(Clone, Copy)]
struct Placement {
    call: u32,
    before: Progress,
    /// The state of the call's key before the call.
    state_before: StateId,
}

/// The part of the history that the order has dealt with.
#[derive(Clone, Copy)]
struct Progress {
    /// The number of calls that have *begun*: no unplaced call ended before their invocation. Calls
    /// are numbered in order of invocation, so `call < begun` tests this. `NONE` never passes.
    begun: u32,
    /// The number of leading calls of `by_completion` that are placed.
    ended: u32,
    /// The placed calls with unknown outcome.
    placed_unknown: UnknownListId,
}

/// A configuration whose moves are being tried.
struct Frame {
    /// The number of placed calls.
    depth: u32,
    /// The number of candidates that `next_move` has gone through.
    tried: u32,
    /// The shuffle for which `tried` is valid.
    shuffle: u32,
    /// True if at least one move from here was possible.
    has_moved: bool,
    /// True if this configuration's state was spent when it was reached, so a block may begin here.
    is_state_spent: bool,
}

/// The longest order that could not be extended.
#[derive(Default)]
pub(crate) struct DeadEnd {
    pub(crate) order: Vec<u32>,
    /// The call that blocked the order; `None` until the search has met a dead end.
    pub(crate) blamed: Option<u32>,
    /// The length of the prefix that `order` shares with the current order, and that need not be
    /// copied again.
    shared: usize,
}

impl SessionCalls {
    /// Returns whether every call in `order` follows its predecessor. A predecessor has completed,
    /// so it must be in the order.
    pub(crate) fn keeps_sessions(&self, order: &[u32]) -> bool {
        let mut is_placed = vec![false; self.calls.len()];
        order.iter().all(|&call| {
            is_placed[call as usize] = true;
            let previous = self.previous[call as usize];
            previous == NONE || is_placed[previous as usize]
        })
    }
}

impl SessionSearch {
    pub(crate) fn new(object: &Arc<Object>, all: &Arc<SessionCalls>, ranks: Vec<u32>) -> Self {
        let objects = std::slice::from_ref(object);
        SessionSearch::of_keys(objects, all, ranks, JointCalls::default())
    }

    /// Creates a search for one order of the calls on all these objects.
    pub(crate) fn of_keys(
        objects: &[Arc<Object>],
        all: &Arc<SessionCalls>,
        ranks: Vec<u32>,
        joint: JointCalls,
    ) -> Self {
        let calls = &all.calls;
        let mut calls_of_keys = vec![Vec::new(); objects.len()];
        let mut successors = vec![NONE; calls.len()];
        let mut by_completion = Vec::with_capacity(calls.len());
        let (mut unknown, mut last_of_class) = (Vec::new(), FxHashMap::default());
        for (number, call) in (0..).zip(calls) {
            let key = joint.key_of(number);
            calls_of_keys[key].push(number);
            if !call.is_unknown() {
                by_completion.push(number);
                // Without a predecessor, the index is `NONE`, which is out of range.
                let previous = all.previous[number as usize];
                if let Some(successor) = successors.get_mut(previous as usize) {
                    *successor = number;
                }
            } else if !objects[key].effect(call.class).is_read_only() {
                // Calls have the same class if they have the same arguments and response.
                let previous_equal = last_of_class.insert((key, call.class), number);
                unknown.push((number, previous_equal.unwrap_or(NONE)));
            }
        }
        sort_by_u64(&mut by_completion, |&call| {
            calls[call as usize].completed.into()
        });

        let to_key = |(object, own): (&Arc<Object>, Vec<u32>)| Key {
            object: Arc::clone(object),
            state: object.initial,
            demand: Demand::of(object, own.iter().map(|it| (*it, calls[*it as usize]))),
        };
        let keys = Vec::from_iter(objects.iter().zip(calls_of_keys).map(to_key));
        let demands = keys.iter().flat_map(|key| &key.demand);
        let mut search = SessionSearch {
            demand_bytes: demands.map(Demand::bytes).sum(),
            keys,
            all: Arc::clone(all),
            joint,
            successors,
            ranks,
            by_completion,
            unknown,
            now: Progress {
                begun: 0,
                ended: 0,
                placed_unknown: 0,
            },
            is_placed: vec![false; calls.len()],
            ready: Vec::new(),
            placements: Vec::new(),
            fingerprint: 0,
            frames: Vec::new(),
            failed: FxHashSet::default(),
            failed_bytes: 0,
            unknown_lists: FxHashMap::default(),
            deepest: DeadEnd::default(),
            restarts: 0,
            moves_since_restart: 0,
            shuffle: 0,
            status: SearchStatus::Paused,
            is_given_up: false,
        };
        search.advance_time();
        search.enter_configuration();
        search
    }

    /// Makes at most `moves` more moves, while `limiter` allows it.
    pub(crate) fn run(&mut self, moves: u64, limiter: &mut Limiter<'_>) -> SearchStatus {
        for _ in 0..moves {
            let is_over = self.status != SearchStatus::Paused || self.is_given_up;
            if is_over || !limiter.allows(|| self.bytes()) {
                break;
            }
            self.try_next_move();
        }
        self.status
    }

    pub(crate) fn order(&self) -> Vec<u32> {
        self.placements.iter().map(|it| it.call).collect()
    }

    /// Returns whether the search knows which states later calls need.
    pub(crate) fn looks_ahead(&self) -> bool {
        self.keys.iter().all(|key| key.demand.is_some())
    }

    /// Returns the length of the longest order so far.
    pub(crate) fn longest_order_len(&self) -> usize {
        self.placements.len().max(self.deepest.order.len())
    }

    /// Returns the size in bytes, without the calls.
    pub(crate) fn bytes(&self) -> usize {
        // `successors`, `ranks` and `by_completion` each have up to one number for each call.
        let numbers = 3 * self.successors.len() + self.deepest.order.capacity();
        numbers * size_of::<u32>()
            + self.joint.bytes()
            + self.placements.capacity() * size_of::<Placement>()
            + self.frames.capacity() * size_of::<Frame>()
            + self.demand_bytes
            + self.failed.capacity() * size_of::<Configuration>()
            + self.failed_bytes
            + self.unknown_lists.capacity() * size_of::<((UnknownListId, u32), UnknownListId)>()
    }

    /// Counts a move, and restarts if too many have brought no progress. Stops shuffling once the
    /// order is well past the dead end.
    fn restart_if_stuck(&mut self) {
        let dead_end_len = self.deepest.order.len();
        self.moves_since_restart += 1;
        if self.placements.len() > dead_end_len {
            self.moves_since_restart = 0;
            // Once the order is further past the dead end than the shortest restart goes back, the
            // shuffle has done its work. The caller's ranks are then the best guess again.
            let is_well_past = self.placements.len() > dead_end_len + CALLS_BACK[0];
            if self.restarts > 0 && is_well_past {
                self.reshuffle(0);
            }
        } else if self.moves_since_restart > MOVES_UNTIL_RESTART * u64::from(self.restarts + 1) {
            // Drop the frames within `back` calls of the dead end. Always keep the first, because
            // an empty stack means that there is no order.
            let back = CALLS_BACK[self.restarts as usize % CALLS_BACK.len()];
            let is_far_enough = |it: &Frame| it.depth as usize + back <= dead_end_len;
            let kept = self.frames.partition_point(is_far_enough);
            self.frames.truncate(kept.max(1));
            self.reshuffle(self.restarts + 1);
        }
    }

    /// Sets the number of restarts, and sorts the ready calls by their new ranks. With 0, these are
    /// the caller's ranks.
    fn reshuffle(&mut self, restarts: u32) {
        (self.restarts, self.moves_since_restart) = (restarts, 0);
        self.shuffle += 1;
        for call in std::mem::take(&mut self.ready) {
            self.add_ready(call);
        }
    }

    /// Returns the sort key of a call. After a restart, noise shuffles the ranks. A rank is usually
    /// a position among the events, so the noise is at most the number of events that the call
    /// spans.
    fn rank(&self, call: u32) -> (u64, u32) {
        let Call {
            invoked, completed, ..
        } = self.call(call);
        let mut rank = u64::from(self.ranks[call as usize]);
        if self.restarts > 0 {
            let noise = FxBuildHasher.hash_one((self.shuffle, call));
            rank += noise % u64::from(completed - invoked + 1);
        }
        (rank, call)
    }

    /// Tries one more move from the top frame, or backtracks if it has none left.
    fn try_next_move(&mut self) {
        self.restart_if_stuck();
        let Some(frame) = self.frames.last_mut() else {
            self.status = SearchStatus::Refuted;
            return;
        };
        // The candidates were shuffled since this frame counted them, so count from the start.
        if frame.shuffle != self.shuffle {
            (frame.shuffle, frame.tried) = (self.shuffle, 0);
        }

        let depth = frame.depth;
        while self.placements.len() > depth as usize {
            self.undo();
        }

        let Some((call, state)) = self.next_move() else {
            return self.abandon_frame();
        };
        // `choices` lists the states that `state` stands for, and is empty for a single one.
        let has_several_results = !self.key(call).object.steps.choices(state).is_empty();
        self.is_given_up |= has_several_results;
        self.place(call, state);
        // With several keys, the calls that need the new value may wait, through other keys, for a
        // call that overwrites it. Such a move gets no frame, so the next `try_next_move` undoes
        // it.
        if self.keys.len() == 1 || !self.is_deadlocked_after(call) {
            self.enter_configuration();
        }
    }

    /// Places all possible reads (rule 1). Then pushes a frame for the resulting configuration,
    /// unless the order is complete, or the configuration has failed before.
    fn enter_configuration(&mut self) {
        while let Some(read) = self.find_possible_read() {
            self.place(read, self.key(read).state);
        }
        if self.now.ended as usize == self.by_completion.len() {
            self.status = SearchStatus::Explained;
            return;
        }

        // Blocks are only used for a single key, because the blocks of several keys overlap.
        let is_state_spent =
            self.keys.len() == 1 && self.is_spent(FIRST_KEY, self.keys[FIRST_KEY].state);
        if is_state_spent {
            self.drop_alternatives_of_block();
        }
        // An order longer than every dead end cannot have failed before, so skip the look-up.
        let is_new_ground = self.placements.len() > self.deepest.order.len();
        if !is_new_ground && self.failed.contains(&self.configuration()) {
            return;
        }
        self.frames.push(Frame {
            depth: self.placements.len() as u32,
            tried: 0,
            shuffle: self.shuffle,
            has_moved: false,
            is_state_spent,
        });
    }

    fn find_possible_read(&self) -> Option<u32> {
        self.ready
            .iter()
            .copied()
            .find(|&call| self.effect(call).is_read_only() && self.step(call).is_some())
    }

    /// Rule 3: drops the frames since the last spent state, if the calls since then are a finished
    /// block.
    fn drop_alternatives_of_block(&mut self) {
        let Some(first) = self.frames.iter().rposition(|it| it.is_state_spent) else {
            return;
        };
        let block = self.frames[first].depth as usize..self.placements.len();
        if block
            .rev()
            .all(|index| self.is_spent(FIRST_KEY, self.placements[index].state_before))
        {
            self.frames.truncate(first);
        }
    }

    /// Returns whether no unplaced call needs a state. A failed cas may have a use for any state,
    /// so on a key that has one, no state is ever spent.
    fn is_spent(&mut self, key: usize, state: StateId) -> bool {
        let demand = self.keys[key].demand.as_mut();
        demand.is_some_and(|it| it.is_spent(state, &self.is_placed))
    }

    /// Returns the last frame's next untried call that can follow, with the state after it.
    ///
    /// The frame's `tried` counts through three groups of candidates:
    ///
    /// 1. The promising ready calls. With one key, these are the calls that are not premature. With
    ///    several, they are the calls that come next in their key's guide.
    /// 2. The other ready calls, in a second pass over the same list.
    /// 3. The calls of unknown outcome.
    fn next_move(&mut self) -> Option<(u32, StateId)> {
        loop {
            let (tried, ready_count) = (self.frames.last()?.tried as usize, self.ready.len());
            let is_first_pass = tried < ready_count;
            let is_among_ready = tried < 2 * ready_count;
            let call = if is_among_ready && self.keys.len() > 1 {
                self.guided_move(self.ready[tried % ready_count], is_first_pass)
            } else if is_among_ready {
                let call = self.ready[tried % ready_count];
                let is_promising = !self.is_premature(call);
                (is_promising == is_first_pass).then_some(call)
            } else {
                let (call, previous_equal) = *self.unknown.get(tried - 2 * ready_count)?;
                // A call of unknown outcome is of use only if it changes the state. If any change
                // would strand a call (rule 2), the whole group can be skipped.
                let must_keep_state =
                    self.keys.len() == 1 && self.find_stranded(FIRST_KEY, NONE).is_some();
                // The list is in order of invocation. If this call has not begun, no later one has.
                let has_begun = call < self.now.begun;
                if !has_begun || must_keep_state {
                    return None;
                }
                self.is_worth_using(call, previous_equal).then_some(call)
            };

            let found = call.and_then(|call| Some((call, self.state_after(call)?)));
            let frame = self.frames.last_mut()?;
            frame.tried += 1;
            if found.is_some() {
                frame.has_moved = true;
                return found;
            }
        }
    }

    /// Returns whether it is probably too soon for a write: a call that may need its value still
    /// waits behind another call of its own session. That other call may need or write a different
    /// value, and the write would then be in its way. In the module's example, `write 2` is
    /// premature.
    fn is_premature(&mut self, call: u32) -> bool {
        let Key { object, demand, .. } = &mut self.keys[FIRST_KEY];
        let effect_of = |call: u32| object.effect(self.all.calls[call as usize].class);
        // `leaves()` is the state that a call writes, and `needs()` the state that it must find.
        let (Some(state), Some(demand)) = (effect_of(call).leaves(), demand) else {
            return false;
        };

        let completed = self.all.calls[call as usize].completed;
        let needers = demand.needers_of(state, &self.is_placed);
        let mut overlapping =
            needers.take_while(|it| self.all.calls[*it as usize].invoked <= completed);
        // A predecessor that needs the same value can follow `call` at once, so it holds nothing
        // up.
        overlapping.any(|needer| {
            let previous = self.all.previous[needer as usize];
            previous != NONE
                && previous != call
                && !self.is_placed[previous as usize]
                && effect_of(previous).needs() != Some(state)
        })
    }

    /// Returns the state after a call, if the call is a move that may be made now. Returns `None`
    /// if it is a read, is impossible, is useless, or would strand another call.
    fn state_after(&mut self, call: u32) -> Option<StateId> {
        if self.effect(call).is_read_only() {
            return None;
        }

        let state = self.step(call)?;
        // A call of unknown outcome that changes nothing is never worth placing.
        if state == self.key(call).state {
            return (!self.call(call).is_unknown()).then_some(state);
        }
        let stranded = self.find_stranded(self.joint.key_of(call), call);
        stranded.is_none().then_some(state)
    }

    /// Returns whether a call with unknown outcome is free, is the first of its equals, and may be
    /// of use to another call.
    fn is_worth_using(&mut self, call: u32, previous_equal: u32) -> bool {
        // Equal calls are interchangeable, so use them in order.
        let is_equal_one_free = previous_equal != NONE && self.is_free(previous_equal);
        if !self.is_free(call) || is_equal_one_free {
            return false;
        }

        // This call has no deadline. Its only use is to give another call on its key a state that
        // it needs, so put it off until such a call is ready.
        let key = self.joint.key_of(call);
        let is_wanted = self.ready.iter().any(|it| self.joint.key_of(*it) == key);
        let written = self.effect(call).leaves();
        is_wanted && !written.is_some_and(|state| self.is_spent(key, state))
    }

    /// Returns whether a call that has begun is *free*: it is not placed, and does not wait for its
    /// predecessor.
    fn is_free(&self, call: u32) -> bool {
        let previous = self.all.previous[call as usize];
        !self.is_placed[call as usize] && (previous == NONE || self.is_placed[previous as usize])
    }

    /// Finds a call that would be stranded if the current state of this key changed. `replacing` is
    /// the call that would change it, which cannot strand itself, or `NONE`.
    fn find_stranded(&mut self, key: usize, replacing: u32) -> Option<u32> {
        let Key { state, demand, .. } = &mut self.keys[key];
        demand
            .as_mut()?
            .find_stranded(*state, replacing, &self.is_placed)
    }

    /// Abandons the last frame, and records the order if it is the longest dead end so far.
    fn abandon_frame(&mut self) {
        // A configuration without any move is quicker to examine again than to remember.
        if self.frames.pop().is_some_and(|it| it.has_moved) {
            self.failed_bytes += size_of_val(&*self.ready);
            self.failed.insert(self.configuration());
        }
        let has_earlier_dead_end = self.deepest.blamed.is_some();
        if has_earlier_dead_end && self.placements.len() <= self.deepest.order.len() {
            return;
        }

        // Blame a stranded call, or else the ready call that completes first. With several keys,
        // only the first is examined, because the joint check reports no blame.
        let blamed = self.find_stranded(FIRST_KEY, NONE).or_else(|| {
            let ready = self.ready.iter().copied();
            ready.min_by_key(|call| self.call(*call).completed)
        });
        let DeadEnd { order, shared, .. } = &mut self.deepest;
        order.truncate(*shared);
        order.extend(self.placements[*shared..].iter().map(|it| it.call));
        *shared = order.len();
        self.deepest.blamed = blamed;
    }

    fn configuration(&self) -> Configuration {
        let mut ready: Box<[u32]> = self.ready.as_slice().into();
        ready.sort_unstable();
        (ready, self.fingerprint, self.now.placed_unknown)
    }

    fn call(&self, call: u32) -> Call {
        self.all.calls[call as usize]
    }

    fn key(&self, call: u32) -> &Key {
        &self.keys[self.joint.key_of(call)]
    }

    fn effect(&self, call: u32) -> Effect<StateId> {
        self.key(call).object.effect(self.call(call).class)
    }

    /// Returns the state of a call's key after the call, if the call is possible now.
    fn step(&self, call: u32) -> Option<StateId> {
        let key = self.key(call);
        key.object.step(self.call(call).class, key.state)
    }

    /// Sets the state of a call's key, and updates the fingerprint.
    fn set_state(&mut self, call: u32, state: StateId) {
        let key = self.joint.key_of(call);
        let before = std::mem::replace(&mut self.keys[key].state, state);
        self.fingerprint ^= scramble(key, before) ^ scramble(key, state);
    }

    /// Appends a call to the order. `state` is the state of its key after it.
    fn place(&mut self, call: u32, state: StateId) {
        self.placements.push(Placement {
            call,
            before: self.now,
            state_before: self.key(call).state,
        });
        self.is_placed[call as usize] = true;
        self.set_state(call, state);
        // No call waits for a call of unknown outcome, so the ready calls stay the same.
        if self.call(call).is_unknown() {
            let unused_id = self.unknown_lists.len() as UnknownListId + 1;
            let longer_list = self.unknown_lists.entry((self.now.placed_unknown, call));
            self.now.placed_unknown = *longer_list.or_insert(unused_id);
            return;
        }

        self.ready.retain(|it| *it != call);
        // The session's next call becomes ready, if it has begun.
        let successor = self.successors[call as usize];
        if successor < self.now.begun {
            self.add_ready(successor);
        }
        self.advance_time();
    }

    /// Updates `now.ended` and `now.begun`. Every call that was invoked by the earliest completion
    /// of an unplaced call has begun, and becomes ready unless it waits for its predecessor.
    fn advance_time(&mut self) {
        let mut deadline = NEVER;
        while let Some(&first) = self.by_completion.get(self.now.ended as usize) {
            if !self.is_placed[first as usize] {
                deadline = self.call(first).completed;
                break;
            }
            self.now.ended += 1;
        }

        while let Some(&call) = self.all.calls.get(self.now.begun as usize)
            && call.invoked <= deadline
        {
            if !call.is_unknown() && self.is_free(self.now.begun) {
                self.add_ready(self.now.begun);
            }
            self.now.begun += 1;
        }
    }

    fn add_ready(&mut self, call: u32) {
        let rank = self.rank(call);
        let index = self.ready.partition_point(|it| self.rank(*it) < rank);
        self.ready.insert(index, call);
    }

    /// Takes the last call out of the order.
    fn undo(&mut self) {
        let Some(placement) = self.placements.pop() else {
            return;
        };
        let Placement { call, before, .. } = placement;
        self.now = before;
        self.set_state(call, placement.state_before);
        self.is_placed[call as usize] = false;
        self.deepest.shared = self.deepest.shared.min(self.placements.len());

        let undone = self.call(call);
        let key = &mut self.keys[self.joint.key_of(call)];
        // The index's look-ups have moved past the call since it was placed.
        if let Some(demand) = &mut key.demand {
            demand.restore(&key.object, undone);
        }
        if !undone.is_unknown() {
            let successor = self.successors[call as usize];
            // Remove the calls that became ready because of this one.
            self.ready
                .retain(|it| *it < before.begun && *it != successor);
            self.add_ready(call);
        }
    }
}

/// Hashes a key's state with the finaliser of SplitMix64 (Steele, Lea and Flood, "Fast Splittable
/// Pseudorandom Number Generators", 2014). The finaliser is a bijection, so two states of a single
/// key never share a fingerprint.
fn scramble(key: usize, state: StateId) -> u64 {
    let mut bits = (key as u64) << 32 | u64::from(state);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
