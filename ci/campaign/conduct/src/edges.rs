//! Observes which nodes connect to which before the first fault, and generates the schedule for
//! these *edges*. Also samples how often each edge is used.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tribunal_adapter::NodePlan;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::workers::{LoadPace, Workers};
use tribunal_containers::notes::Note;
use tribunal_nemesis::Node;
use tribunal_plan::edges::ObservedStart;
use tribunal_record::CallTimes;
use tribunal_terminal::output::joined;

use super::Conductor;

/// The time for which clients work before the edges are read, unless the run begins with a burst of
/// contention (`--pressure`). Many programs connect only when a request needs it.
const WARM_UP: Duration = Duration::from_secs(1);

/// The interval between samples. The judge cares only about pauses of seconds.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);

/// Samples the times at which nodes call each other. A caller's usual pauses are the only way to
/// tell a lost connection from an occasional heartbeat.
#[derive(Default)]
pub struct CallWatch {
    times: Arc<Mutex<CallTimes>>,
    sampling: JoinSet<()>,
}

impl CallWatch {
    pub fn start(&mut self, live: &Arc<LiveCluster>) {
        let sampling = sample_calls(Arc::clone(live), Arc::clone(&self.times));
        self.sampling.spawn(sampling);
    }

    pub async fn finish(mut self) -> CallTimes {
        self.sampling.shutdown().await;
        std::mem::take(&mut self.times.lock())
    }
}

async fn sample_calls(live: Arc<LiveCluster>, times: Arc<Mutex<CallTimes>>) {
    loop {
        for calls in live.links.observed_calls() {
            let mut times = times.lock();
            let of_link = times.entry((calls.link.from, calls.link.to)).or_default();
            if calls.last_data.as_ref() > of_link.last() {
                of_link.extend(calls.last_data);
            }
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

impl Conductor<'_> {
    /// Generates the schedule again, from the connections and start times that were observed. Does
    /// nothing for a schedule from a file.
    pub(super) async fn adapt_to_start(&mut self) -> anyhow::Result<()> {
        let (faults, load) = (&self.plan.faults, &self.plan.load);
        if !faults.is_drawn() || faults.kinds.0.is_empty() {
            return Ok(());
        }
        let has_services = self.plan.system.info.stack().is_some();
        if has_services && load.pressure.0.is_zero() && !load.workload.has_only_tests() {
            self.warm_up().await?;
        }

        let calls = self.running.live.links.observed_calls().into_iter();
        // The plan gives disk faults only to services with files, and no faults to services that
        // have already finished.
        self.plan = self.plan.with_observed(ObservedStart {
            calls: calls.map(|it| (it.link.from, it.link.to)).collect(),
            times: self.running.start_times.clone(),
            with_files: self.services_with_files(),
            finished: self.finished_services(),
        });
        self.schedule = self.plan.load_schedule()?;
        self.folder.save_plan(&self.plan, &self.schedule)?;

        if has_services {
            self.running
                .live
                .run
                .progress
                .print_line(&self.describe_edges());
        }
        Ok(())
    }

    fn services_with_files(&self) -> BTreeSet<String> {
        let run = &self.running.live.run;
        let has_files = |plan: &&NodePlan| match self.plan.system.info.containers {
            // Look for data, because a container always has folders, and empty files for its
            // mounts.
            Some(_) => has_data(&plan.data),
            None => fs::read_dir(&plan.data).is_ok_and(|mut entries| entries.next().is_some()),
        };
        let plans = run.plans.iter().filter(has_files);
        let services = plans.filter_map(|plan| self.running.live.stack().service_of(plan.node));
        services.map(|service| service.name.clone()).collect()
    }

    /// Returns the containers that exited with 0 without ever listening, each with the time of its
    /// exit in the run.
    pub(super) fn finished_jobs(&self) -> BTreeMap<Node, Duration> {
        let run = &self.running.live.run;
        let with_time = |plan: &NodePlan| {
            let ago = Note::Finished
                .written_at(&plan.data)?
                .elapsed()
                .unwrap_or_default();
            Some((
                plan.node,
                run.recorder.started().elapsed().saturating_sub(ago),
            ))
        };
        run.plans.iter().filter_map(with_time).collect()
    }

    fn finished_services(&self) -> BTreeSet<String> {
        let jobs = self.finished_jobs();
        let services = self.running.live.stack().lasting_services();
        let finished =
            services.filter(|service| service.nodes().all(|node| jobs.contains_key(&node)));
        finished.map(|service| service.name.clone()).collect()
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
        if edges.is_empty() {
            return "no service connects to another".to_owned();
        }
        format!("connections: {}", joined(edges, ", "))
    }
}

/// Returns whether there is a non-empty file at or below a path.
fn has_data(path: &Path) -> bool {
    let Ok(about) = fs::symlink_metadata(path) else {
        return false;
    };
    if !about.is_dir() {
        return about.is_file() && about.len() > 0;
    }

    let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.any(|entry| has_data(&entry.path()))
}
