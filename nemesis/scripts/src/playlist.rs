//! The scripts of a run, and how often each is played. A *script* is the list of steps of a
//! scenario, and a *playlist* is the list of a run's scripts.
//!
//! A round *counts* if each step did what it says. A step *misses* if it did not: an `await` has
//! timed out, a command has failed, or a fault has had no effect. Such a round has not tested what
//! the script is for, so it is usually repeated. In an optional script, every round counts.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use tribunal_nemesis::{Damage, FaultKind, Node};

use crate::Step;

/// A script is given up after this number of rounds that did not count, plus two for each that did.
/// If two rounds of three count, that happens in fewer than one of 100 runs.
const MISSES_TO_GIVE_UP: u32 = 5;

/// A named list of steps, and the rules for playing it.
#[derive(Clone, Debug, PartialEq)]
pub struct Script {
    /// The name of the script's scenario. It affects no behaviour.
    pub name: String,
    /// The number of rounds that must count.
    pub rounds: u32,
    /// True if a round with a miss counts anyway: it is not repeated, and the miss does not affect
    /// the verdict.
    pub is_optional: bool,
    /// True if the clients send nothing after a round, not even to see that the system has
    /// recovered. Some job queues look for abandoned jobs only when a new job arrives, so a further
    /// request could hide the loss of the last jobs.
    pub is_quiet: bool,
    /// True if a seed chose the script's nodes, and not a person who means exactly these. A replay
    /// may elect another leader. It may then swap such nodes for those that have the same roles.
    pub has_drawn_nodes: bool,
    /// True if each round is a separate run, on new nodes.
    pub is_fresh: bool,
    /// The nodes that are down until a `start` step. This needs nodes that have never run.
    pub down: Vec<Node>,
    pub steps: Vec<Step>,
}

/// The scripts of a run, in the order in which they are played.
#[derive(Clone, Debug, PartialEq)]
pub struct Playlist {
    pub scripts: Vec<Script>,
    /// The number of passes through all scripts.
    pub repeat: u32,
    /// The rate at which rounds fail, if `shrink` has measured it.
    pub failed: Option<RoundRate>,
}

/// `7 of 36`: the rounds that showed a violation, among all that were played.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoundRate {
    pub fails: u32,
    pub rounds: u32,
}

/// Counts the rounds of one script in one pass.
#[derive(Default)]
pub struct RoundCount {
    /// The number of rounds that have counted.
    counted: u32,
    /// The number of rounds that have not.
    misses: u32,
}

impl Script {
    /// Returns a generated script of one round. It may not fit the system, so it is optional.
    pub fn generated(name: &str, steps: Vec<Step>) -> Script {
        Script {
            name: name.to_owned(),
            rounds: 1,
            is_optional: true,
            is_quiet: false,
            has_drawn_nodes: false,
            is_fresh: false,
            down: Vec::new(),
            steps,
        }
    }

    /// Returns a generated script for faults of a schedule, whose nodes a seed chose.
    pub fn drawn(name: &str, steps: Vec<Step>) -> Script {
        Script {
            has_drawn_nodes: true,
            ..Script::generated(name, steps)
        }
    }

    /// Returns whether the script disturbs the system. A command or a start may do so as much as a
    /// fault, so it counts as one.
    pub fn has_faults(&self) -> bool {
        self.steps.iter().any(Step::is_action)
    }

    /// Returns whether a round may leave changes for later rounds that no heal undoes. A user's
    /// command may do so, and so may a start with another command. Such steps are called *opaque*.
    pub fn leaves_changes(&self) -> bool {
        !self.is_fresh && self.steps.iter().any(Step::is_opaque)
    }

