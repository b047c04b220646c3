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
//! cores. Three results usually depend only on the core ([`crate::delta`]):
//!
//! | result | function |
//! |---|---|
//! | the verdict on the properties and goals | `cached_verdict` |
//! | the enabled actions, except deliveries | `cached_actions` |
//! | the *effect* of an action on the core (`CoreDelta`) | `cached_effect` |
//!
//! Each thread keeps these for recent cores in its `ThreadCache`, by the hash of the core. The
//! field `self.cache` is another cache, which all threads share. It stores each distinct node and
//! message once. It also numbers the *reactions*: a node's new state and outputs after one input.
//!
//! With symmetry, a state also stands for its *twins*, the states with the nodes renamed. That is
//! only sound if the protocol treats all nodes alike, which is not taken on trust. So each new
//! verdict and effect is compared with those of the twins.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tribunal_machine::assumptions::Links;

use super::StateHash;
use super::fingerprint::HashDelta;
use super::thread_cache::DirectCache;
use crate::checking::events::MostEvents;
use crate::checking::panics::catch_panic;
use crate::checking::recovery::{PathVerdict, SavedRecovery};
use crate::checking::search::{SearchModel, StateVerdict};
use crate::results::coverage::{LocalCounts, SearchStats};
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta};
use crate::state::read_tracking::{Parts, track_reads};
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

/// Observations to save with the search, besides the counters.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedFacts {
    /// Two flags: whether a client ever received a result that could be wrong, and whether one was
    /// ever refused. They tell the report whether the properties of histories were tested.
    answer_flags: [bool; 2],
    /// The kinds of messages by their hashes, each with its name and whether any node reacted to
    /// it.
    kinds: BTreeMap<u64, (String, bool)>,
    /// The findings of each *recovery* property, a liveness property that demands a path to a good
    /// state once faults stop.
    recoveries: Vec<SavedRecovery>,
    events: MostEvents,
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

    fn judge(&self, cache: &mut ThreadCache, state: &AnyCluster, hash: StateHash) -> StateVerdict {
        self.cached_verdict(cache, state, hash.core)
    }

    fn count(&self, cache: &mut ThreadCache, verdict: StateVerdict) {
        cache.counts.count_state(verdict.goals);
        self.count_queries(verdict);
    }

    fn list_actions(
        &self,
        cache: &mut ThreadCache,
        state: &AnyCluster,
        hash: StateHash,
        actions: &mut Vec<Action>,
    ) {
        // A path ends at a violation, at a bound of the system, or when the search is stopped.
        if self.may_expand(state) {
            self.cached_actions(cache, state, hash.core, actions);
        }
        // With any number of duplicates, the network is a set, and a delivered message stays in it.
        // Suppose that a delivery changes nothing but adds a new message, as when a node repeats a
        // response. The state after it can then do all that this state can. So that delivery is
        // the only action needed. The set grows each time, so this cannot go round in a cycle.
        if self.is_network_set {
            self.prefer_additions(state, actions, |action| {
                let hashed = self.cached_effect(&mut cache.effects, state, hash.core, action);
                hashed.effect.only_adds(state, action)
            });
        }
    }

    fn changes(
        &self,
        cache: &mut ThreadCache,
        state: &AnyCluster,
        hash: StateHash,
        actions: &[Action],
        mut each: impl FnMut(StateHash, NetworkDelta),
    ) {
        self.prefetch_deltas(cache, hash.core, actions);
        let mut twin_hashes = self.symmetry.as_ref().map(|it| it.hashes(state));
        for action in actions {
            cache.counts.actions[action.kind() as usize] += 1;
            // Note that an event of this kind, such as a crash, has happened in the search.
            if let Some(limit) = action.step.spent_limit() {
                self.stats.mark_spent(limit);
            }

            let hashed = self.cached_effect(&mut cache.effects, state, hash.core, action);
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
        cache: &mut ThreadCache,
        state: &AnyCluster,
        hash: StateHash,
        action: &Action,
        network_delta: NetworkDelta,
    ) -> AnyCluster {
        let hashed = self.cached_effect(&mut cache.effects, state, hash.core, action);
        let next = state.apply(action, &hashed.effect, network_delta);

        // A depth-first search will soon judge and expand the successor.
        let core = hash.core.wrapping_add(hashed.hash_delta.core);
        cache.verdicts.prefetch(core);
        cache.actions.prefetch(actions_key(&next, core));
        next
    }

    fn flush_counts(&self, cache: &mut ThreadCache) {
        self.stats.add(&std::mem::take(&mut cache.counts));
    }

    fn saved_facts(&self) -> SavedFacts {
        let recoveries = self.recoveries.iter().flatten();
        let kinds = self.cache.iter().flat_map(|it| it.handled_kinds());
        SavedFacts {
            answer_flags: self.system.answer_flags(),
            kinds: kinds.collect(),
            recoveries: recoveries.map(|it| it.save()).collect(),
            events: self.stats.most_events(),
        }
    }

    fn resume(&self, facts: SavedFacts) {
        self.system.restore_flags(facts.answer_flags);
        for events in facts.events.iter() {
            self.stats.note_events(*events);
        }
        for (kind, (name, reacts)) in facts.kinds {
            let caches = self.cache.iter();
            caches.for_each(|it| it.record_kind(kind, reacts, || name.clone()));
        }
        for (recovery, saved) in self.recoveries.iter().flatten().zip(facts.recoveries) {
            recovery.resume(saved);
        }
    }
}

