//! The textbook definitions of the consistency models, decided by brute force. Tests compare the
//! real checkers with them, on histories of a few operations.

use tribunal_histories::{FailedCas, History, Operation, Outcome, Value};

use super::Property;

/// An operation that happened, or may have.
#[derive(Clone, Debug)]
struct ModelOp {
    session: u64,
    key: Option<Value>,
    kind: ModelAccess,
    invoked: u64,
    /// The completion event, or `None` if the outcome is unknown.
    completed: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
enum ModelAccess {
    Read(Value),
    /// A failed cas, which saw any value other than this one.
    ReadOther(Value),
    Write(Value),
    Cas(Value, Value),
}

/// Converts an operation. Returns `None` if it had no effect and observed nothing.
fn op(operation: &Operation, failed_cas: FailedCas) -> Option<ModelOp> {
    let is_read = operation.f == "read";
    let mut completed = operation.completed;
    let kind = match (&operation.outcome, &operation.argument) {
        (Outcome::Ok(value), _) if is_read => ModelAccess::Read(value.clone()),
        (Outcome::Fail, Value::List(pair)) if failed_cas == FailedCas::Observed => {
            ModelAccess::ReadOther(pair[0].clone())
        }
        (Outcome::Fail, _) => return None,
        (Outcome::Info, _) if is_read => return None,
        (_, Value::List(pair)) => ModelAccess::Cas(pair[0].clone(), pair[1].clone()),
        (_, value) => ModelAccess::Write(value.clone()),
    };
    if operation.outcome == Outcome::Info {
        completed = None;
    }
    Some(ModelOp {
        session: operation.process,
        key: operation.key.clone(),
        kind,
        invoked: operation.invoked,
        completed,
    })
}

/// Returns every possible set of operations: all that certainly happened, with any subset of those
/// whose outcome is unknown.
fn possible_worlds(history: &History) -> Vec<Vec<ModelOp>> {
    let operations = history.operations().expect("operations");
    let failed_cas = history.header.failed_cas;
    let all: Vec<ModelOp> = operations
        .iter()
        .filter_map(|it| op(it, failed_cas))
        .collect();
    let unsure: Vec<usize> = (0..all.len())
        .filter(|&at| all[at].completed.is_none())
        .collect();
    // `chosen` is a bit mask over `unsure`.
    (0..1_u32 << unsure.len())
        .map(|chosen| {
            let is_there = |at: usize| {
                let place = unsure.iter().position(|&it| it == at);
                place.is_none_or(|place| chosen >> place & 1 == 1)
            };
            let there = (0..all.len()).filter(|&at| is_there(at));
            there.map(|at| all[at].clone()).collect()
        })
        .collect()
}

/// Returns whether a history has a property. All registers are initially nil.
pub(super) fn has_property(history: &History, property: Property, k: usize) -> bool {
    match property {
        Property::Regular | Property::Safe => all_reads(history, property),
        Property::KAtomicity => staleness(history).is_some_and(|smallest| smallest <= k),
        _ => possible_worlds(history)
            .iter()
            .any(|ops| satisfies(ops, property)),
    }
}

fn satisfies(ops: &[ModelOp], property: Property) -> bool {
    match property {
        Property::Sequential => any_order(
            ops,
            &|one, other| precedes_in_session(one, other),
            &mut |order| max_staleness(order) == Some(1),
        ),
        Property::PerKeySequential => {
            let keys: std::collections::BTreeSet<_> = ops.iter().map(|op| &op.key).collect();
            keys.into_iter().all(|key| {
                let of_key = ops.iter().filter(|op| op.key == *key).cloned();
                let of_key: Vec<ModelOp> = of_key.collect();
                satisfies(&of_key, Property::Sequential)
            })
        }
        Property::Causal | Property::CausalMemory | Property::CausalConvergence => {
            is_causal(&split_cas(ops), property)
        }
        _ => has_guarantee(&split_cas(ops), property),
    }
}

/// Splits each cas into a read, and a write that follows the read in its session.
fn split_cas(ops: &[ModelOp]) -> Vec<ModelOp> {
    let of = |op: &ModelOp| match &op.kind {
        ModelAccess::Cas(from, to) => {
            let half = |kind: ModelAccess| ModelOp { kind, ..op.clone() };
            vec![
                half(ModelAccess::Read(from.clone())),
                half(ModelAccess::Write(to.clone())),
            ]
        }
        _ => vec![op.clone()],
    };
    ops.iter().flat_map(of).collect()
}

/// Returns whether `one` precedes `other` in the same session.
fn precedes_in_session(one: &ModelOp, other: &ModelOp) -> bool {
    one.session == other.session && one.invoked < other.invoked
}

/// Returns whether `one` completed before `other` began.
fn is_real_time(one: &ModelOp, other: &ModelOp) -> bool {
    one.completed.is_some_and(|at| at < other.invoked)
}

/// Returns whether `is_right` accepts some order of `ops` that respects `before`.
fn any_order(
    ops: &[ModelOp],
    before: &dyn Fn(&ModelOp, &ModelOp) -> bool,
    is_right: &mut dyn FnMut(&[&ModelOp]) -> bool,
) -> bool {
    let all: Vec<usize> = (0..ops.len()).collect();
    any_permutation(
        &all,
        &|one, other| before(&ops[one], &ops[other]),
        &mut |order| is_right(&order.iter().map(|&at| &ops[at]).collect::<Vec<_>>()),
    )
}

/// Returns the staleness of the stalest read in `order`, where 1 means the newest value. Returns
/// `None` if a read saw a value that was not yet written, or a cas did not find the newest value.
fn max_staleness(order: &[&ModelOp]) -> Option<usize> {
    let mut stalest = 1;
    for (at, op) in order.iter().enumerate() {
        let before = order[..at].iter().filter(|it| it.key == op.key);
        let written = before.filter_map(|it| match &it.kind {
            ModelAccess::Write(value) | ModelAccess::Cas(_, value) => Some(value),
            _ => None,
        });
        let values: Vec<&Value> = std::iter::once(&Value::Null).chain(written).collect();
        let age = |is: &dyn Fn(&Value) -> bool| values.iter().rev().position(|value| is(value));
        let age = match &op.kind {
            ModelAccess::Read(seen) => age(&|value| value == seen)?,
            ModelAccess::ReadOther(old) => age(&|value| value != old)?,
            ModelAccess::Cas(from, _) if values.last() != Some(&from) => return None,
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
        any_order(&ops, &|one, other| is_real_time(one, other), &mut |order| {
            if let Some(stale) = max_staleness(order) {
                smallest = Some(smallest.map_or(stale, |it| it.min(stale)));
            }
            // Reject the order, so that `any_order` tries them all.
            false
        });
    }
    smallest
}

/// Checks a regular or safe register. Each read must be explained by some real-time order of that
/// read and all writes.
fn all_reads(history: &History, property: Property) -> bool {
    let worlds = possible_worlds(history);
    // The smallest world has only the certain operations, and the largest has all.
    let surest = worlds.iter().min_by_key(|ops| ops.len()).expect("a world");
    let most = worlds.iter().max_by_key(|ops| ops.len()).expect("a world");
    surest.iter().all(|read| {
        if matches!(read.kind, ModelAccess::Write(_)) {
            return true;
        }
        let is_other = |op: &ModelOp| op.key == read.key && op.invoked != read.invoked;
        let is_write = |op: &ModelOp| {
            is_other(op) && matches!(op.kind, ModelAccess::Write(_) | ModelAccess::Cas(..))
        };
        let overlaps = |op: &ModelOp| !is_real_time(op, read) && !is_real_time(read, op);
        // A safe register may return anything to a read that overlaps a write.
        if property == Property::Safe && most.iter().any(|op| is_write(op) && overlaps(op)) {
            return true;
        }
        worlds.iter().any(|ops| {
            // Keep only the write half of every other cas, and the read half of this operation.
            let writes = ops
                .iter()
                .filter(|op| is_write(op))
                .map(|op| match &op.kind {
                    ModelAccess::Cas(_, value) => ModelOp {
                        kind: ModelAccess::Write(value.clone()),
                        ..op.clone()
                    },
                    _ => op.clone(),
                });
            let read = match &read.kind {
                ModelAccess::Cas(from, _) => ModelOp {
                    kind: ModelAccess::Read(from.clone()),
                    ..read.clone()
                },
                _ => read.clone(),
            };
            let ops: Vec<ModelOp> = writes.chain([read]).collect();
            any_order(&ops, &|one, other| is_real_time(one, other), &mut |order| {
                max_staleness(order) == Some(1)
            })
        })
    })
}

/// Returns whether some order of all writes, with some set of visible writes for each read,
/// satisfies a session guarantee.
fn has_guarantee(ops: &[ModelOp], guarantee: Property) -> bool {
    let is_read =
        |op: &ModelOp| matches!(op.kind, ModelAccess::Read(_) | ModelAccess::ReadOther(_));
    let (reads, writes): (Vec<usize>, Vec<usize>) =
        (0..ops.len()).partition(|&at| is_read(&ops[at]));
    let written: Vec<ModelOp> = writes.iter().map(|&at| ops[at].clone()).collect();
    // The indices into `written`.
    let numbered: Vec<u64> = (0..written.len() as u64).collect();
    // All four guarantees keep a session's writes to one key in order. Only monotonic writes also
    // orders those to different keys, which `holds` checks.
    let is_own =
        |one: &ModelOp, other: &ModelOp| precedes_in_session(one, other) && one.key == other.key;
    any_order(&written, &is_own, &mut |order| {
        let place = |at: &ModelOp| order.iter().position(|it| it.invoked == at.invoked);
        // The position of each write in the order.
        let places: Vec<usize> = numbered
            .iter()
            .filter_map(|&at| place(&written[at as usize]))
            .collect();
        // `seen` is a bit mask over positions in the order. A read returns the last visible write
        // to its key.
        let fits = |read: usize, seen: u32| {
            let of_key = (0..order.len())
                .rev()
                .find(|&place| seen >> place & 1 == 1 && order[place].key == ops[read].key);
            let found = of_key.map_or(Value::Null, |place| match &order[place].kind {
                ModelAccess::Write(value) => value.clone(),
                other => panic!("{other:?} is no write"),
            });
            match &ops[read].kind {
                ModelAccess::Read(value) => *value == found,
                ModelAccess::ReadOther(old) => *old != found,
                other => panic!("{other:?} is no read"),
            }
        };
        // List the sets of visible writes that explain each read.
        let choices: Vec<Vec<u32>> = reads
            .iter()
            .map(|&read| {
                // A cas does not see its own write.
                let own = order.iter().position(|it| it.invoked == ops[read].invoked);
                let own = own.map_or(0, |place| 1 << place);
                let all = (0..1_u32 << order.len()).filter(|seen| seen & own == 0);
                all.filter(|&seen| fits(read, seen)).collect()
            })
            .collect();
        let view = ReadViews {
            reads: &reads,
            writes: &writes,
            places: &places,
            guarantee,
        };
        view.any(&choices, &mut Vec::new(), ops)
    })
}

/// Searches for the writes that each read sees, given one order of all writes.
struct ReadViews<'a> {
    /// The indices of the reads. `writes` has those of the writes.
    reads: &'a [usize],
    writes: &'a [usize],
    /// The position of each write in the order.
    places: &'a [usize],
    guarantee: Property,
}

impl ReadViews<'_> {
    /// Returns whether the guarantee holds for some choice of visible writes. `seen` has the
    /// choices so far.
    fn any(&self, choices: &[Vec<u32>], seen: &mut Vec<u32>, ops: &[ModelOp]) -> bool {
        let Some(next) = choices.get(seen.len()) else {
            return self.holds(seen, ops);
        };
        next.iter().any(|&choice| {
            seen.push(choice);
            let found = self.any(choices, seen, ops);
            seen.pop();
            found
        })
    }

