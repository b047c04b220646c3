//! Exhaustive checks of Raft: the shipped bounds and every seeded bug.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crate::models::catalogue::{self, HOSTS, counts, with};
use stateright::Model as _;
use tribunal_raft::model::RaftSystem;
use tribunal_search::model::{Model, Settings};
use tribunal_search::report::{PropertyResult, Report, Verdict};
use tribunal_search::search::Order;
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem, Reductions};

fn checked(options: &CheckOptions) -> Report {
    catalogue::checked::<RaftSystem>(options)
}

/// Returns whether a seeded bug breaks a property, within bounds other than the catalogue's.
fn breaks(bug: &str, property: &str, options: CheckOptions) -> bool {
    let report = checked(&CheckOptions {
        bug: Some(bug.to_owned()),
        property: Some(property.to_owned()),
        ..options
    });
    let mut properties = report.properties.iter();
    properties.any(|each| each.name == property && each.result == PropertyResult::Violated)
}

#[test]
fn the_first_seeded_bugs_break_their_properties() {
    catalogue::the_first_seeded_bugs_break_their_properties::<RaftSystem>();
}

#[test]
fn a_snapshot_that_shows_anything_but_what_was_committed_is_refuted() {
    let elections = |nodes, amount| Bounds::of(nodes).with(Limit::Elections, amount);
    let with_sessions = elections(2, 1)
        .with(Limit::Operations, 1)
        .with(Limit::Retries, 1)
        .with(Limit::Compactions, 1);
    let atomic = |bounds| CheckOptions {
        granularity: Granularity::Atomic,
        ..CheckOptions::new(bounds)
    };
    let property = "Snapshot Integrity";
    let without_answers = atomic(with_sessions);
    assert!(breaks(
        "dedup-table-not-in-snapshot",
        property,
        without_answers
    ));
    let behind_a_snapshot_of_nothing = CheckOptions {
        from: Some("behind".to_owned()),
        ..atomic(elections(3, 2))
    };
    assert!(breaks(
        "empty-log-accepts-any-offset",
        property,
        behind_a_snapshot_of_nothing
    ));
}

#[test]
fn a_value_that_a_read_returned_must_be_durable_too() {
    let bounds = Bounds::of(3)
        .with(Limit::Elections, 1)
        .with(Limit::Reads, 1);
    let property = "Durability of Acknowledged Writes";
    let options = CheckOptions::new(bounds);
    assert!(breaks("follower-acks-before-sync", property, options));
}

#[test]
fn a_false_belief_shows_before_any_harm() {
    let one_election = Bounds::of(3).with(Limit::Elections, 1);
    for (bug, property) in [
        ("vote-not-persisted", "Counted Votes Are True"),
        ("follower-acks-before-sync", "Match Indexes Are True"),
        (
            "leader-counts-itself-before-sync",
            "Commit Indexes Are True",
        ),
    ] {
        assert!(
            breaks(bug, property, CheckOptions::new(one_election)),
            "{bug}"
        );
    }

    let two_winners = CheckOptions {
        from: Some("contested".to_owned()),
        ..CheckOptions::new(Bounds::of(3).with(Limit::Crashes, 1))
    };
    assert!(breaks(
        "vote-not-persisted",
        "Known Leaders Are True",
        two_winners
    ));
}

/// With two nodes, one disk overlaps with every majority, but is not a majority itself.
#[test]
fn a_commit_needs_a_majority_also_where_the_members_may_change() {
    let pair = Bounds::of(2)
        .with(Limit::Elections, 1)
        .with(Limit::Changes, 1);
    let report = catalogue::checked::<RaftSystem>(&CheckOptions {
        bug: Some("leader-counts-itself-before-sync".to_owned()),
        property: Some("Commit Indexes Are True".to_owned()),
        ..CheckOptions::new(pair)
    });
    let why = report
        .violated()
        .find_map(|property| property.why.as_deref());
    assert_eq!(
        why,
        Some("n1 has committed index 1, which no majority has on disk")
    );
}

