//! The limits of time and memory, shared by all checks of one history.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tribunal_histories::limits::{describe_bytes, describe_time};

use super::Limits;
use super::calls::object::Object;
use super::limiter::Limiter;
use crate::interrupt;
use crate::verdict::Resource;

/// [`Budget::allows_move`] checks the limits once for this many moves. A *move* is one step of a
/// search, such as placing an operation in an order.
const MOVES_IN_SLICE: usize = 16;

/// Tracks the time and memory that a check has used, across all its threads.
pub(crate) struct Budget<'a> {
    pub(super) limits: &'a Limits,
    started: Instant,
    /// The memory that all searches hold together.
    bytes: AtomicUsize,
    moves: AtomicUsize,
    stop: AtomicBool,
    exhausted: OnceLock<Resource>,
}

impl<'a> Budget<'a> {
    pub(crate) fn new(limits: &'a Limits) -> Self {
        Budget {
            limits,
            started: Instant::now(),
            bytes: AtomicUsize::new(0),
            moves: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
            exhausted: OnceLock::new(),
        }
    }

    pub(crate) fn exhausted(&self) -> Option<Resource> {
        self.exhausted.get().copied()
    }

    /// Describes the limit that was reached, if there is one.
    pub(crate) fn reason(&self) -> Option<String> {
        Some(match self.exhausted()? {
            Resource::Time if interrupt::is_requested() => interrupt::REASON.to_owned(),
            Resource::Time => {
                let time = self.limits.time.map(describe_time)?;
                format!("the time limit of {time} was met")
            }
            Resource::Memory => {
                let memory = self.limits.memory.map(describe_bytes)?;
                format!("the memory limit of {memory} was met")
            }
        })
    }

    /// Returns whether the total usage is within the limits. Once it is not, this returns false for
    /// every search.
    pub(crate) fn may_run(&self) -> bool {
        let may_run =
            !self.stop.load(Ordering::Relaxed) && self.allows(self.bytes.load(Ordering::Relaxed));
        if !may_run {
            self.stop.store(true, Ordering::Relaxed);
        }
        may_run
    }

    /// Returns whether `bytes` is below the memory limit and there is time left. Records the first
    /// limit that is reached.
    pub(crate) fn allows(&self, bytes: usize) -> bool {
        let resource = match (self.limits.time, self.limits.memory) {
            // An interruption counts as running out of time.
            _ if interrupt::is_requested() => Resource::Time,
            (Some(time), _) if self.started.elapsed() >= time => Resource::Time,
            (_, Some(memory)) if bytes >= memory => Resource::Memory,
            _ => return true,
        };
        self.exhausted.get_or_init(|| resource);
        false
    }

    /// Returns whether a search of this size may make another move. The moves of all searches count
    /// together, so that many small searches are also limited.
    pub(crate) fn allows_move(&self, bytes: impl FnOnce() -> usize) -> bool {
        let moves = self.moves.load(Ordering::Relaxed);
        let is_allowed = !moves.is_multiple_of(MOVES_IN_SLICE) || self.allows(bytes());
        // A refused move is not counted, so the next call checks the limits again.
        self.moves
            .store(moves + usize::from(is_allowed), Ordering::Relaxed);
        is_allowed
    }

    #[cfg(test)]
    pub(crate) fn moves(&self) -> u64 {
        self.moves.load(Ordering::Relaxed) as u64
    }

    /// Returns the limits, with the time that is left.
    pub(crate) fn remaining(&self) -> Limits {
        let left = |time: Duration| time.saturating_sub(self.started.elapsed());
        Limits {
            time: self.limits.time.map(left),
            ..self.limits.clone()
        }
    }

    /// Opens an empty account for memory.
    pub(crate) fn share(&self) -> MemoryShare<'_> {
        MemoryShare {
            budget: self,
            held: 0,
        }
    }

    /// Runs an engine on `object` with a limiter that checks the limits.
    pub(crate) fn with_limiter<T>(
        &self,
        object: &Object,
        run: impl FnOnce(&mut Limiter<'_>) -> T,
    ) -> T {
        let mut share = self.share();
        let mut may_run = |bytes| share.resize(bytes);
        // The 0 says that no memory is held outside the engine and the object.
        run(&mut Limiter::new(&mut may_run, &*object.steps, 0))
    }

    /// Changes one account from `held` to `bytes`, and updates the total.
    pub(super) fn update_usage(&self, held: &mut usize, bytes: usize) {
        // Add before subtracting, so that the total is never too low.
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.bytes.fetch_sub(*held, Ordering::Relaxed);
        *held = bytes;
    }
}

/// One user's share of the memory budget. Dropping the share releases its memory.
pub(crate) struct MemoryShare<'a> {
    budget: &'a Budget<'a>,
    held: usize,
}

impl MemoryShare<'_> {
    /// Sets the share to `bytes`. Returns true if no limit is reached.
    pub(crate) fn resize(&mut self, bytes: usize) -> bool {
        self.budget.update_usage(&mut self.held, bytes);
        self.budget.may_run()
    }
}

impl Drop for MemoryShare<'_> {
    fn drop(&mut self) {
        self.budget.update_usage(&mut self.held, 0);
    }
}
