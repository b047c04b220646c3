//! Generates histories with a known verdict, for tests of checkers.
//!
//! A script of numbers decides which client makes the next move. Every operation takes effect on a
//! single object, at one moment between its start and end, so the history is linearizable. A
//! shorter script, or one with smaller numbers, gives a simpler history, so a failed test can
//! shrink it.
//!
//! With three clients, the number 14 is a move of client 2 (14 % 3), with the *choice* 4 (14 / 3).
//! The choice serves as the move's source of randomness. An operation usually takes three moves of
//! its client: the invocation, the effect and the completion.
//!
//! The object is implemented independently of the checkers' specifications, because it is used to
//! test them.

pub mod transactions;

use std::collections::BTreeMap;

use crate::{Event, Header, Kind, Process, Value};

/// The parameters of a generated history.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The kind of object.
    pub object: Object,
    /// The number of concurrent clients.
    pub processes: u32,
    /// The number of keys.
    pub keys: u32,
    /// The number of different values; with 0, every write has a new value.
    pub values: u32,
    /// One in this many operations ends with `info`; with 0, none does.
    pub info_one_in: u32,
    /// The header of the history.
    pub header: Header,
}

/// The kind of object, with its operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// read, write
    Register,
    /// read, write, cas
    CasRegister,
    /// get, put, cas, delete, append
    Kv,
}

impl Shape {
    /// Three clients and three values, with two keys for a key-value store and one for a register.
    /// One in eight operations ends with `info`. The header names the workload `register`, whatever
    /// the object is.
    pub fn small(object: Object) -> Self {
        Shape {
            object,
            processes: 3,
            keys: if object == Object::Kv { 2 } else { 1 },
            values: 3,
            info_one_in: 8,
            header: Header::new("register"),
        }
    }
}

impl Object {
    /// Returns the operations to choose from at random, first the read and then the write. A name
    /// that is listed twice is chosen twice as often.
    fn functions(self) -> &'static [&'static str] {
        match self {
            Object::Register => &["read", "write"],
            Object::CasRegister => &["read", "write", "cas", "read", "cas"],
            Object::Kv => &["get", "put", "cas", "delete", "append", "get"],
        }
    }
}

/// Generates a linearizable history. Each number of the script is one move of a client.
pub fn linearizable(shape: &Shape, script: &[u32]) -> crate::History {
    let clients = shape.processes.max(1);
    let mut simulation = RegisterSim {
        shape,
        store: BTreeMap::new(),
        clients: (0..clients).map(|_| ClientPhase::Idle).collect(),
        late: Vec::new(),
        latest_value: 0,
        log: EventLog::new(clients),
    };
    for &number in script {
        simulation.step((number % clients) as usize, number / clients);
    }
    crate::History::new(shape.header.clone(), simulation.log.events)
}

/// Generates a history with one violation: a read of a value that was never written, or that was
/// overwritten before the read began. An even `choice` selects the former, if there is a read to
/// change. The rest of `choice` selects the place.
pub fn violating(shape: &Shape, script: &[u32], choice: u32) -> crate::History {
    let mut history = linearizable(shape, script);
    let place = (choice / 2) as usize;
    let reads: Vec<usize> = (0..history.events.len())
        .filter(|&at| is_completed_read(&history.events[at]))
        .collect();
    if choice.is_multiple_of(2) && !reads.is_empty() {
        history.events[reads[place % reads.len()]].value = NEVER_WRITTEN.into();
    } else {
        let at = place % (history.events.len() + 1);
        history.events.splice(at..at, stale_read(shape));
        for (index, event) in (0..).zip(&mut history.events) {
            event.index = index;
            event.time = index;
        }
    }
    history
}

const NEVER_WRITTEN: i64 = 1_000_000;
const OVERWRITTEN: i64 = 1_000_001;
const OVERWRITING: i64 = 1_000_002;

fn is_completed_read(event: &Event) -> bool {
    event.kind == Kind::Ok && matches!(event.f.as_str(), "read" | "get")
}

