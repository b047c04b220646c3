//! What faults do to the packets or messages of one directed link.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use crate::vocabulary::{FaultKind, Strength};

/// A slow link drops what would wait longer.
const BACKLOG_MAX: Duration = Duration::from_millis(200);

/// How long a packet is delayed so that later ones overtake it.
const REORDER_DELAY: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub struct Netem {
    all: BTreeMap<FaultKind, Strength>,
    /// The number of affected packets so far.
    pub affected: u64,
    /// When the previous packet has left a slow link.
    free: Option<Instant>,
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

    /// Only a switch asks for them.
    #[cfg(target_os = "linux")]
    pub fn kinds(&self) -> impl Iterator<Item = FaultKind> {
        self.all.keys().copied()
    }

    /// Lets new packets pass at once, because the delayed ones have been delivered.
    #[cfg(target_os = "linux")]
    pub fn forget_backlog(&mut self) {
        self.last = None;
    }

    pub fn hits(&self, how: FaultKind, rng: &mut ChaCha8Rng) -> bool {
        let strength = self.all.get(&how).map(|strength| strength.number());
        strength.is_some_and(|percent| rng.next_u32() % 100 < percent)
    }

    /// How often a packet of this length passes, and when, unless it does so at once.
    pub fn decide(&mut self, bytes: usize, rng: &mut ChaCha8Rng) -> (u32, Option<Instant>) {
        if self.all.is_empty() {
            // Earlier ones may still be late.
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

/// So many milliseconds, plus or minus half.
pub fn draw_delay(mean_ms: u32, rng: &mut ChaCha8Rng) -> Duration {
    let share = 0.5 + f64::from(rng.next_u32()) / f64::from(u32::MAX);
    Duration::from_millis(mean_ms.into()).mul_f64(share)
}
