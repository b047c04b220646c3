//! Lets no more tests run the program at once than the host can serve.
//!
//! Each test has a thread of its own, which keeps its slots until it ends.

use std::cell::RefCell;
use std::sync::{Condvar, Mutex};
use std::thread;

/// The number of tests that may share a core. A cluster under a test's workload waits for about
/// half of the time.
const SLOTS_PER_CORE: usize = 2;

static TAKEN: Mutex<usize> = Mutex::new(0);
static FREED: Condvar = Condvar::new();

/// A lock that the next test in line holds, so that later tests cannot keep it from getting the
/// whole host.
static TURN: Mutex<()> = Mutex::new(());

thread_local! {
    static OWN: RefCell<Option<Slots>> = const { RefCell::new(None) };
}

struct Slots(usize);

impl Drop for Slots {
    fn drop(&mut self) {
        *TAKEN.lock().unwrap() -= self.0;
        FREED.notify_all();
    }
}

pub fn take_slot() {
    // A thread without a name works for a test, which may be waiting for it with the last slot.
    if thread::current().name().is_some() {
        take(1);
    }
}

/// Takes all slots, for a test whose verdict rests on a deadline.
pub fn take_whole_host() {
    take(slot_count());
}

fn slot_count() -> usize {
    SLOTS_PER_CORE * thread::available_parallelism().map_or(1, usize::from)
}

fn take(count: usize) {
    if OWN.with_borrow(|own| own.as_ref().is_some_and(|it| it.0 >= count)) {
        return;
    }
    OWN.take();

    let _turn = TURN.lock().unwrap();
    let is_full = |taken: &mut usize| *taken + count > slot_count();
    *FREED.wait_while(TAKEN.lock().unwrap(), is_full).unwrap() += count;
    OWN.set(Some(Slots(count)));
}
