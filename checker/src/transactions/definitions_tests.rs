//! Compares every isolation level with its definition, on so few transactions that all version
//! orders can be tried.
//!
//! The relations are those of Adya 1999, §4 and Cerone & Gotsman 2018, §3: `ww` from each version
//! to all later ones of its key, `wr` to its readers, `rw` from its readers to all later versions,
//! and the order of sessions or of real time.

use std::collections::BTreeMap;
use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use tribunal_histories::generate::transactions::{Object, Shape, history};
use tribunal_histories::transactions::Transactions;
use tribunal_histories::{History, Operation, Outcome, Value};

use super::differential_tests::{self, isolations, spoiled};
use super::level::{ExtraOrder, Guarantee};
use super::{Analysis, Level, Options, decide};
use crate::{Limits, Verdict};

/// A matrix that says which transaction precedes which.
type Relation = Vec<Vec<bool>>;

fn none(count: usize) -> Relation {
    vec![vec![false; count]; count]
}

fn or(all: &[&Relation]) -> Relation {
    let mut sum = none(all[0].len());
    for relation in all {
        for (row, other) in sum.iter_mut().zip(*relation) {
            row.iter_mut()
                .zip(other)
                .for_each(|(it, other)| *it |= other);
        }
    }
    sum
}

fn then(one: &Relation, other: &Relation) -> Relation {
    let mut both = none(one.len());
    for (row, links) in both.iter_mut().zip(one) {
        for (middle, _) in links.iter().enumerate().filter(|(_, is)| **is) {
            row.iter_mut()
                .zip(&other[middle])
                .for_each(|(it, other)| *it |= other);
        }
    }
    both
}

/// Returns the relation `one`, optionally followed by `other`.
fn perhaps(one: &Relation, other: &Relation) -> Relation {
    or(&[one, &then(one, other)])
}

fn closed(relation: &Relation) -> Relation {
    let mut closed = relation.clone();
    for _ in relation {
        closed = perhaps(&closed, relation);
    }
    closed
}

fn is_irreflexive(relation: &Relation) -> bool {
    relation.iter().enumerate().all(|(place, row)| !row[place])
}

fn is_acyclic(relation: &Relation) -> bool {
    is_irreflexive(&closed(relation))
}

/// A transaction: its reads of other transactions' writes, in order, and its own writes.
struct Txn {
    operation: Operation,
    /// Each read's key, with the value or the elements that it returned.
    reads: Vec<(Value, Value)>,
    writes: BTreeMap<Value, Vec<Value>>,
    /// True if the transaction contradicts itself.
    is_internal: bool,
}

fn nothing(value: &Value) -> bool {
    matches!(value, Value::Null) || matches!(value, Value::List(list) if list.is_empty())
}

fn parsed(operation: Operation) -> Txn {
    let (micros, is_known) = match &operation.outcome {
        Outcome::Ok(told) => (told.clone(), true),
        _ => (operation.argument.clone(), false),
    };
    let Value::List(micros) = micros else {
        panic!("a transaction")
    };
    let mut txn = Txn {
        operation,
        reads: Vec::new(),
        writes: BTreeMap::new(),
        is_internal: false,
    };
    let mut seen: BTreeMap<Value, Value> = BTreeMap::new();
    for micro in micros {
        let Value::List(parts) = micro else {
            panic!("a micro-operation")
        };
        let (key, value) = (parts[1].clone(), parts[2].clone());
        if parts[0] != "r".into() {
            let written = txn.writes.entry(key).or_default();
            if parts[0] == "w".into() {
                written.clear();
            }
            written.push(value);
            continue;
        }
        if !is_known {
            continue;
        }
        let own = txn.writes.get(&key).cloned().unwrap_or_default();
        let others = match &value {
            Value::List(list) => match list.strip_suffix(&own[..]) {
                Some(others) => Value::List(others.to_vec()),
                None => {
                    txn.is_internal = true;
                    continue;
                }
            },
            Value::Null if own.is_empty() => Value::Null,
            value if own.is_empty() => value.clone(),
            value => {
                txn.is_internal |= own.last() != Some(value);
                continue;
            }
        };
        let before = seen.entry(key.clone()).or_insert_with(|| others.clone());
        if *before != others && !(nothing(before) && nothing(&others)) {
            txn.is_internal = true;
        }
        txn.reads.push((key, others));
    }
    txn
}

