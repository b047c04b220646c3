//! Searches for an order of calls in which each also follows its predecessor in its session.
//!
//! With a coarse clock, the times do not show that one call of a session came before the next. Such
//! pairs make the order of the calls a general partial order, while the other engines need one of
//! intervals. This is the search of Wing and Gong for it: a call is *ready* if its predecessor, and all
//! calls that ended before it began, are in the order. So each session has one ready call at most, however
//! many share a tick.
//!
//! - A read that is possible now is placed now.
//! - A register does not leave a state that a call still needs, unless another call can bring it back in
//!   time.
//! - If nothing needs the values of some writes any more, they and their reads are a finished *block*.
//!   Any order could begin with it, so its alternatives are never tried.
//!
//! If every value is written once, these rules leave nothing to guess: a write whose reads must wait for
//! another write is given up at once, and every other one makes a block. If values repeat, a tick has many
//! orders, but a bad start can take very long to fail. So a search that does not get on goes back a little, and
//! tries the calls in another sequence (Gomes, Selman and Kautz, "Boosting Combinatorial Search Through
//! Randomization", 1998). It remembers what has failed, and waits longer each time, so it misses no order.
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

/// In place of a call.
pub(crate) const NONE: u32 = u32::MAX;

/// The moves before the first new try at a place. Each further one gets this many more.
const MOVES_OF_TRY: u64 = 64;

/// The tries go back by this many calls, in turn.
const STEPS_BACK: [usize; 4] = [16, 32, 64, 256];

/// Calls in the order of their invocations, each with the one before it in its session.
pub(crate) struct SessionCalls {
    pub(crate) calls: Vec<Call>,
    pub(crate) previous: Vec<u32>,
}

pub(crate) struct SessionSearch {
    keys: Vec<Key>,
    demand_bytes: usize,
    all: Arc<SessionCalls>,
    /// It is empty if there is only one key.
    joint: JointCalls,
    next: Vec<u32>,
    /// Of several ready calls, that with the lowest rank is tried first.
    ranks: Vec<u32>,
    by_completion: Vec<u32>,
    /// The calls with unknown outcome that can change something, each with the last equal one before it.
    unknown: Vec<(u32, u32)>,

    now: Position,
    is_placed: Vec<bool>,
    /// By their ranks, and without those of unknown outcome.
    ready: Vec<u32>,
    /// The order so far.
    steps: Vec<Step>,
    /// Stands for the states of all keys.
    fingerprint: u64,
    choices: Vec<Choice>,

    /// The configurations that lead to no order. The ready calls say which are placed.
    failed: FxHashSet<Configuration>,
    failed_bytes: usize,
    /// Numbers the sequences of calls with unknown outcome, by the one without their last call.
    used_ids: FxHashMap<(UsedId, u32), UsedId>,
    pub(crate) deepest: DeadEnd,
    /// The tries since the order last grew beyond `deepest`, and the moves of the current one.
    tries: u32,
    moves_of_try: u64,
    /// Counts the changes of the sequence in which calls are tried.
    sequence: u32,
    status: SearchStatus,
    /// Set if a step had several results, which this search cannot follow.
    pub(crate) is_given_up: bool,
}

type UsedId = u32;

/// The ready calls, the fingerprint of the states, and the placed calls with unknown outcome.
type Configuration = (Box<[u32]>, u64, UsedId);

struct Key {
    object: Arc<Object>,
    state: StateId,
    /// `None` unless every call is one of a register.
    demand: Option<Demand>,
}

/// A placed call, with the position and the state of its key before it.
#[derive(Clone, Copy)]
struct Step {
    call: u32,
    before: Position,
    state: StateId,
}

#[derive(Clone, Copy)]
struct Position {
    /// The calls before this one have begun.
    begun: u32,
    /// So many of `by_completion` are placed, and the next one is not.
    ended: u32,
    used: UsedId,
}

/// A configuration whose moves are being tried.
struct Choice {
    depth: u32,
    /// Counts through the ready calls, again for the [early](SessionSearch::is_early) ones, and then
    /// through the unknown ones.
    tried: u32,
    /// The `sequence` for which `tried` counts.
    sequence: u32,
    has_moved: bool,
    /// Whether no call that is left needs its state.
    is_state_spent: bool,
}

/// The longest order that could not go on.
#[derive(Default)]
pub(crate) struct DeadEnd {
    pub(crate) order: Vec<u32>,
    /// The call that stood in its way.
    pub(crate) blamed: Option<u32>,
    /// So much of `order` is still the beginning of the current one, and need not be copied again.
    shared: usize,
}

impl SessionCalls {
    /// Whether `order` has no call before its predecessor. That one has ended, so it is in the order.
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

    /// A search for one order of the calls on all these objects.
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

    /// Tries at most so many more moves, while `limiter` allows it.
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

    /// Whether it knows which states later calls need.
    pub(crate) fn looks_ahead(&self) -> bool {
        self.keys.iter().all(|key| key.demand.is_some())
    }

    /// The length of the longest order so far.
    pub(crate) fn reach(&self) -> usize {
        self.steps.len().max(self.deepest.order.len())
    }

