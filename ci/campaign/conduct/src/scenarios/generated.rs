//! Lets the usual scenarios write their scripts, and plays each at once.
//!
//! ```text
//!   ┌─> crash, failover ── a turn of each other ── random faults ── the rest ─┬── everything restarts
//!   └──────────────────────────── while time is left ─────────────────────────┘
//! ```

use tokio::time::Instant;
use tribunal_nemesis::FaultKind;
use tribunal_scripts::Script;
use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::scenarios::{
    Attempt, ESSENTIAL, Evidence, FAILOVER, PlannedAttempt, RANDOM, Rank, plan_pass,
};

use super::ScenarioRun;
use super::failover::Takeover;
use super::health::Depth;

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
            self.run_ranks(pass, &[Rank::Essential, Rank::First])
                .await?;
            if pass > 0 || !is_random_first {
                self.run_random_pass(pass).await?;
            }
            self.run_ranks(pass, &[Rank::Basic, Rank::Further, Rank::Spare])
                .await?;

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
        let all = plan_pass(&self.layout, self.load.plan.seed, pass);
        for (position, planned) in all.iter().enumerate() {
            let attempt = &planned.attempt;
            if self.is_broken() || !ranks.contains(&attempt.rank) || self.is_unused(attempt) {
                continue;
            }

            let (rank, ahead) = if pass == 0 {
                (attempt.rank, &all[position..])
            } else {
                (Rank::Spare, &[][..])
            };
            self.load
                .run()
                .progress
                .set_time_left(self.budget.estimate_rest(ahead));
            self.run_attempt(planned, rank).await?;
        }
        Ok(())
    }

    async fn run_attempt(&mut self, planned: &PlannedAttempt, rank: Rank) -> anyhow::Result<()> {
        let PlannedAttempt {
            scenario, attempt, ..
        } = planned;
        let (began, faults_before) = (Instant::now(), self.journal.len());

        for turn in planned.first_turn.. {
            let is_repetition = turn >= attempt.turns;
            if self.is_broken() || is_repetition && began.elapsed() >= attempt.repeats_for {
                break;
            }

            let mut result = Err(Miss::NoTime);
            let timeouts_before = self.load.run().meter().timeouts;
            if self.budget.begin_turn(self.urgency(planned, rank, turn)) {
                result = self.run_turn(planned, turn).await?;
            }
            let is_last = match result {
                Err(Miss::NoTime) => true,
                // The next turn waits for another output.
                Err(Miss::NotApplicable(_)) => attempt.kind != FaultKind::CrashAt,
                _ => false,
            };

            // Nobody was promised a spare attempt, or one more repetition.
            if result.is_ok() || rank != Rank::Spare && !is_repetition {
                let has_timeout = self.load.run().meter().timeouts > timeouts_before;
                self.count_turn(planned, result, has_timeout);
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

    /// The rank by which a turn gets its time. No run should end without an essential scenario, or
    /// without the first restart.
    fn urgency(&self, planned: &PlannedAttempt, rank: Rank, turn: usize) -> Rank {
        let is_needed = match rank {
            Rank::Basic => {
                ESSENTIAL.contains(&planned.scenario)
                    && self
                        .tally
                        .is_open(planned.scenario, planned.attempt.service)
            }
            Rank::Closing => turn == 0 && self.load.plan.time.can_grow,
            _ => false,
        };
        if is_needed { Rank::First } else { rank }
    }

    fn count_turn(
        &mut self,
        planned: &PlannedAttempt,
        result: Result<(), Miss>,
        has_timeout: bool,
    ) {
        let attempt = &planned.attempt;
        let service = &self.layout.services[attempt.service];
        let last_fault = self.handles.keys().last().and_then(|id| self.report(*id));
        let has_effect = last_fault.is_some_and(|it| it.effective);
        let turns = self.tally.at(planned.scenario, attempt.service);
        let seen = std::mem::take(&mut self.seen);

        if planned.scenario == FAILOVER
            && let Some(takeover) = seen.takeover
            && result != Err(Miss::NoTime)
            && has_effect
        {
            match (takeover, &service.leader) {
                (Takeover::Seen, _) => turns.add(Ok(())),
                (Takeover::Unnoticed, None) => turns.add_unnoticed_failover(service.nodes.len()),
                (Takeover::Unnoticed, Some(_)) => turns.add(Err(Miss::Goal(
                    "no key stalled, and no role moved".to_owned(),
                ))),
            }
            // If no client has asked the old leader afterwards, there still was a failover.
            if result.is_err() {
                turns.add(result);
            }
            return;
        }

        match (attempt.evidence, &result) {
            (None, _) | (_, Err(Miss::NoTime)) => {}
            (Some(Evidence::WriteTraffic), Ok(())) => {
                turns.add_evidence(Evidence::WriteTraffic, seen.has_write_traffic);
                if !seen.has_write_traffic {
                    return;
                }
            }
            (Some(Evidence::Timeout), Ok(())) => turns.add_evidence(Evidence::Timeout, has_timeout),
            (Some(Evidence::RareCall), _) => turns.add_evidence(Evidence::RareCall, result.is_ok()),
            (Some(_), Err(_)) => {}
        }
        turns.add(result);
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
            ..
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
