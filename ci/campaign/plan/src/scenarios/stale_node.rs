//! Nodes miss acknowledged writes, and return just as the leader goes. None of them may lead without
//! these writes (Raft paper, §5.4.1). The nodes that must lead instead have just caught up themselves, so
//! whatever a transfer of state has lost becomes visible.

use std::time::Duration;

use tribunal_adapter::Extent;
use tribunal_nemesis::FaultKind::{self, Kill, Partition, Pause};

use super::script::{MORE_WRITES, disconnect};
use super::{Attempt, Cast, Layout, Obstacle, Rank, Scenario, ServiceLayout, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "stale-node",
    attempts,
};

/// A node that is cut off for so long is usually a candidate already, and so asks for votes first.
const ABSENCE: Duration = Duration::from_secs(1);

/// A killed leader goes at once, and sends nothing that was held.
const LEADER_GOES: [FaultKind; 3] = [Kill, Pause, Partition];

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let clusters = layout.clusters(3)?;
    layout.require_workload()?;

    let mut attempts = Vec::new();
    for (position, service) in clusters {
        let kinds = [Partition, Kill]
            .into_iter()
            .filter(|it| service.allows(*it, 2));
        for (kind, rank) in kinds.zip([Rank::Basic, Rank::Spare]) {
            attempts.push(Attempt::new(rank, position, kind, script).for_likely_leader(service));
        }
    }
    layout.require_any(attempts, Partition)
}

fn script(cast: &mut Cast<'_>) -> Vec<Step> {
    let (service, kind) = (cast.service(), cast.attempt.kind);
    let followers = cast.followers();
    let (stale, heirs) = followers.split_at(count_stale(service, kind));
    let goes = service
        .first_allowed(&LEADER_GOES, stale.len() + 1)
        .unwrap_or(kind);

    // The heirs are still starting when the stale nodes leave.
    let may_both_go = [Kill, kind]
        .iter()
        .all(|it| service.allows(*it, 2 * stale.len()));
    let mut steps = Vec::new();
    let mut stale_fault = 0;
    if service.leader.is_some() && service.promises_failover() && may_both_go {
        steps.extend([
            Step::Hold(take_away(Kill, &heirs[..stale.len()])),
            Step::Outlast(ABSENCE),
            Step::Release(0),
        ]);
        stale_fault += 1;
    }

    let leader_goes = match service.leader {
        Some(_) => Step::HoldSuccessor(goes),
        None => Step::Hold(take_away(goes, &[cast.leader])),
    };
    steps.extend([
        Step::Hold(disconnect(kind, stale)),
        Step::AwaitFailover,
        MORE_WRITES,
        Step::Outlast(ABSENCE),
        leader_goes,
        Step::Release(stale_fault),
        Step::AwaitService,
        MORE_WRITES,
    ]);
    steps
}

/// As many nodes as the service can do without. The contract must leave room for the leader.
fn count_stale(service: &ServiceLayout, kind: FaultKind) -> usize {
    let mut count = Extent::Minority.of(service.nodes.len());
    if service.promises_failover() {
        count = count.min(service.spare_nodes);
    }
    count.min(service.budget.of(kind) - 1)
}
