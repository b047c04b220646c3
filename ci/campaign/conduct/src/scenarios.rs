//! Takes a running load through its scenarios.
//!
//! ```text
//!   ┌─> basic attempts ── random faults ── further ones ── spare ones ─┬── everything restarts
//!   └───────────────────────── while time is left ─────────────────────┘
//! ```
//!
//! After each turn of an attempt, the system must work again. If it does not, no later fault may cure
//! it: the load ends, and the phases after the heal collect the evidence.
//!
//! | module | holds |
//! |---|---|
//! | `steps`, `casting` | one turn of an attempt, and what its script gets to know |
//! | `random`, `parts` | the random faults, and the pace of a schedule |
//! | `health` | the check that the system works again |
//! | `time_budget`, `failover_limits` | which attempts there is time for, and how long they wait |
//! | `journal`, `tally` | the faults as they were carried out, and the result of each scenario |

mod casting;
mod failover_limits;
mod health;
pub mod journal;
mod parts;
mod random;
mod steps;
pub mod tally;
mod time_budget;

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::FaultKind;
use tribunal_plan::scenarios::{Attempt, Layout, RANDOM, Rank, plan_round};
use tribunal_record::course::Breakdown;

use self::failover_limits::FailoverLimits;
use self::health::{Depth, Health};
use self::journal::FaultJournal;
use self::tally::{Miss, ScenarioTally};
use self::time_budget::TimeBudget;
use super::overtime::RunningLoad;

/// Before the first fault, the nodes must have data to lose, and must have shown their usual calls.
const WARM_UP: Duration = Duration::from_millis(700);

/// It outlives the future that drives it, which Ctrl-C or a violation may drop at any point.
pub struct ScenarioRun<'a> {
    pub load: RunningLoad<'a>,
    pub journal: FaultJournal,
    pub tally: ScenarioTally,
    pub breakdown: Option<Breakdown>,
    layout: Layout,
    health: Health<'a>,
    budget: TimeBudget,
    failovers: FailoverLimits,
    /// The attempts whose clock nobody reads, or whose edge nobody uses.
    unused: Vec<Attempt>,
    /// The place of the next fault within a test suite, from 0 to 1.
    suite_offset: f64,
}

/// One attempt of a round. Its label seeds all its random choices, whatever the others have done.
struct PlannedAttempt {
    scenario: &'static str,
    attempt: Attempt,
    label: String,
}

