//! Generates histories of transactions at a chosen isolation level.
//!
//! A transaction is an operation `txn` whose value lists its micro-operations, as in Jepsen and
//! Elle: `["append", key, value]`, `["w", key, value]` and `["r", key, null]`. In a completion, a
//! read has the value that it returned. Every value is written only once.

use std::collections::BTreeMap;

use super::{EventLog, is_lost};
use crate::{Header, History, Kind, Value};

/// The parameters of a generated history.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The type of the keys.
    pub object: Object,
    /// The isolation between transactions.
    pub isolation: Isolation,
    /// The number of concurrent clients.
    pub processes: u32,
    /// The number of keys in use at the same time.
    pub keys: u32,
    /// The number of writes after which a new key replaces a key.
    pub writes_per_key: u32,
    /// The maximum number of micro-operations in a transaction.
    pub length_max: u32,
    /// One in this many transactions ends with `info`; with 0, none does.
    pub info_one_in: u32,
}

/// The type of the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// Lists, with appends.
    Lists,
    /// Registers, with writes.
    Registers,
}

/// The isolation between transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Each transaction takes effect at one moment between its start and end.
    StrictSerializable,
    /// Each transaction reads a snapshot and commits later, unless another one has written the same
    /// keys in between.
    Snapshot,
    /// Like `Snapshot`, but each transaction always commits, so updates are lost.
    SnapshotUnchecked,
    /// Each micro-operation takes effect on its own, even in transactions that fail.
    None,
}

impl Shape {
    /// Three clients and two keys, with up to three micro-operations per transaction.
    pub fn small(object: Object, isolation: Isolation) -> Self {
        Shape {
            object,
            isolation,
            processes: 3,
            keys: 2,
            writes_per_key: u32::MAX,
            length_max: 3,
            info_one_in: 8,
        }
    }
}

/// Generates a history from a script, which is any list of numbers, such as a random one from a
/// property test. Each number selects a client and its next move.
pub fn history(shape: &Shape, script: &[u32]) -> History {
    let clients = shape.processes.max(1);
    let keys = 0..i64::from(shape.keys.max(1));
    let mut cluster = TxnSim {
        shape,
        store: VersionStore::default(),
        clients: vec![None; clients as usize],
        late: Vec::new(),
        keys: keys.map(|key| (key, 0)).collect(),
        value_last: 0,
        log: EventLog::new(clients),
    };
    for &number in script {
        cluster.step((number % clients) as usize, number / clients);
    }
    let workload = match shape.object {
        Object::Lists => "list-append",
        Object::Registers => "rw-register",
    };
    History::new(Header::new(workload), cluster.log.events)
}

/// Simulates clients on a store at one isolation level, one move at a time.
struct TxnSim<'a> {
    shape: &'a Shape,
    store: VersionStore,
    /// The open transaction of each client.
    clients: Vec<Option<GeneratedTxn>>,
    /// Transactions that ended with `info` and may still continue.
    late: Vec<GeneratedTxn>,
    /// The keys in use, and the number of writes to each.
    keys: Vec<(i64, u32)>,
    value_last: i64,
    log: EventLog,
}

#[derive(Clone, Default)]
struct GeneratedTxn {
    micros: Vec<GeneratedMicro>,
    done: usize,
    began: u64,
    /// `Ok` or `Fail`, once the store has finished with the transaction.
    outcome: Option<Kind>,
}

#[derive(Clone)]
struct GeneratedMicro {
    key: i64,
    /// The value to write; `None` for a read.
    write: Option<i64>,
    seen: Value,
}

/// The writes to each key, with their times.
#[derive(Default)]
struct VersionStore {
    keys: BTreeMap<i64, Vec<(u64, i64)>>,
    now: u64,
}

impl VersionStore {
    fn read(&self, object: Object, key: i64, own: &[i64]) -> Value {
        let written = self.keys.get(&key).into_iter().flatten();
        let mut values = written.map(|(_, it)| *it).chain(own.iter().copied());
        match object {
            Object::Lists => Value::List(values.map(Value::Int).collect()),
            Object::Registers => values.next_back().into(),
        }
    }

    fn write(&mut self, key: i64, value: i64) {
        self.keys.entry(key).or_default().push((self.now, value));
    }

    fn is_changed(&self, key: i64, since: u64) -> bool {
        let last = self.keys.get(&key).and_then(|written| written.last());
        last.is_some_and(|(at, _)| *at > since)
    }
}

