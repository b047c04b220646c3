//! Compares the lines of the nodes' logs with `log-never` and `log-sometimes`.

use std::borrow::Cow;
use std::path::Path;
use std::sync::Mutex;
use std::time::Instant;

use serde_json::Value as Json;
use tribunal_adapter::antithesis::{AssertionEvent, AssertionKind, AssertionOutcome};
use tribunal_adapter::manifest_schema::Program;
use tribunal_adapter::readiness::{Pattern, START_MARKER};
use tribunal_adapter::{NodePlan, System};
use tribunal_nemesis::node_name;

use super::findings::Findings;
use super::tail::FileTail;
use crate::campaign::lock;

pub struct NodeLogs {
    /// Those that no line has matched yet.
    patterns: Vec<(AssertionKind, Pattern)>,
    /// With the name of their node.
    logs: Vec<(String, FileTail)>,
}

impl NodeLogs {
    /// `None` if the manifest has no patterns.
    pub fn new(program: &Program, system: &dyn System, plans: &[NodePlan]) -> Option<NodeLogs> {
        let never = program
            .log_never
            .iter()
            .map(|it| (AssertionKind::LogNever, it.clone()));
        let sometimes = program.log_sometimes.iter();
        let sometimes = sometimes.map(|it| (AssertionKind::LogSometimes, it.clone()));
        let patterns: Vec<_> = never.chain(sometimes).collect();

        let mut logs = Vec::new();
        for plan in plans {
            for file in ["log".into()].into_iter().chain(system.manners(plan).logs) {
                let path = plan.data.with_file_name(file);
                logs.push((node_name(plan.node), FileTail::new(path)));
            }
        }
        (!patterns.is_empty()).then_some(NodeLogs { patterns, logs })
    }

    pub fn declare(&self, findings: &mut Findings) {
        for (kind, pattern) in &self.patterns {
            findings.add(
                event(*kind, pattern, None),
                "",
                Path::new(""),
                Instant::now(),
            );
        }
    }

    pub fn read(&mut self, findings: &Mutex<Findings>, is_last: bool) {
        for (node, log) in &mut self.logs {
            let file = log.path().to_owned();
            log.read(is_last, &mut |line, at| {
                // The marker may continue a line that a kill has cut off.
                let line = match line.strip_suffix(START_MARKER) {
                    Some("") => return,
                    cut => cut.unwrap_or(line),
                };
                let line = &*without_colours(line);
                for (kind, pattern) in self.patterns.extract_if(.., |it| it.1.is_match(line)) {
                    lock(findings).add(event(kind, &pattern, Some(line)), node, &file, at);
                }
            });
        }

        if is_last {
            let files = self.logs.iter().map(|(_, log)| log.path());
            let (found, missing): (Vec<_>, Vec<_>) = files.partition(|file| file.exists());
            // Not every node need write each of its logs.
            let is_nowhere =
                |file: &&Path| found.iter().all(|it| it.file_name() != file.file_name());
            lock(findings).missing_log = missing.into_iter().find(is_nowhere).map(Path::to_owned);
        }
    }
}

/// Removes the escape sequences that colour a line (ECMA-48, 5.4), so that `^` matches its text.
fn without_colours(line: &str) -> Cow<'_, str> {
    let Some((first, rest)) = line.split_once("\x1b[") else {
        return Cow::Borrowed(line);
    };
    let after_sequence = |part: &str| {
        let last = part.find(|c: char| c.is_ascii_alphabetic());
        last.map_or(String::new(), |last| part[last + 1..].to_owned())
    };
    Cow::Owned(first.to_owned() + &String::from_iter(rest.split("\x1b[").map(after_sequence)))
}

/// The declaration of a pattern, or its match with a line.
fn event(kind: AssertionKind, pattern: &Pattern, line: Option<&str>) -> AssertionEvent {
    let outcome = match (line, kind) {
        (None, _) => AssertionOutcome::Declared,
        (Some(_), AssertionKind::LogNever) => AssertionOutcome::Failed,
        (Some(_), _) => AssertionOutcome::Met,
    };
    AssertionEvent {
        kind,
        message: pattern.as_str().to_owned(),
        place: None,
        details: line.map_or(Json::Null, Json::from),
        outcome,
    }
}
