//! A test oracle: decides each consistency model of registers by brute force, straight from its
//! definition. Tests compare the real checkers with it, on histories of a few operations.
//!
//! An operation with unknown outcome may or may not have happened. A *world* is one such choice for
//! all of them, and a history has a property if one of its worlds does. A *session* is the
//! operations of one process. An order is *legal* if each read returns the last value that was
//! written to its key before it.
//!
//! - Sequential: some legal order of all operations keeps the order of each session. The per-key
//!   variant asks this of each key separately.
//! - k-atomic: some order respects real time, and each read returns one of the last k values.
//! - Regular: for each read, some legal order of that read and all writes respects real time. Safe
//!   is the same, but a read that overlaps a write may return anything.
//! - The three kinds of causal consistency are defined at `is_causal`, and the four session
//!   guarantees at `ReadViews::holds`.
//!
//! `has_property` is the entry point. A world lists its operations in the order of their
//! invocations, and sets of operations are bit masks. The functions `any_…` enumerate orders, and
//! stop at the first one that their callback accepts.

use tribunal_histories::{FailedCas, History, Operation, Outcome, Value};

use super::Property;

/// An operation that happened, or may have.
#[derive(Clone, Debug)]
struct RegisterOp {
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
/// whose outcome is unknown.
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
        Property::Regular | Property::Safe => is_regular_or_safe(history, property),
        Property::KAtomicity => staleness(history).is_some_and(|smallest| smallest <= k),
        _ => possible_worlds(history)
            .iter()
            .any(|ops| satisfies(ops, property)),
    }
}

