//! The leader is cut off or paused until another node has acknowledged writes, while clients still ask
//! the old one. It must not answer from its own state (Raft paper, §8).
//!
//! If nodes log their terms, an election is also interrupted, so that a second candidate asks for the
//! votes of the same term. The voters must remember that they have given them (§5.2, and figure 2).

use std::time::Duration;

use tribunal_nemesis::FaultKind::{Delay, Kill, Partition, Pause};
use tribunal_nemesis::Strength;
use tribunal_nemesis::schedule::TriggerEvent;

use super::layout::ServiceLayout;
use super::script::{MORE_WRITES, SMALL_CLUSTER, fault_on};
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

/// Long enough to kill the voters before the winner's first entry reaches them, with which they would
/// refuse the old leader anyway. Short enough to split few votes.
const ELECTION_DELAY: Strength = Strength::Late(30);

/// Only some turns get the old leader into the same term. A small store has six in this time.
const INTERRUPTS_FOR: Duration = Duration::from_secs(10);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.clusters(2)? {
        let kinds = [Partition, Pause, Kill]
            .into_iter()
            .filter(|it| service.allows(*it, 1));
        for (kind, rank) in kinds.zip([Rank::Basic, Rank::Further, Rank::Spare]) {
            attempts.push(Attempt::new(rank, position, kind, script).for_any_leader(service));
        }

        if layout.has_switch && can_interrupt_election(service) {
            attempts.push(
                Attempt::new(Rank::Further, position, Kill, interrupt_election)
                    .repeated_for(INTERRUPTS_FOR),
            );
        }
    }
    layout.require_any(attempts, Partition)
}

fn can_interrupt_election(service: &ServiceLayout) -> bool {
    // A system that survives held packets also survives late ones.
    let allows_faults = service.allows_on_all(Kill)
        && service.allows_on_all(Partition)
        && service.budget.of(Delay) >= service.nodes.len();

    allows_faults && service.election_line.is_some() && service.nodes.len() >= SMALL_CLUSTER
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

fn interrupt_election(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut kill_voters = take_away(Kill, &cast.followers());
    kill_voters.after = cast.service().election_line.map(TriggerEvent::Log);
    let mut delay = fault_on(Delay, kill_voters.targets.clone());
    delay.strength = Some(ELECTION_DELAY);

    vec![
        Step::Hold(delay),
        Step::Hold(take_away(Kill, &[cast.leader])),
        Step::Hold(kill_voters),
        Step::Release(0),
        // The old leader has the longest log, and has not heard of the new term.
        Step::Release(1),
        Step::HeadStart(1),
        Step::Release(2),
        Step::AwaitService,
    ]
}
