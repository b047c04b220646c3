//! The end of the load. It comes later than planned if the run has tested too little: a slow machine
//! does little in a second.

use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::{Schedule, ScheduledFault};
use tribunal_nemesis::{FaultReport, Nemesis};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::untested;
use tribunal_record::uptime::LoadUptime;
use tribunal_terminal::units::{Time, whole_millis};

use super::own_tests::OwnTests;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The lengths of the faults that are added if nothing took effect under those of the schedule. The
/// last one outlasts an election on a busy machine, and the timeout of an operation.
const ADDED_FAULTS: [Duration; 3] = [
    Duration::from_secs(1),
    Duration::from_secs(3),
    Duration::from_secs(8),
];

/// A load that is running.
pub struct RunningLoad<'a> {
    pub plan: &'a mut Plan,
    pub schedule: &'a mut Schedule,
    pub folder: &'a RunFolder,
    pub run: &'a RunState,
    pub nemesis: &'a Nemesis,
    pub tests: Option<&'a OwnTests>,
    /// Nodes that have crashed. After a crash, more time changes no verdict.
    pub exits: &'a UnboundedReceiver<ExitEvent>,
    pub began: Instant,
}

impl RunningLoad<'_> {
    /// Waits until the load's time is up, and then until the run has tested enough or more time does
    /// not help. Added faults become part of the run's plan.
    ///
    /// `pace` may have a task that delays the schedule, and says whether the load is to go on.
    pub async fn await_end(&mut self, pace: &mut JoinSet<bool>) -> anyhow::Result<LoadUptime> {
        if pace.join_next().await.transpose()? == Some(false) {
            return Ok(self.uptime());
        }

        let planned_end = Instant::now().max(self.began + self.plan.time.length.0);
        sleep_until(planned_end).await;

        while self.lacks_effect() && planned_end.elapsed() < self.plan.deadlines.overtime() {
            sleep(POLL_INTERVAL).await;
        }

        while !self.uptime().is_enough()
            && self.can_gain_from_time()
            && planned_end.elapsed() < self.plan.deadlines.recovery_overtime()
        {
            sleep(POLL_INTERVAL).await;
        }
        let uptime = self.uptime();

        // A schedule from a file is carried out as it is written.
        if self.plan.faults.is_drawn() && self.can_gain_from_time() {
            self.add_edge_faults().await?;
            self.add_faults().await?;
        }
        Ok(uptime)
    }

    /// Whether a kind of fault, a kind of operation or a node has yet to take effect, for the first
    /// time or again.
    fn lacks_effect(&self) -> bool {
        if self.nemesis.awaits_effect() {
            return true;
        }

        let (load, meter) = (&self.plan.load, self.run.meter());
        let lacks_operation = !untested::operations_without_effect(load, &meter).is_empty();
        let failing = untested::failing_nodes(&self.plan.system.info, load.workload, &meter);
        let has_stopped = !meter.stopped_operations().is_empty();
        (lacks_operation || !failing.is_empty() || has_stopped) && self.can_gain_from_time()
    }

    fn can_gain_from_time(&self) -> bool {
        let expected_operations =
            self.plan.load.rate * self.plan.deadlines.overtime().as_secs_f64();
        expected_operations >= 1.0 && self.exits.is_empty()
    }

    pub fn uptime(&self) -> LoadUptime {
        let faults = self.nemesis.reports();
        let now = self.run.recorder.started().elapsed();
        let load = now.saturating_sub(self.began.elapsed())..now;
        LoadUptime::measure(self.plan, &self.run.meter(), &faults, load)
    }

    /// Repeats faults on edges, one at a time and each for longer, until every kind has taken effect.
    async fn add_edge_faults(&mut self) -> anyhow::Result<()> {
        for (turn, lasts) in ADDED_FAULTS.into_iter().enumerate() {
            if untested::edge_faults_without_effect(&self.nemesis.reports()).is_empty() {
                break;
            }
            // A fault that is still in place may yet take effect.
            self.nemesis.await_idle().await;
            let reports = self.nemesis.reports();
            let in_vain = untested::edge_faults_without_effect(&reports);
            let Some(fault) = self.scheduled_in_turn(&in_vain, turn) else {
                break;
            };
            let why = format!("no {} took effect", fault.fault);
            self.add_fault(fault, lasts, &why).await?;
        }
        Ok(())
    }

    /// Repeats faults of the schedule, one at a time and each for longer, until an operation takes
    /// effect under one.
    async fn add_faults(&mut self) -> anyhow::Result<()> {
        for (turn, lasts) in ADDED_FAULTS.into_iter().enumerate() {
            if self.fault_to_repeat(turn).is_none() {
                break;
            }
            self.nemesis.await_idle().await;
            if !self.await_success().await {
                break;
            }
            // An operation that was open may have taken effect by now.
            let Some(fault) = self.fault_to_repeat(turn) else {
                break;
            };
            let why = "no operation took effect under any fault";
            self.add_fault(fault, lasts, why).await?;
        }
        Ok(())
    }

    /// One of the faults under which nothing took effect; another one in each turn.
    fn fault_to_repeat(&self, turn: usize) -> Option<ScheduledFault> {
        let reports = self.nemesis.reports();
        self.scheduled_in_turn(&self.untested_faults(&reports), turn)
    }

    fn scheduled_in_turn(&self, faults: &[&FaultReport], turn: usize) -> Option<ScheduledFault> {
        let report = faults.get(turn.checked_rem(faults.len())?)?;
        self.schedule.faults.get(report.id as usize).cloned()
    }

    fn untested_faults<'r>(&self, reports: &'r [FaultReport]) -> Vec<&'r FaultReport> {
        match self.tests.filter(|_| self.run.entry.has_only_tests()) {
            Some(tests) => {
                untested::faults_without_result(&self.plan.system, &tests.record(), reports)
            }
            None => untested::untested_faults(&self.plan.system, &self.run.exposure(), reports),
        }
    }

    /// Waits until the next operation takes effect. Returns false if none does in time.
    async fn await_success(&self) -> bool {
        let before = self.run.meter().all.ok;
        let deadline = Instant::now() + self.plan.deadlines.overtime();
        while self.run.meter().all.ok == before {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    async fn add_fault(
        &mut self,
        like: ScheduledFault,
        lasts: Duration,
        why: &str,
    ) -> anyhow::Result<()> {
        let now = whole_millis(self.began.elapsed());
        let fault = ScheduledFault {
            at: now,
            lasts: lasts.max(like.lasts),
            ..like
        };
        self.run.progress.print_line(&format!(
            "{why}, so the load goes on with a {} of {}",
            fault.fault,
            Time(fault.lasts)
        ));

        // A replay has this fault, too.
        let id = self.schedule.faults.len() as u64;
        self.plan.time.length = Time(fault.end());
        self.schedule.faults.push(fault.clone());
        self.folder.save_plan(self.plan, self.schedule)?;

        self.nemesis.run_added(fault, id).await;
        Ok(())
    }
}
