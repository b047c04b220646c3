//! The trait `Workload`, which every generator of operations implements.
//!
//! Only `next`, `final_reads` and `probe` are required. Most other methods serve a few workloads,
//! and their comments name an example. The methods are in the order in which a run needs them:
//! before the load, during the load, in special scenarios, and after the last heal.

use std::time::Duration;

use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use crate::Jobs;

/// The time that a worker waits after a failure, so that a node that refuses at once does not fill
/// the history with refusals.
pub const REST_AFTER_FAILURE: Duration = Duration::from_millis(50);

/// The progress of a final read, after a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadProgress {
    Complete,
    /// The response has only a part, and this read asks for the rest.
    Continue(Invocation),
    /// The response lacks something that was acknowledged. The node may still catch up.
    Behind,
}

/// Racing changes to a new key, and the read that follows. The key gets no other operation, so no
/// later write hides which change has won.
#[derive(Clone, Debug, PartialEq)]
pub struct Contest {
    pub changes: Vec<Invocation>,
    pub read: Invocation,
}

/// The operations of a workload on registers, for a caller that chooses the keys itself. All values
/// that they write are distinct.
pub trait Registers {
    /// Returns a key that the workload never chooses.
    fn fresh_key(&mut self) -> i64;

    fn read(&mut self, key: i64) -> Invocation;

    fn write(&mut self, key: i64) -> Invocation;

    /// Returns a cas from the newest value that an operation has seen, or a write if the system
    /// has no such cas.
    fn swap(&mut self, key: i64) -> Invocation;
}

/// A generator of client operations, which learns from their outcomes.
pub trait Workload: Send {
    // Before the load.

    /// The initial value of every key, for the header of the history. `bank` has its opening
    /// balances here.
    fn initial(&self) -> Value {
        Value::Null
    }

    /// The operation that writes the initial values, once before the load. It is not recorded.
    fn set_up(&self) -> Option<Invocation> {
        None
    }

    /// An operation that does not affect the run. A system that completes it can serve.
    fn probe(&self) -> Invocation;

    // During the load.

    fn next(&mut self, worker: usize) -> Invocation;

    /// Learns the outcome of an operation. If it took long, the worker may already send other
    /// operations with a new client.
    fn observe(&mut self, worker: usize, invocation: &Invocation, completion: &Completion) {
        let _ = (worker, invocation, completion);
    }

    /// Returns whether an operation reads from a stream that should outlast faults, as a watch does
    /// in the workload `watch`. The worker sends such operations through a second client, because a
    /// write that hangs ends the first client.
    fn is_on_lasting_stream(&self, worker: usize, invocation: &Invocation) -> bool {
        let _ = (worker, invocation);
        false
    }

    /// Returns whether an operation is the read of a user's protocol in Rust. Such a read may have
    /// any name.
    fn is_own_read(&self, invocation: &Invocation) -> bool {
        let _ = invocation;
        false
    }

    /// Learns that a node has crashed, and may have lost the latest writes. `register` uses this.
    fn note_crash(&mut self) {}

    /// Learns that the workers from this number on have ended permanently. The workload of a user's
    /// programs uses this.
    fn dismiss_workers(&mut self, first: usize) {
        let _ = first;
    }

    // For scenarios that need keys of their own. `register` and `list-append` have all five
    // methods.

    /// Returns a write to a key that has no other operations, and the read of that key. If the
    /// system loses that write, no later write hides the loss.
    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        None
    }

    /// Returns this number of changes to a new key, which are meant to race. `None` if the workload
    /// cannot choose its keys.
    fn contest(&mut self, changes: usize) -> Option<Contest> {
        let _ = changes;
        None
    }

    /// Returns a sample of keys that covers the shards of this number of nodes. Empty if the
    /// workload cannot choose its keys.
    fn sample_keys(&mut self, nodes: usize) -> Vec<i64> {
        let _ = nodes;
        Vec::new()
    }

    /// Returns a new write to a key from `sample_keys`. A healthy system has no reason to refuse
    /// it.
    fn write_to(&mut self, key: i64) -> Invocation {
        unreachable!("key {key} is in no sample")
    }

    /// Returns a write of this number or text under a key that the workload never uses, so that it
    /// affects no other operation. A soak uses this to give the system a large state. `None` if the
    /// workload has no such keys.
    fn ballast(&self, key: i64, value: Value) -> Option<Invocation> {
        let _ = (key, value);
        None
    }

    /// Returns the operations for the episodes of virtual time, if they can choose the keys.
    fn as_registers(&mut self) -> Option<&mut dyn Registers> {
        None
    }

    // After the last heal, the run first waits for the system.

    /// The jobs so far, if the workload submits tasks that the system's own workers run. The run
    /// then waits for them.
    fn as_jobs(&mut self) -> Option<&mut Jobs> {
        None
    }

    /// The time that replicas may take to agree before the final reads, as in `g-set`.
    fn settle_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether a replica with this state certainly lacks an update. A run asks this between
    /// two rounds, while it waits for the replicas of a workload such as `g-set` to agree.
    fn lacks_update(&self, state: &Value) -> bool {
        let _ = state;
        false
    }

    /// Reads that should find something at every node before the final reads begin. `log` has some.
    fn awaited_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    /// Reads that are repeated until the system's background work has made them right. A user's
    /// model can declare such reads.
    fn eventual_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    // Then it reads everything back.

    /// Reads of everything that the run touched.
    fn final_reads(&self) -> Vec<Invocation>;

    /// Decides whether the response to a final read is complete. In `log`, one poll may return only
    /// a part of the messages.
    fn read_progress(&self, read: &Invocation, answer: &Value) -> ReadProgress {
        let _ = (read, answer);
        ReadProgress::Complete
    }

    /// Returns whether a final read removes something, and is repeated until nothing is left, as in
    /// `total-queue`.
    fn drains(&self) -> bool {
        false
    }

    /// Returns whether a final read shows that the system has come to rest, such as a queue that is
    /// empty. Otherwise the read is repeated.
    fn is_at_rest(&self, completion: &Completion) -> bool {
        let _ = completion;
        true
    }
}
