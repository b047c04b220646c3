//! Waits for the jobs of the workload `jobs`, which tests a job queue. Clients `submit` numbered
//! jobs, the system's background workers execute them, and the read `runs` returns how often a job
//! has been executed. Every accepted job must run in the end.
//!
//! | method | when | waits until |
//! |---|---|---|
//! | `try_without_faults` | before the load | one job has run, which shows that the setup works |
//! | `check_workers` | after a round | a new job has run |
//! | `settle` | after the last heal | all jobs have run |
//! | `await_repeats` | after that | the queue has had time to run a job twice |
//!
//! If the second or the third wait fails, `probe_overdue` puts the evidence into the history.

use std::time::Duration;

use parking_lot::{MappedMutexGuard, MutexGuard};
use tokio::time::{Instant, sleep};
use tribunal_adapter::{Client, Completion, Invocation};
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_plan::Plan;
use tribunal_record::course::{Settlement, Symptom};
use tribunal_terminal::units::plural;
use tribunal_workload::{Jobs, REST_AFTER_FAILURE};

use super::recovery;
use super::settling::{BACKLOG_FACTOR, poll_interval};

/// The time that overdue jobs get after a new job has run. Some queues look for abandoned jobs only
/// when a new one arrives.
const WAKE_UP_TIME: Duration = Duration::from_secs(5);

/// The time that a worker may need to restart or to connect again. It may miss a job that is
/// submitted meanwhile, and notice it only when the next one comes.
const RECONNECT_TIME: Duration = Duration::from_secs(5);

/// A client that submits jobs and asks whether they have run. Its operations are in the history.
pub struct JobWatch<'a> {
    run: &'a RunState,
    /// The time in which a new job must run.
    new_job_limit: Duration,
    /// The time in which a job that a fault has left behind must run.
    settle_limit: Duration,
    /// The position of the node to ask. An error moves it on to the next node.
    node_index: usize,
    /// The client of that node, with its process number in the history. An error drops it.
    client: Option<(u64, Box<dyn Client>)>,
    last_error: String,
}

/// The end of a wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitEnd {
    Done,
    /// The workers were still getting through jobs when the wait had taken `BACKLOG_FACTOR` (4)
    /// times its limit.
    Slow,
    /// No job ran for the whole limit.
    Stopped,
}

