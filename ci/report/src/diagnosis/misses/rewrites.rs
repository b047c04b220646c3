//! Decides whether reads may have missed a write because the old value was written again after it.
//! The missed write was then not lost, but overwritten. There are two such causes:
//!
//! - A *repetition*: a retry applied the old write a second time. `may_be_repetition` says that
//!   this is possible, and `looks_like_repetition` that it is likely.
//! - A write of the old value took effect although it failed.

use super::{Habits, Miss, is_at_leader};
use crate::diagnosis::register::{Read, end_of};
use crate::diagnosis::scene::{Scene, is_read};

impl Miss<'_, '_> {
    /// Returns whether a write of the read's value was still unacknowledged at some time between
    /// the start of the missed write and the read. A retry may then have applied it again.
    pub(super) fn may_be_repetition(&self, read: &Read<'_>) -> bool {
        self.register
            .has_open_request(read, self.write.operation.invoked)
    }

    /// Returns whether a repetition is the likely cause of the first miss, and not just a possible
    /// one. For example, a client's write of 1 takes effect, but the client keeps waiting. Another
    /// client writes 2. A retry writes 1 again, and from then on even the leader returns 1.
    pub(super) fn looks_like_repetition(&self, scene: &Scene<'_>) -> bool {
        let read = self.first_read();
        let old_write_end = self
            .register
            .source_of(read)
            .and_then(|it| it.operation.completed);
        // The only write of the old value was still pending when the missed write had taken effect.
        let old_write_was_pending = self.register.has_one_source(read)
            && old_write_end.is_some_and(|end| end > self.write.effective_by());
        let cannot_be_lag = || self.node_saw_write_before(scene, read) || is_at_leader(scene, read);

        old_write_was_pending && is_read(read.operation) && !self.has_come_back() && cannot_be_lag()
    }

    /// Returns whether a failed write may be the source of a read's value. If the store is known to
    /// apply failed writes, any failed write of that value counts. Otherwise it must have ended
    /// after the missed write began.
    pub(super) fn may_be_failed_write(&self, read: &Read<'_>, habits: &Habits) -> bool {
        let failed = self.register.failed_source_of(read);
        failed.is_some_and(|it| {
            habits.has_applied_failed_writes || end_of(it) > self.write.operation.invoked
        })
    }
}
