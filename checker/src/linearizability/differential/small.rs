//! Compares the engines with brute force, on small random histories. An *engine* is one of the
//! algorithms that decide whether the calls on an object have a linearizable order.
//!
//! The histories come from two kinds of generators:
//!
//! - `guessed` and its variants give every call a random response.
//! - `right` and `right_growing` generate a linearizable history, which is then damaged. `corrupt`
//!   gives one read a random response. `spoil` changes a response, moves an event or removes a
//!   call.

use super::super::limiter::Limiter;
use super::brute_force::brute_force;
use super::engines::assert_judged_right;
use super::generate::{
    HistoryShape, Random, TestCall, TestRegister, WithCas, corrupt, guessed, guessed_distinct,
    right, spoil,
};
use super::growing::{GrowCall, GrowingList, guessed_growing, right_growing};
use super::parallel::{VerdictTally, in_parallel};
use crate::linearizability::calls::object::Object;
use crate::linearizability::engines::zones;
use crate::specification::{RegisterCall, RegisterReturn};

/// The number of histories in CI, of all kinds together.
const HISTORIES: usize = 100_000;

/// The number of histories in one piece of work.
const PIECE: usize = 250;

/// A kind of history, with its generator.
struct HistoryKind {
    name: &'static str,
    /// Generates and checks one history, and returns whether it is valid.
    judge_one: fn(&mut Random) -> bool,
}

const KINDS: [HistoryKind; 9] = [
    HistoryKind {
        name: "few calls",
        judge_one: |random| judge_guessed(random, 5, 3, 2),
    },
    HistoryKind {
        name: "some calls",
        judge_one: |random| judge_guessed(random, 8, 4, 2),
    },
    HistoryKind {
        name: "more values",
        judge_one: |random| judge_guessed(random, 10, 5, 3),
    },
    HistoryKind {
        name: "many at a time",
        judge_one: |random| judge_guessed(random, 13, 7, 3),
    },
    HistoryKind {
        name: "values written once",
        judge_one: judge_distinct,
    },
    HistoryKind {
        name: "values written once, and cas that fail",
        judge_one: judge_distinct_with_failing_cas,
    },
    // A list with appends, which are possible in every state.
    HistoryKind {
        name: "possible everywhere",
        judge_one: judge_growing,
    },
    HistoryKind {
        name: "spoiled",
        judge_one: judge_spoiled,
    },
    HistoryKind {
        name: "possible everywhere, spoiled",
        judge_one: judge_spoiled_growing,
    },
];

/// Checks a history with random responses. The arguments bound the random numbers of calls,
/// processes and values.
fn judge_guessed(random: &mut Random, length: u64, processes: u64, values: u64) -> bool {
    let count = 2 + random.below(length) as usize;
    let processes = 1 + random.below(processes);
    let values = 2 + random.below(values);
    let calls = guessed(random, count, processes, values);
    assert_judged_right(&TestRegister { initial: 0 }, &calls)
}

fn judge_distinct(random: &mut Random) -> bool {
    let count = 2 + random.below(8) as usize;
    let processes = 1 + random.below(5);
    let cas = match random.one_in(2) {
        true => WithCas::AllSucceed,
        false => WithCas::No,
    };
    let calls = guessed_distinct(random, count, processes, cas);
    let register = TestRegister { initial: 0 };
    let (object, numbered) = Object::of_calls(register, &calls);
    // The engine `zones` must decide every history in which each value is written once.
    let decided = zones::decide(&object, &numbered, &mut Limiter::none());
    assert!(decided.is_some(), "every value is written once: {calls:#?}");
    assert_judged_right(&register, &calls)
}

fn judge_distinct_with_failing_cas(random: &mut Random) -> bool {
    let count = 2 + random.below(8) as usize;
    let processes = 1 + random.below(5);
    let calls = guessed_distinct(random, count, processes, WithCas::HalfFail);
    assert_judged_right(&TestRegister { initial: 0 }, &calls)
}

