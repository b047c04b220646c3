//! Compares checks with in-process models against the definition of linearizability.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};
use tribunal_histories::{Event, Header, Kind, Operation, Outcome, Process};

use super::*;
use crate::{Checker, Online, Resource, check};

/// Takes the state and the request, and returns the reply.
type Step = fn(Json, &StepRequest<'_>) -> StepReply;

struct TestModel {
    interface: ModelInterface,
    step: Step,
}

impl Model for TestModel {
    fn interface(&self) -> Result<&ModelInterface, String> {
        Ok(&self.interface)
    }

    fn step(&self, request: &StepRequest<'_>) -> Result<StepReply, String> {
        let state = serde_json::from_str(request.state.text()).expect("JSON");
        Ok((self.step)(state, request))
    }
}

fn model(operations: &[(&str, Access)], initial: Json, step: Step) -> &'static ModelSpec {
    let operation = |&(name, access): &(&str, Access)| ModelOperation {
        name: name.to_owned(),
        access,
        parameters: Vec::new(),
        place: Some(format!("model.py:{name}")),
    };
    let interface = ModelInterface {
        operations: operations.iter().map(operation).collect(),
        initial: ModelState::new(&initial, None),
    };
    ModelSpec::new("test", Box::new(TestModel { interface, step }))
}

fn value(json: Json) -> Value {
    serde_json::from_value(json).expect("a value")
}

/// Builds a reply with these states and responses.
fn outcomes(all: impl IntoIterator<Item = (Json, Json)>) -> StepReply {
    let outcome = |(state, answer)| ModelOutcome {
        state: Some(ModelState::new(&state, None)),
        answer: value(answer),
        is_unordered: false,
    };
    StepReply::Outcomes(all.into_iter().map(outcome).collect())
}

/// Builds a history of one client after the other, from `[f, argument, answer]`. Without an answer,
/// the outcome is unknown. A name that ends with `!` is a final read.
fn sequential(operations: Json) -> History {
    let mut history = History::new(Header::new("own:test"), Vec::new());
    for (operation, process) in operations.as_array().expect("a list").iter().zip(0..) {
        let name = operation[0].as_str().expect("a name");
        let f = name.trim_end_matches('!');
        push(&mut history, process, Kind::Invoke, f, operation[1].clone());
        if f != name {
            history.mark_final(history.events.len() - 1);
        }
        let kind = operation.get(2).map_or(Kind::Info, |_| Kind::Ok);
        push(&mut history, process, kind, f, operation[2].clone());
    }
    history
}

fn push(history: &mut History, process: u64, kind: Kind, f: &str, json: Json) {
    history.events.push(Event {
        index: history.events.len() as u64,
        node: Some("n1".to_owned()),
        ..Event::new(Process::Client(process), kind, f, value(json))
    });
}

/// Returns `valid`, or the sentence of another verdict.
fn verdict(model: &'static ModelSpec, history: &History) -> String {
    match check(history, &Options::new(model.spec()))
        .expect("a history")
        .verdict
    {
        Verdict::Valid => "valid".to_owned(),
        Verdict::Invalid(witness) => witness.explanation,
        Verdict::Unknown(limit) => format!("unknown: {}", limit.reason),
    }
}

/// A bag of numbers, from which `take` removes any one.
fn bag() -> &'static ModelSpec {
    use Access::{Change, Eventually, Read, StaleRead};
    let operations = [
        ("put", Change),
        ("take", Change),
        ("list", Read),
        ("peek", StaleRead),
        ("settled", Eventually),
    ];
    model(&operations, json!([]), |state, request| {
        let bag: Vec<i64> = serde_json::from_value(state).expect("a bag");
        let all = bag_step(&bag, request.operation, request.argument).into_iter();
        outcomes(all.map(|(bag, answer)| (json!(bag), answer)))
    })
}

fn bag_step(bag: &[i64], f: &str, argument: &Value) -> Vec<(Vec<i64>, Json)> {
    match (f, argument) {
        ("put", Value::Int(number)) => {
            let mut bag = [bag, &[*number]].concat();
            bag.sort_unstable();
            vec![(bag, Json::Null)]
        }
        ("take", _) if bag.is_empty() => vec![(Vec::new(), Json::Null)],
        ("take", _) => {
            let without = |place| [&bag[..place], &bag[place + 1..]].concat();
            (0..bag.len())
                .map(|place| (without(place), json!(bag[place])))
                .collect()
        }
        _ => vec![(bag.to_vec(), json!(bag))],
    }
}