/// A stale read by a single client: two writes, and a read of the first value.
fn stale_read(shape: &Shape) -> Vec<Event> {
    let functions = shape.object.functions();
    let (read, write) = (functions[0], functions[1]);
    let event = |kind, f: &str, value: Value| Event {
        key: Some(0.into()),
        ..Event::new(Process::Client(u64::MAX), kind, f, value)
    };
    let mut events = Vec::new();
    for written in [OVERWRITTEN, OVERWRITING] {
        for kind in [Kind::Invoke, Kind::Ok] {
            events.push(event(kind, write, written.into()));
        }
    }
    events.push(event(Kind::Invoke, read, Value::Null));
    events.push(event(Kind::Ok, read, OVERWRITTEN.into()));
    events
}

/// Returns true if this move ends an operation with `info`. That can happen in either of the
/// two moves after the invocation, so each has half the requested probability.
fn is_lost(one_in: u32, choice: u32) -> bool {
    // The move is lost for one remainder of `2 * one_in`. With a `one_in` of 1, the remainder is
    // never 2, so no operation is lost.
    one_in != 0 && choice % (2 * one_in) == 2
}

/// The events of clients. After an `info`, a client continues as a new process.
struct EventLog {
    processes: Vec<u64>,
    process_next: u64,
    events: Vec<Event>,
}

impl EventLog {
    fn new(clients: u32) -> Self {
        EventLog {
            processes: (0..clients.into()).collect(),
            process_next: clients.into(),
            events: Vec::new(),
        }
    }

    fn record(&mut self, client: usize, kind: Kind, f: &str, key: Option<Value>, value: Value) {
        let index = self.events.len() as u64;
        let mut event = Event::new(Process::Client(self.processes[client]), kind, f, value);
        (event.index, event.time, event.key) = (index, index, key);
        self.events.push(event);
        if kind == Kind::Info {
            self.processes[client] = self.process_next;
            self.process_next += 1;
        }
    }
}

/// Simulates clients on a correct store, one move at a time.
struct RegisterSim<'a> {
    shape: &'a Shape,
    /// The current value of each key.
    store: BTreeMap<i64, Value>,
    clients: Vec<ClientPhase>,
    /// Operations that ended with `info` and may still take effect.
    late: Vec<GeneratedOp>,
    /// The latest value that was handed out, if every write has a new one.
    latest_value: i64,
    log: EventLog,
}

enum ClientPhase {
    /// The client has no open operation.
    Idle,
    /// The operation is invoked, and has not taken effect yet.
    Waiting(GeneratedOp),
    /// The store has executed the operation. Holds the result, or `None` if the operation failed.
    Done(GeneratedOp, Option<Value>),
}

#[derive(Clone)]
struct GeneratedOp {
    f: &'static str,
    key: i64,
    value: Value,
}

