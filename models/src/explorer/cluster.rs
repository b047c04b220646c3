//! The states of a cluster, for stepping by hand in `tribunal explore`. `ExploredState` documents
//! the methods.
//!
//! The explorer uses two kinds of model:
//!
//! - The user may take every step that a check or a simulation could take. So these steps come from
//!   a model with unlimited bounds, and almost without *reductions*, which skip states.
//! - The user may also ask for a path to a *target*: a goal, or a violation of a property. That
//!   search needs the reductions of a check to be fast. But a check restarts if a reduction turns
//!   out to be unsound, and this search cannot. So it uses most of them only if the system
//!   *vouches* that they are sound.
//!
//! A *recovery property* is a liveness property. It demands that the cluster can still reach a good
//! state once faults stop, so judging one state takes a search.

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

/// The time for judging the recovery properties in one state.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(2);

/// The models that all states of one exploration share.
struct ExploredModels {
    spec: SystemSpec,
    bug: Option<&'static str>,
    /// The model of a check, from which searches for a target are derived.
    check: AnyModel,
    /// The model that lists the steps for the user.
    by_hand: AnyModel,
    /// True if the user is not offered requests that a node would refuse without any change.
    skips_refusals: bool,
    /// The model for each target. The memory of a model's cache is never freed, so a new model for
    /// each search would leak. Later searches for the same target reuse this one.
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
    // The states of this model own their nodes and messages, and share no cache.
    let options = CheckOptions {
        interned: false,
        ..options.clone()
    };
    let built = ClusterCheck::new(spec, &options, operations)?;
    let (prefix, bug, check) = (built.prefix_steps(), built.run.bug, built.model);
    let by_hand = by_hand_model(spec, &check, options.bounds, bug);

    let own = check.properties.iter().map(|it| (it.name, it.about));
    let judged = own.chain(BUILT_IN).chain([ABOUT_DEAD_MESSAGES]);
    let judged = judged.filter(|(name, _)| check.checks_property(name));
    let goals = check.goals.iter().map(|it| (it.name, it.about));
    let properties = AboutProperty::list(judged, goals);

    // With a script, real processes can follow the user's steps. They are configured from its
    // bounds, so those must be the user's and not the unlimited ones.
    let mut script = by_hand.script(&StatePath::new(&by_hand));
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

/// Builds the model that lists the steps for the user, from the model of a check.
fn by_hand_model(
    spec: &SystemSpec,
    check: &AnyModel,
    user_bounds: Bounds,
    bug: Option<&'static str>,
) -> AnyModel {
    // Allow any number of every event, except the faults that the system does not have.
    let mut bounds = unlimited(user_bounds);
    for limit in [Limit::Crashes, Limit::Halts, Limit::Damages] {
        if spec.lacks(limit).is_some() {
            bounds = bounds.with(limit, 0);
        }
    }
    let settings = Settings {
        bounds,
        // With `at_once`, some disk writes complete without a step of their own. Keep the check's
        // choice, so that the paths of searches can be followed by hand.
        reductions: Reductions {
            at_once: check.settings.reductions.at_once,
            ..Reductions::NONE
        },
        ..check.settings
    };

    let salt = 0;
    let model = AnyModel::new(Arc::clone(&check.system), spec, settings, salt);
    let mut model = model.judging_only(check.only);
    // Report a *dead* message, which the system declares harmless, if it has an effect after all.
    // That declaration only holds without a seeded bug.
    model.checks_dead_messages = bug.is_none();
    model.recoveries = check.recoveries.clone();
    model
}

impl ClusterState {
    /// Wraps a state for the explorer.
    fn shared(models: Arc<ExploredModels>, mut state: AnyCluster) -> Arc<dyn ExploredState> {
        // A state counts down the events that the bounds allow. Refill these budgets after each
        // step, so that they never run out.
        state.reset_budget(&models.by_hand.settings.bounds);
        let actions = OnceLock::new();
        Arc::new(ClusterState {
            models,
            state,
            actions,
        })
    }

