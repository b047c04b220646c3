//! The bounded cluster of any system as a `stateright::Model`: the graph of states and actions that
//! `tribunal check` searches.
//!
//! [`AnyModel`] is compiled once and calls the system through [`DynSystem`]. [`Model`] is a typed
//! wrapper. This file has the data of `AnyModel`. The rest is in these files:
//!
//! | file below `src/` | content |
//! |---|---|
//! | `steps/model/copies.rs` | copies of a model, with or without a cache |
//! | `steps/model/typed.rs` | `Model` |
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

mod copies;
mod typed;

use std::cell::{RefCell, RefMut};
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use stateright::Property;
use thread_local::ThreadLocal;
use tribunal_machine::assumptions::Links;
use tribunal_machine::{ClockUse, NodeId};

pub use self::typed::Model;
use crate::checking::dead_audit::DeadAudit;
use crate::checking::meetings::Meetings;
use crate::checking::recovery::RecoveryCheck;
use crate::definition::bounds::{Bounds, Granularity, Reductions};
use crate::definition::system::Synchrony;
use crate::engine::{StateHash, ThreadCache};
use crate::erased::dyn_system::{
    AnyAdminOp, AnyClientOp, AnyGoal, AnyProperty, DynSystem, OnlyProperty, SystemSpec,
};
use crate::reductions::HeldMessages;
use crate::reductions::symmetry::{Symmetry, SymmetryProbe};
use crate::results::coverage::{GOALS_MAX, SearchStats};
use crate::state::cluster::AnyCluster;
use crate::state::intern_table::InternTable;
use crate::state::labels::AnyNode;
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
    // The system, with its assumptions and its properties.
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

    // The start of the search, and its options.
    /// The state at which a search starts: just after the boot, or after a prefix.
    pub(crate) start: AnyCluster,
    /// The state of n1 just after its first boot, before any prefix. While all nodes have this
    /// state, they are interchangeable, so a search by symmetry tries only the timeouts of n1.
    pub(crate) booted_node: Shared<AnyNode>,
    /// The single property to check, or `None` for all.
    pub(crate) only: OnlyProperty,
    /// True if actions carry a description, for stateright's explorer.
    pub(crate) labels: bool,

    // The working memory of the search.
    /// The counters of a search, and the flag that stops it.
    pub(crate) stats: Arc<SearchStats>,
    /// The interned components and cached steps. `None` if every state owns its components.
    pub(crate) cache: Option<Arc<StepCache>>,
    /// Each thread's recent verdicts and effects, for callers of the `stateright::Model` methods.
    /// The depth-first engines bring their own.
    thread_caches: Arc<ThreadLocal<RefCell<ThreadCache>>>,
    /// For each property, its check if it is a liveness property. Empty if none is checked.
    pub(crate) recoveries: Vec<Option<Arc<RecoveryCheck>>>,

    // The state of the reductions.
    /// True if the search verifies the system's declarations of *dead* messages, which can no
    /// longer affect their receiver. A caller clears this if they need not hold, as with a seeded
    /// bug. The field applies only without the reduction `dead`, which drops such messages.
    pub(crate) checks_dead_messages: bool,
    /// The parts of a state that the search must keep exact, usually because a property is known to
    /// read them. The search takes no *shortcut* that would skip a change to these parts.
    pub(crate) read: Parts,
    /// True if the system promises that the reductions hide none of its bugs
    /// (`ModelSystem::VOUCHES_FOR_REDUCTIONS`).
    pub(crate) is_vouched_for: bool,
    /// The order in which a node *holds* the messages that wait for its disk. Sorting them merges
    /// states. The cache stores nodes in this form, so it must not change while there is a cache.
    pub(crate) held_form: HeldMessages,

    // The extras of a check's main search. `fresh_copy` resets them.
    /// True if the network keeps one copy of each message, even after its delivery. That stands for
    /// any number of duplicates ([`crate::reductions::unlimited`]).
    pub(crate) is_network_set: bool,
    pub(crate) symmetry: Option<Arc<Symmetry>>,
    /// Tests for interchangeable nodes once the search is large, so that it can restart with
    /// symmetry.
    pub(crate) probe: Option<Arc<SymmetryProbe>>,
    /// Verifies that the messages that the search drops as dead would have had no effect.
    pub(crate) audit: Option<Arc<DeadAudit>>,
    /// Records the coverage of the search, from which a default check chooses further searches: the
    /// kinds of steps, and the events that *meet* on one path, such as a crash and a read.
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
            // One shortcut lets an undelivered message represent a lost one. Reliable links must
            // deliver each message, so they need the messages to be exact.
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

    /// Checks only this property, even if it is known not to hold.
    pub(crate) fn judging_only(mut self, property: OnlyProperty) -> Self {
        self.only = property;
        self.properties = judged_properties(&*self.system, property);
        self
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
