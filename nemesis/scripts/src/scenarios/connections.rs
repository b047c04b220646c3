//! Connections break, and responses are lost or late. So requests take effect although their senders
//! never learn it, which finds unsafe retries and pools that never connect again.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{LateAnswers, LostAnswers, Partition};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario::new("connections", attempts);

/// Few responses matter, such as that to COMMIT, and a program rests after each error. Most must pass, or
/// no retry would get through.
const LOSS_TIME: &str = "2.5s";
const LOSS: &str = "12%";

/// Long enough for other requests to overtake a response, and below the usual timeouts.
const DELAY_TIME: &str = "1s";
const DELAY_MS: RangeInclusive<u32> = 30..=120;

/// An edge without traffic in this time is not in use.
pub(super) const TRAFFIC_WITHIN: &str = "3s";

/// A reset is over before anybody holds an election.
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
        if service.is_cluster && service.allows(Partition, 1) {
            attempts.push(resets(Rank::Basic).repeated_for(RESETS_FOR));
        } else if !service.callers.is_empty() && service.allows(Partition, 1) {
            attempts.push(resets(Rank::Further));
        }
    }
    layout.require_any(attempts, LostAnswers)
}

/// An edge with little traffic loses every response, or it might lose none.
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
