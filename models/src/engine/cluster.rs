//! Makes the depth-first search of a cluster fast, by implementing `SearchModel` with caches.
//!
//! An engine expands a state in four calls:
//!
//! 1. `judge` evaluates the properties and goals.
//! 2. `list_actions` lists the enabled actions.
//! 3. `changes` computes the fingerprint of each successor, without building it.
//! 4. `build` builds the successors that seem new.
//!
//! Many states differ only in their network, and in their *budgets*: the events that the bounds
//! still allow. The rest of a state is its *core*, and a million states share some ten thousand
//! cores. Three results usually depend only on the core:
//!
//! | result | function |
//! |---|---|
//! | the verdict on the properties and goals | `cached_verdict` |
//! | the enabled actions, except deliveries | `cached_actions` |
//! | the *effect* of an action on the core (`CoreDelta`) | `cached_effect` |
//!
//! Each thread keeps these for recent cores in its `ThreadCache`, called `local`, by the hash of
//! the core. `verdicts.rs` computes the verdicts, and `bookkeeping.rs` has the counters and
//! safeguards that go with them.
//!
//! With symmetry, a state also stands for its *twins*, the states with the nodes renamed. That is
//! only sound if the protocol treats all nodes alike, so each new effect is compared with the
//! effects in the twins.

mod bookkeeping;
mod verdicts;

use std::sync::Arc;

use self::bookkeeping::SavedFacts;
use super::StateHash;
use super::fingerprint::HashDelta;
use super::thread_cache::DirectCache;
use crate::checking::events::MostEvents;
use crate::checking::search::{SearchModel, StateVerdict};
use crate::results::coverage::{LocalCounts, SearchStats};
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta};
use crate::state::shared::{content_hash, mix_position};
use crate::steps::action::{Action, ModelStep, ReplayStep};
use crate::steps::enabled::LocalActions;
use crate::steps::model::AnyModel;

/// The length at which `ThreadCache::stored_actions` is emptied. It allows four actions for each
/// entry of `ThreadCache::actions`. Twice as many made Raft's largest search no faster.
const STORED_ACTIONS_MAX: usize = 1 << 17;

/// One thread's caches and counters for the search of a cluster.
pub(crate) struct ThreadCache {
    effects: DirectCache<HashedEffect>,
    verdicts: DirectCache<StateVerdict>,
    actions: DirectCache<LocalActions>,
    /// The lists that `actions` refers to. An allocation for each would leave holes between the
    /// interned values, and those slow down the allocator for the rest of the process.
    stored_actions: Vec<Action>,
    counts: LocalCounts,
    /// The most events on one path, such as 2 crashes and 1 write, that this thread has reported to
    /// the shared statistics. A report takes a lock, so a thread reports only a new record.
    events: MostEvents,
}

/// The effect of an action on a core, with the change that it makes to the fingerprint.
struct HashedEffect {
    hash_delta: HashDelta,
    effect: CoreDelta,
}

impl Default for ThreadCache {
    fn default() -> Self {
        ThreadCache {
            effects: DirectCache::new(1 << 17),
            verdicts: DirectCache::new(1 << 17),
            actions: DirectCache::new(1 << 15),
            stored_actions: Vec::new(),
            counts: LocalCounts::default(),
            events: MostEvents::default(),
        }
    }
}

impl SearchModel for AnyModel {
    /// A step, and whether its responses are lost.
    type Step = (ReplayStep, bool);
    type Cache = ThreadCache;
    type Change = NetworkDelta;
    type Facts = SavedFacts;

    fn stats(&self) -> &Arc<SearchStats> {
        &self.stats
    }

    fn replay_step(state: &AnyCluster, action: &Action) -> (ReplayStep, bool) {
        action.replay_step(state)
    }

    fn fingerprint(&self, state: &AnyCluster) -> StateHash {
        let mut hash = StateHash::of(state);
        // With symmetry, all renamings of a state share one fingerprint.
        if let Some(symmetry) = &self.symmetry {
            hash.all = symmetry.hashes(state).fingerprint();
        }
        hash
    }

    fn judge(&self, local: &mut ThreadCache, state: &AnyCluster, hash: StateHash) -> StateVerdict {
        self.cached_verdict(local, state, hash.core)
    }

    fn count(&self, local: &mut ThreadCache, verdict: StateVerdict) {
        local.counts.count_state(verdict.goals);
        self.count_queries(verdict);
    }

    fn list_actions(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        hash: StateHash,
        actions: &mut Vec<Action>,
    ) {
        // A path ends at a violation, at a bound of the system, or when the search is stopped.
        if self.may_expand(state) {
            self.cached_actions(local, state, hash.core, actions);
        }
        if self.is_network_set {
            self.reduce_actions_of_set(local, state, hash.core, actions);
        }
    }

    fn changes(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        hash: StateHash,
        actions: &[Action],
        mut each: impl FnMut(StateHash, NetworkDelta),
    ) {
        self.prefetch_deltas(local, hash.core, actions);
        let mut twin_hashes = self.symmetry.as_ref().map(|it| it.hashes(state));
        for action in actions {
            local.counts.actions[action.kind() as usize] += 1;
            // Note that an event of this kind, such as a crash, has happened in the search.
            if let Some(limit) = action.step.spent_limit() {
                self.stats.mark_spent(limit);
            }

            let hashed = self.cached_effect(&mut local.effects, state, hash.core, action);
            let network_delta = self.network_delta(state, action, &hashed.effect);
            let next = match &mut twin_hashes {
                None => hash.after(state, action, &hashed.hash_delta, &network_delta),
                Some(twin_hashes) => StateHash {
                    core: hash.core.wrapping_add(hashed.hash_delta.core),
                    all: twin_hashes.after(action, &hashed.effect, &network_delta),
                },
            };
            each(next, network_delta);
        }
    }

