//! Tests that dropping *dead* messages, which can no longer have an effect, changes nothing but the
//! network. If a seeded bug gives such a message an effect, a check notices and keeps them.

use std::collections::HashSet;

use stateright::Model as _;
use tribunal_paxos::model::PaxosSystem;
use tribunal_raft::model::RaftSystem;
use tribunal_search::judge::NO_PANIC;
use tribunal_search::model::{Model, Settings};
use tribunal_search::network::Envelope;
use tribunal_search::shared::content_hash;
use tribunal_search::{Bounds, CheckOptions, Cluster, Granularity, Limit, ModelSystem, Reductions};

use crate::models::catalogue::{checked, with};

/// The reachable states of a model.
struct StateSpace {
    /// The fingerprints of the states without their networks and budgets.
    cores: HashSet<u64>,
    has_dead_messages: bool,
}

/// Hashes a state without its network and budgets. The hash includes any violation, which is how a
/// dead message with an effect shows.
fn core_fingerprint<S: ModelSystem>(cluster: &Cluster<S>) -> u64 {
    let nodes: Vec<_> = cluster
        .nodes()
        .map(|node| (cluster.believed(node), cluster.durable(node)))
        .collect();
    let core = (
        nodes,
        cluster.operations(),
        cluster.ghost(),
        cluster.broken(),
    );
    content_hash(0, &core)
}

fn is_dead<S: ModelSystem>(
    system: &S,
    cluster: &Cluster<S>,
    envelope: &Envelope<S::Machine>,
) -> bool {
    let receiver = cluster.believed(envelope.to);
    system.is_dead_at(&envelope.message, receiver, cluster.durable(envelope.to))
}

/// Visits every state, and panics if a step of the correct version revives a dead message.
fn explore<S: ModelSystem>(
    bounds: Bounds,
    bug: Option<&'static str>,
    reductions: Reductions,
) -> StateSpace {
    let settings = Settings {
        bounds,
        granularity: Granularity::Staged,
        reductions,
    };
    let system = S::new(&bounds, bug);
    let model = Model::new(S::new(&bounds, bug), settings).interning(1);

    let mut space = StateSpace {
        cores: HashSet::new(),
        has_dead_messages: false,
    };
    let mut open = model.init_states();
    let mut visited = HashSet::new();
    while let Some(state) = open.pop() {
        let dead: Vec<_> = state
            .messages()
            .filter(|envelope| is_dead(&system, &state, envelope))
            .collect();
        space.cores.insert(core_fingerprint(&state));
        space.has_dead_messages |= !dead.is_empty();

        for next in model.next_states(&state) {
            for envelope in dead.iter().filter(|_| bug.is_none()) {
                let stays_dead = is_dead(&system, &next, envelope);
                assert!(stays_dead, "{bug:?}: {envelope:?} is revived in {next:?}");
            }
            if visited.insert(content_hash(0, &next)) {
                open.push(next);
            }
        }
    }
    space
}

fn assert_same_cores<S: ModelSystem>(bounds: Bounds, bug: Option<&'static str>) {
    let keep_dead = Reductions {
        dead: false,
        ..Reductions::ALL
    };
    let full = explore::<S>(bounds, bug, keep_dead);
    let reduced = explore::<S>(bounds, bug, Reductions::ALL);

    let differences = full.cores.symmetric_difference(&reduced.cores).count();
    if bug.is_some() && differences > 0 {
        let options = CheckOptions::new(bounds);
        assert!(keeps_dead_messages::<S>(options, bug), "{bug:?} {bounds:?}");
        return;
    }
    assert_eq!(differences, 0, "{bug:?} {bounds:?}");
    assert!(!reduced.has_dead_messages, "{bug:?} {bounds:?}");

    // Some bugs keep every message alive.
    if bug.is_none() {
        assert!(full.has_dead_messages, "nothing to drop in {bounds:?}");
    }
}

/// Returns whether a check visits as many states as one without the reduction.
fn keeps_dead_messages<S: ModelSystem>(options: CheckOptions, bug: Option<&str>) -> bool {
    let [reduced, full] = [true, false].map(|dead| {
        let report = checked::<S>(&CheckOptions {
            bug: bug.map(str::to_owned),
            property: Some(NO_PANIC.to_owned()),
            reductions: Reductions {
                dead,
                ..Reductions::ALL
            },
            ..options.clone()
        });
        report.states_unique
    });
    reduced == full
}

