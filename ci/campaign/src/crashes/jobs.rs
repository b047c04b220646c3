//! Lets `tribunal crashes` work with several clusters at once, because most of a restart is
//! waiting. `--jobs` sets their number.
//!
//! The command has recorded the file operations of a workload. It now restarts the nodes on many
//! *disks*, each the files that a crash could have left. A shared `Search` hands out this work as
//! [`Job`]s. So a `Job` is one task, but "jobs" in flags, folder names and the report are clusters.
//!
//! The cluster whose workload was recorded works on the calling thread. Each *extra* cluster has a
//! thread with a [`PrivateMachine`], which has its own mounts and network. There, a folder such as
//! `job-2` is mounted over the run's folder. So all clusters see the same paths and addresses, and
//! any of them can start on any disk.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, bail};
use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::sleep;
use tribunal_cluster::progress::RunProgress;
use tribunal_nemesis::disk::crash::PrivateMachine;
use tribunal_plan::folder::RunFolder;
use tribunal_terminal::exit::first_lines;
use tribunal_terminal::interrupt::Interrupt;

use super::recorded_run::RecordedRun;
use super::search::{Job, Search};
use super::status::StatusLine;
use super::trial::{Request, TrialCluster};
use crate::block_on;

/// The most clusters without `--jobs`. Each needs memory for all its nodes.
const DEFAULT_MAX: usize = 8;

/// The time after which the extra clusters start, without `--jobs`. A search that ends sooner would
/// not repay their set-up.
const DEFAULT_DELAY: Duration = Duration::from_secs(2);

/// The pause of a cluster that waits for work. It is short compared with a restart.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The number of clusters, and how long all but the first wait before they start.
#[derive(Clone, Copy)]
pub struct JobCount {
    pub clusters: usize,
    pub delay: Duration,
}

/// The state that all clusters share.
struct SharedWork<'a, 'run> {
    run: &'run RecordedRun,
    search: Mutex<Search<'run>>,
    status: &'a StatusLine,
    /// Set when the first cluster has finished, or an extra one has had an error during its work.
    is_over: watch::Sender<bool>,
    /// The time that each extra cluster waits before it starts.
    delay: Duration,
    /// The folder of the run.
    folder: PathBuf,
    /// The address of a node of the first cluster. Each extra cluster takes the same block of
    /// loopback addresses, in its own network.
    address: IpAddr,
    /// The writes and reads that test the nodes after each restart.
    requests: Vec<Request>,
    interrupt: Interrupt,
}

impl JobCount {
    /// Returns the number of clusters that keeps the cores busy, if a restart takes `time`, and
    /// computes for `cpu_time` of that.
    pub fn to_fill_cores(time: Duration, cpu_time: Duration) -> JobCount {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let per_core = time.div_duration_f64(cpu_time.max(Duration::from_millis(1)));
        JobCount {
            clusters: ((cores as f64 * per_core) as usize).clamp(1, DEFAULT_MAX),
            delay: DEFAULT_DELAY,
        }
    }
}

