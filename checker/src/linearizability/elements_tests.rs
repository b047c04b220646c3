//! Compares with brute force the refutations that need only a few elements of an object.

use tribunal_histories::{History, Kind, Nil, Value};

use super::budget::Budget;
use super::differential::brute_force::brute_force;
use super::evidence_tests::assert_refutes;
use super::monitored_tests::{random_history, timed};
use super::{Limits, encode};
use crate::linearizability::calls::object::NEVER;
use crate::linearizability::counterexample::elements::ElementSearch;
use crate::linearizability::counterexample::evidence::find_evidence;
use crate::linearizability::engines::subhistory::StartState;
use crate::linearizability::engines::timeline::Timeline;
use crate::monitors::simulation::Random;
use crate::spec::{Spec, by_type};
use crate::specification::Recorded;

/// The number of histories of each specification.
const HISTORIES: usize = 3_000;

/// The number of histories without an order, and of those that a few elements refute.
#[derive(Debug, Default)]
struct Counts {
    refuted: usize,
    by_elements: usize,
    /// The number of those that are refuted by fewer than all calls.
    by_fewer: usize,
}

/// Restricts a history to these elements: reads return only them, and appends lose their positions.
fn of_elements(history: &History, elements: &[Value]) -> History {
    let mut history = history.clone();
    for event in history.events.iter_mut().filter(|it| it.kind == Kind::Ok) {
        match (event.f.as_str(), &mut event.value) {
            ("read", Value::List(listed)) => listed.retain(|it| elements.contains(it)),
            ("append", at @ Value::List(_)) => *at = Value::Null,
            _ => {}
        }
    }
    history
}

/// Asserts that elements refute only histories without an order, and that the resulting evidence
/// holds.
fn agree<S: Recorded>(spec: Spec, histories: usize) -> Counts {
    let limits = Limits::default();
    let mut random = Random(spec.place() + 5);
    let mut counts = Counts::default();
    for _ in 0..histories {
        let operations = 2 + random.below(9) as usize;
        let mut history = random_history::<S>(spec, &mut random, operations);
        history.header.initial = Value::Null;
        let specification = S::holding(&Value::Null).expect("it can hold nothing");
        let timed = timed(&specification, &history);
        let expected = brute_force(&specification, &timed);
        let pairs = history.pairs().expect("a history");
        let keys = encode::split_keys(&history, &pairs, spec, Nil::Initial).expect("a history");
        let [key] = &keys[..] else { continue };
        let (calls, _) = key.calls(NEVER - 1);
        let budget = Budget::new(&limits);
        // A part is one element.
        let Some(mut elements) = ElementSearch::new(&key.object, &budget) else {
            assert!(key.part.is_some(), "{calls:?}");
            continue;
        };
        counts.refuted += usize::from(!expected);
        // Blame a random call.
        let blamed = random.below(calls.len().max(1) as u64) as u32;
        let blamed: Vec<u32> = calls
            .get(blamed as usize)
            .map(|_| blamed)
            .into_iter()
            .collect();
        let Some(part) = elements.find(&calls, &blamed) else {
            continue;
        };
        assert!(!expected, "{timed:#?}");
        counts.by_elements += 1;
        let enough = elements.shrink(&calls, part).expect("it is known which");
        let mut starts = vec![specification.initial()];
        let (of, told) = match &enough {
            alone if spec.is_container() => (alone.calls.len(), timed),
            alone => {
                let history = of_elements(&history, &alone.elements);
                // Also try as initial states the lists in the history, and lists that repeat one of
                // the elements or a foreign one.
                let lists = history
                    .events
                    .iter()
                    .filter_map(|event| match &event.value {
                        Value::List(_) => Some(event.value.clone()),
                        _ => None,
                    });
                let others = alone.elements.iter().cloned().chain([Value::Int(-1)]);
                let others = others.flat_map(|element| {
                    (1..5).map(move |count| Value::List(vec![element.clone(); count]))
                });
                let states = lists.chain(others).filter_map(|it| S::holding(&it).ok());
                starts.extend(states.map(|it| it.initial()));
                (alone.calls.len(), self::timed(&specification, &history))
            }
        };
        counts.by_fewer += usize::from(of < calls.len());
        let timeline = Timeline::unlimited(&key.object, calls);
        let evidence = find_evidence(&key.object, &timeline, Some(enough), &[], &budget);
        let starts = match evidence.start {
            StartState::Initial => &starts[..1],
            StartState::Anywhere => &starts,
        };
        assert!(evidence.smallest, "{told:#?}");
        assert_refutes(&specification, &told, &evidence, starts);
    }
    counts
}

fn a_few_elements_are_enough_only_where_there_is_no_order(part: usize) {
    let containers = [Spec::Queue, Spec::Stack, Spec::Deque, Spec::PriorityQueue];
    let listed = [Spec::Log, Spec::Set, Spec::Multiset];
    for spec in containers.into_iter().chain(listed) {
        let counts = by_type!(spec, Counts::default(), agree, spec, HISTORIES / part);
        let Counts {
            refuted,
            by_elements,
            by_fewer,
        } = counts;
        // Expect fewer refutations of these specifications. A size or a position concerns all
        // elements, and parts are skipped.
        let (among, share) = if listed.contains(&spec) {
            (10, 4)
        } else {
            (5, 2)
        };
        assert!(refuted > HISTORIES / part / among, "{spec}: {counts:?}");
        assert!(by_elements > refuted / share, "{spec}: {counts:?}");
        assert!(by_fewer > by_elements / 2, "{spec}: {counts:?}");
    }
}

swept! {
    a_few_elements_are_enough_only_where_there_is_no_order: 1 in 10 as sweeps;
}
