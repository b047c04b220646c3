//! Runs the phases at the end of a run, once the load is over and all faults are healed. Their
//! outcomes go into `course`, from which the verdict is decided later.
//!
//! 1. `Recovery`: wait until the cluster serves.
//! 2. `Agreement`: if the workload's replicas only converge, as CRDTs do, read at all nodes until
//!    they return the same value. These reads are not recorded.
//! 3. `FinalReads`: read everything through every node. Repeat the reads that may lag until they
//!    are right, which gives a `Settlement`. Then run the user's last tests.
//! 4. `Digests`: compare the replicas. The evidence is the result of step 2, or the states that the
//!    manifest's `digest` command prints, or the hashes that built-in nodes report.
//!
//! Each wait has a time limit, which three things can change:
//!
//! - A node may be *lost*: it has exited without being asked to. That is already a violation, and
//!   the node will not come back. So only the *short limit* applies, `deadlines.after_crash()`.
//! - The check after the last round may have waited in vain for the same thing, a `Symptom`. That
//!   time is deducted.
//! - An overloaded host may have taken time from the nodes. `ExtraTime` then extends the waits of
//!   steps 2 and 3.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tribunal_cluster::readiness;
use tribunal_nemesis::node_name;
use tribunal_plan::checks::settle_time;
use tribunal_record::course::{NoRecovery, Settlement, Symptom};
use tribunal_record::digests::Digests;
use tribunal_report::diagnosis::CATCH_UP_TIME;
use tribunal_report::phase::Phase;

