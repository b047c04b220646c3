//! The scenario `failover`: the leader is cut off or paused until another node has acknowledged
//! writes, while clients still ask the old leader. It must not respond from its own state (Raft
//! paper, §8).
//!
//! Each variant has a function that writes its steps:
//!
//! | function | variant |
//! |---|---|
//! | `fail_over` | the plain form, with a partition, a pause or a kill |
//! | `wake_up_alone` | a paused leader wakes up behind a partition |
//! | `depose_deaf_leader` | the leader's last writes arrive, but their replies do not |
//! | `interrupt_election`, in its own module | a second candidate asks for the votes of the same term |
//!
//! A fault's step lasts until its `heal`, or the end of the round. A round counts only if its
//! faults take effect and its waits are met, except for those with `--optional`.
//!
//! An `Attempt` tries one variant at one service, in rounds that are called *turns*. Its `Rank` is
//! its priority if time is short: `Basic`, then `Further`, then `Spare`. `allows(kind, n)` checks
//! that the service may get this kind of fault on `n` nodes.

mod election;

use std::time::Duration;

use tribunal_nemesis::FaultKind::{Kill, Partition, Pause};

use super::attempt::SMALL_CLUSTER;
use super::writer::MORE_WRITES;
use super::{Attempt, Essential, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario {
    // The first turn at each service comes before the scenarios that are not essential.
    essential: Some(Essential::Failover),
    ..Scenario::new("failover", attempts)
};

/// The number of requests to await at the old leader, since not every read is for a key that has
/// changed.
const REQUESTS: u64 = 20;
/// The limit on that wait, since clients that get no response send few requests.
const REQUESTS_WITHIN: &str = "300ms";

/// The time in which a node that wakes up responds to the requests that have piled up.
const WAKE_UP_TIME: &str = "100ms";

/// The time in which the last replies reach a paused leader. They look fresh when it wakes up.
const LAST_REPLIES_TIME: &str = "50ms";

/// The minimum time for which the old leader stays cut off. Even after a quick failover, it must
/// get the time to give up on its peers and continue alone. The usual timeouts for that are one to
/// three seconds.
const ISOLATION: Duration = Duration::from_millis(3500);

/// The number of turns of `depose_deaf_leader`. Only some catch a write whose client still waits
/// when its leader is deposed.
const DEAF_TURNS: usize = 3;

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    // A failover needs a cluster of at least two replicas.
    for (position, service) in layout.replicated_clusters(2)? {
        let kinds = [Partition, Pause, Kill]
            .into_iter()
            .filter(|it| service.allows(*it, 1));
        for (kind, rank) in kinds.zip([Rank::Basic, Rank::Further, Rank::Spare]) {
            // One turn if the nodes report their leader, and otherwise one for each node.
            let mut attempt = Attempt::new(rank, position, kind, fail_over).for_any_leader(service);
            // Turn 0 of a partition is short, so add a turn: the leader must get a long one too.
            attempt.turns += usize::from(kind == Partition);
            attempts.push(attempt);
        }

        // The next two variants are left out if the timers are known to be short. `fail_over`
        // itself then lets a paused leader wake up alone.
        let has_short_timers = has_short_timers(layout);
        if !has_short_timers
            && layout.has_workload
            && service.allows(Pause, 1)
            && service.allows(Partition, 1)
        {
            attempts.push(
                Attempt::new(Rank::Further, position, Pause, wake_up_alone).for_any_leader(service),
            );
        }
        // A cut in one direction needs the virtual network (`has_switch`).
        if !has_short_timers
            && layout.has_workload
            && layout.has_switch
            && service.has_clients
            && service.promises_failover()
            && service.allows(Partition, 1)
        {
            attempts.push(Attempt {
                turns: DEAF_TURNS,
                ..Attempt::new(Rank::Further, position, Partition, depose_deaf_leader)
            });
        }

        attempts.extend(election::attempt(layout, position, service));
    }
    layout.require_any(attempts, Partition)
}

/// Returns whether the nodes' timers are known to be short. Only a built-in system can have a known
/// election timeout, and its timers are short.
fn has_short_timers(layout: &Layout) -> bool {
    layout.election_timeout.is_some()
}

/// Hits the leader with the attempt's kind of fault, until its successor has acknowledged writes
/// and clients have asked the old leader again.
fn fail_over(script: &mut ScriptWriter<'_>) {
    let kind = script.attempt.kind;
    let old = script.name_leader("old");

    // The old leader must still believe that it leads after its successor has written. With short
    // timers, neither fault alone achieves that. A leader that is cut off steps down too early. A
    // leader that is paused hears of its successor as soon as it wakes up. So do both.
    let wakes_alone =
        kind == Pause && has_short_timers(script.layout) && script.service().allows(Partition, 1);
    if wakes_alone {
        steps!(script, "partition {old} --optional");
    }
    steps!(
        script,
        "{kind} {old}",
        "await failover",
        "await {MORE_WRITES}"
    );

    if script.sees_requests() {
        steps!(
            script,
            "await 1 request at {old}",
            "await {REQUESTS} requests at {old} --within {REQUESTS_WITHIN} --optional"
        );
    }
    if wakes_alone {
        steps!(script, "heal pause {old}", "sleep {WAKE_UP_TIME}");
    }

    // Turn 0 stays short, because it comes early in the run, and the walk begins only after it.
    // Each later turn of a partition isolates its node for long. If the leader is unknown, there is
    // such a turn for each node, but only up to the three nodes of a `SMALL_CLUSTER`.
    if kind == Partition && (1..=SMALL_CLUSTER).contains(&script.turn) {
        // Keep the partition until it has lasted this long, or less with short timers.
        script.outlast_timeouts(ISOLATION);
    }
}

/// Pauses the leader past its own timeouts, and wakes it up behind a partition, so that nothing
/// tells it of its successor. The final sleep gives clients time to send it requests.
fn wake_up_alone(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    steps!(
        script,
        "pause {old}",
        "sleep {LAST_REPLIES_TIME}",
        "partition {old} --optional",
        "await failover",
        "await {MORE_WRITES}",
        "heal pause {old}",
        "sleep {REQUESTS_WITHIN}"
    );
}

/// Lets a leader's last writes reach the others, but loses their replies. Its successor commits the
/// writes, so the old leader must neither report them as failed nor submit them again.
///
/// `--cut in` stops only the packets to the leader. `--cut reset` then cuts both directions and
/// resets the connections, so that the replies never arrive.
fn depose_deaf_leader(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    steps!(
        script,
        // Cut the leader off while one of its writes is under way.
        "await open-write at {old} --within {REQUESTS_WITHIN} --optional",
        "partition {old} --cut in --optional",
        "sleep {LAST_REPLIES_TIME}",
        "partition {old} --cut reset"
    );

    // Wait only for a new leader, and not for its writes, so that the clients of the last writes do
    // not time out first.
    if script.service().leader.is_some() {
        // The step `new = leader` waits until a node that is not cut off leads.
        script.name_leader("new");
    } else {
        steps!(script, "await failover");
    }
}
