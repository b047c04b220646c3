//! Puts a version's writer and readers before all later writers, with a linear number of edges.
//!
//! If m writes follow a version in an unknown order, each of its n readers precedes each of the m
//! writers. A *junction*, a vertex that is no transaction, turns these n × m edges into n + m. An
//! `ON` (onward) edge continues the edge that entered the junction.
//!
//! An *updater* is a reader that is also a later writer. An updater must precede the other writers
//! but not itself, so it gets another junction. Here, R and U read the version of W, and U and V
//! write later:
//!
//! ```text
//! W --ww--\             /--on--> U
//!          junction ---<
//! R --rw--/             \--on--> V
//!
//! U --rw--> junction ------on--> V
//! ```
//!
//! Each end of an edge is a `TxnOp`: a transaction, with the read or write that causes the edge.

use crate::transactions::graph::{EdgeSink, ON, RW, UW, WW};
use crate::transactions::versions::{TxnOp, VersionIndex, txn_of};

impl VersionIndex<'_> {
    /// Puts the `write` and the `reads` of a version before all `later` writes, which follow the
    /// version in an unknown order. `write` is `None` for the initial version. Both lists are
    /// sorted by transaction.
    pub(super) fn precede(
        &self,
        sink: &mut EdgeSink,
        write: Option<TxnOp>,
        reads: &[TxnOp],
        later: &[TxnOp],
    ) {
        if later.is_empty() {
            return;
        }

        // The junction leads to all later writers. So a transaction that is one of them must not
        // enter it, or it would precede itself.
        let is_later_writer = |op: &TxnOp| later.binary_search_by_key(&txn_of(op), txn_of).is_ok();
        let junction = sink.add_junction();
        match write.filter(|op| self.has_effect(op)) {
            // The version's writer is a later writer itself. For example, it appended 1 and 2, and
            // the longest read is `[1]`. Give it direct edges to the others.
            Some(write) if is_later_writer(&write) => {
                let others = later.iter().filter(|other| txn_of(other) != txn_of(&write));
                others.for_each(|&other| sink.add(WW, write, other));
            }
            Some(write) => sink.add(WW, write, junction),
            None => {}
        }

        let (mut updaters, readers): (Vec<TxnOp>, Vec<TxnOp>) =
            reads.iter().partition(|op| is_later_writer(op));
        updaters.dedup_by_key(|&mut (txn, _)| txn);
        for op in readers {
            sink.add(RW, op, junction);
        }
        for &writer in later {
            sink.add(ON, junction, writer);
        }
        precede_as_updaters(sink, &updaters, later);
    }
}

/// Puts the `updaters` before all other `later` writers, through junctions of their own.
fn precede_as_updaters(sink: &mut EdgeSink, updaters: &[TxnOp], later: &[TxnOp]) {
    if updaters.is_empty() {
        return;
    }
    if updaters.len() > 1 {
        precede_each_other(sink, updaters, later);
    }

    // This junction leads to the later writers that are not updaters.
    let junction = sink.add_junction();
    for &op in updaters {
        sink.add(RW, op, junction);
    }
    // Another write between an updater's read and its write would be a lost update. So at
    // levels that forbid those, the updater wrote first. `UW`, the write-write edge of an
    // update, counts only at these levels. With several updaters, an update is lost anyway.
    if let [(txn, _)] = updaters
        && let Ok(write) = later.binary_search_by_key(txn, txn_of)
    {
        sink.add(UW, later[write], junction);
    }
    for writer in later {
        if updaters
            .binary_search_by_key(&txn_of(writer), txn_of)
            .is_err()
        {
            sink.add(ON, junction, *writer);
        }
    }
}

/// Puts the read of each updater before the writes of all other updaters. One chain of
/// junctions in each direction keeps the number of edges linear. This is the forward chain for
/// the updaters A, B and C. Each read reaches the writes to its left, and never its own:
///
/// ```text
/// read of B         read of C
///     | rw              | rw
/// junction <--on--- junction <--on--- junction
///     | on              | on              | on
/// write of A        write of B        write of C
/// ```
fn precede_each_other(sink: &mut EdgeSink, updaters: &[TxnOp], later: &[TxnOp]) {
    let write_of = |txn: u32| later[later.partition_point(|op| txn_of(op) < txn)];
    for is_forward in [true, false] {
        // The junction that leads to all transactions visited so far in this direction.
        let mut chain: Option<TxnOp> = None;
        for forward in 0..updaters.len() {
            let backward = updaters.len() - 1 - forward;
            let reader = updaters[if is_forward { forward } else { backward }];
            let next = sink.add_junction();
            if let Some(chain) = chain {
                sink.add(RW, reader, chain);
                sink.add(ON, next, chain);
            }
            sink.add(ON, next, write_of(txn_of(&reader)));
            chain = Some(next);
        }
    }
}
