//! Models without a cluster: plain states and actions as in TLA+, explored by the same driver.
//!
//! They have no messages, disks or clients, so both granularities are the same. The only valid
//! bounds are the number of nodes and the model's own settings.

use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;

use stateright::Property as Always;
use tribunal_machine::bugs::Bug;

use crate::checking::check::{
    CheckError, CheckOptions, CheckResult, check_nodes, known_property, replay_error,
    unknown_prefix,
};
use crate::checking::check_run::CheckRun;
use crate::checking::search::{OnProgress, SearchModel, StateVerdict, search};
use crate::definition::bounds::{Bounds, Limit, Setting};
use crate::definition::system::{Judgement, Violation, WorkloadOp};
use crate::engine::StateHash;
use crate::explorer::{
    Exploration, ExploredState, ExploredStep, PathSearch, SearchControl, StateView, shortest_path,
};
use crate::registry::{AboutProperty, System, serve_explorer};
use crate::results::coverage::{ActionKind, GOALS_MAX, LocalCounts, SearchStats};
use crate::results::report::{PathStep, PropertyKind, PropertyReport, Report};
use crate::simulate::{self, OnSimProgress, SimulateOptions};
use crate::state::read_tracking::Parts;
use crate::state::shared::content_hash;

/// A model with plain states.
pub trait PlainModel: Clone + Debug + Send + Sync + Sized + 'static {
    /// A state.
    type State: Clone + Eq + Hash + Debug + Send + Sync + 'static;
    /// An action.
    type Action: Clone + Eq + Debug + Send + Sync + 'static;

    /// The name on the command line.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;

    /// The default number of nodes.
    const NODES: u8;

    /// Settings for the user.
    fn settings() -> &'static [Setting] {
        &[]
    }

    /// Seeded bugs.
    fn bugs() -> &'static [Bug];

    /// Creates the model. `bug` is a name from [`PlainModel::bugs`].
    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self;

    /// The first state.
    fn initial(&self) -> Self::State;

    /// Collects the actions that are possible in a state.
    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>);

    /// The successor of a state.
    fn next(&self, state: &Self::State, action: &Self::Action) -> Self::State;

    /// Describes a state, always in the same number of lines. Paths show the lines that change.
    fn describe(&self, state: &Self::State) -> Vec<String>;

    /// The kind under which an action is counted.
    fn kind(action: &Self::Action) -> ActionKind;

    /// The invariants.
    fn properties() -> &'static [PlainProperty<Self>];

    /// States that must be reachable.
    fn goals() -> &'static [PlainGoal<Self>];
}

/// An invariant.
#[derive(Debug)]
pub struct PlainProperty<P: PlainModel> {
    /// The published name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// How to judge it.
    pub check: fn(&P::State) -> Judgement,
}

/// A state that must be reachable.
#[derive(Debug)]
pub struct PlainGoal<P: PlainModel> {
    /// The name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// Whether a state reaches it.
    pub reached: fn(&P::State) -> bool,
}

#[derive(Clone)]
struct PlainSearch<P: PlainModel> {
    model: P,
    only: Option<&'static str>,
    salt: u64,
    stats: Arc<SearchStats>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct SaltedState<T> {
    salt: u64,
    state: T,
}

impl<T: Debug> Debug for SaltedState<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.state.fmt(f)
    }
}

impl<P: PlainModel> PlainSearch<P> {
    fn fresh_copy(&self) -> Self {
        PlainSearch {
            stats: Arc::default(),
            ..self.clone()
        }
    }

    fn judged_properties(&self) -> impl Iterator<Item = &'static PlainProperty<P>> {
        let only = self.only;
        let properties = P::properties().iter();
        properties.filter(move |property| only.is_none_or(|only| only == property.name))
    }

    fn judge(&self, state: &P::State) -> Option<Violation> {
        self.judged_properties().find_map(|property| {
            let why = (property.check)(state).err()?;
            Some(Violation::new(property.name, why))
        })
    }

    fn visit(&self, state: &P::State) -> bool {
        if self.stats.is_stopped() {
            return true;
        }
        let verdict = self.evaluate(state);
        self.stats.count_state(verdict.goals);
        verdict.is_valid
    }

    fn evaluate(&self, state: &P::State) -> StateVerdict {
        let goals = P::goals().iter().enumerate();
        let reached = goals.filter(|(_, goal)| (goal.reached)(state));
        StateVerdict {
            is_valid: self.judge(state).is_none(),
            goals: reached.fold(0, |bits, (index, _)| bits | 1 << index),
            queries: 0,
        }
    }

    fn successor(&self, from: &SaltedState<P::State>, action: &P::Action) -> SaltedState<P::State> {
        let (salt, state) = (from.salt, self.model.next(&from.state, action));
        SaltedState { salt, state }
    }

    fn replay(&self, actions: &[P::Action]) -> Option<(Violation, Vec<PathStep>)> {
        let mut state = self.model.initial();
        let mut path = Vec::with_capacity(actions.len());
        for action in actions {
            if !self.enabled(&state).contains(action) {
                return None;
            }
            let next = self.model.next(&state, action);
            let before = std::mem::replace(&mut state, next);
            path.push(PathStep {
                number: path.len() + 1,
                ..self.path_step(&before, action, &state)
            });
        }
        Some((self.judge(&state)?, path))
    }

    fn path_step(&self, before: &P::State, action: &P::Action, after: &P::State) -> PathStep {
        let lines = self.model.describe(after).into_iter();
        let lines = lines.zip(self.model.describe(before));
        let changed = lines.filter(|(now, before)| now != before);
        PathStep {
            action: format!("{action:?}"),
            changes: changed.map(|(now, _)| now).collect(),
            ..PathStep::default()
        }
    }

    fn enabled(&self, state: &P::State) -> Vec<P::Action> {
        let mut enabled = Vec::new();
        self.model.actions(state, &mut enabled);
        enabled
    }
}

