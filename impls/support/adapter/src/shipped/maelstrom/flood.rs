//! Detects that nodes flood each other: they send more messages than can ever be delivered. The
//! process that wraps each Maelstrom node (`node.rs`) watches its queues in this way. It has one
//! queue for each peer, and one for the input of the node's own program.
//!
//! The sign is a long queue that keeps growing although its receiver runs. A limit on messages per
//! second would depend on the host.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// The number of samples in which a long queue must grow. They need not be consecutive, but the
/// count starts again when the queue is short. The burst after a heal is over sooner.
const GROWING_SAMPLES: u32 = 4;

/// The length from which a queue for a peer counts as long. Clients cause at most a few thousand
/// messages in a second.
pub(super) const LONG_FOR_PEER: u64 = 5_000;

/// The length from which the queue for the node's program counts as long. After a pause, all peers
/// deliver the messages that they have held.
pub(super) const LONG_FOR_PROGRAM: u64 = 50_000;

/// Counts the messages of one queue.
#[derive(Default)]
pub(super) struct QueueGauge {
    offered: AtomicU64,
    lost: AtomicU64,
    taken: AtomicU64,
    signs_of_life: AtomicU64,
}

impl QueueGauge {
    pub(super) fn count_offered(&self) {
        self.offered.fetch_add(1, Relaxed);
    }

    /// Counts an offered message that did not fit.
    pub(super) fn count_lost(&self) {
        self.lost.fetch_add(1, Relaxed);
    }

    pub(super) fn count_taken(&self) {
        self.taken.fetch_add(1, Relaxed);
    }

    pub(super) fn waiting(&self) -> u64 {
        self.surplus().saturating_sub(self.lost.load(Relaxed))
    }

    /// The messages that were offered and not taken, including lost ones.
    fn surplus(&self) -> u64 {
        let taken = self.taken.load(Relaxed);
        self.offered.load(Relaxed).saturating_sub(taken)
    }

    /// Records that the receiver is running. The queue for a paused receiver grows even if every
    /// node is correct.
    pub(super) fn count_sign_of_life(&self) {
        self.signs_of_life.fetch_add(1, Relaxed);
    }
}

/// Compares the samples of one queue.
pub(super) struct QueueWatch<'a> {
    gauge: &'a QueueGauge,
    long: u64,
    /// The gauge's surplus at the last sample.
    surplus: u64,
    /// The gauge's signs of life at the last sample.
    signs_of_life: u64,
    growing_samples: u32,
}

impl<'a> QueueWatch<'a> {
    pub(super) fn new(gauge: &'a QueueGauge, long: u64) -> Self {
        QueueWatch {
            gauge,
            long,
            surplus: 0,
            signs_of_life: 0,
            growing_samples: 0,
        }
    }

    /// Takes a sample. Returns the length of the queue if it shows a flood.
    pub(super) fn sample(&mut self) -> Option<u64> {
        let surplus = self.gauge.surplus();
        let waiting = self.gauge.waiting();
        let signs_of_life = self.gauge.signs_of_life.load(Relaxed);

        // Growth is measured by the surplus, which includes lost messages and so grows even in a
        // full queue.
        if waiting < self.long {
            self.growing_samples = 0;
        } else if surplus > self.surplus && signs_of_life > self.signs_of_life {
            self.growing_samples += 1;
        }
        self.surplus = surplus;
        self.signs_of_life = signs_of_life;

        if self.growing_samples < GROWING_SAMPLES {
            return None;
        }
        Some(waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a queue shows a flood after these intervals. Each interval has the numbers
    /// of messages that are offered and taken, and whether the receiver runs.
    fn is_flood(intervals: &[(u32, u32, bool)]) -> bool {
        let gauge = QueueGauge::default();
        let mut watch = QueueWatch::new(&gauge, 10);
        intervals.iter().any(|(offered, taken, is_running)| {
            (0..*offered).for_each(|_| gauge.count_offered());
            (0..*taken).for_each(|_| gauge.count_taken());
            if *is_running {
                gauge.count_sign_of_life();
            }
            watch.sample().is_some()
        })
    }

    #[test]
    fn a_flood_is_a_long_queue_that_keeps_growing_while_its_receiver_runs() {
        assert!(is_flood(&[(30, 10, true); 4]));

        let (busy, paused) = ((900, 900, true), (30, 0, false));
        assert!(!is_flood(&[busy; 9]));
        assert!(!is_flood(&[paused; 9]));
        assert!(!is_flood(&[[paused; 5], [(5, 25, true); 5]].concat()));
        assert!(!is_flood(&[(30, 0, true), (0, 30, true)].repeat(9)));
    }
}
