//! Measures how fast monitors decide: `cargo bench -p tribunal-checker --bench monitors`.
//!
//! The histories come from simulated objects with 16 clients that never pause. Times are from one
//! thread: the best of three, or a single run for the longest. Each object is measured once
//! correct, and once going wrong half way. The milliseconds are those of the monitor only. Peeks at
//! stacks and priority queues reach their monitors only through `check`, so the rows that say
//! "checked" include encoding, replay and the counterexample.

use std::time::{Duration, Instant};

use simulation::{
    GrowingSet, IndexedLog, OrPeek, Peeking, PriorityQueue, Random, RepetitiveLog,
    ReturningCounter, SimContainer, SimCounter, SimLog, SimObject, SimQueue, SimSet, SimStack,
    simulate,
};
use tribunal_checker::monitors::{
    Decision, Interval, bounds, counter, growing_set, log, priority_queue, queue, set, stack,
};
use tribunal_checker::{Options, Spec, Verdict, check};
use tribunal_histories::{Event, Header, History, Kind, Process, Value};

#[path = "../src/monitors/simulation.rs"]
mod simulation;

const CLIENTS: usize = 16;
const SEED: u64 = 0x2545_f491_4f6c_dd1d;

fn main() {
    println!(
        "{:24} {:>10} {:>9} {:>10}  verdict",
        "history", "operations", "ms", "ops/s"
    );
    all::<SimQueue>("queue", queue::decide);
    all::<SimStack>("stack", stack::decide);
    all::<PriorityQueue>("priority queue", |history| {
        priority_queue::decide(history, priority_queue::First::Smallest)
    });
    all::<SimSet>("set", set::decide);
    all::<GrowingSet>("growing set", |history| Some(growing_set::decide(history)));
    all::<SimCounter>("counter", |history| counter::decide(history, 0));
    all::<ReturningCounter>("counter that tells", |history| bounds::refute(history, 0));
    all::<SimLog>("log", |history| Some(log::decide(history)));
    all::<IndexedLog>("log of two values that tells", |history| {
        Some(log::decide(history))
    });
    all::<RepetitiveLog>("log of two values", |history| Some(log::decide(history)));

    with_and_without_peeks::<SimStack>(Spec::Stack, |operation| match *operation {
        OrPeek::Other(stack::Operation::Push(value)) => ("push", Some(value)),
        OrPeek::Other(stack::Operation::Pop(value)) => ("pop", value),
        OrPeek::Peek(value) => ("peek", value),
    });
    with_and_without_peeks::<PriorityQueue>(Spec::PriorityQueue, |operation| match *operation {
        OrPeek::Other(priority_queue::Operation::Insert(value)) => ("insert", Some(value)),
        OrPeek::Other(priority_queue::Operation::Poll(value)) => ("poll-min", value),
        OrPeek::Peek(value) => ("peek-min", value),
    });
}

type Monitor<O> = fn(&[Interval<<O as SimObject>::Operation>]) -> Option<Decision>;

fn all<O: SimObject>(name: &str, decide: Monitor<O>) {
    for operations in [10_000, 100_000, 1_000_000] {
        one::<O>(name, decide, operations, None);
        one::<O>("  gone wrong", decide, operations, Some(operations / 2));
    }
}

fn one<O: SimObject>(name: &str, decide: Monitor<O>, operations: usize, wrong_at: Option<usize>) {
    let mut random = Random(SEED);
    let history = simulate::<O>(&mut random, operations, CLIENTS, 0, wrong_at);
    print_best(name, operations, || judge::<O>(&history, decide));
}

fn print_best(name: &str, operations: usize, run: impl Fn() -> (Duration, String)) {
    let times = if operations < 1_000_000 { 3 } else { 1 };
    let judged = (0..times).map(|_| run());
    let Some((best, verdict)) = judged.min_by_key(|(time, _)| *time) else {
        return;
    };
    let rate = operations as f64 / best.as_secs_f64();
    let ms = best.as_secs_f64() * 1e3;
    println!("{name:24} {operations:>10} {ms:>9.2} {rate:>10.0}  {verdict}");
}

fn judge<O: SimObject>(
    history: &[Interval<O::Operation>],
    decide: Monitor<O>,
) -> (Duration, String) {
    let begun = Instant::now();
    let decided = decide(history);
    let time = begun.elapsed();
    let verdict = match decided {
        Some(Decision::Order(_)) => "valid".to_owned(),
        Some(Decision::Refuted { blame }) => format!("invalid, by {} operations", blame.len()),
        None => "unknown".to_owned(),
    };
    (time, verdict)
}

/// The name of an operation, and its argument or result.
type Spelling = (&'static str, Option<u32>);

fn with_and_without_peeks<C: SimContainer>(
    spec: Spec,
    spell: fn(&OrPeek<C::Operation>) -> Spelling,
) {
    const OPERATIONS: usize = 100_000;
    let correct = format!("{spec}, checked");
    for (name, wrong_at) in [
        (correct.as_str(), None),
        ("  gone wrong", Some(OPERATIONS / 2)),
    ] {
        let plain = simulate::<C>(&mut Random(SEED), OPERATIONS, CLIENTS, 0, wrong_at);
        let plain = to_history(&plain, |other| spell(&OrPeek::Other(other.clone())));
        print_best(name, OPERATIONS, || time_check(&plain, spec));

        let peeking = simulate::<Peeking<C>>(&mut Random(SEED), OPERATIONS, CLIENTS, 0, wrong_at);
        let peeking = to_history(&peeking, spell);
        print_best("    with peeks", OPERATIONS, || time_check(&peeking, spec));
    }
}

/// Converts intervals into a history in which each operation has a client of its own.
fn to_history<O>(intervals: &[Interval<O>], spell: impl Fn(&O) -> Spelling) -> History {
    let mut events = Vec::new();
    for (client, interval) in (0..).zip(intervals) {
        let (f, value) = spell(&interval.operation);
        let value = value.map_or(Value::Null, |value| Value::Int(value.into()));
        let argument = match f {
            "push" | "insert" => value.clone(),
            _ => Value::Null,
        };

        let event = |at: u32, kind, value| Event {
            index: at.into(),
            ..Event::new(Process::Client(client), kind, f, value)
        };
        events.push(event(interval.invoked, Kind::Invoke, argument));
        events.extend(interval.completed.map(|at| event(at, Kind::Ok, value)));
    }

    events.sort_unstable_by_key(|event| event.index);
    History::new(Header::default(), events)
}

fn time_check(history: &History, spec: Spec) -> (Duration, String) {
    let begun = Instant::now();
    let report = check(history, &Options::new(spec));
    let time = begun.elapsed();

    let verdict = match report.map(|report| report.verdict) {
        Ok(Verdict::Valid) => "valid".to_owned(),
        Ok(Verdict::Invalid(witness)) => format!("invalid, by {} operations", witness.needed.len()),
        Ok(Verdict::Unknown(_)) => "unknown".to_owned(),
        Err(error) => error.to_string(),
    };
    (time, verdict)
}
