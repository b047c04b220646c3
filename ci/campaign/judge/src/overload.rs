//! Excuses violations that only say that something did not happen in time, if the host was
//! overloaded.
//!
//! Such violations prove nothing if the host did not give the nodes and the harness that time.
//! Their verdict is then unknown, and their evidence stays. A wrong response is a violation on any
//! host. So are reads that stayed wrong although the run waited longer to make up for the lost
//! time.
//!
//! A `Check` is the result of one checker. `Check::invalid` asks every violation for the time that
//! it waited, so no checker can bypass this rule.
//!
//! This module finds the span of time that a violation rests on. `MachineLog::shortage` decides
//! whether the host was overloaded in that span, and `ExtraTime` in `conduct` extends the waits.
//!
//! A run has several waits. After each round of the load, it waits for the system to work again. If
//! that fails, it records a *breakdown*. After the load, it heals all faults and waits for the
//! *recovery*. It then waits for the replicas to agree, and for the final reads to be right. The
//! run's `Course` records the outcome of each wait.

use std::ops::Range;
use std::time::Instant;

use tribunal_record::RunRecord;
use tribunal_record::course::{Breakdown, Course, Settlement, Symptom};
use tribunal_record::digests::Digests;
use tribunal_record::machine::Shortage;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::{Failure, FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::Check;

const REMEDY: &str = "repeat the run when the host is less busy";

/// Returns an excuse if the check missed a deadline while the host withheld time.
pub fn excuse(check: &Check, record: &RunRecord) -> Option<Failure> {
    // The run has already extended this wait to make up for the lost time.
    if let Waited::During(phase) = &check.waited
        && record.course.made_up_waits.contains(phase)
    {
        return None;
    }

    let waits = [
        time_waited(check, record),
        time_waited_in_load(check, record),
    ];
    let shortage = waits
        .iter()
        .flatten()
        .find_map(|time| record.machine.shortage(time))?;

    let kind = match shortage {
        Shortage::Stalled(_) => FailureKind::HarnessStalled,
        _ => FailureKind::MachineOverloaded,
    };
    Some(kind.because(format!("{}, but {shortage}; {REMEDY}", check.finding())))
}

/// Returns a note if the host was overloaded over the run as a whole, unless a check already says
/// so. The overload may explain a failure that has no deadline. It also means that a valid run had
/// fewer chances to find a bug.
pub fn shortage_note(checks: &[Check], record: &RunRecord) -> Option<String> {
    let mut kinds = checks.iter().filter_map(|check| check.kind.as_ref());
    let is_reported = kinds.any(|kind| {
        matches!(
            kind,
            FailureKind::HarnessStalled | FailureKind::MachineOverloaded
        )
    });
    if is_reported {
        return None;
    }

    Some(format!("during this run, {}", shortage_of_run(record)?))
}

pub fn shortage_of_run(record: &RunRecord) -> Option<Shortage> {
    let whole_run = record.timeline.time_of(Phase::Start..=Phase::Digests)?;
    record.machine.shortage(&whole_run)
}

/// Returns the time in which the run waited in vain. `None` if the violation does not rest on a
/// deadline.
fn time_waited(check: &Check, record: &RunRecord) -> Option<Range<Instant>> {
    let timeline = &record.timeline;
    match &check.waited {
        Waited::Never => None,
        Waited::During(phase) => timeline.time_of(*phase..=*phase),
        Waited::Through(phases) => timeline.time_of(phases.clone()),
        Waited::Between(times) => Some(timeline.origin + times.start..timeline.origin + times.end),
    }
}

/// Returns the earlier part of the wait behind a failed recovery, if there is one.
///
/// If the system did not serve after a round, the run has already waited for it during the load.
/// The recovery then gets only the rest of its time limit. So an overload during the breakdown
/// excuses the failed recovery too.
fn time_waited_in_load(check: &Check, record: &RunRecord) -> Option<Range<Instant>> {
    let Breakdown { time, .. } = record.course.breakdown.as_ref()?;
    // `time_waited_with` is the length of the breakdown if the system did not serve, and zero for
    // any other symptom. Only such a breakdown shortens the recovery.
    if check.kind != Some(FailureKind::NoRecovery)
        || record
            .course
            .time_waited_with(&Symptom::NoService)
            .is_zero()
    {
        return None;
    }

    let origin = record.timeline.origin;
    Some(origin + time.start..origin + time.end)
}

/// Records in `check.waited` the wait that an anomaly in the history rests on, so that `excuse` can
/// examine that wait. A read that was only behind when the run gave up looks like lost data. Only
/// `course` shows that the run gave up; the history does not.
pub fn note_wait_for_reads(check: &mut Check, course: &Course) {
    let Some(FailureKind::Anomaly(anomaly)) = &check.kind else {
        return;
    };
    check.waited = if matches!(anomaly, Anomaly::UnexpectedValue | Anomaly::RepeatedJob) {
        // More time would not have undone a value that no client wrote, or a repeated job.
        Waited::Never
    } else if let Some(breakdown) = &course.breakdown
        && breakdown.symptom == Symptom::StalledJobs
    {
        // The run gave up waiting for the jobs of the workload `jobs` to run.
        Waited::Between(breakdown.time.clone())
    } else if matches!(course.digests, Digests::Disagree(_)) {
        // The replicas still differed when the wait for their agreement ended. The history has the
        // final reads of those that were behind, which may have caused the anomaly.
        Waited::During(Phase::Agreement)
    } else if course.settlement == Settlement::Stalled {
        // Reads that may lag were still behind at their time limit, `limits.settle`.
        Waited::During(Phase::FinalReads)
    } else {
        Waited::Never
    };
}
