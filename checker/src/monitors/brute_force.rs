//! Compares the monitors with a brute-force search on random histories. A *monitor* is an algorithm
//! that decides linearizability for one kind of object, without trying all orders.
//!
//! A monitor gives one of three answers, and each is tested:
//!
//! | answer | test |
//! |---|---|
//! | an order | the order is a linearization |
//! | refuted, with the operations that it *blames* | brute force finds no order either |
//! | `None`: it cannot decide | the monitor makes no promise for this history |
//!
//! A monitor's tests describe it in a `MonitorCase`, and pass that to the macro `tried!`.
//! `assert_agrees` then compares it with brute force on small histories. `check_long` gives it
//! histories that are too long for brute force, and whose verdict is known from how they were made.
//!
//! A `SimObject` is the sequential object, such as a queue. Its `step` performs an operation, and
//! returns whether the operation's result was possible. An `Interval` is an operation with its
//! times, and has no completion if its outcome is unknown.

use std::hash::Hash;

use rustc_hash::FxHashSet;

use super::simulation::{OrPeek, Random, SimObject, simulate};
use super::{Decision, Interval, ItemOp};

type Intervals<O> = Vec<Interval<<O as SimObject>::Operation>>;

/// A monitor, with the facts about it that the tests need.
pub(super) struct MonitorCase<O: SimObject> {
    /// The monitor itself.
    pub decide: fn(&[Interval<O::Operation>]) -> Option<Decision>,
    /// Generates an arbitrary operation with an arbitrary result, to put mistakes into a history.
    pub any: fn(&mut Random) -> O::Operation,
    /// Returns whether the monitor promises to decide this history.
    pub qualifies: fn(&[Interval<O::Operation>]) -> bool,
    /// True if the monitor promises that the blamed operations are an invalid history by
    /// themselves.
    pub blames_what_has_no_order: bool,
}

/// Defines the tests of a monitor: against brute force, and on long histories. In those, one
/// operation in `$unknown_one_in` has an unknown outcome.
///
/// Each test divides its work by `part`. `swept!` with `1 in n` defines a quick test with `part` =
/// n, and an ignored slow one with `part` = 1.
macro_rules! tried {
    ($($case:ident),+; $unknown_one_in:expr) => {
        fn it_agrees_with_brute_force(part: usize) {
            $($crate::monitors::brute_force::assert_agrees(&$case, part);)+
        }

        fn long_histories_are_decided(part: usize) {
            for one_in in $unknown_one_in {
                $($crate::monitors::brute_force::check_long(&$case, one_in, part);)+
            }
        }

        swept! {
            it_agrees_with_brute_force: 1 in 20;
            long_histories_are_decided: 1 in 10;
        }
    };
}
pub(super) use tried;

/// Converts a history with peeks to the form that the monitors of containers take.
pub(super) fn item_ops<O>(
    history: &[Interval<OrPeek<O>>],
    item_op: fn(&O) -> ItemOp,
) -> Vec<Interval<ItemOp>> {
    let translated = history.iter().map(|interval| match &interval.operation {
        OrPeek::Peek(value) => interval.with(ItemOp::Peek(*value)),
        OrPeek::Other(other) => interval.with(item_op(other)),
    });
    translated.collect()
}

pub(super) fn without_peeks<O: Copy>(history: &[Interval<OrPeek<O>>]) -> Vec<Interval<O>> {
    let others = history
        .iter()
        .filter_map(|interval| match interval.operation {
            OrPeek::Peek(_) => None,
            OrPeek::Other(other) => Some(interval.with(other)),
        });
    others.collect()
}

/// The number of histories with each answer of the monitor.
#[derive(Debug, Default)]
struct VerdictCounts {
    valid: usize,
    refuted: usize,
    undecided: usize,
    /// The undecided histories that are invalid.
    missed: usize,
}

/// Returns whether the history is linearizable, by trying all orders. An order has all completed
/// operations, and any of those with an unknown outcome. It must respect real time.
fn brute_force<O: SimObject + Eq + Hash>(history: &[Interval<O::Operation>]) -> bool {
    /// Returns whether the remaining operations have an order from `state`. `placed` has a bit for
    /// each operation that is in the order so far.
    fn has_order<O: SimObject + Eq + Hash>(
        history: &[Interval<O::Operation>],
        placed: u32,
        state: &O,
        visited: &mut FxHashSet<(u32, O)>,
    ) -> bool {
        let remaining = || (0..history.len()).filter(|index| placed >> index & 1 == 0);
        if remaining().all(|index| history[index].completed.is_none()) {
            return true;
        }
        if !visited.insert((placed, state.clone())) {
            return false;
        }

        // An operation can be next unless a remaining one completed before it was invoked.
        let first_end = remaining()
            .filter_map(|index| history[index].completed)
            .min();
        remaining().any(|index| {
            let interval = &history[index];
            let mut next = state.clone();
            first_end.is_none_or(|end| interval.invoked <= end)
                && next.step(&interval.operation, interval.completed.is_some())
                && has_order(history, placed | 1 << index, &next, visited)
        })
    }
    has_order(history, 0, &O::default(), &mut FxHashSet::default())
}

