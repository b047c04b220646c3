//! Runs a [control](tribunal_record::control): repeats part of a run on a fresh system without
//! faults, after the run's own system is gone.

use std::sync::Arc;

use tokio::time::{Instant, sleep_until, timeout_at};
use tribunal_cluster::lifecycle::STOP_GRACE;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::purpose::Purpose;
use tribunal_cluster::start::ClusterStart;
use tribunal_conduct::Conductor;
use tribunal_judge::control::can_change_verdict;
use tribunal_judge::live::LiveChecker;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::RunRecord;
use tribunal_record::control::{ControlOutcome, Experiment, FOLDER};
use tribunal_report::phase::Phase;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::units::HumanTime;

pub struct Control<'a> {
    pub plan: &'a Plan,
    pub record: &'a RunRecord,
    /// The folder of the run.
    pub folder: &'a RunFolder,
    pub progress: &'a Arc<RunProgress>,
    /// True if the run's own system stays up, and so keeps its names and ports.
    pub is_left_running: bool,
}

impl Control<'_> {
    /// Runs the control, or returns `None` if no verdict depends on it. An error in the control
    /// becomes an outcome, so the run is never lost.
    pub async fn run_if_needed(
        &self,
        interrupt: &mut Interrupt,
    ) -> Option<(Experiment, ControlOutcome)> {
        let experiment = Experiment::for_run(self.plan, self.record)?;
        if !can_change_verdict(experiment, self.plan, self.record) {
            return None;
        }

        let outcome = if self.plan.system.info.is_remote() {
            ControlOutcome::Incomplete("the nodes run elsewhere".to_owned())
        } else if self.is_left_running {
            ControlOutcome::Incomplete("the cluster keeps running".to_owned())
        } else {
            let outcome = self.run(experiment, interrupt).await;
            outcome.unwrap_or_else(|error| ControlOutcome::Incomplete(format!("{error:#}")))
        };
        Some((experiment, outcome))
    }

    async fn run(
        &self,
        experiment: Experiment,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<ControlOutcome> {
        let Control { plan, progress, .. } = *self;
        let limit = experiment.time_limit(plan, self.record);
        let end = Instant::now() + limit;
        // `Suite` stands for the user's test commands.
        let purpose = match experiment {
            Experiment::Suite(_) => {
                "the suite keeps failing; trying it on a fresh system without faults"
            }
            Experiment::Load(_) => {
                "requests keep failing; trying the load on a fresh system without faults"
            }
        };
        let with_stop = HumanTime(limit + STOP_GRACE);
        progress.print_line(&format!("{purpose}, for at most {with_stop}"));
        let overdue = ControlOutcome::Incomplete(format!("it took more than {}", HumanTime(limit)));
        progress.set_phase(Phase::Start);

        let path = self.folder.shown().join(FOLDER);
        std::fs::create_dir(&path)?;
        let folder = RunFolder::open(&path)?;

        // Pass the run's schedule, although no fault is injected. Its kinds of fault decide whether
        // the nodes start with a controllable clock and disk, which affects their speed.
        let schedule = &self.record.schedule;
        let start = ClusterStart {
            plan,
            schedule,
            purpose: Purpose::Run,
            folder: &folder,
            progress,
        };
        let starting = start.run(tribunal_cluster::open_adapter(plan)?, interrupt);
        let Ok(running) = timeout_at(end, starting).await else {
            return Ok(overdue);
        };
        let checker = LiveChecker::new(&plan.checks, plan.load.workload, folder.history());
        let mut conductor = Conductor::new(
            plan.clone(),
            schedule.clone(),
            plan.find_tests()?,
            running?,
            &folder,
            &checker,
        )?;

        let outcome = tokio::select! {
            outcome = conductor.run_control(experiment, end) => outcome,
            () = sleep_until(end) => Ok(overdue),
            () = interrupt.wait() => Ok(ControlOutcome::Incomplete("it was cut short".to_owned())),
        };
        // `false`: the cluster does not keep running.
        conductor.finish(false).await;
        outcome
    }
}
