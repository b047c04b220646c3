//! Provides the two sides of [the loop of rounds](crate::rounds) in a real run. The *supply* hands
//! out scripts, which are lists of steps. The *stage* is the running cluster as the player sees it:
//! `tribunal_scripts::player` takes the steps of a script, and asks the stage to inject faults and
//! to wait.
//!
//! Of the supply's sources, `generated` writes the usual scenarios, `listed` plays the scripts of a
//! file, `timed` plays a schedule, and `make_up` repeats faults that tested too little.
//!
//! | module | holds |
//! |---|---|
//! | `supply` | the order in which a load gets its scripts from the modules of the next row |
//! | `generated`, `listed`, `timed`, `make_up` | the usual scenarios; the scripts of a file, of a schedule, and for faults that tested too little |
//! | `casting` | the facts about the run that a generated script gets |
//! | `stage` | the load as the player sees it |
//! | `operator`, `step_process`, `log_watch` | the commands, starts and log lines of a script |
//! | `failover`, `leader_claims` | the wait until other nodes have taken over |
//! | `ballast`, `catch_up` | the writes that make a system large, and the wait for replicas |
//! | `time_budget`, `failover_limits` | the attempts that fit into the time, and the limits of their waits |
//! | `journal`, `tally`, `summary_line` | the scripts and faults as they were played, and the result of each scenario |

mod ballast;
mod casting;
mod catch_up;
mod failover;
mod failover_limits;
mod generated;
pub mod journal;
mod leader_claims;
pub mod listed;
mod log_watch;
mod make_up;
mod operator;
mod stage;
mod step_process;
mod summary_line;
pub mod supply;
pub mod tally;
mod time_budget;
pub mod timed;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tribunal_cluster::client_gate::PauseGuard;
use tribunal_cluster::readiness;
use tribunal_nemesis::Healing;
use tribunal_nemesis::nemesis::HeldFault;
use tribunal_nemesis::schedule::Schedule;
use tribunal_record::course::{Breakdown, Course, MinorityLoss, Symptom};
use tribunal_scripts::player::{self, Miss, MissedStep};
use tribunal_scripts::scenarios::Layout;

use self::failover::{MissedFailover, Takeover};
use self::failover_limits::FailoverLimits;
use self::journal::FaultJournal;
use self::leader_claims::LeaderClaims;
use self::operator::LiveOperator;
use self::summary_line::SummaryLine;
use self::tally::ScenarioTally;
use self::time_budget::TimeBudget;
use crate::contention::Contention;
use crate::digests;
use crate::idle_followers::find_idle_follower;
use crate::jobs::JobWatch;
use crate::overtime::RunningLoad;
use crate::rounds::{Round, RoundResult, RoundStage, Timing};

/// The time that a node gets to begin work on a request of a test suite.
const SUITE_CALM: Duration = Duration::from_millis(25);

/// Carries out scripts on the running cluster, and records their results. It outlives the future
/// that drives it, which Ctrl-C or a violation may drop at any point.
pub struct LiveStage<'a> {
    load: RunningLoad<'a>,
    journal: FaultJournal,
    operator: LiveOperator<'a>,
    /// The time at which the current round is abandoned.
    deadline: Option<Instant>,
    /// True if a round has steps left, and its script has `fresh = true`, so that it runs on new
    /// nodes with empty disks.
    is_halfway: bool,
    /// Set if that round will never take its remaining steps. The guard keeps the clients paused.
    abandonment: Option<PauseGuard>,
    /// The extra clients that race for new keys after a step `contention`.
    contention: Option<Contention>,
    tally: ScenarioTally,
    /// The progress line of the current scenario. It is printed when another scenario follows,
    /// because its last round has been checked by then.
    summary: Option<SummaryLine>,
    /// The outcome of the check that the other nodes serve while a minority is down.
    survivors: Option<MinorityLoss>,
    missed_failovers: Vec<MissedFailover>,
    /// The failure to record if a lagging replica has not gained on the others.
    straggler: Option<Breakdown>,
    /// The number of the next write of ballast.
    next_ballast: u64,
    /// The result of healing everything. It is set from that heal until the next fault.
    healing: Option<Healing>,
    /// The time of the schedule at which the current round began. `handles` has its faults by id.
    round_began: Duration,
    handles: BTreeMap<u64, HeldFault>,
    seen: RoundSightings,
    leaders: Mutex<LeaderClaims>,
    layout: Layout,
    budget: TimeBudget,
    failovers: FailoverLimits,
    /// The time of the next fault within one execution of the user's tests, from 0 to 1.
    suite_offset: f64,
}

/// The results of the waits of the current round.
#[derive(Default)]
struct RoundSightings {
    has_write_traffic: bool,
    /// True if the round has run a command or a `start` step.
    has_intervention: bool,
    takeover: Option<Takeover>,
}

