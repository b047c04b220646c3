//! Elements that are put into queues and taken out again, in any order (Jepsen's `total-queue`).
//!
//! No element is put in twice. In the end, every queue is emptied through every node, so a missing
//! element is lost.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::total_queue::{DEQUEUE, ENQUEUE};
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::{LoadParams, Workload, op};

/// The percentage of dequeues: less than half, so that queues are rarely empty.
const OUT_IN_100: u32 = 45;

pub struct TotalQueue {
    worker_streams: Vec<ChaCha8Rng>,
    queues: i64,
    /// The queue just before the first queue. Only probes use it.
    unused: i64,
    next_element: i64,
}

impl TotalQueue {
    pub fn new(params: &LoadParams) -> Self {
        TotalQueue {
            worker_streams: params.worker_streams(),
            queues: params.keys.max(1) as i64,
            unused: params.keys_from,
            next_element: 0,
        }
    }
}

impl Workload for TotalQueue {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        let queue = self.unused + 1 + stream.random_range(0..self.queues);
        if stream.random_range(0..100) < OUT_IN_100 {
            return dequeue(queue);
        }
        self.write_to(queue)
    }

    fn sample_keys(&mut self, _: usize) -> Vec<i64> {
        (self.unused + 1..=self.unused + self.queues).collect()
    }

    fn write_to(&mut self, key: i64) -> Invocation {
        self.next_element += 1;
        op(ENQUEUE, key, Value::Int(self.next_element))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let queues = 1..=self.queues;
        queues.map(|queue| dequeue(self.unused + queue)).collect()
    }

    fn drains(&self) -> bool {
        true
    }

    /// Returns whether a final dequeue has found its queue empty, so that draining can stop.
    fn is_at_rest(&self, completion: &Completion) -> bool {
        *completion == Completion::Ok(Value::Null)
    }

    fn probe(&self) -> Invocation {
        dequeue(self.unused)
    }
}

fn dequeue(queue: i64) -> Invocation {
    op(DEQUEUE, queue, Value::Null)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::tests::test_params;

    #[test]
    fn every_element_is_put_in_once_and_every_queue_emptied_in_the_end() {
        let mut workload = TotalQueue::new(&test_params(3));
        let asked: Vec<Invocation> = (0..1_000).map(|at| workload.next(at % 4)).collect();
        let put = asked.iter().filter(|asked| asked.f == ENQUEUE);
        let elements: BTreeSet<&Value> = put.clone().map(|put| &put.value).collect();
        assert_eq!(elements.len(), put.count());
        assert!((500..600).contains(&elements.len()));
        assert_eq!(workload.final_reads().len(), 3);
        let done = |value| workload.is_at_rest(&Completion::Ok(value));
        assert!(done(Value::Null) && !done(Value::Int(1)));
    }
}
