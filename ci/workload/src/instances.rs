//! The operations of a protocol that runs as one fresh instance after the other. The key of an operation
//! is the number of its instance, and the first operation with a new key starts that.

use tribunal_histories::Value;
use tribunal_own::{EncodedCall, LIVE_INSTANCES};
use tribunal_runtime::adapter::{Completion, Invocation};

use super::{LoadParams, RunDefaults, Workload};

pub(super) const DEFAULTS: RunDefaults = RunDefaults {
    keys: 1,
    // The other live instances have time to finish.
    keys_max: LIVE_INSTANCES as u16 / 3,
    ops_per_key: 100,
    ..RunDefaults::BASE
};

/// So many failures count as one operation. An instance that a fault holds up should still be live after
/// the heal, but one that refuses everything must not stay forever.
const FAILURES_PER_OPERATION: u64 = 10;

pub(super) struct InstanceWorkload {
    /// Draws the calls, without keys.
    of_object: Box<dyn Workload>,
    start_call: EncodedCall,
    /// The number of the latest instances that get operations.
    in_use: u64,
    operations_per_instance: u64,
    /// The highest instance that gets operations, and the highest that has got one.
    highest: u64,
    started: u64,
    drawn: u64,
    /// The completions since the highest instance began, each answer as [`FAILURES_PER_OPERATION`].
    wear: u64,
}

impl InstanceWorkload {
    pub(super) fn new(
        of_object: Box<dyn Workload>,
        start_call: EncodedCall,
        params: &LoadParams,
    ) -> Self {
        let in_use = params.keys.max(1) as u64;
        InstanceWorkload {
            of_object,
            start_call,
            in_use,
            operations_per_instance: params.operations_per_key.max(1),
            highest: in_use,
            started: 0,
            drawn: 0,
            wear: 0,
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
        let instance = self.highest - self.drawn % self.in_use;
        self.drawn += 1;
        self.started = self.started.max(instance);
        in_instance(self.of_object.next(worker), instance)
    }

    fn observe(&mut self, _: usize, _: &Invocation, completion: &Completion) {
        self.wear += match completion {
            Completion::Ok(_) => FAILURES_PER_OPERATION,
            _ => 1,
        };
        // The final reads must not move on to an instance that nobody has started.
        let is_used_up = self.wear >= self.operations_per_instance * FAILURES_PER_OPERATION;
        if is_used_up && self.started == self.highest {
            (self.highest, self.wear) = (self.highest + 1, 0);
        }
    }

    fn is_own_read(&self, invocation: &Invocation) -> bool {
        self.of_object.is_own_read(invocation)
    }

    /// Reads the newer half of the live instances. During the load, the others may end meanwhile.
    fn final_reads(&self) -> Vec<Invocation> {
        let Some(read) = self.of_object.final_reads().pop() else {
            return Vec::new();
        };
        let first = self.started.saturating_sub(LIVE_INSTANCES / 2) + 1;
        Vec::from_iter((first..=self.started).map(|instance| in_instance(read.clone(), instance)))
    }

    /// No instance has the number 0.
    fn probe(&self) -> Invocation {
        super::op(&self.start_call.f, 0, self.start_call.value.clone())
    }
}
