//! Generates histories of transactions at a chosen isolation level.
//!
//! A transaction is an operation `txn` whose value lists its micro-operations, as in Jepsen and
//! Elle: `["append", key, value]`, `["w", key, value]` and `["r", key, null]`. In a completion, a
//! read has the value that it returned. Every value is written only once.
//!
//! The generator simulates clients on a store. Each number of a script gives one client a *move*:
//!
//! - An idle client invokes a random transaction.
//! - A client with an open transaction lets the store run its next step, as `advance` describes.
//! - Once the store has finished, the client records `ok` or `fail`.
//!
//! Now and then, a transaction aborts, or ends with `info`. After `info`, the store may still go on
//! with it in later moves.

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
        abandoned: Vec::new(),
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
    abandoned: Vec<GeneratedTxn>,
    /// The keys in use, and the number of writes to each.
    keys: Vec<(i64, u32)>,
    /// The last value that was given to a write.
    value_last: i64,
    log: EventLog,
}

#[derive(Clone, Default)]
struct GeneratedTxn {
    micros: Vec<GeneratedMicro>,
    /// The number of micro-operations that the store has performed.
    done: usize,
    /// The store's time when the transaction read its snapshot.
    snapshot_time: u64,
    /// `Ok` or `Fail`, once the store has finished with the transaction.
    outcome: Option<Kind>,
}

#[derive(Clone)]
struct GeneratedMicro {
    key: i64,
    /// The value to write; `None` for a read.
    write: Option<i64>,
    /// The result of a read, once it is performed.
    seen: Value,
}

/// The writes to each key, with their times.
#[derive(Default)]
struct VersionStore {
    keys: BTreeMap<i64, Vec<(u64, i64)>>,
    now: u64,
}

impl VersionStore {
    /// Returns the present value of a key, followed by the reader's `own` uncommitted writes.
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
        last.is_some_and(|(time, _)| *time > since)
    }
}

impl TxnSim<'_> {
    fn step(&mut self, client: usize, choice: u32) {
        let Some(mut txn) = self.clients[client].take() else {
            return self.begin(client, choice);
        };
        // End with `info`, or report the outcome, or go on. In about one move in 11, an unfinished
        // transaction aborts.
        if is_lost(self.shape.info_one_in, choice) {
            self.record(client, Kind::Info, &txn);
            self.abandoned.push(txn);
        } else if txn.outcome.is_some() || choice % 11 == 1 {
            self.record(client, txn.outcome.unwrap_or(Kind::Fail), &txn);
        } else {
            self.advance(&mut txn);
            self.clients[client] = Some(txn);
        }
    }

    /// Begins a transaction, or continues one with an unknown outcome.
    fn begin(&mut self, client: usize, choice: u32) {
        // In about one move in 7, continue a transaction that ended with `info`. If the store has
        // finished with it, it is dropped, because no client waits for its outcome.
        if choice % 7 == 1 && !self.abandoned.is_empty() {
            let place = choice as usize % self.abandoned.len();
            let mut txn = self.abandoned.swap_remove(place);
            if txn.outcome.is_none() {
                self.advance(&mut txn);
                self.abandoned.push(txn);
            }
            return;
        }
        let txn = self.draw_txn(choice);
        self.record(client, Kind::Invoke, &txn);
        self.clients[client] = Some(txn);
    }

    fn draw_txn(&mut self, choice: u32) -> GeneratedTxn {
        let length = 1 + choice % self.shape.length_max.max(1);
        // The choice seeds a linear congruential generator, which draws each micro-operation.
        let mut rng_state = u64::from(choice / self.shape.length_max.max(1));
        let micros = (0..length).map(|_| {
            rng_state = rng_state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            let drawn = (rng_state >> 33) as usize;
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

    /// Runs the next step of a transaction at the store. A serializable transaction takes one step.
    /// One with a snapshot takes two: it reads, and later commits. Without isolation, each
    /// micro-operation is a step.
    fn advance(&mut self, txn: &mut GeneratedTxn) {
        let snapshot_time = txn.snapshot_time;
        let has_conflict = |it: &GeneratedMicro| {
            it.write.is_some() && self.store.is_changed(it.key, snapshot_time)
        };
        match self.shape.isolation {
            Isolation::StrictSerializable => {
                self.read_snapshot(txn);
                self.commit(txn);
            }
            Isolation::None => self.perform_next(txn),
            _ if txn.done == 0 => self.read_snapshot(txn),
            Isolation::Snapshot if txn.micros.iter().any(has_conflict) => {
                txn.outcome = Some(Kind::Fail)
            }
            Isolation::Snapshot | Isolation::SnapshotUnchecked => self.commit(txn),
        }
    }

    /// Reads a snapshot, plus the transaction's own writes.
    fn read_snapshot(&self, txn: &mut GeneratedTxn) {
        txn.snapshot_time = self.store.now;
        for index in 0..txn.micros.len() {
            let GeneratedMicro { key, write, .. } = txn.micros[index];
            let before = txn.micros[..index].iter().filter(|micro| micro.key == key);
            let own: Vec<i64> = before.filter_map(|micro| micro.write).collect();
            if write.is_none() {
                txn.micros[index].seen = self.store.read(self.shape.object, key, &own);
            }
        }
        txn.done = txn.micros.len();
    }

    fn commit(&mut self, txn: &mut GeneratedTxn) {
        self.store.now += 1;
        for micro in &txn.micros {
            if let Some(value) = micro.write {
                self.store.write(micro.key, value);
            }
        }
        txn.outcome = Some(Kind::Ok);
    }

    fn perform_next(&mut self, txn: &mut GeneratedTxn) {
        let micro = &mut txn.micros[txn.done];
        self.store.now += 1;
        match micro.write {
            Some(value) => self.store.write(micro.key, value),
            None => micro.seen = self.store.read(self.shape.object, micro.key, &[]),
        }
        txn.done += 1;
        txn.outcome = (txn.done == txn.micros.len()).then_some(Kind::Ok);
    }

    fn record(&mut self, client: usize, kind: Kind, txn: &GeneratedTxn) {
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
        let micros = Value::List(txn.micros.iter().map(to_value).collect());
        self.log.record(client, kind, "txn", None, micros);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(length: u32) -> Vec<u32> {
        (0..length)
            .map(|index| index.wrapping_mul(2_654_435_761) >> 3)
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