impl<'a> LiveStage<'a> {
    pub fn new(load: RunningLoad<'a>, schedule: Schedule) -> LiveStage<'a> {
        LiveStage {
            layout: load.plan.layout(),
            budget: TimeBudget::new(load.plan, load.began),
            suite_offset: casting::first_offset(load.plan.seed),
            tally: ScenarioTally::default(),
            operator: LiveOperator::new(load),
            deadline: None,
            is_halfway: false,
            abandonment: None,
            contention: None,
            summary: None,
            survivors: None,
            missed_failovers: Vec::new(),
            straggler: None,
            next_ballast: 0,
            healing: None,
            round_began: Duration::ZERO,
            handles: BTreeMap::new(),
            seen: RoundSightings::default(),
            leaders: Mutex::default(),
            failovers: FailoverLimits::default(),
            journal: FaultJournal::new(load, schedule),
            load,
        }
    }

    /// Adds the stage's own observations to those of the run, and returns the journal and the
    /// tally.
    pub fn finish(mut self, course: &mut Course) -> (FaultJournal, ScenarioTally) {
        course.is_abandoned = self.abandonment.is_some() || self.must_abandon();
        if course.is_abandoned {
            self.load.nemesis.keep_nodes_down();
        }
        // Record a round that was cut short. `false`: it does not count as having missed a step.
        self.record_round(false);
        self.print_summary();
        course.unmet = self.operator.unmet;
        // Stop after an unmet expectation, because the rest of its script may have been meant to
        // undo some commands.
        course.stopped |= course.unmet.is_some();

        course.survivors = self.survivors;
        course.healing = self.healing.unwrap_or_default();
        course.breakdown = course.breakdown.take().or(self.straggler);
        if let Some(MissedFailover { time, .. }) = self.missed_failovers.pop() {
            let after = Some("a fault".to_owned());
            course.breakdown.get_or_insert(Breakdown {
                after,
                symptom: Symptom::NoFailover,
                time,
            });
        }

        self.journal.cut_round_short();
        (self.journal, self.tally)
    }

    /// Returns whether the system is left in a state that no script intended. A script may have
    /// stopped before a node joined its cluster, or between turning a password on and off. A heal
    /// might then start two clusters, or a check might blame a cluster that still demands the
    /// password.
    fn must_abandon(&self) -> bool {
        let mut late = self.load.plan.late_nodes().into_iter();
        late.any(|node| self.load.live.is_unstarted(node))
            || self.is_halfway && self.operator.has_intervened()
    }

    /// Returns the deadline for a round from a file. Such a round may outlast the time of its run,
    /// but only by the recovery limit.
    fn find_deadline(&self) -> Option<Instant> {
        let plan = self.load.plan;
        self.load
            .began
            .checked_add(plan.time.limit().checked_add(plan.recovery_limit())?)
    }

    /// Waits until the round may begin. Returns false if the round will meet no request.
    async fn await_start(&mut self, round: &Round) -> bool {
        match round.timing {
            Timing::Now | Timing::AsWritten | Timing::RestOfLoad => {}
            Timing::AfterCalm => {
                return self
                    .await_traffic(self.draw_calm(&round.label, round.turn))
                    .await;
            }
            Timing::AfterElections => self.await_leaders().await,
            Timing::At(due) => {
                if self.load.plan.faults.is_drawn() && !self.layout.has_workload {
                    self.await_traffic(SUITE_CALM).await;
                }
                sleep_until(due).await;
            }
        }
        true
    }

    fn begin_round(&mut self, round: &Round) -> anyhow::Result<()> {
        self.handles.clear();
        self.seen = RoundSightings::default();
        self.leaders.lock().begin_round();
        // Faults at their written times count from the start of the load, and not of their round.
        if !matches!(round.timing, Timing::AsWritten | Timing::RestOfLoad) {
            self.round_began = self.journal.now();
        }

        let (script, mut index) = (&round.script, round.index);
        // In a steered run, a soak has written the script, and no user.
        let is_from_file = index.is_some() && !self.load.plan.series.is_steered();
        self.deadline = if is_from_file {
            self.find_deadline()
        } else {
            round.deadline
        };
        self.is_halfway = script.is_fresh;
        self.load
            .nemesis
            .set_exact_targets(is_from_file && !script.has_drawn_nodes);

        // A generated script gets its index when it is added to the campaign file.
        if index.is_none() && script.has_faults() {
            index = self.journal.save_script(script, self.load.folder)?;
        }
        if let Some(index) = index {
            self.summary
                .get_or_insert_with(|| SummaryLine::new(&script.name));
            let number = self.journal.begin_round(script, index);
            self.load
                .run()
                .progress
                .set_scenario(&format!("{} #{number}", script.name));
        }
        Ok(())
    }

    /// Adds the current round to the summary line and the journal. Does nothing between rounds.
    fn record_round(&mut self, is_missed: bool) {
        let commands = self.operator.end_round();
        if let Some(summary) = &mut self.summary
            && self.journal.is_in_round()
        {
            let faults = self
                .handles
                .keys()
                .filter_map(|id| self.load.nemesis.report(*id));
            summary.add_round(faults, commands.len(), is_missed);
        }
        self.journal.add_commands(commands);
    }

    fn print_summary(&mut self) {
        if let Some(summary) = self.summary.take() {
            self.load
                .run()
                .progress
                .print_line(&summary.show(summary.began.elapsed()));
        }
    }

    async fn take_steps(&mut self, round: &Round) -> RoundResult {
        let (load, order) = (self.load, self.node_order(&round.label, round.turn));
        let playing = Box::pin(player::play(&round.script, &order, self));
        if round.timing != Timing::RestOfLoad {
            return playing.await;
        }

        // This round lasts until the load ends, whatever its steps return. The judge reports the
        // faults that had no effect.
        tokio::select! {
            biased;
            _ = playing => load.await_end().await,
            () = load.await_end() => {}
        }
        Ok(())
    }
}

impl RoundStage for LiveStage<'_> {
    async fn play(&mut self, round: &Round) -> anyhow::Result<RoundResult> {
        if self
            .summary
            .as_ref()
            .is_some_and(|it| it.name != round.script.name)
        {
            self.print_summary();
        }
        if self.healing.take().is_some() && !self.load.nemesis.resume().await {
            return Ok(miss_first_step("the cluster was not whole"));
        }
        let has_traffic = self.await_start(round).await;
        self.begin_round(round)?;

        let mut result = self.take_steps(round).await;
        if let Some(wrong) = self.operator.mistake.take() {
            return Err(self
                .load
                .plan
                .refuse_step(round.index.unwrap_or(0), &round.script, wrong));
        }
        if !has_traffic {
            result = result.and(miss_first_step("the test sent no request"));
        }

        self.seen.has_intervention = self.operator.has_intervened();
        self.record_round(result.is_err());
        self.journal
            .end_round(result.as_ref().err().map(|it| it.position));
        if round.script.has_faults() {
            self.journal.save_if_due(self.load.folder)?;
        }
        Ok(result)
    }

