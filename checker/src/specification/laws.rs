//! Test helpers for the sequential specifications. `check` and `check_covering` take sample calls,
//! and test the *laws* that the checker relies on, in a few hundred states that those calls reach:
//!
//! 1. A call with an unknown response is possible in every state, and still takes effect
//!    (`check_unknown_response`).
//! 2. A *refusal*, the response of a call whose condition did not hold, changes nothing
//!    (`assert_refusals_change_nothing`).
//! 3. Calls on different *parts* of an object, such as two elements of a set, commute
//!    (`assert_parts_commute`). A part by itself allows the same calls as the whole object
//!    (`check_parts`).
//! 4. The `Effect` that the specification declares for a call is correct, and as precise as
//!    possible (`check_effects`). An effect summarises the call, so that the search can skip
//!    orders.
//! 5. Every state can be shown as a value, and used as an initial value again (`check_laws`).
//!    `S::holding` creates the object that *holds* a value at first.
//! 6. `step` agrees with `advance`, which does the same but consumes the state
//!    (`reachable_states`).
//!
//! `step` returns the state after a call, or `None` if the response is impossible. A response of
//! `None` is an unknown one. Such a call stays *open*: its process makes no further call.
//!
//! The other helpers test example histories and error messages, which are written as text. Values
//! are JSON. A history has one line for each operation that does not overlap with others, `process
//! f argument -> answer`, or one line for each event, `process invoke|ok|fail|info f value`.

use std::collections::VecDeque;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use rustc_hash::FxHashSet;
use tribunal_histories::{Event, FailedCas, Header, History, Kind, Outcome, Process, Value};

use super::{Effect, RawCall, Recorded, TimedCall};
use crate::small::is_linearizable_small;

/// A sample call: its process, name, argument, and a list of responses. An example is
/// `(0, "read", "null", "[null,1,2]")`.
pub(super) type SampleText<'a> = (u64, &'a str, &'a str, &'a str);

/// The most states in which the laws are tested, for each initial value.
const STATES_MAX: usize = 400;

