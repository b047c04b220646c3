//! A step that moves the cut to other victims, and then delivers messages for a short while.

use rand::RngExt;
use tribunal_nemesis::Node;

use super::calls::CALLS_PER_KEY;
use super::player::{CHUNKS_MAX, Player};
use super::recipe::{Aim, Kind, log_uniform, one_of};
use super::world::{Cut, CutShape, Faults, Outcome, World};

/// The share of events in which a timer comes before the chunks that could be delivered.
const EARLY_TIMER_SHARE: f64 = 0.02;

/// The share of calls among the events while chunks can be delivered.
const BUSY_CALL_SHARE: f64 = 0.1;

/// The share of deliveries with all chunks of their stream. A backlog of heartbeats is costly one
/// by one. Between 0 and 0.9, no mistake in the ports became rarer by more than the noise.
const FLUSH_SHARE: f64 = 0.8;

/// The share of restarts in a mixed episode that hit all nodes.
const ALL_NODES_SHARE: f64 = 0.2;

/// The share of restarts that follow a power failure, if the system survives those.
const POWER_SHARE: f64 = 0.5;

impl<W: World> Player<W> {
    pub(super) fn walk(&mut self, is_first: bool) {
        let former_victims = self.victims.clone();
        let former_cut = self.faults.cut.clone();
        self.move_cut();
        self.release(self.recipe.release_share);
        if let Some(cut) = former_cut {
            self.decide_fates(&cut);
        }

        if !is_first && self.rng.random_bool(self.recipe.restart_share) {
            let nodes = self.choose_restarts(&former_victims);
            self.restart(&nodes, POWER_SHARE);
        }
        self.deliver_ends();
        if let Some(leap) = self.recipe.leap.clone() {
            let units = log_uniform(&mut self.rng, &leap);
            self.jump(units);
        }

        self.call_everywhere();
        self.deliver_for_a_while();
    }

    fn move_cut(&mut self) {
        let nodes = self.cast.nodes.clone();
        let victims = self.choose_victims(&nodes);
        let mut others = nodes;
        others.retain(|node| !victims.contains(node));

        let shape = match self.recipe.kind {
            Kind::Late => Some(CutShape::Deaf),
            Kind::Mixed => {
                let apart = CutShape::Apart(one_of(&mut self.rng, &others));
                let shapes = [CutShape::Isolated, CutShape::Deaf, CutShape::Mute, apart];
                // One step in five has no cut.
                shapes.get(self.rng.random_range(0..=shapes.len())).copied()
            }
            _ => Some(CutShape::Isolated),
        };
        let is_paused = self.rng.random_bool(self.recipe.pause_share);
        self.set_faults(Faults {
            cut: shape.map(|shape| Cut {
                victims: victims.clone(),
                shape,
            }),
            paused: is_paused.then_some(victims[0]),
            crashed: None,
        });
        self.victims = victims;
    }

    fn choose_restarts(&mut self, former_victims: &[Node]) -> Vec<Node> {
        let mut nodes = self.cast.nodes.clone();
        let is_shared =
            |node: &Node| !self.victims.contains(node) && !former_victims.contains(node);
        if self.recipe.kind == Kind::Crash && nodes.iter().any(is_shared) {
            nodes.retain(is_shared);
        } else if self.rng.random_bool(ALL_NODES_SHARE) {
            return nodes;
        }
        vec![one_of(&mut self.rng, &nodes)]
    }

    /// Calls every node on some of the keys, so that the calls race.
    fn call_everywhere(&mut self) {
        let fronts = self.cast.fronts.clone();
        let first_front = self.rng.random_range(0..fronts.len());
        let first_key = self.rng.random_range(0..self.recipe.keys);
        for burst in 0..self.recipe.bursts {
            for offset in 0..fronts.len() {
                let node = fronts[(first_front + offset) % fronts.len()];
                self.call(node, (first_key + burst) % self.recipe.keys, CALLS_PER_KEY);
            }
        }
    }

    fn deliver_for_a_while(&mut self) {
        let units = -(1.0 - self.rng.random::<f64>()).ln() * self.recipe.mean_step_time;
        let until = self.world.now() + self.unit.mul_f64(units);
        let mut chunks = 0;
        while self.is_before(until) && chunks < CHUNKS_MAX {
            let is_timer_early = self.cast.may_delay && self.rng.random_bool(EARLY_TIMER_SHARE);
            let chosen = self.choose_stream().filter(|_| !is_timer_early);
            let call_share = match chosen {
                Some(_) => BUSY_CALL_SHARE,
                None => self.recipe.idle_call_share,
            };

            let mut is_over = false;
            if self.rng.random_bool(call_share) {
                let node = one_of(&mut self.rng, &self.cast.fronts);
                let position = self.rng.random_range(0..self.recipe.keys);
                self.call(node, position, CALLS_PER_KEY);
            } else if let Some(held) = chosen {
                chunks += 1;
                if self.rng.random_bool(FLUSH_SHARE) {
                    self.world.flush(&[held.stream]);
                } else {
                    self.world.deliver(held.stream);
                }
                self.aimed_at = match self.recipe.aim {
                    Aim::Sender if !held.is_orphan => Some(held.from),
                    Aim::Receiver if !held.is_orphan => Some(held.to),
                    _ => None,
                };
                is_over =
                    !held.is_orphan && self.rng.random_bool(self.recipe.ending_delivery_share);
            } else {
                self.world.wait(until);
            }

            for (_, outcome) in self.take_outcomes() {
                is_over |= outcome == Outcome::Ok
                    && self.rng.random_bool(self.recipe.ending_success_share);
            }
            if is_over {
                return;
            }
        }
    }
}
