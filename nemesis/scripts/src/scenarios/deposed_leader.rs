//! A leader is cut off with writes that it never acknowledged. It returns as its successor goes, and so
//! gets the chance to lead again, as in figure 8 of the Raft paper (§5.4.2).

use tribunal_nemesis::FaultKind::{Kill, Partition, Pause};

use super::writer::MORE_WRITES;
use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario::new("deposed-leader", attempts);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let clusters = layout.replicated_clusters(3)?;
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

fn without_restart(script: &mut ScriptWriter<'_>) {
    let old = depose(script);
    replace_successor(script, &old);
}

fn with_restart(script: &mut ScriptWriter<'_>) {
    let service = script.service();
    let old = depose(script);
    steps!(script, "kill {old}", "heal partition {old}");

    // The others then have only their disks to rank themselves above the old leader.
    let may_all_go = [Kill, Partition]
        .iter()
        .all(|kind| service.allows_on_all(*kind));
    if service.promises_failover() && may_all_go {
        let others = script.name("others", "all", &[&old]);
        steps!(script, "kill {others} --for 0s");
    }

    replace_successor(script, &old);
}

/// Returns the name of the leader.
fn depose(script: &mut ScriptWriter<'_>) -> String {
    let old = script.name_leader("old");
    steps!(script, "partition {old} --cut reset");
    if script.sees_requests() {
        steps!(script, "await open-write at {old}");
    } else {
        steps!(script, "await open-write");
    }
    old
}

fn replace_successor(script: &mut ScriptWriter<'_>, old: &str) {
    steps!(script, "await failover", "await {MORE_WRITES}");

    let new = script.name_leader("new");
    let goes = script
        .service()
        .first_allowed(&[Kill, Pause], 2)
        .unwrap_or(Partition);
    steps!(
        script,
        "{goes} {new}",
        "heal {old}",
        "await failover --optional",
        "await {MORE_WRITES}"
    );
}
