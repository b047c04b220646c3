//! Wraps the state space of a system, the *model*, for stateright's depth-first search.
//!
//! stateright keeps the visited and the waiting states, shares them among its threads, asks for the
//! judgement of each state, and finds the path to a violation. It asks for every successor and
//! hashes it, although it has seen most of them before. This wrapper makes those calls cheap:
//!
//! - A state carries its fingerprint, which follows from that of its predecessor
//!   ([`super::fingerprint`]). stateright hashes one word.
//! - A thread does not build a successor that it has recently handed over to stateright.
//! - Each thread counts for itself, and adds its counts to the search's from time to time.
//!
//! A breadth-first search gets the model without this wrapper, and tests compare the two.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use parking_lot::{Mutex, MutexGuard};
use stateright::{Checker, Model, Property};
use thread_local::ThreadLocal;

use super::StateHash;
use super::thread_cache::RecentHashes;
use crate::checking::search::{RunningSearch, SearchModel, StateCounts};

/// The number of states after which a thread adds its counts to the search's. That is often enough
/// for a progress line, and too seldom to show in a profile.
const FLUSH_INTERVAL: usize = 256;

/// The maximum number of fingerprints that a thread remembers, in 8 MiB. A look-up in stateright's
/// table of visited states usually waits for main memory. With a table of our own, the processor
/// can prefetch the slots of all successors first. With a sixteenth of this size, Raft's largest
/// search took a seventh longer.
const HANDED_OVER_MAX: usize = 1 << 20;

/// The name of the only property. It is short, because stateright hashes it for every state.
const PROPERTY: &str = "valid";

/// Wraps a model for stateright, and adds fingerprints and a cache for each thread.
pub(crate) struct HashedModel<M: SearchModel> {
    model: M,
    /// Only the owner locks its entry while the search runs.
    threads: ThreadLocal<Mutex<ThreadState<M>>>,
    /// True once the search is over. stateright then takes the steps of a counterexample again. All
    /// their successors were handed over before, so `handed_over` must not filter them out any
    /// more.
    is_over: AtomicBool,
}

/// One thread's cache and buffers. It is aligned so that two threads never share a cache line.
#[repr(align(128))]
struct ThreadState<M: SearchModel> {
    /// The thread's own counts, and the results that the model remembers, such as recent verdicts.
    cache: M::Cache,
    /// The actions of one state. Empty between states.
    actions: Vec<M::Action>,
    /// For each action, the successor's fingerprint, and the difference from which the successor
    /// can be built.
    changes: Vec<(StateHash, M::Change)>,
    /// The fingerprints of the successors that this thread recently gave to stateright.
    handed_over: RecentHashes,
    /// The number of states that this thread has judged.
    visited: usize,
}

impl<M: SearchModel> ThreadState<M> {
    /// Lets `handed_over` grow with the search, so that a small search needs little memory. The
    /// old fingerprints are forgotten, which is safe because stateright still has them.
    fn grow_handed_over(&mut self) {
        let slots = self.handed_over.slot_count();
        if slots < self.visited && slots < HANDED_OVER_MAX {
            self.handed_over = RecentHashes::with_slots(HANDED_OVER_MAX.min(4 * slots));
        }
    }
}

/// A state with its fingerprint.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StateWithHash<S> {
    state: S,
    /// `hash.all` is the fingerprint. The model keys its caches by another hash in here, which
    /// leaves out the parts that vary most, such as the network.
    hash: StateHash,
    /// The number of states on the path to this state, including itself.
    depth: usize,
}

/// An action, with all that is known about its successor before that is built.
pub(crate) struct Transition<M: SearchModel> {
    action: M::Action,
    change: M::Change,
    hash: StateHash,
}

struct DepthFirstSearch<C>(C);

impl<M: SearchModel> HashedModel<M> {
    /// Starts stateright's depth-first search.
    pub(crate) fn spawn(model: M, threads: usize) -> impl RunningSearch<M> {
        let hashed = HashedModel {
            model,
            threads: ThreadLocal::new(),
            is_over: AtomicBool::new(false),
        };
        DepthFirstSearch(hashed.checker().threads(threads).spawn_dfs())
    }

