//! The calls of clients. An episode has a few keys, and replaces each after a few calls, so that
//! no later write hides a wrong value.

use rand::RngExt;
use tribunal_nemesis::Node;

use super::player::Player;
use super::world::{Call, Key, Outcome, World};

/// The number of calls after which a key is replaced, not counting those that fail at once.
pub const CALLS_PER_KEY: u32 = 6;

#[derive(Default)]
pub struct Calls {
    /// The keys in use, each with its number of calls.
    pub active: Vec<(Key, u32)>,
    /// The keys that calls may have changed, the oldest first.
    pub used: Vec<Key>,
    /// The number of these keys that are older than the current episode.
    pub earlier: usize,
    /// The calls that have ended, and that the current step has not looked at.
    pub outcomes: Vec<(u64, Outcome)>,
    /// The number of successful calls in all episodes.
    pub successes: u64,
}

impl<W: World> Player<W> {
    pub(super) fn take_fresh_keys(&mut self) {
        let keys = (0..self.recipe.keys).map(|_| (self.world.fresh_key(), 0));
        self.calls.active = keys.collect();
        self.calls.earlier = self.calls.used.len();
    }

    pub(super) fn can_call(&self, node: Node) -> bool {
        self.faults.paused != Some(node)
            && self.world.count_open_calls(node) < self.recipe.open_calls
    }

    /// Calls a node on the active key at this position, unless the node is busy. The key is first
    /// replaced if it has had `calls_per_key`.
    pub(super) fn call(&mut self, node: Node, position: usize, calls_per_key: u32) {
        if !self.can_call(node) {
            return;
        }
        if self.calls.active[position].1 >= calls_per_key {
            self.calls.active[position] = (self.world.fresh_key(), 0);
        }

        let (key, uses) = self.calls.active[position];
        let call = if uses > 0 && self.rng.random_bool(self.recipe.read_share) {
            Call::Read
        } else if self.rng.random_bool(self.recipe.swap_share) {
            Call::Swap
        } else {
            Call::Write
        };
        let Some(number) = self.world.call(node, call, key) else {
            return;
        };

        self.collect_outcomes();
        if !self.calls.outcomes.contains(&(number, Outcome::Failed)) {
            self.calls.active[position].1 += 1;
            if uses == 0 {
                self.calls.used.push(key);
            }
        }
    }

    fn collect_outcomes(&mut self) {
        for (number, outcome) in self.world.take_outcomes() {
            self.calls.successes += u64::from(outcome == Outcome::Ok);
            self.calls.outcomes.push((number, outcome));
        }
    }

    pub(super) fn has_outcomes(&mut self) -> bool {
        self.collect_outcomes();
        !self.calls.outcomes.is_empty()
    }

    pub(super) fn take_outcomes(&mut self) -> Vec<(u64, Outcome)> {
        self.collect_outcomes();
        std::mem::take(&mut self.calls.outcomes)
    }
}
