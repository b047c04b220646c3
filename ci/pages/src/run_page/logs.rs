//! Extracts the nodes' logs for the HTML report. Each node gets an excerpt around the violation, or
//! else at the end of its log. The lines of all nodes are also merged for the seconds close to the
//! violation.

use std::collections::HashMap;
use std::ops::Range;
use std::path::Path;

use serde::Serialize;
use tribunal_adapter::log_kinds::{kind_of, message_of};
use tribunal_report::circumstances::cut;
use tribunal_report::node_logs::{LogLine, LogTime, node_folders};
use tribunal_report::saved::SavedReport;

const EXCERPT_LINES: usize = 40;
const LINE_LENGTH_MAX: usize = 300;

/// The time before and after the violation that is read from a huge log.
const AROUND_MS: LogTime = 1_000;

/// The maximum number of merged lines from one node.
const MERGED_MAX: usize = 100;
/// The maximum number of merged lines of one kind from one node.
const REPEATS_MAX: u64 = 3;

#[derive(Default, Serialize)]
pub struct RunLogs {
    logs: Vec<LogExcerpt>,
    /// The lines of all nodes, in the order of time.
    merged_lines: Vec<MergedLine>,
}

#[derive(Debug, PartialEq, Serialize)]
struct LogExcerpt {
    node: String,
    /// True if the lines are those around a violation.
    is_around: bool,
    /// True if any line has a time.
    is_timed: bool,
    lines: Vec<String>,
}

#[derive(Serialize)]
struct MergedLine {
    at_ms: LogTime,
    node: String,
    text: String,
    /// The number of later lines of this kind that are left out.
    more: u64,
}

/// Reads the logs of a run. `refuted` is the time of the violation in milliseconds since the
/// history began. The report has the time of day of that beginning.
pub fn read(folder: &Path, report: &SavedReport, refuted: Option<f64>) -> RunLogs {
    // The times around the operations of the counterexample, and around the likeliest fault.
    let close_times = report.circumstances().map(|it| it.close_ranges());
    let close_times = close_times.unwrap_or_default();
    // Only a run with a verdict records when its history began.
    let moment = report.began_unix_ms.and(refuted).map(|ms| ms as LogTime);
    let around = moment.map(|at| at.saturating_sub(AROUND_MS)..at.saturating_add(AROUND_MS));
    let wanted = Vec::from_iter(around.into_iter().chain(close_times.clone()));

    let mut all = RunLogs::default();
    for node in node_folders(folder) {
        let log = node.read_log(report.began_unix_ms.unwrap_or_default(), &wanted);
        let close = lines_during(&node.name, &log.lines, &close_times);
        all.merged_lines.extend(close);
        if !log.lines.is_empty() {
            all.logs
                .push(LogExcerpt::new(node.name, &log.lines, moment));
        }
    }
    all.merged_lines.sort_by_key(|line| line.at_ms);
    all
}

/// Returns the first few lines of each kind within these times. If there are too many, the rarest
/// kinds are kept.
fn lines_during(node: &str, lines: &[LogLine], times: &[Range<LogTime>]) -> Vec<MergedLine> {
    let mut counts: HashMap<String, u64> = HashMap::new();
    let mut kept = Vec::new();
    for line in lines {
        let is_wanted = |at_ms: &LogTime| times.iter().any(|time| time.contains(at_ms));
        let Some(at_ms) = line.at_ms.filter(is_wanted) else {
            continue;
        };
        // Lines are of the same kind if they differ only in numbers and ids.
        let kind = kind_of(&line.text);
        let count = counts.entry(kind.clone()).or_default();
        *count += 1;
        if *count <= REPEATS_MAX {
            kept.push((kept.len(), at_ms, &line.text, kind, *count));
        }
    }

    // Keep the rarest kinds, and then restore the order of the log.
    kept.sort_by_cached_key(|(.., kind, _)| counts[kind]);
    kept.truncate(MERGED_MAX);
    kept.sort_by_key(|(place, ..)| *place);
    let merged = kept.into_iter().map(|(_, at_ms, text, kind, number)| {
        let is_last = number == REPEATS_MAX;
        MergedLine {
            at_ms,
            node: node.to_owned(),
            text: cut(&message_of(text), LINE_LENGTH_MAX),
            more: if is_last { counts[&kind] - number } else { 0 },
        }
    });
    merged.collect()
}

impl LogExcerpt {
    fn new(node: String, lines: &[LogLine], moment: Option<LogTime>) -> LogExcerpt {
        let around = moment.and_then(|moment| {
            let is_before = |line: &LogLine| line.at_ms.is_some_and(|at| at <= moment);
            // Most of the lines shown come before the violation.
            let last = lines.iter().rposition(is_before)?;
            Some(last.saturating_sub(3 * EXCERPT_LINES / 4))
        });
        let from = around.unwrap_or(lines.len().saturating_sub(EXCERPT_LINES));
        let shown = lines.iter().skip(from).take(EXCERPT_LINES);
        let shown = shown.map(|line| line.text.chars().take(LINE_LENGTH_MAX).collect());
        LogExcerpt {
            node,
            is_around: around.is_some(),
            is_timed: lines.iter().any(|line| line.at_ms.is_some()),
            lines: shown.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_report::testing::write_log;

    use super::*;

    #[test]
    fn logs_are_shown_around_the_violation_and_merged_without_their_repeats() {
        let run = tempfile::tempdir().unwrap();
        let served = Vec::from_iter((0..600).map(|it| (it * 10, format!("served {it}"))));
        write_log(run.path(), "app-1", &served);
        write_log(run.path(), "db", &[(5, "up"), (1_015, "oops")]);
        let check = json!({ "circumstances": { "close_times": [[1_000, 1_100]] } });
        let report = json!({ "began_unix_ms": 0, "checks": [check] });
        let report = serde_json::from_value(report).unwrap();

        let all = read(run.path(), &report, Some(3_005.0));
        let merged = Vec::from_iter(all.merged_lines.iter().map(|it| (&*it.text, it.more)));
        let expected = [
            ("served 100", 0),
            ("served 101", 0),
            ("oops", 0),
            ("served 102", 7),
        ];
        assert_eq!(merged, expected);
        assert!(all.logs[0].is_around && all.logs[0].lines[30] == "served 300");

        let ends = read(run.path(), &SavedReport::default(), None);
        assert_eq!(ends.logs[0].lines.last().unwrap(), "served 599");
    }
}
