//! Explores a model without its driver, to compare what is reachable with and
//! without reductions.

use std::collections::{BTreeSet, HashSet};
use std::hash::Hash;

use stateright::Model as _;
use tribunal_search::model::{Model, Settings};
use tribunal_search::report::Verdict;
use tribunal_search::{CheckOptions, Cluster, ModelSystem, Reductions, System};

use crate::models::catalogue::explored;

/// Returns each set of all reductions but one, and the empty set.
pub fn fewer() -> Vec<(&'static str, Reductions)> {
    let all = Reductions::ALL;
    let without = |change: fn(&mut Reductions)| {
        let mut reductions = all;
        change(&mut reductions);
        reductions
    };
    vec![
        ("loss", without(|all| all.loss = false)),
        ("at_once", without(|all| all.at_once = false)),
        ("no_ops", without(|all| all.no_ops = false)),
        ("timers", without(|all| all.timers = false)),
        ("dead", without(|all| all.dead = false)),
        ("symmetry", without(|all| all.symmetry = false)),
        ("all", Reductions::NONE),
    ]
}

/// Returns the projections of all reachable states, and the number of states visited.
pub fn reachable<S: ModelSystem, P: Eq + Hash + Ord>(
    system: S,
    settings: Settings,
    projection: impl Fn(&Cluster<S>) -> P,
) -> (BTreeSet<P>, usize) {
    let model = Model::new(system, settings).interning(1);
    let mut open = model.init_states();
    let mut seen: HashSet<_> = open.iter().cloned().collect();
    let mut projections = HashSet::new();
    while let Some(state) = open.pop() {
        projections.insert(projection(&state));
        for (_, next) in model.next_steps(&state) {
            if seen.insert(next.clone()) {
                open.push(next);
            }
        }
    }
    (projections.into_iter().collect(), seen.len())
}

/// Asserts that the verdict and the violated properties are as expected, with all reductions and
/// without each.
pub fn verdicts_stay(system: &dyn System, options: &CheckOptions, expected: &Verdict) {
    let usual = CheckOptions {
        reductions: Reductions::ALL,
        ..options.clone()
    };
    for (name, reductions) in [("none", Reductions::ALL)].into_iter().chain(fewer()) {
        let options = CheckOptions {
            reductions,
            ..usual.clone()
        };
        let report = explored(system, &options);
        assert_eq!(
            &report.verdict,
            expected,
            "{} {:?} without {name}: {report:#?}",
            system.name(),
            options.bug
        );
    }
}
