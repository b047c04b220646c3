//! Connections break, and responses are lost or late. So requests take effect although their senders
//! never learn it, which finds unsafe retries and pools that never connect again.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{LateAnswers, LostAnswers, Partition};
use tribunal_nemesis::Strength;
use tribunal_nemesis::schedule::ScheduledFault;

use super::script::{disconnect, fault_on};
use super::{Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, Step};

pub const SCENARIO: Scenario = Scenario {
    name: "connections",
    attempts,
};

/// Few responses matter, such as that to COMMIT, and a program rests after each error. Most must pass, or
/// no retry would get through.
const LOSS_TIME: Duration = Duration::from_millis(2500);
const LOSS: Strength = Strength::Percent(12);

/// Long enough for other requests to overtake a response, and below the usual timeouts.
const DELAY_TIME: Duration = Duration::from_secs(1);
const DELAY_MS: RangeInclusive<u32> = 30..=120;

/// An edge without traffic in this time is not in use.
pub(super) const TRAFFIC_WITHIN: Duration = Duration::from_secs(3);

/// A reset is over before anybody holds an election.
const RESET_TIME: Duration = Duration::from_millis(20);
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
fn lose_responses(cast: &mut Cast<'_>) -> Vec<Step> {
    vec![
        Step::Hold(on_edge(cast, LOSS)),
        Step::Escalate(LOSS_TIME, on_edge(cast, Strength::Percent(100))),
        Step::AwaitEffect(TRAFFIC_WITHIN),
        Step::Outlast(LOSS_TIME),
    ]
}

fn delay_responses(cast: &mut Cast<'_>) -> Vec<Step> {
    let delay = Strength::Late(cast.rng.random_range(DELAY_MS));
    vec![
        Step::Hold(on_edge(cast, delay)),
        Step::AwaitEffect(TRAFFIC_WITHIN),
        Step::Outlast(DELAY_TIME),
    ]
}

fn on_edge(cast: &Cast<'_>, strength: Strength) -> ScheduledFault {
    let mut fault = fault_on(cast.attempt.kind, cast.edge());
    fault.strength = Some(strength);
    fault
}

fn reset(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut fault = disconnect(Partition, &[cast.leader_or_next()]);
    fault.lasts = RESET_TIME;
    vec![Step::Reach(Goal::OpenWrite(None)), Step::Inject(fault)]
}
