//! Runs searches and reports honestly how they ended.
//!
//! stateright calls a search done even after a time-out, and ignores panics of threads that nobody
//! joins. Here a search is exhaustive only if every thread ended normally and no limit was reached.

use std::fmt::Debug;
use std::hash::Hash;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::Checker;

use crate::check::CheckError;
use crate::engine::{Checkpoint, Compact, Engine, Print, Spill};
use crate::panics::caught;
use crate::tally::{Coverage, Tally};
use crate::watch::{Limits, Stop, Watch};

/// The order in which states are expanded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Depth-first: little memory, long paths.
    DepthFirst,
    /// Breadth-first: much memory. With one thread, the first violation has a shortest path.
    BreadthFirst,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) engine: Engine,
    pub(crate) order: Order,
    pub(crate) threads: usize,
    /// The longest path. Only sound for [`Order::BreadthFirst`] with one thread.
    pub(crate) actions_max: Option<usize>,
    pub(crate) limits: Limits,
    /// A longer path means that the state space is infinite.
    pub(crate) depth_max: u64,
    pub(crate) checkpoint: Option<Checkpoint>,
    pub(crate) spill: Option<Spill>,
}

#[derive(Clone, Copy)]
pub(crate) struct Shown {
    pub(crate) is_right: bool,
    /// A bit set of the goals that it reaches.
    pub(crate) goals: u16,
    /// A bit set of the recovery properties that need a path from it.
    pub(crate) asks: u32,
}

pub(crate) trait Explored:
    stateright::Model<
        State: Clone + Debug + Hash + PartialEq + Send + Sync,
        Action: Clone + Debug + PartialEq + Send + Sync,
    > + Send
    + Sync
    + 'static
{
    /// An action in terms that also identify it in other states.
    type Deed;

    /// The cache of a thread.
    type Recall: Default;

    /// The effect of an action, if possible without building the successor.
    type Change;

    /// Observations to save with the search, besides the counters.
    type Noticed: Serialize + DeserializeOwned;

    fn tally(&self) -> &Arc<Tally>;

    fn deed(state: &Self::State, action: &Self::Action) -> Self::Deed;

    fn fingerprint(&self, state: &Self::State) -> Print;

    fn judge(&self, recall: &mut Self::Recall, state: &Self::State, print: Print) -> Shown;

    fn count(&self, recall: &mut Self::Recall, shown: Shown);

    fn offers(
        &self,
        _: &mut Self::Recall,
        state: &Self::State,
        _: Print,
        actions: &mut Vec<Self::Action>,
    ) {
        self.actions(state, actions);
    }

    /// Reports the effect of each action, with the fingerprint of the successor.
    fn changes(
        &self,
        recall: &mut Self::Recall,
        state: &Self::State,
        print: Print,
        actions: &[Self::Action],
        each: impl FnMut(Print, Self::Change),
    );

    fn build(
        &self,
        recall: &mut Self::Recall,
        state: &Self::State,
        print: Print,
        action: &Self::Action,
        change: Self::Change,
    ) -> Self::State;

    fn settle(&self, _: &mut Self::Recall) {}

    fn noticed(&self) -> Self::Noticed;

    fn resume(&self, noticed: Self::Noticed);
}

pub(crate) trait Underway<M: Explored> {
    /// The threads that were not returned yet.
    fn threads(&mut self) -> Vec<JoinHandle<()>>;

    fn counts(&self) -> Counts;

    fn path(&self) -> Option<Vec<M::Deed>>;

    fn relieve(&self) {}

    fn time_before(&self) -> Duration {
        Duration::ZERO
    }

