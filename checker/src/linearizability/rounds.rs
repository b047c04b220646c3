//! Judges many keys at once, fairly and within limits.
//!
//! In each round, every undecided key gets a number of moves, eight times as many as in the
//! previous round. So an obvious violation does not wait for a difficult key. The results are read
//! only after a round, so the verdict does not depend on the number of threads.

use std::sync::{Mutex, PoisonError};

use super::judge::Judge;
use super::meter::Meter;
use crate::linearizability::calls::dialect::KeyHistory;
use crate::linearizability::calls::object::Call;
use crate::linearizability::engines::engine::Engine;
use crate::linearizability::engines::search::Progress;

const MOVES_IN_FIRST_ROUND: u64 = 1 << 16;

pub(crate) struct Job<'a> {
    pub(crate) key: &'a KeyHistory,
    /// The only allowed engine.
    engine: Option<Engine>,
    /// It exists only from the first turn to the last, so that the next key can reuse its memory.
    judge: Option<Judge>,
    pub(crate) progress: Progress,
    /// The call whose completion no order has explained so far.
    pub(crate) furthest: Option<u32>,
    /// The calls that caused the refutation, as far as known, last completion at the end.
    pub(crate) blame: Vec<u32>,
    /// Whether the order that was found is correct.
    pub(crate) sound: bool,
    bytes: usize,
}

impl<'a> Job<'a> {
    pub(crate) fn new(key: &'a KeyHistory, engine: Option<Engine>) -> Self {
        Job {
            key,
            engine,
            judge: None,
            progress: Progress::Paused,
            furthest: None,
            blame: Vec::new(),
            sound: true,
            bytes: 0,
        }
    }

    pub(crate) fn blamed(&self) -> Option<u32> {
        self.blame.last().copied()
    }

    /// Whether the key is undecided, and a remaining engine may decide it.
    fn needs_turn(&self) -> bool {
        self.progress == Progress::Paused && !self.judge.as_ref().is_some_and(Judge::is_exhausted)
    }

    fn take_turn(&mut self, moves: u64, meter: &Meter<'_>) {
        if self.judge.is_none() && meter.goes_on() {
            meter.account(
                &mut self.bytes,
                self.key.operations.len() * size_of::<Call>(),
            );
        }
        if !meter.goes_on() {
            return;
        }
        let mut judge = self.judge.take().unwrap_or_else(|| {
            let mut calls = Vec::with_capacity(self.key.operations.len());
            calls.extend(self.key.all_calls());
            Judge::new(&self.key.object, calls, self.engine)
        });
        let bytes = &mut self.bytes;
        self.progress = judge.decide(moves, &mut |held| {
            meter.account(bytes, held);
            meter.goes_on()
        });
        self.furthest = judge.furthest();
        match self.progress {
            Progress::Paused => {
                self.judge = Some(judge);
                return;
            }
            // The judge is not needed any more.
            Progress::Explained => {
                self.sound = judge.order().is_some();
                drop(judge);
            }
            Progress::Refuted => self.blame = judge.blame(),
        }
        self.key.object.steps.forget();
        meter.account(&mut self.bytes, 0);
    }
}

/// Runs the jobs until all are decided, one is refuted, or a limit is reached.
pub(crate) fn run(jobs: &mut [Job<'_>], meter: &Meter<'_>) {
    let mut moves = MOVES_IN_FIRST_ROUND;
    while meter.goes_on() && jobs.iter().any(Job::needs_turn) {
        round(jobs, moves, meter);
        if jobs.iter().any(|job| job.progress == Progress::Refuted) {
            return;
        }
        moves = moves.saturating_mul(8);
    }
}

fn round(jobs: &mut [Job<'_>], moves: u64, meter: &Meter<'_>) {
    let threads = jobs.iter().filter(|job| job.needs_turn()).count();
    let threads = threads.min(meter.limits.threads);
    let waiting = Mutex::new(jobs.iter_mut().filter(|job| job.needs_turn()));
    let next = || {
        waiting
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .next()
    };
    let work = || std::iter::from_fn(next).for_each(|job| job.take_turn(moves, meter));
    std::thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(work);
        }
        work();
    });
}