    /// The steps that the user may take. There are none after a panic, or in a stuck cluster.
    fn enabled(&self) -> &[Action] {
        self.actions.get_or_init(|| {
            let (model, state) = (&self.models.by_hand, &self.state);
            let mut actions = Vec::new();
            let broken = state.broken().map(|broken| broken.property);
            if matches!(broken, Some(NO_PANIC | NO_STUCK_STATE)) {
                return actions;
            }
            model.list_enabled(state, &mut actions);
            add_renewals(model, state, &mut actions);

            // Duplicates and requests that change nothing would crowd out the other steps.
            actions.retain(|action| match action.step {
                ModelStep::Deliver { copy: true, .. } => !action.is_no_op(),
                _ => !(self.models.skips_refusals && action.is_futile_request(state)),
            });
            // `Stuck` is no real event. It is offered if the cluster can make no more progress, and
            // taking it shows the violation of No Stuck State. List it last.
            actions.sort_by_key(|action| action.step == ModelStep::Stuck);
            actions
        })
    }

    /// Returns the state without the violation of the last step, which would hide later violations.
    fn without_violation(&self) -> AnyCluster {
        let mut state = self.state.clone();
        state.broken = None;
        state
    }
}

/// Adds the *renewals*: a client sends an operation again after a node has definitely refused it.
/// Searches lack these steps, but a path from a simulation may have them.
fn add_renewals(model: &AnyModel, state: &AnyCluster, actions: &mut Vec<Action>) {
    // Nothing else can happen while a handler waits for a nondeterministic choice.
    let may_renew =
        |index: &usize| model.undecided_node(state).is_none() && model.may_renew(state, *index);
    // `plan` lists the clients' operations.
    for index in (0..model.plan.len()).filter(may_renew) {
        // Unlike a retry, a renewal cannot overlap an earlier request.
        let is_retry = false;
        let ask = |node| model.action(state, ModelStep::request(index, node, is_retry));
        actions.extend(state.running().map(ask));
    }
}

impl ExploredState for ClusterState {
    fn actions(&self) -> Vec<String> {
        let describe = |action| self.models.by_hand.describe_action(&self.state, action);
        self.enabled().iter().map(describe).collect()
    }

    fn take(&self, index: usize) -> Option<(ExploredStep, Arc<dyn ExploredState>)> {
        let (model, action) = (&self.models.by_hand, self.enabled().get(index)?);
        let before = self.without_violation();
        let after = model.successor(&before, action);

        // The browser shows a step at its node or at its message. A slot is a message's place in
        // the network. A broken connection is shown at the first of its two nodes.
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
                PathVerdict::Undecided => view.undecided.push(recovery.property),
                PathVerdict::Holds | PathVerdict::Skipped => {}
            }
        }
        view
    }

    fn search(&self, target: &'static str, budget: &Bounds, control: &SearchControl) -> PathSearch {
        let models = &self.models;
        let build = || {
            let mut model = models.check.uncached().judging_only(Some(target));
            // Most reductions need two things: `reductions` below must enable them, and `read` must
            // show that no property reads a part of the state that they affect. Unless the system
            // vouches for them, turn them off by pretending that everything is read.
            model.read = match model.is_vouched_for {
                true => Parts::NONE,
                false => Parts::ALL,
            };
            model.settings.reductions = Reductions {
                at_once: model.settings.reductions.at_once,
                // `dead` drops the messages that the system declares harmless. They must stay if
                // that declaration may be wrong, or if the target is to show that it is.
                dead: model.is_vouched_for
                    && models.bug.is_none()
                    && target != ABOUT_DEAD_MESSAGES.0,
                ..Reductions::ALL
            };
            let threads = 1;
            model
                .interning(threads)
                .with_recoveries(&models.spec, models.bug)
        };
        let mut searches = models.searches.lock();
        let mut model = searches.entry(target).or_insert_with(build).fresh_copy();
        drop(searches);

        // Start from this state, with as many further events as `budget` allows. Check all of its
        // nodes, and not only those that the last action changed.
        model.start = model.intern_state(&self.without_violation());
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
