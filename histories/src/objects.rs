//! The names of the operations of each object: the standard ones, and common alternatives.

use crate::Event;
use crate::synonyms::{self, normalize};

/// Registers.
pub const REGISTER: &[&str] = &["read", "write"];
/// Registers with compare-and-set.
pub const CAS_REGISTER: &[&str] = &["read", "write", "cas"];
/// Registers with operations that read and write in one step.
pub const RMW_REGISTER: &[&str] = &[
    "read",
    "write",
    "cas",
    "swap",
    "add",
    "increment",
    "decrement",
    "add-and-get",
    "get-and-add",
];
/// A key-value store.
pub const KV: &[&str] = &["get", "put", "cas", "delete", "append"];
/// A list that only grows.
pub const LOG: &[&str] = &["append", "read"];
/// A set.
pub const SET: &[&str] = &["add", "insert", "remove", "contains", "read", "size"];
/// A multiset.
pub const MULTISET: &[&str] = &[
    "add", "insert", "remove", "contains", "count", "read", "size",
];
/// A counter.
pub const COUNTER: &[&str] = &[
    "add",
    "increment",
    "decrement",
    "add-and-get",
    "get-and-add",
    "read",
];
/// A queue.
pub const QUEUE: &[&str] = &["enqueue", "dequeue", "peek"];
/// A queue that is emptied at the end.
pub const DRAINED: &[&str] = &["enqueue", "dequeue", "drain"];
/// A stack.
pub const STACK: &[&str] = &["push", "pop", "peek"];
/// A double-ended queue.
pub const DEQUE: &[&str] = &[
    "push_front",
    "pop_front",
    "peek_front",
    "push_back",
    "pop_back",
    "peek_back",
];
/// A priority queue.
pub const PRIORITY_QUEUE: &[&str] = &["insert", "poll", "peek", "poll-min", "peek-min"];
/// Generators of unique ids.
pub const UNIQUE_IDS: &[&str] = &["generate"];
/// Logs with offsets, like Kafka's. Operations after the first three do not identify the object.
pub const OFFSET_LOG: &[&str] = &[
    "send",
    "poll",
    "txn",
    "assign",
    "subscribe",
    "crash",
    "debug-topic-partitions",
];
/// A lock, or a semaphore.
pub const LOCK: &[&str] = &["acquire", "release"];
/// A lock that can expire.
pub const LEASE: &[&str] = &["acquire", "renew", "guarded", "release"];
/// A lock for several readers or one writer.
pub const READERS_WRITER_LOCK: &[&str] = &[
    "read-acquire",
    "read-release",
    "write-acquire",
    "write-release",
];
/// Accounts.
pub const BANK: &[&str] = &["transfer", "read"];
/// Several registers at once.
pub const TRANSACTIONS: &[&str] = &["txn"];

/// All objects. If several have the same operations, the first one wins.
pub(crate) const ALL: [&[&str]; 18] = [
    CAS_REGISTER,
    KV,
    RMW_REGISTER,
    UNIQUE_IDS,
    OFFSET_LOG,
    LOG,
    MULTISET,
    COUNTER,
    QUEUE,
    DRAINED,
    STACK,
    DEQUE,
    PRIORITY_QUEUE,
    LEASE,
    READERS_WRITER_LOCK,
    BANK,
    TRANSACTIONS,
    &["txn", "read", "write"],
];

/// The object's standard name for an operation that may have another name.
pub fn canonical_name(object: &[&'static str], f: &str) -> Option<&'static str> {
    let plain = normalize(f);
    let is_other = |usual: &&&str| synonyms::means("call", usual, &plain);
    let same = object.iter().find(|usual| self::normalize(usual) == plain);
    same.or_else(|| object.iter().find(is_other)).copied()
}

/// Whether some object has an operation that may be called so.
pub fn is_known(f: &str) -> bool {
    general_form(f).is_some() || ALL.iter().any(|object| canonical_name(object, f).is_some())
}

/// Replaces the name of an event's operation by the standard name.
pub fn canonicalize(event: &mut Event, object: &[&'static str]) {
    if !object.contains(&event.f.as_str())
        && let Some(usual) = canonical_name(object, &event.f)
    {
        event.f = usual.to_owned();
    }
}

/// Whether an operation only reads, so that the single value of a call is its answer.
pub(crate) fn is_read_only(f: &str) -> bool {
    match f {
        "read" | "get" => true,
        "write" | "cas" | "txn" | "put" | "append" | "delete" => false,
        _ => synonyms::meaning("takes", &normalize(f)) == Some("asks"),
    }
}

/// The number of arguments besides the key.
pub(crate) fn argument_count(f: &str) -> usize {
    match synonyms::meaning("takes", &normalize(f)) {
        Some("asks" | "nothing") => 0,
        Some("pair") => 2,
        Some(_) => 3,
        None => 1,
    }
}

/// Translates an operation that is a special case of another one, with the change to its value.
pub(crate) fn general_form(f: &str) -> Option<(&'static str, ArgumentChange)> {
    use ArgumentChange::{IfAbsent, Same, Times};
    Some(match &*normalize(f) {
        "getandincrement" | "fetchandincrement" | "fetchadd" | "fetchandadd" | "getandadd" => {
            ("get-and-add", Times(1))
        }
        "getanddecrement" | "fetchanddecrement" | "fetchsub" | "fetchandsub" => {
            ("get-and-add", Times(-1))
        }
        "incrementandget" | "addfetch" | "incrby" | "addandget" => ("add-and-get", Times(1)),
        "decrementandget" | "subfetch" | "decrby" => ("add-and-get", Times(-1)),
        "setnx" | "setifabsent" | "setifnotexists" | "putifabsent" | "insertifabsent"
        | "createifabsent" => ("cas", IfAbsent),
        "setxx" => ("write", Same),
        "getset" | "getandset" | "exchange" | "xchg" => ("swap", Same),
        "deposit" => ("add", Times(1)),
        "withdraw" => ("add", Times(-1)),
        // Sets in Redis and in programming languages.
        "sadd" => ("add", Same),
        "srem" => ("remove", Same),
        "sismember" | "ismember" | "includes" => ("contains", Same),
        "smembers" => ("read", Same),
        "scard" => ("size", Same),
        _ => return None,
    })
}

/// The change to the value of an operation that [another] one replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArgumentChange {
    Same,
    /// The value times this factor. A missing value counts as 1.
    Times(i64),
    /// The value is written only if there is none.
    IfAbsent,
}

#[doc(hidden)] // former names
pub use self::{canonical_name as usual, canonicalize as spell};
