//! Says which cycles of a dependency graph each isolation guarantee forbids.
//!
//! The kinds of edges are bits in an `EdgeMask`. In addition to `WW`, `WR` and `RW`, there are:
//!
//! - `SO` and `RT`, for session order and real time.
//! - `UW`, a write-write edge that holds only if updates cannot be lost. It assumes that a
//!   transaction which read a version and wrote the key wrote the very next version.
//! - `ON` ("onward"), which leaves a *junction*. That is a vertex that only saves edges: if 100
//!   readers missed 100 appends, each reader has an `RW` edge to a junction, which has an `ON` edge
//!   to each writer. So `RW` followed by `ON` counts as one `RW` edge.
//!
//! A *walk* is a path that may repeat vertices. A `WalkRule` is a small automaton that says which
//! edge may come next. It returns its next state, or `None` if the edge may not be taken.

use crate::transactions::graph::{EdgeMask, ON, RT, RW, SO, UW, WR, WW, WalkRule};
use crate::transactions::level::Guarantee::*;
use crate::transactions::level::{ExtraOrder, Guarantee};

/// A read-write edge of a transaction that only reads. Only update serializability marks these. It
/// takes the one bit that the other kinds leave free.
pub(in crate::transactions) const RO: EdgeMask = 128;
/// The read-write edges of any transaction, read-only or not.
pub(super) const ANY_RW: EdgeMask = RW | RO;

/// Returns the kinds of edges that a level has in addition to the dependencies between versions.
pub(in crate::transactions) const fn extra_edges(keeps_to: ExtraOrder) -> EdgeMask {
    match keeps_to {
        ExtraOrder::Nothing => ON,
        ExtraOrder::Sessions => ON | SO,
        ExtraOrder::Time => ON | SO | RT,
    }
}

/// Returns the kinds of dependency edges, other than read-write, that count under a guarantee. `UW`
/// edges count only if it forbids lost updates. Otherwise, another transaction may have written
/// between the read and the write, so the assumption behind `UW` may be wrong.
pub(super) fn dependencies(guarantee: Guarantee) -> EdgeMask {
    match guarantee {
        ReadUncommitted => WW,
        _ if guarantee.implies(CursorStability) => WW | WR | UW,
        _ => WW | WR,
    }
}

/// Returns the rule for the closed walks that a guarantee forbids. The rule is inexact in two ways:
///
/// - For parallel snapshot isolation and update serializability, it also matches allowed cycles.
/// - Monotonic atomic view, read atomic, causal consistency and cursor stability also forbid
///   certain patterns with a read-write edge. The rule ignores those, and the caller checks them
///   separately.
pub(super) fn walk_rule(guarantee: Guarantee, extra: EdgeMask) -> WalkRule {
    let back = dependencies(guarantee) | extra;
    match guarantee {
        // No two read-write edges in a row (Cerone & Gotsman 2018, theorem 10). The rule has two
        // states, and is in state 1 directly after a read-write edge.
        SnapshotIsolation | ParallelSnapshotIsolation => {
            WalkRule::new(2, |state, kind| match kind {
                RW => (state == 0).then_some(1),
                ON => Some(state),
                _ => (kind & back != 0).then_some(0),
            })
        }
        // Each read-write edge must follow a write-read, session or real-time edge (Cerone et al.
        // 2017, fig. 4). State 1 means that the last edge was of such a kind. A read-write edge
        // leads to state 0, so two in a row are ruled out here too.
        Prefix => WalkRule::new(2, |state, kind| match kind {
            RW => (state == 1).then_some(0),
            ON => Some(state),
            WW => Some(0),
            // Prefix consistency allows lost updates, so `back` lacks `UW`.
            _ => (kind & back != 0).then_some(1),
        }),
        UpdateSerializable | RepeatableRead | Serializable => WalkRule::along(back | ANY_RW),
        _ => WalkRule::along(back),
    }
}

/// Returns true if every cycle that `walk_rule` matches is really forbidden. The two exceptions
/// forbid a cycle by its number of read-write edges, which a `WalkRule` does not count.
pub(in crate::transactions) const fn is_decided_by_kinds(guarantee: Guarantee) -> bool {
    !matches!(guarantee, ParallelSnapshotIsolation | UpdateSerializable)
}
