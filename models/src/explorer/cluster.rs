//! The states of a cluster, for stepping by hand in `tribunal explore`. A *model* here is the state
//! space of the cluster under some bounds and reductions.
//!
//! A user may take every step that a check or a simulation could take, so the steps come from a
//! model without budgets and almost without reductions.
//!
//! A user may also ask for a path to a *target*: a goal, or a violation of a property. That search
//! uses the model of a check. A check restarts if one of its shortcuts turns out to be unsound, but
//! this search cannot. So it takes shortcuts only if the system has promised that they are sound
//! (`VOUCHES_FOR_REDUCTIONS`).

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{
    Exploration, ExploredState, ExploredStep, PathSearch, SearchControl, StateView, shortest_path,
};
use crate::checking::check::{CheckOptions, CheckResult, ClusterCheck};
use crate::checking::judge::{ABOUT_DEAD_MESSAGES, BUILT_IN, NO_PANIC, NO_STUCK_STATE};
use crate::checking::recovery::PathVerdict;
use crate::definition::bounds::{Bounds, Limit, Reductions};
use crate::definition::card::NodeCard;
use crate::definition::prefix::unlimited;
use crate::definition::system::WorkloadOp;
use crate::erased::dyn_system::SystemSpec;
use crate::registry::AboutProperty;
use crate::results::coverage::ActionKind;
use crate::results::path::StatePath;
use crate::results::script::Transition;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::read_tracking::Parts;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::{AnyModel, Settings};

/// The time for judging the properties about paths in one state.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(2);

/// The models that all states of one exploration share.
struct ExploredModels {
    spec: SystemSpec,
    bug: Option<&'static str>,
    /// The model of a check, from which searches for a target are derived.
    check: AnyModel,
    /// The model that lists the steps for the user.
    by_hand: AnyModel,
    /// True if a request that is refused at once is left out.
    skips_refusals: bool,
    /// The model for each target. Its cache is never freed, so later searches reuse it.
    searches: Mutex<BTreeMap<&'static str, AnyModel>>,
}

/// A state of a cluster, with its actions once they have been listed.
struct ClusterState {
    models: Arc<ExploredModels>,
    state: AnyCluster,
    actions: OnceLock<Vec<Action>>,
}

/// Builds the models for exploring a cluster, and returns its first state.
pub(crate) fn explore_cluster(
    spec: &SystemSpec,
    options: &CheckOptions,
    operations: Option<&[WorkloadOp]>,
) -> CheckResult<Exploration> {
    // Keep plain states without a cache. The search for a target interns its own copy.
    let options = CheckOptions {
        interned: false,
        ..options.clone()
    };
    let check = ClusterCheck::new(spec, &options, operations)?;
    let (prefix, bug, check) = (check.prefix_steps(), check.run.bug, check.model);
    // Allow any number of every event, except the faults that the system does not have.
    let mut bounds = unlimited(options.bounds);
    for limit in [Limit::Crashes, Limit::Halts, Limit::Damages] {
        if spec.lacks(limit).is_some() {
            bounds = bounds.with(limit, 0);
        }
    }
    let settings = Settings {
        bounds,
        // With `at_once`, a harmless persist completes without a step of its own. Keep the check's
        // setting, so that the paths of searches can be followed by hand.
        reductions: Reductions {
            at_once: check.settings.reductions.at_once,
            ..Reductions::NONE
        },
        ..check.settings
    };
    // The 0 is the salt for fingerprints.
    let by_hand = AnyModel::new(Arc::clone(&check.system), spec, settings, 0);
    let mut by_hand = by_hand.judging_only(check.only);
    // Report a *dead* message, which the system declares harmless, if it has an effect after all.
    // That declaration only holds without a seeded bug.
    by_hand.judges_dead = bug.is_none();
    // Share the checks of the properties about paths, which ask whether the cluster can still
    // recover.
    by_hand.recoveries = check.recoveries.clone();
    let own = check.properties.iter().map(|it| (it.name, it.about));
    let judged = own.chain(BUILT_IN).chain([ABOUT_DEAD_MESSAGES]);
    let judged = judged.filter(|(name, _)| check.may_break(name));
    let goals = check.goals.iter().map(|it| (it.name, it.about));
    let properties = AboutProperty::list(judged, goals);
    let mut script = by_hand.script(&StatePath::new(&by_hand));
    // Real processes are configured from the script's bounds, so those must be the user's and not
    // the unlimited ones.
    script.bounds = options.bounds;
    let state = by_hand.start.clone();
    let models = Arc::new(ExploredModels {
        spec: *spec,
        bug,
        skips_refusals: check.is_vouched_for && options.reductions.no_ops,
        check,
        by_hand,
        searches: Mutex::default(),
    });
    Ok(Exploration {
        start: ClusterState::shared(models, state),
        prefix,
        properties,
        script: Some(script),
    })
}

impl ClusterState {
    fn shared(models: Arc<ExploredModels>, mut state: AnyCluster) -> Arc<dyn ExploredState> {
        // Refill the budgets after each step, so that they never run out.
        state.reset_budget(&models.by_hand.settings.bounds);
        let actions = OnceLock::new();
        Arc::new(ClusterState {
            models,
            state,
            actions,
        })
    }