/// A candidate order of each key's writers.
struct Candidate<'a> {
    txns: &'a [&'a Txn],
    orders: Vec<(Value, Vec<usize>)>,
}

impl Candidate<'_> {
    /// Returns the number of a key's writers that came before a read; `None` if no version matches.
    fn version(&self, key: &Value, seen: &Value) -> Option<usize> {
        if nothing(seen) {
            return Some(0);
        }
        let (_, order) = self.orders.iter().find(|(it, _)| it == key)?;
        let mut list = Vec::new();
        for (place, &writer) in order.iter().enumerate() {
            let written = &self.txns[writer].writes[key];
            list.extend(written.clone());
            let is_seen = match seen {
                Value::List(seen) => *seen == list,
                seen => written.last() == Some(seen),
            };
            if is_seen {
                return Some(place + 1);
            }
        }
        None
    }

    fn has(&self, level: Level) -> bool {
        use Guarantee::*;
        let count = self.txns.len();
        let [mut ww, mut wr, mut rw, mut before] = [(); 4].map(|()| none(count));
        for (_, order) in &self.orders {
            for (place, &one) in order.iter().enumerate() {
                order[place + 1..]
                    .iter()
                    .for_each(|&other| ww[one][other] = true);
            }
        }
        let mut overtakes = false;
        let mut is_monotonic = true;
        for (reader, txn) in self.txns.iter().enumerate() {
            let mut visible: Vec<usize> = Vec::new();
            for (key, seen) in &txn.reads {
                let Some(version) = self.version(key, seen) else {
                    return false;
                };
                let order = self.orders.iter().find(|(it, _)| it == key);
                let order = order.map_or(&[][..], |(_, order)| order);
                let later = &order[version..];
                later
                    .iter()
                    .filter(|&&it| it != reader)
                    .for_each(|&it| rw[reader][it] = true);
                is_monotonic &= !later.iter().any(|it| *it != reader && visible.contains(it));
                if let Some(&writer) = version.checked_sub(1).map(|it| &order[it]) {
                    wr[writer][reader] = true;
                    visible.push(writer);
                }
                let mine = order.iter().position(|&it| it == reader);
                overtakes |= mine.is_some_and(|mine| mine != version);
            }
        }
        for (one, txn) in self.txns.iter().enumerate() {
            for (other, next) in self.txns.iter().enumerate() {
                let (txn, next) = (&txn.operation, &next.operation);
                let completed = txn
                    .completed
                    .filter(|_| matches!(txn.outcome, Outcome::Ok(_)));
                before[one][other] = match level.keeps_to {
                    ExtraOrder::Nothing => false,
                    ExtraOrder::Sessions => {
                        txn.process == next.process && txn.invoked < next.invoked
                    }
                    ExtraOrder::Time => completed.is_some_and(|at| at < next.invoked),
                };
            }
        }
        let seen = or(&[&wr, &before]);
        let dependencies = or(&[&seen, &ww]);
        if !is_acyclic(&dependencies) {
            return false;
        }
        let (mut by_readers, mut by_updates) = (rw.clone(), rw.clone());
        for (place, txn) in self.txns.iter().enumerate() {
            let row = if txn.writes.is_empty() {
                &mut by_updates
            } else {
                &mut by_readers
            };
            row[place].fill(false);
        }
        match level.guarantee {
            ReadUncommitted | ReadCommitted => true,
            MonotonicAtomicView => is_monotonic,
            ReadAtomic => is_irreflexive(&then(&seen, &rw)),
            Causal => is_irreflexive(&then(&closed(&seen), &rw)),
            CursorStability => !overtakes,
            ParallelSnapshotIsolation => is_irreflexive(&perhaps(&closed(&dependencies), &rw)),
            Prefix => is_acyclic(&or(&[&perhaps(&seen, &rw), &ww])),
            SnapshotIsolation => is_acyclic(&perhaps(&dependencies, &rw)),
            UpdateSerializable => {
                let updates = or(&[&dependencies, &by_updates]);
                is_acyclic(&updates) && is_irreflexive(&then(&by_readers, &closed(&updates)))
            }
            RepeatableRead | Serializable => is_acyclic(&or(&[&dependencies, &rw])),
        }
    }
}