#[test]
fn a_cluster_of_one_node_is_valid() {
    let mut bounds = RaftSystem::default_bounds()
        .with(Limit::Duplicates, 1)
        .with(Limit::Changes, 1)
        .with(Limit::Transfers, 1);
    bounds.nodes = 1;
    for (_, granularity) in HOSTS {
        let report = checked(&CheckOptions {
            granularity,
            ..CheckOptions::new(bounds)
        });
        assert_eq!(report.verdict, Verdict::Valid);
    }
}

#[test]
fn another_salt_gives_every_state_another_fingerprint() {
    let bounds = Bounds::of(3).with(Limit::Elections, 1);
    let settings = Settings {
        bounds,
        granularity: Granularity::Staged,
        reductions: Reductions::ALL,
    };
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let fingerprints = |salt| -> BTreeSet<u64> {
        let model = Model::salted(RaftSystem::new(&bounds, None), settings, salt);
        let mut open = model.init_states();
        let mut seen = BTreeSet::new();
        while let Some(state) = open.pop() {
            if seen.insert(hasher.hash_one(&state)) {
                open.extend(model.next_states(&state));
            }
        }
        seen
    };
    let (one, other) = (fingerprints(0), fingerprints(1));
    assert!(one.len() > 50, "{}", one.len());
    assert_eq!(one.len(), other.len());
    assert!(one.is_disjoint(&other));
}

/// The slowest tests, which do not run by default.
mod long_sweeps {
    use super::*;

    /// Compactions, membership changes with a spare node, and transfers.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn administration_has_this_many_states() {
        let elections = |amount| Bounds::of(3).with(Limit::Elections, amount);
        let with_a_spare = elections(2)
            .with(Limit::Changes, 2)
            .with(Limit::Compactions, 1)
            .with_setting(RaftSystem::settings(), "spares", 1);
        let configurations = [
            (Granularity::Atomic, with_a_spare.with(Limit::Operations, 1)),
            (Granularity::Staged, with_a_spare),
            (Granularity::Staged, elections(1).with(Limit::Transfers, 1)),
        ];
        let counts = configurations.map(|(granularity, bounds)| {
            let report = checked(&CheckOptions {
                granularity,
                ..CheckOptions::new(bounds)
            });
            assert_eq!(report.verdict, Verdict::Valid, "{bounds:?}");
            report.states_unique
        });
        assert_eq!(counts, [974_493, 257_989, 15_029]);
    }

    /// The shipped bounds without their crashes, to save time.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_shipped_bounds_but_for_crashes_have_this_many_states() {
        let bounds = RaftSystem::default_bounds().with(Limit::Crashes, 0);
        assert_eq!(
            counts::<RaftSystem>(bounds),
            [(62_495, 19_011), (538_504, 119_399)]
        );
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_count_depends_neither_on_order_nor_on_threads_nor_on_the_salt() {
        let bounds = Bounds::of(3)
            .with(Limit::Elections, 2)
            .with(Limit::Operations, 1);
        let count = |order, threads, salt| {
            let report = checked(&CheckOptions {
                order,
                threads,
                salt,
                granularity: Granularity::Atomic,
                ..CheckOptions::new(bounds)
            });
            (report.states_generated, report.states_unique)
        };
        let alone = count(Order::DepthFirst, 1, 0);
        assert_eq!(alone, count(Order::DepthFirst, 2, 0));
        assert_eq!(alone, count(Order::BreadthFirst, 1, 0));
        for salt in [1, u64::MAX] {
            assert_eq!(alone, count(Order::DepthFirst, 2, salt));
        }
    }

    /// Covers reads, sessions, and duplicates that arrive late.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn reads_retries_and_copies_have_this_many_states() {
        let bounds = Bounds::of(2)
            .with(Limit::Elections, 2)
            .with(Limit::Operations, 2)
            .with(Limit::Reads, 1)
            .with(Limit::Retries, 1)
            .with(Limit::Duplicates, 1);
        let report = checked(&CheckOptions {
            granularity: Granularity::Atomic,
            ..CheckOptions::new(bounds)
        });
        assert_eq!(report.verdict, Verdict::Valid, "{bounds:?}");
        assert_eq!(report.states_unique, 1_022_646);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn early_messages_are_seen_only_where_persists_take_time() {
        catalogue::early_messages_are_seen_only_where_persists_take_time::<RaftSystem>();
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_majority_must_go_on_without_the_others() {
        let options = CheckOptions {
            from: Some("elected".to_owned()),
            ..CheckOptions::new(Bounds::of(3).with(Limit::Halts, 1))
        };
        assert!(breaks("waits-for-all", "A Majority Goes On", options));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_seeded_bug_breaks_its_property() {
        catalogue::every_seeded_bug_breaks_its_property::<RaftSystem>();
    }

    /// Covers logs that nodes compact by themselves, and that begin where the snapshot ends or one
    /// entry before it.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn logs_that_begin_before_their_snapshots_end_have_this_many_states() {
        let bounds = Bounds::of(3)
            .with(Limit::Elections, 2)
            .with(Limit::Operations, 1);
        let bounds = with::<RaftSystem>(bounds, "compact-after", 2);
        let counts = [0, 1].map(|keep| {
            let report = checked(&CheckOptions {
                granularity: Granularity::Atomic,
                ..CheckOptions::new(with::<RaftSystem>(bounds, "keep", keep))
            });
            assert_eq!(report.verdict, Verdict::Valid, "{keep}");
            report.states_unique
        });
        assert_eq!(counts, [19_153, 19_731]);
    }
}

