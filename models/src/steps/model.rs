//! The bounded cluster of any system as a `stateright::Model`: the graph of states and actions that
//! `tribunal check` searches.
//!
//! [`AnyModel`] is compiled once and calls the system through [`DynSystem`]. [`Model`] is a typed
//! wrapper. This file has the data of `AnyModel` and the ways to copy it. The rest is in
//! these files:
//!
//! | file below `src/` | content |
//! |---|---|
//! | `erased/dyn_system.rs`, `erased/typed.rs` | the system behind traits, and their implementation |
//! | `steps/boot.rs` | the first state |
//! | `steps/enabled.rs` | the actions that a state enables |
//! | `steps/react.rs` | the reactions of nodes |
//! | `steps/next_state.rs`, `state/delta.rs` | the successor state |
//! | `steps/observe.rs` | updates of the clients' history, and of the system's own record of past events |
//! | `checking/judge.rs` | the judgement of a state |
//! | `checking/recovery.rs` | liveness: the search for a path without faults to a good state |
//! | `state/memo.rs` | the cache |
//!
//! stateright sees a single property, "every property holds". With several properties, it would go
//! on after a violation, and replace the path to it by a longer path to another. The last state of
//! the path shows which property is violated.
//!
//! A new model is plain: every state owns its components, and nothing is cached.
//! [`Model::interning`] stores each distinct node and message once, and caches steps. That makes
//! the model fast without changing its states.

use std::cell::{RefCell, RefMut};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;

use stateright::Property;
use thread_local::ThreadLocal;
use tribunal_machine::assumptions::Links;
use tribunal_machine::{ClockUse, NodeId};

use crate::checking::dead_audit::DeadAudit;
use crate::checking::meetings::Meetings;
use crate::checking::recovery::RecoveryCheck;
use crate::definition::bounds::{Bounds, Granularity, Reductions};
use crate::definition::system::{ModelSystem, Synchrony};
use crate::engine::{StateHash, ThreadCache};
use crate::erased::dyn_system::{
    AnyAdminOp, AnyClientOp, AnyGoal, AnyProperty, DynSystem, OnlyProperty, SystemSpec,
};
use crate::erased::typed::TypedSystem;
use crate::reductions::HeldMessages;
use crate::reductions::symmetry::{Symmetry, SymmetryProbe};
use crate::results::coverage::{GOALS_MAX, SearchStats};
use crate::state::cluster::{AnyCluster, Cluster};
use crate::state::intern_table::InternTable;
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::memo::StepCache;
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::Shared;
use crate::steps::action::Action;

/// Settings of a model.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The bounds.
    pub bounds: Bounds,
    /// When a node's writes to its disk complete.
    pub granularity: Granularity,
    /// The reductions.
    pub reductions: Reductions,
}

