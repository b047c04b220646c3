//! The operations of each object: their standard names, common alternatives, and signatures.
//!
//! Imported logs and users' drivers name and record operations in many ways. This file has the
//! three tables that bring them into one form:
//!
//! 1. The standard names of each object's operations. `canonical_name` finds the one for a synonym:
//!    `enqueue` for `offer`, in a queue.
//! 2. The `Signature` of each operation. It says which value a completion gets: a write repeats its
//!    argument, and a read has its response. No other table says what an operation takes and
//!    returns.
//! 3. The operations that are special cases of others. `general_form` turns `withdraw 5` into
//!    `add -5`.
//!
//! As in Jepsen, `f` is the name of an operation. `normalize` removes its case and its separators.

use std::sync::LazyLock;

use rustc_hash::FxHashMap;

use self::AnswerKind::{Ack, NilIsAnswer, NilIsArgument};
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
/// Logs with offsets, like Kafka's. The first three operations carry messages. The others only
/// manage or inspect the clients.
pub const OFFSET_LOG: &[&str] = &[
    "send",
    "poll",
    "txn",
    "assign",
    "subscribe",
    "crash",
    "debug-topic-partitions",
    "commit-offset",
    "committed-offset",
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

/// The objects against which a file's operations are matched. If several have the same operations,
/// the first one wins. `REGISTER`, `SET` and `LOCK` are covered by `CAS_REGISTER`, `MULTISET` and
/// `LEASE`, which have all their operations.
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
    // Transactions, mixed with single reads and writes.
    &["txn", "read", "write"],
];

/// The object's standard name for an operation that may have another name.
pub fn canonical_name(object: &[&'static str], f: &str) -> Option<&'static str> {
    let plain = normalize(f);
    let is_synonym = |standard: &&&str| synonyms::means("call", standard, &plain);
    let same = object
        .iter()
        .find(|standard| self::normalize(standard) == plain);
    same.or_else(|| object.iter().find(is_synonym)).copied()
}

/// Returns true if `f` is a name or a synonym of some object's operation.
pub fn is_known(f: &str) -> bool {
    general_form(f).is_some() || ALL.iter().any(|object| canonical_name(object, f).is_some())
}

/// Replaces the name of an event's operation by the standard name.
pub fn canonicalize(event: &mut Event, object: &[&'static str]) {
    if !object.contains(&event.f.as_str())
        && let Some(standard) = canonical_name(object, &event.f)
    {
        event.f = standard.to_owned();
    }
}

/// The arguments and the response of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The number of arguments besides the key, in a file that lists them.
    pub arguments: usize,
    /// True if the operation reads or removes, so that a single value in its record is the
    /// response.
    pub is_query: bool,
    /// The role of the response in a history.
    pub answer: AnswerKind,
}

/// The role of an operation's response in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerKind {
    /// The response only acknowledges. The history has the argument, whatever a driver returned.
    Ack,
    /// The history has the response, or the argument if the response is nil.
    NilIsArgument,
    /// The history has the response, even if it is nil.
    NilIsAnswer,
}

impl Signature {
    const fn update(arguments: usize, answer: AnswerKind) -> Signature {
        Signature {
            arguments,
            is_query: false,
            answer,
        }
    }

    const fn query(answer: AnswerKind) -> Signature {
        Signature {
            arguments: 0,
            is_query: true,
            answer,
        }
    }
}

/// Each signature with its operations, as `normalize` spells them.
const SIGNATURES: [(Signature, &str); 8] = [
    (
        Signature::update(1, Ack),
        "write put append add enqueue commitoffset",
    ),
    (Signature::update(2, Ack), CAS_NAMES),
    (Signature::update(3, Ack), "transfer"),
    (Signature::update(1, NilIsArgument), "txn"),
    (Signature::update(1, NilIsAnswer), "send echo"),
    (Signature::update(0, NilIsArgument), NO_ARGUMENT_NAMES),
    (Signature::query(NilIsAnswer), "poll committedoffset"),
    (Signature::query(NilIsArgument), QUERY_NAMES),
];
const CAS_NAMES: &str = "cas compareandset compareandswap compareexchange checkandset testandset";
const QUERY_NAMES: &str = "generate read get r load fetch select value balance list members \
    smembers size scard len length peek pop dequeue deq take receive consume shift lpop rpop \
    popfront popback peekfront peekback pollmin peekmin drain getall";
const NO_ARGUMENT_NAMES: &str = "clear delete del unset rm acquire lock trylock tryacquire \
    tryacquirelock acquirelock release unlock releaselock renew guarded increment incr inc \
    decrement decr dec getandincrement getanddecrement incrementandget decrementandget begin \
    commit rollback rlock runlock readlock readunlock wlock wunlock writelock writeunlock \
    lockshared unlockshared acquireread releaseread acquirewrite releasewrite";

/// Returns the signature of an operation. An unlisted one takes one argument, and its response is
/// kept.
pub fn signature(f: &str) -> Signature {
    static BY_NAME: LazyLock<FxHashMap<&str, Signature>> = LazyLock::new(|| {
        let rows = SIGNATURES.iter();
        rows.flat_map(|&(signature, names)| names.split(' ').map(move |f| (f, signature)))
            .collect()
    });
    let listed = BY_NAME.get(f).or_else(|| BY_NAME.get(&*normalize(f)));
    *listed.unwrap_or(&Signature::update(1, NilIsArgument))
}

/// Short for [`Signature::is_query`].
pub(crate) fn is_query(f: &str) -> bool {
    // A shortcut: an import asks several times for each record, and most have one of these names.
    match f {
        "read" => true,
        "write" | "cas" => false,
        _ => signature(f).is_query,
    }
}

/// If `f` is a special case of another operation, returns that one, and the change to the argument
/// that it needs.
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

/// The change to the value of an operation that its [`general_form`] replaces.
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
