//! Compares the evidence against counting objects and logs with brute force.

use tribunal_histories::{History, Nil, Value};

use super::budget::Budget;
use super::differential::brute_force::brute_force;
use super::engine_choice::KeyChecker;
use super::evidence_tests::assert_refutes;
use super::monitored_tests::{random_history, timed};
use super::{Engine, Limits};
use crate::linearizability::calls::encode;
use crate::linearizability::calls::object::NEVER;
use crate::linearizability::counterexample::counters::evidence_of_two;
use crate::linearizability::counterexample::evidence::of_calls;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::subhistory::StartState;
use crate::monitors::simulation::Random;
use crate::spec::{Spec, by_type};
use crate::specification::Recorded;

/// The number of histories of each specification.
const HISTORIES: usize = 4_000;

#[derive(Debug, Default)]
struct Counts {
    refuted: usize,
    /// The number of histories that two responses, or one and the initial value, refute.
    bounded: usize,
    /// The number of those histories that two responses refute, whatever the initial value.
    by_two: usize,
}

/// All initial states that can make a difference.
fn states<S: Recorded>(spec: Spec, history: &History) -> Vec<S::State> {
    let read = |text: String| serde_json::from_str::<Value>(&text).expect("a value");
    let values: Vec<Value> = match spec {
        Spec::Counter => (-30..30).map(|number| read(number.to_string())).collect(),
        Spec::VersionedRegister => (0..10)
            .flat_map(|version| ["null", "1", "2", "9"].map(|it| format!("[{version},{it}]")))
            .map(read)
            .collect(),
        // The prefixes of all responses.
        _ => {
            let events = history.events.iter();
            let lists = events.filter_map(|event| match &event.value {
                Value::List(list) => Some(list),
                _ => None,
            });
            let prefixes = lists.flat_map(|list| {
                (0..=list.len()).map(|length| Value::List(list[..length].to_vec()))
            });
            prefixes.chain([Value::List(Vec::new())]).collect()
        }
    };
    let objects = values.iter().map(|value| S::holding(value));
    objects
        .map(|it| it.expect("a possible initial value").initial())
        .collect()
}

fn agree<S: Recorded>(spec: Spec, histories: usize) -> Counts {
    let mut random = Random(spec.place() + 9);
    let mut counts = Counts::default();
    for _ in 0..histories {
        let operations = 2 + random.below(8) as usize;
        let history: History = random_history::<S>(spec, &mut random, operations);
        let specification = S::holding(&history.header.initial).expect("it can hold that");
        let timed = timed(&specification, &history);
        if brute_force(&specification, &timed) {
            continue;
        }
        let pairs = history.pairs().expect("a history");
        let keys = encode::split_keys(&history, &pairs, spec, Nil::Initial).expect("a history");
        let (calls, _) = keys[0].calls(NEVER - 1);
        counts.refuted += 1;
        let limits = Limits::default();
        let budget = Budget::new(&limits);
        let mut judge = KeyChecker::new(&keys[0].object, calls.clone(), Some(Engine::Monitor));
        let bounded = match judge.decide(1, &mut |_| true) {
            SearchStatus::Refuted => {
                evidence_of_two(&keys[0].object, &calls, &judge.into_blame(), &budget)
            }
            _ => None,
        };
        counts.bounded += usize::from(bounded.is_some());
        for evidence in [Some(of_calls(&keys[0].object, calls)), bounded] {
            let Some(evidence) = evidence else { continue };
            let starts = match evidence.start {
                StartState::Initial => vec![specification.initial()],
                StartState::Anywhere => states::<S>(spec, &history),
            };
            counts.by_two += usize::from(evidence.start == StartState::Anywhere);
            assert_refutes(&specification, &timed, &evidence, &starts);
        }
    }
    counts
}

fn evidence_agrees_with_brute_force(part: usize) {
    for spec in [Spec::Counter, Spec::VersionedRegister, Spec::Log] {
        let counts = by_type!(spec, Counts::default(), agree, spec, HISTORIES / part);
        assert!(counts.refuted > HISTORIES / part / 5, "{spec}: {counts:?}");
        if spec != Spec::Log {
            assert!(counts.bounded > counts.refuted / 2, "{spec}: {counts:?}");
            assert!(counts.by_two > counts.refuted / 5, "{spec}: {counts:?}");
        }
    }
}

swept! {
    evidence_agrees_with_brute_force: 1 in 10 as sweeps;
}
