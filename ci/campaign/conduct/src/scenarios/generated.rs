//! Lets the usual scenarios write their scripts, and plays each at once.
//!
//! ```text
//!   ┌─> basic attempts ── random faults ── further ones ── spare ones ─┬── everything restarts
//!   └───────────────────────── while time is left ─────────────────────┘
//! ```

use tokio::time::Instant;
use tribunal_nemesis::FaultKind;
use tribunal_scripts::Script;
use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::scenarios::{Attempt, RANDOM, Rank, plan_round};

use super::ScenarioRun;
use super::health::Depth;

/// One attempt of a pass. Its label seeds all its random choices, whatever the others have done.
struct PlannedAttempt {
    scenario: &'static str,
    attempt: Attempt,
    label: String,
}

impl ScenarioRun<'_> {
    pub(super) async fn run_generated(&mut self) -> anyhow::Result<()> {
        self.warm_up().await;

        // Kinds that no script has must not depend on the time that is left.
        let is_random_first = self.load.plan.faults.has_unscripted_kinds();
        if is_random_first {
            self.run_random(&self.journal.planned.clone()).await?;
        }

        for pass in 0.. {
            let faults_before = self.journal.len();
            self.run_ranks(pass, &[Rank::Basic]).await?;
            if pass > 0 || !is_random_first {
                self.run_random_pass(pass).await?;
            }
            self.run_ranks(pass, &[Rank::Further, Rank::Spare]).await?;

            if self.journal.len() == faults_before {
                break;
            }
        }
        self.run_ranks(0, &[Rank::Closing]).await
    }

    async fn run_random_pass(&mut self, pass: u64) -> anyhow::Result<()> {
        if self.is_broken() {
            return Ok(());
        }
        match self.budget.time_for_random(pass) {
            Some(time) => {
                let mut faults = self.load.plan.draw_round(pass, time);
                faults.retain(|it| it.fault != FaultKind::Clock || self.is_any_clock_read());
                return self.run_random(&faults).await;
            }
            None if pass == 0 => self.tally.add(RANDOM, Err(Miss::NoTime)),
            None => {}
        }
        Ok(())
    }

    pub(super) async fn run_ranks(&mut self, pass: u64, ranks: &[Rank]) -> anyhow::Result<()> {
        let all = plan_round(&self.layout, self.load.plan.seed, pass);
        for (position, (scenario, attempt)) in all.into_iter().enumerate() {
            if self.is_broken() || !ranks.contains(&attempt.rank) || self.is_unused(&attempt) {
                continue;
            }

            let label = format!("scenarios/{pass}/{position}");
            let rank = if pass == 0 { attempt.rank } else { Rank::Spare };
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
            if self.is_broken() || is_repetition && began.elapsed() >= attempt.repeats_for {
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
            scenario,
            attempt,
            label,
        } = planned;
        let began = Instant::now();

        let script = Script::generated(scenario, self.write_steps(attempt, label, turn).await);
        if script.steps.is_empty() {
            return Ok(Err(Miss::NotApplicable("needs writes to {data}")));
        }
        let has_traffic = self.await_traffic(self.draw_calm(label, turn)).await;
        let index = self.journal.save_script(&script, self.load.folder)?;
        let played = self
            .play_round(&script, index, &self.node_order(label, turn), has_traffic)
            .await?;
        let result = played.map_err(|it| it.miss);

        let may_be_unused = attempt.kind == FaultKind::Clock || attempt.edge.is_some();
        if may_be_unused && matches!(result, Err(Miss::NotApplicable(_))) {
            self.unused.push(attempt.clone());
        }

        if attempt.rank != Rank::Last {
            self.check(scenario, Depth::Service).await?;
        }
        self.budget.add_turn(began.elapsed());
        Ok(result)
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
}