/// Generates a history of a bag with three clients, unknown outcomes, stale reads, and some wrong
/// responses.
fn random_bag_history(seed: u64) -> History {
    struct Open {
        f: &'static str,
        argument: Json,
        answer: Option<Json>,
    }

    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut history = History::new(Header::new("own:test"), Vec::new());
    let mut states = vec![Vec::new()];
    let (mut processes, mut open) = ([0, 1, 2], BTreeMap::<u64, Open>::new());

    for _ in 0..24 {
        let process = &mut processes[random.random_range(0..3)];
        match open.get_mut(process) {
            None => {
                let f = ["put", "put", "take", "list", "peek"][random.random_range(0..5)];
                let argument = if f == "put" {
                    json!(random.random_range(1..4))
                } else {
                    Json::Null
                };
                push(&mut history, *process, Kind::Invoke, f, argument.clone());
                open.insert(
                    *process,
                    Open {
                        f,
                        argument,
                        answer: None,
                    },
                );
            }
            Some(Open {
                f,
                argument,
                answer: answer @ None,
            }) => {
                let is_old = *f == "peek" || random.random_bool(0.15);
                let oldest = if is_old { 0 } else { states.len() - 1 };
                let state = &states[random.random_range(oldest..states.len())];
                let mut all = bag_step(state, f, &value(argument.clone()));
                let (next, given) = all.swap_remove(random.random_range(0..all.len()));
                if matches!(*f, "put" | "take") {
                    states.push(next);
                }
                *answer = Some(given);
            }
            Some(_) => {
                let Open { f, answer, .. } = open.remove(process).expect("it is open");
                let kind = if random.random_bool(0.2) {
                    Kind::Info
                } else {
                    Kind::Ok
                };
                push(&mut history, *process, kind, f, answer.unwrap_or_default());
                if kind == Kind::Info {
                    *process += 3;
                }
            }
        }
    }
    history
}

/// The definition: some order of the operations that are `left` continues from `bag`.
fn has_order(bag: &[i64], left: &[&Operation]) -> bool {
    let end = |it: &Operation| it.completed.filter(|_| it.outcome != Outcome::Info);
    let Some(first_end) = left.iter().filter_map(|it| end(it)).min() else {
        return true;
    };

    (0..left.len()).any(|place| {
        let next = left[place];
        let rest = [&left[..place], &left[place + 1..]].concat();
        let fits = |(bag, answer): (Vec<i64>, Json)| match &next.outcome {
            Outcome::Ok(given) => *given == value(answer) && has_order(&bag, &rest),
            _ => matches!(&*next.f, "put" | "take") && has_order(&bag, &rest),
        };
        let may_be_next = next.invoked < first_end || next.f == "peek";
        may_be_next && bag_step(bag, &next.f, &next.argument).into_iter().any(fits)
    })
}

#[test]
fn choices_and_stale_reads_are_judged_as_by_the_definition_also_live() {
    let (bag, mut invalid) = (bag(), 0);
    for seed in 0..600 {
        let history = random_bag_history(seed);
        let operations = history.operations().expect("a history");
        let is_valid = has_order(&[], &Vec::from_iter(&operations));
        invalid += usize::from(!is_valid);

        match check(&history, &Options::new(bag.spec()))
            .expect("a history")
            .verdict
        {
            Verdict::Valid => assert!(is_valid, "seed {seed}"),
            Verdict::Invalid(witness) => {
                assert!(!is_valid, "seed {seed}");
                assert_eq!(witness.rechecked, Some(true), "seed {seed}");
            }
            Verdict::Unknown(limit) => panic!("seed {seed}: {limit}"),
        }

        let mut online = Online::new(&history.header, bag.spec());
        let mut events = history.events.iter();
        let violation = events.find_map(|event| online.event(event).expect("an event"));
        assert_eq!(violation.is_none(), is_valid, "seed {seed}");
    }
    assert!((30..300).contains(&invalid), "{invalid} are invalid");
}