/// Returns all permutations of some items.
fn orders(of: &[usize]) -> Vec<Vec<usize>> {
    let Some((&first, rest)) = of.split_first() else {
        return vec![Vec::new()];
    };
    let mut all = Vec::new();
    for order in orders(rest) {
        for place in 0..=order.len() {
            let mut order = order.clone();
            order.insert(place, first);
            all.push(order);
        }
    }
    all
}

/// Returns true if a history satisfies a level, by trying everything. Does not cover read
/// uncommitted, which allows reads of uncommitted values.
fn is_allowed(history: &History, level: Level) -> bool {
    let operations = history.operations().expect("operations").into_iter();
    let txns: Vec<Txn> = operations
        .filter(|operation| operation.outcome != Outcome::Fail)
        .map(parsed)
        .collect();
    let forbids_internal = level.guarantee.implies(Guarantee::ReadAtomic);
    if forbids_internal && txns.iter().any(|txn| txn.is_internal) {
        return false;
    }
    let open = |txn: &&Txn| txn.operation.outcome == Outcome::Info;
    let count = txns.iter().filter(open).count();
    (0..1_u32 << count).any(|chosen| {
        let mut number = 0;
        let chosen = txns.iter().filter(|txn| {
            number += u32::from(open(txn));
            !open(txn) || chosen >> (number - 1) & 1 == 1
        });
        let txns: Vec<&Txn> = chosen.collect();
        let mut keys: BTreeMap<&Value, Vec<usize>> = BTreeMap::new();
        for (place, txn) in txns.iter().enumerate() {
            txn.writes
                .keys()
                .for_each(|key| keys.entry(key).or_default().push(place));
        }
        let mut candidates = vec![Vec::new()];
        for (key, writers) in keys {
            let all = orders(&writers);
            let with = |before: &Vec<(Value, Vec<usize>)>| {
                let next = all.iter().map(|order| (key.clone(), order.clone()));
                let next = next.map(|next| before.iter().cloned().chain([next]).collect());
                next.collect::<Vec<_>>()
            };
            candidates = candidates.iter().flat_map(with).collect();
        }
        let txns = &txns[..];
        let mut candidates = candidates.into_iter();
        candidates.any(|orders| Candidate { txns, orders }.has(level))
    })
}

/// A history that is shown as its operations.
#[derive(Clone)]
struct Brief(History);

impl std::fmt::Debug for Brief {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for it in self.0.operations().expect("operations") {
            let Operation {
                process,
                invoked,
                completed,
                argument,
                outcome,
                ..
            } = it;
            let shown = match &outcome {
                Outcome::Ok(told) => told.to_string(),
                other => format!("{argument} {other:?}"),
            };
            write!(f, "\n{process}: {invoked}..{completed:?} {shown}")?;
        }
        Ok(())
    }
}

fn histories(object: Object) -> impl Strategy<Value = Brief> {
    let shape =
        (isolations(), 2..4_u32, 1..4_u32).prop_map(move |(isolation, keys, length_max)| Shape {
            keys,
            length_max,
            info_one_in: 6,
            ..Shape::small(object, isolation)
        });
    let script = proptest::collection::vec(any::<u32>(), 4..16);
    let made = (shape, script).prop_map(|(shape, script)| history(&shape, &script));
    let made = (made, any::<u32>()).prop_map(|(history, choice)| Brief(spoiled(history, choice)));
    made.prop_filter("few writers", |Brief(history)| is_small(history))
}