    /// Returns whether the guarantee holds if each read sees the writes in its bit mask in `seen`.
    fn holds(&self, seen: &[u32], ops: &[ModelOp]) -> bool {
        let follows =
            |one: usize, other: usize| ops[one].session == ops[other].session && one < other;
        let reads = || self.reads.iter().copied().zip(seen.iter().copied());
        let writes = || self.writes.iter().copied().zip(self.places.iter().copied());
        let sees = |seen: u32, place: usize| seen >> place & 1 == 1;
        // Monotonic reads: a later read of a session sees every write that an earlier read saw. The
        // last two guarantees include this one; the header of `sessions` says why.
        let forwards = reads().all(|(one, first)| {
            reads().all(|(other, second)| !follows(one, other) || first & !second == 0)
        });
        match self.guarantee {
            Property::ReadYourWrites => reads().all(|(read, seen)| {
                writes().all(|(write, place)| !follows(write, read) || sees(seen, place))
            }),
            Property::MonotonicReads => forwards,
            Property::MonotonicWrites => {
                // A session's writes keep their order, and a read that sees the later write also
                // sees the earlier.
                let in_order = |seen: u32, one: usize, other: usize| {
                    one < other && (!sees(seen, other) || sees(seen, one))
                };
                forwards
                    && writes().all(|(one, first)| {
                        writes().all(|(other, second)| {
                            !follows(one, other)
                                || first < second
                                    && reads().all(|(_, seen)| in_order(seen, first, second))
                        })
                    })
            }
            Property::WritesFollowReads => {
                // `before` has the writes that the read saw. A later write of its session comes
                // after all of them, so `before` has no bit at or above `place`. Any read that sees
                // this write also sees all of `before`.
                forwards
                    && reads().all(|(read, before)| {
                        writes().all(|(write, place)| {
                            !follows(read, write)
                                || before >> place == 0
                                    && reads()
                                        .all(|(_, seen)| !sees(seen, place) || before & !seen == 0)
                        })
                    })
            }
            other => panic!("{other} is no session guarantee"),
        }
    }
}

