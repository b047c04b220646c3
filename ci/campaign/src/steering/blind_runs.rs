//! Builds the runs of a soak that aim at no trigger point. The `Swarm` varies the usual plan, and
//! this file fits the result into the soak's time.
//!
//! A blind run has one to six kinds of fault, and 1, 3 or 6 times the usual number of clients. Its
//! rate is 500, 2,000 or 10,000 operations a second, and 500 with large values.
//!
//! A *walk* plays only the scenario `walk`, with new parameters in each round.

use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_plan::scenarios::OnlyRandom;
use tribunal_plan::series::{DrawnParts, FileWatch, SeriesState};
use tribunal_terminal::units::Time;

use super::{ChosenRun, Steering};

/// One in this many blind runs also plays the built-in scenarios. The others have more time for
/// random faults.
const SCRIPT_PERIOD: usize = 3;

/// The length of a walk. It is long enough that the start and the final reads take little of the
/// run.
const WALK_TIME: Duration = Duration::from_secs(50);

impl Steering {
    /// Returns a run with random faults and options.
    pub(super) fn draw_blind(&mut self, seed: u64) -> ChosenRun {
        let mut drawn = self.swarm.draw(seed, self.among_shards(self.blind_runs));
        self.blind_runs += 1;
        if !self.blind_runs.is_multiple_of(SCRIPT_PERIOD) {
            // Turn off the scenarios for this run, with the soak as the reason.
            drawn
                .plan
                .faults
                .only_random
                .get_or_insert(OnlyRandom::Soak);
        }
        // `at_least` lengthens a short load, and `most` cuts the scenarios short.
        drawn.plan.time = drawn.plan.time.at_least(self.least_load_time());
        drawn.plan.time.most = self.time_for_scenarios();

        // Look for trigger points among the file operations, except in the first turn. A soak
        // without scenarios has no opening, so only that turn shows if the nodes start without
        // interception. `cycle_turns` already includes the current turn.
        let is_after_first_turn = self.cycle_turns > 1;
        if self.memory.is_some() && is_after_first_turn {
            self.watch_files(&mut drawn.plan, FileWatch::WithoutWrites);
        }
        ChosenRun::blind(drawn)
    }

    /// Returns a run that only walks. `None` if the soak has no scripts, or its system cannot walk.
    pub(super) fn walk(&self, seed: u64) -> Option<ChosenRun> {
        // Begin with the usual plan, as the opening does.
        let mut drawn = self.swarm.opening(seed);
        let plan = &mut drawn.plan;
        if !plan.faults.has_scripts() || !plan.can_walk() {
            return None;
        }

        plan.faults.is_only_walk = true;
        // The time can grow unless the user has set `--time`.
        if plan.time.can_grow {
            let time = WALK_TIME
                .max(self.least_load_time())
                .min(self.time_for_scenarios());
            plan.time.length = Time(time);
            plan.time.most = time;
        }

        leave_faults_to_other_runs(plan);
        Some(ChosenRun::blind(drawn))
    }
}

/// Lets a run be valid without injecting every kind of fault in its plan. The verdict demands that
/// only of kinds that the user chose, so this records that the soak has chosen them.
fn leave_faults_to_other_runs(plan: &mut Plan) {
    plan.series = SeriesState::InSeries(DrawnParts {
        has_faults: true,
        ..DrawnParts::default()
    });
}