    /// The size in bytes, without the calls.
    pub(crate) fn bytes(&self) -> usize {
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

    /// Begins a new try if this one has had its moves, or ends the tries if it has got further.
    fn pace_tries(&mut self) {
        let reached = self.deepest.order.len();
        self.moves_of_try += 1;
        if self.steps.len() > reached {
            self.moves_of_try = 0;
            if self.tries > 0 && self.steps.len() > reached + STEPS_BACK[0] {
                self.change_sequence(0);
            }
        } else if self.moves_of_try > MOVES_OF_TRY * u64::from(self.tries + 1) {
            let back = STEPS_BACK[self.tries as usize % STEPS_BACK.len()];
            let earlier = |it: &Choice| it.depth as usize + back <= reached;
            let kept = self.choices.partition_point(earlier);
            self.choices.truncate(kept.max(1));
            self.change_sequence(self.tries + 1);
        }
    }

    fn change_sequence(&mut self, tries: u32) {
        (self.tries, self.moves_of_try) = (tries, 0);
        self.sequence += 1;
        for call in std::mem::take(&mut self.ready) {
            self.add_ready(call);
        }
    }

    /// In a further try, each call may come anywhere within its own time.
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
        if self.keys.len() == 1 || !self.is_deadlocked_after(call) {
            self.enter();
        }
    }

    /// Places the reads that are possible, and makes a choice of the configuration after them.
    fn enter(&mut self) {
        while let Some(read) = self.find_possible_read() {
            self.place(read, self.key(read).state);
        }
        if self.now.ended as usize == self.by_completion.len() {
            self.status = SearchStatus::Explained;
            return;
        }

        // The blocks of several keys overlap.
        let is_state_spent = self.keys.len() == 1 && self.is_spent(0, self.keys[0].state);
        if is_state_spent {
            self.drop_alternatives_of_block();
        }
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

    /// If the calls since the last spent state are a finished block, no order needs to begin otherwise.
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

    /// Whether no call that is left can tell this state from any other that it does not name.
    fn is_spent(&mut self, key: usize, state: StateId) -> bool {
        let demand = self.keys[key].demand.as_mut();
        demand.is_some_and(|it| it.is_spent(state, &self.is_placed))
    }

    /// The next untried call of the last choice that can follow, with the state after it.
    fn next_move(&mut self) -> Option<(u32, StateId)> {
        loop {
            let (tried, count) = (self.choices.last()?.tried as usize, self.ready.len());
            let call = if tried < 2 * count && self.keys.len() > 1 {
                self.guided_move(self.ready[tried % count], tried < count)
            } else if tried < 2 * count {
                let call = self.ready[tried % count];
                (self.is_early(call) == (tried >= count)).then_some(call)
            } else {
                let (call, twin) = *self.unknown.get(tried - 2 * count)?;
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

    /// Whether a call that may need the value of this one still waits behind another write.
    fn is_early(&mut self, call: u32) -> bool {
        let Key { object, demand, .. } = &mut self.keys[0];
        let effect_of = |call: u32| object.effect(self.all.calls[call as usize].class);
        let (Some(state), Some(demand)) = (effect_of(call).leaves(), demand) else {
            return false;
        };

        let completed = self.all.calls[call as usize].completed;
        let needers = demand.needers_of(state, &self.is_placed);
        let mut close = needers.take_while(|it| self.all.calls[*it as usize].invoked <= completed);
        close.any(|needer| {
            let previous = self.all.previous[needer as usize];
            previous != NONE
                && previous != call
                && !self.is_placed[previous as usize]
                && effect_of(previous).needs() != Some(state)
        })
    }

    /// `None` if the call is impossible now, or a mistake.
    fn state_after(&mut self, call: u32) -> Option<StateId> {
        if self.effect(call).is_read_only() {
            return None;
        }

        let state = self.step(call)?;
        if state == self.key(call).state {
            return (!self.call(call).is_unknown()).then_some(state);
        }
        let stranded = self.find_stranded(self.joint.key_of(call), call);
        stranded.is_none().then_some(state)
    }

    /// Whether a call with unknown outcome is free, the first such one of its class, and can be seen next.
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

    /// Whether a call that has begun is not placed, and does not wait for its predecessor.
    fn is_free(&self, call: u32) -> bool {
        let previous = self.all.previous[call as usize];
        !self.is_placed[call as usize] && (previous == NONE || self.is_placed[previous as usize])
    }

    /// A call that could never be placed if `leaving` replaced the current state of this key.
    fn find_stranded(&mut self, key: usize, leaving: u32) -> Option<u32> {
        let Key { state, demand, .. } = &mut self.keys[key];
        demand
            .as_mut()?
            .find_stranded(*state, leaving, &self.is_placed)
    }

    fn give_up_choice(&mut self) {
        // Without a move, it is quicker to look again.
        if self.choices.pop().is_some_and(|it| it.has_moved) {
            self.failed_bytes += size_of_val(&*self.ready);
            self.failed.insert(self.configuration());
        }
        if self.steps.len() <= self.deepest.order.len() && self.deepest.blamed.is_some() {
            return;
        }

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

    /// The state of its key after a call, if it is possible now.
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
        if self.call(call).is_unknown() {
            let new = self.used_ids.len() as UsedId + 1;
            self.now.used = *self.used_ids.entry((self.now.used, call)).or_insert(new);
            return;
        }

        self.ready.retain(|it| *it != call);
        let next = self.next[call as usize];
        if next < self.now.begun {
            self.add_ready(next);
        }
        self.advance_time();
    }

    /// Lets all calls begin that need not wait for one that is left.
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
            self.ready.retain(|it| *it < before.begun && *it != next);
            self.add_ready(call);
        }
    }
}

/// The finalizer of SplitMix64 (Steele, Lea and Flood, "Fast Splittable Pseudorandom Number Generators",
/// 2014). It is a bijection, so two states of a single key never share a fingerprint.
fn scramble(key: usize, state: StateId) -> u64 {
    let mut bits = (key as u64) << 32 | u64::from(state);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
