//! `SearchStats`: the state that the threads of one search share. It has two jobs.
//!
//! First, it counts what the search has done, for the report: its states, actions and goals, and
//! the bounds that it has hit.
//!
//! Second, it stops the search. While the stop flag is set, the model offers no actions, so the
//! engine runs out of states. The flag is set from outside at a limit on time or memory, and from
//! here if:
//!
//! - the search exceeds its limit on states (`spend_states`);
//! - the search cannot handle `--crashes any` or `--duplicates any`, and needs a number instead
//!   (`mark_needs_finite_bounds`);
//! - a *shortcut*, which skips states that differ only in some parts, turns out to be unsound,
//!   because a property reads those parts (`mark_revealing`).
//!
//! After the search, the flag is cleared, and the engine runs the model again to rebuild the path
//! to a violation. That needs the actions, but may meet the same cause again. So each cause sets
//! the flag only the first time.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU16, AtomicU32, AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use thread_local::ThreadLocal;

use crate::checking::events::{EventCounts, MostEvents};
use crate::definition::bounds::Limit;
use crate::reductions::unlimited::{NeedsFiniteBounds, TRIAL_DEPTH_MAX};
use crate::state::network::set_bits_descending;
use crate::state::read_tracking::Parts;
use tribunal_histories::named_enum;

named_enum! {
    /// The kinds of action.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum ActionKind {
        /// A message arrives.
        Deliver = "deliver",
        /// A message arrives, and a copy of it stays in flight.
        Duplicate = "duplicate",
        /// A message is lost.
        Lose = "lose",
        /// A timer expires.
        Expire = "expire",
        /// Writes to a node's disk complete.
        Persist = "persist",
        /// A node crashes and recovers.
        Crash = "crash",
        /// A client sends a request.
        Invoke = "invoke",
        /// A client retries.
        Retry = "retry",
        /// A response is lost.
        LoseAnswer = "lose-answer",
        /// An operator sends a request.
        Administer = "administer",
        /// A node learns that a *session*, its connection to a peer, is up or over.
        Tell = "tell",
        /// A session breaks.
        Break = "break",
        /// A clock advances.
        Tick = "tick",
        /// A node stops for good.
        Halt = "halt",
        /// A process acts in a model without a cluster, such as a TLA+ module.
        Step = "step",
        /// Nothing can happen any more, although something should.
        Stuck = "stuck",
        /// A node crashes and recovers with a damaged disk.
        Damage = "damage",
    }
}

/// The stop flag and the counters of a search.
#[derive(Debug, Default)]
pub(crate) struct SearchStats {
    per_thread: ThreadLocal<ThreadCounters>,
    is_stopped: AtomicBool,
    /// The reason why the search needs finite bounds in place of any number of crashes or
    /// duplicates.
    needs_finite_bounds: OnceLock<NeedsFiniteBounds>,
    /// The `Parts` of a state that a property has read although a shortcut affects them.
    revealing: AtomicU16,
    /// The highest numbers of events, such as crashes and writes, that happened together on one
    /// path.
    most_events: Mutex<MostEvents>,
    /// True if a default check only tries out any number of crashes or duplicates, in place of a
    /// finite bound. That may never end, so the search gives up at [`TRIAL_DEPTH_MAX`].
    pub(crate) is_trial: bool,
    /// A bit set of the limits that were *hit*: they have disabled an action.
    limits: AtomicU32,
    /// A bit set of the limits whose events have happened at least once, such as `Crashes` after
    /// the first crash. They need not be used up.
    spent: AtomicU32,
    /// The number of states that the search may still *judge*, which means to check their
    /// properties. `None` without a limit, and negative once it is exceeded.
    states_left: Option<AtomicI64>,
    /// The slow steps and large values so far, converted to states. They count towards the limit on
    /// states too. `None` if the search ignores these costs.
    surcharge: Option<AtomicU64>,
}

/// The flag in `limits` for the system's own bound ([`crate::ModelSystem::OWN_BOUND`]), such as on
/// election rounds.
const OWN_BOUND: u32 = 1 << 31;

/// The flag in `spent` that some state *owed* a step: the cluster had work left, such as a waiting
/// client. Only then has the search tested the property No Stuck State, which demands that such a
/// state has a step.
const OWED_STEP: u32 = 1 << 31;

/// Plain counters that a thread of a depth-first search keeps for itself, because they are faster
/// than atomic ones. It adds them to its `ThreadCounters` from time to time.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LocalCounts {
    pub(crate) judged: u64,
    pub(crate) actions: [u64; ActionKind::ALL.len()],
    pub(crate) goals: [u64; GOALS_MAX],
}

