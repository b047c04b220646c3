//! Violations in histories that have too many orders to try them all.

use std::time::Duration;

use tribunal_histories::{Event, Header, History, Kind, Process, Value};

use crate::linearizability::budget::Budget;
use crate::linearizability::counterexample::witness::Witness;
use crate::linearizability::differential::generate::Random;
use crate::linearizability::scheduler::{self, KeyJob};
use crate::linearizability::{Limits, Options, Prepared, check, explain, verdict_of_witness};
use crate::{Spec, Verdict};

const BUSY_CLIENTS: u64 = 70;

/// Two more clients, whose operations the tests choose.
const READER: u64 = BUSY_CLIENTS;
const WRITER: u64 = BUSY_CLIENTS + 1;

/// No busy client writes this value.
const RARE: i64 = 9;

/// A correct register with five values. Operations take effect when they complete.
struct BusyRegister {
    random: Random,
    value: Value,
    /// The argument of each busy client's open operation; nil for a read.
    open: Vec<Option<Value>>,
    events: Vec<Event>,
}

impl BusyRegister {
    fn new() -> Self {
        let mut register = BusyRegister {
            random: Random::new(1),
            value: Value::Null,
            open: vec![None; BUSY_CLIENTS as usize],
            events: Vec::new(),
        };
        register.work(600);
        register
    }

    /// Records an event, and returns its index.
    fn record(&mut self, client: u64, kind: Kind, f: &str, value: Value) -> u64 {
        let index = self.events.len() as u64;
        let event = Event::new(Process::Client(client), kind, f, value);
        self.events.push(Event { index, ..event });
        index
    }

    fn work(&mut self, events: usize) {
        for _ in 0..events {
            let client = self.random.below(BUSY_CLIENTS);
            match self.open[client as usize].take() {
                None => self.invoke(client),
                Some(argument) => self.complete(client, argument),
            }
        }
    }

    fn invoke(&mut self, client: u64) {
        let (f, argument) = match self.random.below(10) {
            value @ 0..5 => ("write", Value::Int(value as i64)),
            _ => ("read", Value::Null),
        };
        self.record(client, Kind::Invoke, f, argument.clone());
        self.open[client as usize] = Some(argument);
    }

    fn complete(&mut self, client: u64, argument: Value) {
        if argument == Value::Null {
            self.record(client, Kind::Ok, "read", self.value.clone());
        } else {
            self.value = argument.clone();
            self.record(client, Kind::Ok, "write", argument);
        }
    }

    /// Writes [`RARE`], overwrites it and reads it, amid the busy clients. Returns the index of the
    /// read's completion.
    fn read_stale_value(&mut self) -> u64 {
        for value in [RARE, 1] {
            self.record(READER, Kind::Invoke, "write", value.into());
            self.work(30);
            self.complete(READER, value.into());
        }

        self.record(READER, Kind::Invoke, "read", Value::Null);
        self.work(30);
        self.record(READER, Kind::Ok, "read", RARE.into())
    }

    fn finish(mut self) -> History {
        self.work(600);
        History::new(Header::default(), self.events)
    }
}

/// A search of all orders soon reaches this limit, so that a test fails instead of hanging.
fn options() -> Options {
    let mut options = Options::new(Spec::Register);
    options.limits.memory = Some(8 << 20);
    options
}

fn counterexample(history: &History) -> Box<Witness> {
    match check(history, &options()).expect("a register").verdict {
        Verdict::Invalid(witness) => witness,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_stale_read_amid_busy_clients_has_a_small_counterexample() {
    let mut register = BusyRegister::new();
    let read = register.read_stale_value();
    let witness = counterexample(&register.finish());

    assert_eq!((witness.prefix.last, witness.prefix.shortest), (read, true));
    let needed: Vec<&str> = witness.needed.iter().map(|it| it.f.as_str()).collect();
    assert_eq!(needed, ["write", "read"]);
    assert_eq!(witness.needed[1].completed, Some(read));
    assert_eq!(witness.rechecked, Some(true));
    assert_eq!(witness.orders[0].missing, witness.needed[1..]);
}

#[test]
fn a_refuted_key_stays_invalid_if_a_limit_cuts_its_counterexample_short() {
    let mut register = BusyRegister::new();
    let read = register.read_stale_value();
    let (history, options) = (register.finish(), options());
    let prepared = Prepared::new(&history, &options).expect("a register");
    let mut jobs = [KeyJob::new(&prepared.keys[0], None)];
    scheduler::run(&mut jobs, &Budget::new(&options.limits));
    assert!(jobs[0].window.is_some());

    // Each limit ends the work at another step.
    let no_time = Limits {
        time: Some(Duration::ZERO),
        ..Limits::default()
    };
    let little_memory = (0..=16).map(|bits| Limits {
        memory: Some(1 << bits),
        ..Limits::default()
    });
    let all_limits: Vec<Limits> = little_memory.chain([no_time]).collect();

    // Without the window, the counterexample is made as after any other engine.
    for window in [jobs[0].window, None] {
        jobs[0].window = window;
        for limits in &all_limits {
            let budget = Budget::new(limits);
            let witness = explain::witnesses(&prepared, vec![&jobs[0]], &budget).remove(0);

            assert!(budget.exhausted().is_some(), "{limits:?}");
            assert!(witness.prefix.last >= read, "{limits:?}");
            assert!(
                matches!(verdict_of_witness(witness), Verdict::Invalid(_)),
                "{limits:?}"
            );
        }
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn the_prefix_ends_when_the_write_that_would_explain_the_read_fails() {
        let mut register = BusyRegister::new();
        register.record(WRITER, Kind::Invoke, "write", RARE.into());
        let read = register.read_stale_value();
        register.work(20);
        let failure = register.record(WRITER, Kind::Fail, "write", RARE.into());
        let witness = counterexample(&register.finish());

        assert_eq!(
            (witness.prefix.last, witness.prefix.shortest),
            (failure, true)
        );
        assert_eq!(witness.refuted.and_then(|it| it.completed), Some(read));
        assert_eq!(witness.rechecked, Some(true));
    }
}
