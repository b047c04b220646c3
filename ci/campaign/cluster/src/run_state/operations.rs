//! Performs an operation, and writes it to the history.
//!
//! `begin` records the invocation before the first byte leaves, and `complete` records the
//! completion after the last byte has arrived. Otherwise an error of the recorder could look like
//! an error of the system. Both also update the running totals.
//!
//! `self.entry` describes the workload. Its *own* operations are those that the user defines.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tribunal_histories::{Kind, Value, recorder};
use tribunal_nemesis::{Node, node_name};
use tribunal_record::recovery::Request;
use tribunal_report::phase::Phase;
use tribunal_runtime::adapter::{Client, Completion, Invocation};
use tribunal_workload::{SCAN, TXN};

use super::totals::{CompletedOperation, FaultsAtInvocation};
use super::{RunState, history_error};
use crate::fd_limit;

/// The extra time that a client gets after its own timeout, before it counts as stuck.
const CLIENT_GRACE: Duration = Duration::from_secs(2);

/// An operation whose invocation has been recorded, and whose completion has not.
pub struct OpenOperation<'a> {
    invocation: &'a Invocation,
    recorded: recorder::Invocation,
    asked_node: Node,
    /// The request as tracked by the recovery rule. `None` if the operation is an execution of one
    /// of the user's tests, which have their own limits.
    request: Option<Request>,
    began: Instant,
    faults: FaultsAtInvocation,
}

impl RunState {
    /// Performs an operation, and records its invocation and completion. An error is a harness
    /// failure: the history could not be written, or there were too few file descriptors.
    pub async fn perform(
        &self,
        process: u64,
        client: &mut dyn Client,
        invocation: &Invocation,
    ) -> anyhow::Result<Completion> {
        let operation = self.begin(process, client.node(), invocation)?;
        let limit = self.options.timeout + CLIENT_GRACE;
        let answered = tokio::time::timeout(limit, client.invoke(invocation)).await;
        let completion = answered.unwrap_or_else(|_| {
            Completion::Info(format!("the client gave no response within {limit:?}"))
        });
        self.complete(operation, client.answered_by(), &completion)?;
        Ok(completion)
    }

    /// Records the invocation of an operation that is about to be sent to a node.
    pub fn begin<'a>(
        &self,
        process: u64,
        asked_node: Node,
        invocation: &'a Invocation,
    ) -> anyhow::Result<OpenOperation<'a>> {
        let node = node_name(asked_node);
        let faults = self.faults_at_invocation(&node);

        let Invocation { f, key, value } = invocation;
        // Two kinds of operation are recorded without a key. An operation on several keys has them
        // in its value, and its `key` is null. A workload whose replicas converge has a single
        // object.
        let has_single_object = self.entry.is_converging();
        let key = Some(key).filter(|key| **key != Value::Null && !has_single_object);
        let is_users_operation = self.entry.has_own_operations();
        // A built-in scan is recorded as a transaction.
        let recorded_f = if f == SCAN && !is_users_operation {
            TXN
        } else {
            f.as_str()
        };

        let invoked = if self.is_final_read(f) {
            self.recorder
                .invoke_final(process, recorded_f, key, value, Some(&node))
        } else {
            self.recorder
                .invoke(process, recorded_f, key, value, Some(&node))
        };

        let request = self.count_invocation(invocation, asked_node);

        Ok(OpenOperation {
            request,
            invocation,
            recorded: invoked.map_err(history_error)?,
            asked_node,
            began: Instant::now(),
            faults,
        })
    }

    /// Records the completion of an operation, and updates all totals. `answered_by` is the node
    /// that responded.
    pub fn complete(
        &self,
        operation: OpenOperation<'_>,
        answered_by: Node,
        completion: &Completion,
    ) -> anyhow::Result<()> {
        let OpenOperation {
            invocation,
            recorded,
            asked_node,
            request,
            began,
            mut faults,
        } = operation;
        let Invocation { f, value, .. } = invocation;
        let latency = began.elapsed();
        // If the harness has run out of files, the completion says nothing about the system.
        fd_limit::check()?;

        // A checker ignores an operation that is recorded as `fail`. But a compare-and-set that
        // found another value says something about the register, so record it as `ok` with `false`.
        let is_mismatch =
            self.checks_refused_cas && f == "cas" && matches!(completion, Completion::Refused(_));
        let (kind, value, error) = match completion {
            _ if is_mismatch => (Kind::Ok, &Value::Bool(false), None),
            Completion::Ok(seen) => (Kind::Ok, self.entry.recorded_value(invocation, seen), None),
            Completion::Fail(why) | Completion::Refused(why) => (Kind::Fail, value, Some(&**why)),
            Completion::Info(why) => (Kind::Info, value, Some(&**why)),
        };
        let answered = node_name(answered_by);
        self.recorder
            .complete(recorded, kind, value, error, Some(&answered))
            .map_err(history_error)?;

        if answered_by != asked_node {
            self.add_faults_after_redirect(&mut faults, &answered);
        }
        self.count_completion(&CompletedOperation {
            invocation,
            completion,
            asked_node,
            answered_by,
            request,
            began,
            latency,
            faults,
            may_have_taken_effect: kind != Kind::Fail && !is_mismatch,
        });
        Ok(())
    }

    /// Returns whether an operation gets the history's mark for a *final* read, which must show the
    /// settled state. In the phase of the final reads, these operations get the mark:
    ///
    /// | operation | marked | reason |
    /// |---|---|---|
    /// | an eventual read | once its time to settle is up | until then, it may be wrong |
    /// | another operation of the user's | always | a user's model needs the mark |
    /// | another built-in operation | never | its checker needs no mark, or goes by the time |
    fn is_final_read(&self, f: &str) -> bool {
        let needs_mark = if self.entry.is_eventual(f) {
            self.is_settle_time_up.load(Ordering::Relaxed)
        } else {
            self.entry.has_own_operations()
        };
        // Final reads have their own phase, except in the workload `jobs`. There, background
        // workers must finish the submitted jobs within a deadline. If they stall, that deadline
        // passes during the load.
        needs_mark && (self.entry.has_jobs() || self.timeline().phase() == Phase::FinalReads)
    }
}
