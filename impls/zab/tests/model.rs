//! Exhaustive checks of Zab: the shipped bounds, two nodes that lose and find each other, and every
//! seeded bug.

use crate::models::catalogue::{self, HOSTS, checked, counts, with};
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit};
use tribunal_zab::model::ZabSystem;

#[test]
fn each_property_is_broken_by_a_seeded_bug() {
    catalogue::each_property_is_broken_by_a_seeded_bug::<ZabSystem>(&[
        ("Counted Copies Exist", "ack-before-log-sync"),
        ("Counted Promises Were Made", "epoch-from-log-files-only"),
        (
            "Counted Quorums Exist",
            "ack-newleader-before-sync --profile handing-over",
        ),
        ("Counted Votes Were Cast", "retain-memory-behind-log"),
        (
            "Whoever Asks Is Answered",
            "propose-only-to-acked-followers",
        ),
        (
            "Whoever Is Healed Catches Up",
            "leader-never-gives-up --profile broken",
        ),
        ("Global Primary Order", "trunc-ignored"),
        ("Local Primary Order", "propose-only-to-acked-followers"),
        ("Nothing Goes Back", "retain-memory-behind-log"),
        ("Primary Integrity", "epoch-from-log-files-only"),
        ("Prefix Consistency", "retry-applied-twice"),
        ("Replica Agreement", "dedup-table-not-in-snapshot"),
    ]);
}

/// The slowest tests, which do not run by default.
mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_cluster_from_its_first_state_has_this_many_states() {
        let bounds = Bounds::of(3)
            .with(Limit::Operations, 1)
            .with(Limit::Crashes, 1);
        let bounds = with::<ZabSystem>(bounds, "rounds", 0);
        let [atomic, staged] = HOSTS.map(|(_, granularity)| {
            let report = checked::<ZabSystem>(&CheckOptions {
                granularity,
                ..CheckOptions::new(bounds)
            });
            assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
            report.states_unique
        });
        assert_eq!((atomic, staged), (249_850, 354_730));
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn early_messages_are_seen_only_where_persists_take_time() {
        catalogue::early_messages_are_seen_only_where_persists_take_time::<ZabSystem>();
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn two_nodes_have_this_many_states_and_keep_what_they_promise() {
        let bounds = Bounds::of(2)
            .with(Limit::Elections, 1)
            .with(Limit::Operations, 2)
            .with(Limit::Crashes, 2);
        let bounds = with::<ZabSystem>(bounds, "rounds", 3);
        assert_eq!(
            counts::<ZabSystem>(bounds),
            [(164_187, 101_853), (292_185, 174_643)]
        );
    }

    /// Covers what the shipped bounds leave out: sessions that break, observers, epochs that
    /// exhaust their counter, a server's elections and quorum checks, local reads, and compaction.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn configurations_outside_the_shipped_bounds_have_this_many_states() {
        let bounds = |nodes| Bounds::of(nodes).with(Limit::Operations, 1);
        let two = bounds(2).with(Limit::Elections, 1).with(Limit::Crashes, 1);
        let as_a_server = with::<ZabSystem>(two.with(Limit::Timers, 2), "settle-late", 1);
        let configurations = [
            bounds(3).with(Limit::Breaks, 1),
            with::<ZabSystem>(bounds(3), "observers", 1),
            with::<ZabSystem>(
                two.with(Limit::Operations, 2).with(Limit::Timers, 1),
                "counter-max",
                1,
            ),
            with::<ZabSystem>(as_a_server, "check-quorum", 1),
            with::<ZabSystem>(two.with(Limit::Reads, 1), "local-reads", 1),
            two.with(Limit::Retries, 1).with(Limit::Compactions, 1),
        ];
        let found =
            configurations.map(|bounds| counts::<ZabSystem>(bounds).map(|(_, unique)| unique));
        let expected = [
            [1_306, 1_978],
            [4_710, 6_318],
            [7_559, 10_949],
            [23_356, 30_039],
            [5_719, 7_103],
            [12_555, 33_565],
        ];
        assert_eq!(found, expected);
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn every_seeded_bug_breaks_its_property() {
        catalogue::every_seeded_bug_breaks_its_property::<ZabSystem>();
    }
}
