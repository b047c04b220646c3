//! Tests elections as systems of their own: their seeded bugs, and their numbers of states.

use crate::models::catalogue::{self, counts, with};
use tribunal_raft::model::RaftElectionSystem;
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem};
use tribunal_zab::model::ZabElectionSystem;

/// Returns the number of states, and asserts that a leader is reachable from each.
fn always<S: ModelSystem>(bounds: Bounds) -> u64 {
    let report = catalogue::checked::<S>(&CheckOptions {
        granularity: Granularity::Atomic,
        ..CheckOptions::new(bounds)
    });
    assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
    let mut properties = report.properties.iter();
    let termination = properties.find(|each| each.name == "Termination");
    let termination = termination.expect("it is asked");
    assert_eq!(termination.result, PropertyResult::Holds);
    assert_eq!(termination.count, Some(report.states_unique));
    report.states_unique
}

/// The slowest tests, which do not run by default.
mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_shipped_bounds_have_this_many_states() {
        let raft = counts::<RaftElectionSystem>(RaftElectionSystem::default_bounds());
        assert_eq!(raft, [(103_954, 31_144), (734_367, 166_658)]);
        let zab = counts::<ZabElectionSystem>(ZabElectionSystem::default_bounds());
        assert_eq!(zab, [(426_279, 124_098), (426_279, 124_098)]);
    }
}

mod sweeps {
    use super::*;

    /// Termination is required from every state, also with pre-votes, quorum checks, expired timers
    /// and broken sessions.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn there_is_always_a_way_to_a_leader() {
        let elections = |nodes, amount| Bounds::of(nodes).with(Limit::Elections, amount);
        let asking_first = ["pre-vote", "check-quorum"].iter().fold(
            elections(2, 3)
                .with(Limit::Timers, 1)
                .with(Limit::Crashes, 1),
            |bounds, name| with::<RaftElectionSystem>(bounds, name, 1),
        );
        let states = [
            always::<RaftElectionSystem>(asking_first),
            always::<RaftElectionSystem>(with::<RaftElectionSystem>(
                elections(3, 2),
                "pre-vote",
                1,
            )),
            always::<ZabElectionSystem>(
                elections(2, 1)
                    .with(Limit::Timers, 1)
                    .with(Limit::Crashes, 2)
                    .with(Limit::Breaks, 1),
            ),
            // A node that has halted is not waited for, and a single node needs no messages.
            always::<RaftElectionSystem>(elections(3, 2).with(Limit::Halts, 1)),
            always::<ZabElectionSystem>(elections(1, 1).with(Limit::Crashes, 1)),
        ];
        assert_eq!(states, [21_373, 32_964, 70_262, 14_403, 5]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn early_messages_are_seen_only_where_persists_take_time() {
        catalogue::early_messages_are_seen_only_where_persists_take_time::<RaftElectionSystem>();
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn seeded_bugs_break_their_properties() {
        catalogue::every_seeded_bug_breaks_its_property::<RaftElectionSystem>();
        catalogue::every_seeded_bug_breaks_its_property::<ZabElectionSystem>();
    }
}

mod core_sweeps {
    use super::*;

    /// Every property is broken by some seeded bug.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn each_property_is_broken_by_a_seeded_bug() {
        catalogue::each_property_is_broken_by_a_seeded_bug::<RaftElectionSystem>(&[
            ("Counted Votes Are True", "vote-not-persisted"),
            ("Known Leaders Are True", "stale-vote-reply-counted"),
        ]);
        catalogue::each_property_is_broken_by_a_seeded_bug::<ZabElectionSystem>(&[
            ("Counted Promises Were Made", "epoch-from-log-files-only"),
            ("Counted Quorums Exist", "epoch-from-log-files-only"),
            ("Counted Votes Were Cast", "epoch-from-log-files-only"),
        ]);
    }
}
