//! Flow control for Multi-Paxos: how much goes into one message, and when a node asks again. The
//! *weight* of a value or a message is its size in bytes.
//!
//! This file has only the limits. They are for three cases:
//!
//! - **Long promises** (in `acceptor` and `proposer`). Decisions are not stored, so a restarted
//!   node prepares all slots since its last snapshot, which may be millions. A promise therefore
//!   comes in *pages*, and the candidate asks for each with another `Prepare` of the same ballot.
//! - **Fetches** (in `learner`). A lagging node asks for missing decisions with a `Fetch`, and
//!   repeats that at the leader's heartbeats. It waits longer if it expects a long reply.
//! - **Repeated proposals** (in `proposer`). At its heartbeats, a leader repeats the proposals that
//!   an acceptor has not answered. It pauses after a large repetition, so that copies do not fill a
//!   slow link.
//!
//! The constants suit a server, and no search has messages that large. So each goes through
//! `Config::limits()`, which leaves it unchanged on a server, and lowers it in a search:
//!
//! | method | is for | with the setting `limit=1` |
//! |---|---|---|
//! | `weight` | the size of a full message | 16 bytes |
//! | `partial_weight` | a size or a rate that a single message must be able to exceed | 8 bytes, half of a full message |
//! | `count` | a number, such as that of heartbeats | 1 |
//!
//! `UNBOUNDED` and `FETCHES_BLINDLY` are not seeded bugs, although `has_bug` tests them. They
//! restore the behaviour of earlier releases, whose traces must still replay. `UNBOUNDED` turns off
//! pages and the limit on a message's size. `FETCHES_BLINDLY` turns off the waits before a
//! repetition.

use super::bugs::{FETCHES_BLINDLY, UNBOUNDED};
use super::{Config, Paxos, Slot};
use tribunal_machine::weight::{MESSAGE_WEIGHT_MAX, Weigh, count_within};

/// Marks a promise that continues in another page. It goes into the field `base`, which normally
/// has the last slot of the sender's snapshot. A candidate of an earlier release knows no pages. It
/// takes this value for a snapshot that it must fetch first, and so never leads with only a part of
/// the values.
///
/// The pages fit together, because the acceptor's values cannot change between them. The acceptor
/// refuses lower ballots, and this candidate proposes nothing yet. If the acceptor takes a value of
/// a higher ballot, it refuses the next `Prepare`.
pub(super) const MORE_PAGES: Slot = Slot::MAX;

/// Marks a `Prepare` as a keep-alive, in place of its slot. The candidate is still collecting the
/// pages of other acceptors. The receiver sends no reply, and only restarts its election timer.
/// `MORE_PAGES` has the same value, but appears only in promises.
pub(super) const STILL_PREPARING: Slot = Slot::MAX;

/// The weight from which a page counts as slow. While the candidate waits for slow pages, the other
/// acceptors could time out, and begin ballots of their own. So it sends them `STILL_PREPARING`.
const SLOW_PAGE_WEIGHT: u64 = 1 << 10;

/// The number of bytes of proposals that a leader repeats to one acceptor for each heartbeat, on
/// average.
const REPEATED_BYTES: u64 = 8 << 10;

/// The number of bytes that a node expects its link to carry between two heartbeats, at least.
const BYTES_PER_HEARTBEAT: u64 = 256;

/// The number of heartbeats after which even the longest message counts as lost: 2 s with default
/// timers.
const PATIENCE_MAX: usize = 40;

impl Config {
    pub(super) fn message_weight_max(&self) -> u64 {
        if self.has_bug(UNBOUNDED) {
            return u64::MAX;
        }
        self.limits().weight(MESSAGE_WEIGHT_MAX)
    }

    pub(super) fn is_slow_page(&self, weight: u64) -> bool {
        weight >= self.limits().partial_weight(SLOW_PAGE_WEIGHT)
    }

    pub(super) fn repeated_bytes(&self) -> u64 {
        self.limits().partial_weight(REPEATED_BYTES)
    }

    /// The maximum number of slots in a page: at most `batch_max`, the number of values in any
    /// other message.
    ///
    /// A search should split promises too, and a new field for that would break the programs that
    /// build a `Config`. So the limit also depends on `chunk_max`, the size of a snapshot's chunks:
    ///
    /// | | `chunk_max` | its square | slots in a page |
    /// |---|---|---|---|
    /// | in a search that splits snapshots | 1 | 1 | 1 |
    /// | on a server | 4,096 | too large to matter | `batch_max` |
    pub(super) fn page_slots_max(&self) -> usize {
        if self.has_bug(UNBOUNDED) {
            return usize::MAX;
        }
        let square = self.chunk_max.saturating_mul(self.chunk_max);
        square.min(self.batch_max).max(1)
    }

    /// Returns the number of leading `values` that fit into one message, up to `most`.
    pub(super) fn count_fitting<'a, T: Weigh + 'a>(
        &self,
        values: impl Iterator<Item = &'a T>,
        most: usize,
    ) -> usize {
        count_within(values.take(most), self.message_weight_max())
    }
}

impl Paxos {
    /// Sets how many heartbeats to wait before a fetch is repeated. `weight` is that of the last
    /// reply, and the next is expected to be as long. Asking again at each heartbeat would fill a
    /// slow link with copies.
    pub(super) fn expect_answer_like(&mut self, weight: u64, config: &Config) {
        if !config.has_bug(FETCHES_BLINDLY) {
            let limits = config.limits();
            let heartbeats = weight / limits.partial_weight(BYTES_PER_HEARTBEAT);
            // `fetch_patience` counts the heartbeats that are left to wait.
            self.fetch_patience.0 = limits.count(PATIENCE_MAX).min(heartbeats as usize) as u8;
        }
    }

    /// Counts a heartbeat, and returns whether the reply to a fetch may still be on its way.
    pub(super) fn awaits_answer(&mut self) -> bool {
        let is_patient = self.fetch_patience.0 > 0;
        self.fetch_patience.0 -= u8::from(is_patient);
        is_patient
    }
}
