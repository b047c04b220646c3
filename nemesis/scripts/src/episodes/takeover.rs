//! A step that keeps one victim cut off until the others have served a write, and then asks the
//! victim for that key.
//!
//! A deposed leader, or a node with a lease that should have ended, shows only in that moment. The
//! steps of a walk are too short to reach it, and their jumps of the time use it up.

use rand::RngExt;
use tribunal_nemesis::Node;

use super::player::{CHUNKS_MAX, Player};
use super::recipe::one_of;
use super::world::{Call, Cut, CutShape, Faults, World};

/// The longest wait for a write, in units of the failover.
const WRITE_TIME_MAX: f64 = 3.0;

/// The time that the victim gets for its responses, in the same units.
const RESPONSE_TIME: f64 = 0.05;

/// The share of steps whose victim has sent the most, as a leader does.
const BUSIEST_SHARE: f64 = 0.6;

/// The share of steps in which the victim's last messages reach it late.
const LAG_SHARE: f64 = 0.35;

const PAUSE_SHARE: f64 = 0.25;

/// The share of steps in which another node restarts, and may forget its promises to the victim.
const RESTART_SHARE: f64 = 0.15;

impl<W: World> Player<W> {
    pub(super) fn take_over(&mut self) {
        let former_cut = self.faults.cut.clone();
        self.set_faults(Faults::default());
        self.release(self.recipe.release_share);
        if let Some(cut) = former_cut {
            self.decide_fates(&cut);
        }

        // The first write waits for the recovery, and the second shows who is busy.
        let key = self.world.fresh_key();
        self.calls.used.push(key);
        let limit = self.unit.mul_f64(WRITE_TIME_MAX);
        for _ in 0..2 {
            self.senders.clear();
            if self.await_write(key, None, limit).is_none() {
                return;
            }
        }

        let victim = self.choose_victim();
        self.cut_off(victim);
        if self.await_write(key, Some(victim), limit).is_none() {
            return;
        }

        // A paused victim finds the calls when it wakes, together with its timers.
        if self.cast.fronts.contains(&victim) {
            self.world.call(victim, Call::Read, key);
            let change = one_of(&mut self.rng, &[Call::Write, Call::Swap]);
            self.world.call(victim, change, key);
        } else {
            let front = one_of(&mut self.rng, &self.cast.fronts);
            self.world.call(front, Call::Read, key);
        }
        self.set_faults(Faults {
            paused: None,
            ..self.faults.clone()
        });
        self.flow(RESPONSE_TIME);
    }

    fn choose_victim(&mut self) -> Node {
        let busiest = self.senders.iter().max_by_key(|(_, chunks)| **chunks);
        match busiest {
            Some((node, _)) if self.rng.random_bool(BUSIEST_SHARE) => *node,
            _ => one_of(&mut self.rng, &self.cast.nodes),
        }
    }

    fn cut_off(&mut self, victim: Node) {
        self.victims = vec![victim];
        let cut = |shape| Faults {
            cut: Some(Cut {
                victims: vec![victim],
                shape,
            }),
            ..Faults::default()
        };

        if self.rng.random_bool(LAG_SHARE) {
            self.set_faults(cut(CutShape::Deaf));
            let units = self.rng.random_range(0.1..0.8);
            self.flow(units);
            self.set_faults(cut(CutShape::Mute));
            for _ in 0..CHUNKS_MAX {
                if self.flush_open() == 0 {
                    break;
                }
            }
        }

        let mut others = self.cast.nodes.clone();
        others.retain(|node| *node != victim);
        let other = one_of(&mut self.rng, &others);
        let (isolated, apart) = (CutShape::Isolated, CutShape::Apart(other));
        let shape = one_of(&mut self.rng, &[isolated, isolated, CutShape::Mute, apart]);
        let paused = self.rng.random_bool(PAUSE_SHARE).then_some(victim);
        self.set_faults(Faults {
            paused,
            ..cut(shape)
        });

        if self.rng.random_bool(RESTART_SHARE) {
            self.restart(&[other], 0.5);
            self.deliver_ends();
        }
    }
}
