//! A step of plain load on a healthy cluster, which ends in a crash.
//!
//! The other steps make few calls, and crash nodes only while they wait. So they would never reach
//! a snapshot, or the moment between a write and its sync.

use rand::RngExt;
use tribunal_nemesis::Node;

use super::player::Player;
use super::recipe::{Kind, one_of};
use super::world::{Faults, Outcome, StallPoint, World};

/// The number of calls after which a key is replaced. Every key is read at the end of the run, so
/// a long load should not leave too many.
const CALLS_PER_KEY: u32 = 12;

/// The time after which a load gives up on a cluster without a success, in units of the failover.
const SILENCE_MAX: f64 = 4.0;

/// The time for which a load goes on while a node hangs, in the same units. Go needs two coarse
/// naps to let its other goroutines run.
const STALL_TIME: f64 = 0.25;

/// The most events for each call that a load wants to succeed. Nodes may talk without end.
const EVENTS_PER_CALL_MAX: u32 = 100;

const POWER_SHARE: f64 = 0.7;

impl<W: World> Player<W> {
    pub(super) fn load_and_crash(&mut self) {
        self.set_faults(Faults::default());
        self.release(1.0);
        let node = one_of(&mut self.rng, &self.cast.nodes);

        // Any load may reach a snapshot. The one that does ends there.
        self.stall(node, true, 5);
        let calls = match self.recipe.kind {
            Kind::Load => one_of(&mut self.rng, &[300, 1_000]),
            _ => one_of(&mut self.rng, &[3, 20]),
        };
        self.apply_load(calls, CALLS_PER_KEY, SILENCE_MAX);
        if !self.world.has_stalled() && self.rng.random_bool(0.5) {
            self.stall(node, false, 3);
            self.apply_load(5, 1, SILENCE_MAX);
        }

        // The node's other threads may still serve. Their writes are the easiest to lose.
        if self.world.has_stalled() {
            self.apply_load(2, 1, STALL_TIME);
            if self.rng.random_bool(0.5) {
                self.world.set_stall(node, None);
                self.apply_load(2, 1, SILENCE_MAX);
            }
        }

        let nodes = if self.rng.random_bool(0.5) {
            self.cast.nodes.clone()
        } else {
            vec![node]
        };
        self.restart(&nodes, POWER_SHARE);
        self.world.set_stall(node, None);
        self.deliver_ends();
    }

    fn stall(&mut self, node: Node, awaits_name_change: bool, choices: u32) {
        let point = StallPoint {
            awaits_name_change,
            passing_calls: self.rng.random_range(0..choices),
        };
        self.world.set_stall(node, Some(point));
    }

    /// Keeps the clients busy until this many calls have succeeded, a node stalls, or none has
    /// succeeded for `silence` units of time.
    fn apply_load(&mut self, calls: u32, calls_per_key: u32, silence: f64) {
        let silence = self.unit.mul_f64(silence);
        let had_stalled = self.world.has_stalled();
        let mut until = self.world.now() + silence;
        let mut failing = Vec::new();
        let mut successes = 0;

        for _ in 0..calls * EVENTS_PER_CALL_MAX {
            if successes >= calls
                || self.world.has_stalled() != had_stalled
                || !self.is_before(until)
            {
                return;
            }

            // A node that has failed a call at once gets the next one only after some time.
            let mut fronts = self.cast.fronts.clone();
            fronts.retain(|node| self.can_call(*node) && !failing.contains(node));
            let mut called = None;
            if let Some(held) = self.choose_stream() {
                self.world.flush(&[held.stream]);
            } else if fronts.is_empty() {
                self.world.wait(until.min(self.world.now() + silence / 40));
                failing.clear();
            } else {
                let node = one_of(&mut self.rng, &fronts);
                let position = self.rng.random_range(0..self.recipe.keys);
                self.call(node, position, calls_per_key);
                called = Some(node);
            }

            for (_, outcome) in self.take_outcomes() {
                match outcome {
                    Outcome::Ok => {
                        successes += 1;
                        until = self.world.now() + silence;
                    }
                    Outcome::Failed | Outcome::Unknown => failing.extend(called),
                    Outcome::Refused => {}
                }
            }
        }
    }
}
