//! Plans the runs with which `replay` tries to reproduce a failure. They end at the first
//! violation.
//!
//! A *script* holds the steps of one scenario. A *suspect* is a script that may have caused the
//! failure. `FailedScripts` finds the suspects, and rewrites them for a replay: it names nodes by
//! their roles, and drops or relaxes the steps that the failure did not need.
//!
//! 1. The first run gives the likeliest suspect 20 rounds: more if they take less than 20 s, and
//!    fewer if they take more than 2 minutes. Up to two other suspects follow.
//! 2. A second run plays all scripts of the failed run, on new nodes.
//!
//! A script's step may wait for the system, as in `await failover`. If such a wait runs out, the
//! round has tested nothing, and the verdict may be unknown. In an *optional* script, the verdict
//! ignores such a round.

use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::{Playlist, Script};

use crate::shrink::candidates::scripts_of;
use crate::suspects::{FailedScripts, Suspect, usual_time};

/// The usual number of rounds for the likeliest suspect. If faults hit the right nodes, such as the
/// leader, even the rarest seeded bugs show in one round of five. This many rounds miss them once
/// in a hundred times.
const USUAL_ROUNDS: u32 = 20;

/// The time that a quick script is repeated for, because a crash must hit a short window.
const LOOP_TIME_MIN: Duration = Duration::from_secs(20);

/// The time beyond which a slow script gets fewer rounds, so that a fixed system has its verdict
/// within minutes.
const LOOP_TIME_MAX: Duration = Duration::from_secs(120);
const ROUNDS_MIN: u32 = 3;

/// The time that the whole list of scripts is repeated for. A list that a failure ended early is
/// short, and so gets more passes.
const WHOLE_LIST_TIME: Duration = Duration::from_secs(60);
const PASSES_MAX: u32 = 10;

/// The number of runs on new nodes, for failures where more rounds do not help. A whole run is
/// repeated less often if it is slow.
const WHOLE_RUNS_MAX: usize = 5;

pub fn plan_runs(plan: &Plan, failure: &SavedReport) -> anyhow::Result<Vec<Plan>> {
    let suspects = match &plan.faults.playlist {
        // Only `shrink` sets `failed`, the share of rounds that failed. It has already given this
        // playlist enough rounds.
        Some(playlist)
            if playlist.failed.is_some()
                && playlist.scripts.iter().all(Script::can_be_repeated) =>
        {
            return Ok(vec![plan.clone()]);
        }
        Some(_) => FailedScripts::of(plan, failure)?.suspects,
        // The replay of a timed schedule has exactly its faults.
        None => Vec::new(),
    };
    // Without a suspect, repeat the whole run as often as fits into the time.
    if suspects.is_empty() {
        let fitting = LOOP_TIME_MAX.as_secs_f64() / failure.seconds.unwrap_or(f64::INFINITY);
        let count = (fitting.ceil() as usize).clamp(1, WHOLE_RUNS_MAX);
        return Ok(vec![plan.clone(); count]);
    }

    // Some scripts, such as an upgrade, get only one try on the same nodes. Give the suspect
    // several runs on new nodes, and then repeat the original run.
    if !suspects[0].script.can_be_repeated() {
        let alone = with_rounds_of(plan, vec![suspects[0].script.clone()]);
        return Ok([vec![alone; WHOLE_RUNS_MAX], vec![plan.clone()]].concat());
    }

    let loops = suspects.iter().enumerate().map(loop_of);
    let first = with_rounds_of(plan, loops.collect());
    Ok(vec![first, repeat_whole_list(plan, failure)])
}

/// Returns a plan that plays each of these scripts for its number of rounds, however long that
/// takes.
fn with_rounds_of(plan: &Plan, scripts: Vec<Script>) -> Plan {
    let time_limit = None;
    plan.with_playlist(Playlist::new(scripts), time_limit)
}

/// Returns a plan that repeats all scripts, because an earlier script may have prepared the
/// failure. Say that it damaged the node which a later script made the leader. Scripts choose their
/// nodes again in each pass, so it may take several passes until both pick the same.
fn repeat_whole_list(plan: &Plan, failure: &SavedReport) -> Plan {
    let mut whole = plan.clone();
    // More passes have more waits that can run out, so repeat only optional scripts.
    if let Some(list) = &mut whole.faults.playlist
        && list
            .scripts
            .iter()
            .all(|it| it.is_optional && it.can_be_repeated())
    {
        let pass: Duration = failure.rounds.iter().map(usual_time).sum();
        list.repeat = (WHOLE_LIST_TIME.div_duration_f64(pass).ceil() as u32).min(PASSES_MAX);
    }
    whole
}

