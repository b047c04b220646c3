//! Compares windows with brute force. A search of a small history is never stuck for long enough to
//! try a window, so these tests check windows directly.
//!
//! A *window* is a short span of the history. If its calls have no order from any state, the whole
//! history has none.
//!
//! `guessed` generates a history with random responses, and `right` a linearizable one. Each test
//! takes `part`, and checks one in `part` of its histories.

use std::sync::Arc;

use super::brute_force::brute_force;
use super::generate::{HistoryShape, Random, TestCall, TestRegister, corrupt, guessed, right};
use crate::linearizability::calls::object::Object;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::windows::{TimeWindow, find_refuted_window};
use crate::linearizability::limiter::Limiter;

const HISTORIES: usize = 20_000;

/// A number of moves that is enough for any history that brute force can check.
const MOVES: u64 = 1 << 20;

const REGISTER: TestRegister = TestRegister { initial: 0 };

/// The number of values that calls use. The value `VALUES` itself stands for all unused ones.
const VALUES: u16 = 3;

fn any_history(random: &mut Random) -> Vec<TestCall> {
    let shape = HistoryShape {
        operations: 4 + random.below(10) as usize,
        processes: 2 + random.below(4),
        unknown_one_in: [0, 6][random.below(2) as usize],
    };
    let mut calls = if random.one_in(2) {
        guessed(random, shape.operations, shape.processes, VALUES.into())
    } else {
        right(random, shape, VALUES.into())
    };
    if random.one_in(2) {
        corrupt(random, &mut calls, VALUES.into());
    }

    // Sometimes halve the times, so that some events coincide.
    if random.one_in(3) {
        for call in &mut calls {
            call.invoked /= 2;
            call.completed = call.completed.map(|(at, returned)| (at / 2, returned));
        }
    }
    calls
}

/// Decides a window by its definition: the calls within it, and some that cross its edges, have an
/// order from some initial value.
fn has_order(calls: &[TestCall], first: u32, last: u32) -> bool {
    let end = |call: &TestCall| call.completed.map_or(u32::MAX, |(at, _)| at);
    let overlapping = calls
        .iter()
        .filter(|call| call.invoked <= last && first <= end(call));
    let (within, crossing): (Vec<_>, Vec<_>) = overlapping
        .cloned()
        .partition(|call| first <= call.invoked && end(call) <= last);

    (0..1_u32 << crossing.len()).any(|subset| {
        let chosen = (0..crossing.len()).filter(|place| subset >> place & 1 == 1);
        let mut part = within.clone();
        part.extend(chosen.map(|place| crossing[place].clone()));
        (0..=VALUES).any(|initial| brute_force(&TestRegister { initial }, &part))
    })
}

fn a_window_is_refuted_exactly_if_it_has_no_order(part: usize) {
    let mut random = Random::new(51);
    let histories = HISTORIES / part;
    let mut refuted = 0;
    for _ in 0..histories {
        let calls = any_history(&mut random);
        let first = calls[random.below(calls.len() as u64) as usize].invoked;
        let last = first + random.below(24) as u32;

        let (object, numbered) = Object::of_calls(REGISTER, &calls);
        // Without a focus, all calls within the window must take effect. A focus would require only
        // the writes and the calls that see one state.
        let window = TimeWindow {
            first,
            last,
            focus: None,
        };
        let limiter = &mut Limiter::none();
        let found = window.is_refuted(&Arc::new(object), &numbered, &mut MOVES.clone(), limiter);

        let expected = !has_order(&calls, first, last);
        assert_eq!(found, Some(expected), "{window:?} of {calls:#?}");
        refuted += usize::from(expected);
    }
    assert!(refuted > histories / 25, "{refuted} of {histories}");
}

fn growing_windows_refute_only_invalid_histories(part: usize) {
    let mut random = Random::new(52);
    let histories = HISTORIES / part;
    let (mut valid, mut focused, mut unfocused) = (0, 0, 0);
    for _ in 0..histories {
        let calls = any_history(&mut random);
        let is_valid = brute_force(&REGISTER, &calls);
        valid += usize::from(is_valid);

        let (object, numbered) = Object::of_calls(REGISTER, &calls);
        let object = Arc::new(object);
        let timeline = Timeline::unlimited(&object, numbered);
        let completed = (0..)
            .zip(&calls)
            .filter(|(_, call)| call.completed.is_some());
        for (stuck, _) in completed {
            let found = find_refuted_window(&object, &timeline, stuck, MOVES, &mut Limiter::none());
            let Some(window) = found else {
                continue;
            };

            assert!(!is_valid, "{window:?} of {calls:#?}");
            assert!(
                !has_order(&calls, window.first, window.last),
                "{window:?} of {calls:#?}"
            );
            match window.focus {
                Some(_) => focused += 1,
                None => unfocused += 1,
            }
        }
    }

    let counts = [valid, focused, unfocused];
    assert!(
        counts.iter().all(|&count| count > histories / 10),
        "{counts:?} of {histories}"
    );
}

// `f: 1 in n` defines a quick test that calls `f(n)`, and an ignored slow one that calls `f(1)`.
// With `as sweeps`, the quick test is ignored by default too.
swept! {
    a_window_is_refuted_exactly_if_it_has_no_order: 1 in 10;
    growing_windows_refute_only_invalid_histories: 1 in 50 as sweeps;
}