/// A bounded cluster as a model, with the types of its system erased.
#[derive(Clone)]
pub(crate) struct AnyModel {
    pub(crate) system: Arc<dyn DynSystem>,
    pub(crate) settings: Settings,
    /// The way in which the state machine uses its clock.
    pub(crate) clock: ClockUse,
    /// The system's assumption about the network, such as that it may lose messages.
    pub(crate) links: Links,
    /// True if the state machine may reach a choice whose every case the search tries
    /// ([`tribunal_machine::Machine::MAY_CHOOSE`]).
    pub(crate) may_choose: bool,
    /// The fixed list of operations that the clients perform.
    pub(crate) plan: Arc<[AnyClientOp]>,
    /// The requests that an operator may send, such as for a compaction.
    pub(crate) administration: Arc<[AnyAdminOp]>,
    /// The system's assumption that messages arrive within some time, if it has one.
    pub(crate) synchrony: Option<Synchrony>,
    pub(crate) properties: Vec<AnyProperty>,
    pub(crate) goals: Vec<AnyGoal>,
    /// The state at which a search starts: just after the boot, or after a prefix.
    pub(crate) start: AnyCluster,
    /// The state of n1 just after its first boot, before any prefix. A search may let n1 represent
    /// all nodes, but only while all still have this state. Merely equal states would not be
    /// enough, because they may contain a name: all nodes may have voted for n1.
    pub(crate) booted_node: Shared<AnyNode>,
    /// The single property to check, or `None` for all.
    pub(crate) only: OnlyProperty,
    /// True if actions carry a description, for stateright's explorer.
    pub(crate) labels: bool,
    /// The counters of a search, and the flag that stops it.
    pub(crate) stats: Arc<SearchStats>,
    /// The interned components and cached steps. `None` if every state owns its components.
    pub(crate) cache: Option<Arc<StepCache>>,
    /// Each thread's recent verdicts and effects, for callers of the `stateright::Model` methods.
    /// The depth-first engines bring their own.
    thread_caches: Arc<ThreadLocal<RefCell<ThreadCache>>>,
    /// For each property, its check if it is a liveness property. Empty if none is checked.
    pub(crate) recoveries: Vec<Option<Arc<RecoveryCheck>>>,
    /// True if a *dead* message that arrives and has an effect is a violation. A message is dead if
    /// the system declares that it can no longer affect its receiver. This applies if the reduction
    /// `dead` is off. If it is on, such messages never arrive, and `audit` verifies the declaration
    /// instead.
    pub(crate) checks_dead_messages: bool,
    /// The parts of a state that properties are known to read. A *shortcut* is a reduction that
    /// affects only some parts, and it is used only if none of them is in this set.
    pub(crate) read: Parts,
    /// True if the system promises that the reductions hide none of its bugs
    /// ([`ModelSystem::VOUCHES_FOR_REDUCTIONS`]).
    pub(crate) is_vouched_for: bool,
    /// The order in which a node *holds* the messages that wait for its disk. Sorting them merges
    /// states. The cache stores nodes in this form, so it must not change while there is a cache.
    pub(crate) held_form: HeldMessages,

    // Only the main search of a check sets the remaining fields. `fresh_copy` resets them.
    /// True if the network keeps one copy of each message, even after its delivery. That stands for
    /// any number of duplicates ([`crate::reductions::unlimited`]).
    pub(crate) is_network_set: bool,
    pub(crate) symmetry: Option<Arc<Symmetry>>,
    /// Tests for interchangeable nodes once the search is large, so that it can restart with
    /// symmetry.
    pub(crate) probe: Option<Arc<SymmetryProbe>>,
    /// Verifies that the messages that the search drops as dead would have had no effect.
    pub(crate) audit: Option<Arc<DeadAudit>>,
    /// Records which events and settings, such as a crash and a read, occur together on one path. A
    /// default check chooses further searches by that.
    pub(crate) meetings: Option<Arc<Meetings>>,
}

impl AnyModel {
    /// Boots the cluster. `salt` varies the fingerprints: a state that a collision hides with one
    /// salt is found with another.
    pub(crate) fn new(
        system: Arc<dyn DynSystem>,
        spec: &SystemSpec,
        settings: Settings,
        salt: u64,
    ) -> Self {
        let goals = system.goals();
        let is_few = goals.len() <= GOALS_MAX;
        assert!(is_few, "a system has at most {GOALS_MAX} goals");
        let links = spec.assumptions.links;
        let start = AnyCluster::boot(&*system, &settings, links, salt);
        AnyModel {
            clock: spec.clock,
            links,
            may_choose: spec.may_choose,
            plan: system.plan().into(),
            administration: system.administration().into(),
            synchrony: system.synchrony(),
            properties: judged_properties(&*system, None),
            goals,
            booted_node: start.nodes[0].clone(),
            start,
            system,
            settings,
            only: None,
            labels: false,
            stats: Arc::default(),
            cache: None,
            thread_caches: Arc::default(),
            recoveries: Vec::new(),
            checks_dead_messages: true,
            // Reliable links must deliver each message. So they rule out the shortcut by which an
            // undelivered message represents a lost one. That shortcut affects `MESSAGES`, so
            // listing this part here turns it off.
            read: Parts::MESSAGES.only_if(links.are_reliable()),
            is_vouched_for: spec.vouches_for_reductions,
            held_form: HeldMessages::AsSent,
            is_network_set: false,
            symmetry: None,
            probe: None,
            audit: None,
            meetings: None,
        }
    }

