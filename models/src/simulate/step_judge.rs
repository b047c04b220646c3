//! Checks the invariants and goals of a simulated cluster after each step. Two things make that
//! cheap:
//!
//! 1. A property is a pure function of the parts of the state that it reads, such as the disks or
//!    the messages. So it is evaluated again only after a step that has changed one of these parts.
//! 2. Some violations persist for many steps, as two contradictory logs do. A simulation is
//!    normally *light*: it defers such *lasting* properties, and checks them once for several
//!    steps. A simulation that has failed is repeated without deferring, to find the exact step.
//!
//! A *long* simulation, which has hundreds of operations, defers all invariants. Its history is not
//! checked here, but as a whole, each time that the faults have been healed and the cluster has
//! recovered.

use crate::definition::system::Violation;
use crate::erased::dyn_system::CheckKind;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::model::AnyModel;

/// The parts of the state that a property or a goal has read in all its evaluations so far, or
/// `None` before the first. The parts add up, because it may read different ones each time, and for
/// each node.
#[derive(Clone, Copy, Default)]
pub(super) struct Dependencies(Option<Parts>);

impl Dependencies {
    /// Runs `judge`, and returns its result. Returns `None` instead if `judge` has read none of the
    /// parts that have `changed`, so that its result would be the same as before.
    #[inline]
    pub(super) fn evaluate_if_changed<T>(
        &mut self,
        changed: Parts,
        judge: impl FnOnce() -> T,
    ) -> Option<T> {
        if self.0.is_some_and(|read| !read.overlaps(changed)) {
            return None;
        }
        let (result, read) = track_reads(judge);
        self.0 = Some(read | self.0.unwrap_or(Parts::NONE));
        Some(result)
    }
}

/// The number of steps after which the deferred properties are checked. With this many, they
/// take about a twentieth of the time of a simulation, so a larger number would gain little.
const DEFERRED_STEPS: u32 = 24;

/// Properties of single states, each with its index in `model.properties`.
type Invariants = Vec<(usize, Dependencies)>;

/// The properties and goals of one simulation, with the parts of the state that each depends on.
#[derive(Clone)]
pub(super) struct StepJudge {
    each_step: Invariants,
    deferred: Invariants,
    /// The number of steps since the deferred properties were checked.
    steps_since_catch_up: u32,
    /// The goals that were not reached yet, each with its index in `model.goals`.
    open_goals: Vec<(usize, Dependencies)>,
}

impl StepJudge {
    /// Creates a judge that defers nothing.
    pub(super) fn new(model: &AnyModel) -> Self {
        let is_invariant = |index: &usize| {
            let check = model.properties[*index].check;
            matches!(
                check,
                CheckKind::Cluster | CheckKind::Node | CheckKind::Pair
            )
        };
        let invariants = (0..model.properties.len()).filter(is_invariant);
        let never_evaluated = |index| (index, Dependencies::default());
        StepJudge {
            each_step: invariants.map(never_evaluated).collect(),
            deferred: Vec::new(),
            steps_since_catch_up: 0,
            open_goals: (0..model.goals.len()).map(never_evaluated).collect(),
        }
    }

    /// Makes the simulation light. A long one defers all invariants: it tests what builds up
    /// over time, and its logs make each check slow.
    pub(super) fn lighten(&mut self, model: &AnyModel, is_long: bool) {
        let can_wait = |(index, _): &mut (usize, _)| is_long || model.properties[*index].is_lasting;
        self.deferred
            .extend(self.each_step.extract_if(.., can_wait));
    }

    /// Checks the state after a step, which has `changed` these parts.
    pub(super) fn find_violation(
        &mut self,
        model: &AnyModel,
        state: &mut AnyCluster,
        changed: Parts,
    ) -> Option<Violation> {
        if let Some(violation) = find_among(&mut self.each_step, model, state, changed) {
            return Some(violation);
        }
        self.steps_since_catch_up += 1;
        match self.steps_since_catch_up >= DEFERRED_STEPS {
            true => self.catch_up(model, state),
            false => None,
        }
    }

    /// Checks the deferred properties.
    pub(super) fn catch_up(
        &mut self,
        model: &AnyModel,
        state: &mut AnyCluster,
    ) -> Option<Violation> {
        self.steps_since_catch_up = 0;
        // A property is evaluated only for the nodes in `touched`, which are those of the last
        // step. But any node may have changed since the deferred properties were checked.
        state.touched = ALL_TOUCHED;
        find_among(&mut self.deferred, model, state, Parts::ALL)
    }

    /// Removes the goals that this state reaches from `open_goals`.
    pub(super) fn note_goals(&mut self, model: &AnyModel, state: &AnyCluster, changed: Parts) {
        self.open_goals.retain_mut(|(index, dependencies)| {
            let is_reached = || model.system.is_reached(*index, state);
            dependencies.evaluate_if_changed(changed, is_reached) != Some(true)
        });
    }

    pub(super) fn has_reached(&self, goal: usize) -> bool {
        self.open_goals.iter().all(|(open, _)| *open != goal)
    }
}

/// Returns the first violation of one of these invariants.
fn find_among(
    invariants: &mut Invariants,
    model: &AnyModel,
    state: &AnyCluster,
    changed: Parts,
) -> Option<Violation> {
    for (index, dependencies) in invariants {
        let judge = || model.judge_one(*index, state);
        if let Some(violation) = dependencies.evaluate_if_changed(changed, judge).flatten() {
            return Some(violation);
        }
    }
    None
}
