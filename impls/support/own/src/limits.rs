//! The thresholds for full queues and large messages in the built-in protocols, and the two
//! settings that lower them.
//!
//! A server refuses requests once about a thousand are waiting, and splits a transfer into messages
//! (*pages*) of about 128 KiB. No search or simulation gets that far, so the code behind these
//! thresholds would never be checked. Each threshold therefore goes through a function here, which
//! takes the server's value, `usual`, and lowers it if a setting says so. With the lowest settings,
//! two items are enough to fill a queue, or to need two pages.
//!
//! A setting is declared as `default in lowest..=highest`. Both settings are exponents:
//! `queue-limit=3` allows 8 items. Their defaults are their highest values, which lower nothing.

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

/// The number of bytes at which a queue is full. Only waiting requests count, so an empty queue
/// takes a request of any size.
pub(crate) fn queue_bytes(setup: &Setup) -> u64 {
    // Each step by which the setting is below its default halves the number of items. Halve the
    // bytes too.
    let halvings = QUEUE_LIMIT.default - exponent(&QUEUE_LIMIT, setup);
    QUEUE_BYTES_MAX >> halvings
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

/// Returns the limits for a Raft that runs inside another protocol, as its replicated log.
///
/// There are two settings here, but Raft has a single number for both its queue and its batches.
/// Its requests come from the outer protocol's queue. If Raft took a lower `batch-limit`, its queue
/// would be the shorter one, and would overflow. So Raft takes the greater of the two settings.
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
/// Only the outermost protocol, which clients talk to, refuses requests. If `P` runs inside another
/// protocol, each of its requests is a part of work that the outer protocol has already accepted.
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
