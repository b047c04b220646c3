//! The bounded cluster of any system as a `stateright::Model`.
//!
//! [`AnyModel`] is compiled once and calls the system through [`Subject`]. [`Model`] is a typed
//! wrapper.
//!
//! | file | content |
//! |---|---|
//! | `subject.rs`, `typed.rs` | the system behind traits, and their implementation |
//! | `boot.rs` | the first state |
//! | `enabled.rs` | the actions that a state enables |
//! | `react.rs` | the reactions of nodes |
//! | `perform.rs`, `change.rs` | the successor state |
//! | `note.rs` | updates of the ghost and of the clients' history |
//! | `judge.rs` | the judgement of a state |
//! | `recovery.rs` | the search for a recovery path |
//! | `memo.rs` | the cache |
//!
//! stateright sees a single property. With several, it would replace the path to one violation by a
//! longer path to another. The last state of the path shows which property is broken.
//!
//! A new model is plain: every state owns its components, and nothing is remembered.
//! [`Model::interning`] makes it fast without changing its states.

use std::cell::{RefCell, RefMut};
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;

use stateright::Property as Always;
use thread_local::ThreadLocal;
use tribunal_machine::machine::ClockUse;

use crate::action::Action;
use crate::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::cluster::{AnyCluster, Cluster};
use crate::engine::{Print, Recall};
use crate::labels::AnyEnvelope;
use crate::memo::Memory;
use crate::recovery::Ways;
use crate::shared::Shared;
use crate::store::Table;
use crate::subject::{AnyGoal, AnyPlanned, AnyProperty, Duty, Only, Outline, Subject};
use crate::system::{ModelSystem, Synchrony};
use crate::tally::{GOALS_MAX, Tally};
use crate::typed::Typed;

/// Settings of a model.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The bounds.
    pub bounds: Bounds,
    /// When persists complete.
    pub granularity: Granularity,
    /// The reductions.
    pub reductions: Reductions,
}

#[derive(Clone)]
pub(crate) struct AnyModel {
    pub(crate) subject: Arc<dyn Subject>,
    pub(crate) settings: Settings,
    pub(crate) clock: ClockUse,
    pub(crate) plan: Arc<[AnyPlanned]>,
    pub(crate) administration: Arc<[Duty]>,
    pub(crate) synchrony: Option<Synchrony>,
    pub(crate) properties: Vec<AnyProperty>,
    pub(crate) goals: Vec<AnyGoal>,
    pub(crate) start: AnyCluster,
    pub(crate) only: Only,
    /// Whether actions carry a description, for the explorer.
    pub(crate) labels: bool,
    pub(crate) tally: Arc<Tally>,
    /// `None` if every state owns its components.
    pub(crate) memory: Option<Arc<Memory>>,
    /// What each thread of a search remembers, if its loop is not ours.
    recalls: Arc<ThreadLocal<RefCell<Recall>>>,
    /// The recovery search of each property that needs one. Empty if none is to be judged.
    pub(crate) ways: Vec<Option<Arc<Ways>>>,
}

impl AnyModel {
    pub(crate) fn new(
        subject: Arc<dyn Subject>,
        outline: &Outline,
        settings: Settings,
        salt: u64,
    ) -> Self {
        let goals = subject.goals();
        assert!(
            goals.len() <= GOALS_MAX,
            "a system has at most {GOALS_MAX} goals"
        );
        let start = AnyCluster::boot(&*subject, &settings, outline.channel, salt);
        AnyModel {
            clock: outline.clock,
            plan: subject.plan().into(),
            administration: subject.administration().into(),
            synchrony: subject.synchrony(),
            properties: judged(&*subject, None),
            goals,
            start,
            subject,
            settings,
            only: None,
            labels: false,
            tally: Arc::default(),
            memory: None,
            recalls: Arc::default(),
            ways: Vec::new(),
        }
    }

    /// Caches states and steps for a search with `threads` threads, until the process ends.
    pub(crate) fn interning(mut self, threads: usize) -> Self {
        let memory = Memory::new(self.start.salt, threads);
        self.memory = Some(Arc::new(memory));
        self.start = self.held(&self.start);
        self
    }

    /// The same model with its own counters and without a cache.
    pub(crate) fn replaying(&self) -> Self {
        let replaying = |ways: &Option<Arc<Ways>>| Some(Arc::new(ways.as_ref()?.replaying()));
        let mut model = AnyModel {
            memory: None,
            ways: self.ways.iter().map(replaying).collect(),
            ..self.afresh()
        };
        model.start = model.held(&model.start);
        model
    }

    /// The same cluster within other bounds, which must not change the configuration of a node.
    pub(crate) fn within(&self, bounds: Bounds, subject: Arc<dyn Subject>) -> Self {
        assert_eq!(
            subject.configs(),
            self.subject.configs(),
            "other bounds may not change what nodes are told"
        );
        AnyModel {
            settings: Settings {
                bounds,
                ..self.settings
            },
            subject,
            ways: Vec::new(),
            ..self.afresh()
        }
    }

    /// Judges only this property, even if it is known not to hold.
    pub(crate) fn judging_only(mut self, property: Only) -> Self {
        self.only = property;
        self.properties = judged(&*self.subject, property);
        self
    }

