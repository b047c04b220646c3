//! The leader is cut off or paused until another node has acknowledged writes, while clients still ask
//! the old one. It must not answer from its own state (Raft paper, §8).

use std::time::Duration;

use tribunal_nemesis::FaultKind::{Kill, Partition, Pause};

use super::script::{MORE_WRITES, SMALL_CLUSTER};
use super::{Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "failover",
    attempts,
};

/// Not every read is for a key that has changed. Clients that get no response send few requests.
const REQUESTS: u64 = 20;
const REQUESTS_WITHIN: Duration = Duration::from_millis(300);

/// Even after a quick failover, the old leader must get the time to give up on its peers and to go on
/// alone. The usual timeouts for that are one to three seconds.
const ISOLATION: Duration = Duration::from_millis(3500);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.clusters(2)? {
        let kinds = [Partition, Pause, Kill]
            .into_iter()
            .filter(|it| service.allows(*it, 1));
        for (kind, rank) in kinds.zip([Rank::Basic, Rank::Further, Rank::Spare]) {
            attempts.push(Attempt::new(rank, position, kind, script).for_any_leader(service));
        }
    }
    layout.require_any(attempts, Partition)
}

fn script(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut steps = vec![
        Step::Hold(take_away(cast.attempt.kind, &[cast.leader])),
        Step::AwaitFailover,
        MORE_WRITES,
    ];
    if cast.sees_requests() {
        steps.push(Step::Reach(Goal::RequestsAt(cast.leader, 1)));
        steps.push(Step::Linger(
            Goal::RequestsAt(cast.leader, REQUESTS),
            REQUESTS_WITHIN,
        ));
    }
    if cast.attempt.kind == Partition && cast.turn < SMALL_CLUSTER {
        steps.push(Step::Outlast(ISOLATION));
    }
    steps
}
