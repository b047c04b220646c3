//! Flow control: how much a leader sends to a follower, and when it sends it again.
//!
//! A follower has at most one message with log entries or snapshot parts in flight. The message's
//! *weight*, its size in bytes, is bounded. A short message is simply sent again after the next
//! heartbeat. On a slow link, repeating a long message would fill the link with copies, and make it
//! slower still. So the heartbeat *probes* whether the long message has arrived, as in etcd's
//! `StateReplicate`: the heartbeat continues where the message ends. Only if the follower then
//! reports a gap is the message repeated, once for each heartbeat.

use super::bugs::{REPEATS_BLINDLY, UNBOUNDED};
use super::{Config, Entry, PeerProgress};
use tribunal_machine::weight::{ENTRY_WEIGHT, MESSAGE_WEIGHT_MAX, OPEN_REQUESTS_MAX, count_within};

/// The maximum weight of a short message. Such a message costs hardly more than the heartbeat that
/// would probe for it.
const SHORT_WEIGHT_MAX: u64 = 4 * ENTRY_WEIGHT;

/// A long message in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LongMessage {
    pub(super) end: End,
    /// True if a heartbeat has probed for the message. Replies to earlier heartbeats say nothing
    /// about it.
    pub(super) is_probed: bool,
}

/// The end of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum End {
    /// The message ends with the entry at this index.
    Entry(u64),
    /// The message ends after this many parts of the snapshot.
    Parts(u64),
}

impl Config {
    pub(super) fn message_weight_max(&self) -> u64 {
        if self.has_bug(UNBOUNDED) {
            return u64::MAX;
        }
        self.limits().weight(MESSAGE_WEIGHT_MAX)
    }

    /// Returns the longest prefix of `entries` that fits into one append.
    pub(super) fn one_append<'a>(&self, entries: &'a [Entry]) -> &'a [Entry] {
        &entries[..count_within(entries, self.message_weight_max())]
    }

    pub(super) fn is_overloaded(&self, open_requests: usize) -> bool {
        open_requests >= self.limits().count(OPEN_REQUESTS_MAX) && !self.has_bug(UNBOUNDED)
    }
}

impl PeerProgress {
    /// Notes that a message with entries or parts was sent.
    pub(super) fn note_sent(&mut self, end: End, weight: u64, config: &Config) {
        // A model may lower the size of messages. `partial_weight` keeps the threshold below that
        // size, so that long messages still occur.
        let short_max = config.limits().partial_weight(SHORT_WEIGHT_MAX);
        let is_long = weight > short_max && !config.has_bug(REPEATS_BLINDLY);
        let is_probed = false;
        self.in_flight = true;
        // The field is wrapped in `HashedIfSet`, which keeps the hashes in old traces valid.
        self.long.0 = is_long.then_some(LongMessage { end, is_probed });
    }

    /// Notes that the message in flight was answered, or is assumed to be lost.
    pub(super) fn end_flight(&mut self) {
        self.in_flight = false;
        self.long.0 = None;
    }

    /// Notes that a heartbeat is sent. It probes for a long message. A short message without a
    /// reply may be lost, so the reply to this heartbeat causes it to be sent again.
    pub(super) fn on_heartbeat(&mut self) {
        match &mut self.long.0 {
            Some(long) => long.is_probed = true,
            None => self.in_flight = false,
        }
    }

    /// The end of the long message in flight, if there is one.
    pub(super) fn long_end(&self) -> Option<End> {
        self.long.0.map(|long| long.end)
    }

    /// The end of the long message in flight, once a heartbeat has probed for it.
    pub(super) fn probed_end(&self) -> Option<End> {
        self.long
            .0
            .filter(|long| long.is_probed)
            .map(|long| long.end)
    }

    /// Handles the reply that the follower has all entries up to `index`.
    pub(super) fn on_matched(&mut self, index: u64) {
        // Replies may overtake each other, so the index never goes back.
        self.matched = self.matched.max(index);
        // Stop sending a snapshot that the follower no longer needs.
        self.sending.take_if(|sending| sending.ends_at() <= index);
        // The reply acknowledges nothing new, so the message in flight is still unanswered.
        if index < self.next {
            return;
        }

        self.next = index + 1;
        let is_earlier_reply = matches!(self.long_end(), Some(End::Entry(last)) if index < last);
        if !is_earlier_reply {
            self.end_flight();
        }
    }

    /// Handles the reply that the follower lacks the entry at `previous`, and suggests continuing
    /// at `next`.
    pub(super) fn on_rejected(&mut self, previous: u64, next: u64) {
        // Replies to earlier attempts, and late replies, must not change `self.next`.
        if previous + 1 == self.next && previous > self.matched {
            self.next = next.clamp(self.matched + 1, previous);
            self.end_flight();
        } else if matches!(self.probed_end(), Some(End::Entry(last)) if previous >= last) {
            // The follower rejected the probe, so the long message has not arrived.
            self.end_flight();
        }
    }
}