/// Returns one run with the scripts of the first and the last of `runs`. `replay --times` repeats
/// that run, and counts its failures. The runs between the first and the last only repeat the
/// first.
pub fn join_runs(runs: &[Plan]) -> Plan {
    let (first, last) = (&runs[0], &runs[runs.len() - 1]);
    if first == last {
        return first.clone();
    }
    let scripts = [scripts_of(first), scripts_of(last)].concat();
    with_rounds_of(last, scripts)
}

/// Returns a suspect's script with its number of rounds. Only the likeliest suspect, of rank 0,
/// must complete its rounds for a valid verdict. The others are optional.
fn loop_of((rank, suspect): (usize, &Suspect)) -> Script {
    let mut script = suspect.script.clone();
    script.rounds = suspect.rounds_in(LOOP_TIME_MIN).max(ROUNDS_MIN);
    if rank == 0 {
        let usual = USUAL_ROUNDS.min(suspect.rounds_in(LOOP_TIME_MAX));
        script.rounds = script.rounds.max(usual);
    } else {
        script.is_optional = true;
    }
    script
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tribunal_plan::testing::resolved;

    use super::*;

    /// Returns the scripts of each run, after a failure in the second of two rounds.
    fn planned(failed: Value, missed_step: Value) -> Vec<String> {
        let plan = json!({"system": "raft", "failed": failed, "scenario": [
            {"name": "random", "optional": true, "drawn": true, "steps": ["kill n2 --for 0s --at 0s"]},
            {"name": "slow", "optional": true, "steps": ["pause leader", "await failover", "heal"]},
        ]});
        let steps = [Some(1), Some(2), None].map(|ms| json!({"says": "", "from_ms": ms}));
        let failure = json!({
            "failed_in": {"suspects": [1, 0]},
            "leaders": [{"node": "n2", "epoch": 1, "from_ms": 0}],
            "rounds": [
                {"scenario": "random", "script": 1, "until_ms": 300},
                {"scenario": "slow", "script": 2, "until_ms": 3800, "missed_step": missed_step, "steps": steps},
            ],
        });

        let failure = serde_json::from_value(failure).unwrap();
        let mut described = Vec::new();
        for run in plan_runs(&resolved(plan).unwrap(), &failure).unwrap() {
            for script in run.faults.playlist.unwrap().scripts {
                let mark = if script.is_optional { "?" } else { "" };
                let last = script.steps.last().unwrap();
                described.push(format!("{}{mark} {last}", script.rounds));
            }
        }
        described
    }

    const WHOLE: [&str; 2] = ["1? kill n2 --for 0s --at 0s", "1? heal"];

    #[test]
    fn the_suspects_are_looped_in_their_roles_before_the_whole_list() {
        let loops = ["20 heal", "40? kill old --for 0s --at 0s"];
        assert_eq!(planned(Value::Null, Value::Null), [loops, WHOLE].concat());
    }

    #[test]
    fn a_wait_that_the_failure_did_not_need_cannot_make_the_replay_unknown() {
        let scripts = planned(Value::Null, json!(2));
        assert_eq!(scripts[0], "20 await failover --optional");
    }

    #[test]
    fn a_fault_that_the_failed_round_has_skipped_is_not_replayed() {
        let kill = "kill n2 --within 0.5s --optional";
        let steps = ["pause n1", kill, "heal kill n2", "sleep 1s"];
        let plan = json!({"system": "raft", "scenario": [{"name": "mine", "steps": steps}]});
        let reports = steps.map(|it| json!({"says": it, "from_ms": 1, "skipped": it == kill}));
        let failure = json!({
            "failed_in": {"suspects": [0]},
            "rounds": [{"scenario": "mine", "script": 1, "until_ms": 1200, "steps": reports}],
        });

        let failure = serde_json::from_value(failure).unwrap();
        let runs = plan_runs(&resolved(plan).unwrap(), &failure).unwrap();
        let replayed = scripts_of(&runs[0])[0]
            .steps
            .iter()
            .map(ToString::to_string);
        assert_eq!(Vec::from_iter(replayed), ["pause n1", "sleep 1s"]);
    }

    #[test]
    fn a_shrunk_failure_has_its_own_rounds() {
        assert_eq!(planned(json!("7 of 36"), Value::Null), WHOLE);
    }
}
