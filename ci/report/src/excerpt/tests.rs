//! Tests that an excerpt leads to the same diagnosis as the whole history.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tempfile::NamedTempFile;
use tribunal_checker::checkers::CheckerReport;
use tribunal_checker::transactions::Level;
use tribunal_checker::{Checker, Limits, Spec};
use tribunal_histories::generate::{Object, Shape, violating};
use tribunal_histories::{Event, Header, Kind, PackedHistory, Process, ReadOptions, transactions};

use super::*;
use crate::diagnosis::{Context, diagnose};

/// The memory for an excerpt: enough for 60 operations on the key of the counterexample, and 60 on
/// others.
const MEMORY: usize = 120_000;

fn save_and_check(history: &History, checker: Checker) -> (NamedTempFile, CheckerReport) {
    let file = NamedTempFile::new().unwrap();
    history.write(std::io::BufWriter::new(&file)).unwrap();
    (
        file,
        checker
            .judge(history, None, None, Limits::default())
            .unwrap(),
    )
}

fn sentences(history: &History, scope: Option<&Scope>, judged: &CheckerReport) -> Vec<String> {
    let found = diagnose(
        history,
        judged,
        Context {
            scope,
            ..Context::NONE
        },
    )
    .unwrap();
    Vec::from_iter(found.anomalies.examples.into_iter().map(|it| it.says))
}

#[test]
fn a_part_of_the_transactions_shows_a_loss_and_a_repetition() {
    let mut events = Vec::new();
    let mut commit = |f: &str, key: i64, asked: Value, found: Value| {
        for (kind, value) in [(Kind::Invoke, asked), (Kind::Ok, found)] {
            let steps = Value::List(vec![Value::List(vec![f.into(), key.into(), value])]);
            events.push(Event {
                index: events.len() as u64,
                ..Event::new(Process::Client(0), kind, "txn", steps)
            });
        }
    };
    for key in 0..1_700 {
        commit("append", key, 1.into(), 1.into());
        commit("append", key, 2.into(), 2.into());
        let list: &[i64] = match key {
            500 => &[2],
            900 => &[1, 2, 2],
            _ => &[1, 2],
        };
        commit(
            "r",
            key,
            Value::Null,
            Value::List(list.iter().map(|&it| it.into()).collect()),
        );
    }
    let history = History::new(Header::new("list-append"), events);
    let (file, judged) = save_and_check(&history, Checker::Level(Level::Serializable));

    let read = transactions::read(file.path(), None, &ReadOptions::default())
        .unwrap()
        .unwrap();
    let excerpt = of_transactions(&read, file.path(), &judged.witness.as_ref().unwrap().0).unwrap();

    assert!(excerpt.history.events.len() < history.events.len() / 10);
    let found = sentences(&excerpt.history, excerpt.scope.as_ref(), &judged);
    assert_eq!(found, sentences(&history, None, &judged));
    assert!(
        found[0].contains("key 500") && found[1].contains("key 900"),
        "{found:?}"
    );
}

#[test]
fn a_key_that_ends_without_its_write_gets_room_before_those_with_stale_reads() {
    let mut events = Vec::new();
    for key in 0..50 {
        let last = if key == 40 { 1 } else { 2 };
        for (f, value) in [("write", 1), ("write", 2), ("read", 1), ("read", last)] {
            for kind in [Kind::Invoke, Kind::Ok] {
                let value = if (f, kind) == ("read", Kind::Invoke) {
                    Value::Null
                } else {
                    value.into()
                };
                events.push(Event {
                    index: events.len() as u64,
                    key: Some(key.into()),
                    ..Event::new(Process::Client(0), kind, f, value)
                });
            }
        }
    }
    let (file, judged) = save_and_check(
        &History::new(Header::default(), events),
        Checker::Order(Spec::Register),
    );
    let packed = PackedHistory::read(file.path(), &ReadOptions::default(), |_| true)
        .unwrap()
        .unwrap();

    let scope = of_registers(
        &packed,
        judged.unordered.as_ref().unwrap(),
        &judged.broken,
        MEMORY,
    )
    .scope
    .unwrap();
    assert!(scope.keys.contains(&40.into()));
    assert!(
        scope
            .remark()
            .unwrap()
            .ends_with("left out 34 of 50 suspect keys.")
    );
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_part_of_the_registers_shows_the_same_anomalies_and_no_others() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut cut_keys = 0;
        for case in 0..60 {
            let shape = Shape {
                keys: [1, 2, 12][case % 3],
                values: [0, 0, 5, 40][case % 4],
                info_one_in: 50,
                ..Shape::small(Object::CasRegister)
            };
            let script = Vec::from_iter((0..900).map(|_| rng.random()));
            let mut history = violating(&shape, &script, rng.random());
            // The client of the violation has a number that is too large to be packed.
            for event in &mut history.events {
                event.process = event.process.min(Process::Client(1_000_000));
            }
            let (file, judged) = save_and_check(&history, Checker::Order(Spec::CasRegister));

            let packed = PackedHistory::read(file.path(), &ReadOptions::default(), |_| true)
                .unwrap()
                .unwrap();
            let witness = judged.unordered.as_ref().unwrap();
            let excerpt = of_registers(&packed, witness, &judged.broken, MEMORY);
            let scope = excerpt.scope.unwrap();

            assert_eq!(
                sentences(&excerpt.history, Some(&scope), &judged),
                sentences(&history, None, &judged),
                "case {case}"
            );
            let on_key = |all: &History| {
                all.client_events()
                    .filter(|it| it.kind == Kind::Invoke && it.key == witness.key)
                    .count()
            };
            assert_eq!(
                on_key(&excerpt.history) + scope.missing_before + scope.missing_after,
                on_key(&history)
            );
            cut_keys += usize::from(scope.is_key_cut());
        }
        assert!((20..60).contains(&cut_keys), "{cut_keys}");
    }
}
