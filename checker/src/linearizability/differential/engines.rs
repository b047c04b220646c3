//! Test helpers that run every engine on a history, and check that the engines agree. An *engine*
//! is one of the algorithms that decide whether the calls on an object have a linearizable order.

use std::cell::OnceCell;
use std::fmt::Write;
use std::sync::Arc;

use super::super::engine_choice::KeyChecker;
use super::super::limiter::Limiter;
use super::brute_force::brute_force;
use crate::linearizability::calls::object::{Call, Object};
use crate::linearizability::engines::depth_first::{depth_first, relaxed_search};
use crate::linearizability::engines::engine::Engine;
use crate::linearizability::engines::search::SearchStatus;
use crate::linearizability::engines::timeline::Timeline;
use crate::linearizability::engines::zones::{self, ZoneResult};
use crate::small::is_linearizable_small;
use crate::specification::{Specification, TimedCallOf};

/// A number of moves that is enough for any history that brute force can decide.
const ENOUGH: u64 = 1_000_000;

/// One engine's verdict on a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EngineVerdict {
    /// The engine found an order, and the order is valid.
    Valid,
    /// The engine found that there is no order.
    Invalid,
    /// The engine did not decide, or cannot decide this history.
    Nothing,
    /// The engine found an order that is not valid.
    Wrong,
}

impl EngineVerdict {
    fn verdict(self) -> Option<bool> {
        match self {
            EngineVerdict::Valid => Some(true),
            EngineVerdict::Invalid => Some(false),
            EngineVerdict::Nothing | EngineVerdict::Wrong => None,
        }
    }
}

/// A history, prepared for all engines.
struct EngineCase {
    object: Arc<Object>,
    calls: Vec<Call>,
    timeline: Arc<Timeline>,
    /// The number of moves that each engine may make.
    moves: u64,
}

impl EngineCase {
    fn new<S: Specification>(specification: &S, calls: &[TimedCallOf<S>], moves: u64) -> Self {
        let (object, calls) = Object::of_calls(specification.clone(), calls);
        let object = Arc::new(object);
        EngineCase {
            timeline: Arc::new(Timeline::unlimited(&object, calls.clone())),
            object,
            calls,
            moves,
        }
    }

    fn found(&self, order: &[u32]) -> EngineVerdict {
        match self.object.is_valid_order(&self.calls, order) {
            true => EngineVerdict::Valid,
            false => EngineVerdict::Wrong,
        }
    }

    fn zones(&self) -> EngineVerdict {
        match zones::decide(&self.object, &self.calls, &mut Limiter::none()) {
            Some(ZoneResult::Refuted(_)) => EngineVerdict::Invalid,
            Some(ZoneResult::Order(order)) => self.found(&order),
            None => EngineVerdict::Nothing,
        }
    }

    fn depth_first(&self) -> EngineVerdict {
        let mut search = depth_first(&self.object, &self.timeline, None);
        match search.run(&mut self.moves.clone(), &mut Limiter::none()) {
            // A search that has succeeded returns a single order, the complete one.
            SearchStatus::Explained => self.found(&search.orders()[0]),
            SearchStatus::Refuted => EngineVerdict::Invalid,
            SearchStatus::Paused => EngineVerdict::Nothing,
        }
    }