    fn thread_state(&self) -> MutexGuard<'_, ThreadState<M>> {
        let own = self.threads.get_or(|| {
            Mutex::new(ThreadState {
                cache: M::Cache::default(),
                actions: Vec::new(),
                changes: Vec::new(),
                handed_over: RecentHashes::new(),
                visited: 0,
            })
        });
        own.lock()
    }

    /// Judges and counts a state. Returns whether it is valid.
    fn judge_and_count(&self, hashed: &StateWithHash<M::State>) -> bool {
        // The search is ending anyway. `false` would report a violation.
        if self.model.stats().is_stopped() {
            return true;
        }

        self.model.stats().note_depth(hashed.depth);
        let own = &mut *self.thread_state();
        let verdict = self.model.judge(&mut own.cache, &hashed.state, hashed.hash);
        self.model.count(&mut own.cache, verdict);

        own.visited += 1;
        if own.visited.is_multiple_of(FLUSH_INTERVAL) {
            self.model.flush_counts(&mut own.cache);
            own.grow_handed_over();
        }
        verdict.is_valid
    }
}

impl<M: SearchModel> Model for HashedModel<M> {
    type State = StateWithHash<M::State>;
    /// `None` if stateright already has the successor.
    type Action = Option<Transition<M>>;

    fn init_states(&self) -> Vec<Self::State> {
        let with_hash = |state| StateWithHash {
            hash: self.model.fingerprint(&state),
            state,
            depth: 1,
        };
        let states = self.model.init_states();
        states.into_iter().map(with_hash).collect()
    }

    fn actions(&self, from: &Self::State, transitions: &mut Vec<Self::Action>) {
        let ThreadState {
            cache,
            actions,
            changes,
            handed_over,
            ..
        } = &mut *self.thread_state();
        let StateWithHash { state, hash, .. } = from;

        self.model.list_actions(cache, state, *hash, actions);
        // Compute all fingerprints first, so that their slots are in the processor's cache by the
        // time that the loop below tests them.
        let keep = |next: StateHash, change| {
            handed_over.prefetch(next.all);
            changes.push((next, change));
        };
        self.model.changes(cache, state, *hash, actions, keep);

        // stateright records a path as positions among the actions, so a known successor keeps its
        // position as `None`.
        let is_searching = !self.is_over.load(Ordering::Relaxed);
        for (action, (hash, change)) in actions.drain(..).zip(changes.drain(..)) {
            let is_known = is_searching && handed_over.test_and_set(hash.all);
            if is_known {
                transitions.push(None);
                continue;
            }
            transitions.push(Some(Transition {
                action,
                change,
                hash,
            }));
        }
    }

    fn next_state(&self, from: &Self::State, transition: Self::Action) -> Option<Self::State> {
        let Transition {
            action,
            change,
            hash,
        } = transition?;
        let cache = &mut self.thread_state().cache;
        let state = self
            .model
            .build(cache, &from.state, from.hash, &action, change);
        debug_assert_eq!(hash, self.model.fingerprint(&state), "{from:?} {action:?}");
        let depth = from.depth + 1;
        Some(StateWithHash { state, hash, depth })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(PROPERTY, Self::judge_and_count)]
    }
}

impl<M: SearchModel, C: Checker<HashedModel<M>>> RunningSearch<M> for DepthFirstSearch<C> {
    fn threads(&mut self) -> Vec<JoinHandle<()>> {
        self.0.handles()
    }

    fn counts(&self) -> StateCounts {
        StateCounts {
            // stateright's count lacks the successors that were not built again. Count the first
            // state, and one successor for each action.
            generated: 1 + self.0.model().model.stats().action_count(),
            unique: self.0.unique_state_count() as u64,
            depth: self.0.max_depth() as u64,
        }
    }

    fn finish(&self) {
        let hashed = self.0.model();
        hashed.is_over.store(true, Ordering::Relaxed);
        for own in &hashed.threads {
            hashed.model.flush_counts(&mut own.lock().cache);
        }
    }

    fn path(&self) -> Option<Vec<M::Step>> {
        let path = self.0.discoveries().into_values().next()?;
        let steps = path
            .into_vec()
            .into_iter()
            .filter_map(|(from, transition)| {
                Some(M::replay_step(&from.state, &transition.flatten()?.action))
            });
        Some(steps.collect())
    }
}

impl<S> Hash for StateWithHash<S> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.hash.all);
    }
}

impl<M: SearchModel> Clone for Transition<M> {
    fn clone(&self) -> Self {
        Transition {
            action: self.action.clone(),
            change: self.change.clone(),
            ..*self
        }
    }
}

/// The action determines the rest.
impl<M: SearchModel> PartialEq for Transition<M> {
    fn eq(&self, other: &Self) -> bool {
        self.action == other.action
    }
}

impl<M: SearchModel> fmt::Debug for Transition<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.action.fmt(f)
    }
}