#[test]
fn a_refutation_names_the_call_the_right_answer_and_the_state() {
    let history = sequential(json!([
        ["put", 1, null],
        ["take", null, 1],
        ["put", 2, null],
        ["take", null, 1]
    ]));
    assert_eq!(
        verdict(bag(), &history),
        "`take()` returned 1, but the model says 2; its state was [2]. That response was possible \
         until `take()` (#2)"
    );
}

#[test]
fn a_violation_lists_every_failing_key_even_if_it_takes_longer_to_refute() {
    let mut history = History::new(Header::new("own:test"), Vec::new());
    for key in 0..25 {
        // These puts overlap, so that the last key needs more than one round.
        let puts = if key == 24 { 0..11 } else { 0..1 };
        let first = history.events.len();
        for process in puts.clone() {
            push(&mut history, process, Kind::Invoke, "put", json!(process));
        }
        for process in puts {
            push(&mut history, process, Kind::Ok, "put", Json::Null);
        }
        push(&mut history, 0, Kind::Invoke, "list", Json::Null);
        let answer = if key == 1 { json!([0]) } else { json!([]) };
        push(&mut history, 0, Kind::Ok, "list", answer);
        for event in &mut history.events[first..] {
            event.key = Some(Value::Int(key));
        }
    }

    let judged = Checker::Order(bag().spec()).judge(&history, None, None, Limits::default());
    let judged = judged.expect("a history");
    assert_eq!(judged.broken.last(), Some(&Value::Int(24)));
    let (_, shown) = judged.witness.expect("a violation");
    assert!(
        shown.contains("Failing keys (24 of 25): 0, 2, 3"),
        "{shown}"
    );
    assert!(shown.contains("19, 20, and 4 more"), "{shown}");
}

#[test]
fn an_eventual_read_counts_only_as_the_last_final_one() {
    let after_a_put = |reads: Json| {
        let mut operations = vec![json!(["put", 1, null]), json!(["put", 2])];
        operations.extend_from_slice(reads.as_array().expect("a list"));
        let mut history = sequential(operations.into());
        for (event, seconds) in history.events.iter_mut().zip(0..) {
            event.time = seconds * 1_000_000_000;
        }
        // The mark of a final read includes its time.
        history.mark_final(history.events.len() - 2);
        history
    };

    // The put of 2 has an unknown outcome.
    for right in [json!([1]), json!([1, 2])] {
        let history = after_a_put(json!([["settled", null, [7]], ["settled", null, right]]));
        assert_eq!(verdict(bag(), &history), "valid");
        let mut online = Online::new(&history.header, bag().spec());
        let mut events = history.events.iter();
        assert!(events.all(|event| online.event(event) == Ok(None)));
    }

    let wrong = after_a_put(json!([["settled", null, [1]], ["settled", null, [7]]]));
    let sentence = verdict(bag(), &wrong);
    let expected = "`settled` was still [7] after 2 s, expected [1]";
    assert!(sentence.starts_with(expected), "{sentence}");
    let lagging = bag().lagging_keys(&wrong, Limits::default());
    assert_eq!(lagging.expect("a history"), [Value::Null]);

    let cut_short = sequential(json!([["put", 1, null], ["settled", null, [7]]]));
    assert_eq!(verdict(bag(), &cut_short), "valid");
}

#[test]
fn only_the_last_final_read_must_be_current() {
    let bag = bag();
    let lagging = |history: &History| {
        bag.lagging_keys(history, Limits::default())
            .expect("a history")
    };
    let stale = sequential(json!([["put", 1, null], ["peek", null, []]]));
    assert_eq!(verdict(bag, &stale), "valid");

    let behind = sequential(json!([["put", 1, null], ["peek!", null, []]]));
    assert!(verdict(bag, &behind).contains("It was a final read, which must be current"));
    assert_eq!(lagging(&behind), [Value::Null]);

    let caught_up = sequential(json!([
        ["put", 1, null],
        ["peek!", null, []],
        ["peek!", null, [1]]
    ]));
    assert_eq!(verdict(bag, &caught_up), "valid");
    assert_eq!(lagging(&caught_up), []);

    let never_right = sequential(json!([
        ["put", 1, null],
        ["peek", null, [2]],
        ["peek!", null, []]
    ]));
    assert!(verdict(bag, &never_right).ends_with("No earlier state gives that response either"));
    assert_eq!(lagging(&never_right), []);
}

