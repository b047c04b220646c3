//! A test oracle: decides each consistency model of registers by brute force, straight from its
//! definition. Tests compare the real checkers with it, on histories of a few operations.
//!
//! An operation with unknown outcome may or may not have happened. A *world* is one such choice for
//! all of them, and a history has a property if one of its worlds does. For example, a history
//! with a lost `write 1` and a read of 1 has two worlds. The world with the write explains the
//! read.
//!
//! This file builds the worlds, and its modules have the definitions:
//!
//! | module | content |
//! |---|---|
//! | `orders` | the enumeration of total orders, and sequential consistency |
//! | `real_time` | k-atomic, regular and safe registers |
//! | `causal` | the three kinds of causal consistency |
//! | `sessions` | the four session guarantees |

mod causal;
mod orders;
mod real_time;
mod sessions;

use tribunal_histories::{FailedCas, History, Operation, Outcome, Value};

pub(super) use self::real_time::staleness;
use super::Property;

/// An operation that happened, or may have.
#[derive(Clone, Debug)]
struct RegisterOp {
    /// The operation's process.
    session: u64,
    key: Option<Value>,
    kind: Access,
    invoked: u64,
    /// The completion event, or `None` if the outcome is unknown.
    completed: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
enum Access {
    Read(Value),
    /// A failed cas, which saw any value other than this one.
    ReadOther(Value),
    Write(Value),
    Cas(Value, Value),
}

/// Converts an operation. Returns `None` if it had no effect and observed nothing. In the tests'
/// histories, only a cas has a list as its argument: `[expected, new]`.
fn to_register_op(operation: &Operation, failed_cas: FailedCas) -> Option<RegisterOp> {
    let is_read = operation.f == "read";
    let mut completed = operation.completed;
    let kind = match (&operation.outcome, &operation.argument) {
        (Outcome::Ok(value), _) if is_read => Access::Read(value.clone()),
        // The history says that a cas fails only if it finds another value than it expects.
        (Outcome::Fail, Value::List(pair)) if failed_cas == FailedCas::Observed => {
            Access::ReadOther(pair[0].clone())
        }
        (Outcome::Fail, _) => return None,
        (Outcome::Info, _) if is_read => return None,
        (_, Value::List(pair)) => Access::Cas(pair[0].clone(), pair[1].clone()),
        (_, value) => Access::Write(value.clone()),
    };
    if operation.outcome == Outcome::Info {
        completed = None;
    }
    Some(RegisterOp {
        session: operation.process,
        key: operation.key.clone(),
        kind,
        invoked: operation.invoked,
        completed,
    })
}

/// Returns every possible set of operations: all that certainly happened, with any subset of those
/// whose outcome is unknown. Each world lists its operations in order of invocation.
fn possible_worlds(history: &History) -> Vec<Vec<RegisterOp>> {
    let operations = history.operations().expect("operations");
    let failed_cas = history.header.failed_cas;
    let all: Vec<RegisterOp> = operations
        .iter()
        .filter_map(|it| to_register_op(it, failed_cas))
        .collect();
    let unsure: Vec<usize> = (0..all.len())
        .filter(|&at| all[at].completed.is_none())
        .collect();
    // `chosen` is a bit mask over `unsure`.
    (0..1_u32 << unsure.len())
        .map(|chosen| {
            let has_happened = |at: usize| {
                let bit = unsure.iter().position(|&it| it == at);
                bit.is_none_or(|bit| has_bit(chosen, bit))
            };
            let happened = (0..all.len()).filter(|&at| has_happened(at));
            happened.map(|at| all[at].clone()).collect()
        })
        .collect()
}

fn has_bit(mask: u32, bit: usize) -> bool {
    mask >> bit & 1 == 1
}

/// Returns whether every bit of `mask` is also set in `of`.
fn is_subset(mask: u32, of: u32) -> bool {
    mask & !of == 0
}

/// Returns whether a history has a property. All registers are initially nil. Only k-atomicity uses
/// `k`.
pub(super) fn has_property(history: &History, property: Property, k: usize) -> bool {
    match property {
        Property::Regular | Property::Safe => real_time::is_regular_or_safe(history, property),
        Property::KAtomicity => staleness(history).is_some_and(|smallest| smallest <= k),
        _ => possible_worlds(history)
            .iter()
            .any(|ops| satisfies(ops, property)),
    }
}

/// Returns whether one world has a property that depends on sessions.
fn satisfies(ops: &[RegisterOp], property: Property) -> bool {
    match property {
        Property::Sequential => orders::is_sequential(ops),
        Property::PerKeySequential => orders::is_sequential_per_key(ops),
        Property::Causal => causal::is_causal(&split_cas(ops)),
        Property::CausalMemory => causal::is_causal_memory(&split_cas(ops)),
        Property::CausalConvergence => causal::is_causally_convergent(&split_cas(ops)),
        _ => sessions::has_session_guarantee(&split_cas(ops), property),
    }
}

/// Splits each cas into a read, and a write that follows the read in its session.
fn split_cas(ops: &[RegisterOp]) -> Vec<RegisterOp> {
    let split = |op: &RegisterOp| match &op.kind {
        Access::Cas(from, to) => {
            let half = |kind: Access| RegisterOp { kind, ..op.clone() };
            vec![
                half(Access::Read(from.clone())),
                half(Access::Write(to.clone())),
            ]
        }
        _ => vec![op.clone()],
    };
    ops.iter().flat_map(split).collect()
}

/// Returns whether `one` was invoked before `other` in the same session.
fn invoked_earlier_in_session(one: &RegisterOp, other: &RegisterOp) -> bool {
    one.session == other.session && one.invoked < other.invoked
}

/// Returns whether `ops` lists the operation at index `one` before the operation at `other`, in
/// the same session. This also orders the halves of a split cas, which share their invocation.
fn listed_earlier_in_session(ops: &[RegisterOp], one: usize, other: usize) -> bool {
    ops[one].session == ops[other].session && one < other
}
