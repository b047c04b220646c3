//! Two small state machines, as examples.
//!
//! | module | protocol | links | clocks |
//! |---|---|---|---|
//! | [`coordinator`] | two-phase commit of one transaction | sessions that can break | untimed |
//! | [`lock`] | a lock that is leased by clock | unordered | bounded drift |
//!
//! Each has a *gate* in its configuration, which says whether an important message waits until
//! earlier writes are on disk. With [`Gate::Durable`](crate::Gate::Durable) it waits, and the
//! example is correct. With [`Gate::Now`](crate::Gate::Now) the example is wrong, but the mistake
//! shows only where writes to disk take time.

pub mod coordinator;
pub mod lock;

use crate::bugs::Bug;

/// Returns the seeded bug of an example: its gate is [`Gate::Now`].
#[doc(hidden)]
pub const fn hasty(about: &'static str, property: &'static str) -> Bug {
    Bug {
        source: "own: the smallest mistake that shows only if writes to disk take time",
        ..Bug::new("hasty", about, property)
    }
}