#[test]
fn a_read_may_be_as_old_as_a_long_key() {
    let history = |last: Json| {
        let mut operations = vec![json!(["put", 7, null]), json!(["take", null, 7])];
        for _ in 0..300 {
            operations.extend([json!(["put", 1, null]), json!(["take", null, 1])]);
        }
        operations.push(json!(["peek", null, last]));
        sequential(json!(operations))
    };
    assert_eq!(verdict(bag(), &history(json!([7]))), "valid");
    assert!(verdict(bag(), &history(json!([8]))).starts_with("`peek()` returned [8]"));
}

#[test]
fn an_answer_that_repeats_the_argument_is_a_success_only_in_the_histories_of_others() {
    let mut history = sequential(json!([
        ["put", 1, 1],
        ["put", 2, 2],
        ["list", null, [1, 2]]
    ]));
    assert!(verdict(bag(), &history).starts_with("`put(1)` returned 1, but the model says nil"));
    history.header = Header::new("set");
    assert_eq!(verdict(bag(), &history), "valid");
}

/// A list of stamps, each of which the server chooses above all earlier ones.
fn stamps() -> &'static ModelSpec {
    use Access::{Change, Read};
    let operations = [("stamp", Change), ("list", Read), ("count", Read)];
    model(&operations, json!([]), |state, request| {
        let mut stamps: Vec<Value> = serde_json::from_value(state.clone()).expect("a list");
        match (request.operation, request.parts) {
            ("list", _) => outcomes([(state.clone(), state)]),
            ("count", _) => outcomes([(state, json!(stamps.len()))]),
            (_, []) => StepReply::Ask(vec!["at".into()]),
            (_, [part, ..]) if stamps.last() >= Some(&part.value) => outcomes([]),
            (_, [part, ..]) => {
                stamps.push(part.value.clone());
                outcomes([(json!(stamps), json!({ "at": part.value }))])
            }
        }
    })
}

#[test]
fn an_unknown_answer_is_guessed_whether_or_not_anybody_sees_it() {
    let stamp = |at: Json| json!(["stamp", null, { "at": at }]);
    let unknown = json!(["stamp", null]);
    let count = |count: u8| json!(["count", null, count]);
    let valid = [
        json!([unknown, ["list", null, [700]]]),
        // The first stamp is 0, which no operation has seen.
        json!([unknown, count(1), stamp(json!(1))]),
        json!([
            stamp(json!(10)),
            unknown,
            ["list", null, [10, 700]],
            stamp(json!(701))
        ]),
        // Both unseen stamps must fit between the others.
        json!([
            stamp(json!(10)),
            unknown,
            unknown,
            count(3),
            stamp(json!(13))
        ]),
        json!([stamp(json!("a")), unknown, count(2), stamp(json!("b"))]),
    ];
    for history in valid {
        assert_eq!(
            verdict(stamps(), &sequential(history.clone())),
            "valid",
            "{history}"
        );
    }

    let invalid = [
        json!([stamp(json!(10)), unknown, ["list", null, [10, 7]]]),
        json!([
            stamp(json!(10)),
            unknown,
            unknown,
            count(3),
            stamp(json!(12))
        ]),
        json!([stamp(json!(10)), stamp(json!(10))]),
    ];
    for history in invalid {
        let verdict = verdict(stamps(), &sequential(history.clone()));
        assert!(verdict.contains("but the model"), "{history}: {verdict}");
    }
}

#[test]
fn a_guess_that_looks_taken_is_still_tried_before_a_refutation() {
    // The server uses a number again, after `clear`.
    let operations = [
        ("name", Access::Change),
        ("clear", Access::Change),
        ("get", Access::Read),
    ];
    let reuses = model(&operations, Json::Null, |state, request| {
        match (request.operation, request.parts) {
            ("clear", _) => outcomes([(Json::Null, Json::Null)]),
            ("get", _) => outcomes([(state.clone(), state)]),
            (_, []) => StepReply::Ask(Vec::new()),
            (_, [part, ..]) => outcomes([(json!(part.value), json!(part.value))]),
        }
    });
    let history = json!([
        ["name", null, 500],
        ["clear", null, null],
        ["name", null],
        ["get", null, 500]
    ]);
    assert_eq!(verdict(reuses, &sequential(history)), "valid");
}

