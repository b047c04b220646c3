//! Checks the engines on every small history of one register. An *engine* is one of the algorithms
//! that decide whether the calls on an object have a linearizable order.
//!
//! A history is generated in two steps:
//!
//! 1. Its *skeleton* says in which order calls begin and end, and which never end. For example,
//!    `[(0, Some(2)), (1, None)]` is a call that completes, and one of unknown outcome that begins
//!    during it.
//! 2. Each call of the skeleton gets an operation and a response from an `Alphabet`.
//!
//! Two symmetries keep the number of histories down. First, the process of a call does not matter.
//! So the number of processes only bounds how many calls that will complete are open at a time. (A
//! process whose call has an unknown outcome continues as another process.) Second, all values
//! except the initial one are interchangeable. So histories that differ only in the names of values
//! are checked once.

use super::super::evidence_tests::assert_sound;
use super::engines::assert_judged_right;
use super::generate::{TestCall, TestRegister};
use super::parallel::{VerdictTally, in_parallel};
use crate::specification::{RegisterCall, RegisterReturn};

/// The number of calls up to which the test also checks a refutation's evidence.
const EVIDENCE_CALLS_MAX: usize = 3;

/// All values that the histories use, and one more, which stands for every value that no call
/// mentions.
const STATES: [u16; 4] = [0, 1, 2, 3];

/// The invocation time of a call, and its completion time if it has one.
type CallSpan = (u32, Option<u32>);

/// A call, and its response if that is known.
type CallAndAnswer = (RegisterCall<u16>, Option<RegisterReturn<u16>>);

/// Returns all skeletons of `operations` calls by `processes` processes.
fn skeletons(operations: usize, processes: usize) -> Vec<Vec<CallSpan>> {
    /// Adds to `all` the skeletons that begin with `calls`, and have `left` more calls. `time` is
    /// that of the next event. `open` has the indices of the calls that have yet to complete.
    fn extend(
        left: usize,
        processes: usize,
        time: u32,
        calls: &mut Vec<CallSpan>,
        open: &mut Vec<usize>,
        all: &mut Vec<Vec<CallSpan>>,
    ) {
        if left == 0 && open.is_empty() {
            all.push(calls.clone());
            return;
        }
        // The next event begins a call that never completes, or one that will complete.
        if left > 0 {
            calls.push((time, None));
            extend(left - 1, processes, time + 1, calls, open, all);
            if open.len() < processes {
                open.push(calls.len() - 1);
                extend(left - 1, processes, time + 1, calls, open, all);
                open.pop();
            }
            calls.pop();
        }
        // Or the next event completes an open call.
        for index in 0..open.len() {
            let call = open.remove(index);
            calls[call].1 = Some(time);
            extend(left, processes, time + 1, calls, open, all);
            calls[call].1 = None;
            open.insert(index, call);
        }
    }
    let mut all = Vec::new();
    extend(
        operations,
        processes,
        0,
        &mut Vec::new(),
        &mut Vec::new(),
        &mut all,
    );
    all
}

/// The possible calls, with their responses.
struct Alphabet {
    /// The choices for a call that completes.
    known: Vec<CallAndAnswer>,
    /// The choices for a call of unknown outcome.
    unknown: Vec<CallAndAnswer>,
}

impl Alphabet {
    /// Lists all calls on the values from 0, the initial value, to `last`.
    fn of_values(last: u16) -> Self {
        use RegisterCall::{Cas, Read, Write};
        use RegisterReturn::{Done, Mismatch, Value};
        let values = || 0..=last;
        let cas = || values().flat_map(move |from| values().map(move |to| Cas { from, to }));
        let calls = || [Read].into_iter().chain(values().map(Write)).chain(cas());
        let reads = values().map(|seen| (Read, Some(Value(seen))));
        let updates = calls().skip(1);
        let done = updates.map(|call| (call, Some(Done)));
        let mismatches = cas().map(|call| (call, Some(Mismatch)));
        Alphabet {
            known: reads.chain(done).chain(mismatches).collect(),
            unknown: calls().map(|call| (call, None)).collect(),
        }
    }

    /// Returns the choices for one call of a skeleton.
    fn of(&self, interval: &CallSpan) -> &[CallAndAnswer] {
        match interval.1 {
            Some(_) => &self.known,
            None => &self.unknown,
        }
    }
}

/// Returns whether values are numbered in the order in which they first appear: 1 before 2. Of all
/// histories that differ only in the names of values, exactly one passes this test.
fn is_named_in_order(calls: &[TestCall]) -> bool {
    let mut last = 0;
    calls.iter().all(|call| {
        // The values that the call mentions. The initial value 0 is always in order, so it serves
        // as padding.
        let [one, other] = match (&call.call, call.returned()) {
            (RegisterCall::Read, Some(RegisterReturn::Value(seen))) => [*seen, 0],
            (RegisterCall::Read, _) => [0, 0],
            (RegisterCall::Write(value), _) => [*value, 0],
            (RegisterCall::Cas { from, to }, _) => [*from, *to],
        };
        [one, other].into_iter().all(|value| {
            let is_in_order = value <= last + 1;
            last = last.max(value);
            is_in_order
        })
    })
}