    fn unkept(&self) -> Option<String> {
        None
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Counts {
    pub(crate) generated: u64,
    pub(crate) unique: u64,
    pub(crate) depth: u64,
}

struct Stateright<C>(C);

impl<M: Explored, C: Checker<M>> Underway<M> for Stateright<C> {
    fn threads(&mut self) -> Vec<JoinHandle<()>> {
        self.0.handles()
    }

    fn counts(&self) -> Counts {
        Counts {
            generated: self.0.state_count() as u64,
            unique: self.0.unique_state_count() as u64,
            depth: self.0.max_depth() as u64,
        }
    }

    fn path(&self) -> Option<Vec<M::Deed>> {
        let path = self.0.discoveries().into_values().next()?;
        let steps = path.into_vec().into_iter();
        let deeds = steps.filter_map(|(state, action)| Some(M::deed(&state, &action?)));
        Some(deeds.collect())
    }
}

/// How a search ended.
pub(crate) struct Found {
    pub(crate) counts: Counts,
    pub(crate) memory_peak: Option<u64>,
    pub(crate) stop: Option<Stop>,
    pub(crate) coverage: Coverage,
    pub(crate) time_before: Duration,
}

/// The end of a search, and the path to a violation if there is one.
type Searched<M> = Result<(Found, Option<Vec<<M as Explored>::Deed>>), CheckError>;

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
    /// Whether the last attempt to save the search failed.
    pub is_unkept: bool,
}

/// The phase of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Visiting every state.
    Exploring,
    /// Looking for a shorter path to a violation.
    Shortening,
}

pub(crate) fn search<M: Explored>(
    model: M,
    plan: Plan,
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Searched<M> {
    let tally = Arc::clone(model.tally());
    let is_compact = plan.engine == Engine::Compact;
    if is_compact && plan.order == Order::DepthFirst && plan.actions_max.is_none() {
        return follow(Compact::spawn(model, &plan)?, &plan, &tally, progress);
    }
    let mut builder = model.checker().threads(plan.threads);
    if let Some(actions) = plan.actions_max {
        // stateright drops states at this depth before it judges them, and the first state has
        // depth 1.
        builder = builder.target_max_depth(actions + 2);
    }
    match plan.order {
        Order::DepthFirst => follow(Stateright(builder.spawn_dfs()), &plan, &tally, progress),
        Order::BreadthFirst => follow(Stateright(builder.spawn_bfs()), &plan, &tally, progress),
    }
}

/// Reports the progress of a search until its threads end, and stops it at a limit.
fn follow<M: Explored>(
    mut search: impl Underway<M>,
    plan: &Plan,
    tally: &Tally,
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Searched<M> {
    let (begin, before) = (Instant::now(), search.counts().unique);
    let mut watch = Watch::new(plan.limits);
    let mut stop = None;
    let threads = search.threads();
    while threads.iter().any(|thread| !thread.is_finished()) {
        search.relieve();
        let met = watch.look();
        let (counts, seconds) = (search.counts(), begin.elapsed().as_secs_f64());
        let shown = progress(Progress {
            phase: match plan.order {
                Order::DepthFirst => Phase::Exploring,
                Order::BreadthFirst => Phase::Shortening,
            },
            states_generated: counts.generated,
            states_unique: counts.unique,
            queue: counts.unique.saturating_sub(tally.judged_count()),
            rate: counts.unique.saturating_sub(before) as f64 / seconds.max(1e-6),
            memory: watch.memory_peak,
            is_unkept: search.unkept().is_some(),
        });
        let asked = shown.is_break().then_some(Stop::Asked);
        let deep = (counts.depth > plan.depth_max).then_some(Stop::Depth);
        stop = stop.or(met).or(asked).or(deep);
        if stop.is_some() {
            tally.set_stopped(true);
        }
    }
    for thread in threads {
        let joined = thread.join();
        joined.map_err(|_| CheckError::Search("a search thread panicked".into()))?;
    }
    watch.check();
    if let Some(why) = search.unkept() {
        return Err(CheckError::Search(why));
    }
    let found = Found {
        counts: search.counts(),
        memory_peak: watch.memory_peak,
        stop,
        coverage: tally.coverage(),
        time_before: search.time_before(),
    };
    // Paths are found by running the model again, which needs its actions.
    tally.set_stopped(false);
    Ok((found, caught(|| search.path()).map_err(CheckError::Search)?))
}
