//! Workloads of reads, and of changes that do not depend on a key's current value.
//!
//! | workload | change | shows |
//! |---|---|---|
//! | `counter` | adds 1 | a count that is too low: an increment was lost; too high: one was applied twice |
//! | `set` | adds an element, as in Jepsen's `set` | an acknowledged element is missing: it is lost, or the read is stale |
//! | `local-reads` | writes a value | the state of single nodes; see [`tribunal_checker::local_reads`] |
//!
//! No element is added twice and no value is written twice, so that a read identifies the changes
//! that it saw.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::local_reads::{GET, SET};
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::keys::KeyPool;
use super::{Contest, INCREMENT, LoadParams, Workload, op, read};

pub struct ReadsAndUpdates {
    worker_streams: Vec<ChaCha8Rng>,
    keys: KeyPool,
    next_value: i64,
    /// The percentage of reads.
    reads_in_100: u32,
    /// The names of the operations that read a key and that change it.
    operations: [&'static str; 2],
}

impl ReadsAndUpdates {
    pub fn of_counters(params: LoadParams) -> Self {
        ReadsAndUpdates::new(params, 50, ["read", INCREMENT])
    }

    /// Creates the workload `set`. It has few reads, because each returns the whole set.
    pub fn of_sets(params: LoadParams) -> Self {
        ReadsAndUpdates::new(params, 25, ["read", "add"])
    }

    /// Creates the workload `local-reads`. Most operations are reads, each at the worker's own
    /// node, because the test is about stale nodes.
    pub fn with_local_reads(params: LoadParams) -> Self {
        ReadsAndUpdates::new(params, 70, [GET, SET])
    }

    fn new(params: LoadParams, reads_in_100: u32, operations: [&'static str; 2]) -> Self {
        ReadsAndUpdates {
            worker_streams: params.worker_streams(),
            keys: KeyPool::new(&params),
            next_value: 0,
            reads_in_100,
            operations,
        }
    }

    fn update(&mut self, key: i64) -> Invocation {
        self.next_value += 1;
        let value = match self.operations[1] {
            INCREMENT => Value::Null,
            _ => Value::Int(self.next_value),
        };
        op(self.operations[1], key, value)
    }
}

impl Workload for ReadsAndUpdates {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        let [read, _] = self.operations;
        if stream.random_range(0..100) < self.reads_in_100 {
            return op(read, self.keys.draw_to_read(stream), Value::Null);
        }
        let key = self.keys.draw(stream);
        self.update(key)
    }

    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        let key = self.keys.allocate();
        let read = op(self.operations[0], key, Value::Null);
        Some([self.update(key), read])
    }

    /// Returns racing changes to a new key, and the read that shows their result.
    fn contest(&mut self, changes: usize) -> Option<Contest> {
        let key = self.keys.allocate();
        Some(Contest {
            changes: (0..changes).map(|_| self.update(key)).collect(),
            read: op(self.operations[0], key, Value::Null),
        })
    }

    fn sample_keys(&mut self, nodes: usize) -> Vec<i64> {
        self.keys.sample(nodes)
    }

    fn write_to(&mut self, key: i64) -> Invocation {
        self.update(key)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let keys = self.keys.used();
        keys.map(|key| op(self.operations[0], key, Value::Null))
            .collect()
    }

    /// Uses an ordinary read. Any running node would answer a local read, even if the system as a
    /// whole cannot serve.
    fn probe(&self) -> Invocation {
        read(self.keys.probe_key())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;
    use crate::tests::test_params;

    #[test]
    fn every_element_is_added_once_and_every_set_read_in_the_end() {
        let mut set = ReadsAndUpdates::of_sets(test_params(3));
        let asked: Vec<Invocation> = (0..1_000).map(|at| set.next(at % 4)).collect();
        let adds = asked.iter().filter(|asked| asked.f == "add");
        let elements: BTreeSet<&Value> = adds.clone().map(|add| &add.value).collect();
        assert_eq!(elements.len(), adds.count());
        let used: BTreeSet<Value> = asked.iter().map(|asked| asked.key.clone()).collect();
        let read: BTreeSet<Value> = set.final_reads().into_iter().map(|read| read.key).collect();
        assert_eq!(used, read);
        assert!(used.len() > 10 && !used.contains(&set.probe().key));
    }

    fn drawn(seed: u64, count: usize) -> Vec<Invocation> {
        let mut workload = ReadsAndUpdates::with_local_reads(test_params(seed));
        (0..count).map(|at| workload.next(at % 4)).collect()
    }

    #[test]
    fn no_value_is_written_twice_and_keys_are_replaced() {
        let mut values = BTreeSet::new();
        let mut asked: BTreeMap<Value, u64> = BTreeMap::new();
        for invocation in drawn(3, 2_000) {
            *asked.entry(invocation.key).or_default() += 1;
            if invocation.f == SET {
                assert!(values.insert(invocation.value));
            }
        }
        assert!(values.len() > 400 && asked.len() > 10);
    }

    #[test]
    fn every_key_that_was_asked_for_is_read_once_more() {
        let mut workload = ReadsAndUpdates::with_local_reads(LoadParams {
            workers: 1,
            keys: 2,
            operations_per_key: 5,
            ..test_params(1)
        });
        let asked: BTreeSet<Value> = (0..100).map(|_| workload.next(0).key).collect();
        let read = workload.final_reads().into_iter().map(|read| read.key);
        assert!(read.collect::<BTreeSet<Value>>().is_superset(&asked));
    }
}
