//! Sees who connects to whom before the first fault, and draws the schedule for these edges.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use tokio::time::sleep;
use tribunal_adapter::NodePlan;

use super::Conductor;
use crate::campaign::cluster::workers::{LoadPace, Workers};
use crate::campaign::plan::edges::ObservedStart;
use crate::terminal::output::joined;
use crate::terminal::units::plural;

/// Many programs connect only when a request needs it. So without a phase of pressure, clients work
/// for this time first.
const WARM_UP: Duration = Duration::from_secs(1);

impl Conductor<'_> {
    /// Does nothing for a system without services, or a schedule from a file.
    pub(super) async fn adapt_to_edges(&mut self) -> anyhow::Result<()> {
        let (faults, load) = (&self.plan.faults, &self.plan.load);
        if self.plan.system.info.stack().is_none()
            || !faults.is_drawn()
            || faults.kinds.0.is_empty()
        {
            return Ok(());
        }
        if load.pressure.0.is_zero() && !load.workload.has_only_tests() {
            self.warm_up().await?;
        }

        let calls = self.running.live.links.observed_calls().into_iter();
        self.plan = self.plan.with_observed(ObservedStart {
            calls: calls.map(|it| (it.link.from, it.link.to)).collect(),
            times: self.running.start_times.clone(),
            with_files: self.services_with_files(),
        });
        self.schedule = self.plan.load_schedule()?;
        self.folder.save_plan(&self.plan, &self.schedule)?;

        let progress = &self.running.live.run.progress;
        progress.print_line(&self.describe_edges());
        Ok(())
    }

    fn services_with_files(&self) -> BTreeSet<String> {
        let run = &self.running.live.run;
        let has_files = |plan: &&NodePlan| {
            fs::read_dir(&plan.data).is_ok_and(|mut entries| entries.next().is_some())
        };
        let plans = run.plans.iter().filter(has_files);
        let services = plans.filter_map(|plan| run.system.stack()?.service_of(plan.node));
        services.map(|service| service.name.clone()).collect()
    }

    async fn warm_up(&self) -> anyhow::Result<()> {
        let load = &self.plan.load;
        let pace = LoadPace {
            seed: self.plan.seed,
            rate: load.rate,
            patience: load.timeout.0,
        };
        let all = Vec::from_iter(0..load.concurrency.into());
        let mut workers = Workers::spawn(&self.running.live.run, &all, pace);
        sleep(WARM_UP).await;

        workers.stop();
        workers.join().await
    }

    fn describe_edges(&self) -> String {
        let edges = self.plan.observed_edges();
        let seen = if edges.is_empty() {
            "no service connects to another".to_owned()
        } else {
            format!("edges: {}", joined(edges, ", "))
        };
        let faults = plural(self.schedule.faults.len() as u64, "fault");
        format!("{seen}; {faults} in {}", self.plan.time.length)
    }
}
