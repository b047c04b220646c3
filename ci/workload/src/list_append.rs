//! Transactions that read several keys and change them: Elle's list-append and rw-register.
//!
//! No key gets the same value twice, so a read identifies the write that it saw. The read of a list
//! shows every version of the key, in order.
//!
//! A transaction is a list of *micro-operations*, such as `["r", 7, null]` and `["append", 7, 1]`.
//! Each takes its key from a `KeyPool`. That has a few slots with the keys in use, and replaces
//! each key after some operations. A replaced key is *idle*: nobody writes it any more.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::keys::KeyPool;
use super::transactions::{Distribution, first_key, micro, probe, read, txn};
use super::{Contest, LoadParams, Workload};

/// The number of new keys in a *bulk write*: a transaction that is far larger than the others. Only
/// runs with large values have bulk writes.
const BULK_KEYS: usize = 32;

/// The number of the transaction that is the first bulk write. Each later one has [`BULK_FACTOR`]
/// times that number: 10, 40, 160 and so on. So even a short run has some. But a long run does not
/// have many, which matters because all their keys must be read at its end.
const FIRST_BULK: u64 = 10;
const BULK_FACTOR: u64 = 4;

/// The generator of the workloads `list-append` and `rw-register`.
pub struct ListAppend {
    params: LoadParams,
    /// The name of the micro-operation that writes a key: `append` or `w`.
    write_name: &'static str,
    /// Chooses a slot of `keys`, uniformly or with a preference for a few.
    slot_distribution: Distribution,
    worker_streams: Vec<ChaCha8Rng>,
    keys: KeyPool,
    next_value: i64,
    /// The number of transactions so far.
    drawn: u64,
    /// The number of the transaction that will be the next bulk write.
    next_bulk: u64,
}

impl ListAppend {
    pub fn new(write_name: &'static str, params: LoadParams) -> Self {
        ListAppend {
            write_name,
            slot_distribution: Distribution::over(params.keys, params.txns.zipf),
            worker_streams: params.worker_streams(),
            // The keys before `first_key` are reserved for the probe.
            keys: KeyPool::after(first_key(&params) - 1, &params),
            next_value: 0,
            drawn: 0,
            next_bulk: FIRST_BULK,
            params,
        }
    }

    fn draw_micro(&mut self, worker: usize) -> Value {
        let stream = &mut self.worker_streams[worker];
        let is_read = self.params.txns.reads.draw(stream);
        // Now and then, read an idle key. It shows a lost write, which the next write to a busy key
        // might hide.
        if let Some(idle) = self.keys.draw_idle(stream).filter(|_| is_read) {
            return read(idle);
        }
        let slot = self.slot_distribution.draw(stream);
        let key = self.keys.take(slot);
        if is_read {
            return read(key);
        }
        self.write(key)
    }

    fn write_in_bulk(&mut self) -> Invocation {
        let keys: Vec<i64> = (0..BULK_KEYS).map(|_| self.keys.allocate()).collect();
        txn(keys.into_iter().map(|key| self.write(key)).collect())
    }

    fn write(&mut self, key: i64) -> Value {
        self.next_value += 1;
        micro(self.write_name, key, Value::Int(self.next_value))
    }
}

impl Workload for ListAppend {
    fn next(&mut self, worker: usize) -> Invocation {
        self.drawn += 1;
        if self.params.txns.has_bulk_writes && self.drawn == self.next_bulk {
            self.next_bulk *= BULK_FACTOR;
            return self.write_in_bulk();
        }

        let length_max = self.params.txns.keys.max(1);
        let length = self.worker_streams[worker].random_range(1..=length_max);
        txn((0..length).map(|_| self.draw_micro(worker)).collect())
    }

    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        let key = self.keys.allocate();
        Some([self.write_to(key), txn(vec![read(key)])])
    }

    /// Returns racing changes to a new key, and the read that follows. Each transaction reads the
    /// key first, so that two transactions that miss each other form a cycle.
    fn contest(&mut self, changes: usize) -> Option<Contest> {
        let key = self.keys.allocate();
        // A transaction can read first only if it may have more than one micro-operation.
        let length_max = self.params.txns.keys;
        let changes = (0..changes).map(|_| match length_max {
            ..=1 => self.write_to(key),
            _ => txn(vec![read(key), self.write(key)]),
        });
        Some(Contest {
            changes: changes.collect(),
            read: txn(vec![read(key)]),
        })
    }

    fn sample_keys(&mut self, nodes: usize) -> Vec<i64> {
        self.keys.sample(nodes)
    }

    fn write_to(&mut self, key: i64) -> Invocation {
        txn(vec![self.write(key)])
    }

    /// Returns a write that only adds data, under a key that the workload never uses.
    fn ballast(&self, key: i64, value: Value) -> Option<Invocation> {
        Some(txn(vec![micro(self.write_name, key, value)]))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.keys.used().map(|key| txn(vec![read(key)])).collect()
    }

    fn probe(&self) -> Invocation {
        probe(&self.params)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::tests::test_params;

    fn workload(seed: u64) -> ListAppend {
        ListAppend::new("append", test_params(seed))
    }

    /// Generates `count` transactions, and returns the parts of each of their micro-operations.
    fn drawn(workload: &mut ListAppend, count: usize) -> Vec<Vec<Value>> {
        let mut all = Vec::new();
        for at in 0..count {
            let Value::List(micros) = workload.next(at % 4).value else {
                panic!("a transaction is a list")
            };
            all.extend(micros.into_iter().map(|micro| match micro {
                Value::List(parts) => parts,
                other => panic!("{other} is no micro-operation"),
            }));
        }
        all
    }

    #[test]
    fn no_value_is_appended_twice_and_keys_are_replaced() {
        let mut appended = BTreeSet::new();
        let mut asked: BTreeMap<Value, u64> = BTreeMap::new();
        for parts in drawn(&mut workload(3), 1_000) {
            if parts[0] == "append".into() {
                *asked.entry(parts[1].clone()).or_default() += 1;
                assert!(appended.insert((parts[1].clone(), parts[2].clone())));
            }
        }
        assert!(appended.len() > 500 && asked.len() > 20);
        assert!(asked.values().all(|count| *count <= 50));
    }

    #[test]
    fn every_key_is_read_once_more_and_none_is_probed() {
        let mut workload = workload(1);
        let used: BTreeSet<Value> = drawn(&mut workload, 200)
            .into_iter()
            .map(|parts| parts[1].clone())
            .collect();
        let key_of = |micro: &Value| match micro {
            Value::List(parts) => parts[1].clone(),
            other => other.clone(),
        };
        let keys_of = |invocation: &Invocation| match &invocation.value {
            Value::List(micros) => micros.iter().map(key_of).collect::<BTreeSet<_>>(),
            _ => BTreeSet::new(),
        };
        let read: BTreeSet<Value> = workload.final_reads().iter().flat_map(keys_of).collect();
        assert!(read.is_superset(&used));
        let probed = keys_of(&workload.probe());
        assert_eq!(probed.len(), 3);
        assert!(read.is_disjoint(&probed));
    }

    #[test]
    fn bulk_writes_come_early_and_ever_more_rarely() {
        let mut params = test_params(1);
        params.txns.has_bulk_writes = true;
        let mut workload = ListAppend::new("append", params);

        let is_bulk = |_: &u64| workload.next(0).value.as_list().unwrap().len() == BULK_KEYS;
        assert_eq!(
            Vec::from_iter((1..=1000).filter(is_bulk)),
            [10, 40, 160, 640]
        );
    }
}