impl<P: PlainModel> ExploredState for (PlainSearch<P>, P::State) {
    fn actions(&self) -> Vec<String> {
        let enabled = self.0.enabled(&self.1).into_iter();
        enabled.map(|action| format!("{action:?}")).collect()
    }

    fn take(&self, index: usize) -> Option<(ExploredStep, Arc<dyn ExploredState>)> {
        let (plain, before) = self;
        let action = plain.enabled(before).into_iter().nth(index)?;
        let after = plain.model.next(before, &action);
        let described = plain.path_step(before, &action, &after);
        let step = ExploredStep {
            action: described.action,
            changes: described.changes,
            broken: Vec::from_iter(plain.judge(&after)),
            ..ExploredStep::default()
        };
        Some((step, Arc::new((plain.clone(), after))))
    }

    fn nodes(&self) -> Vec<String> {
        self.0.model.describe(&self.1)
    }

    fn describe(&self) -> StateView {
        let (plain, state) = self;
        let reached = P::goals().iter().filter(|goal| (goal.reached)(state));
        StateView {
            reached: reached.map(|goal| goal.name).collect(),
            broken: Vec::from_iter(plain.judge(state)),
            ..StateView::default()
        }
    }

    fn search(&self, target: &'static str, _: &Bounds, control: &SearchControl) -> PathSearch {
        let (mut plain, state) = self.clone();
        plain.only = Some(target);
        let is_target = |it: &SaltedState<_>| {
            let is_reached = |goal: &PlainGoal<P>| goal.name == target && (goal.reached)(&it.state);
            plain.judge(&it.state).is_some() || P::goals().iter().any(is_reached)
        };
        let start = SaltedState { salt: 0, state };
        shortest_path(
            &plain,
            &start,
            control,
            is_target,
            |before, action, after| plain.path_step(&before.state, action, &after.state),
        )
    }
}

impl<P: PlainModel> stateright::Model for PlainSearch<P> {
    type State = SaltedState<P::State>;
    type Action = P::Action;

    fn init_states(&self) -> Vec<Self::State> {
        let (salt, state) = (self.salt, self.model.initial());
        vec![SaltedState { salt, state }]
    }

    fn actions(&self, salted: &Self::State, actions: &mut Vec<P::Action>) {
        if !self.stats.is_stopped() {
            self.model.actions(&salted.state, actions);
        }
    }

    fn next_state(&self, salted: &Self::State, action: P::Action) -> Option<Self::State> {
        self.stats.count_action(P::kind(&action));
        Some(self.successor(salted, &action))
    }

    fn properties(&self) -> Vec<Always<Self>> {
        let visit = |plain: &Self, salted: &Self::State| plain.visit(&salted.state);
        vec![Always::always("every property holds", visit)]
    }
}

impl<P: PlainModel> SearchModel for PlainSearch<P> {
    type Step = P::Action;
    /// Plain states are so small that they are simply built.
    type Change = SaltedState<P::State>;
    type Cache = LocalCounts;
    type Facts = ();

    fn stats(&self) -> &Arc<SearchStats> {
        &self.stats
    }

    fn replay_step(_: &Self::State, action: &P::Action) -> P::Action {
        action.clone()
    }

    fn fingerprint(&self, salted: &Self::State) -> StateHash {
        let all = content_hash(salted.salt, &salted.state);
        StateHash { core: all, all }
    }

    fn judge(&self, _: &mut LocalCounts, salted: &Self::State, _: StateHash) -> StateVerdict {
        self.evaluate(&salted.state)
    }

    fn count(&self, counts: &mut LocalCounts, verdict: StateVerdict) {
        counts.count_state(verdict.goals);
    }

    fn changes(
        &self,
        counts: &mut LocalCounts,
        salted: &Self::State,
        _: StateHash,
        actions: &[P::Action],
        mut each: impl FnMut(StateHash, Self::State),
    ) {
        for action in actions {
            counts.actions[P::kind(action) as usize] += 1;
            let next = self.successor(salted, action);
            each(self.fingerprint(&next), next);
        }
    }

    fn build(
        &self,
        _: &mut LocalCounts,
        _: &Self::State,
        _: StateHash,
        _: &P::Action,
        next: Self::State,
    ) -> Self::State {
        next
    }