#[test]
fn a_guess_keeps_the_form_of_an_id_that_the_model_parses() {
    let operations = [("add", Access::Change), ("count", Access::Read)];
    let stream = model(&operations, json!([]), |state, request| {
        let mut ids: Vec<(u64, u64)> = serde_json::from_value(state.clone()).expect("a list");
        let id = match (request.operation, request.parts) {
            ("count", _) => return outcomes([(state, json!(ids.len()))]),
            (_, []) => return StepReply::Ask(Vec::new()),
            (_, [part, ..]) => part.value.to_text(),
        };

        let parse = |(time, count): (&str, &str)| time.parse().ok().zip(count.parse().ok());
        let parsed = id.split_once('-').and_then(parse);
        let is_new = parsed > ids.last().copied();
        ids.extend(parsed);
        outcomes(is_new.then(|| (json!(ids), json!(id))))
    });

    let between = |first: &str, last: &str| {
        let (unknown, count) = (json!(["add", null]), json!(["count", null, 3]));
        let history = json!([
            unknown,
            ["add", null, first],
            unknown,
            count,
            ["add", null, last]
        ]);
        verdict(stream, &sequential(history))
    };
    assert_eq!(between("1700-9", "1700-11"), "valid");
    assert!(between("0-1", "0-2").contains("but the model"));
}

/// Orders with ids of a fixed form. `create` takes any new id such as `7f-a9`, `append` only one
/// above all others, and `sign` only one that ends as it begins. `take` returns an existing id.
fn orders() -> &'static ModelSpec {
    use Access::{Change, Read};
    let operations = [
        ("create", Change),
        ("append", Change),
        ("sign", Change),
        ("take", Change),
        ("count", Read),
    ];
    model(&operations, json!([]), |state, request| {
        let mut ids: Vec<String> = serde_json::from_value(state.clone()).expect("a list");
        let id = match (request.operation, request.parts) {
            ("count", _) => return outcomes([(state, json!(ids.len()))]),
            ("take", _) if ids.is_empty() => return outcomes([(state, Json::Null)]),
            (_, []) => return StepReply::Ask(Vec::new()),
            (_, [part, ..]) => part.value.to_text(),
        };

        let is_new = id.len() == 5 && id.find('-') == Some(2) && !ids.contains(&id);
        let is_right = match request.operation {
            "create" => is_new,
            "append" => is_new && ids.last() < Some(&id),
            "sign" => is_new && id[..2] == id[3..],
            _ => ids.contains(&id),
        };
        if ids.extract_if(.., |it| *it == id).count() == 0 {
            ids.push(id.clone());
        }
        outcomes(is_right.then(|| (json!(ids), json!(id))))
    })
}

#[test]
fn a_model_that_rejects_every_guess_gets_advice_and_no_false_alarm() {
    let one = json!(["count", null, 1]);
    for history in [
        json!([["create", null], one]),
        // The model accepts the id of the later call, but that is not the lost one.
        json!([["sign", null], one, ["sign", null, "ab-ab"]]),
    ] {
        let verdict = verdict(orders(), &sequential(history));
        assert!(
            verdict.starts_with("unknown: the model rejects every"),
            "{verdict}"
        );
        assert!(verdict.contains("`choose`"), "{verdict}");
    }
}

#[test]
fn real_ids_show_the_form_of_a_lost_one() {
    let count = |count: u8| json!(["count", null, count]);
    let append = |id: &str| json!(["append", null, id]);
    let lost = json!(["append", null]);
    for history in [
        json!([["create", null], count(1), ["create", null, "7f-3a"]]),
        json!([
            lost,
            count(1),
            append("7f-3a"),
            lost,
            lost,
            count(4),
            append("7f-6a")
        ]),
    ] {
        assert_eq!(
            verdict(orders(), &sequential(history.clone())),
            "valid",
            "{history}"
        );
    }
}

#[test]
fn a_violation_that_no_lost_response_explains_stays_one() {
    let count = |count: u8| json!(["count", null, count]);
    let created = json!(["create", null, "7f-3a"]);
    for history in [
        json!([count(1), ["create", null]]),
        json!([created, ["create", null], count(0)]),
        json!([created, ["create", null], count(3)]),
        json!([created, ["take", null], count(2)]),
    ] {
        let verdict = verdict(orders(), &sequential(history.clone()));
        assert!(verdict.contains("but the model"), "{history}: {verdict}");
    }
}

