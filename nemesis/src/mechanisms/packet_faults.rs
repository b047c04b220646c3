//! Decides the effect of faults on each packet or message of one directed link: loss, duplication,
//! reordering, delay and a limited rate.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::vocabulary::{FaultKind, Strength};

/// The longest wait on a rate-limited link. A packet that would wait longer is dropped.
const BACKLOG_MAX: Duration = Duration::from_millis(200);

/// The delay of a reordered packet, during which later packets overtake it.
const REORDER_DELAY: Duration = Duration::from_millis(5);

/// The packet faults that are active on one link, named after Linux's network emulator.
#[derive(Debug, Default)]
pub struct Netem {
    all: BTreeMap<FaultKind, Strength>,
    /// The number of affected packets so far.
    pub affected: u64,
    /// The time at which the previous packet has left a rate-limited link.
    free: Option<Instant>,
    /// The time at which the latest in-order packet is due.
    last: Option<Instant>,
}

impl Netem {
    /// Begins or ends a fault.
    pub fn set(&mut self, how: FaultKind, strength: Option<Strength>) {
        match strength {
            Some(strength) => self.all.insert(how, strength),
            None => self.all.remove(&how),
        };
    }

    pub fn heal(&mut self) {
        self.all.clear();
    }

    /// Returns the active faults. Only the virtual network needs this.
    #[cfg(target_os = "linux")]
    pub fn kinds(&self) -> impl Iterator<Item = FaultKind> {
        self.all.keys().copied()
    }

    /// Lets new packets pass at once, because the delayed ones have been delivered.
    #[cfg(target_os = "linux")]
    pub fn forget_backlog(&mut self) {
        self.last = None;
    }

    /// Decides at random whether a fault with a percentage hits the next packet.
    pub fn hits(&self, how: FaultKind, rng: &mut ChaCha8Rng) -> bool {
        let strength = self.all.get(&how).map(|strength| strength.number());
        strength.is_some_and(|percent| rng.next_u32() % 100 < percent)
    }

    /// Returns how many copies of a packet of this length are delivered, and when. A time of `None`
    /// means at once.
    pub fn decide(&mut self, bytes: usize, rng: &mut ChaCha8Rng) -> (u32, Option<Instant>) {
        if self.all.is_empty() {
            // Packets that were delayed before the heal may still be waiting, so stay behind them.
            return (1, self.last.filter(|last| *last > Instant::now()));
        }

        let strength = |how| self.all.get(&how).map(|strength| strength.number());
        if self.hits(FaultKind::Loss, rng) {
            self.affected += 1;
            return (0, None);
        }
        let twice = self.hits(FaultKind::Duplicate, rng);
        let overtaken = self.hits(FaultKind::Reorder, rng);

        let now = Instant::now();
        let mut due = now;
        if let Some(speed) = strength(FaultKind::Rate) {
            let start = self.free.unwrap_or(now).max(now);
            if start - now > BACKLOG_MAX {
                self.affected += 1;
                return (0, None);
            }
            // The speed is in kB/s.
            due = start + Duration::from_secs_f64(bytes as f64 / (1e3 * f64::from(speed)));
            self.free = Some(due);
        }
        if let Some(late) = strength(FaultKind::Delay) {
            due += draw_delay(late, rng);
        }

        // Only an overtaken packet may leave the order.
        if overtaken {
            due += REORDER_DELAY;
        } else {
            due = due.max(self.last.unwrap_or(now));
            self.last = Some(due);
        }

        self.affected += u64::from(twice || due > now);
        (1 + u32::from(twice), (due > now).then_some(due))
    }
}

/// Returns a random delay of `mean_ms` milliseconds, plus or minus half.
pub fn draw_delay(mean_ms: u32, rng: &mut ChaCha8Rng) -> Duration {
    let share = 0.5 + f64::from(rng.next_u32()) / f64::from(u32::MAX);
    Duration::from_millis(mean_ms.into()).mul_f64(share)
}
