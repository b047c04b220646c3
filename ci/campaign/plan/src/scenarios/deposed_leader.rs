//! A leader is cut off with writes that it never acknowledged. It returns as its successor goes, and so
//! gets the chance to lead again, as in figure 8 of the Raft paper (§5.4.2).

use tribunal_nemesis::FaultKind::{Kill, Partition, Pause};

use super::script::{MORE_WRITES, disconnect};
use super::{Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "deposed-leader",
    attempts,
};

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let clusters = layout.clusters(3)?;
    layout.require_workload()?;

    let mut attempts = Vec::new();
    for (position, service) in clusters {
        if !service.allows(Partition, 2) {
            continue;
        }
        attempts.push(
            Attempt::new(Rank::Basic, position, Partition, without_restart)
                .for_likely_leader(service),
        );
        if service.allows(Kill, 2) {
            attempts.push(Attempt::new(
                Rank::Further,
                position,
                Partition,
                with_restart,
            ));
        }
    }
    layout.require_any(attempts, Partition)
}

fn without_restart(cast: &mut Cast<'_>) -> Vec<Step> {
    [depose(cast), replace_successor(cast, 0)].concat()
}

fn with_restart(cast: &mut Cast<'_>) -> Vec<Step> {
    let service = cast.service();
    let mut steps = depose(cast);
    steps.push(Step::Hold(take_away(Kill, &[cast.leader])));
    steps.push(Step::Release(0));

    // The others then have only their disks to rank themselves above the old leader.
    let may_all_go = [Kill, Partition]
        .iter()
        .all(|kind| service.allows_on_all(*kind));
    if service.promises_failover() && may_all_go {
        steps.push(Step::Inject(take_away(Kill, &cast.followers())));
    }

    steps.extend(replace_successor(cast, 1));
    steps
}

fn depose(cast: &Cast<'_>) -> Vec<Step> {
    let asked = if cast.sees_requests() {
        Some(cast.leader)
    } else {
        None
    };
    vec![
        Step::Hold(disconnect(Partition, &[cast.leader])),
        Step::Reach(Goal::OpenWrite(asked)),
    ]
}

/// `absence` is the position of the fault that keeps the old leader away.
fn replace_successor(cast: &Cast<'_>, absence: usize) -> Vec<Step> {
    let goes = cast
        .service()
        .first_allowed(&[Kill, Pause], 2)
        .unwrap_or(Partition);
    vec![
        Step::AwaitFailover,
        MORE_WRITES,
        Step::HoldSuccessor(goes),
        Step::Release(absence),
        Step::AwaitService,
        MORE_WRITES,
    ]
}
