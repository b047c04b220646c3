//! Runs many seeds on many threads, with a result that does not depend on the threads.
//!
//! Threads take seeds in order and finish in any order. Results are added up in order, up to the
//! first failing seed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::checking::limits::Stop;
use crate::checking::panics::catch_panic;
use crate::state::shared::content_hash;

use super::counts::Counts;
use super::liveness::UNJUDGED_HISTORY;
use super::seed::{Keeping, SimSetup, run};
use super::{OnSimProgress, Progress, Seeds};

/// The combined results of the seeds that ran.
#[derive(Default)]
pub(super) struct SeedTotals {
    /// The number of seeds that finished without gaps, including the failing one.
    pub(super) seeds: u64,
    pub(super) counts: Counts,
    /// A hash of all steps of these seeds, which is the same whenever they run.
    pub(super) digest: u64,
    /// The lowest seed that is known to violate a property.
    pub(super) failing: Option<u64>,
    /// The first seed whose history was too hard to judge.
    pub(super) unjudged: Option<u64>,
    /// The reason why some seeds did not run, unless that was a failing seed.
    pub(super) ended: Option<Stop>,
}

struct SeedResult {
    seed: u64,
    counts: Counts,
    digest: u64,
    failed: bool,
}

/// The state that the workers share: the next seed to take, and the finished results.
struct SeedQueue {
    seeds: Seeds,
    /// The position in `seeds` of the next seed to take.
    next_index: AtomicU64,
    /// The lowest seed known to fail, or `u64::MAX`. Later seeds need not run.
    failing: AtomicU64,
    stop: AtomicBool,
    /// Results that were not collected yet. Waking the collector for each would cost a twentieth of
    /// the time.
    finished: Mutex<Vec<SeedResult>>,
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn run_all(
    setup: &SimSetup<'_>,
    seeds: Seeds,
    threads: usize,
    deadline: Option<Instant>,
    progress: OnSimProgress<'_>,
) -> Result<SeedTotals, String> {
    let queue = SeedQueue {
        seeds,
        next_index: AtomicU64::new(0),
        failing: AtomicU64::new(u64::MAX),
        stop: AtomicBool::new(false),
        finished: Mutex::default(),
    };
    std::thread::scope(|scope| {
        // Nothing is sent: the channel closes when the last worker ends.
        let (running, all_ended) = channel();
        let workers: Vec<_> = (0..threads)
            .map(|_| {
                let (running, queue) = (running.clone(), &queue);
                scope.spawn(move || {
                    let _running = running;
                    catch_panic(|| queue.work(setup))
                })
            })
            .collect();
        drop(running);
        let totals = queue.collect(&all_ended, deadline, progress);
        for worker in workers {
            worker.join().map_err(|_| "a thread panicked")??;
        }
        Ok(totals)
    })
}

impl SeedQueue {
    /// The loop of one worker: takes seeds and simulates them, until no more are needed.
    fn work(&self, setup: &SimSetup<'_>) {
        while let Some(seed) = self
            .seeds
            .at(self.next_index.fetch_add(1, Ordering::Relaxed))
        {
            let is_needless = || {
                let follows_failure = self.failing.load(Ordering::Relaxed) < seed;
                follows_failure || self.stop.load(Ordering::Relaxed)
            };
            if is_needless() {
                return;
            }
            let Some(outcome) = run(setup, seed, Keeping::Nothing, &is_needless) else {
                return;
            };
            let failed = outcome.broken.is_some();
            if failed {
                self.failing.fetch_min(seed, Ordering::Relaxed);
            }
            let result = SeedResult {
                seed,
                counts: outcome.counts,
                digest: outcome.digest,
                failed,
            };
            self.finished.lock().push(result);
        }
    }

    /// Adds up the results in the order of their seeds, until all workers have ended.
    fn collect(
        &self,
        all_ended: &Receiver<Infallible>,
        deadline: Option<Instant>,
        progress: OnSimProgress<'_>,
    ) -> SeedTotals {
        let began = Instant::now();
        let (mut totals, mut out_of_order) = (SeedTotals::default(), BTreeMap::new());
        let mut stop_reason = None;
        loop {
            let have_all_ended =
                all_ended.recv_timeout(POLL_INTERVAL) != Err(RecvTimeoutError::Timeout);
            let finished = std::mem::take(&mut *self.finished.lock());
            out_of_order.extend(finished.into_iter().map(|result| (result.seed, result)));
            // Add results only in order, so that the totals do not depend on which thread was
            // faster.
            while totals.failing.is_none()
                && let Some(seed) = self.seeds.at(totals.seeds)
                && let Some(next) = out_of_order.remove(&seed)
            {
                totals.add(next);
            }
            if have_all_ended {
                break;
            }

            let flow = progress(totals.progress(began));
            let asked = flow.is_break().then_some(Stop::Asked);
            let late = deadline.is_some_and(|deadline| Instant::now() >= deadline);
            stop_reason = stop_reason.or(asked).or(late.then_some(Stop::Time));
            if stop_reason.is_some() {
                self.stop.store(true, Ordering::Relaxed);
            }
        }
        // A failing seed is reported even if an earlier one was not finished.
        let lowest = self.failing.load(Ordering::Relaxed);
        totals.failing = totals.failing.or((lowest < u64::MAX).then_some(lowest));
        // A limit only matters if it kept a seed from running.
        if totals.failing.is_none() && totals.seeds < self.seeds.count() {
            totals.ended = stop_reason;
        }
        totals
    }
}

impl SeedTotals {
    fn progress(&self, began: Instant) -> Progress {
        let seconds = began.elapsed().as_secs_f64().max(1e-6);
        Progress {
            seeds: self.seeds,
            steps: self.counts.steps,
            seeds_per_second: self.seeds as f64 / seconds,
            steps_per_second: self.counts.steps as f64 / seconds,
            shortening: false,
        }
    }

    fn add(&mut self, next: SeedResult) {
        self.seeds += 1;
        self.counts.add(&next.counts);
        self.digest = content_hash(self.digest, &next.digest);
        self.failing = next.failed.then_some(next.seed);
        // The counts are a public struct without a field for this, so it is stored among the goals.
        if next.counts.goals.contains_key(UNJUDGED_HISTORY.0) {
            self.unjudged.get_or_insert(next.seed);
        }
    }
}