    /// Caches states and steps for a search with `threads` threads, until the process ends.
    pub(crate) fn interning(mut self, threads: usize) -> Self {
        let cache = StepCache::new(self.start.salt, threads);
        self.cache = Some(Arc::new(cache));
        self.start = self.intern_state(&self.start);
        self
    }

    /// Returns a copy of the model with its own counters and without a cache.
    pub(crate) fn uncached(&self) -> Self {
        let uncached = |it: &Option<Arc<RecoveryCheck>>| Some(Arc::new(it.as_ref()?.uncached()));
        let mut model = AnyModel {
            cache: None,
            held_form: HeldMessages::AsSent,
            recoveries: self.recoveries.iter().map(uncached).collect(),
            ..self.fresh_copy()
        };
        model.start = model.intern_state(&model.start);
        model
    }

    /// Returns a copy of the model with other bounds. `system` is the same system, built for those
    /// bounds. The copy shares the cached steps, so the nodes' configurations must stay the same.
    pub(crate) fn with_bounds(&self, bounds: Bounds, system: Arc<dyn DynSystem>) -> Self {
        assert_eq!(
            system.configs(),
            self.system.configs(),
            "other bounds may not change what nodes are told"
        );
        AnyModel {
            settings: Settings {
                bounds,
                ..self.settings
            },
            system,
            recoveries: Vec::new(),
            ..self.fresh_copy()
        }
    }

    /// Checks only this property, even if it is known not to hold.
    pub(crate) fn judging_only(mut self, property: OnlyProperty) -> Self {
        self.only = property;
        self.properties = judged_properties(&*self.system, property);
        self
    }

    /// Returns a copy that shares the step cache, but has its own counters and none of the main
    /// search's extras.
    pub(crate) fn fresh_copy(&self) -> Self {
        AnyModel {
            labels: false,
            stats: Arc::default(),
            thread_caches: Arc::default(),
            is_network_set: false,
            symmetry: None,
            probe: None,
            audit: None,
            meetings: None,
            ..self.clone()
        }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stats.is_stopped()
    }

    /// The node that must make its *free choice* before anything else can happen. That is a
    /// decision in the middle of a step, such as a vote, whose every case the search tries.
    #[inline]
    pub(crate) fn undecided_node(&self, state: &AnyCluster) -> Option<NodeId> {
        self.may_choose.then(|| state.undecided_node()).flatten()
    }

    /// Returns whether the network is lossy and holds a message that can be lost.
    pub(crate) fn has_losable_messages(&self, state: &AnyCluster) -> bool {
        // A repeated request stands for a client that may send its request again, so the network
        // cannot lose it.
        self.links == Links::Lossy && state.network.messages().any(|it| !it.is_repeated_request)
    }

    /// Returns whether the search may go on from this state. A path ends at a violation, and where
    /// the system itself cuts off activity that could go on forever (`is_beyond`).
    pub(crate) fn may_expand(&self, state: &AnyCluster) -> bool {
        if self.is_stopped() || state.broken.is_some() {
            return false;
        }
        let (is_beyond, read) = track_reads(|| self.system.is_beyond(&self.start, state));
        // Like a property, `is_beyond` may have read a part of the state that a shortcut affects.
        // `note_read` then stops the search, which restarts without that shortcut.
        self.note_read(read);
        if is_beyond {
            self.stats.mark_own_bound();
        }
        !is_beyond
    }

    /// Returns a handle to a value. If there is a cache, the value is interned in `table`.
    pub(crate) fn intern<T: Hash + Eq + Clone + Debug>(
        &self,
        table: fn(&StepCache) -> &InternTable<T>,
        value: T,
    ) -> Shared<T> {
        match &self.cache {
            Some(cache) => table(cache).intern(value),
            None => value.into(),
        }
    }

