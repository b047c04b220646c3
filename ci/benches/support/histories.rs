//! Writes long histories of correct objects, whose clients take their steps in a random order.

use std::collections::{BinaryHeap, HashMap};
use std::io::{self, BufWriter, Write};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// The number of values in Jepsen's usual test of registers. The next two constants also come from
/// that test: the keys at a time, and the operations on a key.
const VALUES: u64 = 5;
const ACTIVE_KEYS: u64 = 6;
const OPERATIONS_PER_KEY: u64 = 300;

/// The number of transactions on a key. A list then gets about 32 elements.
const TRANSACTIONS_PER_KEY: u64 = 16;
const STEPS: usize = 4;

/// The rate of events. A call of one of 16 clients then takes 0.16 ms, as it does with Redis on
/// loopback.
const EVENTS_PER_MILLISECOND: u64 = 200;

/// The lowest value that is reserved for the violation. No other client writes it, or a higher
/// value.
const RARE: u64 = 2_000_000_000;

#[derive(Clone, Copy, PartialEq)]
pub enum Object {
    OneRegister,
    Registers,
    Lists,
    Stack,
    PriorityQueue,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Notation {
    Jsonl,
    Edn,
    Calls,
    /// Calls with the times of a coarse clock.
    CallsInMilliseconds,
    /// Calls with a coarse clock, and a duration in place of each end.
    CallsWithDurations,
}

#[derive(Clone, Copy)]
pub struct Shape {
    pub object: Object,
    pub notation: Notation,
    pub operations: u64,
    pub clients: usize,
    pub has_peeks: bool,
    /// The number of operations after which a further client writes twice and then reads its first
    /// value.
    pub violation_after: Option<u64>,
}

#[derive(Clone)]
struct Call {
    f: &'static str,
    key: u64,
    /// The argument, and later the response.
    value: Value,
    start: u64,
    /// The outcome, which is set once the call has taken effect.
    outcome: Option<&'static str>,
}

#[derive(Default)]
struct Store {
    registers: HashMap<u64, Value>,
    lists: HashMap<Value, Vec<Value>>,
    stack: Vec<Value>,
    heap: BinaryHeap<Option<u64>>,
}

impl Store {
    fn apply(&mut self, call: &mut Call) {
        let register = self.registers.entry(call.key).or_default();
        let value = &mut call.value;
        call.outcome = Some("ok");
        match call.f {
            "read" => *value = register.clone(),
            "write" => *register = value.clone(),
            "cas" if *register == value[0] => *register = value[1].clone(),
            "cas" => call.outcome = Some("fail"),
            "push" => self.stack.push(value.clone()),
            "pop" => *value = json!(self.stack.pop()),
            "insert" => self.heap.push(value.as_u64()),
            "poll" => *value = json!(self.heap.pop()),
            "peek" if self.heap.is_empty() => *value = json!(self.stack.last()),
            "peek" => *value = json!(self.heap.peek()),
            _ => value
                .as_array_mut()
                .into_iter()
                .flatten()
                .for_each(|step| self.apply_step(step)),
        }
    }

    fn apply_step(&mut self, step: &mut Value) {
        let list = self.lists.entry(step[1].clone()).or_default();
        if step[0] == "append" {
            list.push(step[2].clone());
        } else {
            step[2] = json!(list);
        }
    }
}

struct Generator<W> {
    shape: Shape,
    rng: ChaCha8Rng,
    store: Store,
    begun: u64,
    events: u64,
    out: W,
}

pub fn write(shape: Shape) -> io::Result<NamedTempFile> {
    let file = NamedTempFile::new()?;
    let mut generator = Generator {
        shape,
        rng: ChaCha8Rng::seed_from_u64(1),
        store: Store::default(),
        begun: 0,
        events: 0,
        out: BufWriter::new(file.reopen()?),
    };
    generator.write_header()?;
    generator.run_clients()?;
    generator.out.flush()?;
    Ok(file)
}

impl<W: Write> Generator<W> {
    fn write_header(&mut self) -> io::Result<()> {
        let workload = match self.shape.object {
            _ if self.shape.notation != Notation::Jsonl => return Ok(()),
            Object::OneRegister | Object::Registers => "cas-register",
            Object::Lists => "list-append",
            Object::Stack => "stack",
            Object::PriorityQueue => "priority-queue",
        };
        writeln!(
            self.out,
            r#"{{"format":"tribunal-history","version":1,"workload":"{workload}"}}"#
        )
    }

    fn run_clients(&mut self) -> io::Result<()> {
        let mut clients: Vec<Option<Call>> = vec![None; self.shape.clients];
        let mut ended = 0;
        while ended < self.shape.operations {
            let process = self.rng.random_range(0..clients.len());
            match &mut clients[process] {
                None if self.begun == self.shape.operations => {}
                None => {
                    let (f, value) = self.draw_call();
                    let key = self.draw_key();
                    clients[process] = Some(self.begin(process, f, key, value)?);
                    self.begun += 1;
                }
                Some(call) if call.outcome.is_none() => self.store.apply(call),
                Some(call) => {
                    self.write_event(process, call)?;
                    clients[process] = None;
                    ended += 1;
                    if self.shape.violation_after == Some(ended) {
                        self.violate(clients.len())?;
                    }
                }
            }
        }
        Ok(())
    }