/// Returns whether one world has a property that depends on sessions.
fn satisfies(ops: &[RegisterOp], property: Property) -> bool {
    match property {
        Property::Sequential => any_order(
            ops,
            &|one, other| precedes_in_session(one, other),
            &mut is_legal_order,
        ),
        Property::PerKeySequential => {
            let keys: std::collections::BTreeSet<_> = ops.iter().map(|op| &op.key).collect();
            keys.into_iter().all(|key| {
                let of_key = ops.iter().filter(|op| op.key == *key).cloned();
                let of_key: Vec<RegisterOp> = of_key.collect();
                satisfies(&of_key, Property::Sequential)
            })
        }
        Property::Causal | Property::CausalMemory | Property::CausalConvergence => {
            is_causal(&split_cas(ops), property)
        }
        _ => has_session_guarantee(&split_cas(ops), property),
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

/// Returns whether `one` precedes `other` in the same session.
fn precedes_in_session(one: &RegisterOp, other: &RegisterOp) -> bool {
    one.session == other.session && one.invoked < other.invoked
}

/// Returns whether `one` completed before `other` began.
fn precedes_in_time(one: &RegisterOp, other: &RegisterOp) -> bool {
    one.completed.is_some_and(|at| at < other.invoked)
}

/// Returns whether `accepts` accepts some order of `ops` that respects `before`.
fn any_order(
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

/// Returns whether each read and each cas in `order` finds the newest value.
fn is_legal_order(order: &[&RegisterOp]) -> bool {
    max_staleness(order) == Some(1)
}

/// Returns whether the operation at index `one` precedes that at `other` in the same session.
/// Unlike `precedes_in_session`, this also orders the halves of a split cas, which share their
/// invocation.
fn is_earlier_in_session(ops: &[RegisterOp], one: usize, other: usize) -> bool {
    ops[one].session == ops[other].session && one < other
}

/// Returns the staleness of the stalest read in `order`, where 1 means the newest value. Returns
/// `None` if a read saw a value that was not yet written, or a cas did not find the newest value.
fn max_staleness(order: &[&RegisterOp]) -> Option<usize> {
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

/// Returns the smallest k for which the history is k-atomic.
pub(super) fn staleness(history: &History) -> Option<usize> {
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

/// Checks a regular or safe register. Each read must be explained by some real-time order of that
/// read and all writes.
fn is_regular_or_safe(history: &History, property: Property) -> bool {
    let worlds = possible_worlds(history);
    // The smallest world has only the certain operations, and the largest has all.
    let certain = worlds.iter().min_by_key(|ops| ops.len()).expect("a world");
    let possible = worlds.iter().max_by_key(|ops| ops.len()).expect("a world");
    certain.iter().all(|read| {
        if matches!(read.kind, Access::Write(_)) {
            return true;
        }
        let is_other = |op: &RegisterOp| op.key == read.key && op.invoked != read.invoked;
        let is_write =
            |op: &RegisterOp| is_other(op) && matches!(op.kind, Access::Write(_) | Access::Cas(..));
        let overlaps = |op: &RegisterOp| !precedes_in_time(op, read) && !precedes_in_time(read, op);
        // A safe register may return anything to a read that overlaps a write.
        if property == Property::Safe && possible.iter().any(|op| is_write(op) && overlaps(op)) {
            return true;
        }
        worlds.iter().any(|ops| {
            // Keep only the write half of every other cas, and the read half of this operation.
            let writes = ops
                .iter()
                .filter(|op| is_write(op))
                .map(|op| match &op.kind {
                    Access::Cas(_, value) => RegisterOp {
                        kind: Access::Write(value.clone()),
                        ..op.clone()
                    },
                    _ => op.clone(),
                });
            let read = match &read.kind {
                Access::Cas(from, _) => RegisterOp {
                    kind: Access::Read(from.clone()),
                    ..read.clone()
                },
                _ => read.clone(),
            };
            let ops: Vec<RegisterOp> = writes.chain([read]).collect();
            any_order(
                &ops,
                &|one, other| precedes_in_time(one, other),
                &mut is_legal_order,
            )
        })
    })
}

/// Returns whether some order of all writes, with some set of visible writes for each read,
/// satisfies a session guarantee.
fn has_session_guarantee(ops: &[RegisterOp], guarantee: Property) -> bool {
    let is_read = |op: &RegisterOp| matches!(op.kind, Access::Read(_) | Access::ReadOther(_));
    let (reads, writes): (Vec<usize>, Vec<usize>) =
        (0..ops.len()).partition(|&at| is_read(&ops[at]));
    let write_ops: Vec<RegisterOp> = writes.iter().map(|&at| ops[at].clone()).collect();

    // All four guarantees keep a session's writes to one key in order. Only monotonic writes also
    // orders those to different keys, which `holds` checks.
    let must_precede = |one: &RegisterOp, other: &RegisterOp| {
        precedes_in_session(one, other) && one.key == other.key
    };
    any_order(&write_ops, &must_precede, &mut |order| {
        let positions = write_ops.iter().filter_map(|op| position_in(order, op));
        let positions: Vec<usize> = positions.collect();
        let choices = reads.iter().map(|&read| possible_views(order, &ops[read]));
        let choices: Vec<Vec<u32>> = choices.collect();
        let search = ReadViews {
            reads: &reads,
            writes: &writes,
            positions: &positions,
            guarantee,
        };
        search.any_choice_holds(&choices, &mut Vec::new(), ops)
    })
}

/// Finds an operation's write in an order of writes. The invocation identifies the operation.
fn position_in(order: &[&RegisterOp], op: &RegisterOp) -> Option<usize> {
    order.iter().position(|it| it.invoked == op.invoked)
}

/// Returns the views that explain the response of `read`. A *view* is the set of writes that a read
/// sees, as a bit mask over the positions in `order`. The read returns the last write to its key in
/// its view.
fn possible_views(order: &[&RegisterOp], read: &RegisterOp) -> Vec<u32> {
    let explains = |view: u32| {
        let last_write = (0..order.len())
            .rev()
            .find(|&at| has_bit(view, at) && order[at].key == read.key);
        let found = last_write.map_or(Value::Null, |at| match &order[at].kind {
            Access::Write(value) => value.clone(),
            other => panic!("{other:?} is no write"),
        });
        match &read.kind {
            Access::Read(value) => *value == found,
            Access::ReadOther(old) => *old != found,
            other => panic!("{other:?} is no read"),
        }
    };

    // A cas does not see its own write.
    let own_write: u32 = position_in(order, read).map_or(0, |at| 1 << at);
    let views = (0..1_u32 << order.len()).filter(|view| view & own_write == 0);
    views.filter(|&view| explains(view)).collect()
}

/// Searches for a view for each read, given one order of all writes.
struct ReadViews<'a> {
    /// The indices of the reads among all operations. `writes` has those of the writes.
    reads: &'a [usize],
    writes: &'a [usize],
    /// The position of each write in the order.
    positions: &'a [usize],
    guarantee: Property,
}

impl ReadViews<'_> {
    /// Returns whether the guarantee holds for some choice of views. `choices` has the possible
    /// views of each read, and `views` has the chosen views of the first reads.
    fn any_choice_holds(
        &self,
        choices: &[Vec<u32>],
        views: &mut Vec<u32>,
        ops: &[RegisterOp],
    ) -> bool {
        let Some(next) = choices.get(views.len()) else {
            return self.holds(views, ops);
        };
        next.iter().any(|&choice| {
            views.push(choice);
            let found = self.any_choice_holds(choices, views, ops);
            views.pop();
            found
        })
    }

    /// Returns whether the guarantee holds if the reads have these views.
    ///
    /// Monotonic writes and writes-follow-reads only demand that a read which sees a write also
    /// sees certain earlier writes. But a read returns only the last write in its view, so it
    /// cannot show that earlier ones are missing. That takes a later read of its session, which
    /// must see them too. Therefore both guarantees include monotonic reads, as they do in the real
    /// checker.
    fn holds(&self, views: &[u32], ops: &[RegisterOp]) -> bool {
        let in_session_order = |one: usize, other: usize| is_earlier_in_session(ops, one, other);
        let reads = || self.reads.iter().copied().zip(views.iter().copied());
        let writes = || {
            self.writes
                .iter()
                .copied()
                .zip(self.positions.iter().copied())
        };

        // Monotonic reads: a read sees every write that an earlier read of its session saw.
        let are_reads_monotonic = reads().all(|(read, view)| {
            let mut later_reads = reads().filter(|&(later, _)| in_session_order(read, later));
            later_reads.all(|(_, later_view)| is_subset(view, later_view))
        });
        // Returns whether the write at `position` comes after the writes in the mask `causes`: in
        // the order, and also in every view that contains it.
        let comes_after = |position: usize, causes: u32| {
            let are_causes_earlier = causes >> position == 0;
            let mut seeing = views.iter().filter(|&&view| has_bit(view, position));
            are_causes_earlier && seeing.all(|&view| is_subset(causes, view))
        };

        match self.guarantee {
            // A read sees the earlier writes of its session.
            Property::ReadYourWrites => reads().all(|(read, view)| {
                let mut own_writes = writes().filter(|&(write, _)| in_session_order(write, read));
                own_writes.all(|(_, position)| has_bit(view, position))
            }),
            Property::MonotonicReads => are_reads_monotonic,
            // A write comes after the earlier writes of its session.
            Property::MonotonicWrites => {
                are_reads_monotonic
                    && writes().all(|(write, earlier)| {
                        let mut later = writes().filter(|&(it, _)| in_session_order(write, it));
                        later.all(|(_, position)| comes_after(position, 1 << earlier))
                    })
            }
            // A write comes after all writes that the earlier reads of its session saw.
            Property::WritesFollowReads => {
                are_reads_monotonic
                    && reads().all(|(read, view)| {
                        let mut later = writes().filter(|&(it, _)| in_session_order(read, it));
                        later.all(|(_, position)| comes_after(position, view))
                    })
            }
            other => panic!("{other} is no session guarantee"),
        }
    }
}

/// Returns whether some *causal order* explains every operation. That is a partial order that
/// contains the order of each session. Each read must be legal in some total order of its causal
/// past. The three properties differ in how many reads must share that total order:
///
/// - `Causal`: each read has its own.
/// - `CausalMemory`: a read's order must also explain the earlier reads of its session.
/// - `CausalConvergence`: all reads share one order of all operations.
fn is_causal(ops: &[RegisterOp], property: Property) -> bool {
    let count = ops.len();
    let in_session_order = |one: usize, other: usize| is_earlier_in_session(ops, one, other);
    let pairs = (0..count).flat_map(|other| (0..other).map(move |one| (one, other)));
    let (session, undecided): (Vec<_>, Vec<_>) =
        pairs.partition(|&(one, other)| in_session_order(one, other));
    // `before[op]` is a bit mask of the operations that precede `op`.
    let mut before = vec![0_u32; count];
    for (one, other) in session {
        before[other] |= 1 << one;
    }
    any_causal_order(&mut before, &undecided, &mut |before| {
        let precedes = |one: usize, other: usize| has_bit(before[other], one);
        match property {
            Property::CausalConvergence => {
                let numbers: Vec<usize> = (0..count).collect();
                any_permutation(&numbers, &precedes, &mut |order| {
                    (0..count).all(|op| {
                        let seen = order.iter().copied().filter(|&it| precedes(it, op));
                        is_legal(ops, seen, op)
                    })
                })
            }
            // `Causal` and `CausalMemory`: each operation may have its own order of its causal
            // past.
            _ => (0..count).all(|op| {
                let past: Vec<usize> = (0..count)
                    .filter(|&it| precedes(it, op) || it == op)
                    .collect();
                any_permutation(&past, &precedes, &mut |order| {
                    (0..order.len()).all(|at| {
                        let other = order[at];
                        let must_be_legal = match property {
                            Property::CausalMemory => other == op || in_session_order(other, op),
                            _ => other == op,
                        };
                        !must_be_legal || is_legal(ops, order[..at].iter().copied(), other)
                    })
                })
            }),
        }
    })
}

/// Returns whether `op` saw the last value that the operations in `before` wrote to its key.
fn is_legal(ops: &[RegisterOp], before: impl Iterator<Item = usize>, op: usize) -> bool {
    let written = before.filter(|&it| ops[it].key == ops[op].key);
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

/// Returns whether `accepts` accepts some partial order that contains `before`. Each undecided pair
/// is tried unordered and in both directions. `before[op]` is a bit mask of the operations that
/// precede `op`.
fn any_causal_order(
    before: &mut [u32],
    undecided: &[(usize, usize)],
    accepts: &mut dyn FnMut(&[u32]) -> bool,
) -> bool {
    let Some((&(one, other), rest)) = undecided.split_first() else {
        let is_transitive = (0..before.len()).all(|at| {
            let past = (0..before.len()).filter(|&it| has_bit(before[at], it));
            past.into_iter().all(|it| is_subset(before[it], before[at]))
        });
        return is_transitive && accepts(before);
    };
    if any_causal_order(before, rest, accepts) {
        return true;
    }
    for (first, second) in [(one, other), (other, one)] {
        before[second] |= 1 << first;
        let found = any_causal_order(before, rest, accepts);
        before[second] &= !(1 << first);
        if found {
            return true;
        }
    }
    false
}

/// Returns whether `accepts` accepts some order of `all` that respects `precedes`.
fn any_permutation(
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
