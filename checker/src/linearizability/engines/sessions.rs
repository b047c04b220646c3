//! Searches for an order of calls in which each also follows its predecessor in its session.
//!
//! With a coarse clock, the times do not show that one call of a session came before the next. Such
//! pairs make the order of the calls a general partial order, while the other engines need an order
//! of intervals. This file adapts the search of Wing and Gong. A call is *ready* if its
//! predecessor, and all calls that ended before it began, are *placed* in the order. So each
//! session has at most one ready call, however many share a tick of the clock.
//!
//! - A read that is possible now is placed now.
//! - A register does not leave a state that a call still needs, unless another call can bring it back in
//!   time.
//! - If no remaining call needs the values of some writes, those writes and their reads are a
//!   finished *block*. No other call depends on the values that the block writes or replaces. So
//!   any order of the remaining calls stays valid if the block moves to its front, and the block's
//!   alternatives are never tried.
//!
//! If every value is written once, these rules leave nothing to guess: a write whose reads must
//! wait for another write is abandoned at once, and every other write makes a block. If values
//! repeat, a tick has many orders, and a bad start can take very long to fail. So a search that
//! makes no progress starts a new *try*: it goes back a little, and tries the calls in another
//! sequence (Gomes, Selman and Kautz, "Boosting Combinatorial Search Through Randomization", 1998).
//! The search remembers the failed configurations, and waits longer each time, so it misses no
//! order.
//!
//! The calls may be on several keys, which the sessions tie together; `joint` has the rules for that.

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

/// The number of moves without progress before the first new try. Each further try gets this many
/// more.
const MOVES_OF_TRY: u64 = 64;

/// The numbers of calls by which successive tries go back, in rotation.
const STEPS_BACK: [usize; 4] = [16, 32, 64, 256];

/// The calls in order of invocation, each with its predecessor in its session.
pub(crate) struct SessionCalls {
    pub(crate) calls: Vec<Call>,
    pub(crate) previous: Vec<u32>,
}

/// A resumable search for an order that respects both real time and the sessions.
pub(crate) struct SessionSearch {
    keys: Vec<Key>,
    demand_bytes: usize,
    all: Arc<SessionCalls>,
    /// The key of each call, and its *guide*: an order that was already found for that key by
    /// itself. Empty if there is only one key.
    joint: JointCalls,
    /// Each call's completed successor in its session, or `NONE`.
    next: Vec<u32>,
    /// The rank of each call. Among ready calls, the lowest rank is tried first. The caller
    /// supplies the ranks, as its best guess of the order.
    ranks: Vec<u32>,
    /// The completed calls, sorted by completion.
    by_completion: Vec<u32>,
    /// The calls with unknown outcome that can change the state, each with the previous equal call,
    /// or `NONE`.
    unknown: Vec<(u32, u32)>,

    now: Position,
    is_placed: Vec<bool>,
    /// The ready calls, sorted by rank. Calls of unknown outcome are not listed.
    ready: Vec<u32>,
    /// The order so far.
    steps: Vec<Step>,
    /// A hash of the states of all keys. It is exact for one key. For several, a collision of its
    /// 64 bits would make the search skip a configuration that it has not tried.
    fingerprint: u64,
    choices: Vec<Choice>,

    /// The configurations that lead to no order. The ready calls say which are placed.
    failed: FxHashSet<Configuration>,
    failed_bytes: usize,
    /// Numbers the sequences of placed calls with unknown outcome, so that a configuration needs
    /// only one number for them. Maps the number of a sequence and one more call to the number of
    /// the longer sequence.
    used_ids: FxHashMap<(UsedId, u32), UsedId>,
    pub(crate) deepest: DeadEnd,
    /// The number of tries since the order last grew beyond `deepest`.
    tries: u32,
    /// The number of moves in the current try.
    moves_of_try: u64,
    /// The number of times that the sequence in which calls are tried has changed.
    sequence: u32,
    status: SearchStatus,
    /// True if a step had several results, which this search cannot follow.
    pub(crate) is_given_up: bool,
}

