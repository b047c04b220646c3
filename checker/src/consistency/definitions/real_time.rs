//! Defines the consistency models that depend on real time, for the brute-force test oracle.
//!
//! - k-atomic: some order respects real time, and each read returns one of the last k values.
//! - Regular: for each read, some order of that read and all writes respects real time, and has
//!   the read return the newest value.
//! - Safe: like regular, but a read that overlaps a write may return anything.
//!
//! A *world* is one choice of the operations with unknown outcome that happened. k-atomicity has to
//! hold in one world. For a regular or safe register, each read may have its own.

use tribunal_histories::History;

use super::orders::{any_order, is_legal_order, max_staleness};
use super::{Access, RegisterOp, possible_worlds};
use crate::consistency::Property;

/// Returns whether `one` completed before `other` began.
fn precedes_in_time(one: &RegisterOp, other: &RegisterOp) -> bool {
    one.completed.is_some_and(|at| at < other.invoked)
}

/// Returns the smallest k for which the history is k-atomic.
pub(in crate::consistency) fn staleness(history: &History) -> Option<usize> {
    let mut smallest = None::<usize>;
    for ops in possible_worlds(history) {
        any_order(
            &ops,
            &|one, other| precedes_in_time(one, other),
            &mut |order| {
                if let Some(stale) = max_staleness(order) {
                    smallest = Some(smallest.map_or(stale, |it| it.min(stale)));
                }
                // Reject the order, so that `any_order` tries them all.
                false
            },
        );
    }
    smallest
}

/// Checks a regular or safe register.
///
/// These models constrain each read separately, and do not make a cas atomic. So a successful cas
/// counts as a read when it is checked itself, and as a plain write when another read is checked.
pub(super) fn is_regular_or_safe(history: &History, property: Property) -> bool {
    let worlds = possible_worlds(history);
    // The smallest world has only the certain operations, and the largest has all.
    let certain = worlds.iter().min_by_key(|ops| ops.len()).expect("a world");
    let possible = worlds.iter().max_by_key(|ops| ops.len()).expect("a world");

    let mut reads = certain
        .iter()
        .filter(|op| !matches!(op.kind, Access::Write(_)));
    reads.all(|read| {
        let may_return_anything = property == Property::Safe && overlaps_a_write(read, possible);
        may_return_anything || worlds.iter().any(|ops| is_regular_read(read, ops))
    })
}

/// Returns whether a write in `ops` overlaps `read`.
fn overlaps_a_write(read: &RegisterOp, ops: &[RegisterOp]) -> bool {
    let mut writes = ops.iter().filter(|op| is_other_write(op, read));
    writes.any(|write| !precedes_in_time(write, read) && !precedes_in_time(read, write))
}

/// Returns whether some real-time order of `read` and the writes in `ops` explains the read.
fn is_regular_read(read: &RegisterOp, ops: &[RegisterOp]) -> bool {
    let writes = ops.iter().filter(|op| is_other_write(op, read));
    let ops: Vec<RegisterOp> = writes.map(write_half).chain([read_half(read)]).collect();
    any_order(
        &ops,
        &|one, other| precedes_in_time(one, other),
        &mut is_legal_order,
    )
}

/// Returns whether `op` writes to the key of `read`, and is not the same cas as `read`.
fn is_other_write(op: &RegisterOp, read: &RegisterOp) -> bool {
    let is_write = matches!(op.kind, Access::Write(_) | Access::Cas(..));
    is_write && op.key == read.key && op.invoked != read.invoked
}

/// Reduces a cas to its write. Returns any other operation unchanged.
fn write_half(op: &RegisterOp) -> RegisterOp {
    match &op.kind {
        Access::Cas(_, value) => RegisterOp {
            kind: Access::Write(value.clone()),
            ..op.clone()
        },
        _ => op.clone(),
    }
}

/// Reduces a cas to its read. Returns any other operation unchanged.
fn read_half(op: &RegisterOp) -> RegisterOp {
    match &op.kind {
        Access::Cas(from, _) => RegisterOp {
            kind: Access::Read(from.clone()),
            ..op.clone()
        },
        _ => op.clone(),
    }
}