impl LocalCounts {
    /// Counts a judged state, with a bit set of the goals that it reaches.
    pub(crate) fn count_state(&mut self, goals: u16) {
        self.judged += 1;
        for (goal, count) in self.goals.iter_mut().enumerate() {
            *count += u64::from(goals >> goal & 1);
        }
    }
}

/// A snapshot of a search's counters and flags.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    pub(crate) actions: Vec<(ActionKind, u64)>,
    pub(crate) goals: Vec<u64>,
    pub(crate) limits: Vec<Limit>,
    pub(crate) spent: Vec<Limit>,
    pub(crate) has_hit_own_bound: bool,
    pub(crate) has_owed_step: bool,
    pub(crate) most_events: MostEvents,
}

/// One thread's part of the counts. They are atomic so that the progress report can read them, and
/// on cache lines of their own so that the threads do not slow each other down.
#[derive(Debug, Default)]
#[repr(align(128))]
struct ThreadCounters {
    judged: AtomicU64,
    actions: [AtomicU64; ActionKind::ALL.len()],
    goals: [AtomicU64; GOALS_MAX],
}

/// The maximum number of goals. A set of goals is stored in a `u16`.
pub(crate) const GOALS_MAX: usize = 16;

impl SearchStats {
    pub(crate) fn with_states_max(states_max: Option<u64>, has_surcharge: bool) -> Self {
        SearchStats {
            surcharge: has_surcharge.then(AtomicU64::default),
            states_left: states_max.map(|most| i64::try_from(most).unwrap_or(i64::MAX).into()),
            ..SearchStats::default()
        }
    }

    /// Counts one state against the limit, and ends the search at the first state beyond it.
    pub(crate) fn spend_state(&self) {
        self.spend_states(1);
    }

    pub(crate) fn spend_states(&self, count: u64) {
        let count = count.cast_signed();
        // Stop only in the call that crosses the limit: the old value is then at least 0, and less
        // than `count`.
        if let Some(left) = &self.states_left
            && (0..count).contains(&left.fetch_sub(count, Ordering::Relaxed))
        {
            self.set_stopped(true);
        }
    }

    /// Counts a step that takes as long as this many states.
    pub(crate) fn add_surcharge(&self, states: u64) {
        if let Some(surcharge) = &self.surcharge {
            surcharge.fetch_add(states, Ordering::Relaxed);
            self.spend_states(states);
        }
    }

    pub(crate) fn surcharge(&self) -> u64 {
        let surcharge = self.surcharge.as_ref();
        surcharge.map_or(0, |states| states.load(Ordering::Relaxed))
    }

    pub(crate) fn is_over_limit(&self) -> bool {
        let left = self.states_left.as_ref();
        left.is_some_and(|left| left.load(Ordering::Relaxed) < 0)
    }

    pub(crate) fn mark_own_bound(&self) {
        if !self.has_hit_own_bound() {
            self.limits.fetch_or(OWN_BOUND, Ordering::Relaxed);
        }
    }

    fn has_hit_own_bound(&self) -> bool {
        self.limits.load(Ordering::Relaxed) & OWN_BOUND != 0
    }

    /// Records why the search needs finite bounds, and ends it.
    pub(crate) fn mark_needs_finite_bounds(&self, why: NeedsFiniteBounds) {
        if self.needs_finite_bounds.set(why).is_ok() {
            self.set_stopped(true);
        }
    }

    #[inline]
    pub(crate) fn note_depth(&self, depth: usize) {
        if self.is_trial && depth > TRIAL_DEPTH_MAX {
            self.mark_needs_finite_bounds(NeedsFiniteBounds::PathsGrow);
        }
    }

    pub(crate) fn needs_finite_bounds(&self) -> Option<NeedsFiniteBounds> {
        self.needs_finite_bounds.get().copied()
    }

    /// Records that a property has read these parts, which a shortcut affects, and ends the search.
    pub(crate) fn mark_revealing(&self, read: Parts) {
        // Stop only the first time.
        if self.revealing.fetch_or(read.0, Ordering::Relaxed) == 0 {
            self.set_stopped(true);
        }
    }

    pub(crate) fn revealing(&self) -> Option<Parts> {
        let read = Parts(self.revealing.load(Ordering::Relaxed));
        (read != Parts::NONE).then_some(read)
    }

    pub(crate) fn note_events(&self, events: EventCounts) {
        self.most_events.lock().add(events);
    }

    pub(crate) fn most_events(&self) -> MostEvents {
        self.most_events.lock().clone()
    }

    pub(crate) fn mark_owed_step(&self) {
        self.spent.fetch_or(OWED_STEP, Ordering::Relaxed);
    }

