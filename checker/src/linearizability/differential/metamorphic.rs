//! Metamorphic tests: change a history, and check the effect on its verdict. They need no reference
//! verdict, so the histories may be of any size.
//!
//! `right` generates a linearizable history of a register, and `right_growing` one of a list. Two
//! functions then damage it, which may or may not make it invalid. `corrupt` gives one read a
//! random response. `spoil` changes a response, moves an event or removes a call.
//!
//! Each test takes `part`, and checks one in `part` of its histories.

use super::engines::agreed;
use super::generate::{
    HistoryShape, Random, TestCall, TestRegister, answer, corrupt, right, spoil,
};
use super::growing::{GrowCall, GrowingList, right_growing};
use super::parallel::{VerdictTally, in_parallel};
use crate::specification::{RegisterCall, RegisterReturn, Specification, TimedCall, TimedCallOf};

/// The number of histories for each change.
const HISTORIES: usize = 400;

/// The number of steps that each engine, an algorithm of the checker, may search for.
const MOVES: u64 = 20_000;

/// The number of different values that a register's history uses, if it repeats values.
const VALUES: u64 = 4;

/// In place of a number of values, makes `right` write each value only once.
const UNIQUE_VALUES: u64 = 0;

const REGISTER: TestRegister = TestRegister { initial: 0 };

fn any_shape(random: &mut Random) -> HistoryShape {
    HistoryShape {
        operations: 4 + random.below(30) as usize,
        processes: 2 + random.below(5),
        // The odds that a call has an unknown outcome: never, 1 in 5, or 1 in 12.
        unknown_one_in: [0, 5, 12][random.below(3) as usize],
    }
}

/// Generates a register's history that is invalid about half of the time.
fn register(random: &mut Random) -> Vec<TestCall> {
    let shape = any_shape(random);
    let values = [UNIQUE_VALUES, VALUES][random.below(2) as usize];
    let mut calls = right(random, shape, values);
    for _ in 0..random.below(4) {
        match random.one_in(2) {
            true => corrupt(random, &mut calls, VALUES),
            false => spoil(random, &mut calls, |call| *call == RegisterCall::Read),
        }
    }
    calls
}

fn list(random: &mut Random) -> Vec<TimedCallOf<GrowingList>> {
    let shape = any_shape(random);
    let mut calls = right_growing(random, shape);
    for _ in 0..random.below(4) {
        spoil(random, &mut calls, |call| *call == GrowCall::Read);
    }
    calls
}

/// The verdicts that a change must preserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeptVerdicts {
    Both,
    Valid,
    Invalid,
}

/// Asserts, on many histories, that `change` preserves the verdicts in `keeps`.
fn assert_keeps<S: Specification>(
    part: usize,
    keeps: KeptVerdicts,
    specification: &S,
    history: fn(&mut Random) -> Vec<TimedCallOf<S>>,
    change: impl Fn(&mut Random, &[TimedCallOf<S>]) -> Vec<TimedCallOf<S>> + Sync,
) {
    let tally = in_parallel(HISTORIES / part, |seed| {
        let mut tally = VerdictTally::default();
        let mut random = Random::new(seed as u64);
        let calls = history(&mut random);
        // `agreed` returns the common verdict of all engines that decide, or `None` if none does.
        let Some(was_valid) = agreed(specification, &calls, MOVES) else {
            return tally;
        };
        tally.count(was_valid);
        let changed = change(&mut random, &calls);
        let is_valid = agreed(specification, &changed, MOVES);
        let may_change = match keeps {
            KeptVerdicts::Both => false,
            KeptVerdicts::Valid => !was_valid,
            KeptVerdicts::Invalid => was_valid,
        };
        assert!(
            may_change || is_valid.is_none_or(|it| it == was_valid),
            "{was_valid}, then {is_valid:?}: {calls:#?} changed to {changed:#?}"
        );
        tally
    });
    // The test means little unless most histories were decided, and neither verdict was rare.
    assert!(tally.histories >= HISTORIES / part * 9 / 10, "{tally:?}");
    tally.assert_mixed("before they are changed");
}

/// Runs `assert_keeps` on both registers and lists.
macro_rules! assert_keeps {
    ($part:expr, $keeps:expr, $change:expr) => {
        assert_keeps($part, $keeps, &REGISTER, register, $change);
        assert_keeps($part, $keeps, &GrowingList, list, $change);
    };
}

