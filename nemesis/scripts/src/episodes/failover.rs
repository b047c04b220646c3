//! Measures how long a cluster takes to serve again after it has lost a node. That is the unit of
//! all times of the policy. With a unit three times too large, the hardest mistake was found ten
//! times less often, and with one three times too small, five times.

use std::time::Duration;

use rand::seq::SliceRandom;
use tribunal_nemesis::Node;

use super::player::Player;
use super::world::{Call, Cut, CutShape, Faults, Key, Outcome, World};

/// The smallest unit, which is also that of a system without a failover.
const UNIT_MIN: Duration = Duration::from_secs(1);

/// The longest wait for a failover. A system that takes longer is taken to have none.
const FAILOVER_MAX: Duration = Duration::from_secs(60);

/// The most replicas that are cut off in turn, in search of a leader.
const REPLICAS_MAX: usize = 7;

/// The most events of one measurement. Nodes may talk without end.
const EVENTS_MAX: u32 = 20_000;

impl<W: World> Player<W> {
    pub(super) fn measure_failover(&mut self) -> Duration {
        let mut longest = UNIT_MIN;
        for victim in self.cast.replicas.clone().into_iter().take(REPLICAS_MAX) {
            let shape = CutShape::Isolated;
            let victims = vec![victim];
            self.set_faults(Faults {
                cut: Some(Cut { victims, shape }),
                ..Faults::default()
            });
            let key = self.world.fresh_key();
            let failover = self.await_write(key, Some(victim), FAILOVER_MAX);

            self.set_faults(Faults::default());
            let key = self.world.fresh_key();
            self.await_write(key, None, FAILOVER_MAX);
            match failover {
                Some(time) => longest = longest.max(time),
                None => break,
            }
        }
        longest
    }

    /// Writes at all nodes but the victim until one write succeeds, and returns the time that took.
    pub(super) fn await_write(
        &mut self,
        key: Key,
        victim: Option<Node>,
        limit: Duration,
    ) -> Option<Duration> {
        let mut fronts = self.cast.fronts.clone();
        fronts.retain(|node| Some(*node) != victim);
        fronts.shuffle(&mut self.rng);
        let began = self.world.now();
        let mut next_write = began;
        let mut writes = Vec::new();

        for _ in 0..EVENTS_MAX {
            let now = self.world.now();
            if fronts.is_empty() || !self.is_before(began + limit) {
                break;
            }
            if now >= next_write {
                fronts.rotate_left(1);
                writes.extend(self.world.call(fronts[0], Call::Write, key));
                // Writes hang during a failover, and clients are few. So they get rarer.
                next_write = now + ((now - began) / 3).max(UNIT_MIN / 6);
            }

            // The write may have ended at once.
            if !self.has_outcomes() {
                self.flush_or_wait(next_write);
            }
            let mut outcomes = self.take_outcomes().into_iter();
            if outcomes.any(|(call, outcome)| outcome == Outcome::Ok && writes.contains(&call)) {
                return Some(self.world.now() - began);
            }
        }
        None
    }
}
