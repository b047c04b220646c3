//! Finds the suspects of a failed run that has played scripts: the scripts of the rounds that its
//! report blames.
//!
//! A suspect will be *required*: a replay is valid only if it completes a round of the script. So
//! the suspect must not keep steps that a fixed system may never complete.
//!
//! The rounds come from the run's saved report, and their steps from its `campaign.toml`. The user
//! may have edited that file since, so the two may not match.

use std::time::Duration;

use tribunal_nemesis::Node;
use tribunal_plan::Plan;
use tribunal_report::rounds::RoundReport;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::Script;

use super::FailedScripts;
use super::relaxing::relax_incomplete_steps;
use crate::shrink::candidates::remove_idle_steps;

/// The time for the final reads, the stop and the check of a small cluster.
const END_OF_RUN: Duration = Duration::from_secs(2);

/// The time assumed for a wait that succeeds: about one election.
const USUAL_WAIT_MS: u64 = 2000;

impl FailedScripts {
    /// Returns the scripts exactly as they were played, each with its real number of rounds. This
    /// is for a run with commands whose effects no heal undoes.
    ///
    /// There are no suspects, because a suspect is played alone and many times. Alone, a script may
    /// lack the changes that the commands of an earlier script made. In an extra round, it may fail
    /// only because its own commands have already run.
    pub(super) fn as_played(scripts: &[Script], report: &SavedReport) -> FailedScripts {
        let mut all = Vec::new();
        for rounds in report
            .rounds
            .chunk_by(|one, next| one.script == next.script)
        {
            all.extend(script_played_in(scripts, &rounds[0]).map(|script| Script {
                rounds: rounds.len() as u32,
                ..script.clone()
            }));
        }
        FailedScripts {
            all,
            suspects: Vec::new(),
        }
    }

    /// Takes the suspects from the rounds that the report blames.
    pub(super) fn of_rounds(
        scripts: &[Script],
        plan: &Plan,
        report: &SavedReport,
    ) -> FailedScripts {
        let mut found = FailedScripts {
            all: scripts.to_vec(),
            suspects: Vec::new(),
        };
        let promises_failover = plan
            .layout()
            .services
            .iter()
            .any(|it| it.promises_failover());

        let indices = report.failed_in.iter().flat_map(|it| &it.suspects);
        for round in indices.filter_map(|index| report.rounds.get(*index)) {
            // Skip the round if the campaign file has another scenario in its place.
            let script = script_played_in(scripts, round);
            let Some(mut script) = script.filter(|it| it.name == round.scenario).cloned() else {
                continue;
            };

            // A script that has completed a round in this run can also complete one after a fix. If
            // it is the likeliest suspect, require it in `all` too, so that a repetition of the
            // whole run cannot pass without it.
            let is_likeliest = found.suspects.is_empty();
            if is_likeliest && was_ever_completed(round, report) {
                found.all[round.script - 1].is_optional = false;
            }

            if needs_relaxing(&script, round, report) {
                relax_incomplete_steps(&mut script, round, report, promises_failover);
            }
            remove_skipped_faults(&mut script, round, plan.system.nodes);

            let time = round_time(&script, round);
            found.add(script, time, round.from_ms);
        }
        found
    }
}

/// Returns the script that a round has played. The report numbers the scripts from 1.
fn script_played_in<'a>(scripts: &'a [Script], round: &RoundReport) -> Option<&'a Script> {
    scripts.get(round.script.wrapping_sub(1))
}

/// Returns whether the script of this round has completed any round in the run.
fn was_ever_completed(round: &RoundReport, report: &SavedReport) -> bool {
    let mut rounds_of_script = report.rounds.iter().filter(|it| it.script == round.script);
    rounds_of_script.any(RoundReport::is_met)
}

/// Returns whether the script of this round may have steps that can never be completed.
fn needs_relaxing(script: &Script, round: &RoundReport, report: &SavedReport) -> bool {
    // A script that was required already had to be completed as it is.
    if !script.is_optional {
        return false;
    }
    // Each round of a *fresh* script is a separate run, on new nodes. The report shows only one.
    if script.is_fresh {
        return false;
    }
    !was_ever_completed(round, report)
}

/// Returns the time that one round of the script takes in a replay.
fn round_time(script: &Script, round: &RoundReport) -> Duration {
    let mut time = usual_time(round);
    if script.is_fresh {
        // The round is a whole run, so add the time before and after it. `from_ms` counts from the
        // start of that run's history.
        time += Duration::from_millis(round.from_ms) + END_OF_RUN;
    }
    time
}

/// Returns the time that a round would take if it did not wait in vain.
pub fn usual_time(round: &RoundReport) -> Duration {
    let last_began = round.steps.iter().filter_map(|it| it.from_ms).max();
    let mut until_ms = round.until_ms;
    // The last step that began was not completed. Count a usual wait in place of its real time.
    if let Some(began) = last_began.filter(|_| !round.is_met()) {
        until_ms = began + USUAL_WAIT_MS;
    }
    Duration::from_millis(until_ms.saturating_sub(round.from_ms))
}

/// Removes the faults that the round skipped, because their nodes were busy or the contract allowed
/// no further fault. The failure did not need them, and a replay may never be able to inject them.
fn remove_skipped_faults(script: &mut Script, round: &RoundReport, nodes: Node) {
    let count = script.steps.len();
    let mut reports = round.steps.iter();
    script.steps.retain(|step| {
        // Use a step's report only if the campaign file still has the same step there.
        let report = reports.next().filter(|it| it.says == step.to_string());
        !report.is_some_and(|it| it.skipped)
    });

    if script.steps.len() < count {
        remove_idle_steps(script, nodes);
    }
}
