//! The workload of a run in which only the user's tests are the clients.

use tribunal_histories::Value;
use tribunal_report::run::TESTS;
use tribunal_runtime::adapter::Invocation;

use super::{BASE, Judge, ObjectKind, RunDefaults, Workload, WorkloadInfo, op};

/// The workload of the user's tests. Its history has one operation for each execution of a test.
pub static TESTS_ONLY: WorkloadInfo = WorkloadInfo {
    name: TESTS,
    about: "only the commands of [test], or the one after --",
    operations: &[],
    judge: Judge::Tests,
    object: ObjectKind::Tests,
    defaults: RunDefaults {
        keys: 1,
        keys_max: 1,
        ..RunDefaults::BASE
    },
    make: &|_| Box::new(NoOperations),
    ..BASE
};

/// A placeholder generator. No worker uses it, and there is no driver that could perform its probe.
struct NoOperations;

impl Workload for NoOperations {
    fn next(&mut self, _: usize) -> Invocation {
        self.probe()
    }

    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn probe(&self) -> Invocation {
        op("nothing", Value::Null, Value::Null)
    }
}