type UsedId = u32;

/// The ready calls, the fingerprint of the states, and the placed calls with unknown outcome.
type Configuration = (Box<[u32]>, u64, UsedId);

struct Key {
    object: Arc<Object>,
    state: StateId,
    /// The remaining calls that need or supply each state; `None` unless every call behaves like
    /// that of a register.
    demand: Option<Demand>,
}

/// A placed call, with the position and the state of its key before it.
#[derive(Clone, Copy)]
struct Step {
    call: u32,
    before: Position,
    state: StateId,
}

/// The search's progress through real time.
#[derive(Clone, Copy)]
struct Position {
    /// The number of calls that have begun.
    begun: u32,
    /// The number of leading calls of `by_completion` that are placed.
    ended: u32,
    used: UsedId,
}

/// A configuration whose moves are being tried.
struct Choice {
    depth: u32,
    /// The number of candidates tried. The count runs through the ready calls, then through them
    /// again for the [early](SessionSearch::is_early) ones, and then through the calls of unknown
    /// outcome.
    tried: u32,
    /// The value of the search's `sequence` for which `tried` is valid.
    sequence: u32,
    /// True if at least one move from here was possible.
    has_moved: bool,
    /// True if no remaining call needs this configuration's state.
    is_state_spent: bool,
}

/// The longest order that could not be extended.
#[derive(Default)]
pub(crate) struct DeadEnd {
    pub(crate) order: Vec<u32>,
    /// The call that blocked the order.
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
        let mut next = vec![NONE; calls.len()];
        let mut by_completion = Vec::with_capacity(calls.len());
        let (mut unknown, mut last_of_class) = (Vec::new(), FxHashMap::default());
        for (number, call) in (0..).zip(calls) {
            let key = joint.key_of(number);
            calls_of_keys[key].push(number);
            if !call.is_unknown() {
                by_completion.push(number);
                if let Some(next) = next.get_mut(all.previous[number as usize] as usize) {
                    *next = number;
                }
            } else if !objects[key].effect(call.class).is_read_only() {
                let twin = last_of_class.insert((key, call.class), number);
                unknown.push((number, twin.unwrap_or(NONE)));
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
            next,
            ranks,
            by_completion,
            unknown,
            now: Position {
                begun: 0,
                ended: 0,
                used: 0,
            },
            is_placed: vec![false; calls.len()],
            ready: Vec::new(),
            steps: Vec::new(),
            fingerprint: 0,
            choices: Vec::new(),
            failed: FxHashSet::default(),
            failed_bytes: 0,
            used_ids: FxHashMap::default(),
            deepest: DeadEnd::default(),
            tries: 0,
            moves_of_try: 0,
            sequence: 0,
            status: SearchStatus::Paused,
            is_given_up: false,
        };
        search.advance_time();
        search.enter();
        search
    }

    /// Makes at most `moves` more moves, while `limiter` allows it.
    pub(crate) fn run(&mut self, moves: u64, limiter: &mut Limiter<'_>) -> SearchStatus {
        for _ in 0..moves {
            let is_over = self.status != SearchStatus::Paused || self.is_given_up;
            if is_over || !limiter.allows(|| self.bytes()) {
                break;
            }
            self.try_next();
        }
        self.status
    }

    pub(crate) fn order(&self) -> Vec<u32> {
        self.steps.iter().map(|step| step.call).collect()
    }

    /// Returns whether the search knows which states later calls need.
    pub(crate) fn looks_ahead(&self) -> bool {
        self.keys.iter().all(|key| key.demand.is_some())
    }

    /// Returns the length of the longest order so far.
    pub(crate) fn reach(&self) -> usize {
        self.steps.len().max(self.deepest.order.len())
    }

