//! Metamorphic tests on recorded histories of several keys. They check that keys are independent:
//! renaming, merging or splitting them does not change the verdict.
//!
//! Each test takes `part`, and checks one in `part` of its histories.

use std::collections::BTreeSet;

use tribunal_histories::generate::{Object, Shape, linearizable};
use tribunal_histories::{Event, History, Kind, Process, Value};

use super::super::{Limits, Options, check};
use super::generate::Random;
use super::parallel::{VerdictTally, in_parallel};
use crate::spec::Spec;
use crate::verdict::Verdict;

const HISTORIES: usize = 600;

/// Generates a history of `keys` keys, in which some reads have random values.
fn any_history(random: &mut Random, keys: u32) -> History {
    let mut shape = Shape::small(Object::CasRegister);
    shape.keys = keys;
    shape.processes = 2 + random.below(3) as u32;
    let moves = 20 + random.below(60);
    let script: Vec<u32> = (0..moves).map(|_| random.below(1 << 32) as u32).collect();
    let mut history = linearizable(&shape, &script);
    for event in &mut history.events {
        if event.f == "read" && event.kind == Kind::Ok && random.one_in(16) {
            event.value = (random.below(3) as i64).into();
        }
    }
    history
}

fn is_valid(history: &History) -> bool {
    let options = Options {
        limits: Limits {
            threads: 1,
            ..Limits::default()
        },
        ..Options::new(Spec::CasRegister)
    };
    match check(history, &options).expect("a history").verdict {
        Verdict::Valid => true,
        Verdict::Invalid(_) => false,
        Verdict::Unknown(limit) => panic!("there is no limit: {limit:?}"),
    }
}

/// Runs `assert_of` with many seeds, and asserts that both verdicts occur. `assert_of` returns
/// whether its history was valid.
fn assert_of_many(part: usize, assert_of: impl Fn(&mut Random) -> bool + Sync) {
    let tally = in_parallel(HISTORIES / part, |seed| {
        let mut tally = VerdictTally::default();
        tally.count(assert_of(&mut Random::new(seed as u64)));
        tally
    });
    tally.assert_mixed("several keys");
}

/// Builds a history from these events, with new indices and times.
fn of_events(like: &History, mut events: Vec<Event>) -> History {
    for (index, event) in (0..).zip(&mut events) {
        event.index = index;
        event.time = index;
    }
    History::new(like.header.clone(), events)
}

/// Returns the events of a history, with clients and keys renamed. `by` is a tag that goes into
/// every name, so different tags give different names.
fn renamed(history: &History, by: u64) -> Vec<Event> {
    let events = history.events.iter().cloned().map(|mut event| {
        if let Process::Client(client) = &mut event.process {
            *client = by + 1_000 * *client;
        }
        event.key = event
            .key
            .map(|key| Value::List(vec![key, (by as i64).into()]));
        event
    });
    events.collect()
}

fn names_of_clients_and_keys_do_not_matter(part: usize) {
    assert_of_many(part, |random| {
        let history = any_history(random, 3);
        let valid = is_valid(&history);
        let events = renamed(&history, 7);
        assert_eq!(is_valid(&of_events(&history, events)), valid);
        valid
    });
}

fn two_histories_of_different_keys_are_valid_if_both_are(part: usize) {
    assert_of_many(part, |random| {
        let (one, other) = (any_history(random, 1), any_history(random, 2));
        let both = is_valid(&one) && is_valid(&other);
        let (first, second) = (renamed(&one, 1), renamed(&other, 2));
        // Combine the histories one after the other, and then interleaved.
        let after = [first.as_slice(), &second].concat();
        assert_eq!(is_valid(&of_events(&one, after)), both);
        let (mut first, mut second) = (first.into_iter(), second.into_iter());
        let mut mixed = Vec::new();
        while first.len() + second.len() > 0 {
            let next = match random.one_in(2) {
                true => first.next(),
                false => second.next(),
            };
            mixed.extend(next);
        }
        assert_eq!(is_valid(&of_events(&one, mixed)), both);
        both
    });
}

fn a_history_is_valid_if_it_is_on_each_key(part: usize) {
    assert_of_many(part, |random| {
        let history = any_history(random, 4);
        let valid = is_valid(&history);
        let keys: BTreeSet<_> = history
            .events
            .iter()
            .map(|it| format!("{:?}", it.key))
            .collect();
        let on_each = keys.iter().all(|key| {
            let on_key = |event: &&Event| format!("{:?}", event.key) == *key;
            let events = history.events.iter().filter(on_key).cloned().collect();
            is_valid(&of_events(&history, events))
        });
        assert_eq!(valid, on_each);
        valid
    });
}

// `f: 1 in n` defines a quick test that calls `f(n)`, and an ignored slow one that calls `f(1)`.
swept! {
    names_of_clients_and_keys_do_not_matter: 1 in 6;
    two_histories_of_different_keys_are_valid_if_both_are: 1 in 6;
    a_history_is_valid_if_it_is_on_each_key: 1 in 6;
}
