//! `tribunal replay` of a failed run: answers whether the failure is gone.
//!
//! Real processes do not fail every time, so one exact repetition would prove little. The caller
//! therefore passes several plans, each for one run. Usually, the first has many rounds of only the
//! *suspects*: the few scenarios that most likely caused the failure. The last has all scenarios of
//! the failed run. This module runs the plans in order, and says in which round the failure came
//! back, or in how many it did not.

use std::path::Path;
use std::time::Instant;

use serde::Serialize;
use tribunal_campaign::run::FaultSource;
use tribunal_campaign::suspects::SUSPECTS_MAX;
use tribunal_cluster::progress::RunProgress;
use tribunal_plan::{Plan, folder};
use tribunal_report::rounds::count_met;
use tribunal_report::run::RunReport;
use tribunal_scripts::playlist::RoundRate;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::plural;

use super::single;

/// The result of a replay: the report of the run with the worst verdict, and the answer.
#[derive(Serialize)]
pub struct ReplayReport {
    #[serde(flatten)]
    pub report: RunReport,
    pub replayed: ReplayAnswer,
}

/// The answer to whether the failure is gone.
#[derive(Serialize)]
pub struct ReplayAnswer {
    /// The answer as a sentence.
    pub says: String,
    /// The rounds of all runs together, up to the failure if there was one. In a run that did not
    /// fail, a round counts only if none of its `await` steps ran out of time.
    rounds: usize,
    /// The share of rounds that failed when `shrink` measured it, if it did.
    used_to_fail: Option<RoundRate>,
}

/// Runs the plans in order until one fails.
pub async fn run_until_failure(
    plans: &[Plan],
    out: &Path,
    interrupt: Interrupt,
    began: Instant,
) -> anyhow::Result<ReplayReport> {
    let mut worst: Option<RunReport> = None;
    let mut rounds = 0;
    for (number, plan) in (1..).zip(plans) {
        eprintln!(
            "run {number} of at most {}: {}",
            plans.len(),
            describe_plan(plan)
        );
        let progress = RunProgress::new(Instant::now(), None);
        let stop = interrupt.clone();
        let leave_running = false;
        let (report, _) =
            single::run(plan, FaultSource::Plan, out, leave_running, stop, progress).await?;

        // A scenario may ask for fresh nodes in each round. The cluster is then started many times,
        // and the report is that of its last start. `earlier_rounds.met` counts the rounds before
        // that start in which no `await` step ran out of time.
        rounds += report.earlier_rounds.met as usize + count_rounds(plan, &report);
        let verdict = report.verdict;
        // Keep the first report with the worst verdict.
        if worst.as_ref().is_none_or(|it| it.verdict < verdict) {
            worst = Some(report);
        }
        // Ctrl-C may come just as a run ends as valid. Stopping here would then make the replay
        // valid, although it has not tried all plans. So go on: the next run ends at once as
        // unknown, which makes the replay unknown too.
        let was_interrupted = verdict == Conclusion::Unknown && interrupt.is_set();
        if verdict == Conclusion::Invalid || was_interrupted {
            break;
        }
    }

    let mut report = worst.expect("a replay has at least one run");
    folder::point_latest(out, &report.run);
    report.seconds = began.elapsed().as_secs_f64();

    let used_to_fail = plans[0].faults.playlist.as_ref().and_then(|it| it.failed);
    let replayed = ReplayAnswer {
        says: answer(&report, rounds, used_to_fail),
        rounds,
        used_to_fail,
    };
    Ok(ReplayReport { report, replayed })
}

/// Describes the scenarios of a plan in a few words, for the progress line.
fn describe_plan(plan: &Plan) -> String {
    // The playlist holds the scenarios. A plan without one has a schedule of faults at fixed times.
    match plan.faults.playlist.as_ref().map(|it| &it.scripts) {
        None => "the whole schedule, as one round".to_owned(),
        // A plan of suspects never has this many, so this is the plan with all scenarios.
        Some(all) if all.len() > SUSPECTS_MAX => "all scenarios, in their order".to_owned(),
        Some(few) => joined(
            few.iter().map(|it| format!("{} {}×", it.name, it.rounds)),
            ", ",
        ),
    }
}

/// Counts the rounds of one run. A failed run counts up to the round that most likely caused the
/// failure. Any other run counts the rounds in which no `await` step ran out of time.
fn count_rounds(plan: &Plan, report: &RunReport) -> usize {
    // `suspects` are the indices of the rounds that may have caused the failure, the likeliest
    // first. An index counts from 0, and a round's number from 1.
    match (&plan.faults.playlist, &report.failed_in) {
        (None, _) => 1,
        (_, Some(failed)) => failed.suspects[0] + 1,
        (_, None) => count_met(&report.rounds),
    }
}

/// Returns the sentence that says whether the failure came back.
fn answer(report: &RunReport, rounds: usize, used_to_fail: Option<RoundRate>) -> String {
    let all = plural(rounds as u64, "round");
    match (report.verdict, used_to_fail) {
        (Conclusion::Invalid, _) if rounds == 0 => "failed again before round 1".to_owned(),
        (Conclusion::Invalid, _) => format!("failed again in round {rounds}"),
        (Conclusion::Valid, Some(rate)) => format!("not in {all}; it used to fail in {rate}"),
        (Conclusion::Valid, None) => format!(
            "not in {all}; its rate was never measured, so a rare failure may remain (`shrink` \
             measures it while the bug is in place)"
        ),
        (Conclusion::Unknown, _) => {
            let check = report.first_check(Conclusion::Unknown);
            check.and_then(|it| it.reason.clone()).unwrap_or_default()
        }
    }
}
