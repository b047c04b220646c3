//! The runs of one plan, and the number of rounds that make it a reliable test.

use std::ops::AddAssign;
use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_scripts::playlist::RoundRate;
use tribunal_scripts::{Playlist, Script};

use super::candidates::scripts_of;
use crate::suspects::BETWEEN_ROUNDS;

/// The share of its runs in which a test may miss its bug.
const MISS_CHANCE: f64 = 0.01;

/// A plan is chosen because it has failed, so its first failures may be luck.
const FAILS_FOR_PROMISE: u32 = 3;

/// The rate may be lower on another host. Up to these limits, more rounds are a cheap margin.
const ROUNDS_MIN: u32 = 10;
const TEST_TIME_MIN: Duration = Duration::from_secs(10);

/// A test has so many times the contention in which its bug has shown, because rounds add none.
const PRESSURE_FACTOR: u32 = 5;

/// Even a round of no length has its calm.
const ROUND_TIME_MIN: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RunTally {
    pub runs: u32,
    pub fails: u32,
    /// Those that stopped at another kind of violation of the same checker.
    pub other_kinds: u32,
    /// Those that came before the first round.
    pub early_fails: u32,
    /// The rounds that have met their waits, and the others.
    pub rounds: u32,
    pub missed_rounds: u32,
    /// The time of all rounds, with the checks between them.
    pub time: Duration,
}

impl RunTally {
    pub fn time_to_fail(self) -> Duration {
        self.time / self.fails.max(1)
    }

    /// Otherwise its script would often be given up once the bug is fixed.
    pub fn meets_its_waits(self) -> bool {
        2 * self.missed_rounds <= self.rounds
    }

    /// Whether its rate says how often a test will fail.
    pub fn has_known_rate(self) -> bool {
        self.fails >= FAILS_FOR_PROMISE
    }

    /// The time of a test in which no round fails, if each of its runs also takes `overhead`.
    pub fn time_to_pass(self, test: &Plan, overhead: Duration) -> Duration {
        let passes = test.faults.playlist.as_ref().map_or(1, |it| it.repeat);
        let rounds: u32 = scripts_of(test).iter().map(|it| it.rounds).sum();
        let each = self.round_time() + BETWEEN_ROUNDS;
        self.runs_needed(test).unwrap_or(1) * (overhead + passes * rounds * each)
    }

    pub fn rate(self) -> RoundRate {
        RoundRate {
            fails: self.fails,
            rounds: self.rounds.max(self.fails),
        }
    }

    pub fn round_time(self) -> Duration {
        ROUND_TIME_MIN.max(self.time / self.rounds.max(1))
    }

    /// The number of seeds for a test whose rounds are no new tries.
    pub fn runs_needed(self, plan: &Plan) -> Option<u32> {
        let has_one_try = scripts_of(plan).iter().any(|it| !it.can_be_repeated());
        has_one_try.then(|| tries_needed(self.fails, self.runs))
    }

    pub fn rounds_needed(self) -> u32 {
        let mut cheap = ROUNDS_MIN;
        if self.early_fails == 0 {
            cheap = cheap.max(TEST_TIME_MIN.div_duration_f64(self.round_time()) as u32);
        }
        tries_needed(self.fails, self.rate().rounds).max(cheap)
    }

    /// The plan with enough rounds in place of its time.
    pub fn make_test(self, plan: &Plan) -> Plan {
        let mut playlist = Playlist::new(scripts_of(plan).to_vec());
        playlist.failed = Some(self.rate());
        let rounds = match self.runs_needed(plan) {
            Some(_) => self.rate().rounds.div_ceil(self.runs),
            None => self.rounds_needed(),
        };
        match &mut playlist.scripts[..] {
            all if all.iter().any(Script::leaves_changes) => {}
            [only] => only.rounds = rounds,
            all => {
                let pass = all.iter().map(|it| it.rounds).sum();
                playlist.repeat = rounds.div_ceil(pass);
            }
        }

        let mut test = plan.with_playlist(playlist, None);
        if self.early_fails > 0 {
            test.load.pressure.0 *= PRESSURE_FACTOR;
        }
        test
    }
}

/// Few tries leave a rate uncertain. Laplace's rule of succession allows for that: each try that passes
/// makes the next pass more likely.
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