    /// Returns the size in bytes, without the calls.
    pub(crate) fn bytes(&self) -> usize {
        // `next`, `ranks` and `by_completion` each have up to one number for each call.
        let numbers = 3 * self.next.len() + self.deepest.order.capacity();
        numbers * size_of::<u32>()
            + self.joint.bytes()
            + self.steps.capacity() * size_of::<Step>()
            + self.choices.capacity() * size_of::<Choice>()
            + self.demand_bytes
            + self.failed.capacity() * size_of::<Configuration>()
            + self.failed_bytes
            + self.used_ids.capacity() * size_of::<((UsedId, u32), UsedId)>()
    }

    /// Starts a new try if the current one has used up its moves. Returns to the original sequence
    /// once the order is well past the dead end.
    fn pace_tries(&mut self) {
        let reached = self.deepest.order.len();
        self.moves_of_try += 1;
        if self.steps.len() > reached {
            self.moves_of_try = 0;
            // The shuffle has got past the dead end. From here on, the caller's ranks are the best
            // guess again.
            if self.tries > 0 && self.steps.len() > reached + STEPS_BACK[0] {
                self.change_sequence(0);
            }
        } else if self.moves_of_try > MOVES_OF_TRY * u64::from(self.tries + 1) {
            // Drop the choices within `back` calls of the dead end, but always keep the first.
            let back = STEPS_BACK[self.tries as usize % STEPS_BACK.len()];
            let earlier = |it: &Choice| it.depth as usize + back <= reached;
            let kept = self.choices.partition_point(earlier);
            self.choices.truncate(kept.max(1));
            self.change_sequence(self.tries + 1);
        }
    }

    /// Starts the try numbered `tries`, and sorts the ready calls by their new ranks.
    fn change_sequence(&mut self, tries: u32) {
        (self.tries, self.moves_of_try) = (tries, 0);
        self.sequence += 1;
        for call in std::mem::take(&mut self.ready) {
            self.add_ready(call);
        }
    }

    /// Returns the sort key of a call. After the first try, noise of up to the call's duration
    /// shuffles the ranks.
    fn rank(&self, call: u32) -> (u64, u32) {
        let Call {
            invoked, completed, ..
        } = self.call(call);
        let mut rank = u64::from(self.ranks[call as usize]);
        if self.tries > 0 {
            let noise = FxBuildHasher.hash_one((self.sequence, call));
            rank += noise % u64::from(completed - invoked + 1);
        }
        (rank, call)
    }

    fn try_next(&mut self) {
        self.pace_tries();
        let Some(choice) = self.choices.last_mut() else {
            self.status = SearchStatus::Refuted;
            return;
        };
        // The sequence has changed since this choice was counted, so count from the start.
        if choice.sequence != self.sequence {
            (choice.sequence, choice.tried) = (self.sequence, 0);
        }

        let depth = choice.depth;
        while self.steps.len() > depth as usize {
            self.undo();
        }

        let Some((call, state)) = self.next_move() else {
            return self.give_up_choice();
        };
        self.is_given_up |= !self.key(call).object.steps.choices(state).is_empty();
        self.place(call, state);
        // With several keys, abandon a move that deadlocks. The next call of `try_next` undoes it.
        if self.keys.len() == 1 || !self.is_deadlocked_after(call) {
            self.enter();
        }
    }

