//! Checks that no node has crashed or panicked by itself.
//!
//! `check` goes by the first of these that the run has:
//!
//! | evidence | verdict |
//! |---|---|
//! | a node exited by itself, although no fault asked it to | invalid |
//! | a line of a node's log begins with Rust's report of a panic | invalid |
//! | such a report follows other text on its line, so it may be a quotation | unknown |
//! | a part of a log was cut without a search for panics | unknown |
//! | a signal from outside killed a node, as when memory runs out | unknown |
//!
//! The file also writes the report's notes on stack traces, restarts and cut logs.

use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tribunal_adapter::log_blocks::read_block;
use tribunal_adapter::log_kinds::without_colours;
use tribunal_adapter::log_tail::lossy_lines;
use tribunal_adapter::rust_panic;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::{ExitEffect, Node, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::system::SystemPlan;
use tribunal_record::RunRecord;
use tribunal_record::fault_times::fault_before;
use tribunal_record::findings::CutLog;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::note::NoteText;
use tribunal_report::run::{Check, RunNote, RunReport};
use tribunal_report::stack_traces::{self, StackTrace};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::times;

use super::circumstances::{describe, describe_versions};
use super::panic_excuses::unexcused_parts;

/// The number of log lines that are shown from a panic on.
const PANIC_LINES: usize = 12;
const QUOTE_LENGTH_MAX: usize = 200;

/// The number of stack traces whose causes the terminal shows, and the number in the JSON and the
/// HTML report.
const TRACES_SHOWN: usize = 3;
const TRACES_LISTED: usize = 10;

/// A panic report of Rust's runtime in a log. A crash in other languages shows in the exit code.
#[derive(Debug, PartialEq, Eq)]
enum LoggedPanic {
    /// A report that begins its line, with the lines after it.
    Certain(Vec<String>),
    /// A report with other text before it, so the node may only be quoting it.
    Prefixed(String),
}

pub fn check(plan: &Plan, record: &RunRecord, folder: &RunFolder) -> Check {
    let (system, exits) = (&plan.system, &record.course.exits);
    let mut by_itself = exits.iter().filter(|event| !event.exit.from_outside());
    if let Some(event) = by_itself.next() {
        let mut check = crash_result(
            event,
            1 + by_itself.count(),
            excused_bytes(event.node, record),
        );
        let at = event.at.saturating_duration_since(record.timeline.origin);
        let versions = describe_versions(&record.nodes.versions, at);
        let advice = late_exit_advice(system, record, event.node, at)
            .or_else(|| restart_advice(system, record, event.node, at))
            .unwrap_or_default();
        check.says = check.says.map(|says| says + &versions + &advice);
        check.certain_at = Some(at);
        return check;
    }

    // No node exited by itself, but a thread may have panicked. Search the logs.
    let mut unclear_panic = None;
    for node in 1..=system.nodes {
        let log = folder.node(node).join("log");
        let from = excused_bytes(node, record);
        // Skip the parts of the log from times at which a fault or a restart allowed the node to
        // panic.
        for part in unexcused_parts(plan, record, node, &folder.node(node)) {
            match find_panic(&log, part.start.max(from)..part.end) {
                Some(LoggedPanic::Certain(lines)) => return panic_result(node, &log, &lines),
                Some(LoggedPanic::Prefixed(line)) => {
                    unclear_panic = Some(unclear_panic_result(node, &line))
                }
                None => {}
            }
        }
    }
    if let Some(check) = unclear_panic.or_else(|| unsearched_result(record)) {
        return check;
    }

    let nodes = system.nodes;
    let about = if system.info.is_remote() {
        format!("no panic in the logs of {nodes} nodes, which run elsewhere")
    } else {
        format!("none of {nodes} nodes crashed or panicked")
    };
    // Any exit that is left was caused from outside, which leaves the verdict unknown.
    let Some(ExitEvent { node, exit, .. }) = exits.first() else {
        return Check::valid("crash", about);
    };
    let node = node_name(*node);
    let why = "another process sent the signal, or the kernel ran out of memory";
    let reason = FailureKind::KilledFromOutside.because(format!("{node} {exit}: {why}"));
    Check::unknown("crash", about, reason)
}

/// Returns advice, with a leading space, for a service without clients that exited after a fault
/// such as a disk error. That fault excuses an exit, but only within `limits.recovery`. This exit
/// came later.
fn late_exit_advice(
    system: &SystemPlan,
    record: &RunRecord,
    node: Node,
    at: Duration,
) -> Option<String> {
    let fault = fault_before(&record.course.faults, at)?;
    // `Maybe` marks faults that take away a resource, so that a program may exit.
    let may_end =
        fault.fault.info().ends == ExitEffect::Maybe && fault.targets.contains(&node_name(node));
    // The nodes with clients have the lowest numbers.
    if !may_end || node <= system.client_nodes() {
        return None;
    }
    Some(format!(
        " If it may take so long to give up after {}, raise `limits.recovery`.",
        describe(fault)
    ))
}

/// Returns advice, with a leading space, to let a service be restarted. Many programs exit while
/// their database is away, and leave the rest to a supervisor.
fn restart_advice(
    system: &SystemPlan,
    record: &RunRecord,
    node: Node,
    at: Duration,
) -> Option<String> {
    let stack = system.services();
    // The advice applies only to containers, and to systems of several services.
    let service = stack
        .service_of(node)
        .filter(|_| system.info.is_composed())?;
    let has_restarts = system.info.restarts_of(node).is_some();
    let fault = fault_before(&record.course.faults, at).filter(|_| !has_restarts)?;

    let (fault, name) = (describe(fault), &service.name);
    if system.info.container_of(Some(name)).is_some() {
        return Some(format!(
            " That was after {fault}. If it is meant to exit then, give {name} `restart: on-failure`. If \
             it is a job, let a service wait for it with `condition: service_completed_successfully`."
        ));
    }
    Some(format!(
        " That was after {fault}. If it is meant to exit then, add `restarts = \"on-failure\"` to \
         [service.{name}]."
    ))
}

/// Returns the number of bytes at the start of a log in which a panic is excused. The harness
/// cannot intercept writes through `io_uring`, so it first refuses that interface. A node that
/// fails without it is restarted with it, and its log up to then does not count.
fn excused_bytes(node: Node, record: &RunRecord) -> u64 {
    let written = record
        .nodes
        .async_io_grants
        .get(&node)
        .copied()
        .unwrap_or(0);
    let mut cut_logs = record.findings.cut_logs.iter();
    match cut_logs.find(|log| log.node == Some(node)) {
        Some(log) => log.cuts.moved_offset(written),
        None => written,
    }
}

fn unsearched_result(record: &RunRecord) -> Option<Check> {
    let mut cut_logs = record.findings.cut_logs.iter();
    let log = cut_logs.find(|log| log.cuts.may_hide_panic)?;
    let node = node_name(log.node?);
    let why = format!(
        "the log of {node} grew so fast that a part was cut unsearched, so a panic may have been \
         missed; let the node log less: {}",
        log.file.display()
    );
    let about = format!("{node} may have panicked");
    Some(Check::unknown(
        "crash",
        about,
        FailureKind::UnreadOutput.because(why),
    ))
}

/// Returns the note on a log that was longer than its limit.
pub fn cut_note(log: &CutLog) -> String {
    let writer = log.node.map_or("the driver".to_owned(), node_name);
    let (mebibytes, file) = (log.cuts.bytes.div_ceil(1 << 20), log.file.display());
    format!("{writer} logged so much that {mebibytes} MiB were cut from the middle of {file}")
}

fn panic_result(node: Node, log: &Path, lines: &[String]) -> Check {
    let node = node_name(node);
    let about = format!("{node} panicked");
    let witness = json!({ "node": node, "exit": null, "log": log, "lines": lines });
    let says = FailureKind::NodePanicked.because(with_cause(&about, lines));
    Check::invalid("crash", about, witness, log_tail(log, lines), Waited::Never).saying(says)
}

fn unclear_panic_result(node: Node, line: &str) -> Check {
    let node = node_name(node);
    let why = format!(
        "{node} has panicked, or only quotes a panic: `{line:.QUOTE_LENGTH_MAX$}`; to make such a line a \
         violation, add a pattern to `log-never`"
    );
    Check::unknown(
        "crash",
        format!("{node} may have panicked"),
        FailureKind::NodePanicked.because(why),
    )
}

/// Returns the violation for the first of `count` crashes. A panic counts from the byte `log_from`.
fn crash_result(event: &ExitEvent, count: usize, log_from: u64) -> Check {
    let (node, exit) = (node_name(event.node), event.exit);
    let about = match count {
        1 => format!("{node} {exit} unexpectedly"),
        _ => format!("{node} {exit} unexpectedly, the first of {count} crashes"),
    };

    // Prefer the panic's own lines, because after a backtrace the last lines do not show the
    // reason.
    let lines = match find_panic(&event.log, log_from..u64::MAX) {
        Some(LoggedPanic::Certain(lines)) => lines,
        _ => event.last_lines.clone(),
    };
    let shown = log_tail(&event.log, &lines);
    let (exit, log) = (exit.to_string(), &event.log);
    let witness = json!({ "node": node, "exit": exit, "log": log, "lines": lines });
    let says = with_cause(&format!("{node} {exit}"), &lines);
    Check::invalid("crash", about, witness, shown, Waited::Never)
        .saying(FailureKind::NodeEnded(exit).because(says))
}

/// Returns a sentence with `what`, and with the error that the log `lines` name, if they do.
fn with_cause(what: &str, lines: &[String]) -> String {
    match stack_traces::own_cause(lines) {
        Some(cause) => format!("{what}: `{cause}`."),
        None => format!("{what}."),
    }
}

/// Returns notes on the stack traces that no check has named. A valid run shows only one, and hides
/// those about broken connections.
pub fn trace_notes(report: &RunReport, folder: &RunFolder) -> Vec<RunNote> {
    let mut traces = stack_traces::find(folder.absolute(), report.began_unix_ms);
    let sentences = Vec::from_iter(report.checks.iter().filter_map(|it| it.says.as_ref()));
    traces.retain(|trace| !sentences.iter().any(|it| it.contains(&trace.cause)));
    // Traces about broken connections come last.
    traces.sort_by_key(StackTrace::is_about_connection);

    let notes = traces
        .iter()
        .take(TRACES_LISTED)
        .enumerate()
        .map(|(place, trace)| {
            let is_shown = match report.verdict {
                Conclusion::Valid => place == 0 && !trace.is_about_connection(),
                Conclusion::Invalid | Conclusion::Unknown => place < TRACES_SHOWN,
            };
            // The terminal shows an `InParts` note. A `Usual` one is only in the JSON and the HTML
            // report.
            if is_shown {
                RunNote::InParts(NoteText::finding(trace.describe()))
            } else {
                RunNote::Usual(trace.describe())
            }
        });
    notes.collect()
}

fn log_tail(log: &Path, lines: &[String]) -> String {
    let lines = lines.iter().map(|line| format!("\n  {line}"));
    format!("the end of {}:{}", log.display(), lines.collect::<String>())
}

/// Finds the first panic in these bytes of a log.
fn find_panic(log: &Path, bytes: Range<u64>) -> Option<LoggedPanic> {
    // A missing log is reported elsewhere.
    let file = File::open(log).ok()?;
    // A node that keeps running may write faster than this reads.
    let mut unread = bytes.start..bytes.end.min(file.metadata().ok()?.len());

    let mut prefixed = None;
    while let Ok(Some(block)) = read_block(&file, unread.clone()) {
        unread.start = block.range.end;
        if !block.contains(rust_panic::WORD) {
            continue;
        }

        // The lines after a report may be in the next block.
        let next = read_block(&file, unread.clone()).ok().flatten();
        let both = [block.bytes, next.map(|it| it.bytes).unwrap_or_default()].concat();
        match find_panic_in(&both) {
            Some(LoggedPanic::Certain(lines)) => return Some(LoggedPanic::Certain(lines)),
            found => prefixed = found.or(prefixed),
        }
    }
    prefixed
}

fn find_panic_in(bytes: &[u8]) -> Option<LoggedPanic> {
    let mut lines = lossy_lines(bytes).map_while(Result::ok);
    let mut prefixed = None;
    while let Some(line) = lines.next() {
        match rust_panic::find_report(&without_colours(line.trim_start_matches('\0'))) {
            Some(0) => {
                let report = [line].into_iter().chain(lines).take(PANIC_LINES);
                return Some(LoggedPanic::Certain(report.collect()));
            }
            Some(_) => prefixed = Some(LoggedPanic::Prefixed(line)),
            None => {}
        }
    }
    prefixed
}

/// Returns a note for each restarted node, with the number of restarts and the first exit.
pub fn restart_notes(restarts: &[ExitEvent]) -> Vec<String> {
    let mut all = restarts.to_vec();
    all.sort_by_key(|event| event.node);
    let note = |ends: &[ExitEvent]| {
        let (node, exit) = (node_name(ends[0].node), ends[0].exit);
        let times = times(ends.len() as u64);
        format!("{node} was restarted {times} after it {exit}")
    };
    let by_node = all.chunk_by(|one, other| one.node == other.node);
    by_node.map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    use std::time::Instant;

    use tribunal_nemesis::process::{Exit, ExitRequest};

    #[test]
    fn a_panic_is_found_by_its_form_also_after_bytes_that_are_no_text() {
        let report = "thread 'main' panicked at x.rs:1:5:";
        let quote = format!("last time: {report}");
        for (line, expected) in [
            (
                report,
                Some(LoggedPanic::Certain(vec![
                    report.to_owned(),
                    "boom".to_owned(),
                ])),
            ),
            (&quote, Some(LoggedPanic::Prefixed(quote.clone()))),
            ("0 workers panicked at last shutdown", None),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(
                file.path(),
                [b"caf\xe9\n", line.as_bytes(), b"\nboom\n"].concat(),
            )
            .unwrap();
            assert_eq!(find_panic(file.path(), 0..u64::MAX), expected);
        }
    }

    #[test]
    fn a_crashed_node_is_reported_with_the_end_of_its_log() {
        let check = crash_result(
            &ExitEvent {
                node: 2,
                pid: 1,
                exit: Exit::Code(3),
                asked: ExitRequest::Nothing,
                last_lines: vec!["no disk".to_owned(), "  at x.py:1".to_owned()],
                log: "nodes/2/log".into(),
                at: Instant::now(),
            },
            1,
            0,
        );
        assert_eq!(
            check.says.as_deref(),
            Some("n2 exited with code 3: `no disk: at x.py:1`.")
        );
        let shown = "the end of nodes/2/log:\n  no disk\n    at x.py:1";
        assert_eq!(check.shown.as_deref(), Some(shown));
    }

    #[test]
    fn the_restarts_of_a_node_are_one_note() {
        let end = ExitEvent {
            node: 2,
            pid: 1,
            exit: Exit::Signal(6),
            asked: ExitRequest::Nothing,
            last_lines: Vec::new(),
            log: "log".into(),
            at: Instant::now(),
        };
        assert_eq!(
            restart_notes(&vec![end; 5]),
            ["n2 was restarted 5 times after it was killed by SIGABRT"]
        );
    }
}
