//! Gives the verdict on two kinds of assertion, which the run has collected in `record.findings`:
//! the manifest's patterns for the nodes' logs, and the assertions that programs make through an
//! SDK of Antithesis, a testing service.
//!
//! An assertion such as `always` or `log-never` has *held* or *failed*, and a failure is a
//! violation. One such as `sometimes` or `log-sometimes` was *met* or *not met*. It need not be met
//! in every run, so that only gives a note. Output that could not be read makes the verdict
//! unknown.

use std::time::Duration;

use serde_json::{Value as Json, json};
use tribunal_adapter::antithesis::AssertionKind;
use tribunal_histories::Value;
use tribunal_nemesis::report::SUSPENDED;
use tribunal_nemesis::{ExitEffect, FaultReport, FaultScope, Node, Outcome, node_name};
use tribunal_record::RunRecord;
use tribunal_record::fault_times::fault_before;
use tribunal_record::findings::{AssertionFailure, LogGap};
use tribunal_report::assertions::{AssertionReport, AssertionResult};
use tribunal_report::failure::{Failure, FailureKind, Waited};
use tribunal_report::run::{ASSERTIONS, Check, LOG};
use tribunal_terminal::units::plural;

use super::circumstances::{describe_fault_before, describe_versions};

/// The longest log line that a sentence quotes, and the longest details that the terminal shows.
const LINE_LENGTH_MAX: usize = 200;
const DETAILS_LENGTH_MAX: usize = 2000;

/// Returns a check for the logs and one for the SDKs, if the run has such assertions.
pub fn check(record: &RunRecord) -> Vec<Check> {
    let reports = record.findings.reports();
    let mut checks = Vec::new();
    for (checker, is_about_logs) in [(LOG, true), (ASSERTIONS, false)] {
        let is_for_checker = |kind: AssertionKind| kind.is_about_logs() == is_about_logs;
        let assertions: Vec<&AssertionReport> = reports
            .iter()
            .filter(|it| is_for_checker(it.kind))
            .collect();
        let unread = if is_about_logs {
            why_logs_are_incomplete(record, &assertions)
        } else {
            why_sdks_are_incomplete(record)
        };
        if assertions.is_empty() && unread.is_none() {
            continue;
        }

        let noun = if is_about_logs {
            "pattern"
        } else {
            "assertion"
        };
        let about = count_results(&assertions, noun);
        let mut failures = record.findings.failures().iter();
        let failure = failures.find(|it| is_for_checker(it.event.kind));
        checks.push(match (failure, unread) {
            (Some(failure), _) => violation(checker, about, failure, record),
            (None, Some(reason)) => Check::unknown(checker, about, reason),
            (None, None) => Check::valid(checker, about),
        });
    }
    checks
}

fn why_sdks_are_incomplete(record: &RunRecord) -> Option<Failure> {
    let lines = record.findings.unreadable.as_ref()?;
    let (count, source, text) = (plural(lines.count, "line"), &lines.source, &lines.text);
    Some(FailureKind::UnreadOutput.because(format!(
        "{count} of an SDK could not be read, and may hide a failed assertion; write each as one JSON \
         object on one line. The first is from {source}, in {}: `{text}`",
        lines.file.display()
    )))
}

fn why_logs_are_incomplete(record: &RunRecord, patterns: &[&AssertionReport]) -> Option<Failure> {
    // A gap in a log matters only if it could hide a forbidden line.
    if !patterns.iter().any(|it| it.kind == AssertionKind::LogNever) {
        return None;
    }
    find_log_gap(record, "a forbidden line")
}

/// Returns the reason why a part of a log was not read. The message says that `sought` may have
/// been missed.
pub fn find_log_gap(record: &RunRecord, sought: &str) -> Option<Failure> {
    // `log_gaps` counts the gaps of each kind in each file. Unread bytes always count. Of
    // the other kinds, allow one gap for each restart. A node may begin its log again at each
    // start, and its old lines were read while it was down.
    let mut gaps = record.findings.log_gaps.iter();
    let ((node, file, gap), _) = gaps.find(|((node, _, gap), count)| {
        matches!(gap, LogGap::Unreadable(_) | LogGap::Skipped)
            || **count > restarts_max(record, *node)
    })?;

    let (what, remedy) = match gap {
        LogGap::Truncated => (
            "was truncated".to_owned(),
            "let the node append to it, or add its copies to `logs`",
        ),
        LogGap::RotatedAway => (
            "was rotated and deleted faster than it could be read".to_owned(),
            "let the node keep more or larger files",
        ),
        LogGap::Skipped => (
            "grew faster than it could be searched".to_owned(),
            "let the node log less",
        ),
        LogGap::Unreadable(error) => (
            format!("cannot be read ({error})"),
            "make it readable, or remove it from `logs`",
        ),
    };
    let (name, file) = (node_name(*node), file.display());
    Some(FailureKind::UnreadOutput.because(format!(
        "a log of {name} {what}, so {sought} may have been missed; {remedy}: {file}"
    )))
}

