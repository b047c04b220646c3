//! Decides the order of a soak's runs after its opening.
//!
//! The soak repeats `CYCLE`, a list of *turns* that each ask for one kind of run. A turn may have
//! nothing to do, as when no trigger point is known yet to aim at. A blind run, with random faults,
//! then takes its place.

use super::drills::DrillKind;
use super::{ChosenRun, Steering};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Blind,
    Explore,
    Aim,
    /// Becomes a blind turn if the soak cannot play the scenario `walk`.
    Walk,
    /// Becomes an aimed turn if no such drill is waiting.
    Drill(DrillKind),
}

/// The order that the runs of a soak repeat. Blind runs cover everything that no trigger point
/// leads to: the other kinds of fault and of workload, and faults on many nodes.
pub(super) const CYCLE: [Turn; 13] = [
    Turn::Blind,
    Turn::Explore,
    Turn::Aim,
    Turn::Walk,
    Turn::Blind,
    Turn::Aim,
    Turn::Drill(DrillKind::Rollover),
    Turn::Walk,
    Turn::Blind,
    Turn::Drill(DrillKind::CatchUp),
    Turn::Explore,
    Turn::Aim,
    Turn::Walk,
];

/// The turns that come first if the time after the opening is too short for a whole cycle.
pub(super) const SHORT_CYCLE: [Turn; 4] = [Turn::Walk, Turn::Explore, Turn::Aim, Turn::Walk];

impl Steering {
    /// Returns the run of the next turn.
    pub(super) fn take_turn(&mut self, seed: u64) -> ChosenRun {
        let extra = self.extra_turns.pop_front();
        let steered = match extra.unwrap_or_else(|| self.next_turn()) {
            Turn::Blind => None,
            Turn::Walk => self.walk(seed),
            Turn::Explore => self.explore(seed).or_else(|| self.aim(seed)),
            Turn::Aim => self.aim(seed),
            Turn::Drill(kind) => self.drill(seed, kind).or_else(|| self.aim(seed)),
        };
        // Extra turns do not advance the cycle.
        self.cycle_turns += usize::from(extra.is_none());
        steered.unwrap_or_else(|| self.draw_blind(seed))
    }

    /// Returns the next turn of `CYCLE`, with two changes for exploring runs. These come in
    /// *ladders* of one or two runs, which keep the same node away for longer and longer.
    ///
    /// - An urgent ladder takes the next turn that is neither blind nor a walk. A ladder is urgent
    ///   if its first outages may have been too short to make the node need a snapshot.
    /// - After such a turn, or one of `SHORT_CYCLE`, the soak has explored more often than `CYCLE`
    ///   asks for. To make up for that, it aims in the next exploring turn.
    fn next_turn(&self) -> Turn {
        match CYCLE[self.cycle_turns % CYCLE.len()] {
            Turn::Blind => Turn::Blind,
            Turn::Walk => Turn::Walk,
            _ if self.ladder.as_ref().is_some_and(|it| it.is_urgent) => Turn::Explore,
            Turn::Explore if self.is_exploration_due() => Turn::Explore,
            Turn::Explore | Turn::Aim => Turn::Aim,
            Turn::Drill(kind) => Turn::Drill(kind),
        }
    }

    /// Returns whether the soak has had fewer exploring runs than `CYCLE` asks for, up to and
    /// including the current turn.
    fn is_exploration_due(&self) -> bool {
        let turns_so_far = CYCLE.iter().cycle().take(self.cycle_turns + 1);
        let exploring_turns = turns_so_far.filter(|turn| **turn == Turn::Explore).count();
        self.explorations < exploring_turns
    }
}