/// Runs the search on `count` clusters until it is over. The cluster `first` belongs to `runtime`.
pub fn work_through<'run>(
    search: Search<'run>,
    runtime: &Runtime,
    first: &mut TrialCluster,
    count: JobCount,
    status: &StatusLine,
) -> anyhow::Result<Search<'run>> {
    let jobs = SharedWork {
        run: search.run,
        search: Mutex::new(search),
        status,
        is_over: watch::Sender::new(false),
        delay: count.delay,
        folder: first.folder.absolute().to_owned(),
        address: first.running.live.run.plans[0].client_listen.ip(),
        requests: first.requests.clone(),
        interrupt: first.interrupt.clone(),
    };

    thread::scope(|threads| {
        let jobs = &jobs;
        let others = (2..=count.clusters)
            .map(|number| threads.spawn(move || jobs.work_with_extra_cluster(number)));
        let others: Vec<_> = others.collect();

        let mut result = runtime.block_on(jobs.work(first));
        jobs.is_over.send_replace(true);
        for other in others {
            let joined = other.join();
            result = result.and(joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        result
    })?;

    Ok(jobs.search.into_inner())
}

impl SharedWork<'_, '_> {
    /// Takes jobs from the search and runs them on one cluster, until the search is over.
    async fn work(&self, cluster: &mut TrialCluster) -> anyhow::Result<()> {
        while !*self.is_over.borrow() {
            let Some(job) = self.search.lock().next_job()? else {
                break;
            };

            match job {
                Job::Restart(fingerprint, disk) => {
                    if let Some(restart) = cluster.restart_on(&disk).await? {
                        self.search.lock().finish_restart(fingerprint, restart)?;
                    }
                }
                // Record the file operations of a recovery, so that it can be crashed in turn.
                Job::Record(crash, image) => {
                    let recovery = cluster.record_recovery(&image).await?;
                    if !self.interrupt.is_set() {
                        self.search.lock().finish_recording(&crash, recovery);
                    }
                }
                Job::Wait => sleep(POLL_INTERVAL).await,
            }

            let mut search = self.search.lock();
            // A signal such as Ctrl-C makes the verdict unknown. The deadline of `--for` only ends
            // the work. `is_set` is true in both cases.
            if self.interrupt.is_signalled() {
                search.report.unknown = Some("interrupted".to_owned());
            }
            if self.interrupt.is_set() {
                break;
            }
            self.status.set(search.progress());
        }
        Ok(())
    }

    /// Works with one more cluster on this thread. If that cluster cannot start, the others do its
    /// share.
    fn work_with_extra_cluster(&self, number: usize) -> anyhow::Result<()> {
        let job_folder = self.folder.join(format!("job-{number}"));
        let work = || match self.enter_machine(&job_folder) {
            Ok(machine) => block_on(self.start_and_work(machine))?,
            Err(error) => {
                self.note_dropout(&error);
                Ok(())
            }
        };
        // Inside the private machine, `job_folder` is mounted over its own parent, and so cannot be
        // reached by its path. So a new thread enters the machine. This thread stays outside, and
        // can remove the folder afterwards.
        let joined = thread::scope(|threads| threads.spawn(work).join());
        let _ = fs::remove_dir_all(&job_folder);

        let result = joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        if result.is_err() {
            self.is_over.send_replace(true);
        }
        result
    }

    fn enter_machine(&self, job_folder: &Path) -> anyhow::Result<PrivateMachine> {
        fs::create_dir(job_folder)?;
        let machine = PrivateMachine::enter_copy(&self.folder, job_folder, self.address);
        machine.context("create namespaces")
    }

    /// Starts an extra cluster and works with it. Gives up the start if the search ends first.
    async fn start_and_work(&self, machine: PrivateMachine) -> anyhow::Result<()> {
        let mut is_over = self.is_over.subscribe();
        let started = tokio::select! {
            started = self.start_cluster(machine) => started,
            _ = is_over.wait_for(|is_over| *is_over) => return Ok(()),
        };

        match started {
            Ok(mut cluster) => {
                self.search.lock().report.jobs += 1;
                let result = self.work(&mut cluster).await;
                cluster.kill().await;
                result
            }
            Err(error) => {
                self.note_dropout(&error);
                Ok(())
            }
        }
    }

    /// Starts an extra cluster. Tests it on the disk at the end of the workload with nothing lost,
    /// so that a broken set-up is not mistaken for a violation.
    async fn start_cluster(&self, machine: PrivateMachine) -> anyhow::Result<TrialCluster> {
        sleep(self.delay).await;
        let (run, folder) = (self.run, RunFolder::open(&self.folder)?);
        let (plan, interrupt) = (run.plan.clone(), self.interrupt.clone());
        // A cluster with a prefix for its output is one of several, and does not list its services
        // as they start. An empty prefix is enough for that.
        let output_prefix = Some(String::new());
        let progress = RunProgress::new(Instant::now(), output_prefix);
        let start =
            TrialCluster::start(plan, folder, run.model, Some(machine), interrupt, progress);
        let mut cluster = start.await?;
        // Stop recording this cluster's file operations. The files of its first start will be
        // overwritten anyway.
        cluster.recorder.finish();
        cluster.await_service().await?;
        cluster.requests = self.requests.clone();

        let intact = run.intact();
        let restart = cluster.restart_on(&run.trial_disk(&intact)).await?;
        let restart = restart.context("interrupted")?;
        if let Some(case) = run.judge(&intact, &restart, &mut self.search.lock().report)? {
            bail!("{}", case.violation.says);
        }
        Ok(cluster)
    }

    /// Notes in the report, only once, that an extra cluster could not start.
    fn note_dropout(&self, error: &anyhow::Error) {
        let mut search = self.search.lock();
        if !search.report.has_dropout && !self.interrupt.is_set() {
            let why = first_lines(&format!("{error:#}"), 1);
            let note =
                format!("fewer disks were tried at once, because a further cluster failed: {why}");
            search.report.notes.push(note);
            search.report.has_dropout = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_wait_get_more_jobs_than_nodes_that_compute() {
        let clusters = |time, cpu_time| {
            JobCount::to_fill_cores(Duration::from_millis(time), Duration::from_millis(cpu_time))
                .clusters
        };
        let cores = thread::available_parallelism().unwrap().get();
        assert_eq!(clusters(1500, 100), DEFAULT_MAX);
        assert_eq!(clusters(100, 100), cores.min(DEFAULT_MAX));
        assert_eq!(clusters(100, 1_000_000), 1);
    }
}