    /// Places all possible reads, and records the resulting configuration as a new choice.
    fn enter(&mut self) {
        while let Some(read) = self.find_possible_read() {
            self.place(read, self.key(read).state);
        }
        if self.now.ended as usize == self.by_completion.len() {
            self.status = SearchStatus::Explained;
            return;
        }

        // Blocks are only used for a single key, because the blocks of several keys overlap.
        let is_state_spent = self.keys.len() == 1 && self.is_spent(0, self.keys[0].state);
        if is_state_spent {
            self.drop_alternatives_of_block();
        }
        // An order longer than every dead end cannot have failed before, so skip the look-up.
        let is_new_ground = self.steps.len() > self.deepest.order.len();
        if !is_new_ground && self.failed.contains(&self.configuration()) {
            return;
        }
        self.choices.push(Choice {
            depth: self.steps.len() as u32,
            tried: 0,
            sequence: self.sequence,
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

    /// Drops the choices since the last spent state, if the calls since then are a finished block.
    /// No order needs to begin differently.
    fn drop_alternatives_of_block(&mut self) {
        let Some(first) = self.choices.iter().rposition(|it| it.is_state_spent) else {
            return;
        };
        let block = self.choices[first].depth as usize..self.steps.len();
        if block
            .rev()
            .all(|step| self.is_spent(0, self.steps[step].state))
        {
            self.choices.truncate(first);
        }
    }

    /// Returns whether a state is *spent*: no remaining call can distinguish it from any other
    /// state that the call does not mention.
    fn is_spent(&mut self, key: usize, state: StateId) -> bool {
        let demand = self.keys[key].demand.as_mut();
        demand.is_some_and(|it| it.is_spent(state, &self.is_placed))
    }

    /// Returns the last choice's next untried call that can follow, with the state after it.
    fn next_move(&mut self) -> Option<(u32, StateId)> {
        loop {
            let (tried, count) = (self.choices.last()?.tried as usize, self.ready.len());
            // Make two passes over the ready calls, the promising ones first. Then try the calls of
            // unknown outcome.
            let call = if tried < 2 * count && self.keys.len() > 1 {
                self.guided_move(self.ready[tried % count], tried < count)
            } else if tried < 2 * count {
                let call = self.ready[tried % count];
                // The first pass takes the calls that are not early, and the second takes the early
                // ones.
                (self.is_early(call) == (tried >= count)).then_some(call)
            } else {
                let (call, twin) = *self.unknown.get(tried - 2 * count)?;
                // If a call needs the current state and nothing can restore it in time, the state
                // must not change. Every useful call of unknown outcome would change it.
                let is_lost = self.keys.len() == 1 && self.find_stranded(0, NONE).is_some();
                if call >= self.now.begun || is_lost {
                    return None;
                }
                self.is_worth_using(call, twin).then_some(call)
            };

            let found = call.and_then(|call| Some((call, self.state_after(call)?)));
            let choice = self.choices.last_mut()?;
            choice.tried += 1;
            if found.is_some() {
                choice.has_moved = true;
                return found;
            }
        }
    }

    /// Returns whether a call that may need this call's value still waits behind another write of
    /// its session.
    fn is_early(&mut self, call: u32) -> bool {
        let Key { object, demand, .. } = &mut self.keys[0];
        let effect_of = |call: u32| object.effect(self.all.calls[call as usize].class);
        let (Some(state), Some(demand)) = (effect_of(call).leaves(), demand) else {
            return false;
        };

        let completed = self.all.calls[call as usize].completed;
        let needers = demand.needers_of(state, &self.is_placed);
        let mut close = needers.take_while(|it| self.all.calls[*it as usize].invoked <= completed);
        // A predecessor that needs the same value can follow `call` at once, so it holds nothing
        // up.
        close.any(|needer| {
            let previous = self.all.previous[needer as usize];
            previous != NONE
                && previous != call
                && !self.is_placed[previous as usize]
                && effect_of(previous).needs() != Some(state)
        })
    }

    /// Returns the state after a call that changes something. Returns `None` if the call is
    /// impossible now, is useless, or would strand another call.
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

    /// Returns whether a call with unknown outcome is free, is the first free one of its class, and
    /// can be seen next.
    fn is_worth_using(&mut self, call: u32, twin: u32) -> bool {
        if !self.is_free(call) || twin != NONE && self.is_free(twin) {
            return false;
        }

        // No call waits for this one, so it can wait until another call on its key is ready.
        let key = self.joint.key_of(call);
        let is_wanted = self.ready.iter().any(|it| self.joint.key_of(*it) == key);
        let leaves = self.effect(call).leaves();
        is_wanted && !leaves.is_some_and(|state| self.is_spent(key, state))
    }

    /// Returns whether a call that has begun is *free*: it is not placed, and does not wait for its
    /// predecessor.
    fn is_free(&self, call: u32) -> bool {
        let previous = self.all.previous[call as usize];
        !self.is_placed[call as usize] && (previous == NONE || self.is_placed[previous as usize])
    }

    /// Finds a call that could never be placed if `leaving` replaced the current state of this key.
    fn find_stranded(&mut self, key: usize, leaving: u32) -> Option<u32> {
        let Key { state, demand, .. } = &mut self.keys[key];
        demand
            .as_mut()?
            .find_stranded(*state, leaving, &self.is_placed)
    }

    /// Abandons the last choice, and records the order if it is the longest dead end so far.
    fn give_up_choice(&mut self) {
        // A configuration without any move is quicker to examine again than to remember.
        if self.choices.pop().is_some_and(|it| it.has_moved) {
            self.failed_bytes += size_of_val(&*self.ready);
            self.failed.insert(self.configuration());
        }
        if self.steps.len() <= self.deepest.order.len() && self.deepest.blamed.is_some() {
            return;
        }

        // Blame a stranded call, or else the ready call that completes first. With several keys,
        // only the first is examined, because the joint check reports no blame.
        let blamed = self.find_stranded(0, NONE).or_else(|| {
            let ready = self.ready.iter().copied();
            ready.min_by_key(|call| self.call(*call).completed)
        });
        let DeadEnd { order, shared, .. } = &mut self.deepest;
        order.truncate(*shared);
        order.extend(self.steps[*shared..].iter().map(|step| step.call));
        *shared = order.len();
        self.deepest.blamed = blamed;
    }

    fn configuration(&self) -> Configuration {
        let mut ready: Box<[u32]> = self.ready.as_slice().into();
        ready.sort_unstable();
        (ready, self.fingerprint, self.now.used)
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

    fn set_state(&mut self, call: u32, state: StateId) {
        let key = self.joint.key_of(call);
        let before = std::mem::replace(&mut self.keys[key].state, state);
        self.fingerprint ^= scramble(key, before) ^ scramble(key, state);
    }

    fn place(&mut self, call: u32, state: StateId) {
        self.steps.push(Step {
            call,
            before: self.now,
            state: self.key(call).state,
        });
        self.is_placed[call as usize] = true;
        self.set_state(call, state);
        // A call of unknown outcome holds no other call back, so only `used` changes.
        if self.call(call).is_unknown() {
            let new = self.used_ids.len() as UsedId + 1;
            self.now.used = *self.used_ids.entry((self.now.used, call)).or_insert(new);
            return;
        }

        self.ready.retain(|it| *it != call);
        // The session's next call becomes ready, if it has begun.
        let next = self.next[call as usize];
        if next < self.now.begun {
            self.add_ready(next);
        }
        self.advance_time();
    }

    /// Begins every call that was invoked before the earliest unplaced completion.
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
        let place = self.ready.partition_point(|it| self.rank(*it) < rank);
        self.ready.insert(place, call);
    }

    fn undo(&mut self) {
        let Some(step) = self.steps.pop() else {
            return;
        };
        let Step { call, before, .. } = step;
        self.now = before;
        self.set_state(call, step.state);
        self.is_placed[call as usize] = false;
        self.deepest.shared = self.deepest.shared.min(self.steps.len());

        let undone = self.call(call);
        let key = &mut self.keys[self.joint.key_of(call)];
        if let Some(demand) = &mut key.demand {
            demand.restore(&key.object, undone);
        }
        if !undone.is_unknown() {
            let next = self.next[call as usize];
            // Remove the calls that became ready because of this one.
            self.ready.retain(|it| *it < before.begun && *it != next);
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
