//! Checks a simulated cluster after each step. Only the properties that read a changed part of the
//! state are evaluated.
//!
//! A simulation is normally *light*: it defers the properties whose violations last, and checks
//! them once for several steps. A simulation that has failed is repeated without deferring, to find
//! the step.
//!
//! A *long* seed, which has hundreds of operations, defers all properties of states. Its history is
//! checked as a whole, each time that the faults have been healed and the cluster has recovered.

use crate::definition::system::Violation;
use crate::erased::dyn_system::CheckKind;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::model::AnyModel;

/// All parts of the state that a judgement has ever read. It may read different parts each time,
/// and for each node.
#[derive(Clone, Copy, Default)]
pub(super) struct Dependencies(Option<Parts>);

impl Dependencies {
    /// Runs `judge`, unless its result cannot have changed since the last time.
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

/// The number of steps after which a light run checks the deferred properties. With this many, they
/// take about a twentieth of the time of a run, so a larger number would gain little.
const PUT_OFF_STEPS: u32 = 24;

/// The properties of states, by their indices in the model.
type Invariants = Vec<(usize, Dependencies)>;

/// The properties and goals of one run, with the parts of the state that each depends on.
#[derive(Clone)]
pub(super) struct StepJudge {
    each_step: Invariants,
    put_off: Invariants,
    /// The number of steps since the deferred properties were checked.
    unjudged_steps: u32,
    /// The goals that were not reached yet.
    open_goals: Vec<(usize, Dependencies)>,
}

impl StepJudge {
    pub(super) fn new(model: &AnyModel) -> Self {
        let is_of_states = |place: &usize| {
            let check = model.properties[*place].check;
            matches!(
                check,
                CheckKind::Cluster | CheckKind::Node | CheckKind::Pair
            )
        };
        let invariants = (0..model.properties.len()).filter(is_of_states);
        let unread = |place| (place, Dependencies::default());
        StepJudge {
            each_step: invariants.map(unread).collect(),
            put_off: Vec::new(),
            unjudged_steps: 0,
            open_goals: (0..model.goals.len()).map(unread).collect(),
        }
    }

    /// Makes the run light. A long run defers all properties of states: it tests what builds up
    /// over time, and its logs make each check slow.
    pub(super) fn lighten(&mut self, model: &AnyModel, is_long: bool) {
        let can_wait = |(place, _): &mut (usize, _)| is_long || model.properties[*place].is_lasting;
        self.put_off.extend(self.each_step.extract_if(.., can_wait));
    }

    pub(super) fn find_violation(
        &mut self,
        model: &AnyModel,
        state: &mut AnyCluster,
        changed: Parts,
    ) -> Option<Violation> {
        if let Some(violation) = find_among(&mut self.each_step, model, state, changed) {
            return Some(violation);
        }
        self.unjudged_steps += 1;
        match self.unjudged_steps >= PUT_OFF_STEPS {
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
        self.unjudged_steps = 0;
        // Any node may have changed since the last time.
        state.touched = ALL_TOUCHED;
        find_among(&mut self.put_off, model, state, Parts::ALL)
    }

    pub(super) fn note_goals(&mut self, model: &AnyModel, state: &AnyCluster, changed: Parts) {
        self.open_goals.retain_mut(|(place, dependencies)| {
            let is_reached = || model.system.is_reached(*place, state);
            dependencies.evaluate_if_changed(changed, is_reached) != Some(true)
        });
    }

    pub(super) fn has_reached(&self, goal: usize) -> bool {
        self.open_goals.iter().all(|(open, _)| *open != goal)
    }
}

fn find_among(
    invariants: &mut Invariants,
    model: &AnyModel,
    state: &AnyCluster,
    changed: Parts,
) -> Option<Violation> {
    for (place, dependencies) in invariants {
        let judge = || model.judge_one(*place, state);
        if let Some(Some(violation)) = dependencies.evaluate_if_changed(changed, judge) {
            return Some(violation);
        }
    }
    None
}
