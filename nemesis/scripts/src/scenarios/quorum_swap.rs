//! The scenario `quorum-swap`: one bare majority hands over to another. They share a single node,
//! so everything depends on what that node remembers (Paxos Made Simple, §2.2). That node crashes
//! before it has synced. If it has acknowledged a write too early, the second majority loses it.
//!
//! The steps call the leader `head`, and divide five nodes like this:
//!
//! ```text
//!   first majority    early  early  shared
//!   second majority                 shared  late  late
//! ```
//!
//! First `late` is killed, so only the first majority takes writes. Then `early` and `shared`
//! crash, and `late` and `shared` come back. A `heal` step restarts a killed node.
//!
//! | variant | used if the service allows | tests |
//! |---|---|---|
//! | `swap_behind_slow_disk` | slow disks | the swap above, with the shared node's sync held up |
//! | `swap_by_crash_at` | no slow disks | the same, with a crash at one of the shared node's outputs |
//! | `bring_back_rival` | partitions | a majority that must choose between two logs that end differently (Raft paper, §5.4.1) |
//!
//! An `Attempt` tries one variant at one service, in rounds that are called *turns*. For each turn,
//! the variant's function writes the steps. `script.name(NAME, CHOICE, EXCEPT)` adds a step that
//! chooses nodes, such as `late = any 2 except head`.

use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{CrashAt, Kill, Partition, SlowDisk};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario {
    // Reports mention the scenario only for a system that it applies to.
    is_listed: |layout| attempts(layout).is_ok(),
    ..Scenario::new("quorum-swap", attempts)
};

/// The time for which an attempt is repeated after its minimum of turns. About two more fit into
/// it.
const REPEATS_FOR: Duration = Duration::from_millis(1700);

/// The time within which the shared node crashes under load.
const CRASH_WITHIN: &str = "100ms";
/// The downtime of the shared node. When it is back, the rest of the first majority has been
/// killed, so no node can tell it what it has lost.
const DOWN_TIME: &str = "150ms";

/// The time for which the shared node's sync is held up before the kills. Clients send several
/// writes in it.
const UNSYNCED_TIME: &str = "80ms";
/// The delay of that sync, which outlasts the kills.
const SLOW_SYNC: &str = "300ms";

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut clusters = layout.clusters(3)?;
    // The scripts need a known leader, and a service that promises to serve with a bare majority.
    // `spare_nodes` is the number of nodes that it promises to do without.
    clusters.retain(|(_, it)| it.leader.is_some() && it.spare_nodes == (it.nodes.len() - 1) / 2);

    let mut attempts = Vec::new();
    for (service_index, service) in clusters {
        if service.allows_on_all(CrashAt) && service.allows_on_all(Kill) {
            // The third argument of `Attempt::new` is the variant's main kind of fault.
            attempts.push(if service.allows_on_all(SlowDisk) {
                Attempt {
                    turns: 4,
                    ..Attempt::new(Rank::Basic, service_index, SlowDisk, swap_behind_slow_disk)
                }
            } else {
                Attempt::new(Rank::Basic, service_index, CrashAt, swap_by_crash_at)
                    .repeated_for(REPEATS_FOR)
            });
            if service.allows_on_all(Partition) {
                attempts.push(
                    Attempt::new(Rank::Basic, service_index, Kill, bring_back_rival)
                        .repeated_for(REPEATS_FOR),
                );
            }
        }
    }
    layout.require_any(attempts, Kill)
}

/// Kills a minority, which leaves a bare majority. Returns the names of the leader and of the
/// killed nodes.
fn kill_minority(script: &mut ScriptWriter<'_>) -> (String, String) {
    let head = script.name_leader("head");
    let late = name_minority(script, "late", &head);
    steps!(script, "kill {late}", "await service");
    (head, late)
}

/// Names a largest minority that leaves out the node `except`, and returns the name.
fn name_minority(script: &mut ScriptWriter<'_>, name: &str, except: &str) -> String {
    script.name(
        name,
        &format!("any {}", script.service().spare_nodes),
        &[except],
    )
}

/// Swaps the majorities while the shared node's disk is slow. A correct majority acknowledges
/// nothing while one of its nodes waits for a sync. A faulty one acknowledges writes that are still
/// queued behind that sync, in the node's memory. The kill is meant to lose those.
fn swap_behind_slow_disk(script: &mut ScriptWriter<'_>) {
    let (head, late) = kill_minority(script);
    // The leader and a follower take turns as the shared node.
    let shared = if script.turn.is_multiple_of(2) {
        head
    } else {
        script.name("shared", "any", &[&head])
    };
    let early = name_minority(script, "early", &shared);
    steps!(
        script,
        "slow-disk {shared} --strength {SLOW_SYNC}",
        "sleep {UNSYNCED_TIME}",
        "kill {early}",
        // A node can be under only one fault, so heal the slow disk just before the kill.
        "heal {shared}",
        "kill {shared}",
        "heal {late}",
        "heal {shared}",
        "await failover --optional"
    );
}

/// Swaps the majorities on a host without disk faults, where only chance makes the shared node the
/// slowest.
fn swap_by_crash_at(script: &mut ScriptWriter<'_>) {
    let (head, late) = kill_minority(script);

    // A follower crashes just before it writes a record (`persist-asked`). The leader crashes at a
    // response that leaves before its own write is durable (`early-answer`). That happens only when
    // its write is slower than the followers', so the leader gets two turns of three.
    let (shared, output) = if script.turn.is_multiple_of(3) {
        (script.name("shared", "any", &[&head]), "persist-asked")
    } else {
        (head, "early-answer")
    };
    let early = name_minority(script, "early", &shared);
    // Crash at the first, second or third such output. With `--at 0s`, the fault waits for it in
    // the background while the steps go on.
    let ordinal = script.rng.random_range(1..=3);
    steps!(
        script,
        "crash-at {shared} --crash '{output}#{ordinal}' --for {DOWN_TIME} --at 0s",
        "sleep {CRASH_WITHIN}",
        "kill {early}",
        "heal {late}",
        "await failover --optional"
    );
}

/// Deposes the leader, and then makes it part of the next majority, with a log that ends
/// differently. With five nodes:
///
/// ```text
///   the successor's majority         kept  kept  gone  gone
///   the next majority           old  kept  kept
/// ```
fn bring_back_rival(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    // The nodes `kept` restart, and form the next majority with `old`. The nodes `gone` stay down.
    let kept = script.name(
        "kept",
        &format!("any {}", script.service().nodes.len() / 2),
        &[&old],
    );
    let gone = script.name("gone", "all", &[&old, &kept]);
    steps!(
        script,
        "partition {old} --cut reset",
        // The successor gets no time to make its log the longer one.
        "await 1 write",
        // After a restart, no node remembers what was decided.
        "kill {kept}",
        "kill {gone}",
        "heal {old}",
        "heal {kept}",
        "await failover --optional"
    );
}
