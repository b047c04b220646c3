//! A dependency stalls beyond the timeouts of its callers, and then goes on with what they had sent. For
//! the leader of a cluster, that dependency is its quorum.

use std::time::Duration;

use tribunal_nemesis::FaultKind::{ClientCut, Pause};
use tribunal_nemesis::FileAction;
use tribunal_nemesis::schedule::TriggerEvent;

use super::connections::TRAFFIC_WITHIN;
use super::script::{CALLS_UNTIL_BUSY, fault_on};
use super::{Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "stall",
    attempts,
};

/// No client sees the timeouts and leases between services. The usual ones are one or two seconds.
const STALL_MIN: Duration = Duration::from_millis(2500);

/// Requests that do not need the dependency have ended by then, and others are waiting for it.
const REQUESTS_QUEUE_UP: Step = Step::Outlast(Duration::from_millis(200));

/// Outlasts the default timeout of clients.
const CALLERS_GIVE_UP: Step = Step::Linger(Goal::OpenRequestsEnd, Duration::from_millis(5500));

/// Requests within a cluster have timed out by then, and their retries are waiting.
const QUORUM_STALL: Duration = Duration::from_millis(1800);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        let attempt = |rank, script| Attempt::new(rank, position, Pause, script);
        let has_quorum = service.is_cluster && service.allows(Pause, service.nodes.len() - 1);
        if has_quorum {
            attempts.push(attempt(Rank::Basic, stall_quorum));
            attempts.push(attempt(Rank::Further, stall_quorum));
        } else if service.allows(Pause, 1) {
            // Of several workers, only one may hold the lease or the job.
            let is_worker = !service.has_clients && service.callers.is_empty();
            let stall = attempt(Rank::Basic, stall_node);
            attempts.push(if is_worker {
                stall.for_any_leader(service)
            } else {
                stall
            });
        }
    }

    for edge in layout
        .edges
        .iter()
        .filter(|it| it.kinds.contains(&ClientCut))
    {
        attempts.push(Attempt {
            edge: Some(edge.targets.clone()),
            ..Attempt::new(Rank::Further, edge.service, ClientCut, stall_edge)
        });
    }
    layout.require_any(attempts, Pause)
}

fn stall_node(cast: &mut Cast<'_>) -> Vec<Step> {
    // At a sync, the node has decided something that nobody else knows yet.
    let mut fault = take_away(Pause, &[cast.leader]);
    if cast.can_aim_at(FileAction::Sync) {
        fault.after = Some(TriggerEvent::Sync(CALLS_UNTIL_BUSY));
    }

    // A service that stalls between clients and its dependencies is meant to lose its locks and leases
    // there. Its clients should still get their responses: an unknown outcome proves nothing.
    let is_front = cast.sees_requests() && cast.layout.is_composed();
    let mut steps = vec![Step::Reach(Goal::OpenWrite(None)), Step::Hold(fault)];
    if !is_front {
        steps.extend([REQUESTS_QUEUE_UP, CALLERS_GIVE_UP]);
    }
    steps.push(Step::Outlast(STALL_MIN));
    steps
}

fn stall_edge(cast: &mut Cast<'_>) -> Vec<Step> {
    vec![
        Step::Hold(fault_on(ClientCut, cast.edge())),
        Step::AwaitEffect(TRAFFIC_WITHIN),
        REQUESTS_QUEUE_UP,
        CALLERS_GIVE_UP,
        Step::Outlast(STALL_MIN),
    ]
}

/// Only a bare majority returns at first. It needs the leader, so the writes that have timed out there
/// take effect after all.
fn stall_quorum(cast: &mut Cast<'_>) -> Vec<Step> {
    let followers = cast.followers();
    let (needed, spare) = followers.split_at(cast.nodes.len() / 2);

    let mut steps = vec![Step::Hold(take_away(Pause, needed))];
    if !spare.is_empty() {
        steps.push(Step::Hold(take_away(Pause, spare)));
    }
    steps.extend([
        Step::Outlast(QUORUM_STALL),
        Step::Release(0),
        Step::AwaitService,
    ]);
    steps
}
