//! Compares the monitors with a brute-force search on random histories. A *monitor* is an algorithm
//! that decides linearizability for one kind of object, without trying all orders.
//!
//! The search follows the definition: all completed operations take effect, and some of those with
//! an unknown outcome. An order of them must respect the order of completions and invocations.

use std::hash::Hash;

use rustc_hash::FxHashSet;

use super::simulation::{OrPeek, Random, SimObject, simulate};
use super::{Decision, Interval, ItemOp};

type Intervals<O> = Vec<Interval<<O as SimObject>::Operation>>;

/// A monitor, with the facts about it that the tests need.
pub(super) struct MonitorCase<O: SimObject> {
    pub decide: fn(&[Interval<O::Operation>]) -> Option<Decision>,
    /// Generates a random operation, which may be wrong.
    pub any: fn(&mut Random) -> O::Operation,
    /// Returns whether the monitor must decide the history.
    pub qualifies: fn(&[Interval<O::Operation>]) -> bool,
    /// True if the blamed operations must be invalid by themselves.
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

/// The numbers of valid, refuted and undecided histories, and of undecided but invalid ones.
#[derive(Debug, Default)]
struct VerdictCounts {
    valid: usize,
    refuted: usize,
    undecided: usize,
    missed: usize,
}

fn brute_force<O: SimObject + Eq + Hash>(history: &[Interval<O::Operation>]) -> bool {
    fn rest<O: SimObject + Eq + Hash>(
        history: &[Interval<O::Operation>],
        placed: u32,
        state: &O,
        seen: &mut FxHashSet<(u32, O)>,
    ) -> bool {
        let left = || (0..history.len()).filter(|place| placed >> place & 1 == 0);
        if left().all(|place| history[place].completed.is_none()) {
            return true;
        }
        if !seen.insert((placed, state.clone())) {
            return false;
        }
        let first = left().filter_map(|place| history[place].completed).min();
        left().any(|place| {
            let interval = &history[place];
            let mut next = state.clone();
            first.is_none_or(|first| interval.invoked <= first)
                && next.step(&interval.operation, interval.completed.is_some())
                && rest(history, placed | 1 << place, &next, seen)
        })
    }
    rest(history, 0, &O::default(), &mut FxHashSet::default())
}

/// Returns whether `order` is a linearization of the history.
fn is_valid_order<O: SimObject>(history: &[Interval<O::Operation>], order: &[u32]) -> bool {
    let mut placed = vec![false; history.len()];
    let mut object = O::default();
    let mut begun = 0;
    for &operation in order {
        let interval = &history[operation as usize];
        begun = begun.max(interval.invoked);
        if std::mem::replace(&mut placed[operation as usize], true)
            || interval.completed.is_some_and(|place| place < begun)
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
    let places = (1..=length as u32).map(|number| {
        let operation = object.draw(random, number);
        object.step(&operation, true);
        // Effects are 4 apart, so that intervals overlap more or less with the width. The 40 is the
        // largest width, and keeps invocations from going below 0.
        let place = 4 * number + 40;
        Interval {
            operation,
            invoked: place - random.below(width) as u32,
            completed: Some(place + random.below(width) as u32),
        }
    });
    let mut history: Intervals<O> = places.collect();
    // Shuffle the operations, so that their indices do not reveal the order.
    for place in 1..history.len() {
        let other = random.below(place as u64 + 1) as usize;
        history.swap(place, other);
    }
    history
}

/// Makes one random change: replaces, swaps or removes an operation, or shrinks or moves its
/// interval.
fn mutate<O: SimObject>(random: &mut Random, history: &mut Intervals<O>, any: O::Operation) {
    let place = random.below(history.len() as u64) as usize;
    let other = random.below(history.len() as u64) as usize;
    match random.below(6) {
        0 => history[place].operation = any,
        1 => {
            let operation = history[place].operation.clone();
            history[place].operation = std::mem::replace(&mut history[other].operation, operation);
        }
        2 => history[place].completed = Some(history[place].invoked),
        3 => {
            if let Some(completed) = history[place].completed {
                history[place].invoked = completed;
            }
        }
        4 => {
            let moved = random.below(12) as u32;
            history[place].invoked += moved;
            history[place].completed = history[place].completed.map(|place| place + moved);
        }
        _ => {
            history.remove(place);
        }
    }
}

/// The number of histories of each shape. `ORACLE_HISTORIES=1000000 cargo test monitors` tests
/// more.
const HISTORIES: usize = 10_000;

/// Asserts that the monitor refutes only invalid histories, and that it finds most of them.
pub(super) fn assert_refutes<O: SimObject + Eq + Hash>(case: &MonitorCase<O>, part: usize) {
    of_each_shape(case, part, |counts, histories, shape| {
        assert!(counts.refuted > histories / 10, "{shape}");
        assert!(counts.missed < counts.refuted / 5, "{shape}");
    });
}

/// Asserts that the monitor agrees with the brute-force search.
pub(super) fn assert_agrees<O: SimObject + Eq + Hash>(case: &MonitorCase<O>, part: usize) {
    of_each_shape(case, part, |counts, histories, shape| {
        assert!(counts.valid > histories / 5, "{shape}");
        assert!(counts.refuted > histories / 10, "{shape}");
        assert!(counts.undecided < histories / 5, "{shape}");
    });
}

/// Compares histories of each shape, and lets `check` examine the counts.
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

/// Compares the monitor with brute force on random histories. About half of the operations with an
/// unknown outcome never happened.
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
        let expected = brute_force::<O>(&history);
        match (case.decide)(&history) {
            None => {
                assert!(!(case.qualifies)(&history), "{history:?}");
                counts.undecided += 1;
                counts.missed += usize::from(!expected);
            }
            Some(Decision::Order(order)) => {
                assert!(
                    is_valid_order::<O>(&history, &order),
                    "{history:?} not by {order:?}"
                );
                assert!(expected, "{history:?}");
                counts.valid += 1;
            }
            Some(Decision::Refuted { blame }) => {
                assert!(!expected, "{history:?}");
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
