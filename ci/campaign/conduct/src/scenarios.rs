//! Plays scenarios on the real cluster. Each round has a *script*, a list of steps such as
//! `partition leader` and `await failover`. [The loop of rounds](crate::rounds) needs two things:
//!
//! - A *supply*, which chooses the script of each round.
//! - A *stage*, which carries it out. That is `LiveStage`, in this file. It lets the *player*
//!   (`tribunal_scripts::player`) interpret the steps, and the player calls back to inject faults
//!   and to wait.
//!
//! For each round, the loop calls the methods of `RoundStage` at the end of this file. `play` sets
//! the round up, takes its steps, and records them. The other methods then check that the system
//! has recovered. `finish` hands the stage's findings to the run.
//!
//! | module of the supply | holds |
//! |---|---|
//! | `supply` | the order in which the four sources of scripts take their turns |
//! | `generated` | the source for the usual scenarios |
//! | `listed` | the source for the scripts of a campaign file |
//! | `timed` | the source for a schedule, which is a list of faults with their times |
//! | `make_up` | the source that repeats faults which tested too little |
//! | `casting` | the facts about the run from which a script is generated |
//! | `time_budget` | the rounds that fit into the time |
//!
//! | module of the stage | holds |
//! |---|---|
//! | `round` | the start, the deadline and the record of one round |
//! | `stage` | the calls of the player |
//! | `operator`, `step_process`, `log_watch` | the steps that run a command, start a node, or wait for a log line |
//! | `failover`, `failover_limits`, `leader_claims` | the wait until other nodes have taken over |
//! | `ballast`, `catch_up` | the writes that make a system large, and the wait for replicas |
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
mod round;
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
use tokio::time::Instant;
use tribunal_cluster::client_gate::PauseGuard;
use tribunal_cluster::readiness;
use tribunal_nemesis::Healing;
use tribunal_nemesis::nemesis::HeldFault;
use tribunal_nemesis::schedule::Schedule;
use tribunal_record::course::{Breakdown, Course, MinorityLoss, Symptom};
use tribunal_scripts::player::{Miss, MissedStep};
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

/// Carries out scripts on the running cluster, and records their results. It outlives the future
/// that drives it, which Ctrl-C or a violation may drop at any point.
pub struct LiveStage<'a> {
    /// The run's plan, cluster and nemesis.
    load: RunningLoad<'a>,
    /// The record of the scripts and faults so far.
    journal: FaultJournal,
    /// Carries out the steps that are no faults: commands, and starts of nodes.
    operator: LiveOperator<'a>,
    /// The time at which the current round is cut short. `begin_round` sets it.
    deadline: Option<Instant>,
    /// True from the start of a round whose script has `fresh = true`, until all its steps have
    /// succeeded. Such a script runs on new nodes, and may change them in ways that no heal undoes.
    has_unfinished_fresh_round: bool,
    /// Set by `note_end_of_steps` if such a round has stopped halfway, and `must_abandon` holds.
    /// The guard keeps the clients paused.
    abandonment: Option<PauseGuard>,
    /// The extra clients that race for new keys after a step `contention`.
    contention: Option<Contention>,
    tally: ScenarioTally,
    /// The progress line of the current scenario. It is printed when another scenario follows,
    /// because its last round has been checked by then.
    summary: Option<SummaryLine>,
    /// A finding of `await_survivors`: how the other nodes served while a minority was down.
    survivors: Option<MinorityLoss>,
    /// A finding of the module `failover`: the promised failovers that did not come in time.
    missed_failovers: Vec<MissedFailover>,
    /// A finding of the module `catch_up`: a lagging replica has not gained on the others.
    straggler: Option<Breakdown>,
    /// The number of the next write that only serves to make the system large.
    next_ballast: u64,
    /// The result of healing everything. It is set from that heal until the next fault.
    healing: Option<Healing>,
    /// The time of the schedule at which the current round began.
    round_began: Duration,
    /// The faults of the current round, by id.
    round_faults: BTreeMap<u64, HeldFault>,
    /// The events of the current round. `begin_round` clears them, and `round_faults` too.
    seen: RoundSightings,
    /// The nodes that have claimed to lead.
    leaders: Mutex<LeaderClaims>,
    /// The services and the workload, as far as scenarios need to know them.
    layout: Layout,
    budget: TimeBudget,
    /// The time limits for failovers, which adapt to the failovers seen so far.
    failovers: FailoverLimits,
    /// If the user's tests are the only clients: the delay before a fault, as a fraction of the
    /// time that the tests take. It changes each time, so that faults hit different parts of the
    /// tests.
    suite_offset: f64,
}

