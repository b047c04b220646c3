//! The shipped systems vouch for their reductions, so a search does not verify them. These tests
//! do, by comparison with the plain model.
//!
//! A node is *shown* while its state is visible to properties. The systems promise that no property
//! depends on a node that is not shown. So the tests compare what remains once every node is shown:
//! the state machines, the disks and the results of clients.

use std::collections::BTreeSet;
use std::fmt::Debug;

use tribunal_machine::fingerprint::hash_of;
use tribunal_machine::{Channel, Machine};
use tribunal_search::model::Settings;
use tribunal_search::registry::erased;
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Cluster, Granularity, Limit, ModelSystem, Reductions};

use crate::models::catalogue::explored;
use crate::models::explore::reachable;
use crate::models::plain::search::{Found, Properties, search};
use crate::models::plain::{PlainCluster, State};

const STATES_MAX: usize = 3_000_000;

/// Checks only the history of the clients. The other properties need a real `Cluster`.
struct OnlyHistory;

impl<M: Machine> Properties<M> for OnlyHistory {
    fn hold_in(&self, _: &State<M>) -> bool {
        true
    }

    fn allow(&self, _: &State<M>, _: Option<&M>, _: &M) -> bool {
        true
    }

    fn may_end(&self, _: &State<M>) -> bool {
        true
    }
}

/// The disks and the results, and also the machines if all are shown and no write is pending.
type View = (u64, Option<u64>);

fn real_view<S: ModelSystem>(cluster: &Cluster<S>) -> View {
    let disks = Vec::from_iter(cluster.nodes().map(|id| cluster.durable(id)));
    let results = Vec::from_iter((0..cluster.operations().len()).map(|it| cluster.result(it)));
    let machines: Option<Vec<_>> = cluster.nodes().map(|id| cluster.shown(id)).collect();
    (
        hash_of(&(disks, results)).0,
        machines.map(|it| hash_of(&it).0),
    )
}

fn plain_view<M: Machine>(state: &State<M>) -> View {
    let disks = Vec::from_iter(state.nodes.values().map(|node| &node.disk));
    let results = Vec::from_iter((0..state.clients.0.len()).map(|it| state.clients.result(it)));
    let machines: Option<Vec<_>> = state.nodes.values().map(|node| node.shown()).collect();
    (
        hash_of(&(disks, results)).0,
        machines.map(|it| hash_of(&it).0),
    )
}

fn agrees<S: ModelSystem>(nodes: u8, limits: &[(Limit, u8)]) {
    let limits = limits.iter();
    let bounds = limits.fold(Bounds::of(nodes), |all, (limit, most)| {
        all.with(*limit, *most)
    });
    let about: &dyn Debug = &(S::NAME, bounds.named(&[]));
    let granularity = Granularity::Staged;

    let cluster = PlainCluster {
        system: S::new(&bounds, None),
        bounds,
        granularity,
        asks_again: false,
    };
    let Found::States(states) = search(cluster, OnlyHistory, STATES_MAX) else {
        panic!("{about:?} is invalid or too large in the plain model");
    };
    let report = explored(&*erased::<S>(), &CheckOptions::new(bounds));
    assert_eq!(report.verdict, Verdict::Valid, "{about:?}");

    // With symmetry, a state may have other names. A search of Zab reports that it leaves out the
    // sessions that break during a disk write.
    let has_sessions = <S::Machine as Machine>::CHANNEL == Channel::Fifo;
    let may_break = bounds.get(Limit::Crashes) + bounds.get(Limit::Breaks) > 0;
    let reductions = Reductions {
        symmetry: false,
        at_once: !(has_sessions && may_break),
        ..Reductions::ALL
    };
    let settings = Settings {
        bounds,
        granularity,
        reductions,
    };
    let (real, _) = reachable(S::new(&bounds, None), settings, real_view);
    let plain = BTreeSet::from_iter(states.iter().map(plain_view));
    assert!(plain.len() > 10, "{about:?} does too little");
    assert_eq!(
        real.difference(&plain).count(),
        0,
        "{about:?} makes up states"
    );

    let durable = BTreeSet::from_iter(real.iter().map(|(durable, _)| *durable));
    let is_missed = |view: &View| match view {
        (_, Some(_)) => !real.contains(view),
        (own, None) => !durable.contains(own),
    };
    let missed = states.iter().filter(|it| is_missed(&plain_view(it)));
    let simplest = missed.map(|it| format!("{it:?}")).min_by_key(String::len);
    assert_eq!(simplest, None, "{about:?} misses a state");
}

mod core_sweeps {
    use Limit::*;
    use tribunal_paxos::model::PaxosSystem;
    use tribunal_raft::model::RaftSystem;
    use tribunal_single_decree::model::SingleDecreeSystem;
    use tribunal_two_phase::model::TwoPhaseSystem;
    use tribunal_zab::model::ZabSystem;

    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn raft_agrees_with_the_plain_model() {
        agrees::<RaftSystem>(2, &[(Elections, 1), (Operations, 1), (Crashes, 1)]);
        agrees::<RaftSystem>(2, &[(Elections, 2), (Reads, 1)]);
        agrees::<RaftSystem>(2, &[(Elections, 1), (Operations, 1), (Duplicates, 1)]);
        agrees::<RaftSystem>(3, &[(Elections, 1), (Operations, 1)]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn paxos_agrees_with_the_plain_model() {
        agrees::<PaxosSystem>(2, &[(Elections, 1), (Operations, 1), (Crashes, 1)]);
        agrees::<PaxosSystem>(2, &[(Elections, 2), (Reads, 1)]);
        agrees::<PaxosSystem>(2, &[(Elections, 1), (Operations, 1), (Duplicates, 1)]);
        agrees::<PaxosSystem>(3, &[(Elections, 1), (Operations, 1)]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn zab_agrees_with_the_plain_model() {
        agrees::<ZabSystem>(2, &[(Operations, 1), (Reads, 1)]);
        agrees::<ZabSystem>(2, &[(Operations, 1), (Crashes, 1)]);
        agrees::<ZabSystem>(2, &[(Operations, 1), (Breaks, 1)]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn two_phase_commit_agrees_with_the_plain_model() {
        agrees::<TwoPhaseSystem>(2, &[(Operations, 1), (Crashes, 1), (Timers, 1)]);
        agrees::<TwoPhaseSystem>(2, &[(Operations, 2)]);
        agrees::<TwoPhaseSystem>(3, &[(Operations, 1), (Duplicates, 1)]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn single_decree_agrees_with_the_plain_model() {
        // With a crash, the plain model can lose the first proposal, and the real one only the
        // second. Those states differ in the name of the value.
        agrees::<SingleDecreeSystem>(2, &[(Operations, 2), (Duplicates, 1)]);
        agrees::<SingleDecreeSystem>(3, &[(Operations, 1), (Crashes, 1)]);
    }
}
