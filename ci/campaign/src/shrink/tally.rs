//! Counts the runs of one plan during `shrink`, and computes how many rounds make the plan a
//! reliable test.
//!
//! A *plan* is a campaign with all its options resolved, and a *script* is the steps of one of its
//! scenarios. A `Playlist` lists the scripts to run, each with its number of rounds. The *test* is
//! the plan that `shrink` saves, which should fail until the bug is fixed. If the bug showed in one
//! round of five, for example, the test needs at least 21 rounds to fail 99 times in 100.
//!
//! A round *meets its waits* if no `await` step runs out of time. The rate of failures is measured
//! against the number of such rounds.

use std::ops::AddAssign;
use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_scripts::playlist::RoundRate;
use tribunal_scripts::{Playlist, Script};

use super::candidates::scripts_of;
use crate::suspects::BETWEEN_ROUNDS;

/// The share of its runs in which a test may miss its bug.
const MISS_CHANCE: f64 = 0.01;

/// The number of failures from which a plan's rate is trusted. A plan is chosen because it has
/// failed, so its first failures may be luck.
const FAILS_FOR_KNOWN_RATE: u32 = 3;

/// The fewest rounds and the shortest time of a test. The rate may be lower on another host, and up
/// to these limits more rounds are a cheap margin.
const ROUNDS_MIN: u32 = 10;
const TEST_TIME_MIN: Duration = Duration::from_secs(10);

/// A run begins with a burst of contention, before its first round. If the bug showed there, more
/// rounds would not help. The test gets a burst that is this many times as long.
const PRESSURE_FACTOR: u32 = 5;

/// The shortest time assumed for a round. Even a round without steps begins with a short time
/// without faults.
const ROUND_TIME_MIN: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunTally {
    pub runs: u32,
    pub fails: u32,
    /// The failures that were another kind of violation of the same checker.
    pub other_kinds: u32,
    /// The failures that came before the first round.
    pub early_fails: u32,
    /// The rounds that have met their waits, and the others.
    pub rounds: u32,
    pub missed_rounds: u32,
    /// The time of all rounds, with the checks between them.
    pub time: Duration,
}

impl RunTally {
    /// Returns the average time of rounds for each failure.
    pub fn time_to_fail(self) -> Duration {
        self.time / self.fails.max(1)
    }

    /// Returns whether at most a third of the rounds missed a wait. A run gives a script up if too
    /// many of its rounds miss a wait. With a higher share, the test could end that way once the
    /// bug is fixed, instead of passing.
    pub fn meets_its_waits(self) -> bool {
        2 * self.missed_rounds <= self.rounds
    }

    /// Returns whether there were enough failures to predict how often a test will fail.
    pub fn has_known_rate(self) -> bool {
        self.fails >= FAILS_FOR_KNOWN_RATE
    }

    /// Returns the time of a test in which no round fails, if each of its runs also takes
    /// `overhead`.
    pub fn time_to_pass(self, test: &Plan, overhead: Duration) -> Duration {
        let repeats = test.faults.playlist.as_ref().map_or(1, |it| it.repeat);
        let rounds: u32 = scripts_of(test).iter().map(|it| it.rounds).sum();
        let each = self.round_time() + BETWEEN_ROUNDS;
        self.runs_needed(test).unwrap_or(1) * (overhead + repeats * rounds * each)
    }

    /// Returns the failures, and the rounds in which they occurred. A failure need not come in a
    /// round that was counted, so there are at least as many rounds as failures.
    pub fn rate(self) -> RoundRate {
        RoundRate {
            fails: self.fails,
            rounds: self.rounds.max(self.fails),
        }
    }

    pub fn round_time(self) -> Duration {
        ROUND_TIME_MIN.max(self.time / self.rounds.max(1))
    }

    /// Some scripts, such as an upgrade, have only one chance in a run. Their test needs several
    /// runs, each with its own seed. Returns that number, or `None` if more rounds will do.
    pub fn runs_needed(self, plan: &Plan) -> Option<u32> {
        let has_one_try = scripts_of(plan).iter().any(|it| !it.can_be_repeated());
        has_one_try.then(|| tries_needed(self.fails, self.runs))
    }

    /// Returns the number of rounds that makes a test reliable.
    pub fn rounds_needed(self) -> u32 {
        let mut fewest = ROUNDS_MIN;
        // Fill `TEST_TIME_MIN` with rounds, unless the bug showed before the first round, where
        // they do not help.
        if self.early_fails == 0 {
            fewest = fewest.max(TEST_TIME_MIN.div_duration_f64(self.round_time()) as u32);
        }
        tries_needed(self.fails, self.rate().rounds).max(fewest)
    }

    /// Returns the plan as a reliable test, which runs for a number of rounds instead of a time.
    pub fn make_test(self, plan: &Plan) -> Plan {
        let mut playlist = Playlist::new(scripts_of(plan).to_vec());
        // Save the measured rate. It also tells `replay` that these rounds are enough.
        playlist.failed = Some(self.rate());
        let rounds = match self.runs_needed(plan) {
            // The test gets more runs instead. Each has as many rounds as the measured runs had, on
            // average.
            Some(_) => self.rate().rounds.div_ceil(self.runs),
            None => self.rounds_needed(),
        };
        match &mut playlist.scripts[..] {
            // A user's command may not work a second time on the same nodes, so keep such scripts
            // as they are.
            all if all.iter().any(Script::leaves_changes) => {}
            [only] => only.rounds = rounds,
            all => {
                let rounds_per_repeat = all.iter().map(|it| it.rounds).sum();
                playlist.repeat = rounds.div_ceil(rounds_per_repeat);
            }
        }

        let mut test = plan.with_playlist(playlist, None);
        if self.early_fails > 0 {
            test.load.pressure.0 *= PRESSURE_FACTOR;
        }
        test
    }
}

/// Returns the number of tries after which the chance to miss the failure is below `MISS_CHANCE`.
///
/// Few tries leave a rate uncertain, so this uses Laplace's rule of succession: after `f` failures
/// in `n` tries, the next try fails with a chance of (f + 1) / (n + 2). Each further try that
/// passes raises `n`, and so makes a failure less likely.
fn tries_needed(fails: u32, tries: u32) -> u32 {
    let (mut needed, mut miss_chance) = (0, 1.0);
    while miss_chance > MISS_CHANCE {
        miss_chance *= 1.0 - f64::from(fails + 1) / f64::from(tries + needed + 2);
        needed += 1;
    }
    needed
}

impl AddAssign for RunTally {
    fn add_assign(&mut self, more: RunTally) {
        self.runs += more.runs;
        self.fails += more.fails;
        self.other_kinds += more.other_kinds;
        self.early_fails += more.early_fails;
        self.rounds += more.rounds;
        self.missed_rounds += more.missed_rounds;
        self.time += more.time;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_or_uncertain_failure_gets_more_rounds() {
        let needed = |fails, rounds| {
            let tally = RunTally {
                fails,
                rounds,
                time: Duration::from_secs(5) * rounds,
                ..RunTally::default()
            };
            tally.rounds_needed()
        };
        // 0.8 to the power of 21 is just below 1 %.
        assert_eq!(needed(2000, 10_000), 21);
        assert_eq!(needed(1, 5), 50);
        assert_eq!(needed(5, 5), ROUNDS_MIN);
    }
}