/// Returns the calls with new times. `ends` maps the old invocation and completion to the new ones.
fn with_ends<C: Clone, R: Clone>(
    calls: &[TimedCall<C, R>],
    mut ends: impl FnMut(u32, Option<u32>) -> (u32, Option<u32>),
) -> Vec<TimedCall<C, R>> {
    let changed = calls.iter().map(|call| {
        let (invoked, completed) = ends(call.invoked, call.completed.as_ref().map(|(at, _)| *at));
        TimedCall {
            call: call.call.clone(),
            invoked,
            completed: completed.zip(call.returned().cloned()),
        }
    });
    changed.collect()
}

fn shuffled<T: Clone>(random: &mut Random, list: &[T]) -> Vec<T> {
    let mut list = list.to_vec();
    for last in (1..list.len()).rev() {
        list.swap(last, random.below(last as u64 + 1) as usize);
    }
    list
}

fn the_order_in_which_calls_are_given_does_not_matter(part: usize) {
    assert_keeps!(part, KeptVerdicts::Both, shuffled);
}

fn how_long_things_take_does_not_matter(part: usize) {
    assert_keeps!(part, KeptVerdicts::Both, |_, calls| {
        with_ends(calls, |invoked, completed| {
            (5 * invoked + 3, completed.map(|at| 5 * at + 3))
        })
    });
}

fn names_of_values_do_not_matter(part: usize) {
    fn renamed(calls: &[TestCall], name: impl Fn(u16) -> u16) -> Vec<TestCall> {
        use RegisterCall::{Cas, Read, Write};
        let rename = |call: &TestCall| TimedCall {
            call: match call.call {
                Read => Read,
                Write(value) => Write(name(value)),
                Cas { from, to } => Cas {
                    from: name(from),
                    to: name(to),
                },
            },
            invoked: call.invoked,
            completed: call.completed.map(|(at, returned)| match returned {
                RegisterReturn::Value(seen) => (at, RegisterReturn::Value(name(seen))),
                RegisterReturn::Done | RegisterReturn::Mismatch => (at, returned),
            }),
        };
        calls.iter().map(rename).collect()
    }
    // The initial value keeps its name, and all others are renamed.
    assert_keeps(part, KeptVerdicts::Both, &REGISTER, register, |_, calls| {
        renamed(calls, |value| if value == 0 { 0 } else { 1_000 - value })
    });
}

fn a_valid_history_stays_valid_if_calls_take_longer(part: usize) {
    assert_keeps!(part, KeptVerdicts::Valid, |random, calls| {
        with_ends(calls, |invoked, completed| {
            let ends = completed.filter(|_| !random.one_in(8));
            let until = ends.map(|at| at + random.below(6) as u32);
            (invoked.saturating_sub(random.below(6) as u32), until)
        })
    });
}

fn an_invalid_history_stays_invalid_if_calls_take_less_long(part: usize) {
    assert_keeps!(part, KeptVerdicts::Invalid, |random, calls| {
        with_ends(calls, |invoked, completed| {
            let until = completed.unwrap_or(u32::MAX);
            let invoked = (invoked + random.below(6) as u32).min(until);
            let sooner = |at: u32| at.saturating_sub(random.below(6) as u32).max(invoked);
            (invoked, completed.map(sooner))
        })
    });
}

fn each_prefix_of_a_valid_history_is_valid(part: usize) {
    assert_keeps!(part, KeptVerdicts::Valid, |random, calls| {
        let last = calls.iter().map(|call| call.invoked).max();
        let end = random.below(u64::from(last.unwrap_or(0)) + 1) as u32;
        let begun = calls.iter().filter(|call| call.invoked <= end);
        let begun: Vec<_> = begun.cloned().collect();
        with_ends(&begun, |invoked, completed| {
            (invoked, completed.filter(|&at| at <= end))
        })
    });
}

fn adding_a_call_of_unknown_outcome_keeps_a_history_valid(part: usize) {
    assert_keeps!(part, KeptVerdicts::Valid, |random, calls| {
        let mut calls = calls.to_vec();
        let copied = calls[random.below(calls.len() as u64) as usize].clone();
        calls.push(TimedCall {
            invoked: random.below(100) as u32,
            completed: None,
            ..copied
        });
        calls
    });
}

fn removing_a_call_of_unknown_outcome_keeps_a_history_invalid(part: usize) {
    assert_keeps!(part, KeptVerdicts::Invalid, |_, calls| {
        let mut calls = calls.to_vec();
        if let Some(place) = calls.iter().position(|call| call.completed.is_none()) {
            calls.remove(place);
        }
        calls
    });
}

