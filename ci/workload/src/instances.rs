//! The workload for a protocol that soon comes to an end, such as single-decree Paxos or an
//! election.
//!
//! After its one decision, such a protocol would leave nothing to test for the rest of a run. So
//! the nodes run one fresh copy of it after the other, each called an *instance*. The key of an
//! operation is the number of its instance, from 1, and the first operation with a new key starts
//! that instance.
//!
//! Only the latest `LIVE_INSTANCES` instances are *live*, which means that the nodes run them. A
//! new instance ends the oldest.
//!
//! Operations go in turn to the latest few instances, as many as `--keys` says. After every
//! `--ops-per-key` successes, that range moves on by one. With two keys and four operations:
//!
//! ```text
//! 2 1 2 1   3 2 3 2   4 3 4 3
//! ```

use std::collections::BTreeSet;

use tribunal_histories::Value;
use tribunal_own::{EncodedCall, LIVE_INSTANCES};
use tribunal_runtime::adapter::{Completion, Invocation};

use super::{LoadParams, RunDefaults, Workload};

pub(super) const DEFAULTS: RunDefaults = RunDefaults {
    keys: 1,
    // Send operations to at most a third of the live instances. An instance then stays live for a
    // while after its last invocation, so that its open operations can finish.
    keys_max: LIVE_INSTANCES as u16 / 3,
    ops_per_key: 100,
    ..RunDefaults::BASE
};

/// The number of failures that count as one operation. An instance that a fault holds up should
/// still be live after the heal, but an instance that refuses everything must not stay forever.
const FAILURES_PER_OPERATION: u64 = 10;

pub(super) struct InstanceWorkload {
    /// The workload that generates the calls, without keys.
    calls: Box<dyn Workload>,
    /// The protocol's call that does nothing but start the instance of its key. The workload has no
    /// need for that, since every call starts its instance. But it makes a harmless probe.
    start_call: EncodedCall,
    /// The number of the latest instances that get operations.
    instances_at_once: u64,
    operations_per_instance: u64,
    /// The highest instance that gets operations.
    highest: u64,
    /// The recent instances that have answered a read. Others may have nothing to read yet.
    readable: BTreeSet<u64>,
    /// The number of operations that were generated so far.
    generated: u64,
    /// The progress towards the next instance, from the operations of all instances since `highest`
    /// last grew. A failure counts as 1, and a success as [`FAILURES_PER_OPERATION`].
    progress: u64,
}

impl InstanceWorkload {
    pub(super) fn new(
        calls: Box<dyn Workload>,
        start_call: EncodedCall,
        params: &LoadParams,
    ) -> Self {
        let instances_at_once = params.keys.max(1) as u64;
        InstanceWorkload {
            calls,
            start_call,
            instances_at_once,
            operations_per_instance: params.operations_per_key.max(1),
            highest: instances_at_once,
            readable: BTreeSet::new(),
            generated: 0,
            progress: 0,
        }
    }
}

fn in_instance(invocation: Invocation, instance: u64) -> Invocation {
    Invocation {
        key: Value::Int(instance as i64),
        ..invocation
    }
}

impl Workload for InstanceWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let instance = self.highest - self.generated % self.instances_at_once;
        self.generated += 1;
        in_instance(self.calls.next(worker), instance)
    }

    fn observe(&mut self, _: usize, invocation: &Invocation, completion: &Completion) {
        if let (Completion::Ok(_), Value::Int(instance)) = (completion, &invocation.key)
            && self.is_own_read(invocation)
        {
            self.readable.insert(instance.unsigned_abs());
        }

        self.progress += match completion {
            Completion::Ok(_) => FAILURES_PER_OPERATION,
            _ => 1,
        };
        if self.progress >= self.operations_per_instance * FAILURES_PER_OPERATION {
            (self.highest, self.progress) = (self.highest + 1, 0);
        }

        // After each round of faults, the `readable` instances are read back. New instances begin
        // meanwhile, and end old ones. So keep only the newer half, which will still be live.
        let oldest = self.highest.saturating_sub(LIVE_INSTANCES / 2);
        self.readable.retain(|instance| *instance > oldest);
    }

    /// Returns whether an operation is the read that the user's protocol defines.
    fn is_own_read(&self, invocation: &Invocation) -> bool {
        self.calls.is_own_read(invocation)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let Some(read) = self.calls.final_reads().pop() else {
            return Vec::new();
        };
        Vec::from_iter(
            self.readable
                .iter()
                .map(|instance| in_instance(read.clone(), *instance)),
        )
    }

    /// Returns the start call for the key 0. No instance has that number, so a node answers the
    /// call without starting anything.
    fn probe(&self) -> Invocation {
        super::op(&self.start_call.f, 0, self.start_call.value.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::echo::EchoWorkload;
    use crate::tests::test_params;

    /// A workload with two instances at once, each for four responses.
    fn workload() -> InstanceWorkload {
        let params = LoadParams {
            keys: 2,
            operations_per_key: 4,
            ..test_params(1)
        };
        let start = EncodedCall {
            f: "start".to_owned(),
            key: Value::Null,
            value: Value::Null,
        };
        InstanceWorkload::new(Box::new(EchoWorkload::default()), start, &params)
    }

    fn keys_with(completion: &Completion, count: usize) -> Vec<Value> {
        let mut workload = workload();
        let perform = |_| {
            let invocation = workload.next(0);
            workload.observe(0, &invocation, completion);
            invocation.key
        };
        (0..count).map(perform).collect()
    }

    #[test]
    fn answers_use_up_an_instance() {
        let keys = keys_with(&Completion::Ok(Value::Null), 10);
        assert_eq!(keys, [2, 1, 2, 1, 3, 2, 3, 2, 4, 3].map(Value::Int));
    }

    #[test]
    fn failures_use_up_an_instance_ten_times_slower() {
        let keys = keys_with(&Completion::Fail("no".to_owned()), 41);
        assert_eq!(keys[38..], [2, 1, 3].map(Value::Int));
    }

    #[test]
    fn a_probe_starts_no_instance() {
        assert_eq!(workload().probe().key, Value::Int(0));
    }
}
