//! Turns a failed run into scripts that `replay` and `shrink` can play again. A `Script` is the
//! steps of one scenario. The result has the scripts of the whole run, and up to three *suspects*:
//! single scripts that may have caused the failure, and are tried first.
//!
//! | the run's faults came from | module | the suspects are |
//! |---|---|---|
//! | scripts (its `playlist`) | `rounds` | the scripts of the rounds that the report blames |
//! | a *schedule*, which gives each fault a time | `schedule` | the parts of the schedule around the violation |
//!
//! A suspect must fail while the bug exists, and pass once it is fixed. Two rules see to that:
//!
//! - The script is *required*, the opposite of optional. Its round must be *completed*: no wait
//!   runs out, and each fault has an effect. Otherwise the round is played again, and the verdict
//!   is unknown if no round is completed. Without this rule, a replay could pass and test nothing.
//! - A step that a fixed system may never complete is dropped, or marked `--optional`. Without this
//!   rule, the first would keep the verdict unknown forever.

mod relaxing;
mod rounds;
mod schedule;

use std::time::Duration;

use tribunal_nemesis::{FaultKind, parse_node};
use tribunal_plan::Plan;
use tribunal_report::run::LIVENESS;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::timed::with_roles;
use tribunal_scripts::wait::Condition;
use tribunal_scripts::{Script, Step};
use tribunal_terminal::exit::Conclusion;

pub use self::rounds::usual_time;

/// The maximum number of suspects. After three, a repetition of the whole run is the better try.
pub const SUSPECTS_MAX: usize = 3;

/// The time for the pause before a round and the check after it, on a small system.
pub(crate) const BETWEEN_ROUNDS: Duration = Duration::from_millis(200);

/// The time that a suspect's fault waits for a rare file operation, such as the creation of a
/// snapshot. An ordinary run waits a few seconds and goes on, but a replay proves nothing without
/// this fault.
const RARE_CALL_WITHIN: Duration = Duration::from_secs(20);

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

/// Gives more time to each required fault whose trigger point (`after`) is a rare file operation.
fn wait_longer_for_rare_calls(script: &mut Script) {
    for fault in script.steps.iter_mut().filter_map(Step::fault_mut) {
        // Such a step has the flag `--or-rarest`, so it is meant for a rare operation: it may turn
        // to the files that get its operation most rarely.
        let seeks_rarest_file = fault.can_change_file;
        let creates_renames_or_deletes = fault.after.is_some_and(|it| it.changes_names());
        let is_rare = seeks_rarest_file || creates_renames_or_deletes;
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
