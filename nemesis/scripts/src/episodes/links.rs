//! Decides which streams may deliver.
//!
//! A stream is *stale* if its sender has given it up, and it still holds data from an earlier step.
//! It waits until a step *releases* it, and then ignores all cuts. Without stale streams, a Raft
//! that truncates its log on every append was found nine times less often.

use std::time::Duration;

use rand::RngExt;

use super::player::Player;
use super::recipe::{Fate, one_of};
use super::world::{Cut, Held, World};

/// The number of stale streams that are kept. Older ones are reset.
const STALE_MAX: usize = 8;

impl<W: World> Player<W> {
    fn is_stale(&self, held: &Held<W::Stream>) -> bool {
        held.is_orphan
            && held.has_data
            && held.number <= self.sent_before_step
            && !self.released.contains(&held.stream)
    }

    fn is_open(&self, held: &Held<W::Stream>) -> bool {
        let is_cut = self
            .faults
            .cut
            .iter()
            .any(|it| it.blocks(held.from, held.to));
        let is_held = is_cut || self.cast.may_delay && self.is_stale(held);
        self.faults.paused != Some(held.to) && (!is_held || self.released.contains(&held.stream))
    }

    /// Returns a random stream that may deliver.
    pub(super) fn choose_stream(&mut self) -> Option<Held<W::Stream>> {
        let mut open = self.world.held();
        open.retain(|held| self.is_open(held));
        (!open.is_empty()).then(|| one_of(&mut self.rng, &open))
    }

    /// Delivers a random chunk, and returns true. If there is none, waits for the next event.
    pub(super) fn deliver_or_wait(&mut self, until: Duration) -> bool {
        let Some(held) = self.choose_stream() else {
            self.world.wait(until);
            return false;
        };
        *self.senders.entry(held.from).or_default() += 1;
        self.world.deliver(held.stream);
        true
    }

    /// Releases this share of the stale streams.
    pub(super) fn release(&mut self, share: f64) {
        let all = self.world.held();
        self.released
            .retain(|stream| all.iter().any(|it| it.stream == *stream));

        let mut kept = 0;
        for held in all.iter().rev() {
            if !self.cast.may_delay || !self.is_stale(held) {
                continue;
            }
            if self.rng.random_bool(share) {
                self.released.insert(held.stream);
            } else if kept < STALE_MAX {
                kept += 1;
            } else {
                self.world.reset(held.stream);
            }
        }
    }

    /// Gives a fate to each stream with data that the former cut has blocked, and that is open now.
    pub(super) fn decide_fates(&mut self, former: &Cut) {
        for held in self.world.held() {
            let was_blocked = former.blocks(held.from, held.to);
            let is_blocked = self
                .faults
                .cut
                .iter()
                .any(|it| it.blocks(held.from, held.to));
            if !was_blocked || is_blocked || !held.has_data || held.is_orphan {
                continue;
            }
            match one_of(&mut self.rng, self.recipe.fates) {
                Fate::Deliver => {}
                Fate::Reset => self.world.reset(held.stream),
                Fate::Sever => self.world.sever(held.stream),
            }
        }
    }

    /// Delivers the ends and resets that are first in their streams, whatever is cut. A sender
    /// would otherwise lose its next messages to a connection that is long gone.
    pub(super) fn deliver_ends(&mut self) {
        for held in self.world.held() {
            if !held.has_data && self.faults.paused != Some(held.to) {
                self.world.deliver(held.stream);
            }
        }
    }
}
