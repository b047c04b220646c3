//! A violation under faults that the system does not claim to survive proves nothing against it.

use std::collections::BTreeSet;

use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{FaultKind, FaultReport, Outcome};
use tribunal_plan::contract::beyond_contract_reason;
use tribunal_plan::system::SystemPlan;
use tribunal_plan::types::List;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::Check;
use tribunal_terminal::exit::Conclusion;

/// The faults of a run that the system does not claim to survive.
pub fn unpromised_kinds(
    system: &SystemPlan,
    schedule: &Schedule,
    faults: &[FaultReport],
) -> Vec<FaultKind> {
    let was_injected = |index: &usize| {
        let is_it = |report: &&FaultReport| report.id == *index as u64;
        let report = faults.iter().find(is_it);
        report.is_some_and(|report| report.outcome != Outcome::Skipped)
    };
    let kind = |index: usize| match schedule.faults.get(index) {
        Some(fault) => Some(fault.fault),
        None => schedule.last.as_ref().map(|last| last.fault),
    };

    let unpromised = system.unpromised_faults(schedule).into_iter();
    let kinds: BTreeSet<FaultKind> = unpromised.filter(was_injected).filter_map(kind).collect();
    kinds.into_iter().collect()
}

/// Turns violations into unknown verdicts if there were faults that the system does not claim to
/// survive. The evidence stays.
pub fn excuse_violations(checks: &mut [Check], system: &str, unpromised: &[FaultKind]) {
    let faults = List(unpromised.to_vec()).to_string();
    let is_excused =
        |check: &&mut Check| check.verdict == Conclusion::Invalid && !unpromised.is_empty();
    for check in checks.iter_mut().filter(is_excused) {
        let what = check.says.as_ref().unwrap_or(&check.about);
        check.reason = Some(beyond_contract_reason(what, system, &faults));
        check.kind = Some(FailureKind::BeyondContract);
        check.verdict = Conclusion::Unknown;
    }
}

#[cfg(test)]
mod tests {
    use tribunal_report::failure::Waited;

    use super::*;

    use serde_json::json;

    #[test]
    fn beyond_its_contract_no_system_is_refuted_and_the_evidence_stays() {
        let refuted = || {
            Check::invalid(
                "crash",
                "n1 ended",
                json!(1),
                "no disk".to_owned(),
                Waited::Never,
            )
        };
        let mut checks = [refuted(), Check::valid("digest", "equal")];
        excuse_violations(&mut checks, "mykv", &[]);
        assert_eq!(checks[0].verdict, Conclusion::Invalid);
        excuse_violations(&mut checks, "mykv", &[FaultKind::DiskError]);
        let [crash, digest] = checks;
        assert_eq!(
            (crash.verdict, crash.witness),
            (Conclusion::Unknown, Some(json!(1)))
        );
        let reason = "n1 ended, under faults that mykv does not claim to survive (disk-error)";
        assert_eq!(crash.reason.as_deref(), Some(reason));
        assert_eq!(digest.verdict, Conclusion::Valid);
    }
}
