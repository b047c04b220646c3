//! Tests that the search's reductions preserve every verdict for Raft, and every combination of
//! durable state and responses to clients.
//!
//! If nodes differ only in their names, a reduction leaves out which of them acts first.
//! Projections are therefore compared up to a renaming of the nodes.

use std::collections::BTreeSet;

use crate::models::catalogue::named;
use crate::models::explore::{self, fewer, verdicts_stay};
use tribunal_machine::NodeId;
use tribunal_machine::object::Answer;
use tribunal_raft::Entry;
use tribunal_raft::model::RaftSystem;
use tribunal_search::clients::Stage;
use tribunal_search::model::Settings;
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Cluster, Granularity, Limit, ModelSystem, Reductions};

const BOTH: [Granularity; 2] = [Granularity::Atomic, Granularity::Staged];

/// The durable state of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Disk {
    term: u64,
    vote: Option<NodeId>,
    log: Vec<Entry>,
}

/// An answered operation: the bit set of the operations that were complete when it was invoked, and
/// its result.
type Told = Option<(u32, Answer)>;

/// The part of a state that the reductions must preserve: the terms, votes and logs on all disks,
/// together with the responses that clients have received.
type Projection = (Vec<Disk>, Vec<Told>);

fn projection(cluster: &Cluster<RaftSystem>) -> Projection {
    let disk = |node| {
        let durable = cluster.durable(node);
        Disk {
            term: durable.term,
            vote: durable.vote,
            log: durable.log.entries().to_vec(),
        }
    };
    let disks: Vec<Disk> = cluster.nodes().map(disk).collect();
    let told = cluster.operations().iter().map(|each| match &each.stage {
        Stage::Ok(result) => Some((each.before, result.clone())),
        _ => None,
    });
    (canonical_disks(&disks), told.collect())
}

/// Returns a canonical form of the disks: the least under all renamings of the nodes.
fn canonical_disks(disks: &[Disk]) -> Vec<Disk> {
    let exchanged = |names: Vec<usize>| {
        let mut renamed = disks.to_vec();
        for (place, disk) in disks.iter().enumerate() {
            let name = |node: NodeId| NodeId(names[usize::from(node.0) - 1] as u8 + 1);
            renamed[names[place]] = Disk {
                vote: disk.vote.map(name),
                ..disk.clone()
            };
        }
        renamed
    };
    let all = permutations(disks.len()).into_iter().map(exchanged);
    all.min().expect("at least one order")
}

/// Every order of the numbers below `count`.
fn permutations(count: usize) -> Vec<Vec<usize>> {
    let Some(last) = count.checked_sub(1) else {
        return vec![Vec::new()];
    };
    let inserted = |shorter: Vec<usize>| {
        (0..count).map(move |place| {
            let mut longer = shorter.clone();
            longer.insert(place, last);
            longer
        })
    };
    permutations(last).into_iter().flat_map(inserted).collect()
}

fn bounds(nodes: u8, limits: &[(Limit, u8)]) -> Bounds {
    let limits = limits.iter();
    limits.fold(Bounds::of(nodes), |bounds, (limit, amount)| {
        bounds.with(*limit, *amount)
    })
}

fn nothing_changes(bounds: Bounds, fewer: &[(&'static str, Reductions)]) {
    for granularity in BOTH {
        let reachable = |reductions| -> BTreeSet<Projection> {
            let settings = Settings {
                bounds,
                granularity,
                reductions,
            };
            explore::reachable(RaftSystem::new(&bounds, None), settings, projection).0
        };
        let usual = reachable(Reductions::ALL);
        assert!(usual.len() > 10, "{usual:?}");
        for (name, reductions) in fewer {
            let other = reachable(*reductions);
            assert!(usual == other, "{bounds:?} {granularity:?} without {name}");
        }
    }
}

/// Asserts that the correct protocol is valid and the seeded bugs are found, with any reductions.
fn assert_verdicts_unchanged(from: Option<&str>, limits: &[(Limit, u8)], wrong: &[&str]) {
    let raft = named("raft");
    let right = CheckOptions {
        from: from.map(str::to_owned),
        ..CheckOptions::new(bounds(3, limits))
    };
    verdicts_stay(&*raft, &right, &Verdict::Valid);
    for bug in wrong {
        let wrong = CheckOptions {
            bug: Some((*bug).to_owned()),
            ..right.clone()
        };
        verdicts_stay(&*raft, &wrong, &Verdict::Invalid);
    }
}

/// The slowest tests, which do not run by default.
mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn reductions_keep_the_reachable_states_of_two_nodes() {
        let all = [
            (Limit::Elections, 2),
            (Limit::Operations, 1),
            (Limit::Reads, 1),
            (Limit::Crashes, 1),
        ];
        nothing_changes(bounds(2, &all), &fewer());
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn reductions_change_no_verdict() {
        let votes = [
            (Limit::Elections, 2),
            (Limit::Crashes, 1),
            (Limit::InFlight, 2),
        ];
        let writes = [(Limit::Elections, 1), (Limit::Operations, 1)];
        let reads = [
            (Limit::Elections, 1),
            (Limit::Operations, 1),
            (Limit::Reads, 1),
            (Limit::InFlight, 2),
        ];
        assert_verdicts_unchanged(
            None,
            &votes,
            &["vote-not-persisted", "vote-reply-before-persist"],
        );
        assert_verdicts_unchanged(
            Some("late-grant"),
            &[(Limit::Elections, 1)],
            &["stale-vote-reply-counted"],
        );
        assert_verdicts_unchanged(
            None,
            &writes,
            &[
                "follower-acks-before-sync",
                "leader-counts-itself-before-sync",
            ],
        );
        assert_verdicts_unchanged(None, &reads, &["local-read-at-follower"]);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn reductions_keep_the_reachable_states_of_three_nodes() {
        let one_leader = [
            (Limit::Elections, 1),
            (Limit::Operations, 1),
            (Limit::Crashes, 1),
        ];
        nothing_changes(bounds(3, &one_leader), &fewer());
        let mut each = fewer();
        each.retain(|(name, _)| *name != "all");
        nothing_changes(bounds(3, &[(Limit::Elections, 2)]), &each);
    }

    /// A persist that completes at once lets its messages leave at once, and a full network has no
    /// room for them. That reduction is therefore on in every variant.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn reductions_keep_the_reachable_states_of_three_nodes_with_a_full_network() {
        let at_once = |(name, reductions)| {
            let reductions = Reductions {
                at_once: true,
                ..reductions
            };
            (name, reductions)
        };
        let tight = [
            (Limit::Elections, 2),
            (Limit::Operations, 1),
            (Limit::InFlight, 2),
        ];
        let fewer: Vec<_> = fewer().into_iter().map(at_once).collect();
        nothing_changes(bounds(3, &tight), &fewer);
    }
}
