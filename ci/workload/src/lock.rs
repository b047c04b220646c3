//! Locks that workers acquire and release.
//!
//! Only the client that holds a lock can release it, and a worker gets a new client after an
//! operation that took too long or has an unknown outcome. No client would release the lock then,
//! so the workers continue with a new lock. At the end of the run, a new client of every node tries
//! to acquire each lock. At most one of them may succeed, and none if the lock is still held.

use rand_chacha::ChaCha8Rng;
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::keys::KeyPool;
use super::{ACQUIRE, LoadParams, RELEASE, Workload, op};

pub struct LockWorkload {
    worker_streams: Vec<ChaCha8Rng>,
    keys: KeyPool,
    workers: Vec<LockWorker>,
}

#[derive(Clone, Default)]
struct LockWorker {
    /// The worker's operation in progress.
    pending: Option<Invocation>,
    /// The lock that the worker's client holds.
    holds: Option<i64>,
}

impl LockWorkload {
    pub fn new(params: LoadParams) -> Self {
        LockWorkload {
            worker_streams: params.worker_streams(),
            workers: vec![LockWorker::default(); params.workers],
            keys: KeyPool::new(&params),
        }
    }

    fn retire_key(&mut self, asked: &Invocation) {
        if let Value::Int(key) = asked.key {
            self.keys.retire(key);
        }
    }
}

impl Workload for LockWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        // The last operation is still open, so its client may hold that lock forever.
        if let Some(open) = self.workers[worker].pending.take() {
            self.retire_key(&open);
        }
        let held = self.workers[worker].holds.take();
        // Release the held lock, unless the pool has replaced it meanwhile. A replaced lock stays
        // held until the end of the run.
        let invocation = match held.filter(|&key| self.keys.reuse(key)) {
            Some(key) => op(RELEASE, key, Value::Null),
            None => {
                let stream = &mut self.worker_streams[worker];
                let key = self.keys.draw(stream);
                op(ACQUIRE, key, Value::Null)
            }
        };
        self.workers[worker].pending = Some(invocation.clone());
        invocation
    }

    fn observe(&mut self, worker: usize, invocation: &Invocation, completion: &Completion) {
        // Ignore an operation that did not come from one of the workers.
        let Some(LockWorker { pending, holds }) = self.workers.get_mut(worker) else {
            return;
        };
        // Ignore the late outcome of an operation that the worker has given up.
        if pending.as_ref() != Some(invocation) {
            return;
        }
        *pending = None;
        let is_held = match (&*invocation.f, completion) {
            (_, Completion::Info(_)) => return self.retire_key(invocation),
            (ACQUIRE, Completion::Ok(answer)) => *answer != Value::Bool(false),
            (ACQUIRE, _) => false,
            // A release that failed leaves the lock held.
            (_, completion) => !matches!(completion, Completion::Ok(_)),
        };
        if let (true, Value::Int(key)) = (is_held, &invocation.key) {
            *holds = Some(*key);
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let all = self.keys.used();
        all.map(|key| op(ACQUIRE, key, Value::Null)).collect()
    }

    /// The first client acquires this lock, and the others are refused. Both outcomes count as
    /// responses.
    fn probe(&self) -> Invocation {
        op(ACQUIRE, self.keys.probe_key(), Value::Null)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::test_params;

    #[test]
    fn a_holder_releases_its_lock_and_an_abandoned_lock_is_replaced() {
        let mut lock = LockWorkload::new(test_params(3));
        let got = lock.next(0);
        assert_eq!(got.f, ACQUIRE);
        lock.observe(0, &got, &Completion::Ok(Value::Null));
        let back = lock.next(0);
        assert_eq!((&*back.f, &back.key), (RELEASE, &got.key));
        // The worker moves on while its release is still open, so its lock is replaced.
        assert_eq!(lock.next(0).f, ACQUIRE);
        lock.observe(0, &back, &Completion::Fail(String::new()));
        for worker in (0..400).map(|at| at % 4) {
            let asked = lock.next(worker);
            assert_ne!(asked.key, got.key);
            lock.observe(worker, &asked, &Completion::Ok(Value::Bool(worker < 2)));
        }
        assert!(lock.final_reads().iter().any(|last| last.key == got.key));
    }
}
