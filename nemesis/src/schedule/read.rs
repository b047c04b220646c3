//! Reads a schedule from a file and checks it.
//!
//! Faults are read one by one, so that an error names the line and column of its fault.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::value::RawValue;
use tribunal_adapter::toml_fields::line_and_column;

use super::{LastFault, Schedule, ScheduledFault, Targets};
use crate::fault::FaultOption;
use crate::vocabulary::{FaultKind, Node, Shape, Target, node_name};

/// An error from reading a schedule.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The file could not be read.
    #[error("cannot read the schedule {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file is not a schedule for this cluster.
    #[error("{}:{line}:{column}: {expected}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
        /// What was expected, and what was found.
        expected: String,
    },
}

/// Each fault is parsed by itself.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ScheduleFile<'a> {
    #[serde(default)]
    seed: u64,
    #[serde(borrow)]
    faults: Vec<&'a RawValue>,
    #[serde(borrow, default)]
    last: Option<&'a RawValue>,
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
        let malformed = |(line, column), expected| ScheduleError::Malformed {
            path: path.to_owned(),
            line,
            column,
            expected,
        };
        if text.trim_start().starts_with('[') {
            let expected = "expected {\"faults\": […]}, found only the list".to_owned();
            return Err(malformed((1, 1), expected));
        }
        let file: ScheduleFile = serde_json::from_str(text)
            .map_err(|e| malformed((e.line(), e.column()), explain("a schedule", &e)))?;
        // Counting lines is slow, so only errors do it.
        let start = |part: &RawValue| {
            line_and_column(text, part.get().as_ptr() as usize - text.as_ptr() as usize)
        };
        let unread = |part, error: serde_json::Error| {
            malformed(position(start(part), &error), explain("a fault", &error))
        };
        let mut faults = Vec::new();
        for part in file.faults {
            let fault = serde_json::from_str(part.get()).map_err(|error| unread(part, error))?;
            let checked = validate(fault, nodes);
            faults.push(checked.map_err(|expected| malformed(start(part), expected))?);
        }
        faults.sort_by_key(|fault| fault.at);
        let mut last = None;
        if let Some(part) = file.last {
            let fault: LastFault =
                serde_json::from_str(part.get()).map_err(|error| unread(part, error))?;
            let checked = fault.check(nodes);
            checked.map_err(|expected| malformed(start(part), expected))?;
            last = Some(fault);
        }
        Ok(Schedule {
            seed: file.seed,
            faults,
            last,
        })
    }
}

fn position((line, column): (usize, usize), error: &serde_json::Error) -> (usize, usize) {
    match error.line() {
        0 | 1 => (line, column + error.column().saturating_sub(1)),
        later => (line + later - 1, error.column()),
    }
}

fn explain(what: &str, error: &serde_json::Error) -> String {
    let whole = error.to_string();
    let (message, _) = whole.rsplit_once(" at line ").unwrap_or((&whole, ""));
    match message.starts_with("expected ") {
        true => message.to_owned(),
        false => format!("expected {what}; {message}"),
    }
}

/// Refuses a fault that is impossible with `nodes` nodes, and fills in defaults.
pub(crate) fn validate(mut fault: ScheduledFault, nodes: usize) -> Result<ScheduledFault, String> {
    if !fault.links.is_empty() && fault.fault.has_option(FaultOption::Shape) {
        let ends: BTreeSet<Node> = fault.links.iter().flat_map(|it| [it.0, it.1]).collect();
        fault.targets = Targets::Nodes(ends.into_iter().collect());
        fault.shape.get_or_insert(Shape::Links);
    }
    if let Targets::Nodes(list) = &fault.targets {
        if list.is_empty() {
            return Err("expected at least one node in `targets`".to_owned());
        }
        list.iter().try_for_each(|node| check_node(*node, nodes))?;
    }
    super::event::check_trigger(&mut fault, nodes)?;
    let kind = fault.fault;
    if let Some(option) = fault.options().iter().find(|option| !kind.has(option)) {
        let others = FaultKind::ALL.iter().filter(|other| other.has(option));
        let others = Vec::from_iter(others.map(|other| other.name())).join(", ");
        return Err(format!(
            "expected no `{option}` in a {kind}; it applies to {others}"
        ));
    }
    if let Some(file) = &fault.file {
        let is_on_files = kind.is_on_disks() || fault.waits_for_call().is_some();
        if !is_on_files {
            return Err(format!(
                "expected no `file` in a {kind} that does not wait for a sync or write"
            ));
        }
        let is_outside = |part: &str| part.is_empty() || part == "..";
        if file.split('/').any(is_outside) {
            return Err(format!(
                "expected `file` to name files in the node's data folder, such as \"wal/*\", found {file:?}"
            ));
        }
        if let Err(error) = glob::Pattern::new(file) {
            return Err(format!(
                "expected `file` to be a pattern such as \"wal/*\", found {file:?}: {error}"
            ));
        }
    }
    if let Some((least, most)) = kind.strengths() {
        let middle = least.with(least.number().midpoint(most.number()));
        let given = *fault.strength.get_or_insert(middle);
        if !given.fits(kind) {
            return Err(format!(
                "expected a `strength` such as {least} for a {kind}, found {given}"
            ));
        }
    }
    if !kind.has_option(FaultOption::Shape) {
        check_targets(kind, &fault.targets)?;
    }
    (kind.def().check)(&mut fault, nodes)?;
    Ok(fault)
}

pub(super) fn check_node(node: Node, nodes: usize) -> Result<(), String> {
    let (found, last) = (node_name(node), node_name(nodes as Node));
    match usize::from(node) <= nodes {
        true => Ok(()),
        false => Err(format!("expected a node from n1 to {last}, found {found}")),
    }
}

fn check_targets(kind: FaultKind, targets: &Targets) -> Result<(), String> {
    let may_be = |target| kind.targets().contains(&target);
    let (fits, expected) = match targets {
        Targets::Nodes(list) => (list.len() == 1 || may_be(Target::Minority), "one node"),
        Targets::Rolling => (may_be(Target::Rolling), "nodes, \"all\" or a role"),
        Targets::All => (may_be(Target::All), "one node"),
        Targets::Role(role) => {
            let is_it = |target: &Target| target.role() == Some(*role);
            (kind.targets().iter().any(is_it), "one node")
        }
    };
    let or_leader = match may_be(Target::Leader) && !may_be(Target::All) {
        true => " or \"leader\"",
        false => "",
    };
    match fits {
        true => Ok(()),
        false => Err(format!(
            "expected {expected}{or_leader} as the target of a {kind}, found {targets}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::vocabulary::{Cut, Role};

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
