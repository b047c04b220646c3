//! `tribunal replay` of a failed run: answers whether the failure is gone.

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
    pub says: String,
    /// The number of the round that failed, or else the number of rounds in which all steps got
    /// what they waited for. Both count through all runs of the replay.
    rounds: usize,
    used_to_fail: Option<RoundRate>,
}

/// Runs the plans in order until one fails.
pub async fn run_until_failure(
    plans: &[Plan],
    out: &Path,
    interrupt: Interrupt,
    began: Instant,
) -> anyhow::Result<ReplayReport> {
    let mut deciding: Option<RunReport> = None;
    let mut rounds = 0;
    for (number, plan) in (1..).zip(plans) {
        eprintln!("run {number} of at most {}: {}", plans.len(), summary(plan));
        let progress = RunProgress::new(Instant::now(), None);
        let stop = interrupt.clone();
        // `false`: do not leave the cluster running.
        let (report, _) = single::run(plan, FaultSource::Plan, out, false, stop, progress).await?;

        // A scenario with fresh nodes takes a separate run for each round. `earlier_rounds.met`
        // counts the successful rounds before the run of this report.
        rounds += report.earlier_rounds.met as usize + count_rounds(plan, &report);
        let verdict = report.verdict;
        // Keep the first report with the worst verdict.
        if deciding.as_ref().is_none_or(|it| it.verdict < verdict) {
            deciding = Some(report);
        }
        // After Ctrl-C between two runs, the next one ends at once, and is not valid.
        if verdict == Conclusion::Invalid || verdict == Conclusion::Unknown && interrupt.is_set() {
            break;
        }
    }

    let mut report = deciding.expect("a replay has at least one run");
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
fn summary(plan: &Plan) -> String {
    match plan.faults.playlist.as_ref().map(|it| &it.scripts) {
        None => "the whole schedule, as one round".to_owned(),
        Some(all) if all.len() > SUSPECTS_MAX => "all scenarios, in their order".to_owned(),
        Some(few) => joined(
            few.iter().map(|it| format!("{} {}×", it.name, it.rounds)),
            ", ",
        ),
    }
}

/// Counts the rounds of one run: up to the suspected round if the run failed, or else the rounds
/// that met their waits.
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
