//! Tracks which parts of a state a judgement reads. A *judgement* is one evaluation of a property,
//! or of a similar predicate, on a state.
//!
//! A judgement need not be repeated while the parts that it has read stay the same. Systems do not
//! declare what they read, so the accessors of a state call [`record_read`].
//!
//! - A search repeats no judgement for states with the same *core* ([`crate::state::delta`]),
//!   unless it has read [`Parts::BEYOND_CORE`]. The core is a state without its network and its
//!   budgets.
//! - A search takes no *shortcut* that a judgement could notice ([`crate::reductions::shortcuts`]).
//!   A shortcut skips steps or states that differ only in some parts.
//! - A simulation repeats a judgement after the steps that change one of its parts.

use std::cell::Cell;
use std::ops::{BitOr, BitOrAssign};

/// A set of parts of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parts(pub(crate) u16);

impl Parts {
    pub(crate) const NONE: Parts = Parts(0);
    /// The state machine of any node, and whether it is *shown*: properties see a state machine
    /// only while none of its outputs waits for the disk.
    pub(crate) const MACHINES: Parts = Parts(1);
    pub(crate) const DISKS: Parts = Parts(1 << 1);
    pub(crate) const CLOCKS: Parts = Parts(1 << 2);
    /// The system's own record of past events.
    pub(crate) const GHOST: Parts = Parts(1 << 3);
    /// The clients' history.
    pub(crate) const CLIENTS: Parts = Parts(1 << 4);
    pub(crate) const MESSAGES: Parts = Parts(1 << 5);
    /// The stopped nodes, and whether there was a fault. Both seldom change, so every judgement is
    /// assumed to read them.
    pub(crate) const FAULTS: Parts = Parts(1 << 6);
    /// The messages in flight, and the remaining budgets for duplicates and crashes. A search does
    /// not keep these exactly if a bound is "any number".
    pub(crate) const COUNTS: Parts = Parts(1 << 7);
    pub(crate) const BUDGETS: Parts = Parts(1 << 8);
    /// The flag that there was a fault. Unlike `FAULTS`, it is recorded only if a judgement really
    /// reads it.
    pub(crate) const HAD_FAULTS: Parts = Parts(1 << 9);
    /// The fact that some client has a result. Unlike the rest of the history, no shortcut changes
    /// it.
    pub(crate) const ANY_RESULT: Parts = Parts(1 << 10);
    pub(crate) const BEYOND_CORE: Parts = Parts(Parts::MESSAGES.0 | Parts::BUDGETS.0);
    pub(crate) const ALL: Parts = Parts(u16::MAX);

    pub(crate) fn overlaps(self, other: Parts) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns these parts if `condition` holds, and the empty set otherwise.
    pub(crate) fn only_if(self, condition: bool) -> Parts {
        if condition { self } else { Parts::NONE }
    }
}

impl BitOr for Parts {
    type Output = Parts;
    fn bitor(self, other: Parts) -> Parts {
        Parts(self.0 | other.0)
    }
}

impl BitOrAssign for Parts {
    fn bitor_assign(&mut self, other: Parts) {
        self.0 |= other.0;
    }
}

thread_local! {
    /// The parts that this thread's current judgement has read.
    static READ: Cell<Parts> = const { Cell::new(Parts::NONE) };
}

#[inline]
pub(crate) fn record_read(part: Parts) {
    READ.set(Parts(READ.get().0 | part.0));
}

/// Runs `work`, and returns its result with the parts that it read. These reads do not count for an
/// enclosing call.
pub(crate) fn track_reads<T>(work: impl FnOnce() -> T) -> (T, Parts) {
    let earlier = READ.replace(Parts::FAULTS);
    let done = work();
    (done, READ.replace(earlier))
}