impl TxnSim<'_> {
    fn step(&mut self, at: usize, choice: u32) {
        let Some(mut call) = self.clients[at].take() else {
            return self.begin(at, choice);
        };
        // End with `info`, or report the outcome, or go on. In about one move in 11, an unfinished
        // transaction aborts.
        if is_lost(self.shape.info_one_in, choice) {
            self.record(at, Kind::Info, &call);
            self.late.push(call);
        } else if call.outcome.is_some() || choice % 11 == 1 {
            self.record(at, call.outcome.unwrap_or(Kind::Fail), &call);
        } else {
            self.advance(&mut call);
            self.clients[at] = Some(call);
        }
    }

    /// Begins a transaction, or continues one with an unknown outcome.
    fn begin(&mut self, at: usize, choice: u32) {
        // In about one move in 7, continue a transaction that ended with `info`. If the store has
        // finished with it, it is dropped, because no client waits for its outcome.
        if choice % 7 == 1 && !self.late.is_empty() {
            let place = choice as usize % self.late.len();
            let mut call = self.late.swap_remove(place);
            if call.outcome.is_none() {
                self.advance(&mut call);
                self.late.push(call);
            }
            return;
        }
        let call = self.draw_txn(choice);
        self.record(at, Kind::Invoke, &call);
        self.clients[at] = Some(call);
    }

    fn draw_txn(&mut self, choice: u32) -> GeneratedTxn {
        let length = 1 + choice % self.shape.length_max.max(1);
        // The choice seeds a linear congruential generator, which draws each micro-operation.
        let mut rest = u64::from(choice / self.shape.length_max.max(1));
        let micros = (0..length).map(|_| {
            rest = rest.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let drawn = (rest >> 33) as usize;
            let slot = drawn / 2 % self.keys.len();
            let key = self.keys[slot].0;
            let write = drawn.is_multiple_of(2).then(|| self.next_write(slot));
            let seen = Value::Null;
            GeneratedMicro { key, write, seen }
        });
        GeneratedTxn {
            micros: micros.collect(),
            ..GeneratedTxn::default()
        }
    }

    /// Returns a new value for a write, and replaces the key after its last write.
    fn next_write(&mut self, slot: usize) -> i64 {
        self.keys[slot].1 += 1;
        if self.keys[slot].1 >= self.shape.writes_per_key {
            self.keys[slot] = (self.keys[slot].0 + self.keys.len() as i64, 0);
        }
        self.value_last += 1;
        self.value_last
    }

    /// Runs the next step of a transaction at the store.
    fn advance(&mut self, call: &mut GeneratedTxn) {
        let began = call.began;
        let is_stale =
            |it: &GeneratedMicro| it.write.is_some() && self.store.is_changed(it.key, began);
        match self.shape.isolation {
            Isolation::StrictSerializable => {
                self.read_snapshot(call);
                self.commit(call);
            }
            Isolation::None => self.perform_next(call),
            _ if call.done == 0 => self.read_snapshot(call),
            Isolation::Snapshot if call.micros.iter().any(is_stale) => {
                call.outcome = Some(Kind::Fail)
            }
            Isolation::Snapshot | Isolation::SnapshotUnchecked => self.commit(call),
        }
    }

    /// Reads a snapshot, plus the transaction's own writes.
    fn read_snapshot(&self, call: &mut GeneratedTxn) {
        call.began = self.store.now;
        for at in 0..call.micros.len() {
            let GeneratedMicro { key, write, .. } = call.micros[at];
            let before = call.micros[..at].iter().filter(|micro| micro.key == key);
            let own: Vec<i64> = before.filter_map(|micro| micro.write).collect();
            if write.is_none() {
                call.micros[at].seen = self.store.read(self.shape.object, key, &own);
            }
        }
        call.done = call.micros.len();
    }

    fn commit(&mut self, call: &mut GeneratedTxn) {
        self.store.now += 1;
        for micro in &call.micros {
            if let Some(value) = micro.write {
                self.store.write(micro.key, value);
            }
        }
        call.outcome = Some(Kind::Ok);
    }

    fn perform_next(&mut self, call: &mut GeneratedTxn) {
        let micro = &mut call.micros[call.done];
        self.store.now += 1;
        match micro.write {
            Some(value) => self.store.write(micro.key, value),
            None => micro.seen = self.store.read(self.shape.object, micro.key, &[]),
        }
        call.done += 1;
        call.outcome = (call.done == call.micros.len()).then_some(Kind::Ok);
    }

    fn record(&mut self, at: usize, kind: Kind, call: &GeneratedTxn) {
        let word = match self.shape.object {
            Object::Lists => "append",
            Object::Registers => "w",
        };
        let to_value = |micro: &GeneratedMicro| {
            let (f, value) = match (micro.write, kind) {
                (Some(value), _) => (word, value.into()),
                (None, Kind::Ok) => ("r", micro.seen.clone()),
                (None, _) => ("r", Value::Null),
            };
            Value::List(vec![f.into(), micro.key.into(), value])
        };
        let micros = Value::List(call.micros.iter().map(to_value).collect());
        self.log.record(at, kind, "txn", None, micros);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(length: u32) -> Vec<u32> {
        (0..length)
            .map(|at| at.wrapping_mul(2_654_435_761) >> 3)
            .collect()
    }

    #[test]
    fn every_isolation_makes_transactions_that_pair() {
        for object in [Object::Lists, Object::Registers] {
            for isolation in [
                Isolation::StrictSerializable,
                Isolation::Snapshot,
                Isolation::SnapshotUnchecked,
                Isolation::None,
            ] {
                let made = history(&Shape::small(object, isolation), &script(4000));
                let operations = made.operations().expect("operations");
                assert!(operations.len() > 500, "{object:?} {isolation:?}");
                let kinds = [Kind::Ok, Kind::Fail, Kind::Info];
                for kind in kinds {
                    assert!(made.events.iter().any(|event| event.kind == kind));
                }
            }
        }
    }

    #[test]
    fn a_key_that_is_written_often_gives_way_to_another() {
        let shape = Shape {
            writes_per_key: 4,
            ..Shape::small(Object::Lists, Isolation::StrictSerializable)
        };
        let made = history(&shape, &script(2000));
        let longest = made.events.iter().flat_map(|event| match &event.value {
            Value::List(micros) => micros.clone(),
            _ => Vec::new(),
        });
        let read = longest.filter_map(|micro| match micro {
            Value::List(micro) => match micro.last() {
                Some(Value::List(values)) => Some(values.len()),
                _ => None,
            },
            _ => None,
        });
        assert_eq!(read.max(), Some(4));
    }
}
