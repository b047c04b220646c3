//! Runs the phases at the end of a run, once the load is over and all faults are healed. Their
//! outcomes go into `course`, from which the verdict is decided later.
//!
//! | phase | task | limit |
//! |---|---|---|
//! | `Recovery` | wait until the cluster serves | the restart limit or the recovery limit |
//! | `Agreement` | wait until replicas that only converge, as CRDTs do, agree | the workload's own |
//! | `FinalReads` | read everything through every node, and run the user's last tests | the recovery limit for a silent node, and `limits.settle` for reads that lag |
//! | `Digests` | compare the states of the replicas | at least ten election timeouts without progress, or `limits.settle` for a manifest's `digest` command |
//!
//! `limit_for` and `less_earlier_wait` adjust some of these limits to the run so far.

mod last_reads;
mod service;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_cluster::probes;
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_plan::deadlines::Deadlines;
use tribunal_record::course::{Course, Symptom};
use tribunal_record::digests::Digests;
use tribunal_report::phase::Phase;

use super::extra_time::ExtraTime;
use super::{Conductor, convergence, digests, own_ends, printed_states};

impl Conductor<'_> {
    pub(super) async fn run_after_heal(&mut self) -> anyhow::Result<()> {
        self.collect_exits();
        let live = Arc::clone(&self.running.live);

        live.run.enter_phase(Phase::Recovery);
        self.await_recovery().await;
        // A fault whose heal could not be verified has stayed in place for the recovery rule, and
        // so has excused failures during that wait. From here on, the rule expects service.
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

    /// Waits until the replicas agree. Returns `None` if the workload needs no such comparison.
    async fn await_agreement(&mut self) -> Option<Digests> {
        let (run, deadlines) = (&self.running.live.run, self.plan.deadlines);
        let host_load = &self.machine.log;
        let mut extra = ExtraTime::new(host_load, deadlines);
        await_log_catch_up(run, deadlines).await;
        let agreement = convergence::await_agreement(run, &mut extra).await;
        note_ruled_out_overload(&mut self.course, Phase::Agreement, &extra);
        agreement
    }

    /// Compares the states that the manifest's `digest` command prints for each replica.
    async fn compare_printed_states(&self) -> Digests {
        // Skip a run that has already failed. It has its verdict, and a replica may be waiting for
        // a node that is gone.
        let is_broken = !self.course.is_well() || self.has_lost_node();
        // The user's last test command may have destroyed data on purpose.
        let may_lack_data = self.tests.as_ref().is_some_and(|it| it.may_destroy_data());
        if is_broken || may_lack_data {
            return Digests::Skipped;
        }
        printed_states::compare(&self.running.live.run, self.plan.load.settle).await
    }

    /// Returns the time for which a lagging node may make no progress.
    fn catch_up_limit(&self) -> Duration {
        // Nodes of a cluster that did not recover are not blamed for being behind.
        if self.course.recovered.is_none() {
            return self.plan.deadlines.after_crash();
        }
        self.limit_for(10 * self.election_timeout())
    }

    fn election_timeout(&self) -> Duration {
        // `blocked_after` is defined as two election timeouts.
        self.plan.system.blocked_after() / 2
    }

    /// Returns the usual time limit, or `needed` if the system is known to need longer.
    ///
    /// A node may be *lost*: it has exited without being asked to. That is already a violation, and
    /// the node will not come back. So only the *short limit* applies then.
    fn limit_for(&self, needed: Duration) -> Duration {
        if self.has_lost_node() {
            self.plan.deadlines.after_crash()
        } else {
            self.plan.deadlines.service().max(needed)
        }
    }

    /// Deducts from a limit the time for which the check after a round has already waited for this
    /// symptom to end. Always leaves the short limit, unless `limit` itself is shorter.
    fn less_earlier_wait(&self, limit: Duration, symptom: &Symptom) -> Duration {
        let least = limit.min(self.plan.deadlines.after_crash());
        limit
            .saturating_sub(self.course.time_waited_with(symptom))
            .max(least)
    }
}

/// An overloaded host can excuse a missed limit, which makes the verdict unknown. Withdraws that
/// excuse for a phase if `extra` has given the nodes the lost time, and they made no progress in
/// it.
fn note_ruled_out_overload(course: &mut Course, phase: Phase, extra: &ExtraTime<'_>) {
    if extra.is_made_up {
        course.made_up_waits.push(phase);
    }
}

/// Waits until every node has the last known message of each log. Only the workload `log` has such
/// `awaited_reads`, and needs this wait before its final reads.
async fn await_log_catch_up(run: &RunState, deadlines: Deadlines) {
    let awaited = run.workload().awaited_reads();
    let is_empty = |it: &Value| *it == Value::Null || *it == Value::List(Vec::new());
    let until = Instant::now() + deadlines.log_catch_up();
    probes::await_values(run, &awaited, until, is_empty).await;
}