    fn build(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        hash: StateHash,
        action: &Action,
        network_delta: NetworkDelta,
    ) -> AnyCluster {
        let hashed = self.cached_effect(&mut local.effects, state, hash.core, action);
        let next = state.apply(action, &hashed.effect, network_delta);

        // A depth-first search will soon judge and expand the successor.
        let core = hash.core.wrapping_add(hashed.hash_delta.core);
        local.verdicts.prefetch(core);
        local.actions.prefetch(actions_key(&next, core));
        next
    }

    fn flush_counts(&self, local: &mut ThreadCache) {
        self.stats.add(&std::mem::take(&mut local.counts));
    }

    fn saved_facts(&self) -> SavedFacts {
        self.facts_for_checkpoint()
    }

    fn resume(&self, facts: SavedFacts) {
        self.restore_facts(facts);
    }
}

impl AnyModel {
    /// Prefetches the cached effects of actions into the processor's cache.
    pub(crate) fn prefetch_deltas(&self, local: &ThreadCache, core: u64, actions: &[Action]) {
        let keys = actions.iter().filter_map(|it| self.effect_key(core, it));
        keys.for_each(|key| local.effects.prefetch(key));
    }

    /// Builds a successor in one call, for callers that do not use `changes` and `build`, such as
    /// stateright's breadth-first search.
    pub(crate) fn cached_successor(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        action: &Action,
    ) -> AnyCluster {
        let hashed = self.cached_effect(&mut local.effects, state, StateHash::core(state), action);
        let network_delta = self.network_delta(state, action, &hashed.effect);
        state.apply(action, &hashed.effect, network_delta)
    }

    /// Like [`AnyModel::list_enabled`], but reuses the actions of the core where possible.
    pub(crate) fn cached_actions(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        core: u64,
        actions: &mut Vec<Action>,
    ) {
        if !self.can_cache_actions(state) {
            return self.list_enabled(state, actions);
        }
        // The cache refers to lists in the store, so both are emptied together.
        if local.stored_actions.len() > STORED_ACTIONS_MAX {
            local.actions.clear();
            local.stored_actions.clear();
        }

        let hash = actions_key(state, core);
        local.actions.prefetch(hash);
        let store = &mut local.stored_actions;
        self.enabled_cached(state, actions, store, |compute| {
            local.actions.get(hash, compute)
        });
    }

    /// A partial-order reduction for searches with any number of duplicates, whose network is a
    /// set: a delivered message stays in it.
    ///
    /// Suppose that a delivery does nothing but add a new message, as when a node repeats a
    /// response. Every other action is still possible afterwards, with the same effect. So this
    /// removes all `actions` except that delivery. The set grows each time, so no cycle can put the
    /// others off forever.
    fn reduce_actions_of_set(
        &self,
        local: &mut ThreadCache,
        state: &AnyCluster,
        core: u64,
        actions: &mut Vec<Action>,
    ) {
        self.reduce_to_one_addition(state, actions, |action| {
            let hashed = self.cached_effect(&mut local.effects, state, core, action);
            hashed.effect.only_adds(state, action)
        });
    }

    /// Returns the effect of an action on the core, from the cache if possible.
    fn cached_effect<'a>(
        &self,
        effects: &'a mut DirectCache<HashedEffect>,
        state: &AnyCluster,
        core: u64,
        action: &Action,
    ) -> &'a HashedEffect {
        let key = self.effect_key(core, action);
        // An effect without a key must not be reused, but the returned reference needs an entry in
        // the cache. So the key 0 serves as scratch space, and is cleared before each such use.
        let hash = key.unwrap_or_else(|| {
            effects.remove(0);
            0
        });
        effects.get(hash, || {
            let effect = self.core_delta(state, action);
            if let Some(symmetry) = &self.symmetry {
                symmetry.compare_effect(state, action, &effect);
            }
            HashedEffect {
                hash_delta: HashDelta::of(state, action, &effect),
                effect,
            }
        })
    }

    /// Hashes everything that determines an effect: the core, the node and its reaction, and what
    /// the clients see of the step. `None` if the effect cannot be cached.
    fn effect_key(&self, core: u64, action: &Action) -> Option<u64> {
        // A *reaction* is a node's new state and outputs after one input. Reactions have numbers
        // only if the model has the cache that all threads share.
        self.cache.as_ref()?;
        let reaction = action.reaction.as_ref()?.number();
        // A *rule* is a property of a single step, and may apply only under a condition on the
        // state. The condition is evaluated only if a reaction breaks the rule. It may read more
        // than the core, so the effect of such a reaction cannot be cached.
        if action.breaks_rule() {
            return None;
        }
        // Crashes and requests also change the clients' history, which the reaction does not show.
        // So the key tells them from other steps, and from each other, by an arbitrary tag.
        let (tag, operation) = match action.step {
            ModelStep::Crash { .. } => (1, 0),
            ModelStep::Request { operation, .. } => (2, operation),
            _ => (0, 0),
        };
        let node = action.node()?.0;
        let rest = [tag, operation, node, action.answer_lost.into()];
        let key = u64::from(reaction) << 32 | u64::from(u32::from_le_bytes(rest));
        Some(mix_position(key, core))
    }
}

/// Hashes the parts of a state that determine its [`LocalActions`].
fn actions_key(state: &AnyCluster, core: u64) -> u64 {
    content_hash(core, &state.budget)
}
