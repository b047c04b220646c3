//! Takes a running load through its scenarios.
//!
//! After each round, the system must work again. If it does not, no later fault may cure it:
//! the load ends, and the phases after the heal collect the evidence.
//!
//! | module | holds |
//! |---|---|
//! | `generated`, `casting` | the usual scenarios, and what their scripts get to know |
//! | `listed`, `timed`, `make_up` | the scripts of a file, of a schedule, and for faults that tested too little |
//! | `stage` | the load as the player sees it |
//! | `failover`, `leader_claims` | the wait until other nodes have taken over |
//! | `health` | the check that the system works again |
//! | `time_budget`, `failover_limits` | which attempts there is time for, and how long they wait |
//! | `journal`, `tally` | the scripts and faults as they were played, and the result of each scenario |

mod casting;
mod failover;
mod failover_limits;
mod generated;
pub mod health;
pub mod journal;
mod leader_claims;
mod listed;
mod make_up;
mod stage;
pub mod tally;
mod time_budget;
mod timed;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use tribunal_nemesis::nemesis::HeldFault;
use tribunal_record::course::Breakdown;
use tribunal_scripts::Script;
use tribunal_scripts::player::{self, Miss, MissedStep, NodeOrder, Stage};
use tribunal_scripts::scenarios::{Attempt, Layout, RANDOM, Rank};

use self::failover::Takeover;
use self::failover_limits::FailoverLimits;
use self::health::{Depth, Health};
use self::journal::FaultJournal;
use self::leader_claims::LeaderClaims;
use self::tally::ScenarioTally;
use self::time_budget::TimeBudget;
use super::minority_loss::SurvivorWatch;
use super::overtime::RunningLoad;

/// Before the first fault, the nodes must have data to lose, and must have shown their usual calls.
const WARM_UP: Duration = Duration::from_millis(700);

/// It outlives the future that drives it, which Ctrl-C or a violation may drop at any point.
pub struct ScenarioRun<'a> {
    pub load: RunningLoad<'a>,
    pub journal: FaultJournal,
    pub tally: ScenarioTally,
    pub breakdown: Option<Breakdown>,
    pub survivors: SurvivorWatch,
    /// Whether a check between rounds has found a violation in the history.
    pub is_refuted: bool,
    /// The reason why a script of the plan has not had its rounds.
    pub unreached: Option<String>,
    /// The time of the schedule at which the current round began, and its faults by id.
    round_began: Duration,
    handles: BTreeMap<u64, HeldFault>,
    seen: RoundSightings,
    leaders: Mutex<LeaderClaims>,
    layout: Layout,
    health: Health<'a>,
    budget: TimeBudget,
    failovers: FailoverLimits,
    /// The attempts whose clock nobody reads, or whose edge nobody uses.
    unused: Vec<Attempt>,
    /// The place of the next fault within a test suite, from 0 to 1.
    suite_offset: f64,
}

/// The results of the waits of the current round.
#[derive(Default)]
struct RoundSightings {
    has_write_traffic: bool,
    takeover: Option<Takeover>,
}

impl<'a> ScenarioRun<'a> {
    pub fn new(load: RunningLoad<'a>, journal: FaultJournal) -> ScenarioRun<'a> {
        ScenarioRun {
            layout: load.plan.layout(),
            health: Health::new(load),
            budget: TimeBudget::new(load.plan, load.began),
            suite_offset: casting::first_offset(load.plan.seed),
            tally: ScenarioTally::default(),
            breakdown: None,
            survivors: SurvivorWatch::default(),
            is_refuted: false,
            unreached: None,
            round_began: Duration::ZERO,
            handles: BTreeMap::new(),
            seen: RoundSightings::default(),
            leaders: Mutex::default(),
            failovers: FailoverLimits::default(),
            unused: Vec::new(),
            journal,
            load,
        }
    }

    /// Returns when the load can end.
    pub async fn run(&mut self) -> anyhow::Result<()> {
        let faults = &self.load.plan.faults;
        let mut has_ended = false;
        match &faults.playlist {
            Some(playlist) => self.run_listed(playlist).await?,
            None if faults.has_scripts() => self.run_generated().await?,
            None => has_ended = self.run_whole_schedule().await?,
        }
        let has_verdict = self.breakdown.is_some() || self.is_refuted || self.unreached.is_some();
        if has_verdict || faults.has_steps() && self.is_broken() {
            return Ok(());
        }

        // Nothing may follow the last fault that could wake up a queue.
        if self.layout.has_jobs && !faults.has_scripts() && self.journal.len() > 0 {
            return Ok(());
        }

        if !has_ended {
            self.load.await_end().await;
        }
        if self.journal.len() > 0 && self.load.run().exposure().open_faults().is_empty() {
            self.check(RANDOM, Depth::EndOfLoad).await?;
        }
        if faults.is_drawn() {
            self.run_make_up_rounds().await?;
        }
        if faults.has_scripts() {
            self.run_ranks(0, &[Rank::Last]).await?;
        }
        Ok(())
    }

    async fn warm_up(&mut self) {
        self.health.take_baseline().await;
        // Services have had their clients already, to show their edges.
        let plan = self.load.plan;
        let has_had_clients = self.layout.is_composed() && plan.faults.is_drawn();
        if plan.load.pressure.0.is_zero() && !has_had_clients {
            sleep(WARM_UP).await;
        }
    }

    /// Plays a generated script whose faults the judge looks at, whether the round counts or not.
    pub async fn play_once(&mut self, script: &Script) -> anyhow::Result<()> {
        let index = self.journal.save_script(script, self.load.folder)?;
        let order = self.node_order(&script.name, 0);
        self.play_round(script, index, &order, true).await.map(drop)
    }

    /// `index` is that of the script in the campaign file, if it is there. A round counts only if it
    /// `has_traffic`.
    async fn play_round(
        &mut self,
        script: &Script,
        index: Option<usize>,
        order: &NodeOrder,
        has_traffic: bool,
    ) -> anyhow::Result<Result<(), MissedStep>> {
        self.handles.clear();
        self.seen = RoundSightings::default();
        self.leaders.lock().begin_round();
        self.round_began = self.journal.now();
        if let Some(index) = index {
            let round = self.journal.begin_round(script, index);
            self.load
                .run()
                .progress
                .set_scenario(&format!("{} #{round}", script.name));
        }

        let mut result = Box::pin(player::play(&script.steps, order, self)).await;
        if !has_traffic {
            let miss = Miss::Goal("the test sent no request".to_owned());
            result = result.and(Err(MissedStep { position: 0, miss }));
        }

        self.journal
            .end_round(result.as_ref().err().map(|it| it.position));
        self.journal.save_if_due(self.load.folder)?;
        Ok(result)
    }

    async fn check(&mut self, after: &str, depth: Depth) -> anyhow::Result<()> {
        if !self.is_broken() {
            self.breakdown = self.health.check(after, depth).await?;
        }
        Ok(())
    }

    fn has_lost_node(&self) -> bool {
        !self.load.exits.is_empty()
    }
}