impl AnyModel {
    /// Prefetches the cached effects of actions into the processor's cache.
    pub(crate) fn prefetch_deltas(&self, cache: &ThreadCache, core: u64, actions: &[Action]) {
        let keys = actions.iter().filter_map(|it| self.effect_key(core, it));
        keys.for_each(|key| cache.effects.prefetch(key));
    }

    /// Builds a successor in one call, for callers that do not use `changes` and `build`, such as
    /// stateright's breadth-first search.
    pub(crate) fn cached_successor(
        &self,
        cache: &mut ThreadCache,
        state: &AnyCluster,
        action: &Action,
    ) -> AnyCluster {
        let hashed = self.cached_effect(&mut cache.effects, state, StateHash::core(state), action);
        let network_delta = self.network_delta(state, action, &hashed.effect);
        state.apply(action, &hashed.effect, network_delta)
    }

    /// Like [`AnyModel::list_enabled`], but reuses the actions of the core where possible.
    pub(crate) fn cached_actions(
        &self,
        cache: &mut ThreadCache,
        state: &AnyCluster,
        core: u64,
        actions: &mut Vec<Action>,
    ) {
        if !self.can_cache_actions(state) {
            return self.list_enabled(state, actions);
        }
        // The cache refers to lists in the store, so both are emptied together.
        if cache.stored_actions.len() > STORED_ACTIONS_MAX {
            cache.actions.clear();
            cache.stored_actions.clear();
        }

        let hash = actions_key(state, core);
        cache.actions.prefetch(hash);
        let store = &mut cache.stored_actions;
        self.enabled_cached(state, actions, store, |compute| {
            cache.actions.get(hash, compute)
        });
    }

    /// Judges a state, or reuses the judgement of its core where possible.
    pub(crate) fn cached_verdict(
        &self,
        cache: &mut ThreadCache,
        state: &AnyCluster,
        core: u64,
    ) -> StateVerdict {
        self.record_visit(cache, state);

        let symmetry = self.symmetry.as_deref();
        // With symmetry, all twins of a core share one key.
        let key = symmetry.map_or(core, |it| it.core_fingerprint(state));
        let mut can_cache = true;
        let verdict = *cache.verdicts.get(key, || {
            let (mut verdict, holds_for_core) = self.evaluate(state);
            let twins_hold_for_core =
                symmetry.is_none_or(|it| it.compare_verdict(state, &mut verdict));
            can_cache = holds_for_core && twins_hold_for_core;
            verdict
        });
        // The verdict depends on more than the core, so other states must not reuse it.
        if !can_cache {
            cache.verdicts.remove(key);
        }
        verdict
    }