/// Returns whether some causal order contains the order of each session and explains every
/// operation.
fn is_causal(ops: &[ModelOp], property: Property) -> bool {
    let count = ops.len();
    let follows = |one: usize, other: usize| ops[one].session == ops[other].session && one < other;
    let pairs = (0..count).flat_map(|other| (0..other).map(move |one| (one, other)));
    let (session, open): (Vec<_>, Vec<_>) = pairs.partition(|&(one, other)| follows(one, other));
    // `before[op]` is a bit mask of the operations that precede `op`.
    let mut before = vec![0_u32; count];
    for (one, other) in session {
        before[other] |= 1 << one;
    }
    causal_orders(&mut before, &open, &mut |before| {
        let comes = |one: usize, other: usize| before[other] >> one & 1 == 1;
        match property {
            Property::CausalConvergence => {
                // One total order must explain all operations.
                let numbers: Vec<usize> = (0..count).collect();
                any_permutation(&numbers, &comes, &mut |order| {
                    (0..count).all(|op| {
                        let seen = order.iter().copied().filter(|&it| comes(it, op));
                        is_legal(ops, seen, op)
                    })
                })
            }
            // Each operation may have its own order of its causal past.
            _ => (0..count).all(|op| {
                let past: Vec<usize> = (0..count).filter(|&it| comes(it, op) || it == op).collect();
                any_permutation(&past, &comes, &mut |order| {
                    (0..order.len()).all(|at| {
                        let other = order[at];
                        // Causal memory must also explain the session's earlier reads by the same
                        // order.
                        let is_asked = match property {
                            Property::CausalMemory => other == op || follows(other, op),
                            _ => other == op,
                        };
                        !is_asked || is_legal(ops, order[..at].iter().copied(), other)
                    })
                })
            }),
        }
    })
}

