//! One set or one counter, whose replicas may differ for a while: Maelstrom's `broadcast`, `g-set`,
//! `g-counter` and `pn-counter`.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::crdt::CrdtKind;
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::{LoadParams, Workload, op, read};

/// As in Maelstrom, so that messages per operation can be compared.
const READS_IN_100: u32 = 50;

/// The largest number that is added to a counter at once.
const DELTA_MAX: i64 = 5;

/// How long replicas may take to agree at the end, as in Maelstrom.
const SETTLE_TIME: Duration = Duration::from_secs(10);

pub struct CrdtWorkload {
    worker_streams: Vec<ChaCha8Rng>,
    object: CrdtKind,
    /// The smallest number that is added to a counter.
    delta_min: i64,
    next_element: i64,
    /// What the end must show.
    added: BTreeSet<Value>,
    sum: i64,
}

impl CrdtWorkload {
    pub fn new(params: &LoadParams, object: CrdtKind, delta_min: i64) -> Self {
        CrdtWorkload {
            worker_streams: params.worker_streams(),
            object,
            delta_min,
            next_element: 0,
            added: BTreeSet::new(),
            sum: 0,
        }
    }
}

impl Workload for CrdtWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        if stream.random_range(0..100) < READS_IN_100 {
            return read(0);
        }
        let value = match self.object {
            CrdtKind::Set => {
                self.next_element += 1;
                self.next_element
            }
            CrdtKind::Counter => stream.random_range(self.delta_min..=DELTA_MAX),
        };
        op("add", 0, Value::Int(value))
    }

    fn observe(&mut self, _: usize, invocation: &Invocation, completion: &Completion) {
        if let ("add", Completion::Ok(_)) = (&*invocation.f, completion) {
            self.added.insert(invocation.value.clone());
            if let Value::Int(delta) = invocation.value {
                self.sum += delta;
            }
        }
    }

    fn settle_time(&self) -> Duration {
        SETTLE_TIME
    }

    /// With updates of unknown outcome, a counter may never show this sum.
    fn is_at_rest(&self, completion: &Completion) -> bool {
        match (completion, self.object) {
            (Completion::Ok(Value::List(all)), CrdtKind::Set) => {
                let all: BTreeSet<&Value> = all.iter().collect();
                self.added.iter().all(|element| all.contains(element))
            }
            (Completion::Ok(value), CrdtKind::Counter) => *value == Value::Int(self.sum),
            _ => false,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![read(0)]
    }

    fn probe(&self) -> Invocation {
        read(0)
    }
}
