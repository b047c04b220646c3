//! Divides the time of a load among the generated scenarios. A *turn* is one round of a scenario,
//! and a *pass* goes once through all scenarios.
//!
//! A load has a planned `length`, and a `limit` by which its first pass should end. With `--time`,
//! both are that time. Without it, they are typically 20 s and 100 s. The *reserve* is set aside
//! for the restarts that close the load. A turn's `Rank` says until when it may begin:
//!
//! | rank | turns | may begin until |
//! |---|---|---|
//! | `Essential` | the first crash or failover at a service | `limit` less the reserve |
//! | `First` | the first turn of another scenario | the same |
//! | `Walk`, `Basic`, `Further` | the walk, and the other planned turns | the same |
//! | `Spare` | repetitions that fill the time | `length` less the reserve |
//! | `Closing` | the closing restarts | a little after `limit` |
//! | `Last` | faults on a job queue, after which clients send nothing | any time |
//!
//! Without `--time`, the first two ranks are *guaranteed*: they are played however late it is. In
//! a soak, `First` loses that guarantee once the soak has no more time for this run.

use std::time::Duration;

use tokio::time::Instant;
use tribunal_plan::Plan;
use tribunal_scripts::scenarios::Rank;
use tribunal_terminal::units::HumanTime;

/// The usual `limit` without `--time`.
const FIRST_PASS_MAX: Duration = Duration::from_secs(100);

/// The bounds on the time for one round of random faults, which is otherwise a tenth of the load.
const RANDOM_MIN: Duration = Duration::from_secs(3);
const RANDOM_MAX: Duration = Duration::from_secs(20);

/// The time of the closing restarts, as a number of average turns.
const CLOSING_TURNS: u32 = 2;

/// The time after `limit` in which the closing restarts may still begin. The turn before them may
/// have begun at the last moment, and paused nodes for some seconds.
const CLOSING_GRACE: Duration = Duration::from_secs(8);

pub struct TimeBudget {
    began: Instant,
    /// The planned length of the load. Spare turns are repeated until then.
    length: Duration,
    /// The time by which the first pass should end. It exceeds `length` only if the load can grow.
    limit: Duration,
    /// True if the user has set no `--time`.
    can_grow: bool,
    /// The time that a soak leaves to this run, or unlimited. After it, only the essential turns
    /// are guaranteed.
    time_in_soak: Duration,
    /// The rank of the current turn.
    rank: Rank,
    /// The number of turns so far, and their total time. The mean predicts the next turns.
    turns: u32,
    time_of_turns: Duration,
}

impl TimeBudget {
    pub fn new(plan: &Plan, began: Instant) -> TimeBudget {
        let length = plan.time.length.0;
        // A load that can grow gets 100 s or twice its length, whichever is longer. A soak's time
        // for this run (`most`) caps that, but never below the length itself.
        let limit = if plan.time.can_grow {
            FIRST_PASS_MAX
                .max(2 * length)
                .min(plan.time.most.max(length))
        } else {
            length
        };
        TimeBudget {
            began,
            length,
            limit,
            can_grow: plan.time.can_grow,
            time_in_soak: plan.time.most,
            rank: Rank::Basic,
            turns: 0,
            time_of_turns: Duration::ZERO,
        }
    }

    /// Returns the longest time for which a scenario may wait for a failover. A turn that has begun
    /// may run into the reserve, but must leave half of it to the closing restarts.
    pub fn time_for_waits(&self) -> Duration {
        if self.is_guaranteed(self.rank) {
            return Duration::MAX;
        }
        self.end_of_waits().saturating_sub(self.began.elapsed())
    }

    /// Returns the instant at which `time_for_waits` runs out. `None` for a guaranteed turn.
    pub fn deadline(&self) -> Option<Instant> {
        // For a guaranteed turn, adding `Duration::MAX` overflows and gives `None`.
        Instant::now().checked_add(self.time_for_waits())
    }

    pub fn describe_end(&self) -> String {
        let bound = if self.can_grow { "at most " } else { "" };
        let limit = HumanTime(self.limit);
        format!("scenarios for {bound}{limit}, then the last checks")
    }

    /// Explains a turn that begins after the time that the run has announced.
    pub fn describe_overtime(&self, scenario: &str) -> Option<String> {
        if !self.is_guaranteed(self.rank) || self.began.elapsed() < self.limit {
            return None;
        }
        let time = HumanTime(self.mean_turn());
        Some(format!(
            "over time: {scenario} has not been reached yet, and gets about {time} more"
        ))
    }

    /// Returns whether the time for the usual turns has been over for at least `overtime`.
    pub fn is_overdue_by(&self, overtime: Duration) -> bool {
        self.began.elapsed().saturating_sub(overtime) >= self.end_of_waits()
    }

    fn end_of_waits(&self) -> Duration {
        self.limit - self.reserve() / 2
    }

    fn is_guaranteed(&self, rank: Rank) -> bool {
        match rank {
            Rank::Essential => self.can_grow,
            Rank::First => self.can_grow && self.began.elapsed() < self.time_in_soak,
            _ => false,
        }
    }

    pub fn add_turn(&mut self, time: Duration) {
        self.turns += 1;
        self.time_of_turns += time;
    }

