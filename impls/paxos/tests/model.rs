//! Exhaustive checks of Multi-Paxos: the shipped bounds and every seeded bug.

use crate::models::catalogue::{self, checked, counts, with};
use tribunal_paxos::model::PaxosSystem;
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem};

#[test]
fn the_first_seeded_bugs_break_their_properties() {
    catalogue::the_first_seeded_bugs_break_their_properties::<PaxosSystem>();
}

#[test]
fn a_lease_that_is_too_short_for_the_drift_is_refused() {
    let bounds = with::<PaxosSystem>(PaxosSystem::default_bounds(), "lease", 2);
    let why = PaxosSystem::refuses(&bounds).expect("a reason");
    assert!(why.contains("because clocks can differ"), "{why}");
}

#[test]
fn quorums_that_do_not_meet_are_refused() {
    let bounds = PaxosSystem::default_bounds();
    let bounds = with::<PaxosSystem>(bounds, "phase1", 1);
    let bounds = with::<PaxosSystem>(bounds, "phase2", 2);
    let why = PaxosSystem::refuses(&bounds).expect("a reason");
    assert!(why.contains("need not have one in common"), "{why}");
}

#[test]
fn a_compaction_that_leaves_what_it_began_with_is_refused() {
    let bounds = with::<PaxosSystem>(PaxosSystem::default_bounds(), "compact-after", 1);
    assert_eq!(PaxosSystem::refuses(&bounds), None);
    let bounds = with::<PaxosSystem>(bounds, "keep", 1);
    let why = PaxosSystem::refuses(&bounds).expect("a reason");
    assert!(why.contains("less than compact-after"), "{why}");
}

#[test]
fn each_rule_about_beliefs_finds_a_seeded_bug() {
    for (property, name) in [
        (
            "Known Ballots Are True",
            "proposer-reuses-ballot-after-restart",
        ),
        ("Counted Promises Are True", "stale-promise-counted"),
        (
            "Counted Promises Are True",
            "compacted-slots-taken-for-empty",
        ),
        ("Counted Acceptances Are True", "accepted-before-persist"),
        ("Counted Leases Are True", "lease-outlives-voter-restart"),
    ] {
        let bug = PaxosSystem::bugs().iter().find(|bug| bug.name == name);
        let report = checked::<PaxosSystem>(&CheckOptions {
            bug: Some(name.to_owned()),
            property: Some(property.to_owned()),
            ..catalogue::options::<PaxosSystem>(bug.expect(name), Granularity::Staged)
        });
        let broken: Vec<_> = report.violated().map(|property| property.name).collect();
        assert_eq!(broken, [property], "{name}");
    }
}

#[test]
fn the_lease_of_a_stopped_leader_ends_for_the_others() {
    let bounds = Bounds::of(3)
        .with(Limit::Elections, 1)
        .with(Limit::Halts, 1)
        .with(Limit::Ticks, 6);
    let report = checked::<PaxosSystem>(&CheckOptions {
        from: Some("leased".to_owned()),
        ..CheckOptions::new(with::<PaxosSystem>(bounds, "lease", 3))
    });
    assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
}

mod long_sweeps {
    use super::*;

    /// The shipped bounds with one operation fewer, to save time.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_shipped_bounds_but_for_an_operation_have_this_many_states() {
        let bounds = PaxosSystem::default_bounds().with(Limit::Operations, 1);
        assert_eq!(
            counts::<PaxosSystem>(bounds),
            [(158_207, 44_991), (859_850, 201_254)]
        );
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn early_messages_are_seen_only_where_persists_take_time() {
        catalogue::early_messages_are_seen_only_where_persists_take_time::<PaxosSystem>();
    }

    /// A read under a lease is correct while no clock drifts further than the state machine
    /// declares, and wrong one unit beyond that.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn leases_hold_within_the_declared_drift_and_break_one_unit_beyond() {
        let bounds = Bounds::of(3)
            .with(Limit::Elections, 1)
            .with(Limit::Ticks, 4)
            .with(Limit::Operations, 1)
            .with(Limit::Reads, 1);
        let bounds = with::<PaxosSystem>(bounds, "lease", 3);
        let leased = |drift: Option<u64>, skew| {
            let mut bounds = with::<PaxosSystem>(bounds, "skew", skew);
            bounds.drift = drift;
            checked::<PaxosSystem>(&CheckOptions {
                // Beyond the drift, a property about false beliefs would end the search before the
                // real harm.
                property: drift.map(|_| "One Lease at a Time".to_owned()),
                from: Some("leased".to_owned()),
                ..CheckOptions::new(bounds)
            })
        };
        let within = leased(None, 0);
        assert_eq!(within.verdict, Verdict::Valid);
        let beyond = leased(Some(tribunal_paxos::DRIFT + 1), 0);
        let broken: Vec<_> = beyond.violated().map(|property| property.name).collect();
        assert!(broken.contains(&"One Lease at a Time"), "{broken:?}");
        // The absolute values of the clocks make no difference at all.
        let apart = leased(None, 60);
        assert_eq!(apart.verdict, Verdict::Valid);
        assert_eq!(apart.states_unique, within.states_unique);
    }

    /// An entry that a node compacts in the very step that applies it is never in its log when
    /// properties are checked.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_command_that_is_applied_and_compacted_at_once_is_checked_too() {
        let compacting = |limits: &[(Limit, u8)], settings: &[(&str, u8)]| {
            let bounds = PaxosSystem::default_bounds().with(Limit::Crashes, 0);
            let bounds = limits.iter().fold(bounds, |bounds, (limit, amount)| {
                bounds.with(*limit, *amount)
            });
            let bounds = with::<PaxosSystem>(bounds, "compact-after", 1);
            settings.iter().fold(bounds, |bounds, (name, value)| {
                with::<PaxosSystem>(bounds, name, *value)
            })
        };
        let learns_from_one = compacting(&[(Limit::Operations, 1)], &[("phase1", 1)]);
        let counts_itself = compacting(&[(Limit::Elections, 0), (Limit::Operations, 1)], &[]);
        for (bug, from, bounds) in [
            ("learn-from-one-is-enough", None, learns_from_one),
            (
                "leader-counts-itself-before-sync",
                Some("elected"),
                counts_itself,
            ),
        ] {
            let report = |bug: Option<&str>| {
                checked::<PaxosSystem>(&CheckOptions {
                    bug: bug.map(str::to_owned),
                    from: from.map(str::to_owned),
                    ..CheckOptions::new(bounds)
                })
            };
            assert_eq!(report(Some(bug)).verdict, Verdict::Invalid, "{bug}");
            assert_eq!(report(None).verdict, Verdict::Valid, "{bounds:?}");
        }
    }

    /// The hint must not blame a message that the correct version sends just as early.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn only_a_message_sent_too_early_gets_a_hint() {
        let hint = |name: &str| {
            let mut bugs = PaxosSystem::bugs().iter();
            let bug = bugs.find(|bug| bug.name == name).expect(name);
            let report = checked::<PaxosSystem>(&CheckOptions {
                bug: Some(name.to_owned()),
                // Several threads may meet another violation first.
                threads: 1,
                ..catalogue::options::<PaxosSystem>(bug, Granularity::Staged)
            });
            let violated = report.violated().next().expect("a violation");
            violated.hint.clone()
        };
        let early = hint("accepted-before-persist").expect("a hint");
        assert!(early.contains("says `accepted in 1.n1"), "{early}");
        assert_eq!(hint("proposer-reuses-ballot-after-restart"), None);
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_seeded_bug_breaks_its_property() {
        catalogue::every_seeded_bug_breaks_its_property::<PaxosSystem>();
    }
}
