//! Notices when a judgement reads more than the core of a state.
//!
//! A judgement that reads only nodes, the ghost and client histories is the same in all states with
//! the same core ([`crate::delta`]) and need not be repeated. Systems do not declare what they
//! read, so accessors to everything else call [`record_read`].

use std::cell::Cell;

thread_local! {
    static HAS_READ: Cell<bool> = const { Cell::new(false) };
}

pub(crate) fn record_read() {
    HAS_READ.set(true);
}

/// Does some work and reports whether it read more than the core.
pub(crate) fn track_reads<T>(work: impl FnOnce() -> T) -> (T, bool) {
    HAS_READ.set(false);
    let done = work();
    (done, HAS_READ.get())
}