    /// Begins a turn of this rank. Returns whether there is time for it.
    pub fn begin_turn(&mut self, rank: Rank) -> bool {
        self.rank = rank;
        !self.time_left_for(rank).is_zero()
    }

    /// Returns whether one more round of the walk may come ahead of the other scenarios. The walk
    /// has had the time `walked` so far, and may take up to half of `limit`. It must also leave
    /// time for the `first_turns` of the scenarios that have not been played yet.
    pub fn has_room_for_walk(&self, walked: Duration, first_turns: usize) -> bool {
        let is_within_half = walked + self.mean_turn() <= self.limit / 2;
        let turns_with_this_round = first_turns as u32 + 1;
        let needed = self.mean_turn() * turns_with_this_round;
        is_within_half && needed <= self.time_left_for(Rank::Walk)
    }

    /// Begins the random faults of a pass. Returns their time, or `None` if too little is left.
    pub fn time_for_random(&mut self, pass: u64) -> Option<Duration> {
        self.rank = if pass == 0 { Rank::First } else { Rank::Spare };
        let left = self.time_left_for(self.rank);
        if left < RANDOM_MIN {
            return None;
        }
        Some((self.length / 10).clamp(RANDOM_MIN, RANDOM_MAX.min(left)))
    }

    /// Returns the time set aside for the closing restarts. It is capped, because turns are long if
    /// each waits for the user's tests, and the restarts must not get all the time.
    fn reserve(&self) -> Duration {
        (CLOSING_TURNS * self.mean_turn()).min(self.limit / 4)
    }

    fn mean_turn(&self) -> Duration {
        self.time_of_turns / self.turns.max(1)
    }

    /// Returns the time in which a turn of this rank may still begin, by the table at the top.
    fn time_left_for(&self, rank: Rank) -> Duration {
        let reserve = self.reserve();
        let until = match rank {
            _ if self.is_guaranteed(rank) => Duration::MAX,
            Rank::Essential | Rank::First | Rank::Walk | Rank::Basic | Rank::Further => {
                self.limit - reserve
            }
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

    /// Returns whether spare, basic and closing attempts have time after `seconds`, if a turn takes
    /// one second.
    async fn has_time(time: Option<&str>, seconds: u64) -> [bool; 3] {
        let plan = resolved(json!({ "system": "raft", "time": time })).unwrap();
        let mut budget = TimeBudget::new(&plan, Instant::now());
        budget.add_turn(Duration::from_secs(1));
        sleep(Duration::from_secs(seconds)).await;
        [Rank::Spare, Rank::Basic, Rank::Closing].map(|rank| budget.begin_turn(rank))
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_default_load_grows_for_its_first_round() {
        assert_eq!(has_time(None, 17).await, [true, true, true]);
        assert_eq!(has_time(None, 60).await, [false, true, true]);
        assert_eq!(has_time(None, 108).await, [false, false, false]);
        assert_eq!(has_time(Some("20s"), 19).await, [false, false, true]);
        assert_eq!(has_time(Some("20s"), 25).await, [false, false, true]);
        assert_eq!(has_time(Some("20s"), 28).await, [false, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_turn_beyond_the_announced_time_is_explained_or_has_no_time() {
        let plan = resolved(json!({ "system": "raft" })).unwrap();
        let mut budget = TimeBudget::new(&plan, Instant::now());
        budget.add_turn(Duration::from_secs(9));
        assert!(budget.describe_end().contains("at most 100.0 s"));

        budget.begin_turn(Rank::First);
        assert_eq!(budget.describe_overtime("stall"), None);
        budget.begin_turn(Rank::Walk);
        assert!(budget.deadline().unwrap() <= Instant::now() + FIRST_PASS_MAX);

        sleep(FIRST_PASS_MAX).await;
        assert!(!budget.begin_turn(Rank::Walk) && budget.begin_turn(Rank::First));
        assert_eq!(budget.deadline(), None);
        assert!(budget.describe_overtime("stall").unwrap().contains("9.0 s"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_walk_leaves_half_of_the_time_and_that_of_the_first_turns() {
        let plan = resolved(json!({ "system": "raft" })).unwrap();
        let mut budget = TimeBudget::new(&plan, Instant::now());
        budget.add_turn(Duration::from_secs(10));
        sleep(Duration::from_secs(40)).await;

        for (walked, first_turns, expected) in [(40, 3, true), (41, 0, false), (0, 4, false)] {
            let has_room = budget.has_room_for_walk(Duration::from_secs(walked), first_turns);
            assert_eq!(has_room, expected, "{walked} s, {first_turns} turns");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn without_a_time_every_scenario_gets_a_whole_first_turn() {
        for (time, expected) in [(None, true), (Some("20s"), false)] {
            let plan = resolved(json!({ "system": "raft", "time": time })).unwrap();
            let mut budget = TimeBudget::new(&plan, Instant::now());
            sleep(3 * FIRST_PASS_MAX).await;

            assert_eq!(budget.begin_turn(Rank::First), expected);
            assert_eq!(budget.time_for_waits() > plan.recovery_limit(), expected);
            assert_eq!(budget.time_for_random(0).is_some(), expected);
        }
    }
}
