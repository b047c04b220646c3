//! Flow control: how much goes into one message, and when a node asks again. The *weight* of a
//! value or a message is its size in bytes.
//!
//! After a restart, all slots since the last snapshot are undecided, which may be millions. So a
//! promise comes in pages, and the candidate asks for each page with another `Prepare` of the same
//! ballot. The pages fit together, because an acceptor that has accepted anything since the first
//! page refuses that ballot. The new leader then proposes the reported values again, a page at a
//! time.
//!
//! The constants are those of a server. A model lowers them through `limits()`: `weight` for the
//! size of a message, and `partial_weight` for a threshold that must stay below that size. The bugs
//! `UNBOUNDED` and `FETCHES_BLINDLY` turn this flow control off, to replay traces of earlier
//! releases.

use super::bugs::{FETCHES_BLINDLY, UNBOUNDED};
use super::{Config, Paxos, Slot};
use tribunal_machine::weight::{MESSAGE_WEIGHT_MAX, Weigh, count_within};

/// The `base` of a promise that continues in another page. An earlier release reads this value as a
/// snapshot that it must fetch first, and so never leads with only a part of the values.
pub(super) const MORE_PAGES: Slot = Slot::MAX;

/// The slot of a `Prepare` that asks for nothing: its sender is still collecting the pages of other
/// acceptors. Like `MORE_PAGES`, it is a number that no real slot has, but it is used in another
/// message.
pub(super) const STILL_PREPARING: Slot = Slot::MAX;

/// The weight from which a page counts as slow. A lighter page arrives before the other acceptors
/// time out.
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

    /// The maximum number of slots in a page. It is derived from `chunk_max`, the size of a
    /// snapshot's chunks. With a model's 2, the square gives pages so small that its short logs
    /// take several too. On a server, `batch_max` is the lower limit.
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
    /// Sets how long to wait for the reply to the next fetch, which is expected to have this
    /// weight, like the last reply. Asking again at each heartbeat would fill a slow link with
    /// copies.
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