    pub(crate) fn afresh(&self) -> Self {
        AnyModel {
            labels: false,
            tally: Arc::default(),
            recalls: Arc::default(),
            ..self.clone()
        }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.tally.is_stopped()
    }

    pub(crate) fn goes_on(&self, state: &AnyCluster) -> bool {
        if self.is_stopped() || state.broken.is_some() {
            return false;
        }
        let is_beyond = self.subject.is_beyond(&self.start, state);
        if is_beyond {
            self.tally.hit(Limit::Elections);
        }
        !is_beyond
    }

    /// A handle to a value, interned in one of the tables if there is a cache.
    pub(crate) fn hold<T: Hash + Eq + Clone>(
        &self,
        table: fn(&Memory) -> &Table<T>,
        value: T,
    ) -> Shared<T> {
        match &self.memory {
            Some(memory) => table(memory).put(value),
            None => value.into(),
        }
    }

    pub(crate) fn recall(&self) -> Option<RefMut<'_, Recall>> {
        self.memory.as_ref()?;
        Some(self.recalls.get_or_default().borrow_mut())
    }

    pub(crate) fn count(&self, action: &Action) {
        self.tally.action(action.kind());
        if let Some(limit) = action.step.spends() {
            self.tally.spent(limit);
        }
    }

    /// Converts a state's components to this model's kind of handles.
    pub(crate) fn held(&self, state: &AnyCluster) -> AnyCluster {
        let mut held = state.clone();
        for node in &mut held.nodes {
            *node = self.hold(|it| &it.nodes, (**node).clone());
        }
        let hold = |envelope: &AnyEnvelope| self.hold(|it| &it.envelopes, envelope.clone());
        held.network = state.network.holding(hold);
        held.history = self.hold(|it| &it.histories, (*state.history).clone());
        held.ghost = self.hold(|it| &it.ghosts, (*state.ghost).clone());
        held
    }
}

fn judged(subject: &dyn Subject, only: Only) -> Vec<AnyProperty> {
    let mut properties = subject.properties();
    properties.retain(|property| !property.is_weakness || only == Some(property.name));
    properties
}

impl stateright::Model for AnyModel {
    type State = AnyCluster;
    type Action = Action;

    fn init_states(&self) -> Vec<AnyCluster> {
        vec![self.start.clone()]
    }

    fn actions(&self, state: &AnyCluster, actions: &mut Vec<Action>) {
        if !self.goes_on(state) {
            return;
        }
        match self.recall() {
            Some(mut recall) => {
                let core = Print::core(state);
                self.offered(&mut recall, state, core, actions);
                self.expect(&recall, core, actions);
            }
            None => self.enabled(state, actions),
        }
        if self.labels {
            for action in actions {
                action.label = Some(self.tell_action(state, action).into());
            }
        }
    }

    fn next_state(&self, state: &AnyCluster, action: Action) -> Option<AnyCluster> {
        self.count(&action);
        Some(match self.recall() {
            Some(mut recall) => self.next(&mut recall, state, &action),
            None => self.perform(state, &action),
        })
    }

    fn format_action(&self, action: &Action) -> String {
        format!("{action:?}")
    }

    fn format_step(&self, state: &AnyCluster, action: Action) -> Option<String> {
        let next = self.perform(state, &action);
        Some(self.tell_changes(state, &action, &next).join("\n"))
    }

    fn properties(&self) -> Vec<Always<Self>> {
        vec![Always::always(
            "every property holds",
            |model: &Self, state| model.visit(state),
        )]
    }
}

/// The bounded cluster of a system, with typed states.
pub struct Model<S: ModelSystem> {
    model: AnyModel,
    system: PhantomData<fn() -> S>,
}

impl<S: ModelSystem> Model<S> {
    /// Creates a model.
    pub fn new(system: S, settings: Settings) -> Self {
        Self::salted(system, settings, 0)
    }

    /// Creates a model whose fingerprints depend on `salt`.
    pub fn salted(system: S, settings: Settings, salt: u64) -> Self {
        let subject = Arc::new(Typed::new(system, settings.bounds.nodes));
        Model {
            model: AnyModel::new(subject, &Outline::of::<S>(), settings, salt),
            system: PhantomData,
        }
    }

    /// Interns components and remembers steps, for a search with `threads` threads. Interned values
    /// stay until the process ends.
    pub fn interning(self, threads: usize) -> Self {
        Model {
            model: self.model.interning(threads),
            ..self
        }
    }
}

impl<S: ModelSystem> stateright::Model for Model<S> {
    type State = Cluster<S>;
    type Action = Action;

    fn init_states(&self) -> Vec<Cluster<S>> {
        let states = self.model.init_states().into_iter();
        states.map(Cluster::owning).collect()
    }

    fn actions(&self, state: &Cluster<S>, actions: &mut Vec<Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &Cluster<S>, action: Action) -> Option<Cluster<S>> {
        self.model.next_state(state, action).map(Cluster::owning)
    }

    fn format_action(&self, action: &Action) -> String {
        self.model.format_action(action)
    }

    fn format_step(&self, state: &Cluster<S>, action: Action) -> Option<String> {
        self.model.format_step(state, action)
    }

    fn properties(&self) -> Vec<Always<Self>> {
        vec![Always::always(
            "every property holds",
            |model: &Self, state: &Cluster<S>| model.model.visit(state),
        )]
    }
}
