//! Records how the user's tests went in one run, for its verdict.
//!
//! The tests are usually one command, which runs again and again under faults. Each time is an
//! `Execution`. After the heal, the command runs a last time, and must pass. The tests can also be
//! a *template*: a folder of commands in the format of the testing service Antithesis.

use std::sync::Arc;

use tribunal_nemesis::Node;
use tribunal_nemesis::process::Exit;
use tribunal_plan::test_plan::{TestPlan, TestRole};

use super::contact::ContactEvidence;
use super::executions::{Execution, TestStage};

pub struct TestRecord {
    pub plan: Arc<TestPlan>,
    /// The executions, in the order in which they ended.
    pub executions: Vec<Execution>,
    /// True if no `finally_` command of a template could run, because an earlier execution was
    /// killed. Such a command checks the system after all others have finished.
    pub has_skipped_finally: bool,
    /// True if a command is given a path in the run's folder, where the nodes have their files. A
    /// test that never connects to a node usually makes the verdict unknown, but this one may work
    /// through those files.
    pub knows_node_files: bool,
    pub after_heal: AfterHeal,
}

impl TestRecord {
    /// Returns whether this failure is that of an ordinary test command which has not passed again
    /// after the heal. Such a command was not written for faults, and may fail under them.
    pub fn is_missed_recovery(&self, failed: &Execution) -> bool {
        let is_ordinary_test = self
            .plan
            .with_role(TestRole::Command)
            .any(|it| it.name == failed.name);
        let may_fail_under_faults = self.plan.shows_recovery_only;
        let is_after_heal = failed.stage == TestStage::Last;
        is_ordinary_test && may_fail_under_faults && is_after_heal
    }
}

/// The facts about the tests that are collected after the last heal.
#[derive(Clone, Default)]
pub struct AfterHeal {
    /// The evidence that the tests reached a node. `None` if the run ended earlier, a workload used
    /// the nodes too, or the tests ran in containers.
    pub contact: Option<Arc<ContactEvidence>>,
    /// True if the later faults were left out, because the test did not pass again after a heal.
    pub has_stopped_faults: bool,
    /// The nodes that ended during the last command of a template, and how.
    pub ended_nodes: Vec<(Node, Exit)>,
}
