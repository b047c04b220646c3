//! The states of a cluster, for stepping by hand in `tribunal explore`. `ExploredState` documents
//! the methods.
//!
//! The user may take every step that a check or a simulation could take. So these steps come from a
//! model with unlimited bounds, and almost without *reductions*, which skip states. The user may
//! also ask for a path to a goal or to a violation, for which `targets.rs` has other models.
//!
//! A *recovery property* is a liveness property. It demands that the cluster can still reach a good
//! state once faults stop, so judging one state takes a search.

mod targets;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Exploration, ExploredState, ExploredStep, PathSearch, SearchControl, StateView};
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
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::{AnyModel, Settings};

/// The time for judging the recovery properties in one state.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(2);

/// The models that all states of one exploration share.
struct ExploredModels {
    spec: SystemSpec,
    bug: Option<&'static str>,
    /// The model of a check, from which the other models are derived.
    check: AnyModel,
    /// The model that lists the steps for the user.
    by_hand: AnyModel,
    /// True if the user is not offered requests that a node would refuse without any change.
    skips_refusals: bool,
    /// The model that searches for each goal or violation. The memory of a model's cache is never
    /// freed, so a new model for each search would leak.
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
    // A check stores each node and message once, in a cache. Here each state owns its values.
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

    // With a script, real processes can follow the user's steps. This one has only the starts of
    // the nodes, and the explorer appends the steps. The processes are configured from the script's
    // bounds, so those must be the user's and not the unlimited ones.
    let empty_path = StatePath::new(&by_hand);
    let mut script = by_hand.script(&empty_path);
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
    // The system declares that for its correct protocol, so a seeded bug need not honour it.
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

        // Each query searches for a path from this state to a good one.
        let began = Instant::now();
        for recovery in model.recovery_checks() {
            match recovery.query(&state, || began.elapsed() > RECOVERY_TIME_MAX) {
                PathVerdict::Violated => view.broken.push(recovery.violation(&state)),
                PathVerdict::Undecided => view.undecided.push(recovery.property),
                PathVerdict::Holds | PathVerdict::Skipped => {}
            }
        }
        view
    }

    fn search(&self, target: &'static str, budget: &Bounds, control: &SearchControl) -> PathSearch {
        self.search_target(target, budget, control)
    }
}
