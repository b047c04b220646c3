//! The workload `echo`: a node must return each value unchanged.

use tribunal_checker::echo::ECHO;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::{Workload, op};

#[derive(Default)]
pub struct EchoWorkload(i64);

impl Workload for EchoWorkload {
    fn next(&mut self, _: usize) -> Invocation {
        self.0 += 1;
        let said = format!("Please echo {}", self.0);
        op(ECHO, Value::Null, Value::Text(said))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.probe()]
    }

    fn probe(&self) -> Invocation {
        op(ECHO, Value::Null, Value::Text("Please echo".to_owned()))
    }
}
