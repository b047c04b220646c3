//! Decides what the history of a workload records: the value of each response, and the header.

use tribunal_checker::checkers::Checker;
use tribunal_checker::jobs::SUBMIT;
use tribunal_checker::model::OWN_WORKLOAD;
use tribunal_checker::watches;
use tribunal_histories::objects::{AnswerKind, signature};
use tribunal_histories::{Header, Value};
use tribunal_runtime::adapter::Invocation;

use crate::{Judge, ObjectKind, WorkloadInfo};

impl WorkloadInfo {
    /// Returns the value that the history records for a response. That is usually the response
    /// itself. But a driver may answer a write of 3 with nil, and the history then repeats the 3.
    pub fn recorded_value<'a>(&self, request: &'a Invocation, answer: &'a Value) -> &'a Value {
        // In a user's protocol, only the protocol's specification knows what nil means.
        let keeps_nil = self.is_own() || signature(&request.f).answer == AnswerKind::NilIsAnswer;
        match (answer, self.object) {
            // Whatever the driver returns, a compaction is recorded with the revision that it asked
            // for, and a submission with its job.
            (_, ObjectKind::Watches) if request.f == watches::COMPACT => &request.value,
            (_, ObjectKind::Jobs) if request.f == SUBMIT => &request.value,
            (_, ObjectKind::Own | ObjectKind::Watches) => answer,

            // A counter that does not exist counts as 0. So does the number of runs of an unknown
            // job.
            (Value::Null, ObjectKind::Counters) if request.f == "read" => &Value::Int(0),
            (Value::Null, ObjectKind::Jobs) => &Value::Int(0),

            // For a lock, any response but `false` is a success. Some drivers return a token.
            (Value::Bool(false), ObjectKind::Locks) => answer,
            (_, ObjectKind::Locks) => &Value::Bool(true),

            (Value::Null, _) if !keeps_nil => &request.value,
            _ => answer,
        }
    }

    /// Returns the header of the workload's histories. Its field `failed_cas` keeps its default, by
    /// which a failed cas says nothing about the value. That is right here, because a run records a
    /// cas that found another value as `ok` with `false`.
    pub fn header(&self, initial: Value) -> Header {
        Header {
            initial,
            ..Header::new(&self.history_name())
        }
    }

    /// Returns the name in the header of the workload's histories, by which `verify` chooses its
    /// checker.
    fn history_name(&self) -> String {
        match (self.object, self.judge) {
            // The header `log` would stand for other operations: `append` and `read`.
            (ObjectKind::Logs, _) => self.judge_of_run().name().to_owned(),
            // A user's protocol for a well-known object gets the name of that object's
            // specification.
            (ObjectKind::Custom(_), Judge::History(Checker::Order(spec))) if !self.is_own() => {
                spec.name().to_owned()
            }
            (ObjectKind::Own, _) => format!("{OWN_WORKLOAD}{}", self.name),
            _ => self.name.to_owned(),
        }
    }
}