#[test]
fn unknown_changes_wait_until_the_completed_ones_have_been_reordered() {
    static STEPS: AtomicI64 = AtomicI64::new(0);
    let operations = [("append", Access::Change), ("list", Access::Read)];
    let list = model(&operations, json!([]), |mut state, request| {
        STEPS.fetch_add(1, Relaxed);
        if request.operation == "list" {
            return outcomes([(state.clone(), state)]);
        }
        let elements = state.as_array_mut().expect("a list");
        elements.push(json!(request.argument));
        outcomes([(state, Json::Null)])
    });

    // Seven appends are lost, which have 13,700 sequences. Two others take effect in reverse.
    let mut history = sequential((0..7).map(|lost| json!(["append", lost])).collect());
    push(&mut history, 10, Kind::Invoke, "append", json!(10));
    push(&mut history, 11, Kind::Invoke, "append", json!(11));
    push(&mut history, 10, Kind::Ok, "append", Json::Null);
    push(&mut history, 11, Kind::Ok, "append", Json::Null);
    push(&mut history, 12, Kind::Invoke, "list", Json::Null);
    push(&mut history, 12, Kind::Ok, "list", json!([11, 10]));

    assert_eq!(verdict(list, &history), "valid");
    assert!(STEPS.load(Relaxed) < 50, "{STEPS:?}");
}

#[test]
fn a_part_that_cannot_be_guessed_makes_the_verdict_unknown() {
    let stamp = json!(["stamp", null, { "at": [1] }]);
    let history = sequential(json!([stamp, ["stamp", null], ["list", null, [[1], [2]]]]));
    assert!(verdict(stamps(), &history).starts_with("unknown: the model looks at a list"));
}

#[test]
fn a_mistake_of_the_model_is_no_verdict() {
    static CALLS: AtomicI64 = AtomicI64::new(0);
    let operations = [
        ("raise", Access::Change),
        ("count", Access::Change),
        ("peek", Access::Read),
    ];
    let faulty = model(&operations, json!(0), |state, request| {
        match request.operation {
            "raise" => StepReply::Error(ModelError {
                text: "KeyError".to_owned(),
                place: Some("model.py:9".to_owned()),
            }),
            "count" => outcomes([(state, json!(CALLS.fetch_add(1, Relaxed)))]),
            _ => outcomes([(json!(1), Json::Null)]),
        }
    });

    for (f, expected) in [
        ("raise", "model.py:9: `raise()` failed: KeyError"),
        (
            "count",
            "model.py:count: `count()` behaved differently the second time",
        ),
        (
            "peek",
            "model.py:peek: `peek()` is marked as a read, but it changed the state to 1",
        ),
    ] {
        let verdict = verdict(faulty, &sequential(json!([[f, null, "wrong"]])));
        assert!(
            verdict.starts_with(&format!("unknown: {expected}")),
            "{verdict}"
        );
        assert!(
            faulty
                .take_failure()
                .is_some_and(|why| why.starts_with(expected))
        );
    }
}

#[test]
fn a_model_with_too_many_states_meets_the_limits_and_gets_advice() {
    // Every order of the calls is another state.
    let operations = [("log", Access::Change), ("len", Access::Read)];
    let log = model(&operations, json!(""), |state, request| {
        let text = state.as_str().expect("a text");
        match request.operation {
            "log" => outcomes([(json!(format!("{text} {}", request.argument)), Json::Null)]),
            _ => outcomes([(state.clone(), json!(0))]),
        }
    });
    let mut calls: Vec<Json> = (0..20).map(|number| json!(["log", number])).collect();
    calls.push(json!(["len", null, 1]));
    let history = sequential(json!(calls));

    let memory = (Resource::Memory, None, Some(1 << 20));
    for (resource, time, memory) in [
        memory,
        (Resource::Time, Some(Duration::from_millis(50)), None),
    ] {
        let options = Options {
            limits: Limits {
                time,
                memory,
                threads: 1,
            },
            ..Options::new(log.spec())
        };
        let Verdict::Unknown(limit) = check(&history, &options).expect("a history").verdict else {
            panic!("20! orders were searched");
        };
        assert_eq!(limit.resource, Some(resource));
        assert!(limit.reason.ends_with(describe::FEWER_STATES), "{limit}");
    }
}
