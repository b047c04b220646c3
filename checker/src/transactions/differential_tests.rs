//! Compares the transaction checker with brute force, on random histories.
//!
//! The brute force follows the definition: all completed transactions take effect, and some of
//! those of unknown outcome. In some order of these, every read sees the writes before it.
//!
//! For snapshot isolation, it tries every order of snapshots and commits. A transaction reads the
//! state at its snapshot and writes when it commits, and no other may write the same keys in
//! between.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use rustc_hash::FxHashSet;
use tribunal_histories::generate::transactions::{Isolation, Object, Shape, history};
use tribunal_histories::transactions::Transactions;
use tribunal_histories::{History, Kind, Operation, Outcome, Value};

use super::level::Guarantee;
use super::{Analysis, Level, Options, check, decide};
use crate::{Limits, Verdict};

type Store = BTreeMap<Value, Value>;

/// Returns true if the transactions can be ordered, by trying all orders.
fn brute_force(history: &History, level: Level) -> bool {
    let operations = history.operations().expect("operations");
    let all: Vec<Operation> = operations
        .into_iter()
        .filter(|operation| match operation.outcome {
            Outcome::Ok(_) => true,
            Outcome::Fail => false,
            Outcome::Info => !keys_written(operation).is_empty(),
        })
        .collect();
    assert!(all.len() < 32, "few enough for brute force");
    match level.guarantee {
        Guarantee::SnapshotIsolation => {
            let keys = all.iter().map(keys_written).collect();
            let mut snapshots = Snapshots {
                all,
                keys,
                seen: FxHashSet::default(),
            };
            snapshots.rest(0, 0, &Store::new())
        }
        _ => rest(&all, level, 0, &Store::new(), &mut FxHashSet::default()),
    }
}

struct Snapshots {
    all: Vec<Operation>,
    /// The keys that each transaction writes.
    keys: Vec<Vec<Value>>,
    seen: FxHashSet<(u32, u32, Store)>,
}

impl Snapshots {
    /// Returns true if the remaining transactions can commit, given the sets that have `begun` and
    /// `committed`.
    fn rest(&mut self, begun: u32, committed: u32, store: &Store) -> bool {
        let is_in = |set: u32, place: usize| set >> place & 1 == 1;
        let places = 0..self.all.len();
        let must = |place: &usize| matches!(self.all[*place].outcome, Outcome::Ok(_));
        if places.clone().filter(must).all(|it| is_in(committed, it)) {
            return true;
        }
        if !self.seen.insert((begun, committed, store.clone())) {
            return false;
        }
        places.clone().any(|place| {
            if is_in(committed, place) {
                return false;
            }
            if !is_in(begun, place) {
                return performed(&self.all[place], store, true).is_some()
                    && self.rest(begun | 1 << place, committed, store);
            }
            let overlaps = |other: usize| {
                let is_open = other != place && is_in(begun & !committed, other);
                is_open
                    && self.keys[other]
                        .iter()
                        .any(|key| self.keys[place].contains(key))
            };
            let next = performed(&self.all[place], store, false).expect("a store");
            !places.clone().any(overlaps) && self.rest(begun, committed | 1 << place, &next)
        })
    }
}

fn keys_written(operation: &Operation) -> Vec<Value> {
    let Value::List(micros) = &operation.argument else {
        panic!("a transaction")
    };
    let written = micros.iter().filter_map(|micro| match micro {
        Value::List(parts) if parts[0] != "r".into() => Some(parts[1].clone()),
        _ => None,
    });
    written.collect()
}

fn rest(
    all: &[Operation],
    level: Level,
    placed: u32,
    store: &Store,
    seen: &mut FxHashSet<(u32, Store)>,
) -> bool {
    let left = || (0..all.len()).filter(|place| placed >> place & 1 == 0);
    let completes = |place: usize| match all[place].outcome {
        Outcome::Ok(_) => all[place].completed,
        _ => None,
    };
    if left().all(|place| completes(place).is_none()) {
        return true;
    }
    if !seen.insert((placed, store.clone())) {
        return false;
    }
    let first = left().filter_map(completes).min().unwrap_or(u64::MAX);
    let may_be_next = |place: &usize| level == Level::Serializable || all[*place].invoked < first;
    left().filter(may_be_next).any(|place| {
        performed(&all[place], store, true)
            .is_some_and(|next| rest(all, level, placed | 1 << place, &next, seen))
    })
}

