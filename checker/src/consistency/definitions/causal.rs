//! Defines the three kinds of causal consistency, for the brute-force test oracle.
//!
//! A *causal order* is a partial order that contains the order of each session. Each kind needs a
//! causal order in which every read returns the last write in some total order of its causal past.
//! The kinds differ in how many reads must share that total order.
//!
//! Operations are given by their indices in `ops`. Each cas has already been split into a read and
//! a write.

use tribunal_histories::Value;

use super::orders::any_permutation;
use super::{Access, RegisterOp, has_bit, is_subset, listed_earlier_in_session};

/// Causal consistency: each read has its own total order.
pub(super) fn is_causal(ops: &[RegisterOp]) -> bool {
    any_causal_order(ops, &|causal| {
        (0..ops.len()).all(|op| any_order_of_past_explains(ops, causal, op, &|other| other == op))
    })
}

/// Causal memory: a read's total order must also explain the earlier reads of its session.
pub(super) fn is_causal_memory(ops: &[RegisterOp]) -> bool {
    any_causal_order(ops, &|causal| {
        (0..ops.len()).all(|op| {
            let must_explain =
                |other: usize| other == op || listed_earlier_in_session(ops, other, op);
            any_order_of_past_explains(ops, causal, op, &must_explain)
        })
    })
}

/// Causal convergence: all reads share one total order of all operations.
pub(super) fn is_causally_convergent(ops: &[RegisterOp]) -> bool {
    any_causal_order(ops, &|causal| {
        let all: Vec<usize> = (0..ops.len()).collect();
        let precedes = |one: usize, other: usize| causal.precedes(one, other);
        any_permutation(&all, &precedes, &mut |order| {
            (0..ops.len()).all(|op| {
                let past = order.iter().copied().filter(|&it| precedes(it, op));
                returns_last_write(ops, past, op)
            })
        })
    })
}

/// Returns whether some total order of `op` and its causal past explains the responses of the
/// operations that `must_explain` selects.
fn any_order_of_past_explains(
    ops: &[RegisterOp],
    causal: &CausalOrder,
    op: usize,
    must_explain: &dyn Fn(usize) -> bool,
) -> bool {
    let precedes = |one: usize, other: usize| causal.precedes(one, other);
    let past: Vec<usize> = (0..ops.len())
        .filter(|&it| precedes(it, op) || it == op)
        .collect();
    any_permutation(&past, &precedes, &mut |order| {
        let mut selected = (0..order.len()).filter(|&at| must_explain(order[at]));
        selected.all(|at| returns_last_write(ops, order[..at].iter().copied(), order[at]))
    })
}

/// Returns whether `op` saw the last value that the `earlier` operations wrote to its key. A write
/// sees nothing, so it always passes.
fn returns_last_write(ops: &[RegisterOp], earlier: impl Iterator<Item = usize>, op: usize) -> bool {
    let written = earlier.filter(|&it| ops[it].key == ops[op].key);
    let written = written.filter_map(|it| match &ops[it].kind {
        Access::Write(value) => Some(value),
        _ => None,
    });
    let last = written.last().unwrap_or(&Value::Null);
    match &ops[op].kind {
        Access::Read(value) => value == last,
        Access::ReadOther(old) => old != last,
        _ => true,
    }
}

/// Returns whether `accepts` accepts some causal order of `ops`.
fn any_causal_order(ops: &[RegisterOp], accepts: &dyn Fn(&CausalOrder) -> bool) -> bool {
    let pairs = (0..ops.len()).flat_map(|other| (0..other).map(move |one| (one, other)));
    let (in_session, undecided): (Vec<_>, Vec<_>) =
        pairs.partition(|&(one, other)| listed_earlier_in_session(ops, one, other));

    let mut causal = CausalOrder {
        pasts: vec![0; ops.len()],
    };
    for (one, other) in in_session {
        causal.pasts[other] |= 1 << one;
    }
    causal.any_extension(&undecided, accepts)
}

struct CausalOrder {
    /// For each operation, a bit mask of the operations that precede it.
    pasts: Vec<u32>,
}

impl CausalOrder {
    fn precedes(&self, one: usize, other: usize) -> bool {
        has_bit(self.pasts[other], one)
    }

    fn is_transitive(&self) -> bool {
        (0..self.pasts.len()).all(|op| {
            let mut past = (0..self.pasts.len()).filter(|&it| self.precedes(it, op));
            past.all(|it| is_subset(self.pasts[it], self.pasts[op]))
        })
    }

    /// Returns whether `accepts` accepts some partial order that contains this one. Each undecided
    /// pair is tried unordered and in both directions.
    fn any_extension(
        &mut self,
        undecided: &[(usize, usize)],
        accepts: &dyn Fn(&CausalOrder) -> bool,
    ) -> bool {
        let Some((&(one, other), rest)) = undecided.split_first() else {
            return self.is_transitive() && accepts(self);
        };
        if self.any_extension(rest, accepts) {
            return true;
        }

        for (first, second) in [(one, other), (other, one)] {
            self.pasts[second] |= 1 << first;
            let found = self.any_extension(rest, accepts);
            self.pasts[second] &= !(1 << first);
            if found {
                return true;
            }
        }
        false
    }
}