/// Checks one in `part` of all histories of `operations` calls by `processes` processes.
fn judge_all(
    operations: usize,
    processes: usize,
    alphabet: &Alphabet,
    part: usize,
) -> VerdictTally {
    let skeletons = skeletons(operations, processes);
    in_parallel(skeletons.len(), |skeleton| {
        let mut tally = VerdictTally::default();
        let mut filler = SkeletonFiller {
            skeleton: &skeletons[skeleton],
            alphabet,
            part,
            // Start at a different offset for each skeleton.
            until_next: skeleton % part,
            tally: &mut tally,
        };
        filler.fill(&mut Vec::new());
        tally
    })
}

/// Generates the histories of one skeleton, and checks one in `part` of them.
struct SkeletonFiller<'a> {
    skeleton: &'a [CallSpan],
    alphabet: &'a Alphabet,
    part: usize,
    /// The number of histories to skip before the next one is checked.
    until_next: usize,
    tally: &'a mut VerdictTally,
}

impl SkeletonFiller<'_> {
    /// Checks the histories that begin with `calls`.
    fn fill(&mut self, calls: &mut Vec<TestCall>) {
        let Some(interval) = self.skeleton.get(calls.len()) else {
            // The history is complete.
            match self.until_next.checked_sub(1) {
                Some(left) => self.until_next = left,
                None => {
                    self.until_next = self.part - 1;
                    self.judge(calls);
                }
            }
            return;
        };
        for (call, returned) in self.alphabet.of(interval) {
            calls.push(TestCall {
                call: *call,
                invoked: interval.0,
                completed: interval.1.zip(*returned),
            });
            if is_named_in_order(calls) {
                self.fill(calls);
            }
            calls.pop();
        }
    }

    fn judge(&mut self, calls: &[TestCall]) {
        let register = TestRegister { initial: 0 };
        let is_valid = assert_judged_right(&register, calls);
        if !is_valid && calls.len() <= EVIDENCE_CALLS_MAX {
            // Check the evidence of the refutation too, from every state that behaves differently.
            assert_sound(&register, calls, &STATES);
        }
        self.tally.count(is_valid);
    }
}

/// Asserts the numbers of all histories and of valid ones. If only one in `part` was checked, the
/// numbers are approximate.
fn assert_count(tally: VerdictTally, part: usize, histories: usize, valid: usize) {
    if part == 1 {
        assert_eq!(tally, VerdictTally { histories, valid });
        return;
    }
    let about = |count: usize, all: usize| (count * part).abs_diff(all) <= histories / 20;
    assert!(
        about(tally.histories, histories) && about(tally.valid, valid),
        "{tally:?} of {histories}, of which {valid} are valid"
    );
}

#[test]
fn skeletons_are_counted_right() {
    // Without a bound, and without unknown outcomes, there are (2n - 1)!!.
    for (operations, count) in [(1, 1), (2, 3), (3, 15), (4, 105)] {
        let all = skeletons(operations, operations);
        let whole = |calls: &&Vec<CallSpan>| calls.iter().all(|call| call.1.is_some());
        assert_eq!(all.iter().filter(whole).count(), count);
    }
    // A bound of three processes excludes only the skeletons in which all four calls are open at
    // once. Those calls can end in 4! = 24 orders.
    assert_eq!(skeletons(4, 4).len() - skeletons(4, 3).len(), 24);
}

#[test]
fn every_history_of_up_to_two_calls_is_judged_right() {
    let alphabet = Alphabet::of_values(2);
    assert_eq!((alphabet.known.len(), alphabet.unknown.len()), (24, 13));
    for (operations, histories, valid) in [(1, 22, 16), (2, 1_463, 703)] {
        let tally = judge_all(operations, 3, &alphabet, 1);
        assert_count(tally, 1, histories, valid);
    }
}

fn every_history_of_three_calls_is_judged_right(part: usize) {
    let tally = judge_all(3, 3, &Alphabet::of_values(2), part);
    assert_count(tally, part, 174_068, 60_798);
}

fn every_history_of_four_calls_on_two_values_is_judged_right(part: usize) {
    let tally = judge_all(4, 3, &Alphabet::of_values(1), part);
    assert_count(tally, part, 3_310_777, 1_307_918);
}

fn one_history_in_eight_of_four_calls_on_two_values_is_judged_right(part: usize) {
    every_history_of_four_calls_on_two_values_is_judged_right(8 * part);
}

// `f: 1 in n` defines a quick test that calls `f(n)`, and an ignored slow one that calls `f(1)`.
// With `as sweeps`, the quick test is ignored by default too.
swept! {
    every_history_of_three_calls_is_judged_right: 1 in 40 as sweeps;
    one_history_in_eight_of_four_calls_on_two_values_is_judged_right: 1 in 50 as sweeps;
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn every_history_of_four_calls_is_judged_right() {
        every_history_of_four_calls_on_two_values_is_judged_right(1);
        let tally = judge_all(4, 3, &Alphabet::of_values(2), 1);
        assert_count(tally, 1, 25_364_237, 6_948_837);
    }
}
