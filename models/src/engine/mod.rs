//! A depth-first search loop for large state spaces.
//!
//! ```text
//!   frontier --latest--> judge --> actions --> changes --new ones--> build --> frontier
//!                                                 |
//!                                                seen
//! ```
//!
//! | file | content |
//! |---|---|
//! | `seen.rs` | the fingerprints of all visited states, in one table |
//! | `spill.rs` | fingerprints that do not fit in memory, in files |
//! | `frontier.rs` | the waiting states of each thread, and how threads share them |
//! | `worker.rs` | the work of one thread |
//! | `checkpoint.rs` | the saved search |
//! | `cluster.rs`, `recent.rs` | the cluster model's side of the loop, and each thread's cache |
//! | `pages.rs` | memory for the tables |
//! | `fingerprint.rs` | incremental fingerprints |
//!
//! It visits the same states as stateright, with one thread even in the same order, but at a lower
//! cost. The fingerprint of a successor is known before it is built ([`crate::change`]), and states
//! carry no paths: a path is recomputed from its fingerprints.

mod checkpoint;
mod cluster;
mod fingerprint;
mod frontier;
mod pages;
mod recent;
mod seen;
mod spill;
mod worker;

use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, Builder, JoinHandle};
use std::time::{Duration, Instant};

pub(crate) use self::checkpoint::Checkpoint;
use self::checkpoint::Kept;
pub(crate) use self::cluster::Recall;
pub(crate) use self::fingerprint::Print;
use self::frontier::{Frontier, Stack, Trail};
pub(crate) use self::recent::Recent;
use self::seen::Seen;
pub(crate) use self::spill::Spill;
use crate::check::CheckError;
use crate::search::{Counts, Explored, Plan, Underway};
use crate::store::lock;
use tribunal_histories::named_enum;

const KEPT_EVERY: Duration = match cfg!(test) {
    true => Duration::from_millis(1),
    false => Duration::from_secs(180),
};

/// The least time between two saves, as a multiple of the time that one takes.
const KEPT_SELDOM: u32 = 20;

named_enum! {
    /// The engine that explores a model.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub enum Engine {
        /// stateright, the reference for the other engine.
        #[default]
        Stateright = "stateright",
        /// Tribunal's own loop, for large state spaces. Breadth-first searches use stateright anyway.
        Compact = "compact",
    }
}

pub(crate) struct Compact<M: Explored> {
    common: Arc<Common<M>>,
    conductor: Option<JoinHandle<()>>,
}

type Printed<M> = (<M as stateright::Model>::State, Print);

struct Common<M: Explored> {
    model: M,
    seen: Seen,
    generated: AtomicU64,
    depth: AtomicU64,
    /// The path to the first violation.
    found: OnceLock<Trail>,
    checkpoint: Option<Checkpoint>,
    begin: Instant,
    time_before: Duration,
    unkept: Mutex<Option<String>>,
}

impl<M: Explored> Compact<M> {
    pub(crate) fn spawn(model: M, plan: &Plan) -> Result<Self, CheckError> {
        let threads = plan.threads;
        let mut common = Common {
            seen: Seen::new(threads, plan.spill.clone()),
            generated: AtomicU64::new(0),
            depth: AtomicU64::new(0),
            found: OnceLock::new(),
            checkpoint: plan.checkpoint.clone(),
            begin: Instant::now(),
            time_before: Duration::ZERO,
            unkept: Mutex::new(None),
            model,
        };
        let stacks = match common.resume()? {
            Some(stacks) => stacks,
            None => vec![common.begin()],
        };
        let common = Arc::new(common);
        let conductor = {
            let common = Arc::clone(&common);
            let thread = Builder::new().name("compact".into());
            thread.spawn(move || common.conduct(threads, stacks))
        };
        Ok(Compact {
            conductor: Some(conductor.expect("the system has room for a thread")),
            common,
        })
    }
}

impl<M: Explored> Underway<M> for Compact<M> {
    fn threads(&mut self) -> Vec<JoinHandle<()>> {
        self.conductor.take().into_iter().collect()
    }

    fn counts(&self) -> Counts {
        Counts {
            generated: self.common.generated.load(Ordering::Relaxed),
            unique: self.common.seen.len(),
            depth: self.common.depth.load(Ordering::Relaxed),
        }
    }

    fn path(&self) -> Option<Vec<M::Deed>> {
        Some(self.common.retrace(self.common.found.get()?))
    }

    fn relieve(&self) {
        self.common.seen.relieve();
    }

    fn time_before(&self) -> Duration {
        self.common.time_before
    }

    fn unkept(&self) -> Option<String> {
        if self.common.found.get().is_some() {
            return None;
        }
        let unkept = lock(&self.common.unkept);
        unkept.as_ref().or(self.common.seen.trouble()).cloned()
    }
}

