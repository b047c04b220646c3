//! The limits of time and memory, shared by all checks of one history.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tribunal_histories::limits::{describe_bytes, describe_time};

use super::Limits;
use super::calls::object::Object;
use super::guard::Guard;
use crate::interrupt;
use crate::verdict::Resource;

/// [`Meter::allows_move`] checks the limits once for this many moves.
const MOVES_IN_SLICE: usize = 16;

pub(crate) struct Meter<'a> {
    pub(super) limits: &'a Limits,
    begun: Instant,
    bytes: AtomicUsize,
    moves: AtomicUsize,
    stop: AtomicBool,
    met: Mutex<Option<Resource>>,
}

impl<'a> Meter<'a> {
    pub(crate) fn new(limits: &'a Limits) -> Self {
        Meter {
            limits,
            begun: Instant::now(),
            bytes: AtomicUsize::new(0),
            moves: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
            met: Mutex::new(None),
        }
    }

    pub(crate) fn met(&self) -> Option<Resource> {
        *self.met.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The reached limit in words, if there is one.
    pub(crate) fn reason(&self) -> Option<String> {
        Some(match self.met()? {
            Resource::Time if interrupt::is_asked() => interrupt::REASON.to_owned(),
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

    /// Whether the accounts are within the limits. Once they are not, every check ends.
    pub(crate) fn goes_on(&self) -> bool {
        let goes_on =
            !self.stop.load(Ordering::Relaxed) && self.allows(self.bytes.load(Ordering::Relaxed));
        if !goes_on {
            self.stop.store(true, Ordering::Relaxed);
        }
        goes_on
    }

    /// Whether this size is allowed, and there is time left.
    pub(crate) fn allows(&self, bytes: usize) -> bool {
        let met = match (self.limits.time, self.limits.memory) {
            _ if interrupt::is_asked() => Resource::Time,
            (Some(time), _) if self.begun.elapsed() >= time => Resource::Time,
            (_, Some(memory)) if bytes >= memory => Resource::Memory,
            _ => return true,
        };
        let mut first = self.met.lock().unwrap_or_else(PoisonError::into_inner);
        first.get_or_insert(met);
        false
    }

    /// Whether a search with this size may make another move. The moves of all searches count
    /// together, so that many small ones are also limited.
    pub(crate) fn allows_move(&self, bytes: impl FnOnce() -> usize) -> bool {
        let moves = self.moves.load(Ordering::Relaxed);
        let is_allowed = !moves.is_multiple_of(MOVES_IN_SLICE) || self.allows(bytes());
        self.moves
            .store(moves + usize::from(is_allowed), Ordering::Relaxed);
        is_allowed
    }

    #[cfg(test)]
    pub(crate) fn moves(&self) -> u64 {
        self.moves.load(Ordering::Relaxed) as u64
    }

    /// The limits with the time that is left.
    pub(crate) fn remaining(&self) -> Limits {
        let left = |time: Duration| time.saturating_sub(self.begun.elapsed());
        Limits {
            time: self.limits.time.map(left),
            ..self.limits.clone()
        }
    }

    pub(crate) fn share(&self) -> Share<'_> {
        Share {
            meter: self,
            held: 0,
        }
    }

    /// Runs an engine on `object` with a guard that checks the limits.
    pub(crate) fn guarding<T>(&self, object: &Object, run: impl FnOnce(&mut Guard<'_>) -> T) -> T {
        let mut share = self.share();
        let mut goes_on = |bytes| share.goes_on(bytes);
        run(&mut Guard::new(&mut goes_on, &*object.steps, 0))
    }

    pub(super) fn account(&self, held: &mut usize, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.bytes.fetch_sub(*held, Ordering::Relaxed);
        *held = bytes;
    }
}

/// An account for memory, which is released when this is dropped.
pub(crate) struct Share<'a> {
    meter: &'a Meter<'a>,
    held: usize,
}

impl Share<'_> {
    /// Changes the size to this number of bytes. Returns whether no limit is reached.
    pub(crate) fn goes_on(&mut self, bytes: usize) -> bool {
        self.meter.account(&mut self.held, bytes);
        self.meter.goes_on()
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.meter.account(&mut self.held, 0);
    }
}