fn removing_reads_keeps_a_history_valid(part: usize) {
    assert_keeps(
        part,
        KeptVerdicts::Valid,
        &REGISTER,
        register,
        |random, calls| {
            let reads = |call: &TestCall| call.call == RegisterCall::Read;
            let kept = calls
                .iter()
                .filter(|&call| !reads(call) || random.one_in(2));
            kept.cloned().collect()
        },
    );
}

fn what_a_client_does_alone_at_the_end_changes_nothing(part: usize) {
    assert_keeps(
        part,
        KeptVerdicts::Both,
        &REGISTER,
        register,
        |random, calls| {
            let ends = |call: &TestCall| call.completed.map_or(call.invoked, |(at, _)| at);
            let mut at = calls.iter().map(ends).max().unwrap_or(0);
            let mut held = 7;
            let mut calls = calls.to_vec();
            for call in [
                RegisterCall::Write(held),
                RegisterCall::Read,
                RegisterCall::Cas { from: 7, to: 8 },
                RegisterCall::Write(random.below(VALUES) as u16),
            ] {
                let returned = answer(&held, &call);
                held = REGISTER
                    .step(&held, &call, Some(&returned))
                    .expect("it happened");
                calls.push(TimedCall {
                    call,
                    invoked: at + 1,
                    completed: Some((at + 2, returned)),
                });
                at += 2;
            }
            calls
        },
    );
}

/// Joins two histories, so that the second begins after all calls of the first have ended. The
/// first then passes only a value to the second. So the whole must be valid exactly if there is a
/// value that the first can end with, and the second can begin with.
fn a_history_is_valid_if_its_halves_are_for_some_value_between(part: usize) {
    let tally = in_parallel(HISTORIES / part, |seed| {
        let mut tally = VerdictTally::default();
        let mut random = Random::new(seed as u64);
        let mut half = || {
            let mut shape = any_shape(&mut random);
            shape.unknown_one_in = 0;
            let mut calls = right(&mut random, shape, VALUES);
            if random.one_in(4) {
                corrupt(&mut random, &mut calls, VALUES);
            }
            calls
        };
        let first = half();
        // The second half usually begins with a write, so it can follow any value.
        let second = half();
        let ends = first.iter().filter_map(|call| call.completed);
        let end = ends.map(|(at, _)| at).max().unwrap_or(0);
        let moved = with_ends(&second, |invoked, completed| {
            (end + 3 + invoked, completed.map(|at| end + 3 + at))
        });
        let Some(whole) = agreed(&REGISTER, &[first.as_slice(), &moved].concat(), MOVES) else {
            return tally;
        };
        tally.count(whole);

        let verdict_by_value = (0..VALUES as u16).map(|value| {
            let read = TimedCall {
                call: RegisterCall::Read,
                invoked: end + 1,
                completed: Some((end + 2, RegisterReturn::Value(value))),
            };
            let can_end = agreed(&REGISTER, &[first.as_slice(), &[read]].concat(), MOVES)?;
            let can_begin = agreed(&TestRegister { initial: value }, &second, MOVES)?;
            Some(can_end && can_begin)
        });
        if let Some(verdicts) = verdict_by_value.collect::<Option<Vec<bool>>>() {
            assert_eq!(
                verdicts.contains(&true),
                whole,
                "{first:#?} and {second:#?}"
            );
        }
        tally
    });
    assert!(tally.histories >= HISTORIES / part * 9 / 10, "{tally:?}");
    tally.assert_mixed("in two halves");
}

// `f: 1 in n` defines a quick test that calls `f(n)`, and an ignored slow one that calls `f(1)`.
swept! {
    the_order_in_which_calls_are_given_does_not_matter: 1 in 10;
    how_long_things_take_does_not_matter: 1 in 10;
    names_of_values_do_not_matter: 1 in 10;
    a_valid_history_stays_valid_if_calls_take_longer: 1 in 10;
    an_invalid_history_stays_invalid_if_calls_take_less_long: 1 in 10;
    each_prefix_of_a_valid_history_is_valid: 1 in 10;
    adding_a_call_of_unknown_outcome_keeps_a_history_valid: 1 in 10;
    removing_a_call_of_unknown_outcome_keeps_a_history_invalid: 1 in 10;
    removing_reads_keeps_a_history_valid: 1 in 10;
    what_a_client_does_alone_at_the_end_changes_nothing: 1 in 10;
    a_history_is_valid_if_its_halves_are_for_some_value_between: 1 in 10;
}
