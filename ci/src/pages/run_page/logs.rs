//! The nodes' logs around a violation if lines have a time, otherwise their end.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

use serde::Serialize;
use tribunal_adapter::log_times as times;

use crate::report::saved::SavedReport;

/// The number of lines, and their maximum length.
const LINES: (usize, usize) = (40, 300);

/// How many bytes are read at the end of a log, and at its beginning.
const BYTES_MAX: u64 = 1 << 22;
const BYTES_FIRST: u64 = 1 << 14;

#[derive(Debug, PartialEq, Serialize)]
pub struct LogExcerpt {
    node: String,
    /// Whether the lines are those around a violation.
    is_around: bool,
    /// Whether any line has a time.
    is_timed: bool,
    lines: Vec<String>,
}

/// Reads the logs of a run. `refuted` is the time of the violation in milliseconds since the
/// history began. The report has the time of day of that beginning.
pub fn read(folder: &Path, report: &SavedReport, refuted: Option<f64>) -> Vec<LogExcerpt> {
    let began = report.began_unix_ms.unwrap_or_default() as f64;
    let nodes = 1..=report.nodes.unwrap_or_default();
    let logs = nodes.filter_map(|node| {
        let path = folder.join("nodes").join(node.to_string()).join("log");
        let length = std::fs::metadata(&path).ok()?.len();
        let first = read_range(&path, 0, BYTES_FIRST).ok()?;
        let text = read_range(&path, length.saturating_sub(BYTES_MAX), BYTES_MAX).ok()?;
        let first = first.lines().find_map(|it| times::parse_time(it, began));
        let ahead = first.map_or(0.0, |first| times::utc_offset(first, began));
        let moment = refuted.map(|after| began + after + ahead);
        Some(LogExcerpt::new(format!("n{node}"), &text, moment))
    });
    logs.filter(|log| !log.lines.is_empty()).collect()
}

fn read_range(path: &Path, from: u64, length: u64) -> std::io::Result<String> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(from))?;
    let mut bytes = Vec::new();
    file.take(length).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

impl LogExcerpt {
    fn new(node: String, text: &str, moment: Option<f64>) -> LogExcerpt {
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        let lines: Vec<&str> = lines.collect();
        let time = |line: &&str| times::parse_time(line, moment.unwrap_or_default());
        let around = moment.and_then(|moment| {
            let is_before = |line: &&str| time(line).is_some_and(|at| at <= moment);
            let before = lines.iter().rposition(is_before)?;
            // Lines without a time belong to the previous line.
            let after = lines[before + 1..].iter();
            let last = before + after.take_while(|line| time(line).is_none()).count();
            // Most of the lines shown come before the violation.
            Some(last.saturating_sub(3 * LINES.0 / 4))
        });
        let from = around.unwrap_or(lines.len().saturating_sub(LINES.0));
        let shown = lines.iter().skip(from).take(LINES.0);
        let shown = shown.map(|line| line.chars().take(LINES.1).collect());
        LogExcerpt {
            node,
            is_around: around.is_some(),
            is_timed: around.is_some() || lines.iter().any(|line| time(line).is_some()),
            lines: shown.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_around_a_moment_are_shown_where_their_times_are_known() {
        let line =
            |second: usize| format!("1970-01-01T00:{:02}:{:02}.000Z x", second / 60, second % 60);
        let text = (0..600).map(line).collect::<Vec<_>>().join("\n");
        let log = LogExcerpt::new("n1".into(), &text, Some(100_500.0));
        assert!(log.is_around && log.lines.contains(&line(100)) && log.lines.contains(&line(101)));
        let log = LogExcerpt::new("n1".into(), &text, None);
        assert_eq!(log.lines.last(), Some(&line(599)));
    }

    #[test]
    fn lines_without_a_time_belong_to_the_one_before() {
        let mut lines = vec![
            "1970/01/01 00:00:01 up".to_owned(),
            "1970/01/01 00:00:02 panic".to_owned(),
        ];
        lines.extend((0..100).map(|frame| format!("  frame {frame}")));
        lines.extend((3..60).map(|second| format!("1970/01/01 00:00:{second:02} later")));
        let log = LogExcerpt::new("n1".into(), &lines.join("\n"), Some(2_500.0));
        assert!(log.is_around && log.lines.contains(&"  frame 99".to_owned()));
        assert!(log.lines.contains(&"1970/01/01 00:00:03 later".to_owned()));
        let log = LogExcerpt::new("n1".into(), "up\ndown", Some(2_500.0));
        assert!(!log.is_around && !log.is_timed);
    }
}
