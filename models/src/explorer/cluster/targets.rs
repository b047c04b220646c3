//! Searches for a path from an explored state to a *target*: a goal, or a violation of a property.
//!
//! To be fast, this search needs what a check has. It *interns* nodes and messages, which stores
//! each only once and caches their steps. And it uses *reductions*, which skip states. But a check
//! restarts if a reduction turns out to be unsound, and this search cannot. So it uses most
//! reductions only if the system *vouches* that they are sound.

use std::sync::atomic::Ordering::Relaxed;

use super::{ClusterState, ExploredModels};
use crate::checking::judge::DEAD_MESSAGES;
use crate::definition::bounds::{Bounds, Reductions};
use crate::explorer::{PathSearch, SearchControl, shortest_path};
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::read_tracking::Parts;
use crate::steps::model::AnyModel;

impl ExploredModels {
    /// Returns a model for one search. All searches for a target share its cache.
    fn search_model(&self, target: &'static str) -> AnyModel {
        let mut searches = self.searches.lock();
        let model = searches
            .entry(target)
            .or_insert_with(|| self.build_search_model(target));
        model.fresh_copy()
    }

    fn build_search_model(&self, target: &'static str) -> AnyModel {
        // `uncached` makes a copy that shares no cache with the check's model. The copy gets a
        // cache of its own once its settings are final.
        let mut model = self.check.uncached().judging_only(Some(target));
        self.keep_trusted_reductions(&mut model, target);
        let threads = 1;
        model
            .interning(threads)
            .with_recoveries(&self.spec, self.bug)
    }

    /// Turns on the reductions that need no verification.
    fn keep_trusted_reductions(&self, model: &mut AnyModel, target: &str) {
        // `dead` drops the messages that the system declares harmless. They must stay if that
        // declaration may be wrong, or if the target is to show that it is.
        let drops_dead = model.is_vouched_for && self.bug.is_none() && target != DEAD_MESSAGES;
        model.settings.reductions = Reductions {
            at_once: model.settings.reductions.at_once,
            dead: drops_dead,
            ..Reductions::ALL
        };

        // A model suspends each of the other reductions if a property reads a part of the state
        // that the reduction affects. Without the system's promise, assume that every part is read.
        model.read = match model.is_vouched_for {
            true => Parts::NONE,
            false => Parts::ALL,
        };
    }
}

impl ClusterState {
    /// Searches for a shortest path to the target, with as many further events as `budget` allows.
    pub(super) fn search_target(
        &self,
        target: &'static str,
        budget: &Bounds,
        control: &SearchControl,
    ) -> PathSearch {
        let mut model = self.models.search_model(target);
        model.start = model.intern_state(&self.without_violation());
        model.start.reset_budget(budget);
        // Check all nodes of the start, and not only those that the last action changed.
        model.start.touched = ALL_TOUCHED;

        let goal = model.goals.iter().position(|goal| goal.name == target);
        let is_target = |state: &AnyCluster| match goal {
            Some(goal) => model.system.is_reached(goal, state),
            None => {
                let is_stopped = || control.is_stopped.load(Relaxed);
                let mut recoveries = model.recovery_checks();
                // `judge` returns the violation of a liveness property, if there is one.
                model.judge_invariants(state).is_some()
                    || recoveries.any(|it| it.judge(state, is_stopped).is_some())
            }
        };

        let needs = goal.map_or(&[][..], |goal| model.goals[goal].needs);
        // Do not search for a goal that needs higher bounds, unless it is reached already.
        if !model.settings.bounds.allows(needs) && !is_target(&model.start) {
            return PathSearch::OutOfBounds(needs);
        }
        let describe = |before: &_, action: &_, after: &_| model.path_step(before, action, after);
        shortest_path(&model, &model.start, control, is_target, describe)
    }
}
