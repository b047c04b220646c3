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

/// The percentage of reads. It is as in Maelstrom, so that messages per operation can be compared.
const READS_IN_100: u32 = 50;

/// The largest number that is added to a counter at once.
const DELTA_MAX: i64 = 5;

/// The time that replicas may take to agree at the end, as in Maelstrom.
const SETTLE_TIME: Duration = Duration::from_secs(10);

pub struct CrdtWorkload {
    worker_streams: Vec<ChaCha8Rng>,
    object: CrdtKind,
    /// The smallest number that is added to a counter.
    delta_min: i64,
    next_element: i64,
    /// The elements that a set must contain in the end.
    added: BTreeSet<Value>,
    /// The sum of the acknowledged adds to a counter.
    sum: i64,
    /// The values of the adds that are open, or whose outcome is unknown.
    uncertain: Vec<i64>,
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
            uncertain: Vec::new(),
        }
    }

    fn lacks_element(&self, elements: &[Value]) -> bool {
        let elements: BTreeSet<&Value> = elements.iter().collect();
        self.added.iter().any(|it| !elements.contains(it))
    }
}

impl Workload for CrdtWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        if stream.random_range(0..100) < READS_IN_100 {
            // The single object has the key 0.
            return read(0);
        }
        let value = match self.object {
            CrdtKind::Set => {
                self.next_element += 1;
                self.next_element
            }
            CrdtKind::Counter => stream.random_range(self.delta_min..=DELTA_MAX),
        };
        self.uncertain.push(value);
        op("add", 0, Value::Int(value))
    }

    fn observe(&mut self, _: usize, invocation: &Invocation, completion: &Completion) {
        match (&invocation.value, completion) {
            (_, Completion::Info(_)) => {}
            (Value::Int(value), _) => {
                if let Some(place) = self.uncertain.iter().rposition(|it| it == value) {
                    self.uncertain.remove(place);
                }
                if let Completion::Ok(_) = completion {
                    self.added.insert(invocation.value.clone());
                    self.sum += value;
                }
            }
            // An element that a read has returned must stay, whatever the outcome of its add.
            (_, Completion::Ok(Value::List(all))) => {
                let seen = self
                    .uncertain
                    .extract_if(.., |it| all.contains(&Value::Int(*it)));
                self.added.extend(seen.map(Value::Int));
            }
            _ => {}
        }
    }

    /// Returns whether a replica's state certainly misses an update. The check for convergence asks
    /// this. For a counter, it is more lenient than `is_at_rest`, which decides when the final
    /// reads can stop.
    fn lacks_update(&self, state: &Value) -> bool {
        let Value::Int(sum) = state else {
            return self.object == CrdtKind::Set
                && self.lacks_element(state.as_list().unwrap_or_default());
        };
        // Each uncertain add may or may not have taken effect, which gives a range of sums.
        let below: i64 = self.uncertain.iter().filter(|it| **it < 0).sum();
        let above: i64 = self.uncertain.iter().filter(|it| **it > 0).sum();
        !(self.sum + below..=self.sum + above).contains(sum)
    }

    fn settle_time(&self) -> Duration {
        SETTLE_TIME
    }

    /// Returns whether a read shows exactly the acknowledged sum, or all required elements. After
    /// updates with an unknown outcome, a counter may never show this sum.
    fn is_at_rest(&self, completion: &Completion) -> bool {
        match (completion, self.object) {
            (Completion::Ok(Value::List(all)), CrdtKind::Set) => !self.lacks_element(all),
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