impl<'a> ScenarioRun<'a> {
    pub fn new(load: RunningLoad<'a>, journal: FaultJournal) -> ScenarioRun<'a> {
        ScenarioRun {
            layout: Layout::of(load.plan),
            health: Health::new(load),
            budget: TimeBudget::new(load.plan, load.began),
            suite_offset: casting::first_offset(load.plan.seed),
            tally: ScenarioTally::default(),
            breakdown: None,
            failovers: FailoverLimits::default(),
            unused: Vec::new(),
            journal,
            load,
        }
    }

    /// Returns when the load can end.
    pub async fn run(&mut self) -> anyhow::Result<()> {
        let faults = &self.load.plan.faults;
        if faults.has_scripts() {
            self.run_rounds().await?;
        } else {
            self.run_whole_schedule().await?;
        }
        if self.breakdown.is_some() || faults.has_scripts() && self.has_lost_node() {
            return Ok(());
        }

        // Nothing may follow the last fault that could wake up a queue.
        if self.layout.has_jobs && !faults.has_scripts() && self.journal.len() > 0 {
            return Ok(());
        }

        self.load.await_end().await;
        if faults.is_drawn() {
            self.pursue_effects().await?;
        }
        if faults.has_scripts() {
            self.run_ranks(0, &[Rank::Last]).await?;
        }
        Ok(())
    }

    async fn run_rounds(&mut self) -> anyhow::Result<()> {
        self.health.take_baseline().await;
        // Services have had their clients already, to show their edges.
        if self.load.plan.load.pressure.0.is_zero() && !self.layout.is_composed() {
            sleep(WARM_UP).await;
        }

        // Kinds that no script has must not depend on the time that is left.
        let drawn = self.journal.take_faults();
        let is_random_first = self.load.plan.faults.has_unscripted_kinds();
        if is_random_first {
            self.run_random(drawn).await?;
        }

        for round in 0.. {
            let faults_before = self.journal.len();
            self.run_ranks(round, &[Rank::Basic]).await?;
            if round > 0 || !is_random_first {
                self.run_random_round(round).await?;
            }
            self.run_ranks(round, &[Rank::Further, Rank::Spare]).await?;

            if self.journal.len() == faults_before {
                break;
            }
        }
        self.run_ranks(0, &[Rank::Closing]).await
    }

    async fn run_random_round(&mut self, round: u64) -> anyhow::Result<()> {
        if self.is_over() {
            return Ok(());
        }
        match self.budget.time_for_random(round) {
            Some(time) => {
                let mut faults = self.load.plan.draw_round(round, time);
                faults.retain(|it| it.fault != FaultKind::Clock || self.is_any_clock_read());
                return self.run_random(faults).await;
            }
            None if round == 0 => self.tally.add(RANDOM, Err(Miss::NoTime)),
            None => {}
        }
        Ok(())
    }

    async fn run_ranks(&mut self, round: u64, ranks: &[Rank]) -> anyhow::Result<()> {
        let all = plan_round(&self.layout, self.load.plan.seed, round);
        for (position, (scenario, attempt)) in all.into_iter().enumerate() {
            if self.is_over() || !ranks.contains(&attempt.rank) || self.is_unused(&attempt) {
                continue;
            }

            let label = format!("scenarios/{round}/{position}");
            let rank = if round == 0 {
                attempt.rank
            } else {
                Rank::Spare
            };
            self.run_attempt(
                &PlannedAttempt {
                    scenario,
                    attempt,
                    label,
                },
                rank,
            )
            .await?;
        }
        Ok(())
    }

    async fn run_attempt(&mut self, planned: &PlannedAttempt, rank: Rank) -> anyhow::Result<()> {
        let PlannedAttempt {
            scenario, attempt, ..
        } = planned;
        let (began, faults_before) = (Instant::now(), self.journal.len());

        for turn in 0.. {
            let is_repetition = turn >= attempt.turns;
            if self.is_over() || is_repetition && began.elapsed() >= attempt.repeats_for {
                break;
            }

            let mut result = Err(Miss::NoTime);
            if self.budget.has_time_for(rank) {
                result = self.run_turn(planned, turn).await?;
            }
            let is_last = matches!(result, Err(Miss::NoTime | Miss::NotApplicable(_)));

            // Nobody was promised a spare attempt, or one more repetition.
            if result.is_ok() || rank != Rank::Spare && !is_repetition {
                self.tally.add(scenario, result);
            }
            if is_last {
                break;
            }

            // Each of these turns has another target, which it could cure.
            if turn + 1 < attempt.turns {
                self.check(scenario, Depth::BackgroundWork).await?;
            }
        }

        if self.journal.len() > faults_before && rank != Rank::Last {
            self.check(scenario, Depth::BackgroundWork).await?;
        }
        Ok(())
    }

    async fn run_turn(
        &mut self,
        planned: &PlannedAttempt,
        turn: usize,
    ) -> anyhow::Result<Result<(), Miss>> {
        let PlannedAttempt {
            scenario, attempt, ..
        } = planned;
        let began = Instant::now();
        self.load.run().progress.set_scenario(scenario);

        let script = self.cast(planned, turn).await;
        if script.steps.is_empty() {
            return Ok(Err(Miss::NotApplicable("needs writes to {data}")));
        }
        let has_traffic = self.await_traffic(script.calm).await;
        let mut result = self.play(script).await?;

        let may_be_unused = attempt.kind == FaultKind::Clock || attempt.edge.is_some();
        if may_be_unused && matches!(result, Err(Miss::NotApplicable(_))) {
            self.unused.push(attempt.clone());
        }
        if !has_traffic {
            result = result.and(Err(Miss::Goal("the test sent no request".to_owned())));
        }

        if attempt.rank != Rank::Last {
            self.check(scenario, Depth::Service).await?;
        }
        self.budget.add_turn(began.elapsed());
        Ok(result)
    }

    async fn check(&mut self, after: &'static str, depth: Depth) -> anyhow::Result<()> {
        if !self.is_over() {
            self.breakdown = self.health.check(after, depth).await?;
        }
        Ok(())
    }

    fn is_unused(&self, attempt: &Attempt) -> bool {
        self.unused.iter().any(|other| match &other.edge {
            Some(_) => other.edge == attempt.edge,
            None => (other.service, other.kind) == (attempt.service, attempt.kind),
        })
    }

    fn is_any_clock_read(&self) -> bool {
        let unread = self.unused.iter().filter(|it| it.kind == FaultKind::Clock);
        let all = self
            .layout
            .services
            .iter()
            .filter(|it| it.allows(FaultKind::Clock, 1));
        unread.count() < all.count()
    }

    fn has_lost_node(&self) -> bool {
        !self.load.exits.is_empty()
    }

    /// Whether more faults could only hide what has happened.
    fn is_over(&self) -> bool {
        self.breakdown.is_some() || self.has_lost_node()
    }
}
