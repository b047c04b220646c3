//! Decides which streams may deliver.
//!
//! A stream is *stale* if its sender has given it up, and it still holds data from an earlier step.
//! It waits until a step *releases* it, and then ignores all cuts. Without stale streams, a Raft
//! that truncates its log on every append was found nine times less often.

use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};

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

    fn list_open(&self) -> Vec<Held<W::Stream>> {
        let mut open = self.world.held();
        open.retain(|held| self.is_open(held));
        open
    }

    /// Returns a random stream that may deliver.
    pub(super) fn choose_stream(&mut self) -> Option<Held<W::Stream>> {
        let open = self.list_open();
        open.choose(&mut self.rng).copied()
    }

    /// Delivers all that may be delivered, and returns the number of these streams. That is far
    /// cheaper than one chunk after another, where their order is not what a step is about.
    pub(super) fn flush_open(&mut self) -> u32 {
        let mut open = self.list_open();
        open.shuffle(&mut self.rng);
        for held in &open {
            *self.senders.entry(held.from).or_default() += 1;
        }
        let streams = Vec::from_iter(open.iter().map(|held| held.stream));
        self.world.flush(&streams);
        streams.len() as u32
    }

    /// Like `flush_open`, but waits for the next event if there is nothing to deliver.
    pub(super) fn flush_or_wait(&mut self, until: Duration) -> u32 {
        let streams = self.flush_open();
        if streams == 0 {
            self.world.wait(until);
        }
        streams
    }

    /// Releases this share of the stale streams.
    pub(super) fn release(&mut self, share: f64) {
        let all = self.world.held();
        self.released
            .retain(|stream| all.iter().any(|it| it.stream == *stream));

        let mut kept = Vec::new();
        for held in all.iter().rev() {
            if !self.cast.may_delay || !self.is_stale(held) {
                continue;
            }
            if self.rng.random_bool(share) {
                self.released.insert(held.stream);
            } else {
                kept.push(held.stream);
            }
        }
        self.world.reset(kept.get(STALE_MAX..).unwrap_or_default());
    }

    /// Gives a fate to each stream with data that the former cut has blocked, and that is open now.
    pub(super) fn decide_fates(&mut self, former: &Cut) {
        let (mut reset, mut severed) = (Vec::new(), Vec::new());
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
                Fate::Reset => reset.push(held.stream),
                Fate::Sever => severed.push(held.stream),
            }
        }
        self.world.reset(&reset);
        self.world.sever(&severed);
    }

    /// Delivers the ends and resets that are first in their streams, whatever is cut. A sender
    /// would otherwise lose its next messages to a connection that is long gone.
    pub(super) fn deliver_ends(&mut self) {
        let mut ends = self.world.held();
        ends.retain(|held| !held.has_data && self.faults.paused != Some(held.to));
        self.world
            .flush(&Vec::from_iter(ends.iter().map(|held| held.stream)));
    }
}
