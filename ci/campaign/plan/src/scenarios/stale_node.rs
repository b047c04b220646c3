//! Nodes miss acknowledged writes, and return just as the leader goes. None of them may lead without
//! these writes (Raft paper, §5.4.1).

use std::time::Duration;

use tribunal_nemesis::FaultKind::{self, Kill, Partition, Pause};

use super::script::{MORE_WRITES, disconnect};
use super::{Attempt, Cast, Layout, Obstacle, Rank, Scenario, Step, take_away};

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
            attempts.push(Attempt::new(rank, position, kind, script).for_any_leader(service));
        }
    }
    layout.require_any(attempts, Partition)
}

fn script(cast: &mut Cast<'_>) -> Vec<Step> {
    let (service, kind) = (cast.service(), cast.attempt.kind);
    let minority = (cast.nodes.len() - 1) / 2;
    let stale = &cast.followers()[..minority.min(service.budget.of(kind) - 1)];
    let goes = service
        .first_allowed(&LEADER_GOES, stale.len() + 1)
        .unwrap_or(kind);

    vec![
        Step::Hold(disconnect(kind, stale)),
        Step::AwaitFailover,
        Step::Outlast(ABSENCE),
        Step::Hold(take_away(goes, &[cast.leader])),
        Step::Release(0),
        Step::AwaitService,
        MORE_WRITES,
    ]
}
