//! Finds the tracebacks and panics in logs. A thread often dies while its process lives on.

use std::path::Path;

use tribunal_adapter::log_kinds::kind_of;
use tribunal_adapter::log_tail::cause_in;

use super::circumstances::cut;
use super::node_logs::{LogTime, node_folders};

/// The most lines that are read of one trace. A deeper stack is a recursion.
const LINES_MAX: usize = 400;

/// The most different causes. This bounds the time for a log whose traces all differ.
const CAUSES_MAX: usize = 100;

const CAUSE_LENGTH_MAX: usize = 240;

/// The marks of frames in a runtime or a library, which only passed on the program's mistake.
const LIBRARY_FRAMES: [&str; 9] = [
    "/lib/python",
    "<frozen ",
    "/src/runtime/",
    "/src/net/http/",
    "node:internal",
    "node_modules",
    "at java.",
    "at jdk.",
    "at sun.",
];

/// The words of errors about connections. Faults break connections on purpose, and correct programs
/// log that.
const CONNECTION_WORDS: [&str; 11] = [
    "connect",
    "socket",
    "brokenpipe",
    "broken pipe",
    "timeout",
    "timed out",
    "eofe",
    "endofstream",
    "interrupted",
    "econn",
    "ioexception",
];

/// The traces that have one cause, represented by the first of them.
pub struct StackTrace {
    pub node: String,
    pub at_ms: Option<LogTime>,
    /// The error, and its place in the program.
    pub cause: String,
    pub count: u64,
}

/// Returns the stack traces in the logs of a run, one for each cause, in the order of their first
/// times.
pub fn find(run: &Path, began_unix_ms: u64) -> Vec<StackTrace> {
    let mut found: Vec<(String, StackTrace)> = Vec::new();
    for node in node_folders(run) {
        let lines = node.read_log(began_unix_ms, &[]).lines.into_iter();
        let (times, texts): (Vec<_>, Vec<_>) = lines.map(|it| (it.at_ms, it.text)).unzip();

        for (place, cause) in causes_in(&texts) {
            // The kind is the cause without its numbers and ids, so that repeats of one error
            // match.
            let kind = kind_of(&cause);
            if let Some((_, known)) = found.iter_mut().find(|(other, _)| *other == kind) {
                known.count += 1;
            } else if found.len() < CAUSES_MAX {
                found.push((
                    kind,
                    StackTrace {
                        node: node.name.clone(),
                        at_ms: times[place],
                        cause,
                        count: 1,
                    },
                ));
            }
        }
    }

    found.sort_by_key(|(_, trace)| trace.at_ms);
    found.into_iter().map(|(_, trace)| trace).collect()
}

/// Returns the cause of each trace in these lines, with the position of its first line.
fn causes_in(lines: &[String]) -> Vec<(usize, String)> {
    let starts = Vec::from_iter((0..lines.len()).filter(|at| begins_trace(&lines[*at..])));
    let ends = starts.iter().skip(1).copied().chain([lines.len()]);
    let traces = starts
        .iter()
        .zip(ends)
        .map(|(&start, end)| start..end.min(start + LINES_MAX));
    traces
        .filter_map(|trace| Some((trace.start, own_cause(&lines[trace])?)))
        .collect()
}

fn begins_trace(lines: &[String]) -> bool {
    let is_indented = |line: &str| line.starts_with([' ', '\t']);
    let is_frame = |line: &String| is_indented(line) && line.trim_start().starts_with("at ");
    let marks = [
        "Traceback (most recent call last)",
        "panicked at",
        "panic: ",
        "panic serving",
    ];

    // Java and JavaScript have no such mark: their error is followed by an indented `at` line.
    marks.iter().any(|mark| lines[0].contains(mark))
        || !is_indented(&lines[0]) && lines.get(1).is_some_and(is_frame)
}

/// Returns the last error in these lines, with the innermost frame of the program itself.
pub fn own_cause(lines: &[String]) -> Option<String> {
    let is_of_library = |line: &String| {
        line.starts_with([' ', '\t']) && LIBRARY_FRAMES.iter().any(|it| line.contains(it))
    };
    let mut own = lines.to_vec();
    own.retain(|line| !is_of_library(line));

    let cause = cause_in(&own).or_else(|| cause_in(lines))?;
    Some(cut(&without_folder(&cause), CAUSE_LENGTH_MAX))
}

/// Removes the folder from a Python frame. Its whole path would push the error out of a headline.
fn without_folder(cause: &str) -> String {
    match cause
        .strip_prefix("File \"")
        .and_then(|it| it.split_once('"'))
    {
        Some((path, rest)) => format!("{}{rest}", path.rsplit('/').next().unwrap_or(path)),
        None => cause.to_owned(),
    }
}

impl StackTrace {
    pub fn is_about_connection(&self) -> bool {
        // The name of a file or a function, such as `on_timeout`, says nothing about the error.
        let is_place = |part: &&str| {
            part.starts_with("at ") || part.contains(", line ") || part.contains(".go:")
        };
        let error =
            String::from_iter(self.cause.split(": ").filter(|it| !is_place(it))).to_lowercase();
        CONNECTION_WORDS.iter().any(|word| error.contains(word))
    }

    pub fn describe(&self) -> String {
        let mut text = format!("{} logged a stack trace", self.node);
        text.extend(self.at_ms.map(|ms| format!(" at {:.2} s", ms as f64 / 1e3)));
        if self.count > 1 {
            text += &format!(" ({} in all)", self.count);
        }
        format!("{text}: `{}`", self.cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::write_log;

    #[test]
    fn each_cause_is_named_once_with_the_frame_of_the_program() {
        let python = "Traceback (most recent call last):\n  File \"/a/raft.py\", line 3, in on_timeout\n    x()\n  \
                      File \"/usr/lib/python3.11/json/decoder.py\", line 9, in decode\nValueError: 7";
        let go = "2026/01/02 http: panic serving 10.0.0.1:5: nil map\ngoroutine 7 [running]:\npanic({0x1})\n\t\
                  /usr/lib/go/src/runtime/panic.go:8\nmain.put()\n\t/a/kv.go:12";
        let java = "java.net.SocketException: Socket closed\n\tat java.net.X.read(X.java:1)\n\tat A.b(A.java:2)";
        let run = tempfile::tempdir().unwrap();
        write_log(
            run.path(),
            "1",
            &[
                (1_000, python),
                (1_500, "still up"),
                (2_000, python),
                (3_000, go),
                (4_000, java),
            ],
        );

        let found = find(run.path(), 0);
        assert_eq!(
            found[0].describe(),
            "n1 logged a stack trace at 1.00 s (2 in all): `raft.py, line 3, in on_timeout: ValueError: 7`"
        );
        assert!(
            found[1].cause.ends_with("nil map: /a/kv.go:12"),
            "{}",
            found[1].cause
        );
        assert_eq!(
            Vec::from_iter(found.iter().map(StackTrace::is_about_connection)),
            [false, false, true]
        );
    }
}
