//! Tests that interned handles and cached steps give the same results as the plain form, and that
//! both engines agree: the same states, for every system.

use crate::models::example_systems::{Commitment, Decree, Leased};
use tribunal_search::engine::Engine;
use tribunal_search::registry::erased;
use tribunal_search::report::PropertyResult;
use tribunal_search::search::Order;
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem, System};

use crate::models::catalogue::{explored, named};

/// Asserts that the forms agree on the verdict, the numbers of unique and generated states, the
/// count of each kind of action, the budgets that were met, and the count of each goal.
fn agree(system: &dyn System, usual: &CheckOptions) {
    let found = |engine, order, threads, interned| {
        let mut options = CheckOptions {
            engine,
            order,
            threads,
            interned,
            ..usual.clone()
        };
        // The plain form searches breadth-first, which has no full symmetry.
        options.reductions.symmetry = false;
        let report = explored(system, &options);
        let counts = report.properties.iter().map(|each| (each.name, each.count));
        let counts: Vec<_> = counts.collect();
        (
            (report.states_generated, report.states_unique),
            report.verdict,
            report.actions,
            report.limits_hit,
            counts,
        )
    };
    let plain = found(Engine::Stateright, Order::BreadthFirst, 1, false);
    assert!(plain.0.1 > 100, "{}: {plain:?}", system.name());
    for (engine, order, threads, interned) in [
        (Engine::Stateright, Order::BreadthFirst, 1, true),
        (Engine::Stateright, Order::DepthFirst, 1, true),
        (Engine::Stateright, Order::DepthFirst, 2, true),
        (Engine::Stateright, Order::DepthFirst, 2, false),
        (Engine::Compact, Order::DepthFirst, 1, true),
        (Engine::Compact, Order::DepthFirst, 2, true),
        (Engine::Compact, Order::DepthFirst, 1, false),
    ] {
        let other = found(engine, order, threads, interned);
        let form = format!("{engine:?} {order:?} {threads} {interned}");
        assert_eq!(plain, other, "{} {form} {usual:?}", system.name());
    }
}

pub fn both(system: &dyn System, bounds: Bounds) {
    for granularity in [Granularity::Atomic, Granularity::Staged] {
        agree(
            system,
            &CheckOptions {
                granularity,
                ..CheckOptions::new(bounds)
            },
        );
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn single_decree_is_the_same_in_both_forms() {
        both(&*erased::<Decree>(), Decree::default_bounds());
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_lock_is_the_same_in_both_forms() {
        both(&*erased::<Leased>(), Leased::default_bounds());
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_coordinator_is_the_same_in_both_forms() {
        let bounds = Commitment::default_bounds();
        both(&*erased::<Commitment>(), bounds.with(Limit::Breaks, 1));
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn raft_is_the_same_in_both_forms() {
        let elections = |nodes, amount| Bounds::of(nodes).with(Limit::Elections, amount);
        both(&*named("raft"), elections(3, 1).with(Limit::Crashes, 2));
        both(
            &*named("raft"),
            elections(2, 1)
                .with(Limit::Operations, 1)
                .with(Limit::Retries, 1)
                .with(Limit::Duplicates, 1)
                .with(Limit::InFlight, 4),
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_violation_is_the_same_in_both_forms() {
        let usual = CheckOptions {
            bug: Some("vote-not-persisted".to_owned()),
            // Several threads may meet another violation first.
            threads: 1,
            ..CheckOptions::new(
                Bounds::of(3)
                    .with(Limit::Elections, 2)
                    .with(Limit::Crashes, 1),
            )
        };
        let raft = named("raft");
        let found = |engine, interned| {
            let options = CheckOptions {
                engine,
                interned,
                ..usual.clone()
            };
            let report = explored(&*raft, &options);
            let violated = report.violated().map(|each| {
                assert_eq!(each.result, PropertyResult::Violated);
                (each.name, each.path.len(), each.is_shortest)
            });
            violated.collect::<Vec<_>>()
        };
        let plain = found(Engine::Stateright, false);
        assert!(!plain.is_empty());
        assert_eq!(plain, found(Engine::Stateright, true));
        assert_eq!(plain, found(Engine::Compact, true));
    }
}
