//! Compares the *engines*, the different algorithms that decide linearizability, with each other,
//! on random histories that are too large for brute force. Each engine may make a fixed number of
//! *moves* (steps of its search), and those that decide within it must agree.
//!
//! `right` generates a linearizable history of a register; with 0 as the number of values, it
//! writes each value only once. `corrupt` gives one read a random response. `spoil` changes a
//! response, moves an event or removes a call.
//!
//! Each test takes `part`, and checks one in `part` of its histories.

use super::engines::agreed;
use super::generate::{HistoryShape, Random, TestCall, TestRegister, corrupt, right, spoil};
use super::growing::{GrowCall, GrowingList, right_growing};
use super::parallel::{VerdictTally, in_parallel};
use crate::specification::RegisterCall;

/// The number of histories in CI.
const HISTORIES: usize = 1_000;

/// The number of moves that each engine has.
const MOVES: u64 = 4_000;

fn any_shape(random: &mut Random) -> HistoryShape {
    // Short histories are as frequent as long ones.
    let most = [20, 60, 150, 300][random.below(4) as usize];
    HistoryShape {
        operations: 10 + random.below(most - 9) as usize,
        processes: 2 + random.below(11),
        // With 0, no outcome is unknown.
        unknown_one_in: [0, 6, 30][random.below(3) as usize],
    }
}

fn spoil_register(random: &mut Random, calls: &mut Vec<TestCall>, values: u64) {
    match random.one_in(2) {
        true => corrupt(random, calls, values),
        false => spoil(random, calls, |call| *call == RegisterCall::Read),
    }
}

/// Checks one register's history, which is left correct half of the time. Returns the engines'
/// verdict, if any.
fn judge_register(random: &mut Random) -> Option<bool> {
    let shape = any_shape(random);
    let values = [0, 2, 3, 5, 40][random.below(5) as usize];
    let mut calls = right(random, shape, values);
    let is_right = random.one_in(2);
    if !is_right {
        // A corrupted read returns a number below this. `values` may be 0, which is no usable
        // range.
        let wrong_values = values.max(5);
        for _ in 0..1 + random.below(3) {
            spoil_register(random, &mut calls, wrong_values);
        }
    }
    let verdict = agreed(&TestRegister { initial: 0 }, &calls, MOVES);
    // An unchanged history came from a real execution, so no engine may refute it.
    assert!(
        !is_right || verdict != Some(false),
        "it happened: {calls:#?}"
    );
    verdict
}

fn judge_growing(random: &mut Random) -> Option<bool> {
    let mut shape = any_shape(random);
    // Every set and order of concurrent appends gives a different list, so the search has many
    // states. Keep few calls open.
    shape.processes = 2 + shape.processes / 3;
    let mut calls = right_growing(random, shape);
    let is_right = random.one_in(2);
    if !is_right {
        for _ in 0..1 + random.below(3) {
            spoil(random, &mut calls, |call| *call == GrowCall::Read);
        }
    }
    let verdict = agreed(&GrowingList, &calls, MOVES);
    assert!(
        !is_right || verdict != Some(false),
        "it happened: {calls:#?}"
    );
    verdict
}

/// Checks `histories` histories of one kind. Most must be decided, or the test proves little.
fn judge_all(seed: u64, histories: usize, judge_one: fn(&mut Random) -> Option<bool>) {
    let tally = in_parallel(histories, |history| {
        let mut random = Random::new((seed << 40) + history as u64);
        let mut tally = VerdictTally::default();
        if let Some(valid) = judge_one(&mut random) {
            tally.count(valid);
        }
        tally
    });
    let percent = 100 * tally.histories / histories;
    assert!(percent >= 80, "{percent} % are decided");
    tally.assert_mixed("larger");
}

fn the_engines_agree_on_larger_registers(part: usize) {
    judge_all(3, HISTORIES / part, judge_register);
}

fn the_engines_agree_on_larger_lists(part: usize) {
    judge_all(4, HISTORIES / part, judge_growing);
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_engines_agree_on_many_larger_histories() {
        judge_all(5, 20 * HISTORIES, judge_register);
        judge_all(6, 20 * HISTORIES, judge_growing);
    }
}

// `f: 1 in n` defines two tests: a quick one that calls `f(n)`, and an ignored slow one that calls
// `f(1)`. With `as sweeps`, even `f(n)` is too slow for `cargo test`, so it is ignored too.
// `.ci/run all` runs the ignored tests.
swept! {
    the_engines_agree_on_larger_registers: 1 in 20;
    the_engines_agree_on_larger_lists: 1 in 20 as sweeps;
}
