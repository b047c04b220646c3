//! Nodes miss acknowledged writes, and return just as the leader goes. None of them may lead without
//! these writes (Raft paper, §5.4.1). The nodes that must lead instead have just caught up themselves, so
//! whatever a transfer of state has lost becomes visible.

use std::time::Duration;

use tribunal_adapter::Extent;
use tribunal_nemesis::FaultKind::{self, Kill, Partition};

use super::writer::MORE_WRITES;
use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};

pub const SCENARIO: Scenario = Scenario::new("stale-node", attempts);

/// A node that is cut off for so long is usually a candidate already, and so asks for votes first.
const ABSENCE: Duration = Duration::from_secs(1);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let clusters = layout.replicated_clusters(3)?;
    layout.require_workload()?;

    let mut attempts = Vec::new();
    for (position, service) in clusters {
        let kinds = [Partition, Kill]
            .into_iter()
            .filter(|it| service.allows(*it, 2));
        for (kind, rank) in kinds.zip([Rank::Basic, Rank::Spare]) {
            let attempt = Attempt::new(rank, position, kind, miss_writes);
            attempts.push(attempt.for_likely_leader(service).with_handover());
        }
    }
    layout.require_any(attempts, Partition)
}

fn miss_writes(script: &mut ScriptWriter<'_>) {
    let (service, kind) = (script.service(), script.attempt.kind);
    let count = count_stale(service, kind);
    let some = format!("any {count}");
    let mut leader = script.name_leader("first");
    let stale = script.name("stale", &some, &[&leader]);

    // The heirs are still starting when the stale nodes leave.
    let may_both_go = [Kill, kind].iter().all(|it| service.allows(*it, 2 * count));
    if script.has_leader && service.promises_failover() && may_both_go {
        let heirs = script.name("heirs", &some, &[&leader, &stale]);
        steps!(script, "kill {heirs}");
        script.outlast_timeouts(ABSENCE);
        steps!(script, "heal {heirs}");
    }

    // Data that was only held would arrive after the heal.
    let cut = if kind == Partition { "--cut reset" } else { "" };
    steps!(
        script,
        "{kind} {stale} {cut}",
        "await service",
        "await {MORE_WRITES}"
    );
    script.outlast_timeouts(ABSENCE);

    // There may have been an election meanwhile.
    if script.has_leader {
        leader = script.name_leader("old");
    }
    steps!(
        script,
        "kill {leader}",
        "heal {stale}",
        "await failover --optional",
        "await {MORE_WRITES}"
    );
}

/// As many nodes as the service can do without. The contract must leave room for the leader.
fn count_stale(service: &ServiceLayout, kind: FaultKind) -> usize {
    let mut count = Extent::Minority.of(service.nodes.len());
    if service.promises_failover() {
        count = count.min(service.spare_nodes);
    }
    count.min(service.budget.of(kind) - 1)
}
