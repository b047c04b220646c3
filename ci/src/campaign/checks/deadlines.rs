//! Violations that only say that something did not happen in time.
//!
//! They prove nothing if the machine did not give the nodes and the harness that time. Their verdict
//! is then unknown, and their evidence stays. A wrong answer is a violation on any machine.

use std::ops::{Range, RangeInclusive};
use std::time::{Duration, Instant};

use super::digests::Digests;
use super::{detection, in_doubt};
use crate::campaign::cluster::machine::Shortage;
use crate::campaign::cluster::run_state::RunState;
use crate::campaign::conduct::RunRecord;
use crate::campaign::own_tests::execution::{TestEnd, TestOutcome};
use crate::report::anomaly::Anomaly;
use crate::report::failure::FailureKind;
use crate::report::phase::Phase;
use crate::report::run::{Check, DIGEST, TESTS};
use crate::terminal::exit::Conclusion;

const REMEDY: &str = "repeat the run when the machine has less to do";

/// Turns missed deadlines into unknown verdicts if the machine withheld time.
pub fn excuse_missed(checks: &mut [Check], run: &RunState, record: &RunRecord) {
    for check in checks {
        if check.verdict != Conclusion::Invalid {
            continue;
        }
        let waited = time_waited(check, run, record);
        if let Some(shortage) = waited.and_then(|time| record.machine.shortage(&time)) {
            excuse(check, shortage);
        }
    }
}

/// Names a shortage in the whole run, which may explain a verdict that no deadline has caused.
pub fn shortage_note(checks: &[Check], run: &RunState, record: &RunRecord) -> Option<String> {
    let is_valid = checks.iter().all(|it| it.verdict == Conclusion::Valid);
    let mut kinds = checks.iter().filter_map(|check| check.kind.as_ref());
    let is_reported = kinds.any(|kind| {
        matches!(
            kind,
            FailureKind::HarnessStalled | FailureKind::MachineOverloaded
        )
    });
    if is_valid || is_reported {
        return None;
    }

    let whole_run = time_of(Phase::Start..=Phase::Digests, run)?;
    let shortage = record.machine.shortage(&whole_run)?;
    Some(format!("during this run, {shortage}"))
}

fn excuse(check: &mut Check, shortage: Shortage) {
    let what = check.says.take().unwrap_or_else(|| check.about.clone());
    let what = what.trim_end_matches('.');
    check.reason = Some(format!("{what}, but {shortage}; {REMEDY}"));
    check.verdict = Conclusion::Unknown;
    check.kind = Some(match shortage {
        Shortage::Stalled(_) => FailureKind::HarnessStalled,
        _ => FailureKind::MachineOverloaded,
    });
}

/// The time in which the run waited in vain. `None` if the violation does not rest on a deadline.
fn time_waited(check: &Check, run: &RunState, record: &RunRecord) -> Option<Range<Instant>> {
    let has_disagreed = matches!(record.digests, Digests::Disagree(_));
    let is_behind = matches!(record.digests, Digests::Behind(_));
    let has_timeouts = run.meter().all.info > 0;

    let phase = match (check.checker, &check.kind) {
        (TESTS, _) => return time_of_hanging_test(run, record),
        (detection::NAME, _) => return time_of(Phase::Load..=Phase::FinalReads, run),
        (in_doubt::NAME, _) | (_, Some(FailureKind::NoRecovery)) => Phase::Recovery,
        (_, Some(FailureKind::MinorityOutage)) => Phase::MinorityDown,
        (_, Some(FailureKind::SilentNode)) => Phase::FinalReads,
        (_, Some(FailureKind::LowAvailability)) if has_timeouts => Phase::Load,
        (DIGEST, _) if is_behind => Phase::Digests,
        // More time would not have taken back a value that nobody wrote.
        (_, Some(FailureKind::Anomaly(Anomaly::UnexpectedValue))) => return None,
        // The final reads of copies that were still behind are in the history, too.
        (DIGEST, _) | (_, Some(FailureKind::Anomaly(_))) if has_disagreed => Phase::Agreement,
        (_, Some(FailureKind::Anomaly(_))) if record.has_stale_reads => Phase::FinalReads,
        _ => return None,
    };
    time_of(phase..=phase, run)
}

/// The time of the first failed execution, if no test has failed in another way than by hanging.
fn time_of_hanging_test(run: &RunState, record: &RunRecord) -> Option<Range<Instant>> {
    let executions = record.tests.iter().flat_map(|tests| &tests.executions);
    let mut failed = executions.filter(|it| it.outcome() == TestOutcome::Failed);
    if failed.clone().any(|it| it.end != TestEnd::TimedOut) {
        return None;
    }

    let (first, started) = (failed.next()?, run.recorder.started());
    Some(started + first.began..started + first.ended)
}

/// From the beginning of the first of these phases until the end of the last.
fn time_of(phases: RangeInclusive<Phase>, run: &RunState) -> Option<Range<Instant>> {
    // The last phase lasts until now.
    let mut end = Instant::now();
    let mut time: Option<Range<Instant>> = None;
    for report in run.phases().iter().rev() {
        let start = end - Duration::from_secs_f64(report.seconds);
        if phases.contains(&report.phase) {
            time = Some(start..time.map_or(end, |later| later.end));
        }
        end = start;
    }
    time
}
