//! Two public functions of release 0.6.0, kept so that users' programs still compile. No built-in
//! state machine calls them.
//!
//! Their successors end in `_within`, and take [`Limits`]: the size from which a store counts as
//! large, and the number of keys that a step copies into a snapshot. A model passes tiny values, so
//! that a search reaches this code. The functions here pass the default, which a server uses.

use super::{Compactor, is_large_within};
use crate::limits::Limits;
use crate::object::Store;
use crate::snapshot::Snapshot;

/// Returns whether a snapshot of the store takes more than one message of a server.
pub fn is_large(store: &Store) -> bool {
    is_large_within(store, Limits::default())
}

impl<H: Eq> Compactor<H> {
    /// Calls [`Compactor::advance_within`] with the limits of a server.
    pub fn advance(&mut self, store: &Store) -> Option<Snapshot<H>> {
        self.advance_within(store, Limits::default())
    }
}
