//! The limits in bytes that keep a `Replicated` object from overloading a server.
//!
//! `Replicated` keeps a copy of a user's object on every node. The node that receives a call
//! forwards it to the Raft leader, and resends it at each expiry of a retry timer, until the call
//! is in the log. Calls and objects may have any size, so limits on their number are not enough.
//! This file also limits the bytes in a message, in the queue of pending calls, in each round of
//! resending, and in the log.
//!
//! `batch_bytes`, `queue_bytes` and `queue_length` return a server's limit, or a lower one if a
//! setting asks for that. `weight` is an approximate size in bytes.

use std::hash::{Hash, Hasher};

use serde::Serialize;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::weight::{MESSAGE_WEIGHT_MAX, OPEN_REQUESTS_MAX, Weigh};
use tribunal_raft::Raft;
use tribunal_runtime::trace::Fix;

use super::COMPACT;
use crate::limits::{batch_bytes, queue_bytes, queue_length, size_of_call};
use crate::protocol::Setup;

/// A switch that turns all these limits off, as in earlier releases. A server can record its inputs
/// and outputs in a *trace*, and the replay of an old trace must follow the rules of its release.
///
/// The type `LaterBug` stands for any such switch that was added after the public types were
/// released. The number only tells this switch from others.
const UNBOUNDED: LaterBug = LaterBug::new(9, "replicated-without-byte-limits");

/// The fixes that earlier releases lack. `since` is the first version of the trace format whose
/// nodes have the fix.
pub(crate) const FIXES: &[Fix] = &[Fix {
    bug: UNBOUNDED,
    since: 3,
    about: "a replicated object counted its calls and entries, but not their bytes",
}];

/// The average number of bytes of calls that are resent each time the retry timer expires.
const RESENT_BYTES: u64 = 64 << 10;

/// The size in bytes at which a log is compacted even if it has few entries.
const LOG_BYTES_MAX: u64 = 64 << 20;

/// A compacted log keeps one in this many entries or bytes, for nodes that lag slightly.
const KEEP_ONE_IN: u64 = 8;

/// The load on a node, as byte counts that it must keep within limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    /// The bytes of the node's own calls that are not yet in the log.
    pub(super) pending: u64,
    /// The bytes of the entries that were applied since the latest snapshot.
    pub(super) logged: u64,
    /// The bytes by which resending has exceeded its allowance so far. Later rounds resend that
    /// much less.
    overdrawn: u64,
}

/// Hashes only a non-zero `overdrawn`. The other two fields follow from the rest of the node, and
/// traces of earlier releases lack all three.
impl Hash for Load {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.overdrawn > 0 {
            self.overdrawn.hash(state);
        }
    }
}

/// Returns the number of leading values that fit into `bytes_max` bytes. The first value always
/// counts, even if it is larger.
fn count_within(sizes: impl Iterator<Item = u64>, bytes_max: u64) -> usize {
    let mut bytes = 0;
    let fits = |size: &u64| {
        let is_within = bytes == 0 || bytes + size <= bytes_max;
        bytes += size;
        is_within
    };
    sizes.take_while(fits).count()
}

/// Returns the longest prefix of `entries` that fits into one message.
pub(super) fn one_message<'a, T: Serialize>(entries: &'a [T], setup: &Setup) -> &'a [T] {
    if setup.has_bug(UNBOUNDED) {
        return entries;
    }
    let bytes_max = batch_bytes(MESSAGE_WEIGHT_MAX, setup);
    &entries[..count_within(entries.iter().map(size_of_call), bytes_max)]
}

impl Load {
    /// Returns whether the node's pending calls have reached the limit in bytes or in number.
    pub(super) fn is_full(&self, calls: usize, setup: &Setup) -> bool {
        let is_full =
            self.pending >= queue_bytes(setup) || calls >= queue_length(OPEN_REQUESTS_MAX, setup);
        is_full && !setup.has_bug(UNBOUNDED)
    }

