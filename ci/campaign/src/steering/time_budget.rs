//! Divides the time of a soak among its runs.
//!
//! A run with the built-in scenarios would go on until it has played them all. So it may take at
//! most a third of the time that is left. That also holds for the *opening*, the soak's first run,
//! which is repeated if it has missed a scenario.
//!
//! There is a lower limit too. A system that starts slowly gets a longer load, so that the soak
//! does not spend most of its time on starts and checks.

use std::time::Duration;

use tribunal_report::scenarios::{ScenarioReport, ScenarioResult};

use super::Steering;
use super::turns::{CYCLE, SHORT_CYCLE};

/// The built-in scenarios get the time that is left divided by this. They get at least
/// `SCENARIOS_TIME_MIN`, which is the length of a quick system's default run.
const SCENARIOS_DIVISOR: u32 = 3;
const SCENARIOS_TIME_MIN: Duration = Duration::from_secs(60);

impl Steering {
    /// Returns the longest time that one run may spend on the built-in scenarios.
    pub(super) fn time_for_scenarios(&self) -> Duration {
        SCENARIOS_TIME_MIN.max(self.time_left / SCENARIOS_DIVISOR)
    }

    /// Returns the shortest time of load that is worth the start and the checks of a run. For a
    /// slow system, that time is long. But the runs of `SHORT_CYCLE` should still fit, so their
    /// loads together may take at most half of the time that is left.
    pub(super) fn least_load_time(&self) -> Duration {
        let share = self.time_left / (2 * SHORT_CYCLE.len() as u32);
        self.overhead
            .least_load()
            .min(Duration::from_secs(share.as_secs()))
    }

    /// Estimates the time of the next run. `None` during the opening.
    pub fn next_run_time(&self) -> Option<Duration> {
        if self.opening.is_some() {
            return None;
        }
        Some(self.overhead.mean()? + self.least_load_time().max(self.swarm.usual().time.length.0))
    }

    /// Decides after an opening run whether to repeat it. It is repeated if some scenario has not
    /// been reached yet, the last run has reached a new one, and there is time. Otherwise the
    /// opening ends, and a short soak gets `SHORT_CYCLE`.
    ///
    /// With `--faults all`, the opening is never repeated. One run then takes minutes, and spends
    /// half of its time on random faults. A second would leave a short soak no time to aim, so the
    /// missing scenarios are left to blind runs.
    pub(super) fn advance_opening(&mut self, scenarios: &[ScenarioReport]) {
        let Some(reached) = &mut self.opening else {
            return;
        };
        let with = |result| scenarios.iter().filter(move |it| it.result == result);

        let reached_before = reached.len();
        reached.extend(with(ScenarioResult::Reached).map(|it| it.name.clone()));
        let is_complete = with(ScenarioResult::NotReached).all(|it| reached.contains(&it.name));
        let passed = self.limit - self.time_left;
        // The opening's share must have room for a second run like the first.
        let is_share_used_up = 2 * passed > self.limit / SCENARIOS_DIVISOR;
        let has_time = !self.swarm.usual().faults.has_all_kinds && !is_share_used_up;
        let has_reached_more = reached.len() > reached_before;
        if !is_complete && has_reached_more && has_time {
            return;
        }

        self.opening = None;
        let cycle_time = CYCLE.len() as u32 * self.next_run_time().unwrap_or(passed);
        if cycle_time > self.time_left {
            self.extra_turns = SHORT_CYCLE.into();
        }
    }
}
