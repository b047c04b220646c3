//! Exhaustive checks of two-phase commit: the shipped bounds, the cases in which it blocks, and
//! every seeded bug.

use crate::models::catalogue::{self, checked, counts, with};
use tribunal_search::report::{PropertyResult, Report, Verdict};
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem};
use tribunal_two_phase::model::TwoPhaseSystem;

#[test]
fn the_first_seeded_bugs_break_their_properties() {
    catalogue::the_first_seeded_bugs_break_their_properties::<TwoPhaseSystem>();
}

#[test]
fn each_property_is_broken_by_a_seeded_bug() {
    catalogue::each_property_is_broken_by_a_seeded_bug::<TwoPhaseSystem>(&[
        ("Blocked Stays Blocked", "uncertain-participant-decides"),
        ("Counted Replies Are True", "transaction-names-reused"),
        ("Participants Know The Truth", "readers-are-asked"),
        ("Commits Outlast Doubt", "ended-before-all-acks"),
        ("Lock Safety", "locks-let-go-at-vote"),
        ("A Yes Is Kept", "vote-yes-before-prepared-durable"),
        ("Decided Before Told", "decision-not-logged"),
        ("Locks Are Held Throughout", "prepare-trusts-any-execution"),
    ]);
}

fn result(report: &Report, name: &str) -> PropertyResult {
    let mut properties = report.properties.iter();
    let found = properties.find(|each| each.name == name);
    found.expect("the property").result
}

/// The slowest tests, which do not run by default.
mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn two_phase_commit_blocks_when_a_coordinator_stops() {
        let asked = |halts| {
            checked::<TwoPhaseSystem>(&CheckOptions {
                property: Some("Non-Blocking".to_owned()),
                ..CheckOptions::new(TwoPhaseSystem::default_bounds().with(Limit::Halts, halts))
            })
        };
        let report = asked(1);
        assert_eq!(result(&report, "Non-Blocking"), PropertyResult::Violated);
        let refuted = report
            .properties
            .iter()
            .find(|each| each.name == "Non-Blocking");
        let last = refuted.and_then(|each| each.path.last());
        assert_eq!(
            last.map(|step| step.action.as_str()),
            Some("n2 stops for good")
        );
        assert_eq!(asked(0).verdict, Verdict::Valid);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_shipped_bounds_have_this_many_states() {
        let shipped = counts::<TwoPhaseSystem>(TwoPhaseSystem::default_bounds());
        assert_eq!(shipped, [(2_346_014, 501_676), (6_848_763, 1_471_680)]);
    }

    /// Covers three cases: two transactions write the same keys; each reads what the other writes;
    /// only one reads what the other writes.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn transactions_that_meet_have_this_many_states() {
        let two = Bounds::of(3).with(Limit::Operations, 2);
        let skewed = with::<TwoPhaseSystem>(two, "skew", 1);
        let read = Bounds::of(3)
            .with(Limit::Operations, 1)
            .with(Limit::Reads, 1);
        let found = [
            two.with(Limit::Timers, 1),
            skewed.with(Limit::Crashes, 1),
            read.with(Limit::Crashes, 1),
        ]
        .map(|bounds| counts::<TwoPhaseSystem>(bounds).map(|(_, unique)| unique));
        assert_eq!(
            found,
            [[221_961, 632_806], [51_956, 128_866], [132_886, 298_360]]
        );
    }

    /// Two transactions that each read what the other writes.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn transactions_that_skew_have_this_many_states() {
        let two = Bounds::of(3)
            .with(Limit::Operations, 2)
            .with(Limit::Crashes, 1);
        let skewed = counts::<TwoPhaseSystem>(with::<TwoPhaseSystem>(two, "skew", 1));
        assert_eq!(skewed.map(|(_, unique)| unique), [51_956, 128_866]);
    }

    /// One of the two transactions has three participants besides its coordinator.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn transactions_on_four_nodes_can_end() {
        let two = Bounds::of(4).with(Limit::Operations, 2);
        let report = checked::<TwoPhaseSystem>(&CheckOptions {
            granularity: Granularity::Atomic,
            ..CheckOptions::new(with::<TwoPhaseSystem>(two, "kinds", 2))
        });
        assert_eq!(report.verdict, Verdict::Valid);
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_seeded_bug_breaks_its_property() {
        catalogue::every_seeded_bug_breaks_its_property::<TwoPhaseSystem>();
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn early_messages_are_seen_only_where_persists_take_time() {
        catalogue::early_messages_are_seen_only_where_persists_take_time::<TwoPhaseSystem>();
    }
}
