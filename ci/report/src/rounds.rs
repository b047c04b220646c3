//! The rounds of a run's scripts, and the one in which it failed. Times count from the history's
//! start.
//!
//! A *script* is the list of steps of one `[[scenario]]`. Some steps wait for something to happen,
//! such as an election. A round *meets* its waits if all of that happens, and otherwise *misses*
//! one.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::run::MaintenanceSpan;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoundReport {
    pub scenario: String,
    /// The number of the round's `[[scenario]]` in `campaign.toml`, from 1.
    pub script: usize,
    /// The round's number among those of its scenario, from 1.
    pub round: u32,
    pub from_ms: u64,
    pub until_ms: u64,
    /// The ids of the round's faults.
    pub faults: Range<u64>,
    pub steps: Vec<StepReport>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<CommandReport>,
    /// The number of the step, from 1, that missed its wait. Such a round does not count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed_step: Option<usize>,
    /// True if the load ended within the round, so that it is unknown whether it would have met its
    /// waits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cut_short: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepReport {
    pub says: String,
    /// The start of the step, or `None` if the round ended before it.
    pub from_ms: Option<u64>,
    /// True if the step's fault was left out, because its nodes were not free or the contract had
    /// no room.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
}

/// The command of a step at one node, from its first try until its last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandReport {
    /// The number of the step, from 1, and its first word.
    pub step: usize,
    pub verb: String,
    /// The program and its arguments, as a shell would take them.
    pub line: String,
    /// The file with the output of the last try, within the run's folder.
    pub output: String,
    /// The node, the times and the success of the command. Commands for maintenance record the same
    /// facts, so the type is shared.
    #[serde(flatten)]
    pub span: MaintenanceSpan,
}

/// The rounds of the earlier runs of the same command. A scenario that asks for fresh nodes gets a
/// separate run for each round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct EarlierRounds {
    pub met: u32,
    pub missed: u32,
}

impl EarlierRounds {
    pub fn is_empty(&self) -> bool {
        *self == EarlierRounds::default()
    }
}

/// The round with the likeliest cause of a violation, and the step at which the violation showed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedRound {
    pub scenario: String,
    pub round: u32,
    pub step: usize,
    pub says: String,
    /// The indices of the rounds that may have caused the violation, beginning with this round.
    pub suspects: Vec<usize>,
    /// The number of rounds that the violation spans, from the last right response until the wrong
    /// one, if a history shows them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spans: Option<usize>,
    /// True if the evidence also fits another round, or a fault outside of all rounds.
    #[serde(rename = "guess", skip_serializing_if = "std::ops::Not::not")]
    pub is_guess: bool,
}

impl RoundReport {
    /// Returns a label such as `failover #3`.
    pub fn label(&self) -> String {
        format!("{} #{}", self.scenario, self.round)
    }

    pub fn is_met(&self) -> bool {
        self.missed_step.is_none() && !self.cut_short
    }
}

impl FailedRound {
    /// Returns the first suspect with its step at the time `at_ms`, or `None` without suspects.
    pub fn at(at_ms: u64, suspects: Vec<usize>, rounds: &[RoundReport]) -> Option<FailedRound> {
        let played = &rounds[*suspects.first()?];
        let has_begun = |step: &StepReport| step.from_ms.is_some_and(|from| from <= at_ms);
        let position = played.steps.iter().rposition(has_begun).unwrap_or(0);

        let (scenario, round, step) = (played.scenario.clone(), played.round, position + 1);
        let when = if at_ms > played.until_ms {
            "after step"
        } else {
            "step"
        };
        let words = &played.steps.get(position)?.says;
        Some(FailedRound {
            says: format!("scenario {scenario}, round {round}, {when} {step} (`{words}`)"),
            scenario,
            round,
            step,
            suspects,
            spans: None,
            is_guess: false,
        })
    }

    /// Adds the reasons why another round may have caused the violation, if there are any.
    pub fn add_doubts(&mut self, doubts: &[String]) {
        if !doubts.is_empty() {
            self.is_guess = true;
            self.says += &format!("; this is a guess: {}", doubts.join(", and "));
        }
    }
}

/// Returns the number of rounds that met their waits.
pub fn count_met(rounds: &[RoundReport]) -> usize {
    rounds.iter().filter(|it| it.is_met()).count()
}
