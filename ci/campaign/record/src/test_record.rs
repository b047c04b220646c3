//! The record of the user's tests in one run.

use std::sync::Arc;

use tribunal_nemesis::Node;
use tribunal_nemesis::process::Exit;
use tribunal_plan::test_plan::{TestPlan, TestRole};

use super::contact::ContactEvidence;
use super::executions::{Execution, TestStage};

pub struct TestRecord {
    pub plan: Arc<TestPlan>,
    /// In the order of their ends.
    pub executions: Vec<Execution>,
    /// Whether no `finally_` command could run, because an execution before it was killed.
    pub has_skipped_finally: bool,
    /// Whether a command is told a path in the run's folder, where the nodes have their files.
    pub knows_node_files: bool,
    pub after_heal: AfterHeal,
}

impl TestRecord {
    /// Whether this failure is that of an ordinary suite which has not passed again after the heal.
    pub fn is_missed_recovery(&self, failed: &Execution) -> bool {
        let is_suite = self
            .plan
            .with_role(TestRole::Command)
            .any(|it| it.name == failed.name);
        self.plan.shows_recovery_only && failed.stage == TestStage::Last && is_suite
    }
}

/// The observations of the last phase.
#[derive(Clone, Default)]
pub struct AfterHeal {
    /// `None` if the run ended before, a workload used the nodes too, or the tests ran in containers.
    pub contact: Option<Arc<ContactEvidence>>,
    /// Whether the later faults were left out, because the suite did not pass again after a heal.
    pub has_stopped_faults: bool,
    /// The nodes that ended during the last command of a template, and how.
    pub ended_nodes: Vec<(Node, Exit)>,
}
