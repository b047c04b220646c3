//! Tells the user which time limit to raise, if a verdict rests on one. A correct system may need
//! longer than any default, for example because it waits for a lease to run out or for a circuit
//! breaker to close. So the text of the verdict gets advice such as "If the system may take longer,
//! raise `limits.recovery`". A *key* is the place of that limit in the manifest or the campaign
//! file.
//!
//! `deadline` is the general limit of a run's waits, and the only key that a built-in system has. A
//! manifest's `limits.recovery` raises only the waits for service, and its `limits.settle` only the
//! waits for data that lags.

use std::collections::BTreeSet;

use tribunal_plan::Plan;
use tribunal_record::course::{Course, Settlement};
use tribunal_record::digests::Digests;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, DIGEST};
use tribunal_terminal::exit::Conclusion;

const DEADLINE: &str = "`deadline` in a campaign file";

/// Appends advice on the limit to each checker's result that is not valid. A violation gets a
/// further sentence in `says`, its description. An unknown result gets a further clause in its
/// `reason`. `course` holds the observations of the run.
pub fn name_limits(checks: &mut [Check], plan: &Plan, course: &Course) {
    // One outage may leave several results unknown, and the verdict joins their reasons. So a
    // reason names a key only if no earlier result has that key.
    let mut named_keys = BTreeSet::new();
    for check in checks
        .iter_mut()
        .filter(|it| it.verdict != Conclusion::Valid)
    {
        let new_key = find_key(check, plan, course).filter(|key| named_keys.insert(*key));
        if check.verdict == Conclusion::Invalid
            && let Some(sentence) = advice_for_violation(check, plan, course)
        {
            let says = check
                .says
                .take()
                .unwrap_or_else(|| format!("{}.", check.about));
            check.says = Some(format!("{says} {sentence}"));
        } else if let (Some(key), Some(reason)) = (new_key, &mut check.reason) {
            *reason += &format!("; if the system may take longer, raise {key}");
        }
    }
}

/// Returns the advice for a violation, as a sentence.
fn advice_for_violation(check: &Check, plan: &Plan, course: &Course) -> Option<String> {
    let (recovery, settle) = (plan.recovery_limit(), plan.load.settle);
    Some(match check.kind {
        // This follows a sentence which says that the workers of a job queue have stalled.
        Some(FailureKind::Anomaly(Anomaly::StalledWorkers)) => {
            format!("They had {recovery:?} (`limits.recovery`).")
        }
        Some(FailureKind::Anomaly(Anomaly::LostJob | Anomaly::StalledJob)) => {
            format!(
                "If the queue takes more than {settle:?} to deliver a job again, raise `limits.settle`."
            )
        }
        _ => format!(
            "If the system may take longer, raise {}.",
            find_key(check, plan, course)?
        ),
    })
}

/// Returns the key that raises the limit behind a check. `None` if more time would change nothing,
/// or if no key raises that limit.
fn find_key(check: &Check, plan: &Plan, course: &Course) -> Option<&'static str> {
    // The system would not recover by itself, however long it had.
    if matches!(
        check.kind,
        Some(FailureKind::NeedsOperator | FailureKind::NotHealed)
    ) {
        return None;
    }

    let key = match key_by_kind(check, course) {
        Some(key) => key,
        // `deadline` does not change this wait, so only a system with a manifest gets advice.
        None if has_awaited_updates(check) => {
            return plan.system.info.manifest().and(Some("`limits.settle`"));
        }
        None => key_by_wait(check, course)?,
    };
    // A built-in system has no manifest in which to raise a limit.
    Some(if plan.system.info.is_built_in() {
        DEADLINE
    } else {
        key
    })
}

/// Returns the key for the kinds of failure in which the system did not work again in time.
fn key_by_kind(check: &Check, course: &Course) -> Option<&'static str> {
    use FailureKind::*;

    match check.kind.as_ref()? {
        // A restarted node never got ready.
        NoRecovery if !course.hung_nodes.is_empty() => Some("`limits.restart`"),
        // With `OwnLoad` and `SuiteLeftover`, the system's own clients or tests may be the cause.
        NoRecovery | MinorityOutage | SilentNode | UnexplainedOutage | UnfinishedFinalReads
        | OwnLoad | LateRecovery | ReplicaBehind | OperationStopped(_) | SuiteLeftover => {
            Some("`limits.recovery`")
        }
        _ => None,
    }
}

/// Returns whether the run has waited in vain for acknowledged updates to show: in any final read,
/// or at all replicas of a CRDT.
fn has_awaited_updates(check: &Check) -> bool {
    matches!(check.kind, Some(FailureKind::UnreadWrites))
        || matches!(check.waited, Waited::During(Phase::Agreement))
}

/// Returns the key for the wait that ran out before any other kind of failure.
fn key_by_wait(check: &Check, course: &Course) -> Option<&'static str> {
    match &check.waited {
        // No wait ran out, so no limit is to blame.
        Waited::Never => None,
        _ if matches!(check.kind, Some(FailureKind::TestFailed(_))) => {
            Some("`timeout` under [test]")
        }
        // Reads that may lag were still wrong when their time was up.
        Waited::During(Phase::FinalReads) if course.settlement == Settlement::Stalled => {
            Some("`limits.settle`")
        }
        // The states that the manifest's `digest` command printed for the replicas still differed.
        _ if check.checker == DIGEST && matches!(course.digests, Digests::StatesDiffer(_)) => {
            Some("`limits.settle`")
        }
        // The other waits of these phases are for transactions in doubt, for the hashes that
        // replicas report, and for a protocol's own properties. `deadline` raises them all.
        Waited::During(Phase::Recovery | Phase::Digests) => Some(DEADLINE),
        // Any other limit is the system's own promise, as that of a failure detector is.
        _ => None,
    }
}