    fn enabled(&self) -> &[Action] {
        self.actions.get_or_init(|| {
            let (model, state) = (&self.models.by_hand, &self.state);
            let mut actions = Vec::new();
            let broken = state.broken().map(|broken| broken.property);
            if matches!(broken, Some(NO_PANIC | NO_STUCK_STATE)) {
                return actions;
            }
            model.list_enabled(state, &mut actions);
            // Add the new attempts after a definite refusal (*renewals*), which otherwise only
            // simulations make. No request is possible while a node waits for a free choice.
            let may_renew = |index: &usize| {
                model.undecided_node(state).is_none() && model.may_renew(state, *index)
            };
            for index in (0..model.plan.len()).filter(may_renew) {
                // With `false`, this is a new attempt and not a retry.
                let ask = |node| model.action(state, ModelStep::request(index, node, false));
                actions.extend(state.running().map(ask));
            }

            // Steps that only spend a budget would crowd out the others.
            actions.retain(|action| match action.step {
                ModelStep::Deliver { copy: true, .. } => !action.is_no_op(),
                _ => !(self.models.skips_refusals && action.is_futile_request(state)),
            });
            // List last the pseudo-step that declares the cluster stuck.
            actions.sort_by_key(|action| action.step == ModelStep::Stuck);
            actions
        })
    }

    /// Returns the state without the violation of the last step, which would hide later violations.
    fn unbroken(&self) -> AnyCluster {
        let mut state = self.state.clone();
        state.broken = None;
        state
    }
}

impl ExploredState for ClusterState {
    fn actions(&self) -> Vec<String> {
        let describe = |action| self.models.by_hand.describe_action(&self.state, action);
        self.enabled().iter().map(describe).collect()
    }

    fn take(&self, index: usize) -> Option<(ExploredStep, Arc<dyn ExploredState>)> {
        let (model, action) = (&self.models.by_hand, self.enabled().get(index)?);
        let before = self.unbroken();
        let after = model.successor(&before, action);
        let (node, slot) = match action.step {
            ModelStep::Deliver { slot, .. } | ModelStep::Lose { slot } => (None, Some(slot)),
            ModelStep::Break { a, .. } => (Some(a), None),
            step => (step.node(), None),
        };
        let position = |slot| {
            let mut all = before.network.handles();
            all.position(|it| it == before.network.at(slot))
        };
        let step = ExploredStep {
            action: model.describe_action(&before, action),
            changes: model.describe_changes(&before, action, &after),
            broken: model.violations(&after),
            node: node.map(|node| usize::from(node.0) - 1),
            message: slot.and_then(position),
            is_ignored: action.is_no_op()
                && matches!(action.kind(), ActionKind::Deliver | ActionKind::Expire),
            in_flight: after.network.len().try_into().unwrap_or(u8::MAX),
            spends: action.step.spent_limit(),
            loses_answer: action.answer_lost,
        };
        Some((step, Self::shared(Arc::clone(&self.models), after)))
    }

    fn transition(&self, index: usize) -> Option<Transition> {
        let action = self.enabled().get(index)?;
        self.models.by_hand.transition(&self.state, action)
    }

    fn nodes(&self) -> Vec<String> {
        let (model, state) = (&self.models.by_hand, &self.state);
        let node = |id| match state.is_halted(id) {
            true => format!("{id}: stopped for good"),
            false => format!("{id}: {}", model.describe_node(state, id)),
        };
        state.nodes().map(node).collect()
    }

    fn cards(&self) -> Vec<NodeCard> {
        let (model, state) = (&self.models.by_hand, &self.state);
        let mut cards = Vec::new();
        for id in state.nodes() {
            let node = state.node(id);
            let mut card = model.system.card(id, node);
            card.pending_persists = node.outstanding.into();
            card.is_halted = state.is_halted(id);
            card.is_leader &= !card.is_halted;
            cards.push(card);
        }
        cards
    }

    fn describe(&self) -> StateView {
        let (model, mut state) = (&self.models.by_hand, self.state.clone());
        // Check all nodes, and not only those that the last action changed.
        state.touched = ALL_TOUCHED;
        let messages = state.network.messages();
        let goals = model.goals.iter().enumerate();
        let reached = goals.filter(|(index, _)| model.system.is_reached(*index, &state));
        let mut view = StateView {
            messages: messages.map(|it| model.describe_envelope(it)).collect(),
            reached: reached.map(|(_, goal)| goal.name).collect(),
            broken: model.violations(&state),
            undecided: Vec::new(),
        };
        let began = Instant::now();
        for recovery in model.recoveries.iter().flatten() {
            match recovery.query(&state, || began.elapsed() > RECOVERY_TIME_MAX) {
                PathVerdict::Violated => view.broken.push(recovery.violation(&state)),
                PathVerdict::Open => view.undecided.push(recovery.property),
                PathVerdict::Holds | PathVerdict::Skipped => {}
            }
        }
        view
    }

    fn search(&self, target: &'static str, budget: &Bounds, control: &SearchControl) -> PathSearch {
        let models = &self.models;
        let build = || {
            let mut model = models.check.uncached().judging_only(Some(target));
            // Assume that the properties read everything, which turns off the shortcuts.
            model.read = Parts::ALL.only_if(!model.is_vouched_for);
            model.settings.reductions = Reductions {
                at_once: model.settings.reductions.at_once,
                dead: model.is_vouched_for
                    && models.bug.is_none()
                    && target != ABOUT_DEAD_MESSAGES.0,
                ..Reductions::ALL
            };
            // Cache states for one thread.
            model.interning(1).with_recoveries(&models.spec, models.bug)
        };
        let mut searches = models.searches.lock();
        let mut model = searches.entry(target).or_insert_with(build).fresh_copy();
        drop(searches);
        model.start = model.intern_state(&self.unbroken());
        model.start.reset_budget(budget);
        model.start.touched = ALL_TOUCHED;
        let goal = model.goals.iter().position(|goal| goal.name == target);
        let is_target = |state: &AnyCluster| match goal {
            Some(goal) => model.system.is_reached(goal, state),
            None => {
                let is_stopped = || control.is_stopped.load(Relaxed);
                let mut recoveries = model.recoveries.iter().flatten();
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
