//! Groups of keys, in which each transaction reads all keys and writes at most one (the write skew
//! of Berenson et al., "A Critique of ANSI SQL Isolation Levels", 1995).
//!
//! If two transactions each miss the other's write, no serial order explains them, but most schemes
//! that save on locks allow it. Every value is written once, and every writer has read the value
//! that it overwrites, so the order of a key's versions is known.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::transactions::{KeyGroups, micro, probe, txn};
use super::{LoadParams, Workload};

pub struct WriteSkew {
    params: LoadParams,
    worker_streams: Vec<ChaCha8Rng>,
    groups: KeyGroups,
    next_value: i64,
}

impl WriteSkew {
    pub fn new(params: LoadParams) -> Self {
        WriteSkew {
            worker_streams: params.worker_streams(),
            groups: KeyGroups::new(&params),
            next_value: 0,
            params,
        }
    }
}

impl Workload for WriteSkew {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        // A few groups are in use at a time. `slot` selects one of them, and `take` returns its
        // first key.
        let slot = self.groups.draw(stream);
        // A transaction uses every key of its group, so a group lasts for `operations_per_key`
        // transactions.
        let (first, _) = self.groups.take(slot, self.params.operations_per_key);
        let mut micros = self.groups.reads(first);
        if !self.params.txns.reads.draw(stream) {
            let key = first + stream.random_range(0..self.groups.size);
            self.next_value += 1;
            micros.push(micro("w", key, Value::Int(self.next_value)));
        }
        txn(micros)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.groups.final_reads()
    }

    fn probe(&self) -> Invocation {
        probe(&self.params)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::TxnParams;
    use crate::tests::test_params;

    fn workload(seed: u64) -> WriteSkew {
        WriteSkew::new(LoadParams {
            keys: 4,
            txns: TxnParams::new(2, 25),
            ..test_params(seed)
        })
    }

    fn drawn(seed: u64) -> Vec<Invocation> {
        let mut workload = workload(seed);
        (0..500).map(|at| workload.next(at % 4)).collect()
    }

    #[test]
    fn every_transaction_reads_a_pair_and_writes_at_most_one_of_it() {
        let mut written = BTreeSet::new();
        for invocation in drawn(3) {
            let Value::List(micros) = invocation.value else {
                panic!("a transaction is a list")
            };
            let parts: Vec<(Value, i64, Value)> = micros
                .iter()
                .map(|micro| match micro {
                    Value::List(parts) => match &parts[..] {
                        [f, Value::Int(key), value] => (f.clone(), *key, value.clone()),
                        _ => panic!("{micro} is no micro-operation"),
                    },
                    _ => panic!("{micro} is no micro-operation"),
                })
                .collect();
            assert_eq!(parts[0].1 + 1, parts[1].1);
            assert!(parts[..2].iter().all(|(f, ..)| *f == "r".into()));
            if let Some((f, key, value)) = parts.get(2) {
                assert_eq!(*f, "w".into());
                assert!([parts[0].1, parts[1].1].contains(key));
                assert!(written.insert(value.clone()));
            }
        }
        assert!(written.len() > 300);
    }

    #[test]
    fn every_pair_is_read_once_more() {
        let mut workload = workload(1);
        let used: BTreeSet<i64> = (0..500)
            .map(|at| {
                workload.next(at % 4);
                workload.groups.at(0).max(workload.groups.at(1))
            })
            .collect();
        let reads = workload.final_reads();
        assert!(reads.len() >= used.len() && used.len() > 3);
    }
}
