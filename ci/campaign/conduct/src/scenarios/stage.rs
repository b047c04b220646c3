//! Implements `Stage` for a running load. The *player* (`tribunal_scripts::player`) interprets the
//! steps of a scenario's script, and calls these methods to inject faults and to wait for the
//! system. The trait documents them. Most pass the call on to the nemesis or the clients, and add
//! to the `journal`, the record of what was played.
//!
//! A step that does not do what it says returns a `Miss`, and its round does not count. With
//! `Miss::Goal`, the step should have worked, and the report says "not reached". With
//! `Miss::NotApplicable`, the run gave it nothing to hit, and the report says "not tried".
//!
//! `start` begins a fault at once. That fault either has a length, or is *held* until a later step
//! releases it. `start_timed` takes faults that have their own times within the round.
//! The module `injection` has both.

mod injection;

use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tribunal_cluster::client_gate::PauseGuard;
use tribunal_nemesis::schedule::{LastFault, ScheduledFault, stream};
use tribunal_nemesis::{Cluster, FaultKind, FaultReport, Node, Outcome};
use tribunal_scripts::fault_step::FaultStep;
use tribunal_scripts::observations::Goal;
use tribunal_scripts::player::{Miss, Operator, Stage};
use tribunal_scripts::scenarios::Evidence;
use tribunal_scripts::wait::{Ballast, Wait};

use super::LiveStage;
use crate::contention::{Contention, ContestPace, limit_rate};
use crate::minority_loss;
use crate::rounds::RoundStage;

/// The time within which a client that has timed out sends its next request.
const NEXT_REQUEST_WITHIN: Duration = Duration::from_secs(1);

impl LiveStage<'_> {
    /// Returns the fault under which the step `await survivors` demands service from the other
    /// nodes. Returns `None` if they need not serve under `fault`.
    fn fault_to_survive(&self, fault: &ScheduledFault) -> Option<LastFault> {
        let plan = self.load.plan;
        // The schedule's `last` fault is the fault of the scenario `minority-down`. It is tested
        // even if it exceeds the contract, because the verdict later excuses violations under such
        // faults. In a generated script, it is the only fault with this step. A script from a file
        // may have the step for another fault, so compare the targets.
        let is_from_file = plan.faults.playlist.is_some();
        let is_this_fault = |last: &LastFault| !is_from_file || last.targets == fault.targets;
        let minority_down = self.journal.schedule.last.clone().filter(is_this_fault);
        minority_down.or_else(|| plan.promised_survival(fault))
    }
}