/// Returns true if all orders of versions can be tried quickly.
fn is_small(history: &History) -> bool {
    let mut writers: BTreeMap<Value, usize> = BTreeMap::new();
    for operation in history.operations().expect("operations") {
        if operation.outcome != Outcome::Fail {
            parsed(operation)
                .writes
                .into_keys()
                .for_each(|key| *writers.entry(key).or_default() += 1);
        }
    }
    let orders = writers
        .values()
        .map(|&count| (1..=count).product::<usize>());
    orders.product::<usize>() <= 150
}

fn levels_are_what_their_definitions_say(part: u32) {
    for object in [Object::Lists, Object::Registers] {
        let mut runner = TestRunner::new(ProptestConfig {
            source_file: Some(file!()),
            max_shrink_iters: 2_000,
            ..ProptestConfig::with_cases(12_000 / part)
        });
        let result = runner.run(&histories(object), |Brief(history)| {
            let levels = Level::ALL.into_iter();
            for level in levels.filter(|it| it.guarantee != Guarantee::ReadUncommitted) {
                let limits = Limits {
                    time: Some(Duration::from_secs(60)),
                    ..Limits::default()
                };
                let report = decide(&history, &Options::new(level), &limits);
                let report = report.expect("transactions");
                let is_known = !matches!(report.verdict, Verdict::Unknown(_));
                let is_valid = report.verdict == Verdict::Valid;
                let is_right = is_known && is_valid == is_allowed(&history, level);
                prop_assert!(is_right, "{level}: {report:?}");
            }
            Ok(())
        });
        result.unwrap_or_else(|error| panic!("{error}\n{runner}"));
    }
}

/// Checks the implications between levels, even on histories with too many transactions to try all
/// orders.
fn no_level_holds_where_a_weaker_one_fails(part: u32) {
    for object in [Object::Lists, Object::Registers] {
        let mut runner = TestRunner::new(ProptestConfig {
            source_file: Some(file!()),
            ..ProptestConfig::with_cases(10_000 / part)
        });
        let result = runner.run(&differential_tests::histories(object), |history| {
            let verdict = |level| {
                let report = decide(&history, &Options::new(level), &Limits::default());
                report.expect("transactions").verdict
            };
            let verdicts: Vec<_> = Level::ALL.iter().map(|it| (*it, verdict(*it))).collect();
            let valid = verdicts.iter().filter(|it| it.1 == Verdict::Valid);
            for (level, _) in valid {
                let weaker = verdicts.iter().filter(|(other, _)| level.implies(*other));
                for (other, verdict) in weaker {
                    let is_invalid = matches!(verdict, Verdict::Invalid(_));
                    prop_assert!(!is_invalid, "{level} holds, {other} does not: {verdict:?}");
                }
            }
            Ok(())
        });
        result.unwrap_or_else(|error| panic!("{error}\n{runner}"));
    }
}

/// The list of all levels looks only at the transactions that lie on cycles.
fn all_levels_at_once_are_as_each_alone(part: u32) {
    for object in [Object::Lists, Object::Registers] {
        let mut runner = TestRunner::new(ProptestConfig {
            source_file: Some(file!()),
            ..ProptestConfig::with_cases(10_000 / part)
        });
        let histories = (differential_tests::histories(object), any::<u32>());
        let result = runner.run(&histories, |(history, choice)| {
            let history = spoiled(history, choice);
            let all = Transactions::of(&history).expect("transactions");
            let analysis = || Analysis::of(&all, None).expect("distinct values");
            let levels = analysis().levels(&[], &Limits::default());
            for level in Level::ALL {
                let holds = match analysis().at(level, &Limits::default()).verdict {
                    Verdict::Valid => true,
                    Verdict::Invalid(_) => false,
                    Verdict::Unknown(_) => continue,
                };
                prop_assert_eq!(levels.holds(level), Some(holds), "{}", level);
            }
            Ok(())
        });
        result.unwrap_or_else(|error| panic!("{error}\n{runner}"));
    }
}

swept! {
    all_levels_at_once_are_as_each_alone: 1 in 100 as sweeps;
    no_level_holds_where_a_weaker_one_fails: 1 in 100 as sweeps;
    levels_are_what_their_definitions_say: 1 in 60 as sweeps;
}