/// Returns the store after a transaction. If `reads` is true, returns `None` unless its reads match
/// this store.
fn performed(operation: &Operation, store: &Store, reads: bool) -> Option<Store> {
    let (micros, is_known) = match &operation.outcome {
        Outcome::Ok(told) => (told, reads),
        _ => (&operation.argument, false),
    };
    let Value::List(micros) = micros else {
        panic!("a transaction")
    };
    let mut store = store.clone();
    for micro in micros {
        let Value::List(parts) = micro else {
            panic!("a micro-operation")
        };
        let (key, value) = (parts[1].clone(), parts[2].clone());
        match &parts[0] {
            Value::Text(f) if f == "r" => {
                let held = store.get(&key).cloned().unwrap_or_default();
                let empty = [Value::Null, Value::List(Vec::new())];
                let same = held == value || empty.contains(&held) && empty.contains(&value);
                if is_known && !same {
                    return None;
                }
            }
            Value::Text(f) if f == "append" => {
                match store.entry(key).or_insert(Value::List(Vec::new())) {
                    Value::List(list) => list.push(value),
                    _ => panic!("a list"),
                }
            }
            _ => {
                store.insert(key, value);
            }
        }
    }
    Some(store)
}

fn is_valid(history: &History, level: Level) -> bool {
    let report = check(history, &Options::new(level)).expect("transactions");
    assert_eq!(
        report.verdict == Verdict::Valid,
        report.anomalies.is_empty()
    );
    report.verdict == Verdict::Valid
}

/// Changes the result of one read: an element less, one more, two exchanged, or the value of
/// another read of a register.
pub(super) fn spoiled(mut history: History, choice: u32) -> History {
    let completions = history.events.iter_mut();
    let completions = completions.filter(|event| event.kind == Kind::Ok);
    let micros = completions.flat_map(|event| match &mut event.value {
        Value::List(micros) => micros.as_mut_slice(),
        _ => &mut [],
    });
    let mut reads: Vec<&mut Value> = micros
        .filter_map(|micro| match micro {
            Value::List(parts) if parts[0] == "r".into() => parts.get_mut(2),
            _ => None,
        })
        .collect();
    if reads.is_empty() || choice.is_multiple_of(3) {
        return history;
    }
    let choice = choice as usize / 3;
    let place = choice % reads.len();
    let other = reads[choice / 5 % reads.len()].clone();
    match &mut *reads[place] {
        Value::List(list) if list.len() > 1 && choice.is_multiple_of(4) => list.swap(0, 1),
        Value::List(list) if choice % 4 == 1 => drop(list.pop()),
        Value::List(list) if choice % 4 == 2 => list.push(Value::Int(1 + choice as i64 % 8)),
        read => *read = other,
    }
    history
}

/// Picks the isolation of the simulated store. `None` is twice as likely, because it gives the most
/// anomalies.
pub(super) fn isolations() -> impl Strategy<Value = Isolation> {
    prop_oneof![
        Just(Isolation::StrictSerializable),
        Just(Isolation::Snapshot),
        Just(Isolation::SnapshotUnchecked),
        Just(Isolation::None),
        Just(Isolation::None),
    ]
}

fn shapes(object: Object) -> impl Strategy<Value = Shape> {
    (isolations(), 2..5_u32, 1..4_u32, 1..4_u32).prop_map(
        move |(isolation, processes, keys, length_max)| Shape {
            processes,
            keys,
            length_max,
            info_one_in: 6,
            ..Shape::small(object, isolation)
        },
    )
}

pub(super) fn histories(object: Object) -> impl Strategy<Value = History> {
    let made = shapes(object).prop_flat_map(|shape| {
        let script = proptest::collection::vec(any::<u32>(), 4..26);
        script.prop_map(move |script| history(&shape, &script))
    });
    (made, any::<u32>()).prop_map(|(history, choice)| spoiled(history, choice))
}

