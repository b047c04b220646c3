//! Flow control: how much goes into one message, and when a node asks again.
//!
//! After a restart, all slots since the last snapshot are undecided, which may be millions. So a
//! promise comes in pages, and the candidate asks for each with another `Prepare` of the same
//! ballot. The pages fit together, because an acceptor that has accepted anything since the first
//! one refuses that ballot. The new leader then proposes the reported values again, a page at a time.

use super::bugs::{FETCHES_BLINDLY, UNBOUNDED};
use super::{Config, Paxos, Slot};
use tribunal_machine::weight::{MESSAGE_WEIGHT_MAX, Weigh, count_within};

/// The `base` of a promise that goes on in another page. An earlier release takes it for a snapshot
/// that it must fetch first, and so never leads with only a part of the values.
pub(super) const MORE_PAGES: Slot = Slot::MAX;

/// The slot of a `Prepare` that asks for nothing: its sender is still collecting the pages of others.
pub(super) const STILL_PREPARING: Slot = Slot::MAX;

/// A lighter page arrives too soon for other acceptors to lose their patience.
const SLOW_PAGE_WEIGHT: u64 = 1 << 10;

/// On average, a leader repeats so many bytes of proposals to one acceptor for each heartbeat.
const REPEATED_BYTES: u64 = 8 << 10;

/// A node expects its link to carry at least this many bytes between two heartbeats.
const BYTES_PER_HEARTBEAT: u64 = 256;

/// After so many heartbeats, even the longest message counts as lost: 2 s with default timers.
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

    /// The most slots of a page. Small chunks make small pages, so that the short logs of models
    /// take several too.
    pub(super) fn page_slots_max(&self) -> usize {
        if self.has_bug(UNBOUNDED) {
            return usize::MAX;
        }
        let square = self.chunk_max.saturating_mul(self.chunk_max);
        square.min(self.batch_max).max(1)
    }

    /// How many of the first values fit into one message, at most `most`.
    pub(super) fn count_fitting<'a, T: Weigh + 'a>(
        &self,
        values: impl Iterator<Item = &'a T>,
        most: usize,
    ) -> usize {
        count_within(values.take(most), self.message_weight_max())
    }
}

impl Paxos {
    /// A fetch was answered with a message of this weight, and the next answer will be like it. To
    /// ask again at each heartbeat would fill a slow link with copies.
    pub(super) fn expect_answer_like(&mut self, weight: u64, config: &Config) {
        if !config.has_bug(FETCHES_BLINDLY) {
            let limits = config.limits();
            let heartbeats = weight / limits.partial_weight(BYTES_PER_HEARTBEAT);
            self.fetch_patience.0 = limits.count(PATIENCE_MAX).min(heartbeats as usize) as u8;
        }
    }

    /// Counts a heartbeat, and returns whether the answer to a fetch may still be on its way.
    pub(super) fn awaits_answer(&mut self) -> bool {
        let is_patient = self.fetch_patience.0 > 0;
        self.fetch_patience.0 -= u8::from(is_patient);
        is_patient
    }
}
