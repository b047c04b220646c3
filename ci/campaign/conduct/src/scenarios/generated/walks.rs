//! Spreads the rounds of the scenario `walk` among the other rounds of a pass.
//!
//! A walk has a total time, `repeats_for`. Its next round is due once it has had a smaller share of
//! that time than the other rounds have had of `WALK_SPREAD`.

use std::collections::VecDeque;
use std::time::Duration;

use super::attempt::AttemptState;

/// The rounds of a walk are spread over the first part of a pass, in which the other rounds take
/// this long. Most bugs show by then.
const WALK_SPREAD: Duration = Duration::from_secs(20);

/// Half the time of a walk's usual round.
const HALF_WALK_ROUND: Duration = Duration::from_secs(2);

/// The walks of the current pass, with the times that pace them.
#[derive(Default)]
pub(super) struct WalkQueue {
    /// The walk at the front comes next, or has the current round.
    pub(super) attempts: VecDeque<AttemptState>,
    /// The total time of this pass's rounds, without the walks.
    time_of_others: Duration,
    /// The time of the walks in all passes, with their checks.
    pub(super) total_time: Duration,
}

impl WalkQueue {
    pub(super) fn begin_pass(&mut self, attempts: VecDeque<AttemptState>) {
        self.time_of_others = Duration::ZERO;
        self.attempts = attempts;
    }

    /// Returns whether the walk at the front has had less than its share of the time.
    pub(super) fn is_behind(&self) -> bool {
        let Some(walk) = self.attempts.front() else {
            return false;
        };
        // Count the walk up to the middle of its next round, or else every walk would be due at
        // once. For example, a walk of 4 s then begins with a share of 2/4. So it has its only
        // round when the other rounds have had 10 of their 20 s.
        let played = walk.script_time + HALF_WALK_ROUND;
        let share_of_walk = played.div_duration_f64(walk.planned.attempt.repeats_for);
        let share_of_others = self.time_of_others.div_duration_f64(WALK_SPREAD);
        share_of_walk <= share_of_others
    }

    /// Adds the time of a walk's round, and lets the next walk in the queue come first.
    pub(super) fn end_walk_round(&mut self, time: Duration) {
        self.total_time += time;
        self.attempts.rotate_left(1);
    }

    pub(super) fn add_other_round(&mut self, time: Duration) {
        self.time_of_others += time;
    }
}
