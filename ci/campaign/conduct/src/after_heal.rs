//! Runs the phases after the heal: waits for the recovery, and then compares what clients and
//! replicas see.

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

/// The time in which the live check usually gets through the final reads.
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
        // Run the user's last tests only if all faults are healed and the cluster serves again.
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

        // Wait until the traces satisfy the properties that the protocol promises for the end of a
        // run.
        if self.plan.system.trace && self.course.is_healed() && self.course.recovered.is_some() {
            let (system, limit) = (&self.plan.system, self.plan.recovery_limit());
            self.course.has_met_ends = own_ends::await_ends(&live, system, limit).await?;
        }
        Ok(())
    }

    async fn await_agreement(&mut self) -> Option<Digests> {
        let (run, deadlines) = (&self.running.live.run, self.plan.deadlines);
        // The wait is extended if an overloaded host has taken time from it. `is_made_up` says that
        // the nodes got that time back, so the host is no excuse.
        let mut extra = ExtraTime::new(&self.machine.log, deadlines);
        let agreement = convergence::await_agreement(run, deadlines, &mut extra).await;
        if extra.is_made_up {
            self.course.made_up_waits.push(Phase::Agreement);
        }
        agreement
    }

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

    /// Waits until the cluster serves, and no transaction is in doubt.
    async fn await_recovery(&mut self) {
        let cluster = &*self.running.live;
        let began = Instant::now();
        let needed = cluster
            .run
            .system
            .patience()
            .restart
            .max(self.plan.recovery_limit());
        let limit = self.rest_of(self.limit_of_at_least(needed), &Symptom::NoService);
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
            Err(last) => {
                // Add the time that a check after a scenario has already waited for service.
                let time = began.elapsed() + self.course.time_waited_with(&Symptom::NoService);
                let why = readiness::why_not_ready(cluster, Some(&last)).await;
                let nodes = readiness::find_failing_nodes(cluster).await;
                // With a deadline that has passed, this checks the nodes only once.
                self.course.has_unready_node = readiness::await_nodes(cluster, Instant::now())
                    .await
                    .is_err();

                let restarted = self.nemesis.iter().flat_map(|it| it.unready_nodes());
                let unready = restarted.filter(|node| nodes.contains(node)).collect();
                self.course.hung_nodes = readiness::find_hung_nodes(cluster, unready).await;
                self.course.stuck = Some(NoRecovery { time, why, nodes });
            }
        }

        if self.in_doubt.is_some() {
            // `blocked_after` is the time that a node in doubt needs to ask all others twice. Allow
            // at least three times that.
            let limit = self.limit_of_at_least(3 * self.plan.system.blocked_after());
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
        let can_run = self.course.is_well()
            && self
                .course
                .time_waited_with(&Symptom::StalledJobs)
                .is_zero();
        let (true, Some(mut jobs)) = (can_run, JobWatch::new(&self.running.live.run, &self.plan))
        else {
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

    /// Performs the final reads, and waits for jobs or eventual reads to settle.
    async fn read_everything(&mut self) -> anyhow::Result<()> {
        let run = &self.running.live.run;
        // If the nodes are failure detectors, they promise to suspect a failed node within some
        // time.
        let detects = run.system.detects(self.plan.system.nodes);
        let settles = detects.map_or(Duration::ZERO, |it| settle_time(it.within));

        // `silence` is how long a client keeps asking a node that serves nothing. A long wait
        // changes no verdict if a node has crashed, the cluster did not recover (`stuck`), or it
        // served nothing for too long during the load (a lapse).
        let mut silence = recovery::request_limit(run);
        if self.has_lost_node() || self.course.stuck.is_some() || self.course.lapse().is_some() {
            silence = self.plan.deadlines.after_crash();
        }

        let of_jobs = self.settle_jobs().await?;
        let mut unanswered = final_reads::read_everything(run, silence, settles).await?;
        if self.must_read_again().await {
            sleep(CATCH_UP_TIME).await;
            let reads = run.workload().final_reads();
            final_reads::read_at_answering_nodes(run, &reads, silence, &mut unanswered).await?;
        }

        let settle = self.rest_of(self.plan.load.settle, &Symptom::StalledWork);
        let settling = Settling {
            run,
            live_check: self.live_check,
            limit: self.rest_of(settle, &Symptom::MissingWrites),
            silence,
            is_well: self.course.is_well(),
        };
        let mut extra = ExtraTime::new(&self.machine.log, self.plan.deadlines);
        self.course.settlement = match of_jobs {
            Some(settlement) => settlement,
            None => settling.await_right(&mut unanswered, &mut extra).await?,
        };
        if extra.is_made_up {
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
        self.limit_of_at_least(5 * self.plan.system.blocked_after())
    }

    /// Returns the remainder of a limit, if the check after a scenario has already waited on the
    /// same symptom.
    fn rest_of(&self, limit: Duration, symptom: &Symptom) -> Duration {
        let least = limit.min(self.plan.deadlines.after_crash());
        limit
            .saturating_sub(self.course.time_waited_with(symptom))
            .max(least)
    }

    /// Returns the time limit for a system that is known to need `needed`. After a crash, returns
    /// the short limit instead.
    fn limit_of_at_least(&self, needed: Duration) -> Duration {
        if self.has_lost_node() {
            self.plan.deadlines.after_crash()
        } else {
            self.plan.deadlines.service().max(needed)
        }
    }
}