/// Asserts that `holds` is true at every level, for one in `part` of the random histories.
fn assert_of_many(part: u32, object: Object, holds: fn(&History, Level) -> bool) {
    let mut runner = TestRunner::new(ProptestConfig {
        source_file: Some(file!()),
        ..ProptestConfig::with_cases(10_000 / part)
    });
    let result = runner.run(&histories(object), |history| {
        for level in [
            Level::SnapshotIsolation,
            Level::Serializable,
            Level::StrictSerializable,
        ] {
            prop_assert!(
                holds(&history, level),
                "{}: {:?}",
                level,
                check(&history, &Options::new(level))
            );
        }
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}\n{runner}"));
}

fn verdicts_on_lists_agree_with_brute_force(part: u32) {
    assert_of_many(part, Object::Lists, |history, level| {
        let found = match level {
            // Snapshot isolation also depends on the order of unread appends, so it needs the
            // search.
            Level::SnapshotIsolation => decided(history, level),
            _ => is_valid(history, level) && is_certified(history, level),
        };
        found == brute_force(history, level)
    });
}

fn no_alarm_on_registers_is_false(part: u32) {
    assert_of_many(part, Object::Registers, |history, level| {
        is_valid(history, level) || !brute_force(history, level)
    });
}

fn decided(history: &History, level: Level) -> bool {
    let report = decide(history, &Options::new(level), &Limits::default());
    report.expect("transactions").verdict == Verdict::Valid && is_certified(history, level)
}

/// Returns true if the checker gives a certificate that passes its replay.
fn is_certified(history: &History, level: Level) -> bool {
    let all = Transactions::of(history).expect("transactions");
    let case = Analysis::of(&all, None).expect("new values");
    let certificate = case.certificate(level, &Limits::default());
    let checked = certificate.map(|certificate| certificate.check(&all, all.nil));
    checked.is_some_and(|checked| checked.map_err(|why| println!("{level}: {why}")).is_ok())
}

fn searches_on_registers_agree_with_brute_force(part: u32) {
    assert_of_many(part, Object::Registers, |history, level| {
        let repeated = with_few_values(history.clone());
        decided(history, level) == brute_force(history, level)
            && decided(&repeated, level) == brute_force(&repeated, level)
    });
}

/// Maps the history's values to just a few, one of which is nil.
fn with_few_values(mut history: History) -> History {
    for event in &mut history.events {
        let Value::List(micros) = &mut event.value else {
            continue;
        };
        for micro in micros {
            if let Value::List(parts) = micro
                && let Some(Value::Int(value)) = parts.get(2)
            {
                parts[2] = Some(value % 4).filter(|it| *it > 0).into();
            }
        }
    }
    history
}

swept! {
    verdicts_on_lists_agree_with_brute_force: 1 in 20 as sweeps;
    no_alarm_on_registers_is_false: 1 in 40;
    searches_on_registers_agree_with_brute_force: 1 in 40;
}

mod long_sweeps {
    use super::*;

    /// Checks thousands of transactions of a store with snapshot isolation, and of one that does
    /// not check for conflicting writes.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn stores_with_snapshots_are_distinguished_from_stores_that_lose_updates() {
        let (mut lost, mut skewed) = (0, 0);
        for object in [Object::Lists, Object::Registers] {
            for seed in 1..6_u32 {
                let script: Vec<u32> = (0..3000_u32)
                    .map(|at| (at + 7919 * seed).wrapping_mul(2_654_435_761) >> 3)
                    .collect();
                let made = |isolation| {
                    let shape = Shape {
                        processes: 5,
                        keys: 5,
                        writes_per_key: 12,
                        ..Shape::small(object, isolation)
                    };
                    history(&shape, &script)
                };
                let holds = |isolation| decided(&made(isolation), Level::SnapshotIsolation);
                assert!(holds(Isolation::Snapshot), "{object:?}, seed {seed}");
                lost += u32::from(!holds(Isolation::SnapshotUnchecked));
                skewed += u32::from(!decided(&made(Isolation::Snapshot), Level::Serializable));
            }
        }
        // In a register, a lost update shows only if the same transaction had read it.
        assert!(lost > 5, "{lost} of 10 lose updates");
        assert!(skewed > 0, "all of them are serializable");
    }

    /// Each session has hundreds of transactions, and the sessions seem to have run one after the
    /// other. Only the reads reveal the real order.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn an_order_is_found_that_no_time_tells() {
        let decided = |isolation, level: &str| {
            let script: Vec<u32> = (0..9000_u32)
                .map(|at| at.wrapping_mul(2_654_435_761) >> 3)
                .collect();
            let shape = Shape {
                processes: 5,
                keys: 8,
                writes_per_key: 200,
                info_one_in: 0,
                ..Shape::small(Object::Registers, isolation)
            };
            let mut history = history(&shape, &script);
            history.events.sort_by_key(|event| event.process);
            for (place, event) in (0..).zip(&mut history.events) {
                (event.index, event.time) = (place, place);
            }
            decided(&history, level.parse().expect("a level"))
        };
        for level in ["snapshot-isolation", "strong-session-snapshot-isolation"] {
            assert!(decided(Isolation::Snapshot, level), "{level}");
            assert!(!decided(Isolation::SnapshotUnchecked, level), "{level}");
        }
        assert!(decided(
            Isolation::StrictSerializable,
            "strong-session-serializable"
        ));
    }
}

mod core_sweeps {
    use super::*;

    /// Counts the random histories that are invalid, and those that the checker refutes. If either
    /// were few, the properties above would prove little.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn many_random_histories_are_wrong_and_most_of_those_are_found() {
        for (object, found_least) in [(Object::Lists, 100), (Object::Registers, 90)] {
            let mut runner = TestRunner::deterministic();
            let strategy = histories(object);
            let (mut wrong, mut found) = (0, 0);
            for _ in 0..2000 {
                let history = strategy.new_tree(&mut runner).expect("a history").current();
                if !brute_force(&history, Level::StrictSerializable) {
                    wrong += 1;
                    found += u32::from(!is_valid(&history, Level::StrictSerializable));
                }
            }
            println!("{object:?}: {found} of {wrong} found");
            assert!(
                (100..1600).contains(&wrong),
                "{object:?}: {wrong} of 2000 are wrong"
            );
            assert!(
                100 * found >= found_least * wrong,
                "{object:?}: {found} of {wrong} found"
            );
        }
    }
}
