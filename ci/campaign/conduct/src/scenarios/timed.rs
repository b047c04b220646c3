//! Plays timed faults: as one script, or in parts at the pace of the system.
//!
//! ```text
//!   faults ── heal ── the system works ── faults ── heal ── the system works ── …
//! ```
//!
//! The later faults wait until it does. Otherwise a slow cluster would never serve, and a kill could cure
//! a service that never recovers by itself.

use std::time::Duration;

use tokio::time::sleep;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_scripts::player::{self, Miss, Stage};
use tribunal_scripts::scenarios::RANDOM;
use tribunal_scripts::timed::{script_of, split_at_heals, split_evenly};

use super::ScenarioRun;
use super::health::Depth;
use super::tally::require_effect;

/// The time that a node gets to begin with a request of a test suite is a quarter of this.
const SUITE_CALM: Duration = Duration::from_millis(100);

impl ScenarioRun<'_> {
    /// Plays the schedule of a load that has no scenarios. Returns whether the load has come to its end.
    pub(super) async fn run_whole_schedule(&mut self) -> anyhow::Result<bool> {
        let (load, faults) = (self.load, self.journal.planned.clone());
        if load.plan.is_paced() && !self.layout.has_jobs {
            self.health.take_baseline().await;
            self.run_in_parts(&faults).await?;
            self.check(RANDOM, Depth::Service).await?;
            return Ok(false);
        }
        if self.layout.has_jobs || load.tests.is_some_and(|it| it.shows_recovery_only()) {
            self.run_in_parts(&faults).await?;
            return Ok(false);
        }

        // The heal at the end of the load ends whatever is late, and the judge reports what had no effect.
        let script = script_of(&faults, Duration::ZERO);
        let order = self.node_order(RANDOM, 0);
        Ok(tokio::select! {
            biased;
            _ = player::play(&script.steps, &order, self) => false,
            () = load.await_end() => true,
        })
    }

    /// Plays these faults between other scenarios.
    pub(super) async fn run_random(&mut self, faults: &[ScheduledFault]) -> anyhow::Result<()> {
        let first = self.journal.len() as u64;
        self.run_in_parts(faults).await?;

        let mut reports = (first..self.journal.len() as u64).filter_map(|id| self.report(id));
        let has_effect = reports.any(|it| it.effective);
        self.tally.add(RANDOM, require_effect(has_effect));
        self.check(RANDOM, Depth::Service).await?;
        self.check(RANDOM, Depth::BackgroundWork).await
    }

    /// The times of the faults count from now.
    async fn run_in_parts(&mut self, faults: &[ScheduledFault]) -> anyhow::Result<()> {
        let plan = self.load.plan;
        let is_drawn = plan.faults.is_drawn();
        let parts = if !is_drawn && plan.is_paced() {
            split_at_heals(faults)
        } else {
            let suite_time = self.load.tests.map(|it| it.suite_time());
            split_evenly(faults, suite_time.unwrap_or_default())
        };

        let mut delay = self.journal.now();
        for part in parts {
            if part.start > 0 {
                self.check(RANDOM, Depth::Service).await?;
                if plan.faults.has_scripts() || self.layout.has_jobs {
                    self.check(RANDOM, Depth::BackgroundWork).await?;
                }
            }
            if is_drawn && part.start > 0 && self.budget.is_overdue_by(plan.deadlines.overtime()) {
                self.tally.add(RANDOM, Err(Miss::NoTime));
                break;
            }
            if self.is_broken() {
                break;
            }

            if is_drawn && !self.layout.has_workload {
                self.await_traffic(SUITE_CALM).await;
            }
            let at = faults[part.start].at;
            sleep((at + delay).saturating_sub(self.journal.now())).await;
            delay = self.journal.now().saturating_sub(at);
            self.play_once(&script_of(&faults[part], at)).await?;
        }
        Ok(())
    }
}