    /// Returns whether a round that missed the step at `position` must not be repeated. Its
    /// commands may have changed the nodes, so that an `expect` could fail in a second round
    /// without any bug. The caller then gives the script up.
    pub fn is_spoilt_by_miss(&self, position: usize) -> bool {
        // A miss usually ends the round at its step. But a fault may turn out to have had no effect
        // only after all steps were taken.
        let taken = match self.steps[position] {
            Step::Fault(_) => &self.steps[..],
            _ => &self.steps[..=position],
        };
        let may_have_changed_nodes = taken
            .iter()
            .any(|it| it.is_opaque() && !it.is_expectation());
        let has_expectation = self.steps.iter().any(Step::is_expectation);

        // A fresh script gets new nodes, and an optional one is not repeated after a miss.
        let would_reuse_nodes = !self.is_fresh && !self.is_optional;
        // A script with several rounds is written to be repeated.
        let is_written_for_one_round = self.rounds == 1;

        would_reuse_nodes && is_written_for_one_round && may_have_changed_nodes && has_expectation
    }

    /// Returns whether the script does damage that a node may keep without noticing.
    pub fn corrupts_files(&self) -> bool {
        let mut faults = self.steps.iter().filter_map(Step::fault);
        faults.any(|it| it.kind() == FaultKind::Damage && it.order.damage != Some(Damage::Wipe))
    }

    /// Returns whether every further round is another chance to hit the same bug, which `replay`
    /// and `shrink` want to know. With new nodes, it always is. On the same nodes, it is not in
    /// three cases:
    ///
    /// - The script `is_quiet`. The requests of the next round could make a queue find its lost
    ///   jobs.
    /// - The script has an upgrade, which may have no way back.
    /// - The script's commands may leave changes.
    pub fn can_be_repeated(&self) -> bool {
        let mut faults = self.steps.iter().filter_map(Step::fault);
        let has_upgrade = faults.any(|it| it.kind() == FaultKind::Upgrade);
        self.is_fresh || !(self.is_quiet || has_upgrade || self.leaves_changes())
    }
}

impl Playlist {
    pub fn new(scripts: Vec<Script>) -> Playlist {
        Playlist {
            scripts,
            repeat: 1,
            failed: None,
        }
    }

    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        self.scripts.iter().flat_map(|script| &script.steps)
    }

    pub fn has_fresh_rounds(&self) -> bool {
        self.scripts.iter().any(|it| it.is_fresh)
    }

    pub fn kinds(&self) -> Vec<FaultKind> {
        let kinds = self.steps().filter_map(|step| Some(step.fault()?.kind()));
        BTreeSet::from_iter(kinds).into_iter().collect()
    }
}

impl RoundCount {
    pub fn needs_more(&self, script: &Script) -> bool {
        self.counted < script.rounds && !self.has_given_up()
    }

    pub fn has_given_up(&self) -> bool {
        self.misses >= MISSES_TO_GIVE_UP + 2 * self.counted
    }

    /// Adds a round that was played.
    pub fn add(&mut self, script: &Script, has_no_miss: bool) {
        if has_no_miss || script.is_optional {
            self.counted += 1;
        } else {
            self.misses += 1;
        }
    }
}

tribunal_nemesis::as_typed!(RoundRate);

impl fmt::Display for RoundRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.fails, self.rounds)
    }
}

impl FromStr for RoundRate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RoundRate, Self::Err> {
        let (fails, rounds) = text.split_once(" of ").unwrap_or_default();
        match (fails.parse(), rounds.parse()) {
            (Ok(fails), Ok(rounds)) => Ok(RoundRate { fails, rounds }),
            _ => Err("expected a share of rounds, such as \"7 of 36\""),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of rounds that a script of three gets, if they meet their waits in this
    /// pattern.
    fn count_played(is_optional: bool, pattern: &[bool]) -> usize {
        let script = Script {
            rounds: 3,
            is_optional,
            ..Script::generated("test", Vec::new())
        };
        let mut count = RoundCount::default();
        let mut played = 0;
        while count.needs_more(&script) {
            count.add(&script, pattern[played % pattern.len()]);
            played += 1;
        }
        played
    }

    #[test]
    fn a_round_that_misses_a_wait_is_repeated_but_not_forever() {
        assert_eq!(count_played(false, &[true]), 3);
        assert_eq!(count_played(false, &[false, false, true]), 9);
        assert_eq!(count_played(false, &[false]), 5);
        assert_eq!(count_played(true, &[false]), 3);
    }
}
