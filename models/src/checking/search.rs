//! Runs one search, enforces its limits, and reports how it ended.
//!
//! `search` takes a `SearchModel`, which is the state space, and starts one of three kinds of
//! `RunningSearch`:
//!
//! | order | engine | type |
//! |---|---|---|
//! | depth-first | `compact`, Tribunal's own | `CompactSearch` |
//! | depth-first | stateright | `HashedModel`, which spares stateright most of its hashing |
//! | breadth-first | always stateright | `BreadthFirstSearch` |
//!
//! `supervise` then reports the `Progress` until the threads end, and returns a `SearchEnd`. To
//! stop a search at a limit, it sets a flag in the shared `SearchStats`. The model then offers no
//! more actions, so the threads run out of work.
//!
//! stateright calls a search done even after a time-out, and ignores panics of threads that nobody
//! joins. Here a search is exhaustive only if every thread ended normally and no limit was reached.

use std::fmt::Debug;
use std::hash::Hash;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::Checker;

use crate::checking::check::{CheckError, CheckResult};
use crate::checking::limits::{LimitMonitor, Limits, Stop};
use crate::checking::panics::catch_panic;
use crate::engine::{Checkpoint, CompactSearch, Engine, HashedModel, SpillConfig, StateHash};
use crate::results::coverage::{Coverage, SearchStats};

/// The order in which states are expanded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Depth-first: little memory, long paths.
    DepthFirst,
    /// Breadth-first: much memory. With one thread, the first violation has a shortest path.
    BreadthFirst,
}

#[derive(Clone, Debug)]
pub(crate) struct SearchConfig {
    pub(crate) engine: Engine,
    pub(crate) order: Order,
    pub(crate) threads: usize,
    /// Makes [`Order::BreadthFirst`] skip all paths with more actions. This is only sound with one
    /// thread. With several, a thread could reach a state by a longer path first, and the limit
    /// would then hide its successors.
    pub(crate) actions_max: Option<usize>,
    /// The phase that progress reports show.
    pub(crate) phase: Phase,
    /// The limits on time and memory.
    pub(crate) limits: Limits,
    /// The length of a path at which the whole search gives up. It is far more than the bounds can
    /// explain, so a longer path suggests that the state space is infinite.
    pub(crate) depth_max: u64,
    /// Saves the search, so that it can be resumed.
    pub(crate) checkpoint: Option<Checkpoint>,
    /// The place for the fingerprints of visited states once memory is short.
    pub(crate) spill: Option<SpillConfig>,
}

/// The result of evaluating the properties and goals in one state.
#[derive(Clone, Copy)]
pub(crate) struct StateVerdict {
    pub(crate) is_valid: bool,
    /// A bit set of the goals that the state reaches.
    pub(crate) goals: u16,
    /// A bit set of the liveness properties that apply to the state. Each has made a *query*: a
    /// small search for a path without faults to the state that it demands, such as one with a
    /// leader.
    pub(crate) queries: u32,
}

/// A stateright model with the further methods that the depth-first engines need.
///
/// Most successors of a state were visited before, so building and hashing each would be wasted.
/// An engine therefore expands a state in these steps:
///
/// 1. `judge` evaluates the properties and goals, and `count` counts the state.
/// 2. `list_actions` lists the enabled actions.
/// 3. `changes` computes the fingerprint of each successor, if possible without building it.
/// 4. `build` builds only the successors whose fingerprints seem new.
pub(crate) trait SearchModel:
    stateright::Model<
        State: Clone + Debug + Hash + PartialEq + Send + Sync,
        Action: Clone + Debug + PartialEq + Send + Sync,
    > + Send
    + Sync
    + 'static
{
    /// An action in a form that can be replayed in another state. For example, it names the message
    /// that it delivers, and not that message's position in the network.
    type Step;

    /// One thread's own counters, and any results that it remembers, such as recent verdicts.
    type Cache: Default + Send;

    /// The work that `changes` hands over to `build`. For a cluster, that is the change to its
    /// network. For a small state, it is the whole successor.
    type Change: Clone + Send + Sync;

    /// The findings that a checkpoint must save besides the counters, such as the results of
    /// queries.
    type Facts: Serialize + DeserializeOwned;

    /// The counters and the stop flag that all threads share.
    fn stats(&self) -> &Arc<SearchStats>;

    /// Converts an action into a step that can be replayed.
    fn replay_step(state: &Self::State, action: &Self::Action) -> Self::Step;

    fn fingerprint(&self, state: &Self::State) -> StateHash;

    /// Evaluates all properties and goals in a state.
    fn judge(&self, cache: &mut Self::Cache, state: &Self::State, hash: StateHash) -> StateVerdict;

    /// Adds a judged state to the counters.
    fn count(&self, cache: &mut Self::Cache, verdict: StateVerdict);

    fn list_actions(
        &self,
        _: &mut Self::Cache,
        state: &Self::State,
        _: StateHash,
        actions: &mut Vec<Self::Action>,
    ) {
        self.actions(state, actions);
    }

    /// Calls `each` for every action, in order, with the fingerprint of the successor.
    fn changes(
        &self,
        cache: &mut Self::Cache,
        state: &Self::State,
        hash: StateHash,
        actions: &[Self::Action],
        each: impl FnMut(StateHash, Self::Change),
    );

    /// Builds the successor of `state` from a change that `changes` reported.
    fn build(
        &self,
        cache: &mut Self::Cache,
        state: &Self::State,
        hash: StateHash,
        action: &Self::Action,
        change: Self::Change,
    ) -> Self::State;

    /// Moves a thread's own counts to `stats`.
    fn flush_counts(&self, _: &mut Self::Cache) {}

    fn saved_facts(&self) -> Self::Facts;

    /// Restores the result of `saved_facts` from a checkpoint.
    fn resume(&self, facts: Self::Facts);
}

