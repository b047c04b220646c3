//! The two engines of a depth-first search. The default is stateright, which gets the model through
//! `hashed_model.rs`. The other, `compact`, is a loop of our own that can use the disk.
//!
//! That loop takes the latest state from the *frontier*, the states that wait to be expanded, and
//! checks its properties (*judge*). It computes the *change* that each action makes, and builds
//! only the successors that it has not visited:
//!
//! ```text
//!   frontier --latest--> judge --> actions --> changes --new ones--> build --> frontier
//!                                                 |
//!                                               visited
//! ```
//!
//! | file | content |
//! |---|---|
//! | `hashed_model.rs` | the model as stateright gets it |
//! | `visited.rs` | the fingerprints of all visited states, in one table |
//! | `spill.rs` | fingerprints that do not fit in memory, in files |
//! | `frontier.rs` | the waiting states of each thread, and how threads share them |
//! | `worker.rs` | the work of one thread |
//! | `checkpoint.rs` | the saved search |
//! | `cluster.rs`, `thread_cache.rs` | the cluster model's side of both engines, and each thread's cache |
//! | `pages.rs` | memory for the tables |
//! | `fingerprint.rs` | incremental fingerprints |
//!
//! Both engines visit the same states, with one thread even in the same order. Both know the
//! fingerprint of a successor before it is built ([`crate::state::delta`]).
//!
//! This file starts, saves and resumes a `compact` search. That engine remembers a path only as the
//! fingerprints of its states. To get the steps of a counterexample, or the waiting states of a
//! saved search, it runs the model again and picks the successor with each fingerprint.

mod checkpoint;
mod cluster;
mod fingerprint;
mod frontier;
mod hashed_model;
mod pages;
mod spill;
mod thread_cache;
mod visited;
mod worker;

use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Builder, JoinHandle};
use std::time::{Duration, Instant};

use self::checkpoint::SavedSearch;
pub(crate) use self::checkpoint::{BUILD, Checkpoint};
pub(crate) use self::cluster::ThreadCache;
pub(crate) use self::fingerprint::StateHash;
use self::frontier::{Frontier, HashPath, WorkStack};
pub(crate) use self::hashed_model::HashedModel;
pub(crate) use self::spill::SpillConfig;
pub(crate) use self::thread_cache::DirectCache;
use self::visited::VisitedSet;
use crate::checking::check::CheckResult;
use crate::checking::search::{RunningSearch, SearchConfig, SearchModel, StateCounts};
use parking_lot::Mutex;
use tribunal_histories::named_enum;

/// The least time between two saves of a search.
const SAVE_INTERVAL: Duration = match cfg!(test) {
    true => Duration::from_millis(1),
    false => Duration::from_secs(180),
};

/// The least time between two saves, as a multiple of the time that a save takes.
const SAVE_FACTOR: u32 = 20;

named_enum! {
    /// The engine that explores a model.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub enum Engine {
        /// The model checker stateright.
        #[default]
        Stateright = "stateright",
        /// Tribunal's own loop, which can save a search and spill it to disk. Breadth-first searches
        /// use stateright anyway.
        Compact = "compact",
    }
}

/// A running search of the engine `compact`.
pub(crate) struct CompactSearch<M: SearchModel> {
    shared: Arc<SearchShared<M>>,
    main_thread: Option<JoinHandle<()>>,
}

type HashedState<M> = (<M as stateright::Model>::State, StateHash);

/// The data that all threads of a `compact` search share.
struct SearchShared<M: SearchModel> {
    model: M,
    visited: VisitedSet,
    /// The number of states that were reached, including repeats.
    generated: AtomicU64,
    /// The greatest depth so far.
    depth: AtomicU64,
    /// The path to the first violation.
    violation: OnceLock<HashPath>,
    /// The file in which the search is saved, if the user has asked for that.
    checkpoint: Option<Checkpoint>,
    /// The time at which this process began or resumed the search.
    begin: Instant,
    /// The time that a resumed search had taken when it was saved.
    time_before: Duration,
    /// The error of the latest save, if it failed.
    save_error: Mutex<Option<String>>,
}

