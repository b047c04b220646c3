//! The verdicts on the nodes' logs, and on the assertions of Antithesis's SDKs.

use std::time::Instant;

use serde_json::{Value as Json, json};
use tribunal_adapter::antithesis::{self, AssertionKind};

use super::circumstances::{describe_fault_before, fault_before};
use crate::campaign::Campaign;
use crate::campaign::cluster::versions;
use crate::campaign::conduct::RunRecord;
use crate::campaign::outputs::findings::AssertionFailure;
use crate::report::assertions::{AssertionReport, AssertionResult};
use crate::report::failure::FailureKind;
use crate::report::run::{ASSERTIONS, Check, LOG};
use crate::terminal::units::plural;

/// The length of a line of a log in a sentence, and that of details in the terminal.
const LINE_LENGTH_MAX: usize = 200;
const DETAILS_LENGTH_MAX: usize = 2000;

/// Returns a check for the logs and one for the SDKs, if the run has such assertions. `origin` is
/// the beginning of the run.
pub fn check(record: &RunRecord, origin: Instant) -> Vec<Check> {
    let reports = record.findings.reports();
    let mut checks = Vec::new();
    for (checker, is_about_logs) in [(LOG, true), (ASSERTIONS, false)] {
        let is_own = |kind: AssertionKind| kind.is_about_logs() == is_about_logs;
        let own: Vec<&AssertionReport> = reports.iter().filter(|it| is_own(it.kind)).collect();
        if own.is_empty() {
            continue;
        }

        let about = count_results(
            &own,
            if is_about_logs {
                "pattern"
            } else {
                "assertion"
            },
        );
        let mut failures = record.findings.failures().iter();
        checks.push(match failures.find(|it| is_own(it.event.kind)) {
            Some(failure) => violation(checker, about, failure, (record, origin)),
            None => Check::valid(checker, about),
        });
    }
    checks
}

/// `7 assertions: 1 not met, 2 met, 4 held`.
fn count_results(sorted: &[&AssertionReport], noun: &str) -> String {
    let alike = sorted.chunk_by(|one, next| one.result == next.result);
    let counts = alike.map(|alike| format!("{} {}", alike.len(), alike[0].result));
    let counts: Vec<String> = counts.collect();
    format!(
        "{}: {}",
        plural(sorted.len() as u64, noun),
        counts.join(", ")
    )
}

fn violation(
    checker: &'static str,
    about: String,
    failure: &AssertionFailure,
    (record, origin): (&RunRecord, Instant),
) -> Check {
    let AssertionFailure {
        event,
        source,
        file,
        ..
    } = failure;
    let at = failure.at.saturating_duration_since(origin);
    let (seconds, message) = (at.as_secs_f64(), &event.message);

    let (kind, what) =
        if let (AssertionKind::LogNever, Json::String(line)) = (event.kind, &event.details) {
            let what = format!("{source} logged `{line:.LINE_LENGTH_MAX$}` at {seconds:.1} s.");
            (FailureKind::ForbiddenLine(message.clone()), what)
        } else {
            let did = match event.kind {
                AssertionKind::Unreachable => "was reached",
                _ => "failed",
            };
            let what = format!(
                "The {} `{message}` {did} in {source} at {seconds:.1} s.",
                event.kind
            );
            (FailureKind::AssertionFailed(message.clone()), what)
        };
    let fault = describe_fault_before(&record.faults, at);
    let versions = versions::describe_at(&record.versions, at);

    let lines = evidence(failure);
    let witness = json!({
        "kind": event.kind,
        "message": message,
        "place": event.place,
        "details": event.details,
        "source": source,
        "file": file,
        "at_ms": at.as_millis() as u64,
        "fault": fault_before(&record.faults, at).map(|fault| fault.id),
        "lines": lines,
    });
    let says = kind.because(format!("{what} {fault}{versions}"));
    Check::invalid(checker, about, witness, lines.join("\n")).saying(says)
}

fn evidence(failure: &AssertionFailure) -> Vec<String> {
    let event = &failure.event;
    let mut lines = Vec::new();
    if let (AssertionKind::LogNever, Json::String(line)) = (event.kind, &event.details) {
        lines.push(format!("  pattern: {}", event.message));
        lines.push(format!("  line:    {line:.DETAILS_LENGTH_MAX$}"));
    } else {
        lines.extend(
            event
                .place
                .iter()
                .map(|place| format!("  place:   {place}")),
        );
        let details = Some(event.details.to_string()).filter(|_| !event.details.is_null());
        lines.extend(details.map(|details| format!("  details: {details:.DETAILS_LENGTH_MAX$}")));
    }
    lines.push(format!("  file:    {}", failure.file.display()));
    lines
}

/// Names what a single run has not met, and what it could not read.
pub fn notes(campaign: &Campaign, record: &RunRecord) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(name) = campaign
        .info
        .manifest()
        .and_then(antithesis::variable_set_by)
    {
        notes.push(format!(
            "assertions may not have been read, because the manifest sets {name}; remove that, and \
             Tribunal sets it"
        ));
    }

    let reports = record.findings.reports();
    let unmet = reports
        .iter()
        .filter(|it| it.result == AssertionResult::NotMet);
    if let count @ 1.. = unmet.count() as u64 {
        let count = plural(count, "assertion");
        notes.push(format!(
            "this run has not met {count}; `soak` requires each in one of its runs"
        ));
    }
    if let Some(file) = &record.findings.missing_log {
        notes.push(format!(
            "no pattern was tried on {}, which does not exist",
            file.display()
        ));
    }
    if let count @ 1.. = record.findings.unreadable {
        let count = plural(count, "assertion");
        notes.push(format!(
            "{count} could not be read: a line may have been cut off by a kill"
        ));
    }
    notes
}
