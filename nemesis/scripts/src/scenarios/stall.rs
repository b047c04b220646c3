//! The scenario `stall`: a dependency stalls beyond the timeouts of its callers, and then processes
//! what they had sent. For the leader of a cluster, that dependency is its quorum.
//!
//! A round for a database looks like this:
//!
//! ```text
//! await open-write                           a client's write is under way
//! pause db
//! hold 200ms                                 waits until the pause has lasted this long
//! await responses --within 5.5s --optional   half of the open requests have ended
//! hold 2.5s                                  again counted from the start of the pause
//! ```
//!
//! An `Attempt` tries one variant at one service, in rounds that are called *turns*. Its `Rank` is
//! its priority if time is short: `Basic` comes before `Further`. An *edge* is the set of
//! connections to a service, from another service or from the clients.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{ClientCut, Pause};
use tribunal_nemesis::FileAction;

use super::connections::TRAFFIC_WITHIN;
use super::writer::CALLS_UNTIL_BUSY;
use super::{Attempt, Evidence, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario::new("stall", attempts);

/// The minimum length of a stall. No client sees the timeouts and leases between services; the
/// usual ones are one or two seconds.
const STALL_MIN: &str = "2.5s";

/// The time after which requests that do not need the dependency have ended, and others are waiting
/// for it.
const QUEUE_UP_TIME: &str = "200ms";

/// The wait for callers to give up, which outlasts the default timeout of clients.
const CALLERS_GIVE_UP: &str = "responses --within 5.5s --optional";

/// The length of a quorum's stall. By then, requests within the cluster have timed out, and their
/// retries are waiting.
const QUORUM_STALL: Duration = Duration::from_millis(1800);

/// The lengths of a brief stall: from before the first timeout of the node's peers until after
/// their last.
const BRIEF_STALL_MS: Range<u64> = 300..1200;

/// The time for which brief stalls are repeated, which is about twenty turns. Many are needed,
/// because only some of them catch a node in the middle of a commit.
const BRIEF_STALLS_FOR: Duration = Duration::from_secs(10);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        let attempt = |rank, script| Attempt::new(rank, position, Pause, script);
        let can_pause_all_but_one =
            service.is_cluster && service.allows(Pause, service.nodes.len() - 1);
        if can_pause_all_but_one {
            attempts.push(attempt(Rank::Basic, stall_quorum));
            // An unreplicated cluster keeps each key on one node, as in two-phase commit. Its nodes
            // depend on each other for their transactions, so it also gets brief stalls of one
            // node. A replicated cluster gets a second try of the same script instead.
            attempts.push(if service.is_unreplicated {
                attempt(Rank::Further, stall_briefly).repeated_for(BRIEF_STALLS_FOR)
            } else {
                attempt(Rank::Further, stall_quorum)
            });
        } else if service.allows(Pause, 1) {
            // A *worker* is a service that neither clients nor other services call. Perhaps only
            // one of its nodes holds the lease or the job, so the stall has to find that node.
            let is_worker = !service.has_clients && service.callers.is_empty();
            let stall = attempt(Rank::Basic, stall_node);
            attempts.push(if is_worker {
                // If no probe finds the leader, each node gets a turn.
                stall.for_any_leader(service)
            } else {
                stall
            });
        }
    }

    for edge in layout
        .edges
        .iter()
        .filter(|it| it.kinds.contains(&ClientCut))
    {
        attempts.push(Attempt {
            edge: Some(edge.targets.clone()),
            ..Attempt::new(Rank::Further, edge.service, ClientCut, stall_edge)
        });
    }

    for attempt in &mut attempts {
        attempt.evidence = Some(Evidence::Timeout);
    }
    layout.require_any(attempts, Pause)
}

/// Pauses one node of a service while a write is under way, preferably its leader.
fn stall_node(script: &mut ScriptWriter<'_>) {
    let victim = script.name_leader("victim");
    steps!(script, "await open-write");

    // At a sync, the node has decided something that no other node knows yet.
    if script.can_aim_at(FileAction::Sync) {
        // After `CALLS_UNTIL_BUSY` syncs, several requests are under way.
        steps!(script, "pause {victim} --after sync:{CALLS_UNTIL_BUSY}");
    } else {
        steps!(script, "pause {victim}");
    }

    // Usually, wait until the callers have given up, so that the node processes their requests too
    // late.
    //
    // A *front* is different: it is the one among several services that the clients call. Its stall
    // is meant to expire the locks and leases that it holds in the other services. The harm shows
    // in the responses that it sends afterwards. If its clients had given up, their operations
    // would have unknown outcomes, and prove nothing.
    let is_front = script.sees_requests() && script.layout.is_composed();
    if !is_front {
        steps!(script, "hold {QUEUE_UP_TIME}", "await {CALLERS_GIVE_UP}");
    }
    steps!(script, "hold {STALL_MIN}");
}

/// Pauses a node briefly. Its peers begin to settle its transactions without it, and then its late
/// messages arrive (Bernstein, Hadzilacos and Goodman, "Concurrency Control and Recovery in
/// Database Systems", §7.4).
fn stall_briefly(script: &mut ScriptWriter<'_>) {
    let victim = script.name("victim", "any", &[]);
    let time = Duration::from_millis(script.rng.random_range(BRIEF_STALL_MS));
    steps!(script, "await open-write", "pause {victim}");
    // This adds `hold {time}`, with less time for a system whose timeouts are short.
    script.outlast_timeouts(time);
}

/// Cuts the connections to a service until its callers have given up. Their requests arrive after
/// the heal.
fn stall_edge(script: &mut ScriptWriter<'_>) {
    let edge = script.edge();
    steps!(
        script,
        "client-cut {edge}",
        "await effect --within {TRAFFIC_WITHIN}",
        "hold {QUEUE_UP_TIME}",
        "await {CALLERS_GIVE_UP}",
        "hold {STALL_MIN}"
    );
}

/// Pauses all followers, so that the leader's writes time out. Then resumes just enough of them to
/// form a majority with the leader: two of the four followers in a cluster of five. That majority
/// cannot do without the leader and its log, so the writes take effect after all.
fn stall_quorum(script: &mut ScriptWriter<'_>) {
    let nodes = script.service().nodes.len();
    let leader = script.name_leader("head");
    let needed = script.name("needed", &format!("any {}", nodes / 2), &[&leader]);
    steps!(script, "pause {needed}");

    let majority = nodes / 2 + 1;
    if nodes > majority {
        let spare = script.name("spare", "all", &[&leader, &needed]);
        steps!(script, "pause {spare}");
    }
    script.outlast_timeouts(QUORUM_STALL);
    // Without replicas, a majority means nothing. All nodes then resume at the end of the round.
    if !script.service().is_unreplicated {
        steps!(script, "heal {needed}", "await service --optional");
    }
}
