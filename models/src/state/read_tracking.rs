//! Tracks which parts of a state a judgement reads. A *judgement* is one evaluation of a property,
//! or of a similar predicate, on a state.
//!
//! Several optimisations are sound only if judgements ignore some part of the state. Systems do not
//! declare what they read. So a caller runs the judgement in `track_reads`, and each accessor of
//! the state calls [`record_read`].
//!
//! A simulation repeats a judgement only after steps that change a part that it has read. A search
//! has three optimisations that a read can turn off:
//!
//! - *Reuse*: states that differ only in their messages and budgets share one result of a judgement
//!   ([`crate::state::delta`]). A *budget* is what remains of a bound, such as one more crash.
//! - *Shortcuts* skip steps, such as the loss of a message, or an *idle* crash or timeout, which
//!   leaves its node unchanged. If a judgement reads a part that the skipped step would have
//!   changed, the search restarts without that shortcut ([`crate::reductions::shortcuts`]).
//! - With *any number* of crashes or duplicates as its bound, a search does not count them. A
//!   judgement would read a wrong count, so the search ends, and needs finite bounds.
//!
//! | part | accessor | a read turns off |
//! |---|---|---|
//! | `MACHINES` | `shown`, `believed` | the shortcut for disk writes |
//! | `GHOST` | `ghost` | the shortcuts for disk writes and refused requests |
//! | `CLIENTS` | `operations`, `is_awaited`, … | the shortcuts for disk writes, refused requests and idle crashes |
//! | `HAD_FAULTS` | `had_faults` | the shortcuts for disk writes and idle crashes |
//! | `MESSAGES` | `messages` | reuse; the shortcuts for disk writes, and lost and ignored messages |
//! | `BUDGETS` | `left` | reuse; the shortcuts for disk writes, ignored messages, and idle crashes and timeouts |
//! | `COUNTS` | `messages`; `left` of crashes or duplicates | any number |
//! | `DISKS`, `CLOCKS`, `ANY_RESULT` | `durable`, `clock`, `has_any_result` | nothing in a search |
//! | `FAULTS` | none: always counts as read | nothing in a search |

use std::cell::Cell;
use std::ops::{BitOr, BitOrAssign};

/// A set of parts of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parts(pub(crate) u16);

impl Parts {
    pub(crate) const NONE: Parts = Parts(0);
    /// The state machine of any node, and whether it is *shown* to invariants. It is hidden while
    /// one of its outputs waits for the disk. Nobody has heard of that state yet, and a crash could
    /// undo it. So it may contradict the other nodes even in a correct protocol.
    pub(crate) const MACHINES: Parts = Parts(1);
    pub(crate) const DISKS: Parts = Parts(1 << 1);
    pub(crate) const CLOCKS: Parts = Parts(1 << 2);
    /// The system's own record of past events.
    pub(crate) const GHOST: Parts = Parts(1 << 3);
    /// The clients' history.
    pub(crate) const CLIENTS: Parts = Parts(1 << 4);
    /// The messages in flight.
    pub(crate) const MESSAGES: Parts = Parts(1 << 5);
    /// The stopped nodes, and whether there was a fault. Both seldom change, so every judgement is
    /// assumed to read them.
    pub(crate) const FAULTS: Parts = Parts(1 << 6);
    /// The parts of `MESSAGES` and `BUDGETS` that are wrong if a bound is "any number": all
    /// messages, because a delivered one then stays in flight, and the budgets for duplicates and
    /// crashes. A read of these records `COUNTS` in addition to `MESSAGES` or `BUDGETS`.
    pub(crate) const COUNTS: Parts = Parts(1 << 7);
    /// The budget for any kind of event.
    pub(crate) const BUDGETS: Parts = Parts(1 << 8);
    /// The flag that there was a fault, if a judgement really reads it. The shortcuts need this,
    /// because a crash that they skip would have set the flag. They cannot go by `FAULTS`: that
    /// always counts as read, so they would always be off.
    pub(crate) const HAD_FAULTS: Parts = Parts(1 << 9);
    /// The fact that some client has a result. Unlike the rest of the history, no shortcut changes
    /// it.
    pub(crate) const ANY_RESULT: Parts = Parts(1 << 10);
    /// The parts that prevent reuse. The rest of a state is called its *core*.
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
