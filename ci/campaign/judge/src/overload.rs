//! Excuses violations that only say that something did not happen in time, if the host was
//! overloaded.
//!
//! Such violations prove nothing if the host did not give the nodes and the harness that time.
//! Their verdict is then unknown, and their evidence stays. A wrong response is a violation on any
//! host. So are reads that stayed wrong although the run waited longer to make up for the lost
//! time, as described below.
//!
//! `Check::invalid` asks every violation for the time that it waited, so no checker can bypass this rule.
//!
//! Busy processors are no excuse if the run itself used half of all cores. If reads still lack data
//! at their limit on an overloaded host, the run keeps reading for at most as long again, or for
//! 30 s if that is longer. The violation counts if no response changes while the nodes get another
//! 10 s, not counting the time that the host withholds. The nodes must respond within a second
//! throughout. The 30 s and the 10 s are the defaults.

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

/// Returns a note on a shortage of time during the whole run. It may explain a verdict that no
/// deadline has caused, and it means that a valid run could find less.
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

/// Returns the time in which the check after a scenario waited in vain for the cluster. The
/// recovery then gets only the rest of its limit, so most of that deadline has passed during the
/// load.
fn time_waited_in_load(check: &Check, record: &RunRecord) -> Option<Range<Instant>> {
    // A breakdown records that the system did not work after a round, and how long the run waited.
    let Breakdown { time, .. } = record.course.breakdown.as_ref()?;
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

/// Adds to an anomaly the time that its final reads had to become right. The run's observations
/// (`course`) show that deadline, and the history does not.
pub fn note_wait_for_reads(check: &mut Check, course: &Course) {
    let Some(FailureKind::Anomaly(anomaly)) = &check.kind else {
        return;
    };
    // The arms are in order of precedence. Only the third looks at the digests.
    check.waited = match course.digests {
        // More time would not have undone a value that no client wrote, or a repeated job.
        _ if matches!(anomaly, Anomaly::UnexpectedValue | Anomaly::RepeatedJob) => Waited::Never,
        _ if let Some(Breakdown {
            symptom: Symptom::StalledJobs,
            time,
            ..
        }) = &course.breakdown =>
        {
            Waited::Between(time.clone())
        }
        // The final reads of copies that were still behind are in the history, too.
        Digests::Disagree(_) => Waited::During(Phase::Agreement),
        // Stale and eventual reads had `limits.settle` to become right.
        _ if course.settlement == Settlement::Stalled => Waited::During(Phase::FinalReads),
        _ => Waited::Never,
    };
}
