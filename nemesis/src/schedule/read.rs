//! Reads a *schedule*, the faults of a run with their times and targets, from a JSON file and
//! checks it.
//!
//! Faults are read one by one, so that an error names the line and column of its fault.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tribunal_adapter::toml_fields::line_and_column;

use super::{LastFault, Schedule, validate};

/// An error from reading a schedule.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The file could not be read.
    #[error("cannot read the schedule {}", path.display())]
    Io {
        /// The schedule's file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is not a schedule for this cluster.
    #[error("{}:{line}:{column}: {expected}", path.display())]
    Malformed {
        /// The schedule's file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
        /// A message that says what was expected, and what was found.
        expected: String,
    },
}

/// The outer structure of a schedule's file. The faults stay unparsed, so that each can be parsed
/// by itself.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScheduleFile<'a> {
    #[serde(default)]
    seed: u64,
    #[serde(borrow)]
    faults: Vec<&'a RawValue>,
    /// The fault that takes a minority away after all others are healed. It has no time or length.
    #[serde(borrow, default)]
    last: Option<&'a RawValue>,
}

/// The text of a schedule, which gives errors their position.
struct ScheduleSource<'a> {
    path: &'a Path,
    text: &'a str,
}

impl<'a> ScheduleSource<'a> {
    fn parse_file(&self) -> Result<ScheduleFile<'a>, ScheduleError> {
        if self.text.trim_start().starts_with('[') {
            let expected = "expected {\"faults\": […]}, found only the list".to_owned();
            return Err(self.malformed((1, 1), expected));
        }
        serde_json::from_str(self.text).map_err(|error| {
            self.malformed(
                (error.line(), error.column()),
                explain("a schedule", &error),
            )
        })
    }

    fn parse_fault<T: DeserializeOwned>(&self, part: &RawValue) -> Result<T, ScheduleError> {
        serde_json::from_str(part.get()).map_err(|error| {
            self.malformed(
                position(self.start_of(part), &error),
                explain("a fault", &error),
            )
        })
    }

    /// Returns the line and column at which a part begins. Counting lines is slow, so call this
    /// only for errors.
    fn start_of(&self, part: &RawValue) -> (usize, usize) {
        // The part borrows from the text, so the distance between the pointers is its offset.
        let offset = part.get().as_ptr() as usize - self.text.as_ptr() as usize;
        line_and_column(self.text, offset)
    }

    fn malformed(&self, (line, column): (usize, usize), expected: String) -> ScheduleError {
        ScheduleError::Malformed {
            path: self.path.to_owned(),
            line,
            column,
            expected,
        }
    }
}

impl Schedule {
    /// Reads a schedule for a cluster of `nodes` nodes.
    pub fn load(path: &Path, nodes: usize) -> Result<Self, ScheduleError> {
        let text = fs::read_to_string(path).map_err(|source| ScheduleError::Io {
            path: path.to_owned(),
            source,
        })?;
        Self::parse(path, &text, nodes)
    }

    /// Parses a schedule for a cluster of `nodes` nodes. Errors name the source as `path`.
    pub fn parse(path: &Path, text: &str, nodes: usize) -> Result<Self, ScheduleError> {
        let source = ScheduleSource { path, text };
        let file = source.parse_file()?;

        let mut faults = Vec::new();
        for part in file.faults {
            let checked = validate(source.parse_fault(part)?, nodes)
                .map_err(|expected| source.malformed(source.start_of(part), expected))?;
            // Keep the fault in the form of the file, with its defaults filled in.
            faults.push(checked.written);
        }
        faults.sort_by_key(|fault| fault.at);

        let mut last = None;
        if let Some(part) = file.last {
            let fault: LastFault = source.parse_fault(part)?;
            fault
                .check(nodes)
                .map_err(|expected| source.malformed(source.start_of(part), expected))?;
            last = Some(fault);
        }

        Ok(Schedule {
            seed: file.seed,
            faults,
            last,
        })
    }
}

/// Converts the position of an error within a part to a position in the whole file.
fn position((line, column): (usize, usize), error: &serde_json::Error) -> (usize, usize) {
    match error.line() {
        0 | 1 => (line, column + error.column().saturating_sub(1)),
        later => (line + later - 1, error.column()),
    }
}

