//! Tracks which parts of a state a judgement reads. A *judgement* is one evaluation of a property,
//! or of a similar predicate, on a state.
//!
//! Several optimisations are sound only if judgements ignore some part of the state. Systems do not
//! declare what they read. So a caller runs the judgement in `track_reads`, and each accessor of
//! the state calls [`record_read`].
//!
//! A simulation repeats a judgement only after steps that change a part that it has read.
//!
//! A search takes *shortcuts*. Each skips steps that change only some parts. If a judgement reads
//! one of these parts, the search restarts without that shortcut
//! ([`crate::reductions::shortcuts`]).
//!
//! | a shortcut skips | the skipped step would have changed |
//! |---|---|
//! | the loss of a message | `MESSAGES` |
//! | the delivery of a message that its receiver ignores | `MESSAGES`, `BUDGETS` |
//! | a request that a node refuses at once | `CLIENTS`, `GHOST` |
//! | a timeout that leaves its node unchanged | `BUDGETS` |
//! | a crash that leaves its node unchanged | `BUDGETS`, `HAD_FAULTS`, `CLIENTS` |
//! | a node's wait for a disk write, and any crash during that wait | `MACHINES`, and all parts above |
//!
//! A search has two more optimisations, which are described at `BEYOND_CORE` and `COUNTS`.

use std::cell::Cell;
use std::ops::{BitOr, BitOrAssign};

/// A set of parts of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parts(pub(crate) u16);

impl Parts {
    pub(crate) const NONE: Parts = Parts(0);
    /// The state machine of any node, and whether it is hidden from invariants. It is hidden while
    /// one of its outputs waits for the disk. No other node has heard of that state yet, and a
    /// crash could undo it. So it may contradict the other nodes even in a correct protocol.
    pub(crate) const MACHINES: Parts = Parts(1);
    pub(crate) const DISKS: Parts = Parts(1 << 1);
    pub(crate) const CLOCKS: Parts = Parts(1 << 2);
    /// The system's own record of past events.
    pub(crate) const GHOST: Parts = Parts(1 << 3);
    /// The clients' history.
    pub(crate) const CLIENTS: Parts = Parts(1 << 4);
    /// The messages in flight.
    pub(crate) const MESSAGES: Parts = Parts(1 << 5);
    /// The stopped nodes, and whether there was a fault. This part is only for simulations. It
    /// seldom changes, so it has no accessor, and every judgement is assumed to read it.
    pub(crate) const FAULTS: Parts = Parts(1 << 6);
    /// Not a part of its own, but a flag that the judgement needs finite bounds.
    ///
    /// With "any number" of crashes or duplicates as its bound, a search does not count them, and
    /// keeps each delivered message in flight. So the messages and these two budgets are wrong. A
    /// read of them sets this flag in addition to `MESSAGES` or `BUDGETS`, and ends such a search.
    pub(crate) const COUNTS: Parts = Parts(1 << 7);
    /// The remainder of each bound, such as one more crash.
    pub(crate) const BUDGETS: Parts = Parts(1 << 8);
    /// The flag that there was a fault, as the accessor `had_faults` returns it. This part is for
    /// searches. With `FAULTS` in its place, the shortcuts that skip a crash would always be off.
    pub(crate) const HAD_FAULTS: Parts = Parts(1 << 9);
    /// The fact that some client has a result. Unlike the rest of the history, no shortcut changes
    /// it.
    pub(crate) const ANY_RESULT: Parts = Parts(1 << 10);
    /// The parts outside the *core* of a state. All states with the same core share one result of a
    /// judgement, unless it reads these parts ([`crate::state::delta`]).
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
