//! Checks that a simulation takes only single steps of the plain model, so that it uses no
//! reduction.

use std::collections::HashSet;
use std::ops::ControlFlow;

use proptest::prelude::*;
use tribunal_own::{Model, NodeId};
use tribunal_search::simulate::simulate;
use tribunal_search::{Bounds, Granularity, ModelSystem, Seeds, SimulateOptions};

use super::case::{Case, Invariant, Scope};
use super::properties::{PlainProperties, take_seen};
use super::protocol::{BUG, RandomProtocol, set_case};
use super::views::{Part, Reading};
use crate::models::plain::PlainCluster;

/// The number of a seed's steps that are followed. Each takes about a hundred steps of the plain
/// model.
const STEPS_MAX: usize = 25;

/// The maximum number of states that may fit the views so far. With more, the seed is not followed
/// any further.
const CANDIDATES_MAX: usize = 30;

pub fn follow_seed<P: RandomProtocol>(case: &Case) -> Result<(), TestCaseError> {
    // Leave out the budgets, because a simulation refills them. A property that reads all other
    // parts is evaluated after every step.
    let parts = Vec::from_iter(Part::ALL.into_iter().filter(|part| *part != Part::Budgets));
    let reading = Reading {
        parts,
        may_stop: false,
    };
    let (bounds, views) = run_seed::<P>(case, &reading)?;

    let cluster = PlainCluster {
        system: Model::<P>::new(&bounds, case.has_bug.then_some(BUG)),
        bounds,
        granularity: Granularity::Staged,
        asks_again: true,
    };
    let properties = PlainProperties(cluster.clone());
    let nobody: [NodeId; 0] = [];
    let view_of = |state: &_| format!("{nobody:?}: {}", reading.view(&properties.view(state)));

    // A step may leave the view unchanged, and a seed goes back to an earlier state after each
    // recovery. So keep all earlier candidates.
    let starts = cluster.starts().into_iter();
    let mut candidates: Vec<HashSet<_>> = vec![HashSet::from_iter(starts.map(|it| it.state))];
    for view in views.iter().take(STEPS_MAX) {
        let fitting = candidates.iter().rev().find_map(|states| {
            let steps = states.iter().flat_map(|state| {
                let steps = cluster.steps(state).into_iter();
                steps.flat_map(|step| cluster.take(state, &step))
            });
            let next = states.iter().cloned().chain(steps.map(|it| it.state));
            let fitting = HashSet::from_iter(next.filter(|state| view_of(state) == *view));
            Some(fitting).filter(|it| !it.is_empty())
        });
        let Some(fitting) = fitting else {
            return Err(TestCaseError::fail(format!(
                "no single step leads to {view}"
            )));
        };
        if fitting.len() > CANDIDATES_MAX {
            break;
        }
        candidates.push(fitting);
    }
    Ok(())
}

/// Runs a seed. Returns the bounds that it chose, and its views in order.
fn run_seed<P: RandomProtocol>(
    case: &Case,
    reading: &Reading,
) -> Result<(Bounds, Vec<String>), TestCaseError> {
    let invariant = Invariant {
        scope: Scope::Cluster,
        reading: reading.clone(),
        fails_every: None,
        when: None,
    };
    // Without a violation, the seed runs only once.
    set_case(Case {
        invariant,
        is_strict: false,
        must_answer: false,
        step_rule: None,
        recovery: None,
        ..case.clone()
    });

    let (first, last) = (case.salt.into(), case.salt.into());
    let options = SimulateOptions {
        bug: case.has_bug.then(|| BUG.to_owned()),
        seeds: Seeds { first, last },
        timeout: None,
        threads: 1,
    };
    take_seen();
    let report = simulate::<Model<P>>(&options, &mut |_| ControlFlow::Continue(()))?;
    prop_assert!(report.failing.is_none(), "{:#?}", report.properties);
    let seen = take_seen();
    Ok((seen.bounds.unwrap(), seen.states))
}
