//! Turns a failed run into scripts that `replay` and `shrink` can play again. A `Script` is the
//! steps of one scenario. The result has the scripts of the whole run, and up to three *suspects*:
//! single scripts that may have caused the failure, and are tried first.
//!
//! There are three kinds of failed run:
//!
//! | its faults came from | function | the suspects are |
//! |---|---|---|
//! | scripts (its `playlist`) | `of_rounds` | the scripts of the rounds that the report blames |
//! | scripts whose commands no heal undoes | `as_played` | none |
//! | a *schedule*, which gives each fault a time | `of_schedule` | the parts of the schedule around the violation |
//!
//! A suspect must fail while the bug exists, and pass once it is fixed. Two rules see to that:
//!
//! - The script is *required*, the opposite of optional. Its round must be *completed*: no wait
//!   runs out, and each fault has an effect. Otherwise the round is played again, and the verdict
//!   is unknown if no round is completed. Without this rule, a replay could pass and test nothing.
//! - A step that a fixed system may never complete is dropped, or marked `--optional`. Without this
//!   rule, the first would keep the verdict unknown forever.
//!
//! For example, if the failing round ran out of time in its second step:
//!
//! ```text
//! as played            the suspect
//! partition n1         partition n1
//! await 25 writes      await 25 writes --optional
//! kill n2
//! ```
//!
//! The suspects come from the run's saved report, and their steps from its `campaign.toml`. The
//! user may have edited that file since, so the two may not match.

use std::time::Duration;

use tribunal_nemesis::{FaultKind, Node, parse_node};
use tribunal_plan::Plan;
use tribunal_report::rounds::RoundReport;
use tribunal_report::run::LIVENESS;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::timed::{minority_down, script_of, split_evenly, with_roles};
use tribunal_scripts::wait::Condition;
use tribunal_scripts::{Script, Step};
use tribunal_terminal::exit::Conclusion;

use crate::shrink::candidates::remove_idle_steps;

/// The maximum number of suspects. After three, a repetition of the whole run is the better try.
pub const SUSPECTS_MAX: usize = 3;

/// The time for the pause before a round and the check after it, on a small system.
pub(crate) const BETWEEN_ROUNDS: Duration = Duration::from_millis(200);

/// The time that a suspect's fault waits for a rare file operation, such as the creation of a
/// snapshot. An ordinary run waits a few seconds and goes on, but a replay proves nothing without
/// this fault.
const RARE_CALL_WITHIN: Duration = Duration::from_secs(20);

/// The time for the final reads, the stop and the check of a small cluster.
const END_OF_RUN: Duration = Duration::from_secs(2);

/// The time assumed for a wait that succeeds: about one election.
const USUAL_WAIT_MS: u64 = 2000;

pub struct FailedScripts {
    /// The scripts that repeat the whole run.
    pub all: Vec<Script>,
    /// The suspects, the likeliest first.
    pub suspects: Vec<Suspect>,
}

pub struct Suspect {
    /// The script, reduced to one round. It is required, unless it cannot be repeated.
    pub script: Script,
    /// The estimated time of one round, with the pause before it and the check after it.
    pub round_time: Duration,
    /// The start of the suspected round or fault in the failed run's history.
    pub began_ms: u64,
}

impl FailedScripts {
    pub fn of(plan: &Plan, report: &SavedReport) -> anyhow::Result<FailedScripts> {
        let mut found = match &plan.faults.playlist {
            // Some script runs commands whose effects no heal undoes.
            Some(playlist) if playlist.scripts.iter().any(Script::leaves_changes) => {
                FailedScripts::as_played(&playlist.scripts, report)
            }
            Some(playlist) => FailedScripts::of_rounds(&playlist.scripts, plan, report),
            None => FailedScripts::of_schedule(plan, report)?,
        };

        for suspect in &mut found.suspects {
            // Another node may lead in the next run, so replace nodes that a seed chose with their
            // roles. Nodes that a user or a soak chose on purpose keep their names. So do the nodes
            // of a system with several services (a `stack`).
            if suspect.script.has_drawn_nodes && plan.system.info.stack().is_none() {
                suspect.cast_in_roles(plan, report);
            }
            // Some scripts work only once on the same nodes, such as an upgrade. An incomplete
            // round of theirs cannot be played again, so they are not required.
            suspect.script.is_optional = !suspect.script.can_be_repeated();
            suspect.script.rounds = 1;
            wait_longer_for_rare_calls(&mut suspect.script);
            accept_unread_clocks(&mut suspect.script);
        }
        found.all.iter_mut().for_each(accept_unread_clocks);
        Ok(found)
    }