impl Stage for LiveStage<'_> {
    type LoadPause = PauseGuard;

    async fn pause_load(&mut self) -> Result<PauseGuard, Miss> {
        let (pause, is_idle) = self.load.run().gate.close(self.request_limit()).await;
        self.load.run().meter().note_pause();
        if !is_idle {
            return Err(Miss::Goal("some requests stayed open".to_owned()));
        }
        Ok(pause)
    }

    fn begin_contention(&mut self, gap: Duration) {
        let plan = self.load.plan;
        let label = format!("contention/{}", self.journal.len());
        let latency = self.load.run().meter().usual_latency();
        let pace = ContestPace {
            rng: stream(plan.seed, &label),
            rate: limit_rate(plan.load.rate, latency),
            gap,
        };
        self.contention = Some(Contention::start(self.load.run(), pace));
    }

    fn note_step(&mut self, position: usize) {
        self.journal.note_step(position);
        self.operator.position = position;
    }

    fn note_skip(&mut self, position: usize) {
        self.journal.note_skip(position);
    }

    async fn note_end_of_steps(&mut self, have_all_succeeded: bool) {
        self.contention = None;
        if have_all_succeeded && !self.has_failed() {
            self.has_unfinished_fresh_round = false;
        }
        // A script with `fresh = true` runs on new nodes, and may change them for good. If it has
        // stopped after some of its commands, or before a node's first start, `must_abandon` holds.
        // No heal undoes that, so give the cluster up: restart no node, and keep the clients
        // paused.
        if self.has_unfinished_fresh_round && self.must_abandon() {
            self.load.nemesis.keep_nodes_down();
            let (pause, _) = self.load.run().gate.close(Duration::ZERO).await;
            self.abandonment = Some(pause);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    fn operator(&mut self) -> &mut dyn Operator {
        &mut self.operator
    }

    fn is_running(&self, node: Node) -> bool {
        self.load.live.is_running(node)
    }

    fn links_cut_by(&self, id: u64) -> Vec<(Node, Node)> {
        let links = self.load.nemesis.links_cut_by(id);
        links.iter().map(|link| (link.from, link.to)).collect()
    }

    fn last_sent(&self, node: Node) -> Option<Instant> {
        self.load.live.network().last_sent(node).map(Instant::from)
    }

    fn is_broken(&self) -> bool {
        self.has_failed()
    }

    fn recovery_limit(&self) -> Duration {
        self.load.plan.recovery_limit()
    }

    fn request_limit(&self) -> Duration {
        self.load.plan.load.timeout.0 + NEXT_REQUEST_WITHIN
    }

    async fn leader_among(&self, nodes: &[Node]) -> Option<Node> {
        let leaders = self.load.live.leaders_among(nodes).await;
        self.leaders
            .lock()
            .choose(self.layout.service_of(nodes), &leaders)
    }

    async fn current_leaders(&self, nodes: &[Node]) -> Vec<Node> {
        let leaders = self.load.live.leaders_among(nodes).await;
        self.leaders
            .lock()
            .current(self.layout.service_of(nodes), leaders)
    }

    fn allows(&self, faults: Vec<ScheduledFault>) -> bool {
        let plan = self.load.plan;
        plan.faults.is_beyond_contract || plan.system.allows_together(&faults)
    }

    fn start(&mut self, fault: ScheduledFault, step: &FaultStep) -> u64 {
        self.begin_fault(fault, step)
    }

    fn start_timed(&mut self, faults: Vec<ScheduledFault>, within: Option<Duration>) -> Range<u64> {
        self.begin_timed_faults(faults, within)
    }

    fn release(&mut self, id: u64) {
        self.journal.note_release(id);
        self.round_faults[&id].release();
    }

    async fn await_in_place(&self, id: u64) -> bool {
        self.round_faults[&id].is_in_place_in_time().await
    }

    async fn await_end(&self, id: u64) {
        self.round_faults[&id].await_end().await;
    }

    fn has_ended(&self, id: u64) -> bool {
        self.round_faults[&id].is_over()
    }

    fn report(&self, id: u64) -> Option<FaultReport> {
        self.load.nemesis.report(id)
    }

    fn explain_no_effect(&self, report: &FaultReport) -> Miss {
        let is_installed = report.outcome == Outcome::Installed;
        let is_between_services = report.fault == FaultKind::Partition && self.layout.is_composed();
        // In a script from a file (a `playlist`), the user has asked for this very fault. Its miss
        // counts, with the nemesis's own reason.
        if let (Some(_), Some(reason)) = (&self.load.plan.faults.playlist, &report.reason) {
            Miss::Goal(reason.clone())
        } else if report.has_missed_moment() {
            // The trigger point never came.
            Miss::NotApplicable("needs frequent calls on files")
        } else if report.fault == FaultKind::CrashAt {
            // The node was to crash after a certain message or write, and had too few of them.
            Miss::NotApplicable("needs a higher --rate")
        } else if is_installed && report.fault == FaultKind::Clock {
            Miss::NotApplicable("needs a node that reads its clock")
        } else if is_installed && (report.fault.is_on_clients() || is_between_services) {
            Miss::NotApplicable("needs traffic between two services")
        } else {
            Miss::Goal(format!("a {} had no effect", report.fault))
        }
    }

    async fn await_goal(&self, goal: Goal, away: &[Node], limit: Duration) -> bool {
        self.load.run().await_goal(goal, away, limit).await
    }

    async fn await_write_traffic(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss> {
        if timeout(limit, self.await_part_in_write(nodes))
            .await
            .is_err()
        {
            return Err(Miss::Goal(
                Evidence::WriteTraffic.describe_lack().to_owned(),
            ));
        }
        self.seen.has_write_traffic = true;
        Ok(())
    }

    /// Writes data that only serves to make the system large.
    async fn add_ballast(
        &mut self,
        ballast: Ballast,
        away: &[Node],
        limit: Duration,
    ) -> Result<(), Miss> {
        self.write_ballast(ballast, away, limit).await
    }

    async fn await_catch_up(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss> {
        for node in nodes {
            self.await_replica(*node, limit).await?;
        }
        Ok(())
    }

    async fn await_failover(
        &mut self,
        wait: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
    ) -> Result<(), Miss> {
        self.seen.takeover = Some(self.await_takeover(wait, away, only_fault).await?);
        Ok(())
    }

    async fn await_survivors(&mut self, fault: &ScheduledFault) -> Result<(), Miss> {
        let (plan, run) = (self.load.plan, self.load.run());

        let Some(to_survive) = self.fault_to_survive(fault) else {
            return Err(Miss::NotApplicable("needs nodes that it can spare"));
        };

        // With fewer clients than nodes, the fault may hit all nodes that have a client. Nobody
        // would then ask the survivors.
        let mut with_client = run.client_plans().iter().take(plan.load.concurrency.into());
        if with_client.all(|it| to_survive.nodes().contains(&it.node)) {
            return Err(Miss::NotApplicable("needs a higher --concurrency"));
        }

        let loss = minority_loss::await_survivors(plan, run, to_survive).await;
        match self.survivors.insert(loss).missing.first() {
            Some(why) => Err(Miss::Goal(why.clone())),
            None => Ok(()),
        }
    }
}
