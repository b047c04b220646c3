//! The sizes of commands and of the parts of snapshots, by which messages and logs are bounded.
//!
//! A state machine does not know how a value is encoded for the network or the disk. A *weight* is
//! therefore an estimate in bytes, which is close for small values and exact for the content of
//! large ones.
//!
//! No message, queue or step may grow with the store. So a protocol weighs what it sends, and
//! builds a large snapshot in steps (`compaction.rs`). Searches and simulations lower these limits
//! (`limits.rs`), and `impls/support/systems/tests/scripts/sizes.rs` tests their real values.
//! `docs/reference/systems.md` lists the limits and the exceptions.

use crate::object::{Call, Part};

/// The maximum total weight of the entries or parts in one message, unless there is only one. A
/// link of 1 MB a second carries that in less than half an election timeout. etcd's `MaxSizePerMsg`
/// has the same purpose.
pub const MESSAGE_WEIGHT_MAX: u64 = 128 << 10;

/// The weight of a log entry without any content of its own: a position, the client's session and
/// serial number, a key and a value.
pub const ENTRY_WEIGHT: u64 = 32;

/// The weight of a part of a snapshot: a key and its value.
pub const PART_WEIGHT: u64 = 16;

/// The maximum number of requests that wait at a leader. Further requests are refused, so that a
/// leader without a quorum, or with a slow one, does not fill its memory. ZooKeeper's
/// `globalOutstandingLimit` has the same purpose.
pub const OPEN_REQUESTS_MAX: usize = 16_384;

/// A value with a size.
pub trait Weigh {
    /// Returns the approximate number of bytes that the value takes in a message.
    fn weight(&self) -> u64;
}

impl Weigh for Call {
    fn weight(&self) -> u64 {
        match self {
            Call::Register | Call::Execute { .. } => ENTRY_WEIGHT,
            Call::Other(bytes) => ENTRY_WEIGHT + bytes.len() as u64,
        }
    }
}

impl Weigh for Part {
    fn weight(&self) -> u64 {
        match self {
            Part::Value(..) | Part::Session(..) => PART_WEIGHT,
            Part::Other(bytes) => PART_WEIGHT + bytes.len() as u64,
        }
    }
}

impl<T: Weigh> Weigh for [T] {
    fn weight(&self) -> u64 {
        self.iter().map(Weigh::weight).sum()
    }
}

/// Returns the number of leading items that weigh at most `most` together. The very first always
/// counts, or an item that is too heavy would never be sent.
pub fn count_within<'a, T: Weigh + 'a>(items: impl IntoIterator<Item = &'a T>, most: u64) -> usize {
    let (mut count, mut weight) = (0, 0);
    for item in items {
        weight += item.weight();
        if count > 0 && weight > most {
            break;
        }
        count += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_ends_before_the_item_that_is_too_much_but_is_never_empty() {
        let calls = [100, 100, 100].map(|length| Call::Other(vec![0; length]));
        let counts = [0, 263, 264, u64::MAX].map(|most| count_within(&calls, most));
        assert_eq!(counts, [1, 1, 2, 3]);
        assert_eq!(count_within(&calls[..0], 0), 0);
    }
}