    /// Returns the scripts exactly as they were played, each with its real number of rounds.
    ///
    /// There are no suspects, because a suspect is played alone and many times. Alone, a script may
    /// lack the changes that the commands of an earlier script made. In an extra round, it may fail
    /// only because its own commands have already run.
    fn as_played(scripts: &[Script], report: &SavedReport) -> FailedScripts {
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
    fn of_rounds(scripts: &[Script], plan: &Plan, report: &SavedReport) -> FailedScripts {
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
            let mut rounds_of_script = report.rounds.iter().filter(|it| it.script == round.script);
            let was_ever_completed = rounds_of_script.any(RoundReport::is_met);
            if was_ever_completed {
                let is_likeliest = found.suspects.is_empty();
                if is_likeliest {
                    found.all[round.script - 1].is_optional = false;
                }
            } else if script.is_optional && !script.is_fresh {
                // No round of this script was completed, and none had to be. The suspect will be
                // required, so drop or relax the steps that it may never complete.
                //
                // The exception is a failover that the contract promises. It may be what went
                // wrong, if the violation is an outage, or if the load ended during this round. Its
                // wait then stays.
                let may_be_failed_failover = round.cut_short || is_outage(report);
                let keeps_failover_waits = promises_failover && may_be_failed_failover;
                relax_incomplete_steps(&mut script, round, keeps_failover_waits);
            }
            remove_skipped_faults(&mut script, round, plan.system.nodes);

            let mut time = usual_time(round);
            if script.is_fresh {
                // Each round of a *fresh* script is a separate run, on new nodes. So add the time
                // before and after the round. `from_ms` counts from the start of that run's
                // history.
                time += Duration::from_millis(round.from_ms) + END_OF_RUN;
            }
            found.add(script, time, round.from_ms);
        }
        found
    }

    /// Splits a timed schedule into scripts, and takes the suspects from the faults near the
    /// violation.
    fn of_schedule(plan: &Plan, report: &SavedReport) -> anyhow::Result<FailedScripts> {
        let schedule = plan.load_schedule()?;
        let load_time = report.load_time().unwrap_or(plan.time.length.0);
        let mut faults = schedule.faults;
        faults.retain(|fault| fault.at <= load_time);

        // Cut the schedule into short *parts*, each a range of consecutive faults.
        let part_time_min = Duration::ZERO;
        let parts = split_evenly(&faults, part_time_min);
        let mut scripts = Vec::new();
        for part in &parts {
            let from = faults[part.start].at;
            let script = script_of(&faults[part.clone()], from);
            scripts.push(with_trigger_limit(script, plan, load_time - from));
        }

        let mut found = FailedScripts {
            all: scripts.clone(),
            suspects: Vec::new(),
        };
        // In a *paced* run, each fault waits until the system works again. A list of scripts does
        // the same, so the parts can stay separate. Otherwise the faults keep their times, so the
        // whole schedule becomes one script.
        if !plan.is_paced() {
            let mut whole = with_trigger_limit(script_of(&faults, Duration::ZERO), plan, load_time);
            whole.steps.push(Step::Sleep(load_time));
            found.all = vec![whole];
        }

        // A schedule may end with a *final fault*, which keeps a minority of the nodes down. Keep
        // it only for an outage, since only liveness is checked under it.
        let final_fault = schedule.last.filter(|_| is_outage(report));
        found.all.extend(final_fault.as_ref().map(minority_down));

        // The report ranks the faults around the violation, and the part of each is a suspect. A
        // fault's id is its position in `faults`. The final fault is not in that list, so it is the
        // suspect for any id outside the parts, and for a missing id.
        for fault in report.circumstances().iter().flat_map(|it| &it.faults) {
            let id = fault.id.unwrap_or(u64::MAX) as usize;
            let script = match parts.iter().position(|part| part.contains(&id)) {
                Some(index) => Some(scripts[index].clone()),
                None => final_fault.as_ref().map(minority_down),
            };
            let lasts = faults.get(id).map(|it| it.lasts).unwrap_or_default();
            if let Some(script) = script {
                found.add(script, lasts, fault.from_ms.max(0) as u64);
            }
        }
        Ok(found)
    }

    /// Adds a suspect, unless the list is full or has one with the same steps.
    fn add(&mut self, script: Script, time: Duration, began_ms: u64) {
        let mut known = self.suspects.iter();
        if known.len() < SUSPECTS_MAX && known.all(|it| it.script.steps != script.steps) {
            self.suspects.push(Suspect {
                script,
                round_time: time + BETWEEN_ROUNDS,
                began_ms,
            });
        }
    }
}

impl Suspect {
    /// Returns the number of rounds that probably fit into `time`.
    pub fn rounds_in(&self, time: Duration) -> u32 {
        time.div_duration_f64(self.round_time) as u32
    }

