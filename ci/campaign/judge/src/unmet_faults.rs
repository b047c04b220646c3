//! Writes notes on faults that took effect, but that the clients hardly met. An operation *meets* a
//! fault if it is sent to an affected node during the fault, or after the node's restart. A
//! `ThinNote` says that a run tested something too little.

use std::collections::BTreeMap;

use tribunal_nemesis::{FaultKind, FaultReport, FaultScope};
use tribunal_record::fault_exposure::FaultExposure;
use tribunal_report::run::{ThinKind, ThinNote};

/// Names the effective kinds of fault that no operation met, or under which none took effect.
pub fn notes(exposure: &FaultExposure, reports: &[FaultReport]) -> Vec<ThinNote> {
    let mut met: BTreeMap<FaultKind, (u64, u64)> = BTreeMap::new();
    for report in reports.iter().filter(|report| report.effective) {
        let (asked, served) = exposure.counts_of(report);
        let (all, ok) = met.entry(report.fault).or_default();
        *all += asked;
        *ok += served;
    }

    let kinds = met.into_iter();
    kinds
        .filter_map(|(kind, (all, ok))| note_on(kind, all, ok))
        .collect()
}

/// Returns the note on a kind of fault that `all` operations met, of which `ok` took effect.
fn note_on(kind: FaultKind, all: u64, ok: u64) -> Option<ThinNote> {
    let when = describe_exposure(kind)?;
    let fault = kind.name().to_owned();
    if all == 0 {
        let text = format!("no client asked a node {when}: this run does not test that");
        return Some(ThinKind::NoRequestUnder(fault).note(text));
    }

    // A paused node is not expected to respond, and neither is a node whose responses are held up.
    let is_pause = kind.info().strikes == FaultScope::Processes && !kind.ends_processes();
    if ok > 0 || is_pause || kind.is_on_clients() {
        return None;
    }
    Some(ThinKind::NoSuccessUnder(fault).note(format!(
        "none of {all} operations at a node {when} took effect: this run says little about that"
    )))
}

/// Returns a phrase for when an operation meets such a fault. `None` if the fault does not hit
/// nodes.
fn describe_exposure(kind: FaultKind) -> Option<String> {
    // A request to the cluster, such as a change of members, leaves processes and links untouched.
    if kind.is_asked_for() {
        return None;
    }
    if kind.ends_processes() {
        return Some(format!("that was restarted after a {kind}"));
    }
    Some(match kind.silent_state() {
        Some(state) => format!("while it was {state}"),
        None => format!("under a {kind}"),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tribunal_adapter::Completion;
    use tribunal_histories::Value;
    use tribunal_nemesis::{Edge, Notice};
    use tribunal_record::testing::report;

    use super::*;

    #[test]
    fn a_cut_is_met_while_it_lasts_and_a_kill_when_it_is_over() {
        let mut reports = [report(0, "partition"), report(1, "kill")];
        let mut met = FaultExposure::default();
        let note = |met: &mut FaultExposure, edge| {
            for report in &reports {
                met.on_notice(&Notice {
                    fault: report.id,
                    kind: report.fault,
                    edge,
                    value: Value::Null,
                    time_ns: 0,
                    report: report.clone(),
                });
            }
        };
        note(&mut met, Edge::Begin);
        assert_eq!(
            (met.faults_at("n1"), met.faults_at("n2")),
            (vec![], vec![0])
        );
        assert_eq!(met.active_kinds(), ["kill", "partition"]);
        note(&mut met, Edge::End);
        assert_eq!(
            (met.faults_at("n1"), met.faults_at("n2")),
            (vec![], vec![1])
        );
        assert_eq!(notes(&met, &reports).len(), 2);
        let ok = Completion::Ok(Value::Null);
        met.record_operation(&[1], &ok, Duration::from_nanos(20));
        assert!(met.faults_at("n2").is_empty());
        let said = "no client asked a node while it was cut off";
        assert!(notes(&met, &reports)[0].text.to_string().starts_with(said));
        assert_eq!(notes(&met, &reports).len(), 1);
        let refused = Completion::Fail("no majority".to_owned());
        met.record_operation(&[0], &refused, Duration::from_nanos(5));
        // This operation waited for the heal.
        met.record_operation(&[0], &ok, Duration::from_nanos(11));
        let said = "none of 2 operations at a node while it was cut off took effect";
        assert!(notes(&met, &reports)[0].text.to_string().starts_with(said));
        met.record_operation(&[0], &ok, Duration::from_nanos(9));
        assert!(notes(&met, &reports).is_empty());
        met.add_to(&mut reports);
        assert_eq!(reports[1].evidence.facts["operations_met"], Value::Int(1));
    }
}