    fn flush_counts(&self, counts: &mut LocalCounts) {
        self.stats.add(&std::mem::take(counts));
    }

    fn saved_facts(&self) {}

    fn resume(&self, (): ()) {}
}

fn build_model<P: PlainModel>(
    options: &CheckOptions,
) -> CheckResult<(CheckRun<'_>, PlainSearch<P>)> {
    assert!(P::goals().len() <= GOALS_MAX, "few enough goals");
    check_bounds(P::NAME, &options.bounds)?;
    if let Some(name) = &options.from {
        return Err(unknown_prefix(name, P::NAME, &[]));
    }
    let run = CheckRun::begin(options, P::NAME, P::settings(), P::bugs())?;
    let names: Vec<_> = P::properties().iter().map(|it| it.name).collect();
    let plain = PlainSearch {
        only: known_property(options.property.as_deref(), P::NAME, &names)?,
        model: P::new(&options.bounds, run.bug),
        salt: options.salt,
        stats: Arc::default(),
    };
    Ok((run, plain))
}

fn check_bounds(system: &str, bounds: &Bounds) -> CheckResult<()> {
    check_nodes(bounds.nodes)?;
    let limit = Limit::ALL.into_iter().find(|limit| bounds.get(*limit) > 0);
    let Some(lacking) = limit.map(Limit::name).or(bounds.drift.map(|_| "clocks")) else {
        return Ok(());
    };
    let why = format!("{system} has no {lacking}; its only bound is --nodes");
    Err(CheckError::Bounds(why))
}

/// A type-erased plain model.
pub fn erased<P: PlainModel>() -> Box<dyn System> {
    Box::new(PlainSystem::<P>(PhantomData))
}

struct PlainSystem<P>(PhantomData<fn() -> P>);

impl<P: PlainModel> System for PlainSystem<P> {
    fn name(&self) -> &'static str {
        P::NAME
    }

    fn about(&self) -> &'static str {
        P::ABOUT
    }

    fn part_of(&self) -> Option<&'static str> {
        None
    }

    fn default_bounds(&self) -> Bounds {
        Bounds::of(P::NODES)
    }

    fn wide_bounds(&self) -> Bounds {
        self.default_bounds()
    }

    fn settings(&self) -> &'static [Setting] {
        P::settings()
    }

    fn bugs(&self) -> &'static [Bug] {
        P::bugs()
    }

    fn properties(&self) -> Vec<AboutProperty> {
        let properties = P::properties().iter().map(|it| (it.name, it.about));
        AboutProperty::list(properties, P::goals().iter().map(|it| (it.name, it.about)))
    }

    fn prefixes(&self) -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    fn usual_start(&self, _: &Bounds) -> Option<&'static str> {
        None
    }

    fn check(&self, options: &CheckOptions, progress: OnProgress<'_>) -> CheckResult<Report> {
        let (run, plain) = build_model::<P>(options)?;
        let (result, path) = search(
            plain.fresh_copy(),
            run.search_config(Parts::NONE)?,
            progress,
        )?;
        let exhausted = result.stop.is_none() && path.is_none();
        let always = |it: &PlainProperty<P>| PropertyReport::always(it.name, it.about, exhausted);
        let mut properties: Vec<_> = plain.judged_properties().map(always).collect();
        if let Some(path) = path {
            let (_, nearest) = run.search_shortest(plain.fresh_copy(), path.len(), progress)?;
            let walk = plain.replay(nearest.as_ref().unwrap_or(&path));
            let (broken, steps) = walk.ok_or_else(replay_error)?;
            let reports = properties.iter_mut();
            for report in reports.filter(|it| it.name == broken.property) {
                report.set_violation(broken.why.clone(), steps.clone(), nearest.is_some());
            }
        }
        for (goal, count) in P::goals().iter().zip(&result.coverage.goals) {
            let report = PropertyReport::goal(goal.name, goal.about, *count, exhausted);
            properties.push(report);
        }
        Ok(run.report(&result, properties))
    }

    fn simulates(&self) -> bool {
        false
    }

    fn simulate(&self, _: &SimulateOptions, _: OnSimProgress<'_>) -> CheckResult<simulate::Report> {
        Err(CheckError::NotSimulated { system: P::NAME })
    }

    fn exploration(
        &self,
        options: &CheckOptions,
        _: Option<&[WorkloadOp]>,
    ) -> CheckResult<Exploration> {
        let (_, plain) = build_model::<P>(options)?;
        let mut properties = self.properties();
        properties.retain(|it| {
            it.kind == PropertyKind::Sometimes || plain.only.is_none_or(|only| only == it.name)
        });
        Ok(Exploration {
            start: Arc::new((plain.clone(), plain.model.initial())),
            prefix: Vec::new(),
            properties,
            script: None,
        })
    }

    fn explore(
        &self,
        options: &CheckOptions,
        address: &str,
        announce: &mut dyn FnMut(SocketAddr),
    ) -> CheckResult<()> {
        let (_, plain) = build_model::<P>(options)?;
        serve_explorer(plain, options, address, announce)
    }
}
