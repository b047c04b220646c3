//! Counters that show what a search has done.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use thread_local::ThreadLocal;

use crate::bounds::Limit;
use crate::network::slots;
use tribunal_histories::named_enum;

named_enum! {
    /// The kinds of action.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Kind {
        /// A message arrives.
        Deliver = "deliver",
        /// A message arrives, and a copy of it stays in flight.
        Duplicate = "duplicate",
        /// A message is lost.
        Lose = "lose",
        /// A timer expires.
        Expire = "expire",
        /// Persists complete.
        Persist = "persist",
        /// A node crashes and recovers.
        Crash = "crash",
        /// A client sends a request.
        Invoke = "invoke",
        /// A client retries.
        Retry = "retry",
        /// An answer is lost.
        LoseAnswer = "lose-answer",
        /// An operator sends a request.
        Administer = "administer",
        /// A node learns that a session is up or over.
        Tell = "tell",
        /// A session breaks.
        Break = "break",
        /// A clock advances.
        Tick = "tick",
        /// A node stops for good.
        Halt = "halt",
        /// A process of a plain model acts.
        Step = "step",
        /// Nothing can happen any more, although something should.
        Stuck = "stuck",
        /// A node crashes and recovers with a damaged disk.
        Damage = "damage",
    }
}

/// The stop flag and the counters of a search. Each thread has its own counters, on separate
/// cache lines.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    slots: ThreadLocal<Slot>,
    is_stopped: AtomicBool,
    limits: AtomicU32,
    spent: AtomicU32,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) judged: u64,
    pub(crate) actions: [u64; Kind::ALL.len()],
    pub(crate) goals: [u64; GOALS_MAX],
}

impl Counts {
    /// Counts a judged state, with a bit set of the goals that it reaches.
    pub(crate) fn judged(&mut self, goals: u16) {
        self.judged += 1;
        for (goal, count) in self.goals.iter_mut().enumerate() {
            *count += u64::from(goals >> goal & 1);
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    pub(crate) actions: Vec<(Kind, u64)>,
    pub(crate) goals: Vec<u64>,
    pub(crate) limits: Vec<Limit>,
    pub(crate) spent: Vec<Limit>,
}

#[derive(Debug, Default)]
#[repr(align(128))]
struct Slot {
    judged: AtomicU64,
    actions: [AtomicU64; Kind::ALL.len()],
    goals: [AtomicU64; GOALS_MAX],
}

pub(crate) const GOALS_MAX: usize = 16;

impl Tally {
    /// Ends the search: states no longer have actions.
    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        self.is_stopped.store(is_stopped, Ordering::Relaxed);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Like [`Counts::judged`].
    pub(crate) fn judged(&self, goals: u16) {
        let slot = self.slot();
        slot.judged.fetch_add(1, Ordering::Relaxed);
        for goal in slots(goals.into()) {
            slot.goals[usize::from(goal)].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn action(&self, kind: Kind) {
        self.slot().actions[kind as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn add(&self, counts: &Counts) {
        let slot = self.slot();
        slot.judged.fetch_add(counts.judged, Ordering::Relaxed);
        let actions = slot.actions.iter().zip(&counts.actions);
        for (all, more) in actions.chain(slot.goals.iter().zip(&counts.goals)) {
            all.fetch_add(*more, Ordering::Relaxed);
        }
    }

    pub(crate) fn hit(&self, limit: Limit) {
        set(&self.limits, limit);
    }

    pub(crate) fn is_hit(&self, limit: Limit) -> bool {
        is_set(&self.limits, limit)
    }

    pub(crate) fn spent(&self, limit: Limit) {
        set(&self.spent, limit);
    }

    pub(crate) fn kept(&self) -> (Counts, [u32; 2]) {
        let counts = Counts {
            judged: self.judged_count(),
            actions: std::array::from_fn(|kind| self.sum(|slot| &slot.actions[kind])),
            goals: std::array::from_fn(|goal| self.sum(|slot| &slot.goals[goal])),
        };
        let limits = [&self.limits, &self.spent].map(|noted| noted.load(Ordering::Relaxed));
        (counts, limits)
    }

    pub(crate) fn resume(&self, (counts, [limits, spent]): &(Counts, [u32; 2])) {
        for slot in self.slots.iter() {
            let counters = slot.actions.iter().chain(&slot.goals);
            counters.for_each(|counter| counter.store(0, Ordering::Relaxed));
            slot.judged.store(0, Ordering::Relaxed);
        }
        self.add(counts);
        self.limits.store(*limits, Ordering::Relaxed);
        self.spent.store(*spent, Ordering::Relaxed);
    }

    pub(crate) fn judged_count(&self) -> u64 {
        self.sum(|slot| &slot.judged)
    }

    pub(crate) fn coverage(&self) -> Coverage {
        let (counts, _) = self.kept();
        Coverage {
            actions: Kind::ALL.into_iter().zip(counts.actions).collect(),
            goals: counts.goals.to_vec(),
            limits: all_set(&self.limits),
            spent: all_set(&self.spent),
        }
    }

    fn sum(&self, counter: impl Fn(&Slot) -> &AtomicU64) -> u64 {
        let counters = self.slots.iter().map(counter);
        counters.map(|it| it.load(Ordering::Relaxed)).sum()
    }

    fn slot(&self) -> &Slot {
        self.slots.get_or_default()
    }
}

/// Writing to a shared cache line makes threads wait, so this only sets a missing flag.
fn set(noted: &AtomicU32, limit: Limit) {
    if !is_set(noted, limit) {
        noted.fetch_or(1 << limit as u32, Ordering::Relaxed);
    }
}

fn is_set(noted: &AtomicU32, limit: Limit) -> bool {
    noted.load(Ordering::Relaxed) & (1 << limit as u32) != 0
}

fn all_set(noted: &AtomicU32) -> Vec<Limit> {
    let limits = Limit::ALL.into_iter();
    limits.filter(|limit| is_set(noted, *limit)).collect()
}