/// Rewords an error of serde: drops its position, and makes it begin with "expected".
fn explain(what: &str, error: &serde_json::Error) -> String {
    let whole = error.to_string();
    let (message, _) = whole.rsplit_once(" at line ").unwrap_or((&whole, ""));
    match message.starts_with("expected ") {
        true => message.to_owned(),
        false => format!("expected {what}; {message}"),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::schedule::Targets;
    use crate::vocabulary::{Cut, FaultKind, Role, Shape};

    fn error(text: &str) -> String {
        Schedule::parse(Path::new("s.json"), text, 5)
            .unwrap_err()
            .to_string()
    }

    fn error_of_fault(fault: &str) -> String {
        error(&format!("{{\"seed\": 1, \"faults\": [\n  {fault}\n]}}"))
    }

    #[test]
    fn a_schedule_by_hand_may_leave_out_what_has_a_default() {
        let text = r#"{"faults": [
            {"at": "2s", "for": "500ms", "fault": "partition", "shape": "halves", "targets": ["n2", "n1"]},
            {"at": "300ms", "for": "1.5s", "fault": "kill", "targets": "leader"}
        ]}"#;
        let schedule = Schedule::parse(Path::new("s.json"), text, 5).unwrap();
        assert_eq!(schedule.seed, 0);
        assert_eq!(schedule.faults[0].fault, FaultKind::Kill);
        assert_eq!(schedule.faults[1].cut, Some(Cut::Hold));
        assert_eq!(schedule.faults[1].targets, Targets::Nodes(vec![1, 2]));
        assert_eq!(schedule.end(), Duration::from_millis(2_500));
    }

    #[test]
    fn listed_links_imply_shape_and_targets() {
        let fault =
            r#"{"at":"1s","for":"1s","fault":"partition","links":[["n4","n1"],["n1","n2"]]}"#;
        let parse = |text: &str| Schedule::parse(Path::new("s.json"), text, 5).unwrap();
        let schedule = parse(&format!(r#"{{"faults": [{fault}]}}"#));
        assert_eq!(schedule.faults[0].shape, Some(Shape::Links));
        assert_eq!(schedule.faults[0].targets, Targets::Nodes(vec![1, 2, 4]));
        assert_eq!(parse(&schedule.to_json()), schedule);

        assert!(error_of_fault(&fault.replace("n4", "n6")).ends_with("found n6"));
        assert!(error_of_fault(&fault.replace("n4", "n1")).contains("pairs of two nodes"));
    }

    #[test]
    fn a_list_alone_is_no_schedule() {
        let says = "s.json:1:1: expected {\"faults\": […]}, found only the list";
        assert_eq!(error("[]"), says);
    }

    #[test]
    fn a_role_is_read_as_it_is_written() {
        for role in Role::ALL {
            let fault = format!(r#"{{"at":"1s","for":"2s","fault":"kill","targets":"{role}"}}"#);
            let text = format!("{{\n  \"seed\": 3,\n  \"faults\": [\n    {fault}\n  ]\n}}\n");
            let schedule = Schedule::parse(Path::new("s.json"), &text, 5).unwrap();
            assert_eq!(schedule.faults[0].targets, Targets::Role(*role));
            assert_eq!(schedule.to_json(), text);
        }
    }

    #[test]
    fn an_error_names_the_place_and_what_was_expected() {
        let known: Vec<&str> = crate::FaultKind::ALL.iter().map(|it| it.name()).collect();
        let known = known.join(", ");
        let unknown = format!("s.json:2:39: expected a fault, one of {known}; found \"flood\"");
        let cases = [
            (
                r#"{"at":"1s","for":"1s","fault":"flood","targets":"all"}"#,
                &*unknown,
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"kill","targets":["n9"]}"#,
                "s.json:2:3: expected a node from n1 to n5, found n9",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"kill","targets":[]}"#,
                "s.json:2:3: expected at least one node in `targets`",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"partition","targets":["n1"]}"#,
                "s.json:2:3: expected the `shape` of the partition, one of isolate-one, isolate-leader, isolate-coordinator, majority-minority, halves, bridge, majorities-ring, links",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"partition","shape":"bridge","targets":["n1","n2"]}"#,
                "s.json:2:3: expected the one node that keeps its links in a bridge, found n1,n2",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"partition","shape":"isolate-one","targets":["n1","n2"]}"#,
                "s.json:2:3: expected the nodes on one side of isolate-one, 1 to 1 of 5, found n1,n2",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"pause","shape":"halves","targets":["n1"]}"#,
                "s.json:2:3: expected no `shape` in a pause; it applies to partition",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"crash-at","targets":["n1"]}"#,
                "s.json:2:3: expected `crash` with an `ordinal` of 1 or more, and `after` as one of send, answer, early-send, early-answer, persist, persist-asked",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"kill","crash":{"after":"send","ordinal":1},"targets":["n1"]}"#,
                "s.json:2:3: expected no `crash` in a kill; it applies to crash-at",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"clock","targets":["n1"]}"#,
                "s.json:2:3: expected `clock`, a change such as \"jump +90s\"",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"membership","targets":"all"}"#,
                "s.json:2:3: expected one node or \"leader\" as the target of a membership, found all",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"membership","targets":"coordinator"}"#,
                "s.json:2:3: expected one node or \"leader\" as the target of a membership, found coordinator",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"partition","shape":"isolate-coordinator","targets":"leader"}"#,
                "s.json:2:3: expected \"coordinator\" as the target of isolate-coordinator, found leader",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"partition","shape":"isolate-leader","targets":["n1"]}"#,
                "s.json:2:3: expected \"leader\" as the target of isolate-leader, found n1",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"partition","shape":"halves","targets":"prepared"}"#,
                "s.json:2:3: expected the nodes on one side of halves, 2 to 2 of 5, found prepared",
            ),
            (
                r#"{"at":"1s","for":"1s","fault":"transfer","targets":"leader"}"#,
                "s.json:2:3: expected one node as the target of a transfer, found leader",
            ),
        ];
        for (fault, expected) in cases {
            assert_eq!(error_of_fault(fault), expected);
        }
        // A bare number means seconds to one reader, and milliseconds to another.
        for at in [r#""soon""#, "1"] {
            let fault = r#"{"at":AT,"for":"1s","fault":"kill","targets":"all"}"#;
            let error = error_of_fault(&fault.replace("AT", at));
            assert!(error.starts_with("s.json:2:"), "{error}");
            assert!(error.contains("expected a length of time"), "{error}");
        }
        let wrong_word =
            error_of_fault(r#"{"at":"1s","for":"1s","fault":"kill","targets":"boss"}"#);
        let known = r#"targets: "leader", "coordinator", "prepared", "all" or a list of nodes"#;
        assert!(wrong_word.contains(known), "{wrong_word}");
        assert!(error("{\"seed\": 1").starts_with("s.json:1:10: expected a schedule; EOF"));
        assert!(error("{}").contains("missing field `faults`"));
    }

    #[test]
    fn a_file_that_is_not_there_is_named() {
        let error = Schedule::load(Path::new("/no/such/schedule.json"), 5).unwrap_err();
        assert_eq!(
            error.to_string(),
            "cannot read the schedule /no/such/schedule.json"
        );
    }
}