pub(super) fn value(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Creates an object with this initial value.
pub(super) fn with_initial<S: Recorded>(initial: &str) -> Result<S, String> {
    S::holding(&value(initial))
}

/// Returns the error for an initial value that the specification must refuse.
pub(super) fn cannot_hold<S: Recorded>(initial: &str) -> String {
    let refused = with_initial::<S>(initial).map(|_| ());
    refused.expect_err("it cannot be held")
}

/// A sample call, with its possible responses.
struct SampleCall<S: Recorded> {
    process: u64,
    call: S::Call,
    returns: Vec<S::Return>,
}

/// Parses the samples. A call that can be refused also gets its refusal as a response.
fn parse_samples<S: Recorded>(specification: &S, samples: &[SampleText<'_>]) -> Vec<SampleCall<S>> {
    let read = |&(process, f, argument, answers): &SampleText<'_>| {
        assert!(S::FUNCTIONS.contains(&f), "{f} is not listed");
        let argument = value(argument);
        let asked = RawCall {
            process,
            f,
            argument: &argument,
        };
        let call = specification.call(asked).expect("a sample call");
        let Value::List(answers) = value(answers) else {
            panic!("answers are a list")
        };
        let returned = |answer| {
            let returned = specification.returned(&call, answer);
            returned
                .expect("a sample answer")
                .expect("one that is known")
        };
        let mut returns: Vec<S::Return> = answers.iter().map(returned).collect();
        returns.extend(specification.refused(&call));
        SampleCall {
            process,
            call,
            returns,
        }
    };
    samples.iter().map(read).collect()
}

impl<S: Recorded> SampleCall<S> {
    /// Returns each sample response, and `None` for an unknown one.
    fn responses_and_unknown(&self) -> impl Iterator<Item = Option<&S::Return>> {
        self.returns.iter().map(Some).chain([None])
    }
}

/// Tests all laws for a specification whose calls have the same effect whatever their response.
pub(super) fn check<S: Recorded>(initials: &[&str], samples: &[SampleText<'_>]) {
    // Depth 0: a call must leave the same state with and without its response.
    check_laws::<S>(initials, samples, 0);
}

/// Tests all laws for a specification whose calls' effects depend on their responses.
///
/// For example, the acquire of a fenced lock returns a token, which becomes part of the state. With
/// an unknown response, the state cannot be the same. So the first law is weaker here: the state
/// after the unknown response must *cover* the state after each real one. It must allow everything
/// that other processes could do there, as far as sequences of `depth` calls show. A real response
/// that leaves the state unchanged is exempt, because an open call may never take effect.
pub(super) fn check_covering<S: Recorded>(
    initials: &[&str],
    samples: &[SampleText<'_>],
    depth: u32,
) {
    check_laws::<S>(initials, samples, depth);
}

/// Tests all laws. `depth` is the length of the sequences that `covers` tries for the first law.
fn check_laws<S: Recorded>(initials: &[&str], samples: &[SampleText<'_>], depth: u32) {
    let mut all_states = FxHashSet::default();
    for (index, initial) in initials.iter().enumerate() {
        let specification = with_initial::<S>(initial).expect("it can be held");
        if *initial != "null" {
            let shown = specification.show(&specification.initial());
            assert_eq!(shown, value(initial), "what is held is shown");
        }

        let calls = parse_samples(&specification, samples);
        let states = reachable_states(&specification, &calls);
        for state in &states {
            check_unknown_response(&specification, &calls, state, depth);
            assert_refusals_change_nothing(&specification, &calls, state);
            assert_parts_commute(&specification, &calls, state);
            // Law 5, for the states of the first initial value only.
            if index == 0 {
                let again = S::holding(&specification.show(state)).expect("what it shows");
                assert_eq!(again.initial(), *state, "what is shown can be held");
            }
        }
        all_states.extend(states);
    }

    // An effect must hold in all states, also in those that only another initial value reaches.
    let all_states: Vec<_> = all_states.into_iter().collect();
    for initial in initials {
        let specification = with_initial::<S>(initial).expect("it can be held");
        let calls = parse_samples(&specification, samples);
        check_effects(&specification, &calls, &all_states);
        assert_possible(&specification, &calls, &all_states);
        check_parts(&specification, samples);
    }
}

/// Returns the states that a few calls reach, nearest first, and some that many calls reach. Tests
/// law 6 on the way.
fn reachable_states<S: Recorded>(specification: &S, calls: &[SampleCall<S>]) -> Vec<S::State> {
    let mut seen = FxHashSet::from_iter([specification.initial()]);
    let mut states = vec![specification.initial()];
    let mut next = VecDeque::from([specification.initial()]);
    // Fill half of the list by a breadth-first search.
    while let Some(state) = next.pop_front()
        && states.len() < STATES_MAX / 2
    {
        for call in calls {
            for returned in call.responses_and_unknown() {
                let after = specification.step(&state, &call.call, returned);
                let advanced = specification.advance(state.clone(), &call.call, returned);
                assert_eq!(advanced, after, "{:?} of {state:?}", call.call);
                if let Some(after) = after.filter(|after| seen.insert(after.clone())) {
                    states.push(after.clone());
                    next.push_back(after);
                }
            }
        }
    }
    // Add more distant states from random walks.
    let mut runner = TestRunner::deterministic();
    let walks = prop::collection::vec(any::<(prop::sample::Index, prop::sample::Index)>(), 1..60);
    for _ in 0..20 {
        let walk = walks.new_tree(&mut runner).expect("a walk").current();
        let mut state = specification.initial();
        for (call, returned) in walk {
            let call = &calls[call.index(calls.len())];
            let responses: Vec<_> = call.responses_and_unknown().collect();
            let returned = responses[returned.index(responses.len())];
            state = specification
                .step(&state, &call.call, returned)
                .unwrap_or(state);
            if states.len() < STATES_MAX && seen.insert(state.clone()) {
                states.push(state.clone());
            }
        }
    }
    states
}

/// Asserts that an unknown response forbids nothing, and that the call still takes effect.
fn check_unknown_response<S: Recorded>(
    specification: &S,
    calls: &[SampleCall<S>],
    state: &S::State,
    depth: u32,
) {
    for call in calls {
        let after_open = specification.step(state, &call.call, None);
        let after_open =
            after_open.unwrap_or_else(|| panic!("{:?} is forbidden in {state:?}", call.call));
        for returned in &call.returns {
            let Some(after) = specification.step(state, &call.call, Some(returned)) else {
                continue;
            };
            // In `check_covering`, a response that changes nothing needs no cover. The checker can
            // explain that case by leaving the open call out.
            if depth > 0 && after == *state {
                continue;
            }
            let later: Vec<_> = calls
                .iter()
                .filter(|it| it.process != call.process)
                .collect();
            assert!(
                covers(specification, &later, &after_open, &after, depth),
                "{:?} in {state:?} leaves {after:?} with {returned:?} and {after_open:?} without",
                call.call,
            );
        }
    }
}

/// Returns whether the state `wider` covers `state`: every sequence of up to `depth` calls that is
/// possible in `state` is also possible in `wider`. With a depth of 0, the states must be equal.
fn covers<S: Recorded>(
    specification: &S,
    calls: &[&SampleCall<S>],
    wider: &S::State,
    state: &S::State,
    depth: u32,
) -> bool {
    if wider == state {
        return true;
    }

    let covers_step = |call: &SampleCall<S>, returned: Option<&S::Return>| {
        let Some(after) = specification.step(state, &call.call, returned) else {
            return true;
        };
        let Some(after_wider) = specification.step(wider, &call.call, returned) else {
            return false;
        };
        // A process with an open call makes no further call.
        let may_follow = |it: &&&SampleCall<S>| returned.is_some() || it.process != call.process;
        let later: Vec<_> = calls.iter().filter(may_follow).copied().collect();
        depth == 1 || covers(specification, &later, &after_wider, &after, depth - 1)
    };
    let covers_call = |call: &&SampleCall<S>| {
        let mut responses = call.responses_and_unknown();
        responses.all(|returned| covers_step(call, returned))
    };
    depth > 0 && calls.iter().all(covers_call)
}

fn assert_refusals_change_nothing<S: Recorded>(
    specification: &S,
    calls: &[SampleCall<S>],
    state: &S::State,
) {
    for call in calls {
        let Some(refused) = specification.refused(&call.call) else {
            continue;
        };
        let after = specification.step(state, &call.call, Some(&refused));
        assert!(after.is_none_or(|after| after == *state), "{:?}", call.call);
    }
}

/// Asserts that calls on different parts commute. A *part* is an independent piece of an object,
/// such as one element of a set.
fn assert_parts_commute<S: Recorded>(specification: &S, calls: &[SampleCall<S>], state: &S::State) {
    for one in calls {
        for other in calls {
            let part = specification.part(&one.call);
            let other_part = specification.part(&other.call);
            if part.is_none() || other_part.is_none() || part == other_part {
                continue;
            }
            for first in one.responses_and_unknown() {
                for second in other.responses_and_unknown() {
                    let both = |a: (&S::Call, _), b: (&S::Call, _)| {
                        let between = specification.step(state, a.0, a.1)?;
                        specification.step(&between, b.0, b.1)
                    };
                    let one_way = both((&one.call, first), (&other.call, second));
                    let other_way = both((&other.call, second), (&one.call, first));
                    assert_eq!(one_way, other_way, "{:?}, {:?}", one.call, other.call);
                    // The pair must be possible exactly if each call is possible by itself.
                    let alone = |call, returned| specification.step(state, call, returned);
                    let is_each_possible =
                        alone(&one.call, first).is_some() && alone(&other.call, second).is_some();
                    assert_eq!(
                        one_way.is_some(),
                        is_each_possible,
                        "{:?}, {:?}",
                        one.call,
                        other.call
                    );
                }
            }
        }
    }
}

/// Asserts that a part by itself allows the same calls as the whole object, and that its effects
/// are correct.
fn check_parts<S: Recorded>(specification: &S, samples: &[SampleText<'_>]) {
    let calls = parse_samples(specification, samples);
    let parts: FxHashSet<Value> = calls
        .iter()
        .filter_map(|it| specification.part(&it.call))
        .collect();
    for part in &parts {
        let part_spec = specification.of_part(part);
        let mut calls_on_part = parse_samples(specification, samples);
        calls_on_part.retain(|it| specification.part(&it.call).as_ref() == Some(part));

        // Apply the same calls to the `whole` object and to the `state` of only this part.
        let mut next = VecDeque::from([(specification.initial(), part_spec.initial())]);
        let mut seen = FxHashSet::from_iter(next.iter().cloned());
        while let Some((whole, state)) = next.pop_front() {
            for call in &calls_on_part {
                for returned in call.responses_and_unknown() {
                    let whole = specification.step(&whole, &call.call, returned);
                    let state = part_spec.step(&state, &call.call, returned);
                    let what = format!("{:?} {returned:?} of {part}", call.call);
                    assert_eq!(whole.is_some(), state.is_some(), "{what}");
                    if let Some(both) = whole.zip(state)
                        && seen.len() < STATES_MAX
                        && seen.insert(both.clone())
                    {
                        next.push_back(both);
                    }
                }
            }
        }
        let states: FxHashSet<S::State> = seen.into_iter().map(|(_, state)| state).collect();
        let states: Vec<S::State> = states.into_iter().collect();
        // A single state cannot distinguish effects.
        if states.len() > 1 {
            check_effects(&part_spec, &calls_on_part, &states);
        }
    }
}

/// Asserts that each effect describes exactly what the steps do, and is as precise as possible for
/// all states.
fn check_effects<S: Recorded>(specification: &S, calls: &[SampleCall<S>], states: &[S::State]) {
    for call in calls {
        for returned in call.responses_and_unknown() {
            let what = format!("{:?} {returned:?}", call.call);
            let effect = specification.effect(&call.call, returned);
            let steps = || {
                let step = |state| specification.step(state, &call.call, returned);
                states.iter().map(move |state| (state, step(state)))
            };
            // The effect must predict the result of the step in every state.
            for (state, after) in steps() {
                let predicted = match &effect {
                    // Reads: possible in one state, in all but one, or in states that are not
                    // named.
                    Effect::Observe(Some(from)) => (from == state).then(|| state.clone()),
                    Effect::Avoid(avoided) => (avoided != state).then(|| state.clone()),
                    Effect::Observe(None) => after.clone().map(|_| state.clone()),
                    // A plain write, and a conditional one.
                    Effect::Replace(to) => Some(to.clone()),
                    Effect::Change { from, to } if from == state => Some(to.clone()),
                    // A conditional write in another state is impossible if it reported success.
                    // Without a response, it just changes nothing.
                    Effect::Change { .. } => returned.is_none().then(|| state.clone()),
                    // `Total` promises only that the call is always possible, and `Other` promises
                    // nothing.
                    Effect::Total => {
                        assert!(after.is_some(), "{what} in {state:?}");
                        after.clone()
                    }
                    Effect::Other => after.clone(),
                };
                assert_eq!(after, predicted, "{what} in {state:?}: {effect:?}");
            }

            // The state that a read names may not be among `states`, so test it too.
            if let Effect::Observe(Some(from)) = &effect {
                let after = specification.step(from, &call.call, returned);
                assert_eq!(after.as_ref(), Some(from), "{what}");
            }

            // The effect must also be the most precise one that fits. First, a read that is
            // possible in only one state must name that state.
            let changes_nothing = steps().all(|(state, after)| after.is_none_or(|it| it == *state));
            let mut possible = steps().filter(|(_, after)| after.is_some());
            if let (Some((only, _)), None) = (possible.next(), possible.next())
                && effect.is_read_only()
            {
                let named = Effect::Observe(Some(only.clone()));
                assert_eq!(effect, named, "{what} is possible in one state");
            }

            // Second, a call that never changes a state must be declared as a read. Third, any
            // other call that is always possible must promise at least that.
            let is_ever_possible = steps().any(|(_, after)| after.is_some());
            // A `Change` to another state is no read, even if its `from` is not among these states.
            let moves = matches!(&effect, Effect::Change { from, to } if from != to);
            if changes_nothing && is_ever_possible && !moves {
                assert!(effect.is_read_only(), "{what} only reads: {effect:?}");
            } else if !changes_nothing && steps().all(|(_, after)| after.is_some()) {
                assert_ne!(effect, Effect::Other, "{what} is always possible");
            }
        }
    }
}

/// Asserts that every sample call is possible in some state. Otherwise its tests could not fail.
fn assert_possible<S: Recorded>(specification: &S, calls: &[SampleCall<S>], states: &[S::State]) {
    for call in calls {
        let possible = call.returns.iter().any(|returned| {
            let step = |state| specification.step(state, &call.call, Some(returned));
            states.iter().any(|state| step(state).is_some())
        });
        assert!(possible, "{:?} answers nothing anywhere", call.call);
    }
}

/// Parses events from lines of the form `process invoke|ok|fail|info f value`, or
/// `process f argument -> answer`. Values are JSON.
pub(crate) fn events(text: &str, key: Option<&Value>) -> Vec<Event> {
    let mut events = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (process, rest) = line.split_once(' ').expect("a process");
        let (word, rest) = rest.split_once(' ').expect("a word");
        let ends = match (word, rest.split_once(" -> ")) {
            (_, Some((asked, result))) => vec![("invoke", word, asked), ("ok", word, result)],
            (kind, None) => {
                let (f, value) = rest.split_once(' ').unwrap_or((rest, "null"));
                vec![(kind, f, value)]
            }
        };
        for (kind, f, text) in ends {
            events.push(Event {
                index: events.len() as u64,
                key: key.cloned(),
                ..Event::new(
                    Process::Client(process.parse().expect("a number")),
                    match kind {
                        "invoke" => Kind::Invoke,
                        "ok" => Kind::Ok,
                        "fail" => Kind::Fail,
                        "info" => Kind::Info,
                        _ => panic!("{line}"),
                    },
                    f,
                    value(text),
                )
            });
        }
    }
    events
}

/// Returns whether a recorded history is valid. A failed call counts as a refusal, if the
/// specification has one for it.
pub(super) fn is_valid<S: Recorded>(initial: &str, text: &str) -> bool {
    let mut header = Header::new("test");
    header.failed_cas = FailedCas::Observed;
    let specification = with_initial::<S>(initial).expect("it can be held");
    let operations = History::new(header, events(text, None)).operations();
    let mut timed = Vec::new();
    for operation in operations.expect("a history") {
        let call = specification.call(RawCall {
            process: operation.process,
            f: &operation.f,
            argument: &operation.argument,
        });
        let call = call.expect("a call");
        let returned = match &operation.outcome {
            Outcome::Ok(value) => specification.returned(&call, value).expect("an answer"),
            Outcome::Fail => match specification.refused(&call) {
                None => continue,
                refused => refused,
            },
            Outcome::Info => None,
        };
        let completed = operation.completed.map(|at| at as u32);
        timed.push(TimedCall {
            call,
            invoked: operation.invoked as u32,
            completed: completed.zip(returned),
        });
    }
    is_linearizable_small(&specification, &timed)
}

/// Asserts that each of the `malformed` lines cannot be parsed. A line is a call, `f argument`, or
/// a call with its response, `f argument -> answer`. `expected` has one error message for each.
pub(super) fn assert_errors<S: Recorded>(malformed: &[&str], expected: &str) {
    // A semaphore has no default initial value, so give it two permits.
    let specification = S::holding(&Value::Null)
        .or_else(|_| with_initial("2"))
        .expect("it can hold null, or 2");
    let error_of = |line: &&str| {
        let (asked, result) = match line.split_once(" -> ") {
            Some((asked, result)) => (asked, Some(value(result))),
            None => (*line, None),
        };
        let (f, argument) = asked.split_once(' ').expect("an argument");
        let argument = value(argument);
        let call = specification.call(RawCall {
            process: 0,
            f,
            argument: &argument,
        });
        let parsed = call.and_then(|call| match &result {
            Some(result) => specification.returned(&call, result).map(|_| ()),
            None => Ok(()),
        });
        let expected = parsed.expect_err(line);
        format!("{line}: expected {expected}")
    };
    let errors: Vec<String> = malformed.iter().map(error_of).collect();
    let expected: Vec<&str> = expected.trim().lines().map(str::trim).collect();
    assert_eq!(errors, expected);
}
