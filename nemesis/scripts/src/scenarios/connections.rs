//! The scenario `connections`: connections break, and responses are lost or late. Requests then
//! take effect although their senders never learn it, which finds unsafe retries and pools that
//! never reconnect.
//!
//! An *edge* is the set of connections to a service, from another service or from the clients.
//!
//! An *attempt* tries the scenario at one service, and writes the steps of one round in each of its
//! *turns*. Its `Rank` is its priority if time is short: `Basic` comes before `Further`, and then
//! `Spare`.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{LateAnswers, LostAnswers, Partition};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario::new("connections", attempts);

/// The time for which responses are lost. Few responses matter, such as that to COMMIT, and a
/// program rests after each error.
const LOSS_TIME: &str = "2.5s";
/// The share of responses that are lost. Most must pass, or no retry would get through.
const LOSS: &str = "12%";

/// The time for which responses are delayed.
const DELAY_TIME: &str = "1s";
/// The delay of a response: long enough for other requests to overtake it, and below the usual
/// timeouts.
const DELAY_MS: RangeInclusive<u32> = 30..=120;

/// The time to wait for traffic. An edge without any in this time is not in use.
pub(super) const TRAFFIC_WITHIN: &str = "3s";

/// The length of a reset, which is over before any node starts an election.
const RESET_TIME: &str = "20ms";
const RESETS_FOR: Duration = Duration::from_secs(1);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for edge in &layout.edges {
        let lost = Attempt::new(Rank::Basic, edge.service, LostAnswers, lose_responses);
        let late = Attempt::new(Rank::Further, edge.service, LateAnswers, delay_responses);
        for attempt in [lost, late] {
            if edge.kinds.contains(&attempt.kind) {
                attempts.push(Attempt {
                    edge: Some(edge.targets.clone()),
                    ..attempt
                });
            }
        }
    }

    for (position, service) in layout.services.iter().enumerate() {
        let resets = |rank| Attempt::new(rank, position, Partition, reset);
        // In a cluster, resets hit the links between its nodes. Elsewhere they hit only the links
        // to other services, which is a variant with a lower rank.
        if service.is_cluster && service.allows(Partition, 1) {
            attempts.push(resets(Rank::Basic).repeated_for(RESETS_FOR));
        } else if !service.callers.is_empty() && service.allows(Partition, 1) {
            attempts.push(resets(Rank::Further));
        }
    }
    layout.require_any(attempts, LostAnswers)
}

/// Loses a share of the responses. An edge with little traffic might lose none, so it then loses
/// all.
fn lose_responses(script: &mut ScriptWriter<'_>) {
    let edge = script.edge();
    steps!(
        script,
        "lost-answers {edge} --strength {LOSS}",
        "await effect --within {TRAFFIC_WITHIN} --escalate 100%",
        "hold {LOSS_TIME}"
    );
}

fn delay_responses(script: &mut ScriptWriter<'_>) {
    let edge = script.edge();
    let delay = script.rng.random_range(DELAY_MS);
    steps!(
        script,
        "late-answers {edge} --strength {delay}ms",
        "await effect --within {TRAFFIC_WITHIN}",
        "hold {DELAY_TIME}"
    );
}

fn reset(script: &mut ScriptWriter<'_>) {
    let victim = script.name_victim();
    steps!(
        script,
        "await open-write",
        "partition {victim} --cut reset --for {RESET_TIME}"
    );
}