/// Returns whether `order` is a linearization of the history.
fn is_valid_order<O: SimObject>(history: &[Interval<O::Operation>], order: &[u32]) -> bool {
    let mut placed = vec![false; history.len()];
    let mut object = O::default();
    let mut latest_invocation = 0;
    for &operation in order {
        let interval = &history[operation as usize];
        latest_invocation = latest_invocation.max(interval.invoked);
        let is_repeated = std::mem::replace(&mut placed[operation as usize], true);
        let breaks_real_time = interval
            .completed
            .is_some_and(|end| end < latest_invocation);
        if is_repeated
            || breaks_real_time
            || !object.step(&interval.operation, interval.completed.is_some())
        {
            return false;
        }
    }
    let mut all = history.iter().zip(placed);
    all.all(|(interval, placed)| placed || interval.completed.is_none())
}

/// Generates a valid history in which operations begin and end close to their effect.
fn small_history<O: SimObject>(random: &mut Random, length: usize) -> Intervals<O> {
    let mut object = O::default();
    let widths = [2, 4, 7, 12, 40];
    let width = widths[random.below(5) as usize];
    let intervals = (1..=length as u32).map(|number| {
        let operation = object.draw(random, number);
        object.step(&operation, true);
        // An interval extends up to `width` on both sides of its effect. Effects are 4 apart, so a
        // larger width gives more overlap. The 40 is the largest width, and keeps invocations from
        // going below 0.
        let effect_time = 4 * number + 40;
        Interval {
            operation,
            invoked: effect_time - random.below(width) as u32,
            completed: Some(effect_time + random.below(width) as u32),
        }
    });
    let mut history: Intervals<O> = intervals.collect();

    // Shuffle the operations, so that their indices do not reveal the order.
    for index in 1..history.len() {
        let other = random.below(index as u64 + 1) as usize;
        history.swap(index, other);
    }
    history
}

/// Makes one random change to an operation. Replaces it with `any`, swaps it with another, shrinks
/// its interval to its start or its end, moves it to a later time, or removes it.
fn mutate<O: SimObject>(random: &mut Random, history: &mut Intervals<O>, any: O::Operation) {
    let index = random.below(history.len() as u64) as usize;
    let other = random.below(history.len() as u64) as usize;
    match random.below(6) {
        0 => history[index].operation = any,
        1 => {
            let operation = history[index].operation.clone();
            history[index].operation = std::mem::replace(&mut history[other].operation, operation);
        }
        2 => history[index].completed = Some(history[index].invoked),
        3 => {
            if let Some(completed) = history[index].completed {
                history[index].invoked = completed;
            }
        }
        4 => {
            let moved = random.below(12) as u32;
            history[index].invoked += moved;
            history[index].completed = history[index].completed.map(|end| end + moved);
        }
        _ => {
            history.remove(index);
        }
    }
}

/// The number of histories of each shape. `ORACLE_HISTORIES=1000000 cargo test monitors` tests
/// more.
const HISTORIES: usize = 10_000;

/// Asserts that the monitor refutes only invalid histories, and that it finds most of them. Unlike
/// `assert_agrees`, this allows it to leave the valid ones undecided.
pub(super) fn assert_refutes<O: SimObject + Eq + Hash>(case: &MonitorCase<O>, part: usize) {
    of_each_shape(case, part, |counts, histories, shape| {
        assert!(counts.refuted > histories / 10, "{shape}");
        assert!(counts.missed < counts.refuted / 5, "{shape}");
    });
}

/// Asserts that the monitor agrees with the brute-force search, and decides most histories. Tests
/// `HISTORIES / part` histories of each shape.
pub(super) fn assert_agrees<O: SimObject + Eq + Hash>(case: &MonitorCase<O>, part: usize) {
    of_each_shape(case, part, |counts, histories, shape| {
        assert!(counts.valid > histories / 5, "{shape}");
        assert!(counts.refuted > histories / 10, "{shape}");
        assert!(counts.undecided < histories / 5, "{shape}");
    });
}

