//! Counts the bytes that wait for the disk, so that the host can apply backpressure.
//!
//! Nothing else slows down a node whose disk is behind: its peers' disks can make a quorum without
//! it, and outputs that wait for it pile up as well.

use std::hash::Hasher;

use crate::untyped::AnyValue;

/// The size of the backlog, in bytes, at which clients are refused.
const BYTES_MAX: u64 = 16 << 20;

/// The cost of a persist apart from its records: its boxes, and the outputs that wait for it.
const PERSIST_BYTES: u64 = 256;

/// The size of the *persists* (requests to write records) that have not yet been handed to the
/// disk.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    bytes: u64,
}

impl Backlog {
    pub(super) fn add(&mut self, persist: &dyn AnyValue) {
        // A hash reads every byte of any type, and unlike an encoding, it copies none.
        let mut counter = ByteCounter(PERSIST_BYTES);
        persist.feed(&mut counter);
        self.bytes += counter.finish();
    }

    pub(super) fn clear(&mut self) {
        self.bytes = 0;
    }

    pub(super) fn refuses_clients(&self) -> bool {
        self.bytes >= BYTES_MAX
    }

    /// Returns whether peers have filled the backlog to twice the limit for clients. The node then
    /// takes no input until its disk catches up, like a paused process.
    pub(super) fn stalls_node(&self) -> bool {
        self.bytes >= 2 * BYTES_MAX
    }
}

/// A hasher that only counts the bytes that it is given.
struct ByteCounter(u64);

impl Hasher for ByteCounter {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len() as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_large_persists_fill_the_backlog_like_many_small_ones() {
        let fills_after = |persist: &dyn AnyValue| {
            let mut backlog = Backlog::default();
            let mut add = |_: &u32| {
                backlog.add(persist);
                backlog.refuses_clients()
            };
            (1..).find(&mut add).unwrap()
        };
        assert_eq!(fills_after(&"x".repeat(1 << 20)), 16);
        assert_eq!(fills_after(&()), 65_536);
    }
}