/// Returns the highest number of times that a node may have been restarted.
fn restarts_max(record: &RunRecord, node: Node) -> u64 {
    // The harness has restarted this node after its own exits, as a supervisor would. Put no bound
    // on those restarts.
    if record.nodes.was_restarted(node) {
        return u64::MAX;
    }

    let name = node_name(node);
    let may_restart = |fault: &&FaultReport| {
        let info = fault.fault.info();
        let may_end_process = info.ends != ExitEffect::Never;
        // `Cluster` is a request such as a change of members, and `Anything` is a fault that the
        // manifest defines. Both may run the user's own commands, which are free to restart a node.
        let has_commands = matches!(info.strikes, FaultScope::Cluster | FaultScope::Anything);
        fault.targets.contains(&name) && (may_end_process || has_commands)
    };
    // A fault may kill its node repeatedly. Allow a restart for each kill, and one for the heal.
    let restarts_of = |fault: &FaultReport| match fault.evidence.facts.get("kills") {
        Some(Value::Int(kills)) => kills.unsigned_abs() + 1,
        _ => 1,
    };
    record
        .course
        .faults
        .iter()
        .filter(may_restart)
        .map(restarts_of)
        .sum()
}

/// Summarises the results, as in `7 assertions: 1 not met, 2 met, 4 held`. The reports must be
/// sorted by their results, as `findings.reports()` returns them.
fn count_results(sorted: &[&AssertionReport], noun: &str) -> String {
    if sorted.is_empty() {
        return format!("no {noun} could be read");
    }

    let alike = sorted.chunk_by(|one, next| one.result == next.result);
    let counts = alike.map(|alike| format!("{} {}", alike.len(), alike[0].result));
    let counts: Vec<String> = counts.collect();
    format!(
        "{}: {}",
        plural(sorted.len() as u64, noun),
        counts.join(", ")
    )
}

/// Builds the invalid verdict for a failed assertion. `about` is the summary of all results.
fn violation(
    checker: &'static str,
    about: String,
    failure: &AssertionFailure,
    record: &RunRecord,
) -> Check {
    let AssertionFailure {
        event,
        source,
        file,
        ..
    } = failure;
    let at = failure.at.saturating_duration_since(record.timeline.origin);
    let Failure { kind, text } = describe_failure(failure, at);
    let fault = describe_fault_before(&record.course.faults, at);
    let versions = describe_versions(&record.nodes.versions, at);

    let lines = evidence(failure);
    let witness = json!({
        "kind": event.kind,
        "message": event.message,
        "place": event.place,
        "details": event.details,
        "source": source,
        "file": file,
        "at_ms": at.as_millis() as u64,
        "fault": fault_before(&record.course.faults, at).map(|fault| fault.id),
        "lines": lines,
    });
    let says = kind.because(format!("{text} {fault}{versions}"));
    // `Waited::Never`: the violation rests on no deadline, so an overloaded host cannot excuse it.
    Check::invalid(checker, about, witness, lines.join("\n"), Waited::Never).saying(says)
}

/// Says which line was logged or which assertion failed, at this time of the history.
fn describe_failure(failure: &AssertionFailure, at: Duration) -> Failure {
    let (event, source) = (&failure.event, &failure.source);
    let (message, seconds) = (&event.message, at.as_secs_f64());
    if let (AssertionKind::LogNever, Json::String(line)) = (event.kind, &event.details) {
        let text = format!("{source} logged `{line:.LINE_LENGTH_MAX$}` at {seconds:.1} s.");
        return FailureKind::ForbiddenLine(message.clone()).because(text);
    }

    let did = match event.kind {
        AssertionKind::Unreachable => "was reached",
        _ => "failed",
    };
    let text = format!(
        "The {} `{message}` {did} in {source} at {seconds:.1} s.",
        event.kind
    );
    FailureKind::AssertionFailed(message.clone()).because(text)
}

/// Returns the lines that the terminal shows below the sentence about a failure.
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
        if !event.details.is_null() {
            let details = event.details.to_string();
            lines.push(format!("  details: {details:.DETAILS_LENGTH_MAX$}"));
        }
    }
    lines.push(format!("  file:    {}", failure.file.display()));
    lines
}

/// Returns notes on the assertions that a single run has not met, and on output that it could not
/// read.
pub fn notes(record: &RunRecord) -> Vec<String> {
    let mut notes = Vec::new();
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
    // A kill can cut off an SDK's line before it says whether the assertion held.
    if let count @ 1.. = record.findings.torn_lines {
        let count = plural(count, "line");
        notes.push(format!(
            "{count} of an SDK had no outcome yet when the harness ended the process"
        ));
    }
    notes.extend(quiet_period_note(record));
    notes
}

/// Returns a note on how the *quiet periods* affected the faults. A test command can ask for one,
/// which heals all faults and skips new ones for some seconds.
fn quiet_period_note(record: &RunRecord) -> Option<String> {
    if record.findings.quiet_periods == 0 {
        return None;
    }

    let faults = record.course.faults.iter();
    let suspended = faults.filter(|fault| fault.evidence.facts.contains_key(SUSPENDED));
    let (skipped, healed): (Vec<_>, Vec<_>) =
        suspended.partition(|fault| fault.outcome == Outcome::Skipped);

    let mut note = format!(
        "commands asked for {} through ANTITHESIS_STOP_FAULTS: of {}, {} healed early and {} skipped",
        plural(record.findings.quiet_periods, "quiet period"),
        plural(record.course.faults.len() as u64, "fault"),
        healed.len(),
        skipped.len(),
    );
    if 2 * skipped.len() > record.course.faults.len() {
        note += "; ask for fewer or shorter ones, or try a longer --time";
    }
    Some(note)
}
