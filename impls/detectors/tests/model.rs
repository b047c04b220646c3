//! Exhaustive checks of the failure detectors: the shipped bounds, every seeded bug, and timing
//! bounds one unit beyond what the timeouts tolerate.

use crate::models::catalogue::{self, checked, with};
use tribunal_detectors::model::{AccrualSystem, HeartbeatSystem, ObserverSystem};
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem};

#[test]
fn each_property_is_broken_by_a_seeded_bug() {
    catalogue::each_property_is_broken_by_a_seeded_bug::<HeartbeatSystem>(&[]);
    catalogue::each_property_is_broken_by_a_seeded_bug::<ObserverSystem>(&[]);
    catalogue::each_property_is_broken_by_a_seeded_bug::<AccrualSystem>(&[]);
}

fn shipped<S: ModelSystem>(limits: &[(Limit, u8)]) -> Bounds {
    let bounds = S::default_bounds();
    let limited = |bounds: Bounds, (limit, amount): &(Limit, u8)| bounds.with(*limit, *amount);
    limits.iter().fold(bounds, limited)
}

/// Returns the names of the violated properties; empty if all hold.
fn broken<S: ModelSystem>(bounds: Bounds, granularity: Granularity) -> Vec<&'static str> {
    let report = checked::<S>(&CheckOptions {
        granularity,
        ..CheckOptions::new(bounds)
    });
    let is_valid = report.verdict == Verdict::Valid;
    let broken: Vec<_> = report
        .properties
        .iter()
        .filter(|property| property.result == PropertyResult::Violated)
        .map(|property| property.name)
        .collect();
    assert_eq!(is_valid, broken.is_empty(), "{report:#?}");
    broken
}

fn pair<S: ModelSystem>(settings: &[(&str, u8)]) -> Bounds {
    let mut bounds = shipped::<S>(&[(Limit::Ticks, 18)]);
    bounds.nodes = 2;
    let set = |bounds: Bounds, (name, value): &(&str, u8)| with::<S>(bounds, name, *value);
    settings.iter().fold(bounds, set)
}

#[test]
fn a_clock_that_runs_further_ahead_than_declared_refutes_accuracy() {
    let mut bounds = pair::<HeartbeatSystem>(&[]);
    bounds.drift = Some(tribunal_detectors::DRIFT + 1);
    let broken = broken::<HeartbeatSystem>(bounds, Granularity::Atomic);
    assert_eq!(broken, ["Strong Accuracy"]);
}

/// An adaptive timeout that is too short grows, and then makes no more mistakes.
#[test]
fn an_adaptive_timeout_learns_unknown_bounds() {
    let settings = [("timeout", 1), ("step", 1), ("most", 3), ("stable-from", 1)];
    let bounds = pair::<HeartbeatSystem>(&settings).with(Limit::Halts, 0);
    assert_eq!(
        broken::<HeartbeatSystem>(bounds, Granularity::Atomic),
        [""; 0]
    );
    let short = with::<HeartbeatSystem>(bounds, "most", 2);
    assert_eq!(
        broken::<HeartbeatSystem>(short, Granularity::Atomic),
        ["Eventual Strong Accuracy"]
    );
}

#[test]
fn bounds_in_which_a_halt_could_go_unnoticed_are_refused() {
    let bounds = ObserverSystem::default_bounds();
    assert_eq!(ObserverSystem::refuses(&bounds), None);
    let two_halts = bounds.with(Limit::Halts, 2);
    let why = ObserverSystem::refuses(&two_halts).expect("a reason");
    assert!(why.contains("could go unnoticed"), "{why}");
    let all = with::<ObserverSystem>(two_halts, "subjects", 0);
    assert_eq!(ObserverSystem::refuses(&all), None);
}

mod long_sweeps {
    use super::*;

    /// The timeout of the shipped bounds tolerates a delay of one unit, but not of two. A timeout
    /// that is one unit longer tolerates two.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_delay_one_unit_longer_than_the_timeout_tolerates_refutes_accuracy() {
        for (_, granularity) in catalogue::HOSTS {
            let heartbeat = |settings: &[(&str, u8)]| {
                broken::<HeartbeatSystem>(pair::<HeartbeatSystem>(settings), granularity)
            };
            assert_eq!(heartbeat(&[("delay", 1)]), [""; 0]);
            assert_eq!(heartbeat(&[("delay", 2)]), ["Strong Accuracy"]);
            assert_eq!(heartbeat(&[("delay", 2), ("timeout", 4)]), [""; 0]);

            let observer = |settings: &[(&str, u8)]| {
                let settings = [&[("subjects", 1)], settings].concat();
                broken::<ObserverSystem>(pair::<ObserverSystem>(&settings), granularity)
            };
            assert_eq!(observer(&[("delay", 1)]), [""; 0]);
            assert_eq!(observer(&[("delay", 2)]), ["Strong Accuracy"]);
            assert_eq!(observer(&[("delay", 2), ("timeout", 5)]), [""; 0]);

            let accrual = |settings: &[(&str, u8)]| {
                broken::<AccrualSystem>(pair::<AccrualSystem>(settings), granularity)
            };
            assert_eq!(accrual(&[("delay", 1)]), [""; 0]);
            assert_eq!(
                accrual(&[("delay", 1), ("deviation", 2)]),
                ["Strong Accuracy"]
            );
        }
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_seeded_bug_breaks_its_property() {
        catalogue::every_seeded_bug_breaks_its_property::<HeartbeatSystem>();
        catalogue::every_seeded_bug_breaks_its_property::<ObserverSystem>();
        catalogue::every_seeded_bug_breaks_its_property::<AccrualSystem>();
    }

    /// A restarted node begins from scratch, and is suspected if it then stops.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn restarted_nodes_suspect_and_are_suspected() {
        let crashing = |bounds: Bounds| bounds.with(Limit::Crashes, 1).with(Limit::Ticks, 16);
        let atomic = Granularity::Atomic;
        let heartbeat = crashing(pair::<HeartbeatSystem>(&[]));
        assert_eq!(broken::<HeartbeatSystem>(heartbeat, atomic), [""; 0]);
        let observer = crashing(pair::<ObserverSystem>(&[("subjects", 1)]));
        assert_eq!(broken::<ObserverSystem>(observer, atomic), [""; 0]);
    }

    /// Covers only the accrual detector, to save time. Nothing is on disk, so it makes no
    /// difference when writes complete.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_shipped_bounds_but_for_ticks_have_this_many_states() {
        let bounds = shipped::<AccrualSystem>(&[(Limit::Ticks, 9)]);
        let report = checked::<AccrualSystem>(&CheckOptions {
            granularity: Granularity::Atomic,
            ..CheckOptions::new(bounds)
        });
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
        assert_eq!(
            (report.states_generated, report.states_unique),
            (429_886, 135_401)
        );
    }
}