/// A search whose threads are running, on any engine.
pub(crate) trait RunningSearch<M: SearchModel> {
    /// Hands over the handles of the search's threads, each only once.
    fn threads(&mut self) -> Vec<JoinHandle<()>>;

    fn counts(&self) -> StateCounts;

    /// Returns the path to a violation, if one was found.
    fn path(&self) -> Option<Vec<M::Step>>;

    /// Lets the engine move fingerprints to disk if memory is short. Called between progress
    /// reports.
    fn check_memory(&self) {}

    /// Called once, after all threads have ended.
    fn finish(&self) {}

    /// Returns the time that a resumed search took before it was saved.
    fn time_before(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the reason why the search could not be saved, if it could not.
    fn save_error(&self) -> Option<String> {
        None
    }
}

#[derive(Clone, Copy)]
pub(crate) struct StateCounts {
    /// The number of states that were reached, including repeats.
    pub(crate) generated: u64,
    pub(crate) unique: u64,
    /// The length of the longest path so far.
    pub(crate) depth: u64,
}

/// A breadth-first search by stateright. Unlike the depth-first one, it does not use `HashedModel`,
/// so it builds and hashes every successor.
struct BreadthFirstSearch<C>(C);

impl<M: SearchModel, C: Checker<M>> RunningSearch<M> for BreadthFirstSearch<C> {
    fn threads(&mut self) -> Vec<JoinHandle<()>> {
        self.0.handles()
    }

    fn counts(&self) -> StateCounts {
        StateCounts {
            generated: self.0.state_count() as u64,
            unique: self.0.unique_state_count() as u64,
            depth: self.0.max_depth() as u64,
        }
    }

    fn path(&self) -> Option<Vec<M::Step>> {
        let path = self.0.discoveries().into_values().next()?;
        let steps = path.into_vec().into_iter();
        let steps = steps.filter_map(|(state, action)| Some(M::replay_step(&state, &action?)));
        Some(steps.collect())
    }
}

/// The counts and the stop reason of a finished search.
pub(crate) struct SearchEnd {
    pub(crate) counts: StateCounts,
    pub(crate) memory_peak: Option<u64>,
    /// The reason why the search was stopped early, if it was.
    pub(crate) stop: Option<Stop>,
    pub(crate) coverage: Coverage,
    pub(crate) time_before: Duration,
}

/// The end of a search, and the path to a violation if there is one.
pub(crate) type SearchOutput<M> = CheckResult<(SearchEnd, Option<Vec<<M as SearchModel>::Step>>)>;

/// The progress of a search.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The current phase.
    pub phase: Phase,
    /// Generated states so far.
    pub states_generated: u64,
    /// Unique states so far.
    pub states_unique: u64,
    /// Unique states that wait to be expanded.
    pub queue: u64,
    /// Unique states per second in this phase.
    pub rate: f64,
    /// The memory use of the process, in bytes.
    pub memory: Option<u64>,
    /// True if the last attempt to save the search failed, so that its progress is not kept.
    pub is_unkept: bool,
}