mod core_sweeps {
    use super::*;

    /// The fourth node is not a member, so it need not catch up.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_spare_node_keeps_no_client_waiting() {
        let bounds = Bounds::of(4)
            .with(Limit::Operations, 1)
            .with(Limit::Changes, 2);
        let report = checked(&CheckOptions {
            granularity: Granularity::Atomic,
            from: Some("shrunk".to_owned()),
            property: Some("Whoever Asks Is Answered".to_owned()),
            ..CheckOptions::new(with::<RaftSystem>(bounds, "spares", 1))
        });
        assert_eq!(report.verdict, Verdict::Valid);
    }

    /// Covers a server's settings, which the shipped bounds leave out.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn pre_votes_and_quorum_checks_have_this_many_states() {
        let as_in_a_server = |bounds: Bounds| {
            ["pre-vote", "check-quorum"]
                .iter()
                .fold(bounds, |bounds, name| with::<RaftSystem>(bounds, name, 1))
        };
        let elections = |nodes, amount| Bounds::of(nodes).with(Limit::Elections, amount);
        let configurations = [
            as_in_a_server(elections(3, 1).with(Limit::Timers, 2)),
            as_in_a_server(
                elections(2, 2)
                    .with(Limit::Timers, 2)
                    .with(Limit::Operations, 1),
            ),
        ];
        let counts = configurations.map(|bounds| {
            let report = checked(&CheckOptions {
                granularity: Granularity::Atomic,
                ..CheckOptions::new(bounds)
            });
            assert_eq!(report.verdict, Verdict::Valid, "{bounds:?}");
            report.states_unique
        });
        assert_eq!(counts, [33_011, 11_495]);
    }
}

/// A search for a recovery has other bounds, but its nodes must have the same configuration.
#[test]
fn many_heartbeats_do_not_change_the_configuration() {
    let bounds = Bounds::of(1)
        .with(Limit::Elections, 1)
        .with(Limit::Operations, 1)
        .with(Limit::Timers, 6);
    assert_eq!(checked(&CheckOptions::new(bounds)).verdict, Verdict::Valid);
}
