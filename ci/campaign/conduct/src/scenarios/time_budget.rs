//! Decides which attempts there is time for.

use std::time::Duration;

use tokio::time::Instant;
use tribunal_plan::Plan;
use tribunal_scripts::scenarios::Rank;

/// Without `--time`, the first round may last so long. With the start and the final reads of a slow
/// system, the run then ends within three minutes.
const FIRST_ROUND_MAX: Duration = Duration::from_secs(110);

/// The random faults of one round take a tenth of the load, within these limits.
const RANDOM_MIN: Duration = Duration::from_secs(3);
const RANDOM_MAX: Duration = Duration::from_secs(20);

/// The closing restarts take about as long as so many other turns.
const CLOSING_TURNS: u32 = 2;

/// A stall that begins at the last moment overruns the budget by so much. The restarts still follow it.
const CLOSING_GRACE: Duration = Duration::from_secs(8);

pub struct TimeBudget {
    began: Instant,
    /// Rounds are repeated until then.
    length: Duration,
    limit: Duration,
    turns: u32,
    time_of_turns: Duration,
}

impl TimeBudget {
    pub fn new(plan: &Plan, began: Instant) -> TimeBudget {
        let length = plan.time.length.0;
        let limit = if plan.time.can_grow {
            FIRST_ROUND_MAX.max(2 * length)
        } else {
            length
        };
        TimeBudget {
            began,
            length,
            limit,
            turns: 0,
            time_of_turns: Duration::ZERO,
        }
    }

    /// No scenario waits for a failover beyond this. One that has begun may use half of the reserve.
    pub fn end(&self) -> Instant {
        self.began + self.limit - self.reserve() / 2
    }

    pub fn add_turn(&mut self, time: Duration) {
        self.turns += 1;
        self.time_of_turns += time;
    }

    pub fn has_time_for(&self, rank: Rank) -> bool {
        !self.time_left_for(rank).is_zero()
    }

    pub fn time_for_random(&self, round: u64) -> Option<Duration> {
        let left = self.time_left_for(if round == 0 {
            Rank::Further
        } else {
            Rank::Spare
        });
        if left < RANDOM_MIN {
            return None;
        }
        Some((self.length / 10).clamp(RANDOM_MIN, RANDOM_MAX.min(left)))
    }

    /// The time for the closing restarts. A long suite must not leave its whole time to them.
    fn reserve(&self) -> Duration {
        let mean_turn = self.time_of_turns / self.turns.max(1);
        (CLOSING_TURNS * mean_turn).min(self.limit / 4)
    }

    fn time_left_for(&self, rank: Rank) -> Duration {
        let reserve = self.reserve();
        let until = match rank {
            Rank::Basic | Rank::Further => self.limit - reserve,
            Rank::Spare => self.length.saturating_sub(reserve),
            Rank::Closing => self.limit + CLOSING_GRACE,
            Rank::Last => Duration::MAX,
        };
        until.saturating_sub(self.began.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::time::sleep;
    use tribunal_plan::testing::resolved;

    use super::*;

    /// Whether spare, basic and closing attempts have time after so many seconds, if a turn takes one.
    async fn has_time(time: Option<&str>, seconds: u64) -> [bool; 3] {
        let plan = resolved(json!({ "system": "raft", "time": time })).unwrap();
        let mut budget = TimeBudget::new(&plan, Instant::now());
        budget.add_turn(Duration::from_secs(1));
        sleep(Duration::from_secs(seconds)).await;
        [Rank::Spare, Rank::Basic, Rank::Closing].map(|rank| budget.has_time_for(rank))
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_default_load_grows_for_its_first_round() {
        assert_eq!(has_time(None, 17).await, [true, true, true]);
        assert_eq!(has_time(None, 60).await, [false, true, true]);
        assert_eq!(has_time(None, 118).await, [false, false, false]);
        assert_eq!(has_time(Some("20s"), 19).await, [false, false, true]);
        assert_eq!(has_time(Some("20s"), 25).await, [false, false, true]);
        assert_eq!(has_time(Some("20s"), 28).await, [false, false, false]);
    }
}
