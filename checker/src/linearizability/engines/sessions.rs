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
//! Three rules avoid most backtracking:
//!
//! 1. A read that is possible now is placed now. It changes nothing, so it is in no call's way.
//! 2. No move may *strand* a call: overwrite a value that the call needs, if nothing can write that
//!    value again before the call ends.
//! 3. Once the search has placed a group of calls on which no other call depends, it never tries
//!    alternatives to that group.
//!
//! ```text
//! session A: write 1, read -> 2     all in one tick
//! session B: write 2, read -> 2
//! ```
//!
//! If the search begins with `write 2`, it places B's read at once. Rule 2 then forbids `write 1`,
//! which would strand A's read. So it goes back, and begins with `write 1`. No call needs nil or 1,
//! so rule 3 makes that write final. The other three calls follow.
//!
//! This file has the backtracking.
//!
//! | module | content |
//! |---|---|
//! | `candidates` | the next move to try, with rule 2 |
//! | `placement` | placing a call, and taking it back |
//! | `blocks` | rule 3 |
//! | `restarts` | the escape from a bad start |
//! | `demand` | the unplaced calls that need or write each state |
//! | `joint`, `deadlock` | the extra rules of a *joint* search, which finds one order for several keys |

mod blocks;
mod candidates;
mod deadlock;
mod demand;
mod joint;
mod placement;
mod restarts;

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use self::demand::Demand;
pub(crate) use self::joint::JointCalls;
use self::placement::{Placement, Progress};
use self::restarts::Restarts;
use super::search::SearchStatus;
use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::linearizability::limiter::Limiter;
use crate::sort::sort_by_u64;
use crate::specification::Effect;

/// The marker for the absence of a call.
pub(crate) const NONE: u32 = u32::MAX;

/// The index of the first key, which is the only one unless this is a joint search.
const FIRST_KEY: usize = 0;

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
    /// The key of each call, and the order found for each key by itself. Empty if there is only one
    /// key.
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
    restarts: Restarts,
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
    /// unless every call behaves like that of a register. A look-up moves the index's cursors past
    /// the placed calls, which is why queries take `&mut self`.
    demand: Option<Demand>,
}

/// A configuration whose moves are being tried.
struct Frame {
    /// The number of placed calls.
    depth: u32,
    /// The number of candidates that `next_move` has gone through.
    tried: u32,
    /// The sorting of the ready calls for which `tried` is valid.
    shuffle: u32,
    /// True if at least one move from here was possible.
    has_moved: bool,
    /// True if no unplaced call needed this configuration's state when it was reached. A group of
    /// rule 3 may begin here.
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
            now: Progress::default(),
            is_placed: vec![false; calls.len()],
            ready: Vec::new(),
            placements: Vec::new(),
            fingerprint: 0,
            frames: Vec::new(),
            failed: FxHashSet::default(),
            failed_bytes: 0,
            unknown_lists: FxHashMap::default(),
            deepest: DeadEnd::default(),
            restarts: Restarts::default(),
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

    /// Tries one more move from the top frame, or backtracks if it has none left.
    fn try_next_move(&mut self) {
        self.restart_if_stuck();
        let Some(frame) = self.frames.last_mut() else {
            self.status = SearchStatus::Refuted;
            return;
        };
        // The candidates were shuffled since this frame counted them, so count from the start.
        if frame.shuffle != self.restarts.shuffle {
            (frame.shuffle, frame.tried) = (self.restarts.shuffle, 0);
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

        // A move without a frame is undone by the next `try_next_move`.
        if self.is_joint() && self.is_deadlocked_after(call) {
            return;
        }
        self.enter_configuration();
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

        let is_state_spent = self.is_at_block_boundary();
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
            shuffle: self.restarts.shuffle,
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

    fn is_joint(&self) -> bool {
        self.keys.len() > 1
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
}