impl<M: Explored> Common<M> {
    fn begin(&self) -> Stack<M::State> {
        let (first, print) = self.first();
        self.seen.open().insert(print.all);
        self.generated.store(1, Ordering::Relaxed);
        let mut stack = Stack::new();
        stack.push(first, print);
        stack
    }

    fn resume(&mut self) -> Result<Option<Vec<Stack<M::State>>>, CheckError> {
        let Some(checkpoint) = &self.checkpoint else {
            return Ok(None);
        };
        let Some(kept) = checkpoint.read::<M::Noticed>(&mut self.seen)? else {
            return Ok(None);
        };
        let mut recall = M::Recall::default();
        let stacks = kept.stacks.iter().map(|trails| {
            Stack::along(trails, |from, wanted| match from {
                None => Some(self.first()).filter(|(_, print)| print.all == wanted),
                Some(from) => Some(self.step(&mut recall, from, wanted)?.1),
            })
        });
        let Some(stacks) = stacks.collect() else {
            let why = "the model does not do again what it did";
            return Err(checkpoint.refused(why.into()));
        };
        self.time_before = kept.time;
        *self.generated.get_mut() = kept.generated;
        *self.depth.get_mut() = kept.depth;
        self.seen.count_as(kept.unique);
        self.model.tally().resume(&kept.tally);
        self.model.resume(kept.noticed);
        Ok(Some(stacks))
    }

    /// Runs the threads until no state waits or the search is over, and saves it from time to time.
    fn conduct(&self, threads: usize, mut stacks: Vec<Stack<M::State>>) {
        let mut pause = KEPT_EVERY;
        while !stacks.is_empty() {
            let until = self.checkpoint.as_ref().map(|_| Instant::now() + pause);
            let frontier = Frontier::new(threads, stacks);
            thread::scope(|scope| {
                let threads = (0..threads).map(|number| {
                    let thread = Builder::new().name(format!("compact-{number}"));
                    let spawned = thread.spawn_scoped(scope, || self.work(&frontier, until));
                    spawned.expect("the system has room for a thread")
                });
                for thread in threads.collect::<Vec<_>>() {
                    thread.join().unwrap_or_else(|panic| resume_unwind(panic));
                }
            });
            stacks = frontier.into_stacks();
            if self.found.get().is_some() || self.seen.trouble().is_some() {
                return;
            }
            let begin = Instant::now();
            self.keep(&stacks);
            pause = KEPT_EVERY.max(begin.elapsed() * KEPT_SELDOM);
            if self.is_stopped() {
                return;
            }
        }
    }

    fn keep(&self, stacks: &[Stack<M::State>]) {
        let Some(checkpoint) = &self.checkpoint else {
            return;
        };
        let kept = Kept {
            time: self.time_before + self.begin.elapsed(),
            generated: self.generated.load(Ordering::Relaxed),
            unique: self.seen.len(),
            held: self.seen.held(),
            depth: self.depth.load(Ordering::Relaxed),
            tally: self.model.tally().kept(),
            noticed: self.model.noticed(),
            stacks: stacks.iter().map(Stack::trails).collect(),
        };
        let failed = checkpoint.write(&kept, &self.seen).err();
        // After the search, its verdict matters more than its file.
        let failed = failed.filter(|_| !stacks.is_empty());
        *lock(&self.unkept) = failed.map(|error| checkpoint.unkept(&error));
    }

    fn is_stopped(&self) -> bool {
        self.model.tally().is_stopped()
    }

    /// The actions that lead from one fingerprint to the next.
    fn retrace(&self, trail: &Trail) -> Vec<M::Deed> {
        let mut recall = M::Recall::default();
        let mut last = self.first();
        let deeds = trail[1..].iter().map(|wanted| {
            let step = self.step(&mut recall, &last, *wanted);
            let (deed, next) = step.expect("an action that leads to the next state");
            last = next;
            deed
        });
        deeds.collect()
    }

    fn step(
        &self,
        recall: &mut M::Recall,
        (state, print): &Printed<M>,
        wanted: u64,
    ) -> Option<(M::Deed, Printed<M>)> {
        let mut actions = Vec::new();
        self.model.actions(state, &mut actions);
        let mut changes = Vec::new();
        self.model
            .changes(recall, state, *print, &actions, |print, change| {
                changes.push((print, change));
            });
        let mut steps = actions.iter().zip(changes);
        let (action, (next, change)) = steps.find(|(_, (print, _))| print.all == wanted)?;
        let built = self.model.build(recall, state, *print, action, change);
        Some((M::deed(state, action), (built, next)))
    }

    fn first(&self) -> Printed<M> {
        let mut states = self.model.init_states();
        let first = states.pop().expect("a model has a first state");
        let print = self.model.fingerprint(&first);
        (first, print)
    }
}

fn prefetch<T>(value: &T) {
    #[cfg(target_arch = "x86_64")]
    // SAFETY: a prefetch reads nothing that the program could notice.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(std::ptr::from_ref(value).cast());
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = value;
}
