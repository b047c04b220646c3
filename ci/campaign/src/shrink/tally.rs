//! The runs of one plan, and the number of rounds that make it a reliable test.

use std::ops::AddAssign;
use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_scripts::Playlist;
use tribunal_scripts::playlist::RoundRate;

use super::candidates::scripts_of;

/// The share of its runs in which a test may miss its bug.
const MISS_CHANCE: f64 = 0.01;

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

    pub fn rate(self) -> RoundRate {
        RoundRate {
            fails: self.fails,
            rounds: self.rounds.max(self.fails),
        }
    }

    pub fn round_time(self) -> Duration {
        ROUND_TIME_MIN.max(self.time / self.rounds.max(1))
    }

    /// Few runs leave the rate uncertain. Laplace's rule of succession allows for that: each round
    /// that passes makes the next pass more likely.
    pub fn rounds_needed(self) -> u32 {
        let RoundRate { fails, rounds } = self.rate();
        let (mut needed, mut miss_chance) = (0, 1.0);
        while miss_chance > MISS_CHANCE {
            miss_chance *= 1.0 - f64::from(fails + 1) / f64::from(rounds + needed + 2);
            needed += 1;
        }

        let mut cheap = ROUNDS_MIN;
        if self.early_fails == 0 {
            cheap = cheap.max(TEST_TIME_MIN.div_duration_f64(self.round_time()) as u32);
        }
        needed.max(cheap)
    }

    /// The plan with enough rounds in place of its time.
    pub fn make_test(self, plan: &Plan) -> Plan {
        let mut playlist = Playlist::new(scripts_of(plan).to_vec());
        playlist.failed = Some(self.rate());
        match &mut playlist.scripts[..] {
            [only] => only.rounds = self.rounds_needed(),
            all => {
                let pass = all.iter().map(|it| it.rounds).sum();
                playlist.repeat = self.rounds_needed().div_ceil(pass);
            }
        }

        let mut test = plan.with_playlist(playlist, None);
        if self.early_fails > 0 {
            test.load.pressure.0 *= PRESSURE_FACTOR;
        }
        test
    }
}

impl AddAssign for RunTally {
    fn add_assign(&mut self, more: RunTally) {
        self.runs += more.runs;
        self.fails += more.fails;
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
