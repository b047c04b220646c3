//! Requests for new ids.

use tribunal_checker::unique_ids::GENERATE;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::{Workload, op};

/// The number of final requests to every node. A node that forgot the last ids returns them again.
const FINAL_REQUESTS: usize = 20;

pub struct UniqueIds;

impl Workload for UniqueIds {
    fn next(&mut self, _: usize) -> Invocation {
        self.probe()
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.probe(); FINAL_REQUESTS]
    }

    fn probe(&self) -> Invocation {
        op(GENERATE, Value::Null, Value::Null)
    }
}
