//! Counters of a simulation.

use std::collections::BTreeMap;

use crate::results::coverage::ActionKind;

use super::swarm::Fault;
use super::world::SimCluster;

/// Counters of one or several seeds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of actions.
    pub steps: u64,
    /// The elapsed virtual time, in microseconds.
    pub virtual_micros: u64,
    /// Actions by kind, in the order of [`ActionKind::ALL`].
    pub actions: [u64; ActionKind::ALL.len()],
    /// For each fault in [`Fault::ALL`], how often it was injected, and how often that had an
    /// effect.
    pub faults: [(u64, u64); Fault::ALL.len()],
    /// Goals by name. Bounds and settings determine which goals a seed can reach. In a report, the
    /// map also counts the seeds that checked each liveness property, which
    /// [`super::Report::judged`] reads.
    pub goals: BTreeMap<&'static str, GoalCount>,
    /// Operations that completed, stayed open, and failed.
    pub operations: [u64; 3],
    /// Seeds in which the *core*, the nodes that were healed after the faults, had to make
    /// progress, and did.
    pub healed: u64,
    /// The longest time until that progress, in virtual microseconds.
    pub healed_slowest: u64,
}

/// A goal and the seeds that reached it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GoalCount {
    /// A description of the goal.
    pub about: &'static str,
    /// The number of seeds that reached the goal.
    pub runs: u64,
}

impl Counts {
    pub(super) fn count_action(&mut self, kind: ActionKind) {
        self.steps += 1;
        self.actions[kind as usize] += 1;
    }

    /// Records the goals of a seed, and which of them this cluster has reached.
    pub(super) fn count_goals(&mut self, world: &SimCluster) {
        for (place, goal) in world.model.goals.iter().enumerate() {
            let count = self.goals.entry(goal.name).or_insert(GoalCount {
                about: goal.about,
                runs: 0,
            });
            // These are the counts of a single seed, so `runs` is 0 or 1.
            count.runs |= u64::from(world.judge.has_reached(place));
        }
    }

    /// Records that a goal of the simulator itself was reached, by its name and description.
    pub(super) fn reach(&mut self, (name, about): (&'static str, &'static str)) {
        self.goals.insert(name, GoalCount { about, runs: 1 });
    }

    pub(super) fn count_fault(&mut self, fault: Fault) {
        self.faults[fault as usize].0 += 1;
    }

    pub(super) fn count_effect(&mut self, fault: Fault) {
        self.faults[fault as usize].1 += 1;
    }

    /// Adds the counters of another event loop of the same seed.
    pub(super) fn add_loop(&mut self, later: &Counts) {
        self.add(later);
        // These count seeds, so each is at most 1 within a seed.
        self.healed = self.healed.min(1);
        for reached in self.goals.values_mut() {
            reached.runs = reached.runs.min(1);
        }
    }

    /// Adds the counters of another seed.
    pub(super) fn add(&mut self, other: &Counts) {
        self.steps += other.steps;
        self.virtual_micros += other.virtual_micros;
        self.healed += other.healed;
        self.healed_slowest = self.healed_slowest.max(other.healed_slowest);
        let add = |mine: &mut [u64], theirs: &[u64]| {
            for (mine, theirs) in mine.iter_mut().zip(theirs) {
                *mine += theirs;
            }
        };
        add(&mut self.actions, &other.actions);
        add(&mut self.operations, &other.operations);
        for (name, other) in &other.goals {
            let mine = self
                .goals
                .entry(name)
                .or_insert(GoalCount { runs: 0, ..*other });
            mine.runs += other.runs;
        }
        for (mine, theirs) in self.faults.iter_mut().zip(&other.faults) {
            mine.0 += theirs.0;
            mine.1 += theirs.1;
        }
    }
}
