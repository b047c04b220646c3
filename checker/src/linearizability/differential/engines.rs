//! Test helpers that run every engine on a history, and check that the engines agree. An *engine*
//! is one of the algorithms that decide whether the calls on an object have a linearizable order.
//!
//! `assert_judged_right` compares the engines with brute force, so it is for short histories.
//! `agreed` compares them only with each other, and takes longer ones. On a disagreement, both
//! shrink the history and panic. The message names the engine:
//!
//! | name | algorithm | decides |
//! |---|---|---|
//! | all | the checker as users get it, which chooses among the engines | every history |
//! | depth first | the general search | every history |
//! | small | the search that the model checker runs in each state | a handful of calls |
//! | zones | sorting | registers in which every value is written once |
//! | relaxed | a search that may repeat calls of unknown outcome | only that there is no order |
//!
//! The work of a search is limited in *moves*: decisions such as to put a call next.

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
const ENOUGH_MOVES: u64 = 1_000_000;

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
    /// Returns whether the history is linearizable, if this verdict says so either way.
    fn is_linearizable(self) -> Option<bool> {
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

    /// Replays an order that an engine has found.
    fn verify_order(&self, order: &[u32]) -> EngineVerdict {
        match self.object.is_valid_order(&self.calls, order) {
            true => EngineVerdict::Valid,
            false => EngineVerdict::Wrong,
        }
    }

    fn zones(&self) -> EngineVerdict {
        match zones::decide(&self.object, &self.calls, &mut Limiter::none()) {
            Some(ZoneResult::Refuted(_)) => EngineVerdict::Invalid,
            Some(ZoneResult::Order(order)) => self.verify_order(&order),
            None => EngineVerdict::Nothing,
        }
    }

    fn depth_first(&self) -> EngineVerdict {
        let mut search = depth_first(&self.object, &self.timeline, None);
        match search.run(&mut self.moves.clone(), &mut Limiter::none()) {
            // A search that has succeeded returns a single order, the complete one.
            SearchStatus::Explained => self.verify_order(&search.orders()[0]),
            SearchStatus::Refuted => EngineVerdict::Invalid,
            SearchStatus::Paused => EngineVerdict::Nothing,
        }
    }

    /// Returns the verdicts of the engines that can decide only some histories.
    fn partial_verdicts(&self) -> [(&'static str, EngineVerdict); 2] {
        [("zones", self.zones()), ("relaxed", self.relaxed())]
    }

    fn relaxed(&self) -> EngineVerdict {
        let search = relaxed_search(&self.object, &self.timeline);
        match search.map(|mut it| it.run(&mut self.moves.clone(), &mut Limiter::none())) {
            Some(SearchStatus::Refuted) => EngineVerdict::Invalid,
            _ => EngineVerdict::Nothing,
        }
    }

    /// Returns the verdict that a user would get. With `Some`, the checker uses only that engine.
    fn key_checker(&self, engine: Option<Engine>) -> EngineVerdict {
        let mut checker = KeyChecker::new(&self.object, self.calls.clone(), engine);
        // The closure allows any amount of memory.
        match checker.decide(self.moves, &mut |_| true) {
            // `order` replays the order, and returns `None` if that fails.
            SearchStatus::Explained if checker.order().is_some() => EngineVerdict::Valid,
            SearchStatus::Explained => EngineVerdict::Wrong,
            SearchStatus::Refuted => EngineVerdict::Invalid,
            SearchStatus::Paused => EngineVerdict::Nothing,
        }
    }
}

/// Returns the verdicts of the complete engines, which must decide every history if they have
/// enough moves.
fn complete_verdicts<S: Specification>(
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
        ("all", case.key_checker(None)),
    ]
}

/// Describes the first verdict that contradicts `expected`, or whose order is not valid.
fn contradiction(verdicts: &[(&'static str, EngineVerdict)], expected: bool) -> Option<String> {
    let is_wrong = |&&(_, verdict): &&(&str, EngineVerdict)| {
        let is_opposite = verdict.is_linearizable().is_some_and(|it| it != expected);
        verdict == EngineVerdict::Wrong || is_opposite
    };
    let (engine, verdict) = verdicts.iter().find(is_wrong)?;
    Some(format!(
        "{engine} says {verdict:?} of what is {}",
        if expected { "valid" } else { "invalid" }
    ))
}

/// Asserts that no engine contradicts brute force, and that the complete engines decide. Returns
/// whether the calls are linearizable.
pub(super) fn assert_judged_right<S: Specification>(
    specification: &S,
    calls: &[TimedCallOf<S>],
) -> bool {
    // Keep the first verdict. It is for the whole history; later ones come from shrinking.
    let valid = OnceCell::new();
    assert_no_problem(calls, |calls| {
        let expected = brute_force(specification, calls);
        valid.get_or_init(|| expected);
        let case = EngineCase::new(specification, calls, ENOUGH_MOVES);
        let complete = complete_verdicts(&case, specification, calls);
        contradiction(&complete, expected)
            .or_else(|| contradiction(&case.partial_verdicts(), expected))
            .or_else(|| {
                let (engine, _) = complete
                    .iter()
                    .find(|(_, it)| *it == EngineVerdict::Nothing)?;
                Some(format!("{engine} does not decide"))
            })
    });
    valid.into_inner().expect("the calls were judged")
}

/// Asserts that the engines that decide within `moves` agree. Each `Engine` also runs as the only
/// one of the checker. Returns whether the calls are linearizable, or `None` if no engine decides.
pub(super) fn agreed<S: Specification>(
    specification: &S,
    calls: &[TimedCallOf<S>],
    moves: u64,
) -> Option<bool> {
    let run_engines = |calls: &[TimedCallOf<S>]| {
        let case = EngineCase::new(specification, calls, moves);
        let mut verdicts = vec![
            ("all", case.key_checker(None)),
            ("depth first", case.depth_first()),
        ];
        verdicts.extend(case.partial_verdicts());
        let forced = Engine::ALL.map(|engine| (engine.name(), case.key_checker(Some(engine))));
        verdicts.extend(forced);
        verdicts
    };
    let first_decision = |verdicts: &[(&str, EngineVerdict)]| {
        verdicts.iter().find_map(|(_, it)| it.is_linearizable())
    };
    assert_no_problem(calls, |calls| {
        let verdicts = run_engines(calls);
        // If no engine decides, only a wrong order can be reported, so the default does not matter.
        contradiction(&verdicts, first_decision(&verdicts).unwrap_or(true))
    });
    first_decision(&run_engines(calls))
}

/// Asserts that `find_problem` finds none. Otherwise removes calls, one at a time, for as long as a
/// problem remains, and panics with the rest.
fn assert_no_problem<C: Clone + std::fmt::Debug>(
    calls: &[C],
    find_problem: impl Fn(&[C]) -> Option<String>,
) {
    let Some(mut problem) = find_problem(calls) else {
        return;
    };
    let mut calls = calls.to_vec();
    let mut place = 0;
    while place < calls.len() {
        let call = calls.remove(place);
        match find_problem(&calls) {
            // Start again, because calls that were needed before may be removable without this one.
            Some(remaining) => (problem, place) = (remaining, 0),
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
    panic!("{problem}:\n{list}");
}
