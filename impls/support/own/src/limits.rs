//! The thresholds of size and number in the built-in protocols, and the two settings that lower
//! them.
//!
//! No search or simulation has a thousand waiting requests, or a message of 128 KiB. So each such
//! threshold goes through a function here. With the lowest settings, two items are enough to fill a
//! queue, or to split a transfer into two messages (*pages*).
//!
//! A setting is declared as `default in lowest..=highest`.

use serde::Serialize;
use tribunal_machine::limits::Limits;
use tribunal_machine::weight::ENTRY_WEIGHT;
use tribunal_search::bounds::{Setting, settings};

use crate::protocol::{Protocol, Setup};

settings! {
    /// The setting that shortens every queue.
    pub QUEUE_LIMIT = "queue-limit", 14 in 0..=14:
        "most requests or open transactions in any queue of a node, as a power of two; it only lowers the \
         usual limits";
    /// The setting that shortens every message, page and step.
    pub BATCH_LIMIT = "batch-limit", 21 in 0..=21:
        "most items in any message, page or step of background work, as a power of two; it only lowers the \
         usual limits";
}

/// The maximum number of client requests that a node works on. Each is repeated until it is done,
/// so many more would fill the links with copies.
const REQUESTS_MAX: usize = 1024;

/// The total bytes of waiting requests at which further ones are refused.
const QUEUE_BYTES_MAX: u64 = 16 << 20;

/// The reason for the refusal of a request that finds its queue full.
pub const QUEUE_IS_FULL: &str = "too many requests are waiting";

/// Returns the value of `setting`, capped at its maximum: a user's protocol may have a setting of
/// the same name, with any value.
fn exponent(setting: &Setting, setup: &Setup) -> u8 {
    setup.setting_or_default(setting).min(setting.most)
}

/// The length of a queue that has room for `usual` items in a server.
pub fn queue_length(usual: usize, setup: &Setup) -> usize {
    usual.min(1 << exponent(&QUEUE_LIMIT, setup))
}

/// The number of bytes at which a queue is full. The first request always has room.
pub(crate) fn queue_bytes(setup: &Setup) -> u64 {
    QUEUE_BYTES_MAX >> (QUEUE_LIMIT.default - exponent(&QUEUE_LIMIT, setup))
}

/// The size of a batch that has `usual` items in a server.
pub fn batch_length(usual: usize, setup: &Setup) -> usize {
    usual.min(1 << exponent(&BATCH_LIMIT, setup))
}

/// The size in bytes of a batch that has `usual` bytes in a server. The setting counts items, so it
/// is converted with `ENTRY_WEIGHT`, the size of a small entry of a log.
pub(crate) fn batch_bytes(usual: u64, setup: &Setup) -> u64 {
    usual.min(batch_length(usize::MAX, setup) as u64 * ENTRY_WEIGHT)
}

/// Returns the limits of an embedded Raft. Raft has one number for its queues and its batches.
/// Requests reach Raft from the queues of the outer protocol, and those would overflow if Raft's
/// queue were shorter. So Raft takes the greater of the two settings.
pub(crate) fn log_limits(setup: &Setup) -> Limits {
    let batch = batch_length(usize::MAX, setup);
    let queue = queue_length(usize::MAX, setup);

    // `Limits` stores a lowered limit in one byte. For a greater number, keep the usual limits.
    match u8::try_from(batch.max(queue)) {
        Ok(items) => Limits::lowered_to(items),
        Err(_) => Limits::default(),
    }
}

/// Returns whether a node of `P` must refuse a request, because requests with these sizes in bytes
/// are waiting.
///
/// A subprotocol refuses no requests: they serve those that the outer protocol has accepted.
pub fn is_queue_full<P: Protocol>(sizes: impl Iterator<Item = u64>, setup: &Setup) -> bool {
    if setup.outermost != P::NAME {
        return false;
    }
    let (count, bytes) = sizes.fold((0, 0), |(count, bytes), size| (count + 1, bytes + size));
    count >= queue_length(REQUESTS_MAX, setup) || bytes >= queue_bytes(setup)
}

/// The number of bytes that a call takes in a message.
pub fn size_of_call(call: &impl Serialize) -> u64 {
    let counted = postcard::serialize_with_flavor(call, postcard::ser_flavors::Size::default());
    counted.expect("what travels can be written") as u64
}