/// Returns whether `op` saw the last value that the operations in `before` wrote to its key.
fn is_legal(ops: &[ModelOp], before: impl Iterator<Item = usize>, op: usize) -> bool {
    let written = before.filter(|&it| ops[it].key == ops[op].key);
    let written = written.filter_map(|it| match &ops[it].kind {
        ModelAccess::Write(value) => Some(value),
        _ => None,
    });
    let last = written.last().unwrap_or(&Value::Null);
    match &ops[op].kind {
        ModelAccess::Read(value) => value == last,
        ModelAccess::ReadOther(old) => old != last,
        _ => true,
    }
}

/// Returns whether `is_right` accepts some partial order that contains `before`. Each open pair is
/// tried unordered and in both directions.
fn causal_orders(
    before: &mut [u32],
    open: &[(usize, usize)],
    is_right: &mut dyn FnMut(&[u32]) -> bool,
) -> bool {
    let Some((&(one, other), rest)) = open.split_first() else {
        let is_transitive = (0..before.len()).all(|at| {
            let past = (0..before.len()).filter(|it| before[at] >> it & 1 == 1);
            past.into_iter().all(|it| before[it] & !before[at] == 0)
        });
        return is_transitive && is_right(before);
    };
    if causal_orders(before, rest, is_right) {
        return true;
    }
    for (first, second) in [(one, other), (other, one)] {
        before[second] |= 1 << first;
        let found = causal_orders(before, rest, is_right);
        before[second] &= !(1 << first);
        if found {
            return true;
        }
    }
    false
}

/// Returns whether `is_right` accepts some order of `all` that respects `comes`.
fn any_permutation(
    all: &[usize],
    comes: &dyn Fn(usize, usize) -> bool,
    is_right: &mut dyn FnMut(&[usize]) -> bool,
) -> bool {
    fn rest(
        all: &[usize],
        placed: &mut Vec<usize>,
        comes: &dyn Fn(usize, usize) -> bool,
        is_right: &mut dyn FnMut(&[usize]) -> bool,
    ) -> bool {
        if placed.len() == all.len() {
            return is_right(placed);
        }
        for &next in all {
            let waits = all
                .iter()
                .any(|&it| !placed.contains(&it) && comes(it, next));
            if placed.contains(&next) || waits {
                continue;
            }
            placed.push(next);
            let found = rest(all, placed, comes, is_right);
            placed.pop();
            if found {
                return true;
            }
        }
        false
    }
    rest(all, &mut Vec::new(), comes, is_right)
}
