//! Plans a *pass*, in which every scenario is tried. Each scenario has one turn before any has two.
//!
//! An *attempt* tries a scenario at one service or its connections. Each of its *turns* is one
//! round. It takes `turns` of them, and more until `repeats_for` has passed. Its `Rank` decides
//! when: `Essential`, `First`, `Walk`, `Basic`, `Further`, `Spare`, `Closing`, and then `Last`.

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
    // A run ends with its first violation, so the plainest cause of a loss should come first.
    all.sort_by_key(|it| {
        let (rank, is_crash) = (
            it.attempt.rank,
            it.scenario.essential == Some(Essential::Crash),
        );
        (rank, rank == Rank::Basic && !is_crash)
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