    /// Returns the verdicts of the engines that can decide only some histories.
    fn one_sided(&self) -> [(&'static str, EngineVerdict); 2] {
        [("zones", self.zones()), ("relaxed", self.relaxed())]
    }

    fn relaxed(&self) -> EngineVerdict {
        let search = relaxed_search(&self.object, &self.timeline);
        match search.map(|mut it| it.run(&mut self.moves.clone(), &mut Limiter::none())) {
            Some(SearchStatus::Refuted) => EngineVerdict::Invalid,
            _ => EngineVerdict::Nothing,
        }
    }

    /// Returns the verdict that a user would get, from all engines or from only one.
    fn judge(&self, engine: Option<Engine>) -> EngineVerdict {
        let mut judge = KeyChecker::new(&self.object, self.calls.clone(), engine);
        // The closure allows any amount of memory.
        match judge.decide(self.moves, &mut |_| true) {
            SearchStatus::Explained if judge.order().is_some() => EngineVerdict::Valid,
            SearchStatus::Explained => EngineVerdict::Wrong,
            SearchStatus::Refuted => EngineVerdict::Invalid,
            SearchStatus::Paused => EngineVerdict::Nothing,
        }
    }
}

/// Returns the verdicts of the complete engines, which must decide every history if they have
/// enough moves.
fn deciding<S: Specification>(
    case: &EngineCase,
    specification: &S,
    calls: &[TimedCallOf<S>],
) -> [(&'static str, EngineVerdict); 3] {
    let small = || match is_linearizable_small(specification, calls) {
        true => EngineVerdict::Valid,
        false => EngineVerdict::Invalid,
    };
    [
        ("depth first", case.depth_first()),
        ("small", small()),
        ("all", case.judge(None)),
    ]
}

/// Describes the first verdict that contradicts `expected`, or whose order is not valid.
fn contradiction(found: &[(&'static str, EngineVerdict)], expected: bool) -> Option<String> {
    let wrong = |&&(_, finding): &&(&str, EngineVerdict)| {
        let verdict = finding.verdict();
        finding == EngineVerdict::Wrong || verdict.is_some_and(|verdict| verdict != expected)
    };
    let (engine, finding) = found.iter().find(wrong)?;
    Some(format!(
        "{engine} says {finding:?} of what is {}",
        if expected { "valid" } else { "invalid" }
    ))
}

/// Asserts that every engine agrees with brute force on a history that all of them can decide.
/// Returns the verdict.
pub(super) fn assert_judged_right<S: Specification>(
    specification: &S,
    calls: &[TimedCallOf<S>],
) -> bool {
    // Keep the first verdict. It is for the whole history; later ones come from shrinking.
    let valid = OnceCell::new();
    assert_right(calls, |calls| {
        let expected = brute_force(specification, calls);
        valid.get_or_init(|| expected);
        let case = EngineCase::new(specification, calls, ENOUGH);
        let deciding = deciding(&case, specification, calls);
        contradiction(&deciding, expected)
            .or_else(|| contradiction(&case.one_sided(), expected))
            .or_else(|| {
                let open = deciding
                    .iter()
                    .find(|(_, it)| *it == EngineVerdict::Nothing)?;
                Some(format!("{} does not decide", open.0))
            })
    });
    valid.into_inner().expect("the calls were judged")
}

/// Asserts that the engines that decide within `moves` agree, also when each is selected by itself.
/// Returns their verdict, if any.
pub(super) fn agreed<S: Specification>(
    specification: &S,
    calls: &[TimedCallOf<S>],
    moves: u64,
) -> Option<bool> {
    let said = |calls: &[TimedCallOf<S>]| {
        let case = EngineCase::new(specification, calls, moves);
        let mut found = vec![
            ("all", case.judge(None)),
            ("depth first", case.depth_first()),
        ];
        found.extend(case.one_sided());
        let forced = Engine::ALL.map(|engine| (engine.name(), case.judge(Some(engine))));
        found.extend(forced);
        found
    };
    let verdict = |found: &[(&str, EngineVerdict)]| found.iter().find_map(|(_, it)| it.verdict());
    assert_right(calls, |calls| {
        let found = said(calls);
        // Without any verdict, only a wrong order can be reported, so the default does not matter.
        contradiction(&found, verdict(&found).unwrap_or(true))
    });
    verdict(&said(calls))
}

/// Asserts that `wrong` finds no problem. If it finds one, shrinks the calls to those that the
/// problem needs, and panics.
fn assert_right<C: Clone + std::fmt::Debug>(calls: &[C], wrong: impl Fn(&[C]) -> Option<String>) {
    let Some(mut what) = wrong(calls) else {
        return;
    };
    let mut calls = calls.to_vec();
    let mut place = 0;
    while place < calls.len() {
        let call = calls.remove(place);
        match wrong(&calls) {
            Some(still) => (what, place) = (still, 0),
            None => {
                calls.insert(place, call);
                place += 1;
            }
        }
    }
    let mut list = String::new();
    for call in calls {
        writeln!(list, "{call:?}").expect("a string takes all");
    }
    panic!("{what}:\n{list}");
}