impl<M: SearchModel> CompactSearch<M> {
    pub(crate) fn spawn(model: M, config: &SearchConfig) -> CheckResult<Self> {
        let threads = config.threads;
        let mut shared = SearchShared {
            visited: VisitedSet::new(threads, config.spill.clone()),
            generated: AtomicU64::new(0),
            depth: AtomicU64::new(0),
            violation: OnceLock::new(),
            checkpoint: config.checkpoint.clone(),
            begin: Instant::now(),
            time_before: Duration::ZERO,
            save_error: Mutex::new(None),
            model,
        };
        let stacks = match shared.resume()? {
            Some(stacks) => stacks,
            None => vec![shared.first_stack()],
        };
        let shared = Arc::new(shared);
        let main_thread = {
            let shared = Arc::clone(&shared);
            let thread = Builder::new().name("compact".into());
            thread.spawn(move || shared.run_workers(threads, stacks))
        };
        Ok(CompactSearch {
            main_thread: Some(main_thread.expect("the system has room for a thread")),
            shared,
        })
    }
}

impl<M: SearchModel> RunningSearch<M> for CompactSearch<M> {
    fn threads(&mut self) -> Vec<JoinHandle<()>> {
        self.main_thread.take().into_iter().collect()
    }

    fn counts(&self) -> StateCounts {
        StateCounts {
            generated: self.shared.generated.load(Ordering::Relaxed),
            unique: self.shared.visited.len(),
            depth: self.shared.depth.load(Ordering::Relaxed),
        }
    }

    fn path(&self) -> Option<Vec<M::Step>> {
        Some(self.shared.rebuild_path(self.shared.violation.get()?))
    }

    fn check_memory(&self) {
        self.shared.visited.check_memory();
    }

    fn time_before(&self) -> Duration {
        self.shared.time_before
    }

    fn save_error(&self) -> Option<String> {
        // A violation matters more than a failed save.
        if self.shared.violation.get().is_some() {
            return None;
        }
        // A failure to spill `visited` to disk is reported in the same way.
        let error = self.shared.save_error.lock();
        error.as_ref().or(self.shared.visited.error()).cloned()
    }
}

impl<M: SearchModel> SearchShared<M> {
    fn first_stack(&self) -> WorkStack<M::State> {
        let (first, hash) = self.first_state();
        // `open` locks the table for inserting. `all` is the hash of the whole state.
        self.visited.open().insert(hash.all);
        self.generated.store(1, Ordering::Relaxed);
        let mut stack = WorkStack::new();
        stack.push(first, hash);
        stack
    }

    /// Loads the checkpoint, if there is one, and returns its stacks of waiting states.
    fn resume(&mut self) -> CheckResult<Option<Vec<WorkStack<M::State>>>> {
        let Some(checkpoint) = &self.checkpoint else {
            return Ok(None);
        };
        // `Facts` are the model's own observations, such as the results of its liveness checks.
        let Some(saved) = checkpoint.read::<M::Facts>(&mut self.visited)? else {
            return Ok(None);
        };
        // The file has only fingerprints, so run the model again to rebuild the states.
        let mut cache = M::Cache::default();
        let stacks = saved.stacks.iter().map(|stack| {
            // `from` is the previous state on the path, and `wanted` the next fingerprint.
            WorkStack::restore(stack, |from, wanted| match from {
                None => Some(self.first_state()).filter(|(_, hash)| hash.all == wanted),
                Some(from) => Some(self.find_successor(&mut cache, from, wanted)?.1),
            })
        });
        let Some(stacks) = stacks.collect() else {
            let why = "the model does not do again what it did";
            return Err(checkpoint.resume_error(why.into()));
        };
        self.time_before = saved.time;
        *self.generated.get_mut() = saved.generated;
        *self.depth.get_mut() = saved.depth;
        self.visited.set_len(saved.unique);
        self.model.stats().resume(&saved.stats);
        self.model.resume(saved.facts);
        Ok(Some(stacks))
    }