fn assert_same_cores_with_every_bug<S: ModelSystem>(bounds: Bounds) {
    assert_same_cores::<S>(bounds, None);
    for bug in S::bugs() {
        assert_same_cores::<S>(bounds, Some(bug.name));
    }
}

fn elections(nodes: u8, count: u8) -> Bounds {
    Bounds::of(nodes).with(Limit::Elections, count)
}

/// Returns the smallest cluster in which a reply outlives both its election and the memory of its
/// receiver.
fn pair_with_crash() -> Bounds {
    elections(2, 2).with(Limit::Crashes, 1)
}

/// Lets a leader count the replies to its heartbeats, and step down without a write.
fn with_quorum_checks<S: ModelSystem>(bounds: Bounds) -> Bounds {
    with::<S>(bounds.with(Limit::Timers, 2), "check-quorum", 1)
}

#[test]
fn raft_reaches_the_same_states() {
    for bug in [
        None,
        Some("stale-vote-reply-counted"),
        Some("vote-not-persisted"),
    ] {
        assert_same_cores::<RaftSystem>(pair_with_crash(), bug);
    }
    assert_same_cores::<RaftSystem>(with_quorum_checks::<RaftSystem>(elections(2, 2)), None);
}

#[test]
fn raft_with_pre_votes_reaches_the_same_states() {
    let bounds = with::<RaftSystem>(pair_with_crash(), "pre-vote", 1);

    // The last bug detects a symmetry reduction that wrongly treats all nodes that have voted for
    // n1 as alike.
    for bug in [
        None,
        Some("prevote-reply-counted-as-vote"),
        Some("prevote-clears-vote"),
    ] {
        assert_same_cores::<RaftSystem>(bounds, bug);
    }
}

#[test]
fn a_snapshot_in_chunks_reaches_the_same_states() {
    let mut bounds = elections(2, 1)
        .with(Limit::Compactions, 1)
        .with(Limit::Changes, 1)
        .with(Limit::Crashes, 1)
        .with(Limit::Timers, 1);
    for (name, value) in [("spares", 1), ("chunk", 1), ("sessions", 2)] {
        bounds = with::<RaftSystem>(bounds, name, value);
    }
    assert_same_cores::<RaftSystem>(bounds, None);
}

#[test]
fn paxos_reaches_the_same_states() {
    let bounds = pair_with_crash().with(Limit::Operations, 1);
    for bug in [
        None,
        Some("stale-promise-counted"),
        Some("stale-accepted-counted"),
        Some("proposer-reuses-ballot-after-restart"),
    ] {
        assert_same_cores::<PaxosSystem>(bounds, bug);
    }
    assert_same_cores::<PaxosSystem>(with_quorum_checks::<PaxosSystem>(elections(2, 2)), None);
}

#[test]
fn a_message_that_the_prefix_dropped_is_kept_if_it_has_an_effect() {
    let options = || CheckOptions {
        from: Some("late-grant".to_owned()),
        ..CheckOptions::new(Bounds::of(3))
    };
    assert!(keeps_dead_messages::<RaftSystem>(
        options(),
        Some("stale-vote-reply-counted")
    ));
    assert!(!keeps_dead_messages::<RaftSystem>(options(), None));
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_seeded_bug_reaches_the_same_states() {
        let with_pre_votes = with::<RaftSystem>(pair_with_crash(), "pre-vote", 1);
        let with_write = pair_with_crash().with(Limit::Operations, 1);
        assert_same_cores_with_every_bug::<RaftSystem>(with_pre_votes);
        assert_same_cores_with_every_bug::<RaftSystem>(with_write);
        assert_same_cores_with_every_bug::<PaxosSystem>(with_write);
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn three_nodes_reach_the_same_states() {
        assert_same_cores::<RaftSystem>(elections(3, 2).with(Limit::Crashes, 1), None);
        assert_same_cores::<RaftSystem>(elections(3, 1).with(Limit::Transfers, 1), None);
        assert_same_cores::<PaxosSystem>(elections(3, 2).with(Limit::Operations, 1), None);
    }
}
