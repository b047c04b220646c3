//! Adds each operation to the running totals, which the rest of the run consults.
//!
//! | total | tracks |
//! |---|---|
//! | `exposure` | the faults that each operation met |
//! | `unread_writes` | the acknowledged writes that no read has confirmed |
//! | `observations` | the recent activity, which the steps of a scenario wait for |
//! | `recovery` | the requests that a healed system has failed to serve |
//! | `written_keys`, `unsettled_keys` | the keys that must be read back |
//! | `meter` | the counts and latencies for the progress line and the report |
//!
//! The totals count time from the start of the history. `self.entry` describes the workload, whose
//! *own* operations are those that the user defines.

use std::time::{Duration, Instant};

use tribunal_nemesis::Node;
use tribunal_record::meter::{NO_FAULT, OpSample};
use tribunal_record::recovery::Request;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::RunState;

/// The faults that were active when an operation was invoked.
pub(super) struct FaultsAtInvocation {
    /// Their kinds, or `NO_FAULT`. The meter groups operations by these.
    kinds: Vec<String>,
    /// The ids of the faults anywhere in the cluster.
    open: Vec<u64>,
    /// The ids of the faults that affected the operation's node.
    met: Vec<u64>,
}

/// An operation whose completion is in the history.
pub(super) struct CompletedOperation<'a> {
    pub(super) invocation: &'a Invocation,
    pub(super) completion: &'a Completion,
    pub(super) asked_node: Node,
    pub(super) answered_by: Node,
    /// The result of `count_invocation`.
    pub(super) request: Option<Request>,
    pub(super) began: Instant,
    pub(super) latency: Duration,
    pub(super) faults: FaultsAtInvocation,
    /// True if the operation succeeded, or has an unknown outcome.
    pub(super) may_have_taken_effect: bool,
}

impl RunState {
    /// Returns the faults that an operation meets if it is sent to the node with this name.
    pub(super) fn faults_at_invocation(&self, node: &str) -> FaultsAtInvocation {
        let mut kinds = self.exposure().active_kinds();
        if kinds.is_empty() {
            kinds.push(NO_FAULT.to_owned());
        }
        let open = self.exposure().open_faults();
        let met = self.exposure().faults_at(node);
        FaultsAtInvocation { kinds, open, met }
    }

    /// Adds the faults of the node that responded in place of the node that was asked.
    pub(super) fn add_faults_after_redirect(&self, faults: &mut FaultsAtInvocation, node: &str) {
        faults.met.extend(self.exposure().faults_at(node));
    }

    /// Counts an invocation, and returns the request that the recovery rule tracks for it. The rule
    /// ignores the user's tests, which have their own limits.
    pub(super) fn count_invocation(
        &self,
        invocation: &Invocation,
        asked_node: Node,
    ) -> Option<Request> {
        let is_write = self.entry.is_write(invocation);
        self.observations
            .send_modify(|seen| seen.on_invocation(asked_node, is_write));
        if self.entry.has_own_operations() && is_write {
            self.unsettled_keys().insert(invocation.key.clone());
        }

        if self.entry.has_only_tests() {
            return None;
        }
        Some(
            self.recovery()
                .note_request(asked_node, &invocation.f, is_write, self.now()),
        )
    }

    pub(super) fn count_completion(&self, operation: &CompletedOperation<'_>) {
        let CompletedOperation {
            invocation,
            completion,
            asked_node,
            began,
            latency,
            ..
        } = *operation;
        let (f, faults) = (&invocation.f, &operation.faults);

        // The exposure, and the unread writes. Only the writes of built-in workloads are tracked.
        let at = self.recorder.started().elapsed();
        self.exposure()
            .record_operation(&faults.met, completion, at);
        let invoked_at = began.duration_since(self.recorder.started());
        if matches!(completion, Completion::Ok(_)) {
            if !self.entry.has_own_operations() {
                self.unread_writes()
                    .add_acknowledged(invocation, invoked_at..at);
            }
            self.exposure().record_success(&faults.open, invoked_at, at);
        }

        let phase = self.timeline().phase();
        let is_answer = self.entry.is_answer(completion);
        let is_write = self.entry.is_write(invocation);

        // The observations, the recovery rule and the written keys.
        let acknowledged_by = is_answer.then_some(operation.answered_by);
        self.observations.send_modify(|seen| {
            seen.on_completion(asked_node, is_write, invoked_at, acknowledged_by)
        });
        if let Some(request) = &operation.request {
            self.note_response(request, f, completion, latency);
        }
        if is_write && operation.may_have_taken_effect {
            self.written_keys().extend(self.entry.keys_of(invocation));
        }

        // The meter.
        self.meter()
            .record_at_node(asked_node, completion, is_answer);
        self.meter().record(&OpSample {
            f,
            is_write,
            refusable: self.entry.refusable.contains(&f.as_str())
                || matches!(completion, Completion::Refused(_)),
            phase,
            conditions: &faults.kinds,
            at,
            latency,
            completion,
        });
    }
}