    /// Does the bookkeeping that every state needs, even if its verdict is cached.
    fn record_visit(&self, cache: &mut ThreadCache, state: &AnyCluster) {
        // Count the state against the search's limit on states.
        self.stats.spend_state();
        // With unlimited duplicates or crashes, end the search if messages pile up.
        self.require_few_messages(state);

        // The report says how many events of each kind really happened on one path, and which
        // events and settings occurred together (`meetings`).
        let events = self.events_on_path(state);
        if cache.events.add(events) {
            self.stats.note_events(events);
        }
        if let Some(meetings) = &self.meetings {
            meetings.note_state(self, state);
        }

        // Once the search is large, test whether some nodes are interchangeable, so that it can
        // restart with symmetry.
        if let Some(probe) = &self.probe {
            probe.count_state(self);
        }
    }

    /// Counts a *query*, a search for a path to a good state, for each recovery property that
    /// applied to the state.
    pub(crate) fn count_queries(&self, verdict: StateVerdict) {
        if verdict.queries > 0 {
            let all = self.recoveries.iter().flatten().enumerate();
            let queried = all.filter(|(index, _)| verdict.queries >> index & 1 != 0);
            queried.for_each(|(_, recovery)| recovery.count_query());
        }
    }

    /// Judges a state, and returns whether the result holds for all states with its core.
    pub(crate) fn evaluate(&self, state: &AnyCluster) -> (StateVerdict, bool) {
        // Check the invariants and goals, and track which parts of the state they read.
        let (mut verdict, read) = track_reads(|| StateVerdict {
            is_valid: self.judge_invariants(state).is_none(),
            goals: self.reached_goals(state),
            queries: 0,
        });
        // Some reductions skip states, such as those in which a message was lost. A property that
        // reads the network could tell the difference. If the parts that were read could reveal a
        // reduction, this ends the search, which then restarts without it.
        self.note_read(read);
        if self.settings.bounds.has_unlimited() {
            // With unlimited crashes or duplicates, a state counts neither these events nor the
            // copies of a message. End the search if a property has read such a count.
            self.require_no_untracked_reads(state, read);
        }

        let mut can_cache = !read.overlaps(Parts::BEYOND_CORE);
        // Make a query for each recovery property. Queries are costly, so stop once the state is
        // known to be invalid.
        for (index, recovery) in self.recoveries.iter().flatten().enumerate() {
            if !verdict.is_valid {
                break;
            }
            let answer = catch_panic(|| recovery.query(state, || self.is_stopped()));
            // Count a large query against this search's limit on states.
            recovery.charge(&self.stats);
            self.note_read(recovery.parts_read());
            if !matches!(answer, Ok(PathVerdict::Skipped)) {
                verdict.queries |= 1 << index;
            }
            // An undecided query must not be reused.
            can_cache &= !matches!(answer, Ok(PathVerdict::Undecided));
            verdict.is_valid = answer.is_ok_and(|answer| answer != PathVerdict::Violated);
            // A query starts with full budgets. With lossy links, it also starts with an empty
            // network, so its result follows from the core. Other links keep their messages.
            can_cache &= self.links == Links::Lossy;
        }

        self.charge_for_shared_cache();
        (verdict, can_cache)
    }

    /// Counts the growth of the shared cache as extra states, the *surcharge*, against the search's
    /// limit on states. Otherwise that limit would not bound the memory: a node can take kilobytes,
    /// and queries can add far more values to the cache than the search has states.
    fn charge_for_shared_cache(&self) {
        if let Some(cache) = &self.cache {
            let uncharged = cache.take_uncharged_states();
            if uncharged > 0 {
                self.stats.add_surcharge(uncharged);
            }
        }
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
        // Only the shared cache numbers reactions.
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