/// Compares histories of each shape, which asserts that no answer is wrong. Then calls `check` with
/// the counts, the number of histories, and a description of the shape.
fn of_each_shape<O: SimObject + Eq + Hash>(
    case: &MonitorCase<O>,
    part: usize,
    check: impl Fn(&VerdictCounts, usize, &str),
) {
    let asked = std::env::var("ORACLE_HISTORIES").ok();
    let histories = asked.and_then(|text| text.parse().ok());
    let histories = histories.unwrap_or(HISTORIES / part);
    // Each shape is a maximum length, and the odds of an unknown outcome: one in this many, or none
    // if 0.
    let shapes = [(5, 0), (8, 0), (11, 0), (5, 4), (8, 6), (11, 8)];
    for (seed, (length, unknown_one_in)) in (1..).zip(shapes) {
        let counts = compare(case, seed, histories, length, unknown_one_in);
        let shape = format!("up to {length}, 1 in {unknown_one_in} unknown: {counts:?}");
        check(&counts, histories, &shape);
        println!("{shape}");
    }
}

/// Compares the monitor with brute force on random histories of up to `length` operations. Each
/// begins as a valid history, and gets up to four changes. Then some outcomes become unknown. About
/// half of those operations are replaced, so that they stand for calls that never took effect.
fn compare<O: SimObject + Eq + Hash>(
    case: &MonitorCase<O>,
    seed: u64,
    histories: usize,
    length: u64,
    unknown_one_in: u64,
) -> VerdictCounts {
    let mut random = Random(seed);
    let mut counts = VerdictCounts::default();
    for _ in 0..histories {
        let length = 1 + random.below(length) as usize;
        let mut history = small_history::<O>(&mut random, length);
        for _ in 0..random.below(5) {
            if !history.is_empty() {
                let any = (case.any)(&mut random);
                mutate::<O>(&mut random, &mut history, any);
            }
        }
        for interval in &mut history {
            if random.one_in(unknown_one_in) {
                interval.completed = None;
                if random.one_in(2) {
                    interval.operation = (case.any)(&mut random);
                }
            }
        }
        let is_linearizable = brute_force::<O>(&history);
        match (case.decide)(&history) {
            None => {
                assert!(!(case.qualifies)(&history), "{history:?}");
                counts.undecided += 1;
                counts.missed += usize::from(!is_linearizable);
            }
            Some(Decision::Order(order)) => {
                assert!(
                    is_valid_order::<O>(&history, &order),
                    "{history:?} not by {order:?}"
                );
                assert!(is_linearizable, "{history:?}");
                counts.valid += 1;
            }
            Some(Decision::Refuted { blame }) => {
                assert!(!is_linearizable, "{history:?}");
                assert!(!blame.is_empty());
                let blamed = blame
                    .iter()
                    .map(|&operation| history[operation as usize].clone());
                let blamed: Intervals<O> = blamed.collect();
                assert!(
                    !case.blames_what_has_no_order || !brute_force::<O>(&blamed),
                    "{history:?} not for {blame:?}"
                );
                counts.refuted += 1;
            }
        }
    }
    counts
}

/// Asserts that the monitor quickly decides long histories: valid if the simulated object is
/// correct, and invalid if it fails.
pub(super) fn check_long<O: SimObject>(case: &MonitorCase<O>, unknown_one_in: u64, part: usize) {
    let length = 100_000 / part;
    for clients in [4, 16, 64] {
        let mut random = Random(clients as u64);
        let history = simulate::<O>(&mut random, length, clients, unknown_one_in, None);
        match (case.decide)(&history) {
            Some(Decision::Order(order)) => assert!(is_valid_order::<O>(&history, &order)),
            other => panic!("{clients} clients: {other:?}"),
        }
        if unknown_one_in > 0 {
            // With enough operations of unknown outcome, anything can be explained.
            continue;
        }
        let mut random = Random(clients as u64);
        let wrong = simulate::<O>(
            &mut random,
            length,
            clients,
            unknown_one_in,
            Some(length / 2),
        );
        let Some(Decision::Refuted { blame }) = (case.decide)(&wrong) else {
            panic!("{clients} clients: not refuted");
        };
        let blamed = blame
            .iter()
            .map(|&operation| wrong[operation as usize].clone());
        let blamed: Intervals<O> = blamed.collect();
        let again = (case.decide)(&blamed);
        assert!(
            !case.blames_what_has_no_order || matches!(again, Some(Decision::Refuted { .. })),
            "{clients} clients: {blame:?}"
        );
    }
}
