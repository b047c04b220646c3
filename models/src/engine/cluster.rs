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
//! cores. The verdict, most actions, and the effect of an action on the core usually depend only on
//! the core ([`crate::delta`]). So each thread keeps them for recent cores, in its `ThreadCache`.
//!
//! That is the parameter `cache` here. The field `self.cache` is another cache, which all threads
//! share. It stores each distinct node and message once. It also numbers the *reactions*: a node's
//! new state and outputs after one input.
//!
//! With symmetry, a state also stands for its *twins*, the states with the nodes renamed. Symmetry
//! is not taken on trust, so each new verdict and effect is compared with those of the twins.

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

/// The length at which the store of actions is emptied. It allows four actions for each slot of
/// their cache. Twice as many made Raft's largest search no faster.
const STORED_ACTIONS_MAX: usize = 1 << 17;

/// One thread's caches and counters for the search of a cluster.
pub(crate) struct ThreadCache {
    effects: DirectCache<HashedDelta>,
    verdicts: DirectCache<StateVerdict>,
    actions: DirectCache<LocalActions>,
    /// The lists that `actions` refers to. An allocation for each would leave holes between the
    /// interned values, and those slow down the allocator for the rest of the process.
    stored_actions: Vec<Action>,
    counts: LocalCounts,
    /// The numbers of events on a path, such as 2 crashes and 1 write, that this thread has already
    /// reported, so that it can skip the lock.
    events: MostEvents,
}

/// The effect of an action on a core, with the change that it makes to the fingerprint.
struct HashedDelta {
    difference: HashDelta,
    effect: CoreDelta,
}

/// Observations to save with the search, besides the counters.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedFacts {
    /// Two flags: whether a client ever received a result that could be wrong, and whether one was
    /// ever refused.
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
        if self.may_expand(state) {
            self.cached_actions(cache, state, hash.core, actions);
        }
        // With any number of duplicates, the network is a set, from which no message ever leaves.
        // Suppose that a delivery only adds messages, as when a node repeats a response. The state
        // after it can then do all that this state can. So that delivery is the only action needed.
        if self.is_network_set {
            self.prefer_additions(state, actions, |action| {
                let hashed = self.cached_delta(&mut cache.effects, state, hash.core, action);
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
        let mut twins = self.symmetry.as_ref().map(|it| it.hashes(state));
        for action in actions {
            cache.counts.actions[action.kind() as usize] += 1;
            if let Some(limit) = action.step.spent_limit() {
                self.stats.mark_spent(limit);
            }
            let hashed = self.cached_delta(&mut cache.effects, state, hash.core, action);
            let network_delta = self.network_delta(state, action, &hashed.effect);
            let next = match &mut twins {
                None => hash.after(state, action, &hashed.difference, &network_delta),
                Some(twins) => StateHash {
                    core: hash.core.wrapping_add(hashed.difference.core),
                    all: twins.after(action, &hashed.effect, &network_delta),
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
        let hashed = self.cached_delta(&mut cache.effects, state, hash.core, action);
        let next = state.apply(action, &hashed.effect, network_delta);

        // A depth-first search will soon judge and expand the successor.
        let core = hash.core.wrapping_add(hashed.difference.core);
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
        let keys = actions.iter().filter_map(|it| self.delta_key(core, it));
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
        let hashed = self.cached_delta(&mut cache.effects, state, StateHash::core(state), action);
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
        let core = symmetry.map_or(core, |it| it.core_fingerprint(state));
        let mut can_cache = true;
        let verdict = *cache.verdicts.get(core, || {
            let (mut verdict, holds_for_core) = self.evaluate(state);
            let twins_hold_for_core =
                symmetry.is_none_or(|it| it.compare_verdict(state, &mut verdict));
            can_cache = holds_for_core && twins_hold_for_core;
            verdict
        });
        // The verdict depends on more than the core, so other states must not reuse it.
        if !can_cache {
            cache.verdicts.remove(core);
        }
        verdict
    }

    /// Does the bookkeeping that every state needs, even if its verdict is cached.
    fn record_visit(&self, cache: &mut ThreadCache, state: &AnyCluster) {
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

        // Once the search is large, this tests whether some nodes are interchangeable.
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
        // End the search if it has skipped states that differ in these parts. It then restarts
        // without that reduction.
        self.note_read(read);
        if self.settings.bounds.has_unlimited() {
            // With any number of crashes or duplicates, a state does not count them, or the copies
            // of a message. End the search if a property has read those.
            self.require_no_untracked_reads(state, read);
        }

        let mut can_cache = !read.overlaps(Parts::BEYOND_CORE);
        // Recovery queries are costly, so they only run while the state is valid.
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

        // A limit on states alone does not bound the memory. A node can take kilobytes, and queries
        // can add far more values to the shared cache than the search has states. So the growth of
        // that cache counts as extra states, the *surcharge*.
        if let Some(cache) = &self.cache {
            let uncharged = cache.take_uncharged_states();
            if uncharged > 0 {
                self.stats.add_surcharge(uncharged);
            }
        }
        (verdict, can_cache)
    }

    /// Returns the effect of an action on the core, from the cache if possible.
    fn cached_delta<'a>(
        &self,
        effects: &'a mut DirectCache<HashedDelta>,
        state: &AnyCluster,
        core: u64,
        action: &Action,
    ) -> &'a HashedDelta {
        let key = self.delta_key(core, action);
        // An effect without a key must not be reused, but the returned reference needs an entry in
        // the cache. So clear the entry for 0, and compute the effect there.
        let hash = key.unwrap_or_else(|| {
            effects.remove(0);
            0
        });
        effects.get(hash, || {
            let effect = self.core_delta(state, action);
            if let Some(symmetry) = &self.symmetry {
                symmetry.compare_effect(state, action, &effect);
            }
            HashedDelta {
                difference: HashDelta::of(state, action, &effect),
                effect,
            }
        })
    }

    /// Hashes everything that determines an effect: the core, the node and its reaction, and what
    /// the clients see of the step. `None` if the effect cannot be cached.
    fn delta_key(&self, core: u64, action: &Action) -> Option<u64> {
        // Only the shared cache numbers reactions.
        self.cache.as_ref()?;
        let reaction = action.reaction.as_ref()?.number();
        // A *rule* is a property of a single step. If a reaction breaks one, that counts only if
        // the rule's condition holds, and the condition may read more than the core. For all other
        // reactions, no condition is evaluated.
        if action.breaks_rule() {
            return None;
        }
        // Crashes and requests also change the clients' history, so the key tags them with 1 and 2.
        let (kind, operation) = match action.step {
            ModelStep::Crash { .. } => (1, 0),
            ModelStep::Request { operation, .. } => (2, operation),
            _ => (0, 0),
        };
        let node = action.node()?.0;
        let rest = [kind, operation, node, action.answer_lost.into()];
        let key = u64::from(reaction) << 32 | u64::from(u32::from_le_bytes(rest));
        Some(mix_position(key, core))
    }
}

/// Hashes the parts of a state that determine its [`LocalActions`].
fn actions_key(state: &AnyCluster, core: u64) -> u64 {
    content_hash(core, &state.budget)
}
