//! Names and helpers for the single operations of the built-in workloads.

use tribunal_checker::jobs::RUNS;
use tribunal_checker::offset_log::{COMMIT_OFFSET, COMMITTED_OFFSET};
use tribunal_checker::watches;
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

/// A pseudo-operation for the list of those that a system does not support. A system whose values
/// are only numbers lists it, because its cas cannot expect nil as the old value.
pub const CAS_FROM_NIL: &str = "cas from nil";

/// Adds 1 to a counter.
pub(super) const INCREMENT: &str = "increment";
/// Takes a lock, if it is free.
pub(super) const ACQUIRE: &str = "acquire";
/// Gives a lock back.
pub(super) const RELEASE: &str = "release";

/// A transaction whose reads are a single search for keys by value. Key 7 holds either 7 or nil,
/// and so on. So a search for the values 7 and 8 amounts to a read of the keys 7 and 8, and the
/// history records it as an ordinary transaction.
pub const SCAN: &str = "scan";

/// The key in a *step* of a transaction, which is one micro-operation such as `["append", 7, 1]`.
pub fn key_of_step(step: &Value) -> Option<&Value> {
    step.as_list()?.get(1)
}

/// Returns whether an operation of a built-in workload may change something. Unknown operations
/// count as writes.
pub(super) fn is_write(invocation: &Invocation) -> bool {
    let is_read = |step: &Value| matches!(step, Value::List(it) if it.first() == Some(&"r".into()));
    match (&*invocation.f, &invocation.value) {
        ("read" | "get" | "poll" | RUNS | watches::WATCH, _) => false,
        // A commit changes no log, so its success must not pass for a sign that sends work.
        (COMMIT_OFFSET | COMMITTED_OFFSET, _) => false,
        ("txn" | "scan", Value::List(steps)) => !steps.iter().all(is_read),
        _ => true,
    }
}

/// Builds an operation. The key is nil if the value names several keys.
pub(super) fn op(f: &str, key: impl Into<Value>, value: Value) -> Invocation {
    Invocation {
        f: f.to_owned(),
        key: key.into(),
        value,
    }
}

pub(super) fn read(key: i64) -> Invocation {
    op("read", key, Value::Null)
}

/// Returns the value that a key probably has after a completion, if the completion shows it. An
/// unknown outcome counts as a success.
pub fn value_after(invocation: &Invocation, completion: &Completion) -> Option<Value> {
    match (completion, &invocation.value) {
        (Completion::Ok(value), _) if invocation.f == "read" => Some(value.clone()),
        // A cas has `[old, new]`. A cas that found another value completes as `Refused`.
        (Completion::Ok(_) | Completion::Info(_), Value::List(pair)) => pair.last().cloned(),
        (Completion::Ok(_) | Completion::Info(_), Value::Null) => None,
        (Completion::Ok(_) | Completion::Info(_), value) => Some(value.clone()),
        (Completion::Fail(_) | Completion::Refused(_), _) => None,
    }
}
