//! Checks the example state machines in the model: their numbers of states, and the bugs that are
//! found.

use std::ops::ControlFlow;

use crate::models::catalogue::with as with_setting;
use crate::models::example_systems::{Commitment, Decree, Leased};
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_search::search::Order;
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem, Report, check};
use tribunal_zab::model::ZabSystem;

const BOTH: [Granularity; 2] = [Granularity::Atomic, Granularity::Staged];

fn checked<S: ModelSystem>(options: &CheckOptions) -> Report {
    check::check::<S>(options, &mut |_| ControlFlow::Continue(())).expect("a check")
}

fn with(bounds: Bounds, granularity: Granularity, bug: Option<&str>) -> CheckOptions {
    CheckOptions {
        granularity,
        bug: bug.map(str::to_owned),
        ..CheckOptions::new(bounds)
    }
}

fn decree() -> Bounds {
    Decree::default_bounds()
}

fn commitment() -> Bounds {
    let bounds = Commitment::default_bounds();
    bounds.with(Limit::Crashes, 1).with(Limit::Breaks, 1)
}

/// Returns the numbers of unique states on the atomic and the staged host.
fn states<S: ModelSystem>(bounds: Bounds) -> [u64; 2] {
    BOTH.map(|granularity| {
        let report = checked::<S>(&with(bounds, granularity, None));
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
        report.states_unique
    })
}

/// Asserts that only the staged host finds the bug. A wrong gate makes no difference where persists
/// complete at once.
fn only_the_staged_host_refutes<S: ModelSystem>(bounds: Bounds, property: &str, steps: usize) {
    let atomic = checked::<S>(&with(bounds, Granularity::Atomic, Some("hasty")));
    assert_eq!(atomic.verdict, Verdict::Valid);
    let staged = checked::<S>(&CheckOptions {
        property: Some(property.to_owned()),
        ..with(bounds, Granularity::Staged, Some("hasty"))
    });
    assert_eq!(staged.verdict, Verdict::Invalid);
    let violated: Vec<_> = staged.violated().collect();
    let found = violated.iter().find(|found| found.name == property);
    let found = found.unwrap_or_else(|| panic!("{property} holds: {violated:#?}"));
    assert!(found.is_shortest);
    assert_eq!(found.path.len(), steps, "{:#?}", found.path);
}

#[test]
fn a_lease_granted_too_early_gives_two_holders() {
    only_the_staged_host_refutes::<Leased>(Leased::default_bounds(), "Mutual Exclusion", 7);
}

#[test]
fn a_prefix_is_part_of_the_path() {
    let mut options = with(decree(), Granularity::Staged, Some("hasty"));
    options.from = Some("one-promise".into());
    // Select this property, because another one is violated earlier on the path.
    options.property = Some("Agreement".into());
    let report = checked::<Decree>(&options);
    let violated = report.violated().next().expect("a violation");
    let prefix: Vec<_> = violated.path.iter().map(|step| step.prefix).collect();
    assert_eq!(
        prefix.iter().filter(|prefix| **prefix).count(),
        4,
        "{:#?}",
        violated.path
    );
    assert!(prefix.is_sorted_by(|a, b| a >= b), "the prefix comes first");
    options.bug = None;
    assert_eq!(checked::<Decree>(&options).verdict, Verdict::Valid);
}

#[test]
fn a_goal_is_asked_only_where_its_budgets_are_there() {
    let report = checked::<Decree>(&with(decree(), Granularity::Atomic, None));
    let names: Vec<_> = report
        .properties
        .iter()
        .map(|property| property.name)
        .collect();
    assert!(names.contains(&"a value is chosen"));
    assert!(!names.contains(&"a proposer adopts another's value"));
}

#[test]
fn a_goal_that_is_out_of_reach_is_invalid() {
    // Without a request, there is nothing to abort, whatever else goes wrong.
    let bounds = Commitment::default_bounds().with(Limit::Operations, 0);
    let report = checked::<Commitment>(&with(bounds, Granularity::Atomic, None));
    let missed = report
        .properties
        .iter()
        .find(|goal| goal.result == PropertyResult::NotReached);
    assert_eq!(missed.map(|goal| goal.name), Some("everybody aborts"));
    assert_eq!(report.verdict, Verdict::Invalid);
}

#[test]
fn a_goal_is_owed_only_where_a_usual_search_comes_to_it() {
    // A check goes no further than its last round, so it never reaches a second epoch.
    let bounds = Bounds::of(3)
        .with(Limit::Elections, 1)
        .with(Limit::Operations, 1)
        .with(Limit::Crashes, 1);
    let report = checked::<ZabSystem>(&CheckOptions {
        from: Some("established".into()),
        ..with(
            with_setting::<ZabSystem>(bounds, "rounds", 0),
            Granularity::Atomic,
            None,
        )
    });
    assert_eq!(report.verdict, Verdict::Valid);
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_order_of_the_search_and_the_number_of_threads_change_no_count() {
        let bounds = commitment();
        let mut usual = with(bounds, Granularity::Staged, None);
        // A breadth-first search has no full symmetry.
        usual.reductions.symmetry = false;
        let counts = |order, threads| {
            let report = checked::<Commitment>(&CheckOptions {
                order,
                threads,
                ..usual.clone()
            });
            (
                report.states_generated,
                report.states_unique,
                report.actions,
                report.limits_hit,
            )
        };
        let depth_first = counts(Order::DepthFirst, 1);
        assert_eq!(depth_first, counts(Order::DepthFirst, 2));
        assert_eq!(depth_first, counts(Order::BreadthFirst, 1));
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_decision_sent_too_early_breaks_agreement() {
        only_the_staged_host_refutes::<Commitment>(commitment(), "Agreement", 10);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_promise_spoken_too_early_breaks_agreement() {
        only_the_staged_host_refutes::<Decree>(decree(), "Agreement", 9);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_correct_versions_are_valid_and_have_this_many_states() {
        assert_eq!(states::<Decree>(decree()), [40318, 40318]);
        assert_eq!(states::<Commitment>(commitment()), [40207, 83865]);
        // Only the staged search gets large enough to begin again with symmetry.
        assert_eq!(states::<Leased>(Leased::default_bounds()), [39593, 32033]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn one_unit_of_drift_more_than_the_lock_tolerates_gives_two_holders() {
        let mut bounds = Leased::default_bounds();
        bounds.drift = Some(2);
        let report = checked::<Leased>(&with(bounds, Granularity::Atomic, None));
        let violated: Vec<_> = report.violated().map(|property| property.name).collect();
        assert_eq!(violated, ["Mutual Exclusion"]);
    }
}