/// Receives the progress of a search, and may stop it.
pub(crate) type OnProgress<'a, P = Progress> = &'a mut dyn FnMut(P) -> ControlFlow<()>;

/// The phase of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Visiting every state.
    Exploring,
    /// Looking for a shorter path to a violation.
    Shortening,
}

/// Searches a model with the configured engine, and waits for the end.
pub(crate) fn search<M: SearchModel>(
    model: M,
    config: SearchConfig,
    progress: OnProgress<'_>,
) -> SearchOutput<M> {
    let stats = Arc::clone(model.stats());
    match (config.order, config.engine) {
        (Order::DepthFirst, Engine::Stateright) => {
            let search = HashedModel::spawn(model, config.threads);
            supervise(search, &config, &stats, progress)
        }
        (Order::DepthFirst, Engine::Compact) => {
            let search = CompactSearch::spawn(model, &config)?;
            supervise(search, &config, &stats, progress)
        }
        (Order::BreadthFirst, _) => {
            let mut builder = model.checker().threads(config.threads);
            if let Some(actions) = config.actions_max {
                // stateright drops states at this depth before it judges them, and the first state
                // has depth 1.
                builder = builder.target_max_depth(actions + 2);
            }
            let search = BreadthFirstSearch(builder.spawn_bfs());
            supervise(search, &config, &stats, progress)
        }
    }
}

/// Reports the progress of a search until its threads end, and stops it at a limit.
fn supervise<M: SearchModel>(
    mut search: impl RunningSearch<M>,
    config: &SearchConfig,
    stats: &SearchStats,
    progress: OnProgress<'_>,
) -> SearchOutput<M> {
    // A resumed search begins with states, which must not count for the rate.
    let (begin, unique_at_begin) = (Instant::now(), search.counts().unique);
    let mut monitor = LimitMonitor::new(config.limits);
    let mut stop = None;
    let ended = join_in_background(search.threads());
    let has_panicked = loop {
        search.check_memory();
        if let Ok(has_panicked) = ended.recv_timeout(monitor.next_pause()) {
            break has_panicked;
        }

        let limit = monitor.check();
        let (counts, seconds) = (search.counts(), begin.elapsed().as_secs_f64());
        let flow = progress(Progress {
            phase: config.phase,
            states_generated: counts.generated,
            states_unique: counts.unique,
            queue: counts.unique.saturating_sub(stats.judged_count()),
            rate: counts.unique.saturating_sub(unique_at_begin) as f64 / seconds.max(1e-6),
            memory: monitor.memory_peak,
            is_unkept: search.save_error().is_some(),
        });
        let asked = flow.is_break().then_some(Stop::Asked);
        let too_deep = (counts.depth > config.depth_max).then_some(Stop::Depth);
        // Keep the first reason, and keep looping until the threads have ended.
        stop = stop.or(limit).or(asked).or(too_deep);
        if stop.is_some() {
            stats.set_stopped(true);
        }
    };
    if has_panicked {
        return Err(CheckError::Search("a search thread panicked".into()));
    }
    // The model stops by itself at a limit on states. `Stop` has no variant for that, so it counts
    // as a request to stop. The caller reads the real reason from `stats`.
    if stats.is_stopped() {
        stop = stop.or(Some(Stop::Asked));
    }

    search.finish();
    // Update the peak memory use one last time.
    monitor.check();
    if let Some(why) = search.save_error() {
        return Err(CheckError::Search(why));
    }
    let end = SearchEnd {
        counts: search.counts(),
        memory_peak: monitor.memory_peak,
        stop,
        coverage: stats.coverage(),
        time_before: search.time_before(),
    };

    // The engine rebuilds the path to a violation by running the model again. A stopped model
    // offers no actions, so clear the flag first.
    stats.set_stopped(false);
    let path = catch_panic(|| search.path()).map_err(CheckError::Search)?;
    Ok((end, path))
}

/// Joins the threads in the background. The channel reports their end at once, and whether any
/// panicked. Most searches take only milliseconds, so polling for their end would leave a core
/// idle.
fn join_in_background(threads: Vec<JoinHandle<()>>) -> Receiver<bool> {
    let (sender, ended) = mpsc::channel();
    thread::spawn(move || {
        let panics = threads.into_iter().filter_map(|thread| thread.join().err());
        sender.send(panics.count() > 0)
    });
    ended
}
