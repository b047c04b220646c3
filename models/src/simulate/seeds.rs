//! Many seeds on many threads, with a result that does not depend on the threads.
//!
//! Threads take seeds in order and finish in any order. Results are added up in order, up to the
//! first failing seed.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use crate::panics::caught;
use crate::shared::content_hash;
use crate::watch::Stop;

use super::counts::Counts;
use super::seed::{Setup, run};
use super::{Progress, Seeds};

#[derive(Default)]
pub(super) struct Ran {
    /// The number of seeds without gaps, including the failing one.
    pub(super) seeds: u64,
    pub(super) counts: Counts,
    pub(super) digest: u64,
    pub(super) failing: Option<u64>,
    pub(super) ended: Option<Stop>,
}

struct Handed {
    seed: u64,
    counts: Counts,
    digest: u64,
    failed: bool,
}

struct Work {
    seeds: Seeds,
    next: AtomicU64,
    /// The lowest seed known to fail. Later ones need not run.
    failing: AtomicU64,
    stop: AtomicBool,
}

const PAUSE: Duration = Duration::from_millis(20);

pub(super) fn run_all(
    setup: Setup<'_>,
    seeds: Seeds,
    threads: usize,
    deadline: Option<Instant>,
    progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<Ran, String> {
    let work = Work {
        seeds,
        next: AtomicU64::new(0),
        failing: AtomicU64::new(u64::MAX),
        stop: AtomicBool::new(false),
    };
    std::thread::scope(|scope| {
        let (hand_in, handed) = channel();
        let workers: Vec<_> = (0..threads)
            .map(|_| {
                let hand_in = hand_in.clone();
                let work = &work;
                scope.spawn(move || caught(|| work.run(setup, &hand_in)))
            })
            .collect();
        drop(hand_in);
        let mut ledger = Ledger::new();
        let ended = ledger.collect(&work, &handed, deadline, progress);
        for worker in workers {
            worker
                .join()
                .unwrap_or_else(|_| Err("a thread panicked".into()))?;
        }
        // Results that arrived after the last look.
        handed.try_iter().for_each(|each| ledger.enter(&work, each));
        Ok(ledger.close(&work, ended))
    })
}

impl Work {
    fn run(&self, setup: Setup<'_>, hand_in: &Sender<Handed>) {
        loop {
            let place = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(seed) = self.seeds.at(place) else {
                return;
            };
            let is_needless = || {
                let later = self.failing.load(Ordering::Relaxed) < seed;
                later || self.stop.load(Ordering::Relaxed)
            };
            if is_needless() {
                return;
            }
            let Some(outcome) = run(setup, seed, &is_needless) else {
                return;
            };
            let failed = outcome.broken.is_some();
            if failed {
                self.failing.fetch_min(seed, Ordering::Relaxed);
            }
            let handed = Handed {
                seed,
                counts: outcome.counts,
                digest: outcome.digest,
                failed,
            };
            if hand_in.send(handed).is_err() {
                return;
            }
        }
    }
}

struct Ledger {
    began: Instant,
    waiting: BTreeMap<u64, Handed>,
    ran: Ran,
}

impl Ledger {
    fn new() -> Self {
        Ledger {
            began: Instant::now(),
            waiting: BTreeMap::new(),
            ran: Ran::default(),
        }
    }

    fn collect(
        &mut self,
        work: &Work,
        handed: &Receiver<Handed>,
        deadline: Option<Instant>,
        progress: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> Option<Stop> {
        let mut ended = None;
        let mut look = Instant::now();
        loop {
            match handed.recv_timeout(PAUSE) {
                Ok(each) => self.enter(work, each),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return ended,
            }
            if look.elapsed() < PAUSE {
                continue;
            }
            look = Instant::now();
            let asked = progress(self.progress()).is_break().then_some(Stop::Asked);
            let late = deadline.is_some_and(|deadline| look >= deadline);
            ended = ended.or(asked).or(late.then_some(Stop::Time));
            if ended.is_some() {
                work.stop.store(true, Ordering::Relaxed);
            }
        }
    }

    fn progress(&self) -> Progress {
        let seconds = self.began.elapsed().as_secs_f64().max(1e-6);
        Progress {
            seeds: self.ran.seeds,
            steps: self.ran.counts.steps,
            seeds_per_second: self.ran.seeds as f64 / seconds,
            steps_per_second: self.ran.counts.steps as f64 / seconds,
            shortening: false,
        }
    }

    fn enter(&mut self, work: &Work, each: Handed) {
        self.waiting.insert(each.seed, each);
        while self.ran.failing.is_none() {
            let next = work.seeds.at(self.ran.seeds);
            let Some(each) = next.and_then(|seed| self.waiting.remove(&seed)) else {
                return;
            };
            self.ran.seeds += 1;
            self.ran.counts.add(&each.counts);
            self.ran.digest = content_hash(self.ran.digest, &each.digest);
            if each.failed {
                self.ran.failing = Some(each.seed);
            }
        }
    }

    /// A failing seed is reported even if an earlier one was not finished.
    fn close(mut self, work: &Work, ended: Option<Stop>) -> Ran {
        let lowest = work.failing.load(Ordering::Relaxed);
        if self.ran.failing.is_none() && lowest < u64::MAX {
            self.ran.failing = Some(lowest);
        }
        if self.ran.failing.is_none() && self.ran.seeds < work.seeds.count() {
            self.ran.ended = ended;
        }
        self.ran
    }
}
