//! Decides when the load ends. It ends later than planned if the run has tested too little, as
//! happens on a slow host.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, sleep_until};
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::Nemesis;
use tribunal_nemesis::process::ExitEvent;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::untested;
use tribunal_record::uptime::LoadUptime;

use super::own_tests::OwnTests;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Borrowed handles on everything that belongs to a running load.
#[derive(Clone, Copy)]
pub struct RunningLoad<'a> {
    pub plan: &'a Plan,
    pub folder: &'a RunFolder,
    pub live: &'a LiveCluster,
    pub nemesis: &'a Nemesis,
    pub tests: Option<&'a OwnTests>,
    /// The exits of nodes that have crashed. After a crash, more time changes no verdict.
    pub exits: &'a UnboundedReceiver<ExitEvent>,
    pub began: Instant,
}

impl<'a> RunningLoad<'a> {
    pub fn run(&self) -> &'a Arc<RunState> {
        &self.live.run
    }

    /// Waits until the load's time is up, and then until the run has tested enough or more time does
    /// not help.
    pub async fn await_end(&self) {
        let planned_end = Instant::now().max(self.began + self.plan.time.length.0);
        sleep_until(planned_end).await;

        // First overtime: for faults, operations and nodes that have had no effect yet.
        while self.lacks_effect() && planned_end.elapsed() < self.plan.deadlines.overtime() {
            sleep(POLL_INTERVAL).await;
        }

        // Second overtime: until the system has been up for enough of the load.
        while !self.uptime().is_enough()
            && self.can_gain_from_time()
            && planned_end.elapsed() < self.plan.deadlines.recovery_overtime()
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether a kind of fault, a kind of operation or a node has yet to take effect.
    fn lacks_effect(&self) -> bool {
        if self.nemesis.awaits_effect() {
            return true;
        }

        let (load, meter) = (&self.plan.load, self.run().meter());
        let lacks_operation = !untested::operations_without_effect(load, &meter).is_empty();
        let failing = untested::failing_nodes(&self.plan.system.info, load.workload, &meter);
        (lacks_operation || !failing.is_empty()) && self.can_gain_from_time()
    }

    /// Returns whether overtime could help: no node has crashed, and at least one more operation
    /// would fit.
    pub fn can_gain_from_time(&self) -> bool {
        let expected_operations =
            self.plan.load.rate * self.plan.deadlines.overtime().as_secs_f64();
        expected_operations >= 1.0 && self.exits.is_empty()
    }

    pub fn uptime(&self) -> LoadUptime {
        let faults = self.nemesis.reports();
        let now = self.run().recorder.started().elapsed();
        let load = now.saturating_sub(self.began.elapsed())..now;
        LoadUptime::measure(self.plan, &self.run().meter(), &faults, load)
    }
}