impl RegisterSim<'_> {
    /// Makes one move of a client. The remainders of `choice` decide which: for example,
    /// `choice % 11 == 1` holds for about one move in 11.
    fn step(&mut self, client: usize, choice: u32) {
        let ends_with_info = || is_lost(self.shape.info_one_in, choice);
        match std::mem::replace(&mut self.clients[client], ClientPhase::Idle) {
            // Sometimes an operation that ended with `info` takes effect late.
            ClientPhase::Idle if choice % 11 == 1 && !self.late.is_empty() => {
                let call = self.late.swap_remove(choice as usize % self.late.len());
                self.apply(&call);
            }
            ClientPhase::Idle => {
                let call = self.draw_op(choice);
                self.record(client, Kind::Invoke, &call);
                self.clients[client] = ClientPhase::Waiting(call);
            }
            ClientPhase::Waiting(call) if ends_with_info() => {
                self.record(client, Kind::Info, &call);
                self.late.push(call);
            }
            // Sometimes an operation fails for no reason. A cas must not, because the history's
            // header may say that a failed cas has seen another value.
            ClientPhase::Waiting(call) if choice % 7 == 1 && call.f != "cas" => {
                self.record(client, Kind::Fail, &call);
            }
            ClientPhase::Waiting(call) => {
                let answer = self.apply(&call);
                self.clients[client] = ClientPhase::Done(call, answer);
            }
            ClientPhase::Done(call, _) if ends_with_info() => {
                self.record(client, Kind::Info, &call)
            }
            ClientPhase::Done(call, Some(value)) => {
                self.record(client, Kind::Ok, &GeneratedOp { value, ..call })
            }
            ClientPhase::Done(call, None) => self.record(client, Kind::Fail, &call),
        }
    }

    /// Chooses an operation. Each decision takes a remainder of `choice`, and leaves the quotient
    /// for the next.
    fn draw_op(&mut self, choice: u32) -> GeneratedOp {
        let functions = self.shape.object.functions();
        let f = functions[choice as usize % functions.len()];
        let choice = choice / functions.len() as u32;
        let keys = self.shape.keys.max(1);
        let key = i64::from(choice % keys);
        let choice = choice / keys;
        let value = match f {
            "read" | "get" | "delete" => Value::Null,
            "cas" => {
                let old = self.cas_from(key, choice);
                Value::List(vec![old, self.draw_value(choice / 7)])
            }
            _ => self.draw_value(choice),
        };
        GeneratedOp { f, key, value }
    }

    fn draw_value(&mut self, choice: u32) -> Value {
        if self.shape.values > 0 {
            return i64::from(choice % self.shape.values).into();
        }
        self.latest_value += 1;
        self.latest_value.into()
    }

    /// The expected value of a cas, usually the current one, because few would succeed otherwise.
    fn cas_from(&self, key: i64, choice: u32) -> Value {
        match self.shape.values {
            values @ 1.. if choice.is_multiple_of(3) => i64::from(choice / 3 % values).into(),
            _ => self.store.get(&key).cloned().unwrap_or_default(),
        }
    }

    /// Applies an operation, and returns its result; `None` if it fails.
    fn apply(&mut self, call: &GeneratedOp) -> Option<Value> {
        let held = self.store.entry(call.key).or_default();
        match call.f {
            "read" | "get" => return Some(held.clone()),
            "cas" => match &call.value {
                Value::List(pair) if pair[0] == *held => *held = pair[1].clone(),
                _ => return None,
            },
            "append" => match held {
                Value::List(values) => values.push(call.value.clone()),
                Value::Null => *held = Value::List(vec![call.value.clone()]),
                _ => return None,
            },
            _ => *held = call.value.clone(),
        }
        Some(call.value.clone())
    }

    fn record(&mut self, client: usize, kind: Kind, call: &GeneratedOp) {
        let key = Some(call.key.into());
        self.log
            .record(client, kind, call.f, key, call.value.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Outcome;

    fn numbers(count: usize) -> Vec<u32> {
        let mut state = 1_u32;
        std::iter::repeat_with(|| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            state >> 8
        })
        .take(count)
        .collect()
    }

    #[test]
    fn every_outcome_and_every_function_occurs() {
        for object in [Object::Register, Object::CasRegister, Object::Kv] {
            let history = linearizable(&Shape::small(object), &numbers(5000));
            let operations = history.operations().expect("a whole history");
            for &f in object.functions() {
                let mut outcomes = [0; 3];
                for operation in operations.iter().filter(|it| it.f == f) {
                    let outcome = match operation.outcome {
                        Outcome::Ok(_) => 0,
                        Outcome::Fail => 1,
                        Outcome::Info => 2,
                    };
                    outcomes[outcome] += 1;
                }
                assert!(outcomes.iter().all(|&count| count > 0), "{f}: {outcomes:?}");
            }
        }
    }

    #[test]
    fn a_planted_violation_leaves_a_whole_history() {
        let shape = Shape::small(Object::Kv);
        for choice in 0..40 {
            let history = violating(&shape, &numbers(100), choice);
            history.operations().expect("a whole history");
        }
        violating(&shape, &[], 0)
            .operations()
            .expect("a whole history");
    }
}
