//! Reads an episode's keys through a majority. Two audits leave out different nodes, and so show
//! whether their majorities disagree.

use super::player::{CHUNKS_MAX, Player};
use super::recipe::{Kind, one_of};
use super::world::{Call, Cut, CutShape, Faults, Key, Outcome, World};

/// The number of the episode's newest keys that are read.
const KEYS: usize = 4;

/// The longest audit, in units of the failover.
const TIME_MAX: f64 = 2.5;

/// The time between a failed read and the next, in the same units.
const RETRY_TIME: f64 = 0.1;

impl<W: World> Player<W> {
    pub(super) fn audit(&mut self) {
        let mut fronts = self.cast.fronts.clone();
        let mut cut = None;
        if !self.cast.replicas.is_empty() {
            let victims = self.choose_victims(&self.cast.replicas.clone());
            if fronts.iter().any(|node| !victims.contains(node)) {
                fronts.retain(|node| !victims.contains(node));
            }
            self.victims.clone_from(&victims);
            let shape = CutShape::Isolated;
            cut = Some(Cut { victims, shape });
        }
        self.set_faults(Faults {
            cut,
            ..Faults::default()
        });
        self.release(1.0);

        let mut owed = self.choose_audited_keys();
        let until = self.world.now() + self.unit.mul_f64(TIME_MAX);
        let mut node = one_of(&mut self.rng, &fronts);
        let mut open_read = None;
        let mut chunks = 0;
        while let Some(&key) = owed.last()
            && self.is_before(until)
            && chunks < CHUNKS_MAX
        {
            if let streams @ 1.. = self.flush_open() {
                chunks += streams;
            } else if open_read.is_none()
                && let Some(number) = self.world.call(node, Call::Read, key)
            {
                open_read = Some(number);
            } else {
                self.world.wait(until);
            }

            for (number, outcome) in self.take_outcomes() {
                if open_read.take_if(|open| *open == number).is_none() {
                    continue;
                }
                if matches!(outcome, Outcome::Ok | Outcome::Refused) {
                    owed.pop();
                } else {
                    node = one_of(&mut self.rng, &fronts);
                    self.jump(RETRY_TIME);
                }
            }
        }
    }

    /// Returns the keys to read, the most urgent last.
    fn choose_audited_keys(&mut self) -> Vec<Key> {
        let used = &self.calls.used;
        let mut keys = Vec::new();
        // A lost file shows only in older keys.
        let is_after_crash = matches!(self.recipe.kind, Kind::Outage | Kind::Load);
        if is_after_crash && !used.is_empty() {
            keys.extend((0..KEYS).map(|_| one_of(&mut self.rng, used)));
        }

        let newest = used.len().saturating_sub(KEYS).max(self.calls.earlier);
        keys.extend(&used[newest..]);
        keys
    }
}
