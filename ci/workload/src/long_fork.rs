//! Generates the workloads `long-fork` and `predicates`. Both have groups of keys that are written
//! one after the other, each once, while others read whole groups.
//!
//! In Jepsen's `long-fork`, writers do not read. The anomaly is two readers that see two writes in
//! opposite orders, which no snapshot explains. It can come from replicas that receive the writes
//! in different orders.
//!
//! In `predicates`, a writer first searches for the existing keys (G2 of Adya, 1999). The anomaly
//! is two writers that each miss the other's key, which no serial order explains. Row locks allow
//! it, because there was no row to lock.

use rand_chacha::ChaCha8Rng;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::transactions::{KeyGroups, micro, probe, txn};
use super::{LoadParams, SCAN, Workload};

/// The generator of the workloads `long-fork` and `predicates`.
pub struct LongFork {
    params: LoadParams,
    /// True for `predicates`, in which readers and writers search for keys by their values.
    searches: bool,
    worker_streams: Vec<ChaCha8Rng>,
    groups: KeyGroups,
}

impl LongFork {
    pub fn new(params: LoadParams) -> Self {
        LongFork {
            searches: false,
            worker_streams: params.worker_streams(),
            groups: KeyGroups::new(&params),
            params,
        }
    }

    pub fn predicates(params: LoadParams) -> Self {
        LongFork {
            searches: true,
            ..LongFork::new(params)
        }
    }

    /// Turns a transaction into a `scan`, which reads by value, if the workload searches.
    fn maybe_scan(&self, mut invocation: Invocation) -> Invocation {
        if self.searches {
            invocation.f = SCAN.to_owned();
        }
        invocation
    }
}

impl Workload for LongFork {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        // A few groups are in use at a time. `slot` selects one of them.
        let slot = self.groups.draw(stream);
        if self.params.txns.reads.draw(stream) {
            return self.maybe_scan(txn(self.groups.reads(self.groups.at(slot))));
        }
        // `first` is the group's first key, and `written` the number of its keys that have been
        // written.
        let (first, written) = self.groups.take(slot, self.groups.size as u64);
        let key = first + written as i64;
        let mut micros = Vec::new();
        if self.searches {
            micros = self.groups.reads(first);
        }
        // A key holds its own number, so that a search by value can find it.
        micros.push(micro("w", key, Value::Int(key)));
        self.maybe_scan(txn(micros))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let reads = self.groups.final_reads().into_iter();
        reads.map(|read| self.maybe_scan(read)).collect()
    }

    fn probe(&self) -> Invocation {
        self.maybe_scan(probe(&self.params))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::TxnParams;
    use crate::tests::test_params;

    #[test]
    fn a_writer_searches_before_it_adds() {
        let mut workload = LongFork::predicates(LoadParams {
            txns: TxnParams::new(2, 0),
            ..test_params(3)
        });
        let asked = workload.next(0);
        assert_eq!(asked.f, SCAN);
        assert_eq!(
            asked.value.to_string(),
            r#"[["r",3,null],["r",4,null],["w",3,3]]"#
        );
        assert!(workload.final_reads().iter().all(|read| read.f == SCAN));
    }

    #[test]
    fn every_key_is_written_once_and_groups_are_read_whole() {
        let mut workload = LongFork::new(LoadParams {
            keys: 6,
            txns: TxnParams::new(3, 50),
            ..test_params(3)
        });
        let (mut written, mut reads) = (BTreeSet::new(), 0);
        for at in 0..500 {
            let Value::List(micros) = workload.next(at % 4).value else {
                panic!("a transaction is a list")
            };
            match &micros[..] {
                [write] => assert!(written.insert(write.clone())),
                read => {
                    reads += 1;
                    assert_eq!(read.len(), 3);
                }
            }
        }
        assert!(written.len() > 200 && reads > 200);
        assert!(3 * workload.final_reads().len() >= written.len());
    }
}