    /// Replaces the names of nodes in the script with their roles. If n2 led when the round began,
    /// the script then hits the leader in place of n2.
    fn cast_in_roles(&mut self, plan: &Plan, report: &SavedReport) {
        let leaders = report.leaders.iter();
        let earlier = leaders.filter(|it| it.from_ms <= self.began_ms);
        if let Some(leader) = earlier.max_by_key(|it| it.from_ms)
            && let Some(node) = parse_node(&leader.node)
            // A script can name the leader only if this node's service reports one.
            && plan.leader_of(node).is_some()
            && let Some(script) = with_roles(&self.script, node, plan.system.nodes)
        {
            self.script = script;
        }
    }
}

/// Returns the script that a round has played. The report numbers the scripts from 1.
fn script_played_in<'a>(scripts: &'a [Script], round: &RoundReport) -> Option<&'a Script> {
    scripts.get(round.script.wrapping_sub(1))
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

/// Gives more time to each required fault whose trigger point (`after`) is a rare file operation.
fn wait_longer_for_rare_calls(script: &mut Script) {
    for fault in script.steps.iter_mut().filter_map(Step::fault_mut) {
        // With `--or-rarest`, a step asks for the files that get its operation most rarely.
        let has_or_rarest = fault.can_change_file;
        let creates_renames_or_deletes = fault.after.is_some_and(|it| it.changes_names());
        let is_rare = has_or_rarest || creates_renames_or_deletes;
        if is_rare && !fault.order.is_optional {
            fault.within = fault.within.max(Some(RARE_CALL_WITHIN));
        }
    }
}

/// Makes clock faults, and the waits for their effect, optional. The fix of a bug that needs a
/// clock jump may be to stop reading that clock.
fn accept_unread_clocks(script: &mut Script) {
    let mut is_clock_latest = false;
    for step in &mut script.steps {
        match step {
            Step::Fault(fault) => {
                is_clock_latest = fault.kind() == FaultKind::Clock;
                fault.order.is_optional |= is_clock_latest;
            }
            Step::Await(wait) if wait.condition == Condition::Effect => {
                wait.is_optional |= is_clock_latest
            }
            _ => {}
        }
    }
}

/// Returns whether the first violation is one of liveness: the system did not serve.
fn is_outage(report: &SavedReport) -> bool {
    let first = report.checks_with(Conclusion::Invalid).next();
    first.is_some_and(|it| it.checker.as_deref() == Some(LIVENESS))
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

/// Cuts off the steps that the round did not complete, or makes them optional. The failure did not
/// need them, so no later round has to complete them. If `keeps_failover_waits`, the waits for
/// other nodes to take over stay as they are.
fn relax_incomplete_steps(script: &mut Script, round: &RoundReport, keeps_failover_waits: bool) {
    let begun = round.steps.iter().filter(|it| it.from_ms.is_some()).count();
    // A round is incomplete for one of two reasons:
    //
    // - A wait ran out. That shows how far the script gets, so drop the later steps.
    // - The load ended during the round, as it does after a violation (`cut_short`). The round
    //   might have completed its later steps, so keep them. Nothing suggests that their faults
    //   cannot take effect, so only their waits become optional.
    if !round.cut_short {
        script.steps.truncate(begun.max(1));
    }

    // Steps are numbered from 1, and the last one that began was not completed.
    let completed = round.missed_step.unwrap_or(begun).saturating_sub(1);
    for step in script.steps.iter_mut().skip(completed) {
        match step {
            Step::Await(wait) if wait.condition.is_takeover() && keeps_failover_waits => {}
            // `await survivors` checks the contract's promise that the remaining nodes serve. It
            // takes no `--optional`, so it is always required. Any other wait becomes optional.
            Step::Await(wait) => wait.is_optional = wait.condition != Condition::Survivors,
            Step::Fault(fault) => fault.order.is_optional |= !round.cut_short,
            _ => {}
        }
    }
}

/// Makes the faults of a script wait for their trigger points as long as in the failed run. Unless
/// that run was paced, a fault could wait for the `rest` of the load, counted from the script's
/// start.
fn with_trigger_limit(mut script: Script, plan: &Plan, rest: Duration) -> Script {
    let faults = script.steps.iter_mut().filter_map(Step::fault_mut);
    for fault in faults.filter(|it| it.after.is_some() && !plan.is_paced()) {
        fault.within = Some(rest.saturating_sub(fault.at.unwrap_or_default()));
    }
    script
}

#[cfg(test)]
mod tests {
    use tribunal_scripts::scenarios::generated_step;

    use super::*;

    #[test]
    fn only_a_clock_jump_needs_no_effect_after_a_fix() {
        let steps = [
            "clock n1 --clock 'jump +600s'",
            "await effect",
            "pause n2",
            "await effect",
        ];
        let mut script = Script::generated("mine", steps.map(generated_step).into());
        accept_unread_clocks(&mut script);

        let are_optional = script
            .steps
            .iter()
            .map(|it| it.to_string().contains("--optional"));
        assert_eq!(Vec::from_iter(are_optional), [true, true, false, false]);
    }
}