    /// Runs the threads until no state waits or the search is over, and saves it from time to time.
    fn run_workers(&self, threads: usize, mut stacks: Vec<WorkStack<M::State>>) {
        let mut work_time = SAVE_INTERVAL;
        while !stacks.is_empty() {
            // The workers stop for each save, and new workers continue with their stacks.
            let next_save = self.checkpoint.as_ref().map(|_| Instant::now() + work_time);
            let frontier = Frontier::new(threads, stacks);
            thread::scope(|scope| {
                let workers = (0..threads).map(|number| {
                    let thread = Builder::new().name(format!("compact-{number}"));
                    let spawned =
                        thread.spawn_scoped(scope, || self.run_worker(&frontier, next_save));
                    spawned.expect("the system has room for a thread")
                });
                // Collect the workers, so that all of them start before the first is joined.
                for thread in workers.collect::<Vec<_>>() {
                    thread.join().unwrap_or_else(|panic| resume_unwind(panic));
                }
            });
            stacks = frontier.into_stacks();
            if self.violation.get().is_some() || self.visited.error().is_some() {
                return;
            }

            let save_began = Instant::now();
            self.save_checkpoint(&stacks);
            work_time = SAVE_INTERVAL.max(save_began.elapsed() * SAVE_FACTOR);
            if self.is_stopped() {
                return;
            }
        }
    }

    fn save_checkpoint(&self, stacks: &[WorkStack<M::State>]) {
        let Some(checkpoint) = &self.checkpoint else {
            return;
        };
        let saved = SavedSearch {
            time: self.time_before + self.begin.elapsed(),
            generated: self.generated.load(Ordering::Relaxed),
            unique: self.visited.len(),
            stored: self.visited.stored_count(),
            depth: self.depth.load(Ordering::Relaxed),
            stats: self.model.stats().save(),
            facts: self.model.saved_facts(),
            stacks: stacks.iter().map(WorkStack::save).collect(),
        };
        let failed = checkpoint.write(&saved, &self.visited).err();
        // Once the search has finished, its verdict matters more than its file.
        let failed = failed.filter(|_| !stacks.is_empty());
        *self.save_error.lock() = failed.map(|error| checkpoint.save_error(&error));
    }

    fn is_stopped(&self) -> bool {
        self.model.stats().is_stopped()
    }

    /// Recomputes the steps that lead from each fingerprint to the next.
    fn rebuild_path(&self, fingerprints: &HashPath) -> Vec<M::Step> {
        let mut cache = M::Cache::default();
        let mut last = self.first_state();
        let path = fingerprints[1..].iter().map(|wanted| {
            let step = self.find_successor(&mut cache, &last, *wanted);
            let (step, next) = step.expect("an action that leads to the next state");
            last = next;
            step
        });
        path.collect()
    }

    /// Finds the successor with the fingerprint `wanted`, and the step that leads to it.
    fn find_successor(
        &self,
        cache: &mut M::Cache,
        (state, hash): &HashedState<M>,
        wanted: u64,
    ) -> Option<(M::Step, HashedState<M>)> {
        let mut actions = Vec::new();
        self.model.actions(state, &mut actions);
        let mut changes = Vec::new();
        let push = |hash, change| changes.push((hash, change));
        self.model.changes(cache, state, *hash, &actions, push);
        let mut steps = actions.iter().zip(changes);
        let (action, (next, change)) = steps.find(|(_, (hash, _))| hash.all == wanted)?;
        let built = self.model.build(cache, state, *hash, action, change);
        Some((M::replay_step(state, action), (built, next)))
    }

    fn first_state(&self) -> HashedState<M> {
        let mut states = self.model.init_states();
        let first = states.pop().expect("a model has a first state");
        let hash = self.model.fingerprint(&first);
        (first, hash)
    }
}

/// Begins to load `value` into the processor's cache. The hash tables of the child modules use this
/// ahead of a lookup.
fn prefetch<T>(value: *const T) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch reads nothing that the program could notice.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(value.cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = value;
}
