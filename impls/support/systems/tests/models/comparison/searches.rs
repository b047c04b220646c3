//! Checks that a search of the real model finds what stateright finds in the plain model.

use std::collections::{BTreeSet, HashSet};
use std::ops::ControlFlow;

use proptest::prelude::*;
use tribunal_own::{Model, Node};
use tribunal_search::check::{SearchExtras, SearchOutcome};
use tribunal_search::engine::Engine;
use tribunal_search::registry::erased;
use tribunal_search::report::PropertyResult;
use tribunal_search::{Bounds, CheckError, CheckOptions, Limit, ModelSystem};

use super::case::Case;
use super::properties::{GOAL, PlainProperties, Seen, take_seen};
use super::protocol::{BUG, RandomProtocol, set_case};
use crate::models::plain::search::{Found, search};
use crate::models::plain::{PlainCluster, State};

/// The limit that the plain model uses in place of an unlimited number of duplicates or crashes.
const SEVERAL: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Agreement {
    Valid,
    Invalid,
    /// One of the two models has too many states, or the real one refuses `any`.
    NotCompared,
}

pub fn compare<P: RandomProtocol>(
    case: &Case,
    states_max: usize,
) -> Result<Agreement, TestCaseError> {
    let limits = case.limits.iter();
    let bounds = limits.fold(Bounds::of(case.nodes), |all, (limit, most)| {
        all.with(*limit, *most)
    });
    let unlimited = Limit::ALL
        .into_iter()
        .filter(|it| it.is_unlimited(bounds.get(*it)));
    let numbers = unlimited.fold(bounds, |all, limit| all.with(limit, SEVERAL));
    let is_exact = numbers == bounds;

    // Hash all fields, because stateright would merge states with the same hash.
    set_case(Case {
        has_partial_hash: false,
        ..case.clone()
    });
    let cluster = PlainCluster {
        system: Model::<P>::new(&numbers, case.has_bug.then_some(BUG)),
        bounds: numbers,
        granularity: case.granularity,
        asks_again: false,
    };
    take_seen();
    let found = search(
        cluster.clone(),
        PlainProperties(cluster.clone()),
        states_max,
    );
    let plain = take_seen();
    if matches!(found, Found::TooManyStates) {
        return Ok(Agreement::NotCompared);
    }

    set_case(case.clone());
    let outcome = match search_real::<P>(case, bounds, states_max) {
        Err(CheckError::Bounds(_) | CheckError::Endless { .. }) if !is_exact => {
            return Ok(Agreement::NotCompared);
        }
        outcome => outcome?,
    };
    let real = take_seen();
    let violation = outcome.report.violated().next();
    if violation.is_none() && outcome.report.is_cut_short {
        prop_assert!(
            !is_exact || matches!(found, Found::Violation),
            "it has more states than the plain model"
        );
        return Ok(Agreement::NotCompared);
    }

    match (found, violation) {
        (Found::States(states), None) => {
            compare_views(&plain, &real, is_exact)?;
            compare_claims(case, &cluster, &states, &outcome, is_exact)?;
            Ok(Agreement::Valid)
        }
        (Found::States(_), Some(violation)) if is_exact => Err(TestCaseError::fail(format!(
            "a false alarm: {violation:#?}"
        ))),
        (_, Some(_)) => Ok(Agreement::Invalid),
        (_, None) => Err(TestCaseError::fail(
            "only the plain model finds a violation",
        )),
    }
}

fn search_real<P: RandomProtocol>(
    case: &Case,
    bounds: Bounds,
    states_max: usize,
) -> Result<SearchOutcome, CheckError> {
    let options = CheckOptions {
        bug: case.has_bug.then(|| BUG.to_owned()),
        granularity: case.granularity,
        engine: [Engine::Stateright, Engine::Compact][usize::from(case.salt.is_multiple_of(4))],
        threads: 1,
        ..CheckOptions::new(bounds)
    };
    let mut extras = SearchExtras::default();
    extras.states_max = Some(4 * states_max as u64);
    extras.states_before_symmetry = Some(u64::from(case.salt % 3) * 10);
    erased::<Model<P>>().search(&options, &extras, &mut |_| ControlFlow::Continue(()))
}

/// Compares the states and steps that the properties saw in both models. With an unlimited number
/// of some event, the real model may see more.
fn compare_views(plain: &Seen, real: &Seen, is_exact: bool) -> Result<(), TestCaseError> {
    let [of_plain, of_real] = [plain, real].map(|seen| BTreeSet::from_iter(&seen.states));
    prop_assert_eq!(
        of_plain.difference(&of_real).next(),
        None,
        "a state is missed"
    );
    if is_exact {
        prop_assert_eq!(
            of_real.difference(&of_plain).next(),
            None,
            "a state is made up"
        );
    }

    // The real model also tries steps for which no budget is left.
    prop_assert_eq!(
        plain.steps.difference(&real.steps).next(),
        None,
        "a step is missed"
    );
    Ok(())
}

/// Compares the report's claims about what happened with the plain model's states.
fn compare_claims<P: RandomProtocol>(
    case: &Case,
    cluster: &PlainCluster<Model<P>>,
    states: &HashSet<State<Node<P>>>,
    outcome: &SearchOutcome,
    is_exact: bool,
) -> Result<(), TestCaseError> {
    if let Some(test) = &case.goal {
        let properties = PlainProperties(cluster.clone());
        let can_be_reached = states.iter().any(|it| test.holds_in(&properties.view(it)));
        let mut reports = outcome.report.properties.iter();
        let is_reached = reports.any(|it| it.name == GOAL && it.result == PropertyResult::Reached);
        prop_assert!(
            is_reached == can_be_reached || is_reached && !is_exact,
            "the goal differs"
        );
    }

    let plan = cluster.system.plan();
    let count = |state: &State<Node<P>>, limit: Limit| {
        let is_made = |place: &usize| {
            let is_asked =
                state.clients.0[*place].requests > 0 && !state.clients.has_failed(*place);
            is_asked && plan[*place].read == (limit == Limit::Reads)
        };
        match limit {
            Limit::Operations | Limit::Reads => (0..plan.len()).filter(is_made).count() as u8,
            Limit::InFlight => cluster.bounds.get(limit),
            _ => state.spent(limit),
        }
    };
    for claim in outcome.reached.iter().filter(|_| is_exact) {
        let has_events = |state| {
            Limit::ALL
                .iter()
                .all(|it| count(state, *it) >= claim.get(*it))
        };
        prop_assert!(
            states.iter().any(has_events),
            "no path has the events of {claim:?}"
        );
    }
    Ok(())
}
