//! The variants that choose the next leader, because a wrong log often shows only while its node leads.
//!
//! The two leaders disagree about just a few entries, and a later write to the same keys would hide a
//! wrong choice between them. So these scripts write little, and leave the rest to the round's reads.

use std::time::Duration;

use super::{RESTART_TIME, depose};
use crate::scenarios::{ScriptWriter, ServiceLayout};

pub const SCRIPTS: [fn(&mut ScriptWriter<'_>); 4] = [
    lead_after_restart,
    lead_with_longest_log,
    lead_after_following,
    restart_voters_without_writes,
];

/// A few heartbeats, from which followers learn which entries are committed.
const HEARTBEATS: &str = "500ms";

/// A node that is alone for so long is usually a candidate already.
const HEAD_START: Duration = Duration::from_secs(1);

/// More than a successor gets until its first write. Clients that get no response send about ten a second.
const MANY_REQUESTS: u64 = 30;
const MANY_REQUESTS_WITHIN: &str = "2s";

/// The usual limit of an optional failover.
const LAST_WRITE_WITHIN: &str = "15s";

pub fn is_possible(service: &ServiceLayout) -> bool {
    service.leader.is_some() && service.promises_failover()
}

/// Where any node may win an election, as in Paxos, the one that has tried for longest does. The old leader
/// must then prefer the others' entries to its own (Lamport, "Paxos Made Simple", §2.2).
fn lead_after_restart(script: &mut ScriptWriter<'_>) {
    let old = depose(script);
    steps!(script, "await failover");
    let (new, voters) = name_successor_and_voters(script, &old);
    steps!(script, "kill {new}", "kill {voters}");
    restart_ahead_of_voters(script, &old, &voters);
}

/// The successor goes after one write, while the old leader still collects requests. The newer log must
/// outrank the longer one (Raft paper, §5.4.1).
fn lead_with_longest_log(script: &mut ScriptWriter<'_>) {
    let old = depose(script);
    let (new, voters) = name_successor_and_voters(script, &old);
    // The voters have not learnt that the very last entry is committed, so that one should be a write.
    steps!(
        script,
        "await 1 write",
        "kill {new} --quiet",
        "kill {voters}"
    );
    if script.sees_requests() {
        steps!(
            script,
            "await {MANY_REQUESTS} requests at {old} --within {MANY_REQUESTS_WITHIN} --optional"
        );
    }
    restart_ahead_of_voters(script, &old, &voters);
}

/// As a follower, the old leader must replace its last entries, and not apply them. It then leads without
/// a restart, which could repair its state.
fn lead_after_following(script: &mut ScriptWriter<'_>) {
    let old = depose(script);
    steps!(script, "await failover");
    let (new, voters) = name_successor_and_voters(script, &old);
    steps!(
        script,
        "heal {old}",
        "sleep {HEARTBEATS}",
        // The voters go first, so that none of them has a longer log than the old leader.
        "kill {voters}",
        "kill {new}"
    );
    script.outlast_timeouts(HEAD_START);
    finish_with(script, &voters);
}

/// Any write would also save the successor's term at its voters, so there is none until they have
/// restarted. Then each of the two leaders gets them for itself.
fn restart_voters_without_writes(script: &mut ScriptWriter<'_>) {
    // A successor would propose the last entries again, unless it knows that they are committed.
    steps!(script, "load off", "sleep {HEARTBEATS}");
    let old = script.name_leader("old");
    steps!(
        script,
        "partition {old} --cut reset --optional",
        "pause {old}"
    );

    let (new, voters) = name_successor_and_voters(script, &old);
    steps!(
        script,
        "partition {new} --cut reset --optional",
        "pause {new}",
        "kill {voters}",
        "load on",
        "heal {voters},{old}",
        "await failover --optional",
        "kill {old}"
    );
    finish_with(script, &new);
}

fn name_successor_and_voters(script: &mut ScriptWriter<'_>, old: &str) -> (String, String) {
    let new = script.name_leader("new");
    let voters = script.name("voters", "all", &[old, &new]);
    (new, voters)
}

fn restart_ahead_of_voters(script: &mut ScriptWriter<'_>, old: &str, voters: &str) {
    steps!(script, "kill {old}", "heal {old}");
    script.outlast_timeouts(RESTART_TIME);
    finish_with(script, voters);
}

/// Brings back the nodes that complete a majority. Each `await failover` writes the same sample of keys,
/// so a second one would overwrite the very writes that are at risk.
fn finish_with(script: &mut ScriptWriter<'_>, nodes: &str) {
    steps!(
        script,
        "heal {nodes}",
        "await 1 write --within {LAST_WRITE_WITHIN} --optional"
    );
}
