//! A leader is cut off with writes that it never acknowledged. It returns as its successor goes, and so
//! gets the chance to lead again, as in figure 8 of the Raft paper (§5.4.2).
//!
//! In the variants, nodes restart before it returns:
//!
//! | restarted | must remember |
//! |---|---|
//! | only the old leader, while it is cut off | that it may no longer lead, and that its last writes were never committed |
//! | only the successor's voters, after an election without any write | their votes, although no entry has the new term |
//! | all nodes | whose log is the newest |
//! | all but the successor, the old leader first | that the others' entries outrank its own, if it wins the election |
//! | all but the successor, after its first write | that a newer log outranks a longer one |
//!
//! In one more variant, the old leader follows its successor, and then gets a head start in the next
//! election. In another, it is paused instead of cut off, so it cannot step down. With
//! [a third fault](super::third_fault), the successor's voters restart at the handover.

mod steered;

use tribunal_nemesis::FaultKind::{Kill, Partition, Pause};

use super::writer::{MORE_WRITES, RESTART_TIME};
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
        let attempt = |rank, script| Attempt::new(rank, position, Partition, script);
        let plain = attempt(Rank::Basic, without_restart).for_likely_leader(service);
        attempts.push(plain.with_handover());

        // The built-in systems have `quorum-swap` and `crash-at-output` for further tries.
        let rank = if layout.election_timeout.is_some() {
            Rank::Spare
        } else {
            Rank::Further
        };
        let is_steered = layout.election_timeout.is_none() && steered::is_possible(service);

        if service.allows(Kill, 2) {
            attempts.push(attempt(Rank::Basic, restart_old_leader).for_likely_leader(service));

            let rank_of_open_election = if is_steered { Rank::Repeat } else { rank };
            attempts.push(attempt(rank_of_open_election, let_restarted_leader_lead));
            attempts.push(attempt(Rank::Further, with_restart));
        }
        if service.allows(Pause, 2) {
            attempts.push(attempt(rank, with_pause).with_handover());
        }

        for script in steered::SCRIPTS.into_iter().filter(|_| is_steered) {
            if attempt(Rank::Basic, script).fits(layout) {
                attempts.push(attempt(Rank::Basic, script));
                attempts.push(attempt(Rank::Repeat, script));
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

/// A leader that was only cut off may have stepped down by the time that it returns. So this one is paused.
fn with_pause(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    steps!(script, "await open-write", "pause {old}");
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
    take_successor_away(script, old);
}

fn take_successor_away(script: &mut ScriptWriter<'_>, old: &str) {
    let new = script.name_leader("new");
    steps!(script, "kill {new}");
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
