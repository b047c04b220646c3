//! Writes the sentences that name the faults and the versions at the time of a violation.

use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_nemesis::FaultReport;
use tribunal_nemesis::report::ROLLING;
use tribunal_record::fault_times::{began, fault_before};
use tribunal_report::diagnosis::Diagnosis;
use tribunal_report::run::VersionSpan;
use tribunal_terminal::output::joined;

/// Returns a sentence such as `The last fault before it was the kill of n1 at 3.2 s.`
pub fn describe_fault_before(faults: &[FaultReport], at: Duration) -> String {
    match fault_before(faults, at) {
        Some(fault) => format!("The last fault before it was {}.", describe(fault)),
        None => "No fault came before it.".to_owned(),
    }
}

/// Returns a phrase such as `the kill of n1, n2 at 3.2 s`.
pub fn describe(fault: &FaultReport) -> String {
    let (kind, targets) = (fault.fault, joined(&fault.targets, ", "));
    let seconds = began(fault).as_secs_f64();
    let moment = fault.moment().map(|moment| format!(" ({moment})"));
    let rolling = if fault.evidence.facts.contains_key(ROLLING) {
        "rolling "
    } else {
        ""
    };
    format!(
        "the {rolling}{kind} of {targets} at {seconds:.1} s{}",
        moment.unwrap_or_default()
    )
}

/// Returns a sentence, with a leading space, that names the version of the node that gave the wrong
/// response.
pub fn describe_version(spans: &[VersionSpan], diagnosis: &Diagnosis) -> Option<String> {
    let wrong = diagnosis.wrong_operation?;
    let steps = &diagnosis.anomalies.examples.first()?.steps;
    let step = steps.iter().find(|step| step.invoked == Some(wrong))?;

    let node = step.node.as_deref()?;
    let version = version_at(spans, node, Duration::from_nanos(step.until_ns?))?;
    Some(format!(" {node} answered with {version}."))
}

/// Returns the version of a node at this time since the run began.
fn version_at<'a>(spans: &'a [VersionSpan], node: &str, at: Duration) -> Option<&'a str> {
    let span = spans_at(spans, at).find(|span| span.node == node);
    span.map(|span| span.version.as_str())
}

/// Returns a sentence with a leading space, such as
/// ` n1, n3 ran with version=A; n2 ran with version=B.` Empty without an upgrade.
pub fn describe_versions(spans: &[VersionSpan], at: Duration) -> String {
    let mut by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for span in spans_at(spans, at) {
        by_version
            .entry(&span.version)
            .or_default()
            .push(&span.node);
    }

    let clauses = by_version.iter();
    let clauses =
        clauses.map(|(version, nodes)| format!("{} ran with {version}", nodes.join(", ")));
    match clauses.collect::<Vec<_>>().join("; ") {
        all if all.is_empty() => all,
        all => format!(" {all}."),
    }
}

fn spans_at(spans: &[VersionSpan], at: Duration) -> impl Iterator<Item = &VersionSpan> {
    let ms = at.as_millis() as u64;
    let spans = spans.iter();
    spans.filter(move |span| span.from_ms <= ms && span.until_ms.is_none_or(|until| ms < until))
}