fn judge_growing(random: &mut Random) -> bool {
    let count = 2 + random.below(8) as usize;
    let processes = 1 + random.below(5);
    assert_judged_right(&GrowingList, &guessed_growing(random, count, processes))
}

fn any_shape(random: &mut Random) -> HistoryShape {
    HistoryShape {
        operations: 3 + random.below(9) as usize,
        processes: 2 + random.below(4),
        unknown_one_in: [0, 3, 8][random.below(3) as usize],
    }
}

/// Checks a corrupted history. It was valid before the corruption, and may still be.
fn judge_spoiled(random: &mut Random) -> bool {
    let shape = any_shape(random);
    // With 0 as the number of values, each value is written only once.
    let values = [0, 2, 3, 4][random.below(4) as usize];
    let mut calls = right(random, shape, values);
    let register = TestRegister { initial: 0 };
    assert!(brute_force(&register, &calls), "it happened: {calls:#?}");
    for _ in 0..1 + random.below(3) {
        match random.one_in(3) {
            true => corrupt(random, &mut calls, values.max(4)),
            false => spoil(random, &mut calls, |call| *call == RegisterCall::Read),
        }
    }
    assert_judged_right(&register, &calls)
}

fn judge_spoiled_growing(random: &mut Random) -> bool {
    let shape = any_shape(random);
    let mut calls = right_growing(random, shape);
    assert!(brute_force(&GrowingList, &calls), "it happened: {calls:#?}");
    for _ in 0..1 + random.below(3) {
        spoil(random, &mut calls, |call| *call == GrowCall::Read);
    }
    assert_judged_right(&GrowingList, &calls)
}

/// Checks `of_each` histories of each kind. Each `seed` gives different histories.
fn judge_all(seed: u64, of_each: usize) {
    let pieces = of_each.div_ceil(PIECE);
    for (number, kind) in (0..).zip(&KINDS) {
        let tally = in_parallel(pieces, |piece| {
            let mut random = Random::new((seed << 40) + (number << 32) + piece as u64);
            let mut tally = VerdictTally::default();
            for _ in 0..PIECE {
                tally.count((kind.judge_one)(&mut random));
            }
            tally
        });
        assert!(tally.histories >= of_each);
        tally.assert_mixed(kind.name);
    }
}

/// `cas 0 0` fails, so the register must not hold 0 then. Yet the only valid order puts a write of
/// 0 before it: `write 0`, the `cas 0 1` of unknown outcome, the failed cas, and the read of 1.
#[test]
fn a_write_of_what_is_avoided_may_be_of_use() {
    let cas = |from, to, invoked, completed| TestCall {
        call: RegisterCall::Cas { from, to },
        invoked,
        completed,
    };
    let calls = [
        cas(0, 1, 0, None),
        cas(0, 0, 1, Some((3, RegisterReturn::Mismatch))),
        TestCall {
            call: RegisterCall::Write(0),
            invoked: 2,
            completed: Some((4, RegisterReturn::Done)),
        },
        TestCall {
            call: RegisterCall::Read,
            invoked: 5,
            completed: Some((6, RegisterReturn::Value(1))),
        },
    ];
    assert!(assert_judged_right(&TestRegister { initial: 0 }, &calls));
}

/// Checks one in `part` of the `HISTORIES`.
fn random_histories_are_judged_as_by_brute_force(part: usize) {
    judge_all(1, HISTORIES.div_ceil(part * KINDS.len()));
}

mod long_sweeps {
    use super::*;

    /// `ORACLE_HISTORIES` sets the number of histories, of all kinds together.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn as_many_random_histories_as_asked_are_judged_as_by_brute_force() {
        let asked = std::env::var("ORACLE_HISTORIES").ok();
        let histories = asked.map_or(1_000_000, |text| text.parse().expect("a number"));
        judge_all(2, usize::div_ceil(histories, KINDS.len()));
    }
}

// `f: 1 in n` defines a quick test that calls `f(n)`, and an ignored slow one that calls `f(1)`.
swept! {
    random_histories_are_judged_as_by_brute_force: 1 in 20;
}