    async fn heal(&mut self, round: &Round) {
        // The player heals the faults of other rounds. This one ends with the load, possibly before
        // its faults do.
        if round.timing == Timing::RestOfLoad && self.journal.len() > 0 {
            self.healing = Some(self.load.nemesis.heal_all().await);
        }
    }

    fn has_failed(&self) -> bool {
        !self.load.exits.is_empty()
            || self.operator.unmet.is_some()
            || self.operator.mistake.is_some()
            || self.abandonment.is_some()
            || self.straggler.is_some()
            || self.healing.as_ref().is_some_and(|it| !it.complete())
            || self
                .survivors
                .as_ref()
                .is_some_and(|it| !it.missing.is_empty())
    }

    async fn await_ready_nodes(&self) -> Option<Symptom> {
        // Skip the probe if nothing needs one. The heal of each fault has probed its nodes, and
        // that is enough for a plain cluster whose only clients are the user's tests. A needless
        // probe could pass for a request of those tests.
        let mut faults = self
            .handles
            .keys()
            .filter_map(|id| self.load.nemesis.report(*id));
        let is_verified =
            !self.layout.has_workload && !self.layout.is_composed() && faults.all(|it| it.healed);
        if (self.handles.is_empty() || self.healing.is_some() || is_verified)
            && !self.seen.has_intervention
        {
            return None;
        }
        let deadline = Instant::now() + self.load.run().recovery().limit();
        let ready = readiness::await_nodes(self.load.live, deadline).await;
        ready.err().map(|_| Symptom::NoService)
    }

    async fn await_test(&self) -> Option<Symptom> {
        let tests = self.load.tests?;
        if tests.must_pass_between_faults() && !tests.await_pass().await {
            return Some(Symptom::FailingTest);
        }
        None
    }

    async fn await_background_work(&self) -> anyhow::Result<Option<Symptom>> {
        if let Some(symptom) = find_idle_follower(self.load).await {
            return Ok(Some(symptom));
        }
        match JobWatch::new(self.load.run(), self.load.plan) {
            Some(mut jobs) => jobs.check_workers().await,
            None => Ok(None),
        }
    }

    async fn compare_replicas(&self) -> Option<Symptom> {
        if digests::have_diverged(self.load.live).await {
            return Some(Symptom::DivergedReplicas);
        }
        None
    }
}

fn miss_first_step(why: &str) -> RoundResult {
    Err(MissedStep {
        position: 0,
        miss: Miss::Goal(why.to_owned()),
    })
}
