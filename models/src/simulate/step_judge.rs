//! Checks the invariants and goals of a simulated cluster after each step.
//!
//! A property is a pure function of the parts of the state that it reads, such as the disks or the
//! messages. So it is evaluated again only after a step that has changed one of these parts.

use crate::definition::system::Violation;
use crate::erased::dyn_system::CheckKind;
use crate::state::cluster::AnyCluster;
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

/// The properties and goals of one simulation, with the parts of the state that each depends on.
#[derive(Clone)]
pub(super) struct StepJudge {
    /// The properties of single states, each with its index in `model.properties`.
    invariants: Vec<(usize, Dependencies)>,
    /// The goals that were not reached yet, each with its index in `model.goals`.
    open_goals: Vec<(usize, Dependencies)>,
}

impl StepJudge {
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
            invariants: invariants.map(never_evaluated).collect(),
            open_goals: (0..model.goals.len()).map(never_evaluated).collect(),
        }
    }

    /// Checks the state after a step, which has `changed` these parts.
    pub(super) fn find_violation(
        &mut self,
        model: &AnyModel,
        state: &AnyCluster,
        changed: Parts,
    ) -> Option<Violation> {
        self.invariants
            .iter_mut()
            .find_map(|(index, dependencies)| {
                let judge = || model.judge_one(*index, state);
                dependencies.evaluate_if_changed(changed, judge).flatten()
            })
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
