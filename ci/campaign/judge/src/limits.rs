//! Tells the user which time limit to raise, if a verdict rests on one. A correct system may need
//! longer than any default, for example because it waits for a lease to run out or for a circuit
//! breaker to close. So the text of the verdict gets advice such as "If the system may take longer,
//! raise `limits.recovery`". A *key* is the place of that limit in the manifest or the campaign
//! file.
//!
//! `find_key` chooses the key by the kind of a failure, and never by its text.
//!
//! # A rule for this whole crate
//!
//! A verdict rests on what the run observed, or on what the user declared. The names of services
//! and tests, and the words of errors and logs, may only choose a hint. The two exceptions are a
//! runtime's exact report of a crash, and `timed out` from a driver that has waited.
//! `tests/wording.rs` changes the words, and expects the same verdicts.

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
    use FailureKind::*;

    // The kind of the failure decides first, and then the phase in which the run `waited` in vain.
    let key = match (&check.kind, &check.waited) {
        // The system would not recover by itself, however long it had.
        (Some(NeedsOperator | NotHealed), _) => return None,
        // A restarted node never got ready.
        (Some(NoRecovery), _) if !course.hung_nodes.is_empty() => "`limits.restart`",
        // The system, or a part of it, did not work again in time. With `OwnLoad` and
        // `SuiteLeftover`, its own clients or tests may be the cause.
        (
            Some(
                NoRecovery | MinorityOutage | SilentNode | UnexplainedOutage | UnfinishedFinalReads
                | OwnLoad | LateRecovery | ReplicaBehind | OperationStopped(_) | SuiteLeftover,
            ),
            _,
        ) => "`limits.recovery`",
        (Some(UnreadWrites), _) | (_, Waited::During(Phase::Agreement)) => {
            // Both wait for reads to catch up. A campaign's deadline does not change these waits,
            // so only a manifest can raise them.
            return plan.system.info.manifest().and(Some("`limits.settle`"));
        }
        // No wait ran out, so no limit is to blame.
        (_, Waited::Never) => return None,

        // From here on, some wait ran out.
        (Some(TestFailed(_)), _) => "`timeout` under [test]",
        // Reads that may lag were still wrong when their time was up.
        (_, Waited::During(Phase::FinalReads)) if course.settlement == Settlement::Stalled => {
            "`limits.settle`"
        }
        // The states that the replicas printed still differed.
        _ if check.checker == DIGEST && matches!(course.digests, Digests::StatesDiffer(_)) => {
            "`limits.settle`"
        }
        (_, Waited::During(Phase::Recovery | Phase::Digests)) => DEADLINE,
        // Any other limit is the system's own promise, as that of a failure detector is.
        _ => return None,
    };
    // A built-in system has no manifest in which to raise a limit.
    Some(if plan.system.info.is_built_in() {
        DEADLINE
    } else {
        key
    })
}
