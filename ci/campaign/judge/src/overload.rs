//! Violations that only say that something did not happen in time.
//!
//! They prove nothing if the machine did not give the nodes and the harness that time. Their verdict
//! is then unknown, and their evidence stays. A wrong answer is a violation on any machine.

use std::ops::Range;
use std::time::Instant;

use tribunal_record::RunRecord;
use tribunal_record::digests::Digests;
use tribunal_record::executions::{TestEnd, TestOutcome};
use tribunal_record::machine::Shortage;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::FailureKind;
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, DIGEST, TESTS};
use tribunal_terminal::exit::Conclusion;

use super::{detection, termination};

const REMEDY: &str = "repeat the run when the machine has less to do";

/// Turns missed deadlines into unknown verdicts if the machine withheld time.
pub fn excuse_missed(checks: &mut [Check], record: &RunRecord) {
    for check in checks {
        if check.verdict != Conclusion::Invalid {
            continue;
        }
        let waited = time_waited(check, record);
        if let Some(shortage) = waited.and_then(|time| record.machine.shortage(&time)) {
            excuse(check, shortage);
        }
    }
}

/// Names a shortage in the whole run, which may explain a verdict that no deadline has caused.
pub fn shortage_note(checks: &[Check], record: &RunRecord) -> Option<String> {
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

    let whole_run = record.timeline.time_of(Phase::Start..=Phase::Digests)?;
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
fn time_waited(check: &Check, record: &RunRecord) -> Option<Range<Instant>> {
    let has_disagreed = matches!(record.course.digests, Digests::Disagree(_));
    let is_behind = matches!(
        record.course.digests,
        Digests::Behind(_) | Digests::StatesDiffer(_)
    );
    let has_timeouts = record.clients.meter.all.info > 0;

    let phase = match (check.checker, &check.kind) {
        (TESTS, _) => return time_of_hanging_test(record),
        (detection::NAME, _) => return record.timeline.time_of(Phase::Load..=Phase::FinalReads),
        (termination::NAME, _) | (_, Some(FailureKind::NoRecovery)) => Phase::Recovery,
        (_, Some(FailureKind::MinorityOutage)) => Phase::MinorityDown,
        (_, Some(FailureKind::SilentNode)) => Phase::FinalReads,
        (_, Some(FailureKind::LowAvailability)) if has_timeouts => Phase::Load,
        (DIGEST, _) if is_behind => Phase::Digests,
        // More time would not have taken back a value that nobody wrote.
        (_, Some(FailureKind::Anomaly(Anomaly::UnexpectedValue))) => return None,
        // The final reads of copies that were still behind are in the history, too.
        (DIGEST, _) | (_, Some(FailureKind::Anomaly(_))) if has_disagreed => Phase::Agreement,
        // Stale and eventual reads had `limits.settle` to become right.
        (_, Some(FailureKind::Anomaly(_))) if record.course.has_stale_reads => Phase::FinalReads,
        _ => return None,
    };
    record.timeline.time_of(phase..=phase)
}

/// The time of the first failed execution, if no test has failed in another way than by hanging.
fn time_of_hanging_test(record: &RunRecord) -> Option<Range<Instant>> {
    let executions = record.tests.iter().flat_map(|tests| &tests.executions);
    let mut failed = executions.filter(|it| it.outcome() == TestOutcome::Failed);
    if failed.clone().any(|it| it.end != TestEnd::TimedOut) {
        return None;
    }

    let (first, started) = (failed.next()?, record.timeline.origin);
    Some(started + first.began..started + first.ended)
}
