//! Plans the order in which a run plays the built-in scenarios. One *pass* tries each of them.
//!
//! A scenario consists of *attempts*, each for one service and one variant. An attempt plays
//! rounds, called *turns*: `turns` of them, and more until `repeats_for` has passed.
//!
//! A run may run out of time, so each scenario should have one turn before any has two. The first
//! turn of a scenario is therefore split off from its attempt, and gets an earlier `Rank`. Then
//! everything is sorted by rank:
//!
//! | rank | holds |
//! |---|---|
//! | `Essential` | the first turn of `crash` and of `failover` at each service; they find most bugs |
//! | `First` | the first turn of each other scenario |
//! | `Walk` | the walk, whose rounds alternate with the others |
//! | `Basic` | the plainest form of each scenario |
//! | `Further` | the variants |
//! | `Spare` | attempts that run only if time is left |
//! | `Closing`, `Last` | attempts that must come at the end, such as `restart-all` |

use std::time::Duration;

use rand::seq::SliceRandom;
use tribunal_nemesis::schedule::stream;

use super::{Attempt, Essential, Layout, Rank, SCRIPTED, Scenario};

/// Consecutive turns of one attempt.
#[derive(Clone, Debug)]
pub struct PlannedAttempt {
    pub scenario: Scenario,
    pub attempt: Attempt,
    /// The label that seeds the attempt's random choices, independently of other attempts.
    pub label: String,
    /// The number of the turn to begin with: 1 if turn 0 was split off, and otherwise 0.
    pub first_turn: usize,
}

/// Plans one pass, in the order of the ranks. The seed orders the attempts of equal rank.
pub fn plan_pass(layout: &Layout, seed: u64, pass: u64) -> Vec<PlannedAttempt> {
    let mut all = Vec::new();
    for scenario in &SCRIPTED {
        // If there is time for only one turn, the service with the clients gets it.
        let mut attempts = (scenario.attempts)(layout).unwrap_or_default();
        attempts.sort_by_key(|it| !layout.services[it.service].has_clients);

        for attempt in attempts {
            let mut planned = PlannedAttempt {
                scenario: *scenario,
                attempt,
                label: format!("scenarios/{pass}/{}", all.len()),
                first_turn: 0,
            };
            if let Some(rank) = planned.rank_of_first_turn(&all) {
                all.push(planned.split_off_first_turn(rank));
            }
            all.push(planned);
        }
    }
    // Drop the attempts that have no turn left after their first was split off.
    all.retain(|it| it.first_turn < it.attempt.turns || !it.attempt.repeats_for.is_zero());

    all.shuffle(&mut stream(seed, &format!("scenarios/round/{pass}")));
    // A bug that loses data shows in many scenarios, and a run ends with its first violation. A
    // plain crash is the easiest cause to understand, so `crash` leads the basic attempts.
    all.sort_by_key(|it| {
        let rank = it.attempt.rank;
        let is_crash = it.scenario.essential == Some(Essential::Crash);
        let comes_after_crash = rank == Rank::Basic && !is_crash;
        (rank, comes_after_crash)
    });
    all
}

impl PlannedAttempt {
    /// Returns the rank to which the attempt's first turn is promoted, or `None` if that turn stays
    /// with the others.
    fn rank_of_first_turn(&self, earlier: &[PlannedAttempt]) -> Option<Rank> {
        let mut same = earlier
            .iter()
            .filter(|it| it.scenario.name == self.scenario.name);
        // The essential scenarios, `crash` and `failover`, get an early turn at every service. The
        // others get one early turn in all.
        let (is_first, rank) = if self.scenario.essential.is_some() {
            (
                same.all(|it| it.attempt.service != self.attempt.service),
                Rank::Essential,
            )
        } else {
            (same.next().is_none(), Rank::First)
        };
        // Only `Basic` and `Further` are promoted. The walk and the closing attempts have fixed
        // places, and a spare attempt runs only if time is left.
        if is_first && (Rank::Basic..Rank::Spare).contains(&self.attempt.rank) {
            return Some(rank);
        }
        None
    }

    fn split_off_first_turn(&mut self, rank: Rank) -> PlannedAttempt {
        let mut first = self.clone();
        first.attempt.rank = rank;
        first.attempt.turns = 1;
        first.attempt.repeats_for = Duration::ZERO;

        self.first_turn = 1;
        first
    }
}
