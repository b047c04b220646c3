//! Checks many histories on a few threads, and counts the verdicts.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The numbers of checked histories and of valid ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct VerdictTally {
    pub(super) histories: usize,
    pub(super) valid: usize,
}

impl VerdictTally {
    pub(super) fn count(&mut self, valid: bool) {
        self.add(VerdictTally {
            histories: 1,
            valid: usize::from(valid),
        });
    }

    fn add(&mut self, other: VerdictTally) {
        self.histories += other.histories;
        self.valid += other.valid;
    }

    /// Asserts that neither verdict is rare, because a lopsided set tests little.
    pub(super) fn assert_mixed(&self, what: &str) {
        let percent = 100 * self.valid / self.histories.max(1);
        assert!(
            (15..=85).contains(&percent),
            "{what}: {percent} % of {} are valid: a lopsided set",
            self.histories
        );
    }
}

/// Runs numbered pieces of work on all processors. The result of a piece does not depend on the
/// thread that runs it.
pub(super) fn in_parallel(
    pieces: usize,
    work: impl Fn(usize) -> VerdictTally + Sync,
) -> VerdictTally {
    let next = AtomicUsize::new(0);
    let total = Mutex::new(VerdictTally::default());
    let threads = thread::available_parallelism().map_or(2, usize::from);
    thread::scope(|scope| {
        for _ in 0..threads.min(pieces) {
            scope.spawn(|| {
                loop {
                    let piece = next.fetch_add(1, Ordering::Relaxed);
                    if piece >= pieces {
                        break;
                    }
                    let tally = work(piece);
                    total.lock().expect("no thread has failed").add(tally);
                }
            });
        }
    });
    total.into_inner().expect("no thread has failed")
}