    fn draw_key(&mut self) -> u64 {
        let first = match self.shape.object {
            Object::Registers => self.begun / OPERATIONS_PER_KEY,
            Object::Lists => self.begun / TRANSACTIONS_PER_KEY,
            _ => return 0,
        };
        first + self.rng.random_range(0..ACTIVE_KEYS)
    }

    fn draw_call(&mut self) -> (&'static str, Value) {
        let [old, new] = [(); 2].map(|()| self.rng.random_range(0..VALUES));
        let distinct = json!(self.rng.random_range(0..1_000) * self.shape.operations + self.begun);
        match (self.shape.object, self.rng.random_range(0..10)) {
            _ if self.shape.has_peeks && self.rng.random_bool(0.1) => ("peek", Value::Null),
            (Object::Stack, 0..5) => ("push", distinct),
            (Object::Stack, _) => ("pop", Value::Null),
            (Object::PriorityQueue, 0..5) => ("insert", distinct),
            (Object::PriorityQueue, _) => ("poll", Value::Null),
            (Object::Lists, _) => ("txn", (0..STEPS).map(|step| self.draw_step(step)).collect()),
            (_, 0..3) => ("read", Value::Null),
            (_, 3..7) => ("write", json!(new)),
            _ => ("cas", json!([old, new])),
        }
    }

    fn draw_step(&mut self, step: usize) -> Value {
        if self.rng.random_bool(0.5) {
            return json!(["r", self.draw_key(), null]);
        }
        json!([
            "append",
            self.draw_key(),
            self.begun as usize * STEPS + step
        ])
    }

    /// Writes the violation: a read that takes effect before the second write, and is recorded
    /// after it.
    fn violate(&mut self, process: usize) -> io::Result<()> {
        let key = self.draw_key();
        let [first, second, read] = match self.shape.object {
            Object::Lists => [
                json!([["append", key, RARE]]),
                json!([["append", key, RARE + 1]]),
                json!([["r", key, null]]),
            ]
            .map(|it| ("txn", it)),
            _ => [
                ("write", json!(RARE)),
                ("write", json!(RARE + 1)),
                ("read", Value::Null),
            ],
        };

        let mut stale = self.complete(process, key, first)?;
        (stale.f, stale.value) = read.clone();
        self.store.apply(&mut stale);
        self.outlast_rounding();
        self.complete(process, key, second)?;
        self.outlast_rounding();

        stale.start = self.begin(process, read.0, key, read.1)?.start;
        self.write_event(process, &stale)
    }

    /// Lets extra time pass. A call with a rounded duration may have lasted a tick longer, so the
    /// next call must begin later to follow it.
    fn outlast_rounding(&mut self) {
        if self.shape.notation == Notation::CallsWithDurations {
            self.events += 3 * EVENTS_PER_MILLISECOND;
        }
    }

    fn complete(
        &mut self,
        process: usize,
        key: u64,
        (f, value): (&'static str, Value),
    ) -> io::Result<Call> {
        let mut call = self.begin(process, f, key, value)?;
        self.store.apply(&mut call);
        self.write_event(process, &call)?;
        Ok(call)
    }

    fn begin(
        &mut self,
        process: usize,
        f: &'static str,
        key: u64,
        value: Value,
    ) -> io::Result<Call> {
        let call = Call {
            f,
            key,
            value,
            start: self.time(),
            outcome: None,
        };
        self.write_event(process, &call)?;
        Ok(call)
    }

    fn time(&self) -> u64 {
        match self.shape.notation {
            Notation::CallsInMilliseconds | Notation::CallsWithDurations => {
                self.events / EVENTS_PER_MILLISECOND
            }
            _ => 1_000 * self.events,
        }
    }

    fn write_event(&mut self, process: usize, call: &Call) -> io::Result<()> {
        let Call {
            f,
            key,
            value,
            start,
            outcome,
        } = call;
        let (index, time, kind) = (self.events, self.time(), outcome.unwrap_or("invoke"));
        self.events += 1;

        let is_transaction = self.shape.object == Object::Lists;
        match self.shape.notation {
            Notation::Jsonl => {
                let key = if is_transaction {
                    String::new()
                } else {
                    format!(r#""key":{key},"#)
                };
                writeln!(
                    self.out,
                    r#"{{"index":{index},"time":{time},"process":{process},"type":"{kind}","f":"{f}",{key}"value":{value}}}"#
                )
            }
            Notation::Edn => {
                let value = match self.shape.object {
                    Object::Registers => to_edn(&json!([key, value])),
                    _ => to_edn(value),
                };
                writeln!(
                    self.out,
                    "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :{f}, :value {value}}}"
                )
            }
            _ if outcome.is_none() => Ok(()),
            Notation::Calls | Notation::CallsInMilliseconds | Notation::CallsWithDurations => {
                let field = if *f == "read" { "result" } else { "value" };
                let times = match self.shape.notation {
                    Notation::CallsWithDurations => {
                        format!(r#""start_ms":{start},"duration_ms":{}"#, time - start)
                    }
                    _ => format!(r#""start":{start},"end":{time}"#),
                };
                writeln!(
                    self.out,
                    r#"{{"client":{process},"op":"{f}","key":{key},"{field}":{value},"status":"{kind}",{times}}}"#
                )
            }
        }
    }
}

fn to_edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::String(name) => format!(":{name}"),
        Value::Array(all) => format!("[{}]", Vec::from_iter(all.iter().map(to_edn)).join(" ")),
        other => other.to_string(),
    }
}
