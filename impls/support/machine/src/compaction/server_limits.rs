//! The functions of release 0.6.0, which had no lowered limits. They use the limits of a server, and
//! no built-in state machine calls them.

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