    /// Returns how many of the oldest calls, which have these sizes, may be resent now. Without a
    /// limit, a slow link would fill with copies, and get slower still.
    pub(super) fn repeatable(&mut self, sizes: impl Iterator<Item = u64>, setup: &Setup) -> usize {
        if setup.has_bug(UNBOUNDED) {
            return sizes.count();
        }

        let allowed = batch_bytes(RESENT_BYTES, setup);
        let (mut count, mut spent) = (0, self.overdrawn);
        for size in sizes {
            if spent >= allowed {
                break;
            }
            count += 1;
            spent += size;
        }
        // The last call may overshoot the allowance. Charge the excess to later rounds.
        self.overdrawn = spent.saturating_sub(allowed);
        count
    }

    /// Decides whether to take a snapshot at the index `applied`. If so, returns the number of
    /// entries that should stay in the log.
    ///
    /// 1. A snapshot is due once the log has too many entries, or too many bytes.
    /// 2. But a large object waits until the log is as large as its previous snapshot.
    /// 3. The log keeps an eighth of the limits in step 1.
    pub(super) fn entries_to_keep_if_due(
        &self,
        raft: &Raft,
        applied: u64,
        setup: &Setup,
    ) -> Option<u64> {
        // The setting is the logarithm of this number.
        let entries_max = 1 << setup.setting_or_default(&COMPACT);
        let is_long = applied - raft.log().base().index >= entries_max;
        if setup.has_bug(UNBOUNDED) {
            return is_long.then_some(entries_max / KEEP_ONE_IN);
        }
        let bytes_max = batch_bytes(LOG_BYTES_MAX, setup);
        if !is_long && self.logged < bytes_max {
            return None;
        }

        // Copying a large object is worth it only once the log is larger (Ongaro's dissertation,
        // §5.1.2). Estimate the object's size by the previous snapshot. That is stored in parts,
        // and all but the last have the same size.
        let parts = &raft.snapshot().parts;
        let snapshot_bytes = parts.first().map_or(0, Weigh::weight) * parts.len() as u64;
        // An object that fits into one message is cheap to copy, so it never delays a snapshot.
        if snapshot_bytes > batch_bytes(MESSAGE_WEIGHT_MAX, setup) && self.logged < snapshot_bytes {
            return None;
        }

        // Keep the latest entries, within a limit on both their number and their bytes.
        let keep = entries_max / KEEP_ONE_IN;
        let latest = raft
            .log()
            .slice(applied.saturating_sub(keep) + 1, keep.min(applied) as usize);
        let sizes = latest.iter().rev().map(Weigh::weight);
        let fitting = count_within(sizes, bytes_max / KEEP_ONE_IN);
        // Keep fewer than `keep` only if the limit in bytes demands it. A shorter log stays whole.
        Some(if fitting < latest.len() {
            fitting as u64
        } else {
            keep
        })
    }
}

#[cfg(test)]
mod tests {
    use tribunal_machine::NodeId;

    use super::*;

    fn setup() -> Setup {
        Setup {
            id: NodeId(1),
            nodes: [NodeId(1)].into(),
            bug: None,
            settings: Vec::new(),
            is_process: true,
            outermost: "replicated",
            earlier_bugs: Vec::new(),
        }
    }

    #[test]
    fn small_calls_are_repeated_each_time_and_a_large_one_seldom() {
        let counts = |sizes: &[u64]| {
            let mut load = Load::default();
            [(); 5].map(|()| load.repeatable(sizes.iter().copied(), &setup()))
        };
        assert_eq!(counts(&[10; 7]), [7; 5]);
        assert_eq!(counts(&[3 * RESENT_BYTES; 7]), [1, 0, 0, 1, 0]);
    }

    #[test]
    fn a_message_has_one_large_entry_or_many_small_ones() {
        let count = |length| one_message(&vec!["x".repeat(length); 10], &setup()).len();
        assert_eq!([10, 50_000, 900_000].map(count), [10, 2, 1]);
    }
}