    pub(crate) fn thread_cache(&self) -> Option<RefMut<'_, ThreadCache>> {
        // A model without a step cache has no thread caches either.
        self.cache.as_ref()?;
        Some(self.thread_caches.get_or_default().borrow_mut())
    }

    /// Counts an action for the report, and notes which bound it uses, if any.
    pub(crate) fn count(&self, action: &Action) {
        self.stats.count_action(action.kind());
        if let Some(limit) = action.step.spent_limit() {
            self.stats.mark_spent(limit);
        }
    }

    /// Converts a state's components to this model's kind of handles.
    pub(crate) fn intern_state(&self, state: &AnyCluster) -> AnyCluster {
        let mut copy = state.clone();
        for node in &mut copy.nodes {
            *node = self.intern(|it| &it.nodes, (**node).clone());
        }
        let intern = |envelope: &AnyEnvelope| self.intern(|it| &it.envelopes, envelope.clone());
        copy.network = state.network.map_handles(intern);
        copy.history = self.intern(|it| &it.histories, (*state.history).clone());
        copy.ghost = self.intern(|it| &it.ghosts, (*state.ghost).clone());
        // The state points into the cache's interned values. With one thread, it keeps the cache
        // alive, so that the values can be freed with the cache. With several threads, they would
        // contend for the reference count, so the state holds no reference.
        let kept = self.cache.clone().filter(|it| it.is_kept_by_states);
        copy.tables = kept.map(|cache| cache as Arc<dyn Send + Sync>);
        copy
    }
}

/// The properties to check. An optional property is included only if `only` names it.
fn judged_properties(system: &dyn DynSystem, only: OnlyProperty) -> Vec<AnyProperty> {
    let mut properties = system.properties();
    properties.retain(|property| !property.is_optional || only == Some(property.name));
    properties
}

impl stateright::Model for AnyModel {
    type State = AnyCluster;
    type Action = Action;

    fn init_states(&self) -> Vec<AnyCluster> {
        vec![self.start.clone()]
    }

    fn actions(&self, state: &AnyCluster, actions: &mut Vec<Action>) {
        if !self.may_expand(state) {
            return;
        }
        match self.thread_cache() {
            Some(mut cache) => {
                // The *core* is the state without its network and its remaining bounds. Many states
                // share a core, so actions and their effects, the *deltas*, are cached by core.
                let core = StateHash::core(state);
                self.cached_actions(&mut cache, state, core, actions);
                self.prefetch_deltas(&cache, core, actions);
            }
            None => self.list_enabled(state, actions),
        }
        if self.labels {
            for action in actions {
                action.label = Some(self.describe_action(state, action).into());
            }
        }
    }

    fn next_state(&self, state: &AnyCluster, action: Action) -> Option<AnyCluster> {
        self.count(&action);
        Some(match self.thread_cache() {
            Some(mut cache) => self.cached_successor(&mut cache, state, &action),
            None => self.successor(state, &action),
        })
    }

    fn format_step(&self, state: &AnyCluster, action: Action) -> Option<String> {
        let next = self.successor(state, &action);
        Some(self.describe_changes(state, &action, &next).join("\n"))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(
            "every property holds",
            Self::judge_and_count,
        )]
    }
}

/// The bounded cluster of a system, with typed states.
///
/// The model trusts the reductions in its settings. Only a check verifies them, and turns off those
/// that a property could notice.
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
        let system = Arc::new(TypedSystem::new(system, settings.bounds.nodes, None));
        Model {
            model: AnyModel::new(system, &SystemSpec::of::<S>(), settings, salt),
            system: PhantomData,
        }
    }

    /// Interns components and caches steps, for a search with `threads` threads. Interned values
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
        states.map(Cluster::from_state).collect()
    }

    fn actions(&self, state: &Cluster<S>, actions: &mut Vec<Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &Cluster<S>, action: Action) -> Option<Cluster<S>> {
        Some(Cluster::from_state(self.model.next_state(state, action)?))
    }

    fn format_step(&self, state: &Cluster<S>, action: Action) -> Option<String> {
        self.model.format_step(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let judge_and_count = |typed: &Self, state: &Cluster<S>| typed.model.judge_and_count(state);
        vec![Property::always("every property holds", judge_and_count)]
    }
}
