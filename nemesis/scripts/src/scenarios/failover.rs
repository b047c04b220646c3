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
//! | `interrupt_election` | a second candidate asks for the votes of the same term |
//!
//! In the last variant, the voters must remember that they have given their votes (§5.2, and figure
//! 2). It goes like this:
//!
//! 1. The leader of term 4 is killed.
//! 2. Another node logs that it has won term 5. All voters, the winner too, are killed at once. The
//!    winner's first entry must not reach them, or they would refuse the old leader for its shorter
//!    log. Delayed packets or slow disks see to that.
//! 3. The old leader restarts first, times out, and asks for votes for term 5.
//! 4. The voters are back by then. If they have forgotten their votes, term 5 gets a second leader.
//!
//! An `Attempt` tries one variant at one service, in rounds that are called *turns*. Its `Rank` is
//! its priority if time is short: `Basic`, then `Further`, then `Spare`. `allows(kind, n)` checks
//! that the service may get this kind of fault on `n` nodes.

use std::time::Duration;

use tribunal_nemesis::FaultKind::{Delay, Kill, Partition, Pause};

use super::attempt::SMALL_CLUSTER;
use super::writer::MORE_WRITES;
use super::{Attempt, Essential, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};
use crate::step::quote;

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

/// The delay of the voters' packets in an interrupted election. It is long enough to kill the
/// voters before the winner's first entry reaches them, and short enough to split few votes.
const ELECTION_DELAY: &str = "30ms";

/// The time by which the old leader restarts before the voters, as a share of its downtime, which
/// is about one election. It then times out first, but only after the others are back.
const HEAD_START: &str = "20%";

/// The time for which elections are interrupted. Only some turns get the old leader into the same
/// term, and a small store has six turns in this time.
const INTERRUPTS_FOR: Duration = Duration::from_secs(10);

/// The time for interrupted elections with slow disks, which keep the first entry from the voters
/// in most turns, and need no delay.
const INTERRUPTS_WITH_SLOW_DISKS_FOR: Duration = Duration::from_millis(500);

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
            let mut attempt = Attempt::new(rank, position, kind, fail_over).for_any_leader(service);
            // The first turn of a partition is short, so add a turn for the long isolation.
            attempt.turns += usize::from(kind == Partition);
            attempts.push(attempt);
        }

        // With short timers, the next two variants are left out. `fail_over` then lets a paused
        // leader wake up alone, in place of the first of them.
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

        if (layout.has_switch || layout.has_slow_disks) && can_interrupt_election(service) {
            let time = if layout.has_slow_disks {
                INTERRUPTS_WITH_SLOW_DISKS_FOR
            } else {
                INTERRUPTS_FOR
            };
            attempts.push(
                Attempt::new(Rank::Further, position, Kill, interrupt_election).repeated_for(time),
            );
        }
    }
    layout.require_any(attempts, Partition)
}

/// Returns whether the nodes' timers are known to be short. Only a built-in system can have a known
/// election timeout, and its timers are short.
fn has_short_timers(layout: &Layout) -> bool {
    layout.election_timeout.is_some()
}

/// Returns whether the service allows the faults of `interrupt_election`, and has a known log line
/// (`election_line`) with which a node announces that it has won.
fn can_interrupt_election(service: &ServiceLayout) -> bool {
    // A partition holds packets back, and a system that survives that also survives late packets.
    // So `Delay` need not be among the service's kinds, as long as the contract does not limit it.
    let allows_faults = service.allows_on_all(Kill)
        && service.allows_on_all(Partition)
        && service.budget.of(Delay) >= service.nodes.len();

    allows_faults && service.election_line.is_some() && service.nodes.len() >= SMALL_CLUSTER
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

    // Turn 0 stays short, because it comes early in the run, and the walk begins only after it. The
    // next three turns isolate the leader for long. That is once for each node of a small cluster,
    // in case the leader is unknown.
    if kind == Partition && (1..=SMALL_CLUSTER).contains(&script.turn) {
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

/// Writes the interrupted election that the top of this file describes.
fn interrupt_election(script: &mut ScriptWriter<'_>) {
    let Some(line) = script.service().election_line else {
        return;
    };
    let is_won = quote(&format!("log:{line}"));

    let old = script.name_leader("old");
    let voters = script.name("voters", "all", &[&old]);
    let needs_delay = !script.layout.has_slow_disks;
    if needs_delay {
        steps!(script, "delay {voters} --strength {ELECTION_DELAY}");
    }
    steps!(script, "kill {old}", "kill {voters} --after {is_won}");
    if needs_delay {
        steps!(script, "heal delay {voters}");
    }
    steps!(
        script,
        // The old leader has the longest log, and has not heard of the new term.
        "heal {old}",
        "sleep {HEAD_START} of {old}",
        "heal {voters}",
        "await failover --optional",
    );
}