/// The events that were seen in the current round.
#[derive(Default)]
struct RoundSightings {
    /// True if a step `await write-traffic` has succeeded.
    has_write_traffic: bool,
    /// True if the round has run a command or a `start` step.
    has_intervention: bool,
    /// The result of the last step `await failover`.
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
            has_unfinished_fresh_round: false,
            abandonment: None,
            contention: None,
            summary: None,
            survivors: None,
            missed_failovers: Vec::new(),
            straggler: None,
            next_ballast: 0,
            healing: None,
            round_began: Duration::ZERO,
            round_faults: BTreeMap::new(),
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
        // Ctrl-C or a violation may have dropped the round before `abandonment` could be set.
        course.is_abandoned = self.abandonment.is_some() || self.must_abandon();
        if course.is_abandoned {
            self.load.nemesis.keep_nodes_down();
        }
        // Record a round that was cut short. It does not count as having missed a step.
        let is_missed = false;
        self.record_round(is_missed);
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

    /// Returns whether a script has stopped halfway, and left the system in a state that its author
    /// did not intend. The run then gives the cluster up, without a heal or final reads. There are
    /// two cases:
    ///
    /// - A node still waits for the `start` step that joins it to the cluster. A heal would start
    ///   it in some other way, and it might found a second cluster.
    /// - Only some of the script's commands have run. If it has turned a password on and not yet
    ///   off again, the final reads would fail, and the system would be blamed.
    fn must_abandon(&self) -> bool {
        let mut late = self.load.plan.late_nodes().into_iter();
        let has_unstarted_node = late.any(|node| self.load.live.is_unstarted(node));
        let has_run_some_commands =
            self.has_unfinished_fresh_round && self.operator.has_intervened();
        has_unstarted_node || has_run_some_commands
    }

    /// Returns whether all nodes are known to be ready after the current round. Another probe is
    /// best avoided, because it could pass for a request of the user's tests.
    fn are_nodes_known_ready(&self) -> bool {
        // A command or a `start` step may have stopped a node without any fault.
        if self.seen.has_intervention {
            return false;
        }
        let had_no_faults = self.round_faults.is_empty();
        let has_healed_everything = self.healing.is_some();
        if had_no_faults || has_healed_everything {
            return true;
        }

        // The heal of each fault has probed the nodes that it hit, but none of another service.
        // Rely on those probes only if the user's tests are the only clients.
        let mut faults = self
            .round_faults
            .keys()
            .filter_map(|id| self.load.nemesis.report(*id));
        !self.layout.has_workload && !self.layout.is_composed() && faults.all(|it| it.healed)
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
        // After a heal of everything, the nemesis must be allowed to inject faults again. That
        // fails unless the cluster is *whole*: every node is up, and all damage is repaired.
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
        // The player usually heals a round's faults itself. But a round with `RestOfLoad` ends with
        // the load, possibly before its faults do.
        if round.timing == Timing::RestOfLoad && self.journal.len() > 0 {
            self.healing = Some(self.load.nemesis.heal_all().await);
        }
    }

    fn has_failed(&self) -> bool {
        let has_node_exited = !self.load.exits.is_empty();
        let has_script_failed = self.operator.unmet.is_some() || self.operator.mistake.is_some();
        let survivors = self.survivors.as_ref();
        has_node_exited
            || has_script_failed
            || self.abandonment.is_some()
            || self.straggler.is_some()
            || self.healing.as_ref().is_some_and(|it| !it.complete())
            || survivors.is_some_and(|it| !it.missing.is_empty())
    }

    async fn await_ready_nodes(&self) -> Option<Symptom> {
        if self.are_nodes_known_ready() {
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

/// Returns the result of a round that does not count as a test, for a reason that belongs to none
/// of its steps. `Miss::Goal` is the kind of miss that carries a free text.
fn miss_first_step(why: &str) -> RoundResult {
    Err(MissedStep {
        position: 0,
        miss: Miss::Goal(why.to_owned()),
    })
}
