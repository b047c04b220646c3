//! Runs the phase of the final reads, in these steps:
//!
//! 1. If the workload tests a job queue, wait until its jobs are done.
//! 2. Read everything through every node.
//! 3. Unless step 1 has applied, repeat the reads that may lag until they are right.
//!
//! Step 1 or step 3 gives the run's `Settlement`, which says if the background work was done in
//! time.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tribunal_plan::checks::settle_time;
use tribunal_record::course::{MissedReads, Settlement, Symptom};
use tribunal_report::diagnosis::CATCH_UP_TIME;
use tribunal_report::phase::Phase;

use super::note_ruled_out_overload;
use crate::extra_time::ExtraTime;
use crate::jobs::JobWatch;
use crate::settling::Settling;
use crate::{Conductor, final_reads, recovery};

/// The time in which the live check, which follows the growing history, usually gets through the
/// final reads.
const LIVE_CHECK_LAG: Duration = Duration::from_millis(100);

impl Conductor<'_> {
    pub(super) async fn read_everything(&mut self) -> anyhow::Result<()> {
        let silence = self.silence_limit();
        let jobs_outcome = self.settle_jobs().await?;
        let mut unanswered = self.read_at_all_nodes(silence).await?;

        let lagging_reads = Settling {
            run: &self.running.live.run,
            live_check: self.live_check,
            limit: self.lag_limit(),
            silence,
            is_well: self.course.is_well(),
        };
        let mut extra = ExtraTime::new(&self.machine.log, self.plan.deadlines);
        self.course.settlement = match jobs_outcome {
            Some(settlement) => settlement,
            None => {
                lagging_reads
                    .await_right(&mut unanswered, &mut extra)
                    .await?
            }
        };
        note_ruled_out_overload(&mut self.course, Phase::FinalReads, &extra);
        self.course.unanswered = Some(unanswered);
        Ok(())
    }

    /// Returns the time for which a client keeps asking a node that serves nothing.
    fn silence_limit(&self) -> Duration {
        // A long wait changes no verdict if the run has already failed. A `lapse` is a kind of
        // operation that kept failing for too long during the load.
        let has_failed =
            self.has_lost_node() || self.course.stuck.is_some() || self.course.lapse().is_some();
        if has_failed {
            return self.plan.deadlines.after_crash();
        }
        recovery::request_limit(&self.running.live.run)
    }

    /// Returns the time for the reads that may lag. They show either the result of background work,
    /// or acknowledged writes. The check after a round may already have waited for either.
    fn lag_limit(&self) -> Duration {
        let limit = self.less_earlier_wait(self.plan.load.settle, &Symptom::StalledWork);
        self.less_earlier_wait(limit, &Symptom::MissingWrites)
    }

    /// Waits until the background jobs that clients have submitted to a queue are done. Returns
    /// `None` if the workload has no jobs, or if the load has shown that they cannot run.
    async fn settle_jobs(&self) -> anyhow::Result<Option<Settlement>> {
        let time_stalled = self.course.time_waited_with(&Symptom::StalledJobs);
        let have_jobs_stalled = !time_stalled.is_zero();
        if !self.course.is_well() || have_jobs_stalled {
            return Ok(None);
        }
        let Some(mut jobs) = JobWatch::new(&self.running.live.run, &self.plan) else {
            return Ok(None);
        };

        let settlement = jobs.settle().await?;
        // A repeated job is a violation here, so give a fault's redeliveries time to show.
        if settlement == Settlement::Right
            && self.plan.checks.forbids_repeated_jobs()
            && !self.course.faults.is_empty()
        {
            jobs.await_repeats().await;
        }
        Ok(Some(settlement))
    }

    /// Performs the final reads, and returns the nodes that did not complete them.
    async fn read_at_all_nodes(&self, silence: Duration) -> anyhow::Result<Vec<MissedReads>> {
        let run = &self.running.live.run;
        // If the nodes are failure detectors, they may go on suspecting a healed node for a while.
        // That time follows from how soon they promise to detect a failure.
        let detects = run.system.detects(self.plan.system.nodes);
        let suspicions_end_within = detects.map_or(Duration::ZERO, |it| settle_time(it.within));

        let mut unanswered =
            final_reads::read_everything(run, silence, suspicions_end_within).await?;
        if self.must_read_again().await {
            sleep(CATCH_UP_TIME).await;
            let reads = run.workload().final_reads();
            final_reads::read_at_answering_nodes(run, &reads, silence, &mut unanswered).await?;
        }
        Ok(unanswered)
    }

    /// Returns whether the final reads must be repeated. Only a later read distinguishes a register
    /// that has lost a write from one that is behind.
    async fn must_read_again(&self) -> bool {
        if !self.plan.load.workload.is_register() {
            return false;
        }
        // Under a model weaker than linearizability, a node may rightly be behind, so always read
        // again. Otherwise do so only after a violation.
        self.plan.checks.has_weaker_model()
            || timeout(LIVE_CHECK_LAG, self.live_check.await_violation())
                .await
                .is_ok()
    }
}
