//! A leader is cut off with writes that it never acknowledged. It returns as its successor goes, and so
//! gets the chance to lead again, as in figure 8 of the Raft paper (§5.4.2).
//!
//! In the variants, nodes restart before it returns, and must remember what they have promised.

mod steered;

use std::time::Duration;

use tribunal_nemesis::FaultKind::{Kill, Partition, Pause, PowerLoss};

use super::writer::MORE_WRITES;
use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario::new("deposed-leader", attempts);

/// A restart, and then a few requests.
const RESTART_TIME: Duration = Duration::from_millis(1500);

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
            let attempt = |rank, script| Attempt::new(rank, position, Partition, script);
            for script in [restart_old_leader, restart_voters] {
                attempts.push(attempt(Rank::Basic, script).for_likely_leader(service));
            }

            // The built-in systems have `quorum-swap` and `crash-at-output` for further tries.
            let rank = if layout.election_timeout.is_some() {
                Rank::Spare
            } else {
                Rank::Further
            };
            let is_steered = layout.election_timeout.is_none() && steered::is_possible(service);
            let rank_of_open_election = if is_steered { Rank::Repeat } else { rank };
            attempts.push(attempt(rank_of_open_election, let_restarted_leader_lead));
            if service.allows(Pause, 2) {
                attempts.push(attempt(rank, restart_voters_during_pause));
            }
            attempts.push(attempt(Rank::Further, with_restart));

            if is_steered {
                for script in steered::SCRIPTS {
                    attempts.push(attempt(Rank::Basic, script));
                    attempts.push(attempt(Rank::Repeat, script));
                }
            }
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

/// The old leader comes back with only its disk to tell it that its last writes were never committed, and
/// that it may no longer lead.
fn restart_old_leader(script: &mut ScriptWriter<'_>) {
    let old = depose_and_restart(script);
    bring_back(script, &old);
}

fn let_restarted_leader_lead(script: &mut ScriptWriter<'_>) {
    let old = depose_and_restart(script);
    take_successor_away(script, &old);
}

fn depose_and_restart(script: &mut ScriptWriter<'_>) -> String {
    let old = depose(script);
    steps!(
        script,
        "await failover",
        "await {MORE_WRITES}",
        "kill {old}",
        "heal kill {old}"
    );
    script.outlast_timeouts(RESTART_TIME);
    old
}

fn restart_voters(script: &mut ScriptWriter<'_>) {
    let old = depose(script);
    restart_voters_without(script, &old);
}

/// A leader that was only cut off may have stepped down by the time that it returns.
fn restart_voters_during_pause(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    steps!(script, "await open-write", "pause {old}");
    restart_voters_without(script, &old);
}

/// The nodes that have elected the successor restart, and the old leader is the first to talk to them.
fn restart_voters_without(script: &mut ScriptWriter<'_>, old: &str) {
    let service = script.service();
    steps!(script, "await failover", "await {MORE_WRITES}");
    let new = script.name_leader("new");

    // One message of the successor would remind them.
    let may_all_go = [Kill, Partition, Pause]
        .iter()
        .all(|it| service.allows_on_all(*it));
    let voters = if may_all_go {
        steps!(script, "partition {new} --cut reset");
        script.name("voters", "all", &[old, &new])
    } else {
        script.name("voters", "any", &[&new])
    };

    let crash = service
        .first_allowed(&[PowerLoss], service.nodes.len())
        .unwrap_or(Kill);
    steps!(script, "{crash} {voters}", "heal {voters}");
    bring_back(script, old);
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
    take_successor_away(script, old);
}

fn take_successor_away(script: &mut ScriptWriter<'_>, old: &str) {
    let new = script.name_leader("new");
    let goes = script
        .service()
        .first_allowed(&[Kill, Pause], 2)
        .unwrap_or(Partition);
    steps!(script, "{goes} {new}");
    bring_back(script, old);
}

fn bring_back(script: &mut ScriptWriter<'_>, old: &str) {
    steps!(
        script,
        "heal {old}",
        "await failover --optional",
        "await {MORE_WRITES}"
    );
}
