//! Enumerates the total orders of a few operations, and uses them to define sequential consistency.
//!
//! An order is *legal* if each read returns the last value that was written to its key before it.
//! The functions `any_…` stop at the first order that their callback accepts.

use tribunal_histories::Value;

use super::{Access, RegisterOp, invoked_earlier_in_session};

/// Returns whether some legal order of all operations keeps the order of each session.
pub(super) fn is_sequential(ops: &[RegisterOp]) -> bool {
    any_order(
        ops,
        &|one, other| invoked_earlier_in_session(one, other),
        &mut is_legal_order,
    )
}

/// Returns whether the operations on each key are sequentially consistent by themselves.
pub(super) fn is_sequential_per_key(ops: &[RegisterOp]) -> bool {
    let keys: std::collections::BTreeSet<_> = ops.iter().map(|op| &op.key).collect();
    keys.into_iter().all(|key| {
        let of_key = ops.iter().filter(|op| op.key == *key).cloned();
        let of_key: Vec<RegisterOp> = of_key.collect();
        is_sequential(&of_key)
    })
}

/// Returns whether `accepts` accepts some order of `ops` that respects `before`.
pub(super) fn any_order(
    ops: &[RegisterOp],
    before: &dyn Fn(&RegisterOp, &RegisterOp) -> bool,
    accepts: &mut dyn FnMut(&[&RegisterOp]) -> bool,
) -> bool {
    let all: Vec<usize> = (0..ops.len()).collect();
    any_permutation(
        &all,
        &|one, other| before(&ops[one], &ops[other]),
        &mut |order| accepts(&order.iter().map(|&at| &ops[at]).collect::<Vec<_>>()),
    )
}

/// Returns whether `accepts` accepts some order of `all` that respects `precedes`.
pub(super) fn any_permutation(
    all: &[usize],
    precedes: &dyn Fn(usize, usize) -> bool,
    accepts: &mut dyn FnMut(&[usize]) -> bool,
) -> bool {
    fn extend(
        all: &[usize],
        placed: &mut Vec<usize>,
        precedes: &dyn Fn(usize, usize) -> bool,
        accepts: &mut dyn FnMut(&[usize]) -> bool,
    ) -> bool {
        if placed.len() == all.len() {
            return accepts(placed);
        }
        for &next in all {
            let waits = all
                .iter()
                .any(|&it| !placed.contains(&it) && precedes(it, next));
            if placed.contains(&next) || waits {
                continue;
            }
            placed.push(next);
            let found = extend(all, placed, precedes, accepts);
            placed.pop();
            if found {
                return true;
            }
        }
        false
    }
    extend(all, &mut Vec::new(), precedes, accepts)
}

/// Returns whether each read and each cas in `order` finds the newest value.
pub(super) fn is_legal_order(order: &[&RegisterOp]) -> bool {
    max_staleness(order) == Some(1)
}

/// Returns the staleness of the stalest read in `order`, where 1 means the newest value. Returns
/// `None` if a read saw a value that was not yet written, or a cas did not find the newest value.
pub(super) fn max_staleness(order: &[&RegisterOp]) -> Option<usize> {
    let mut stalest = 1;
    for (at, op) in order.iter().enumerate() {
        let before = order[..at].iter().filter(|it| it.key == op.key);
        let written = before.filter_map(|it| match &it.kind {
            Access::Write(value) | Access::Cas(_, value) => Some(value),
            _ => None,
        });
        let values: Vec<&Value> = std::iter::once(&Value::Null).chain(written).collect();
        // Counts the values that are newer than the newest one that `fits`.
        let age_of = |fits: &dyn Fn(&Value) -> bool| values.iter().rev().position(|it| fits(it));
        let age = match &op.kind {
            Access::Read(seen) => age_of(&|value| value == seen)?,
            Access::ReadOther(old) => age_of(&|value| value != old)?,
            Access::Cas(from, _) if values.last() != Some(&from) => return None,
            _ => 0,
        };
        stalest = stalest.max(age + 1);
    }
    Some(stalest)
}