impl<'a> JobWatch<'a> {
    /// `None` for any other workload.
    pub fn new(run: &'a RunState, plan: &Plan) -> Option<JobWatch<'a>> {
        run.workload().as_jobs()?;
        Some(JobWatch {
            run,
            new_job_limit: plan.recovery_limit(),
            settle_limit: plan.load.settle,
            node_index: 0,
            client: None,
            last_error: String::new(),
        })
    }

    /// Refuses a system that runs no job without faults, and a driver that cannot tell.
    pub async fn try_without_faults(&mut self) -> anyhow::Result<()> {
        let (name, limit) = (self.run.system.name(), self.new_job_limit);
        // The workload's probe asks for a job that no client submits.
        let probe = self.run.workload().probe();
        if let Some(answer) = self.perform(&probe).await?
            && !matches!(answer, Value::Null | Value::Int(0))
        {
            refuse!(
                "{name}: `runs` returned {answer} for a job that was never submitted; the driver must return the number 0 or nil"
            );
        }

        if !self.submit().await? {
            refuse!(
                "{name} accepted no job within {limit:?}, without any fault: {}",
                self.last_error
            );
        }
        if self.await_all(limit).await? != WaitEnd::Done {
            refuse!(
                "{name} ran no job within {limit:?}, without any fault; is a worker running, and does `runs` see \
                 what it records? A long job needs `recovery` under [limits]"
            );
        }
        Ok(())
    }

    /// Waits during the load until a new job has run. Returns a symptom, which ends the load, only
    /// if the queue accepts no job, or its workers run none at all. An older job that is missing is
    /// no reason yet, because the queue may still deliver it.
    pub async fn check_workers(&mut self) -> anyhow::Result<Option<Symptom>> {
        let before = self.jobs().last_submitted();
        let has_new_run = |jobs: &Jobs| jobs.last_done() > before;

        let mut end = WaitEnd::Stopped;
        // A worker that is reconnecting may miss the first job. So wait only briefly for that job,
        // and give the whole limit to a second one.
        for limit in [RECONNECT_TIME.min(self.new_job_limit), self.new_job_limit] {
            if end == WaitEnd::Stopped {
                if !self.submit().await? {
                    return Ok(Some(Symptom::RefusedJobs));
                }
                end = self.await_until(limit, &has_new_run).await?;
            }
        }
        if end != WaitEnd::Stopped {
            return Ok(None);
        }

        let _pause = self.run.gate.close(self.run.options.timeout).await;
        // If a later job has run, an earlier one may still be waiting for its redelivery. It has
        // not had the time for that, so it must not be reported as overdue.
        self.jobs().forget_overtaken();
        self.probe_overdue(WAKE_UP_TIME.min(self.new_job_limit))
            .await?;
        Ok(Some(Symptom::StalledJobs))
    }

    /// Waits after the load until all jobs have run, and submits none meanwhile. The result is
    /// `Right` if they have, `Shrinking` if the workers are only slow, and otherwise `Stalled`.
    pub async fn settle(&mut self) -> anyhow::Result<Settlement> {
        let began = Instant::now();
        let mut end = self
            .await_all(RECONNECT_TIME.min(self.settle_limit))
            .await?;
        if end != WaitEnd::Done {
            let jobs = plural(self.jobs().count_pending() as u64, "job");
            self.run.progress.print_line(&format!(
                "still waiting: {jobs} did not run yet; `limits.settle` allows {:?}",
                self.settle_limit
            ));
            end = self.await_redelivery().await?;
        }

        Ok(match end {
            WaitEnd::Done => Settlement::Right,
            WaitEnd::Slow => Settlement::Shrinking {
                // Each job counts as a key.
                keys: self.jobs().count_pending(),
                time: began.elapsed(),
            },
            WaitEnd::Stopped => {
                self.probe_overdue(self.new_job_limit).await?;
                Settlement::Stalled
            }
        })
    }

    /// Gives the queue time to deliver a job again whose acknowledgement the last fault has lost.
    pub async fn await_repeats(&self) {
        let time = self.new_job_limit.min(self.settle_limit);
        self.run
            .progress
            .print_line(&format!("waiting {time:?} for jobs that run again"));
        sleep(time).await;
    }

    /// Waits for the queue to deliver the pending jobs again. It may deliver old jobs in batches,
    /// as Celery does, and a batch may have only jobs that have run before. Such repeats show that
    /// the queue is at work, so they start another wait.
    async fn await_redelivery(&mut self) -> anyhow::Result<WaitEnd> {
        let mut repeats = self.count_repeats().await?;
        // As with any other progress, the limit may grow only by this factor.
        for _ in 0..BACKLOG_FACTOR {
            let end = self.await_all(self.settle_limit).await?;
            if end != WaitEnd::Stopped {
                return Ok(end);
            }

            let before = std::mem::replace(&mut repeats, self.count_repeats().await?);
            // An unknown count, `None`, is less than any known one.
            let has_new_repeats = repeats > before;
            if !has_new_repeats {
                return Ok(WaitEnd::Stopped);
            }
        }
        Ok(WaitEnd::Slow)
    }

    /// Counts the executions of all jobs, without the first of each. `None` if a read fails.
    async fn count_repeats(&mut self) -> anyhow::Result<Option<i64>> {
        let reads = self.run.workload().final_reads();
        let mut repeats = 0_i64;
        for read in reads {
            match self.perform(&read).await? {
                Some(Value::Int(runs @ 1..)) => repeats = repeats.saturating_add(runs - 1),
                Some(_) => {}
                None => return Ok(None),
            }
        }
        Ok(Some(repeats))
    }

    /// Records why jobs have not run: reads them as final, submits one more job, and reads them as
    /// final again. A *final* read tells the checker that a job has had all its time, so a job that
    /// has not run by then is *overdue*. The checker then tells three anomalies apart:
    ///
    /// - The new job does not run: the workers have stalled.
    /// - The new job runs, and the overdue one does not: that job is lost.
    /// - Both run: the overdue job had stalled until the new one woke the queue up.
    async fn probe_overdue(&mut self, limit: Duration) -> anyhow::Result<()> {
        self.read_finally().await?;

        let before = self.jobs().last_submitted();
        let has_new_run = |jobs: &Jobs| jobs.last_done() > before;
        if self.submit().await? && self.await_until(limit, &has_new_run).await? == WaitEnd::Done {
            self.await_all(WAKE_UP_TIME.min(limit)).await?;
        }
        self.read_finally().await
    }

    /// Reads the pending jobs, and marks these reads as final. Later reads are not marked, because
    /// a job that a client submits later has not had its time.
    async fn read_finally(&mut self) -> anyhow::Result<()> {
        // While this flag is set, reads are recorded as final.
        self.run.set_settle_time_up(true);
        self.read_pending().await?;
        self.run.set_settle_time_up(false);
        Ok(())
    }

    async fn await_all(&mut self, limit: Duration) -> anyhow::Result<WaitEnd> {
        self.await_until(limit, &|jobs| jobs.count_pending() == 0)
            .await
    }

    /// Reads the pending jobs again and again until `is_done`. The limit begins again with each job
    /// that runs.
    async fn await_until(
        &mut self,
        limit: Duration,
        is_done: &(dyn Fn(&Jobs) -> bool + Sync),
    ) -> anyhow::Result<WaitEnd> {
        let began = Instant::now();
        let mut last_progress = began;
        let mut done_count = self.jobs().count_done();
        loop {
            // Take this time before the reads, so that `Stopped` rests on reads that began after
            // the whole limit had passed.
            let without_progress = last_progress.elapsed();
            self.read_pending().await?;
            if is_done(&self.jobs()) {
                return Ok(WaitEnd::Done);
            }

            let latest = self.jobs().count_done();
            if latest > done_count {
                if began.elapsed() >= BACKLOG_FACTOR * limit {
                    return Ok(WaitEnd::Slow);
                }
                (done_count, last_progress) = (latest, Instant::now());
            } else if without_progress >= limit {
                return Ok(WaitEnd::Stopped);
            }
            sleep(poll_interval(last_progress.elapsed())).await;
        }
    }

    /// Asks once for each job that is not known to have run. Ends early if no node responds,
    /// because each read could take its timeout.
    async fn read_pending(&mut self) -> anyhow::Result<()> {
        let mut reads = self.jobs().pending_reads();
        let mut failures = 0;
        while let Some(read) = reads.last()
            && failures <= self.run.client_plans().len()
        {
            match self.perform(read).await? {
                Some(Value::Null | Value::Int(0..)) => drop(reads.pop()),
                Some(other) => {
                    refuse!("`runs` returned {other}; the driver must return the count as a number")
                }
                None => failures += 1,
            }
        }
        Ok(())
    }

    /// Returns whether a job was accepted within the limit.
    async fn submit(&mut self) -> anyhow::Result<bool> {
        let deadline = Instant::now() + recovery::request_limit(self.run);
        while Instant::now() < deadline {
            let submission = self.jobs().submit();
            if self.perform(&submission).await?.is_some() {
                return Ok(true);
            }
            sleep(REST_AFTER_FAILURE).await;
        }
        Ok(false)
    }

    /// Performs and records an operation. Returns its value, or `None` if it did not succeed.
    async fn perform(&mut self, invocation: &Invocation) -> anyhow::Result<Option<Value>> {
        let (process, client) = self
            .client
            .get_or_insert_with(|| self.run.client(self.node_index));
        let completion = self
            .run
            .perform(*process, client.as_mut(), invocation)
            .await?;
        // The workload updates its list of pending jobs. It ignores which client this was.
        let any_client = 0;
        self.run
            .workload()
            .observe(any_client, invocation, &completion);

        match completion {
            Completion::Ok(answer) => Ok(Some(answer)),
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                self.last_error = why;
                self.client = None;
                self.node_index += 1;
                Ok(None)
            }
        }
    }

    fn jobs(&self) -> MappedMutexGuard<'a, Jobs> {
        MutexGuard::map(self.run.workload(), |workload| {
            workload.as_jobs().expect("`new` has checked it")
        })
    }
}