use super::extra_time::ExtraTime;
use super::jobs::JobWatch;
use super::settling::Settling;
use super::{
    Conductor, convergence, digests, final_reads, in_doubt, own_ends, printed_states, recovery,
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time in which the live check, which follows the growing history, usually gets through the
/// final reads.
const LIVE_CHECK_LAG: Duration = Duration::from_millis(100);

impl Conductor<'_> {
    pub(super) async fn run_after_heal(&mut self) -> anyhow::Result<()> {
        self.collect_exits();
        let live = Arc::clone(&self.running.live);

        live.run.enter_phase(Phase::Recovery);
        self.await_recovery().await;
        live.run.recovery().note_all_healed();
        let agreement = self.await_agreement().await;

        live.run.enter_phase(Phase::FinalReads);
        self.read_everything().await?;
        // `is_well` means that all faults are healed, and that the cluster serves again.
        if let Some(tests) = &self.tests
            && self.course.is_well()
        {
            tests.run_last(&live).await?;
        }

        live.run.enter_phase(Phase::Digests);
        // A disagreement among reads takes priority over any other comparison of replicas. Next
        // come the states that a third-party system prints with its `digest` command.
        self.course.digests = match agreement {
            Some(disagreement @ Digests::Disagree(_)) => disagreement,
            _ if printed_states::has_replicas(&live.run) => self.compare_printed_states().await,
            Some(agreement) => agreement,
            None => digests::compare(&live, self.catch_up_limit()).await,
        };

        // A protocol may have properties that must come true in the end. Give the nodes time to
        // fulfil them. They are checked on the *traces*, in which the nodes log their steps.
        if self.plan.system.trace && self.course.is_well() {
            let (system, limit) = (&self.plan.system, self.plan.recovery_limit());
            self.course.has_met_ends = own_ends::await_ends(&live, system, limit).await?;
        }
        Ok(())
    }

    /// Step 2. Returns `None` if the workload needs no such comparison.
    async fn await_agreement(&mut self) -> Option<Digests> {
        let (run, deadlines) = (&self.running.live.run, self.plan.deadlines);
        let host_load = &self.machine.log;
        let mut extra = ExtraTime::new(host_load, deadlines);
        let agreement = convergence::await_agreement(run, deadlines, &mut extra).await;

        // An overloaded host can excuse a missed limit, which makes the verdict unknown. But if the
        // extra time has made up for the overload, and the nodes still made no progress, then the
        // overload explains nothing. `made_up_waits` lists the phases that have no such excuse.
        let is_overload_ruled_out = extra.is_made_up;
        if is_overload_ruled_out {
            self.course.made_up_waits.push(Phase::Agreement);
        }
        agreement
    }

    /// Compares the states that the manifest's `digest` command prints for each replica.
    async fn compare_printed_states(&self) -> Digests {
        // Skip a run that has already failed. It has its verdict, and a replica may be waiting for
        // a node that is gone.
        let is_broken = !self.course.is_well() || self.has_lost_node();
        let may_lack_data = self.tests.as_ref().is_some_and(|it| it.may_destroy_data());
        if is_broken || may_lack_data {
            return Digests::Skipped;
        }
        printed_states::compare(&self.running.live.run, self.plan.load.settle).await
    }

    /// Step 1. Waits until the cluster serves, and no transaction is in doubt. Records either the
    /// time that this took (`recovered`), or why the cluster did not recover (`stuck`).
    async fn await_recovery(&mut self) {
        let cluster = &*self.running.live;
        let began = Instant::now();
        let restart_limit = cluster.run.system.patience().restart;
        let needed = restart_limit.max(self.plan.recovery_limit());
        let limit = self.less_earlier_wait(self.limit_for(needed), &Symptom::NoService);
        match readiness::await_all_ready(cluster, began + limit).await {
            Ok(()) => {
                let time = began.elapsed();
                match self.await_steady_nodes(began, limit).await {
                    Ok(()) => self.course.recovered = Some(time),
                    Err(stuck) => {
                        self.course.stuck = Some(stuck);
                        self.course.has_unready_node = true;
                    }
                }
            }
            Err(last_error) => {
                // Add the time that a check after a scenario has already waited for service.
                let time = began.elapsed() + self.course.time_waited_with(&Symptom::NoService);
                let why = readiness::why_not_ready(cluster, Some(&last_error)).await;
                let nodes = readiness::find_failing_nodes(cluster).await;
                // With a deadline that has passed, this checks the nodes only once.
                self.course.has_unready_node = readiness::await_nodes(cluster, Instant::now())
                    .await
                    .is_err();

                // A failing node may hang in its start, if a fault restarted it and it never got
                // ready.
                let restarted = self.nemesis.iter().flat_map(|it| it.unready_nodes());
                let unready = restarted.filter(|node| nodes.contains(node)).collect();
                self.course.hung_nodes = readiness::find_hung_nodes(cluster, unready).await;
                self.course.stuck = Some(NoRecovery { time, why, nodes });
            }
        }

        let has_transactions = self.in_doubt.is_some();
        if has_transactions {
            // `blocked_after` is two election timeouts, in which a node in doubt can ask all others
            // twice. Allow at least three times that.
            let limit = self.limit_for(3 * self.plan.system.blocked_after());
            self.course.termination = in_doubt::await_decisions(cluster, limit).await;
        }
    }

    /// Waits until no node has failed recently. A node in a crash loop may look ready between its
    /// failures.
    async fn await_steady_nodes(&self, began: Instant, limit: Duration) -> Result<(), NoRecovery> {
        let cluster = &*self.running.live;
        loop {
            let failures = cluster.restarts().recent_failures();
            let Some(first) = failures.first() else {
                return Ok(());
            };
            if began.elapsed() >= limit {
                let why = format!(
                    "{} fails again and again: it {}",
                    node_name(first.node),
                    first.exit
                );
                return Err(NoRecovery {
                    time: began.elapsed(),
                    why: cluster.with_log_tail(first.node, &why),
                    nodes: failures.iter().map(|it| it.node).collect(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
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

    /// Step 3. Performs the final reads. Also waits for background work: for the jobs of a queue,
    /// or else for the reads that only have to be right eventually.
    async fn read_everything(&mut self) -> anyhow::Result<()> {
        let run = &self.running.live.run;
        // If the nodes are failure detectors, they may go on suspecting a healed node for a while.
        // That time follows from how soon they promise to detect a failure.
        let detects = run.system.detects(self.plan.system.nodes);
        let suspicions_end_within = detects.map_or(Duration::ZERO, |it| settle_time(it.within));

        // `silence` is how long a client keeps asking a node that serves nothing. A long wait
        // changes no verdict if the run has already failed. A `lapse` is a kind of operation that
        // kept failing for too long during the load.
        let mut silence = recovery::request_limit(run);
        let has_failed =
            self.has_lost_node() || self.course.stuck.is_some() || self.course.lapse().is_some();
        if has_failed {
            silence = self.plan.deadlines.after_crash();
        }

        let jobs_outcome = self.settle_jobs().await?;
        let mut unanswered =
            final_reads::read_everything(run, silence, suspicions_end_within).await?;
        if self.must_read_again().await {
            sleep(CATCH_UP_TIME).await;
            let reads = run.workload().final_reads();
            final_reads::read_at_answering_nodes(run, &reads, silence, &mut unanswered).await?;
        }

        // Wait for the reads that may lag. They show either the result of background work, or
        // acknowledged writes. The check after a round may already have waited for either.
        let limit = self.less_earlier_wait(self.plan.load.settle, &Symptom::StalledWork);
        let limit = self.less_earlier_wait(limit, &Symptom::MissingWrites);
        let lagging_reads = Settling {
            run,
            live_check: self.live_check,
            limit,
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
        // As in `await_agreement`, record if overload cannot excuse a missed limit.
        let is_overload_ruled_out = extra.is_made_up;
        if is_overload_ruled_out {
            self.course.made_up_waits.push(Phase::FinalReads);
        }
        self.course.unanswered = Some(unanswered);
        Ok(())
    }

    /// Returns the time for which a lagging node may make no progress: at least ten election
    /// timeouts. `blocked_after` is two of them.
    fn catch_up_limit(&self) -> Duration {
        // Nodes of a cluster that did not recover are not blamed for being behind.
        if self.course.recovered.is_none() {
            return self.plan.deadlines.after_crash();
        }
        self.limit_for(5 * self.plan.system.blocked_after())
    }

    /// Deducts from a limit the time for which the check after a round has already waited for this
    /// symptom to end. Always leaves the short limit, unless `limit` itself is shorter.
    fn less_earlier_wait(&self, limit: Duration, symptom: &Symptom) -> Duration {
        let least = limit.min(self.plan.deadlines.after_crash());
        limit
            .saturating_sub(self.course.time_waited_with(symptom))
            .max(least)
    }

    /// Returns the usual time limit, or `needed` if the system is known to need longer. If a node
    /// is lost, returns the short limit instead.
    fn limit_for(&self, needed: Duration) -> Duration {
        if self.has_lost_node() {
            self.plan.deadlines.after_crash()
        } else {
            self.plan.deadlines.service().max(needed)
        }
    }
}