    /// Returns whether any state so far could have been stuck.
    pub(crate) fn has_owed_step(&self) -> bool {
        self.spent.load(Ordering::Relaxed) & OWED_STEP != 0
    }

    /// Sets or clears the stop flag. While it is set, states have no actions, which ends the
    /// search.
    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        self.is_stopped.store(is_stopped, Ordering::Relaxed);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Like [`LocalCounts::count_state`].
    pub(crate) fn count_state(&self, goals: u16) {
        let thread = self.own_counters();
        thread.judged.fetch_add(1, Ordering::Relaxed);
        for goal in set_bits_descending(goals.into()) {
            thread.goals[usize::from(goal)].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn count_action(&self, kind: ActionKind) {
        self.own_counters().actions[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn add(&self, counts: &LocalCounts) {
        let thread = self.own_counters();
        thread.judged.fetch_add(counts.judged, Ordering::Relaxed);
        let actions = thread.actions.iter().zip(&counts.actions);
        for (all, more) in actions.chain(thread.goals.iter().zip(&counts.goals)) {
            all.fetch_add(*more, Ordering::Relaxed);
        }
    }

    /// Records that a limit has disabled an action.
    pub(crate) fn mark_hit(&self, limit: Limit) {
        set_flag(&self.limits, limit);
    }

    pub(crate) fn is_hit(&self, limit: Limit) -> bool {
        is_set(&self.limits, limit)
    }

    /// Records that an event of this kind has happened.
    pub(crate) fn mark_spent(&self, limit: Limit) {
        set_flag(&self.spent, limit);
    }

    /// Returns the counters for a checkpoint, with the bit sets `limits` and `spent`.
    pub(crate) fn save(&self) -> (LocalCounts, [u32; 2]) {
        let counts = LocalCounts {
            judged: self.judged_count(),
            actions: std::array::from_fn(|kind| self.sum(|thread| &thread.actions[kind])),
            goals: std::array::from_fn(|goal| self.sum(|thread| &thread.goals[goal])),
        };
        let limits = [&self.limits, &self.spent].map(|flags| flags.load(Ordering::Relaxed));
        (counts, limits)
    }

    pub(crate) fn resume(&self, (counts, [limits, spent]): &(LocalCounts, [u32; 2])) {
        for thread in self.per_thread.iter() {
            let counters = thread.actions.iter().chain(&thread.goals);
            counters.for_each(|counter| counter.store(0, Ordering::Relaxed));
            thread.judged.store(0, Ordering::Relaxed);
        }
        self.add(counts);
        self.limits.store(*limits, Ordering::Relaxed);
        self.spent.store(*spent, Ordering::Relaxed);
    }

    pub(crate) fn judged_count(&self) -> u64 {
        self.sum(|thread| &thread.judged)
    }

    pub(crate) fn action_count(&self) -> u64 {
        let kinds = 0..ActionKind::ALL.len();
        kinds
            .map(|kind| self.sum(|thread| &thread.actions[kind]))
            .sum()
    }

    pub(crate) fn coverage(&self) -> Coverage {
        let (counts, _) = self.save();
        Coverage {
            actions: ActionKind::ALL.into_iter().zip(counts.actions).collect(),
            goals: counts.goals.to_vec(),
            limits: all_set(&self.limits),
            spent: all_set(&self.spent),
            has_hit_own_bound: self.has_hit_own_bound(),
            has_owed_step: self.has_owed_step(),
            most_events: self.most_events(),
        }
    }

    fn sum(&self, counter: impl Fn(&ThreadCounters) -> &AtomicU64) -> u64 {
        let counters = self.per_thread.iter().map(counter);
        counters.map(|it| it.load(Ordering::Relaxed)).sum()
    }

    fn own_counters(&self) -> &ThreadCounters {
        self.per_thread.get_or_default()
    }
}

/// Sets a flag if it is missing. Writing to a shared cache line makes threads wait, so it reads
/// first.
fn set_flag(flags: &AtomicU32, limit: Limit) {
    if !is_set(flags, limit) {
        flags.fetch_or(1 << limit as u32, Ordering::Relaxed);
    }
}

fn is_set(flags: &AtomicU32, limit: Limit) -> bool {
    flags.load(Ordering::Relaxed) & (1 << limit as u32) != 0
}

fn all_set(flags: &AtomicU32) -> Vec<Limit> {
    let limits = Limit::ALL.into_iter();
    limits.filter(|limit| is_set(flags, *limit)).collect()
}

#[doc(hidden)] // former names
pub use self::ActionKind as Kind;
