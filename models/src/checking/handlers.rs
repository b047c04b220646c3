//! Detects a handler (a state machine's code for one input) that does not return.
//!
//! A thread cannot be stopped from outside, so no limit of a search can interrupt such a handler.
//! Each thread therefore publishes the handler that it runs, and a [`HandlerWatch`] on another
//! thread can name that handler.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// A system and its seeded bug. Tests check several of them in one process.
pub(crate) type Version = (&'static str, Option<&'static str>);

/// A function that names a node and its input. It is called only if the handler is slow.
type Describe<'a> = dyn Fn() -> String + Sync + 'a;

/// The handler that a thread runs.
#[derive(Default)]
struct Slot {
    /// The running handler. The reference is only valid during the call, after which [`Leave`]
    /// removes it.
    running: Option<(Version, &'static Describe<'static>)>,
    /// The number of times that a watch has seen this call.
    polls: u32,
}

/// The slots of all threads that have run a handler.
static SLOTS: Mutex<Vec<Weak<Mutex<Slot>>>> = Mutex::new(Vec::new());

thread_local!(static OWN_SLOT: Arc<Mutex<Slot>> = new_slot());

fn new_slot() -> Arc<Mutex<Slot>> {
    let slot = Arc::default();
    let mut slots = SLOTS.lock();
    // Forget the slots of threads that have ended.
    slots.retain(|other| other.strong_count() > 0);
    slots.push(Arc::downgrade(&slot));
    slot
}

/// A guard that empties a slot when it is dropped, even after a panic.
struct Leave<'a>(&'a Mutex<Slot>);

impl Drop for Leave<'_> {
    fn drop(&mut self) {
        *self.0.lock() = Slot::default();
    }
}

/// Runs a handler where a [`HandlerWatch`] can see it.
pub(crate) fn run_watched<T>(
    version: Version,
    describe: &Describe<'_>,
    handler: impl FnOnce() -> T,
) -> T {
    // SAFETY: the reference is used only under the slot's lock, and `Leave` removes it under that
    // lock before this function ends.
    let describe = unsafe { std::mem::transmute::<&Describe<'_>, &Describe<'static>>(describe) };
    OWN_SLOT.with(|slot| {
        let _leave = Leave(slot);
        slot.lock().running = Some((version, describe));
        handler()
    })
}

/// Looks for a slow handler of one system, on all threads of the process.
#[derive(Clone, Debug)]
pub struct HandlerWatch {
    system: String,
    bug: Option<String>,
}

impl HandlerWatch {
    /// A watch for a system, with or without a seeded bug.
    pub fn new(system: &str, bug: Option<&str>) -> Self {
        HandlerWatch {
            system: system.to_owned(),
            bug: bug.map(str::to_owned),
        }
    }

    /// Returns the node and the input of a handler that has run for `polls_max` polls. Call this at
    /// regular intervals. Unlike time, polls do not pass while the process is suspended.
    pub fn poll(&self, polls_max: u32) -> Option<String> {
        let slots: Vec<_> = SLOTS.lock().iter().filter_map(Weak::upgrade).collect();
        slots.iter().find_map(|slot| {
            let mut slot = slot.lock();
            let (version, describe) = slot.running?;
            if version != (&*self.system, self.bug.as_deref()) {
                return None;
            }

            slot.polls += 1;
            if slot.polls < polls_max {
                return None;
            }
            // The thread is abandoned. Clear its slot, so that a later check does not report it
            // again.
            slot.running = None;
            Some(describe())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_handler_of_the_watched_version_that_outlasts_the_polls_is_named() {
        let watch = HandlerWatch::new("watched", None);
        let describe = || "n1".to_owned();
        let polls_during = |version: Version, count: usize| {
            let mut results = Vec::new();
            run_watched(version, &describe, || {
                results.extend((0..count).map(|_| watch.poll(2)));
            });
            results
        };

        assert_eq!(polls_during(("watched", None), 1), [None]);
        assert_eq!(polls_during(("watched", Some("bug")), 2), [None, None]);
        assert_eq!(
            polls_during(("watched", None), 3),
            [None, Some(describe()), None]
        );
    }
}
