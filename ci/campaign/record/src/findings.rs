//! Collects the results of a run's assertions, the first failure of each, and problems with reading
//! the nodes' logs. An assertion is a pattern for log lines, or comes from one of Antithesis's SDKs
//! in a node or a test.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tribunal_adapter::antithesis::{AssertionEvent, AssertionKind, AssertionOutcome};
use tribunal_adapter::log_limit::LogCuts;
use tribunal_nemesis::{Node, parse_node};
use tribunal_report::assertions::{AssertionReport, AssertionResult};

use super::claims::Claims;

/// The most assertions that are tracked. A program that puts values into its messages can have any
/// number of them.
const ASSERTIONS_MAX: usize = 10_000;
const FAILURES_MAX: usize = 100;

/// The number of characters kept of an unreadable line, enough to recognise it.
const EXCERPT_LENGTH: usize = 80;

/// The reason why lines of a log may have been missed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogGap {
    /// The log was truncated, and no copy was found.
    Truncated,
    /// The log went through all its rotations between two reads.
    RotatedAway,
    /// The log grew faster than it could be read.
    Skipped,
    /// The log cannot be read, with this error.
    Unreadable(String),
}

#[derive(Default)]
pub struct Findings {
    assertions: BTreeMap<(AssertionKind, String), AssertionReport>,
    failures: Vec<AssertionFailure>,
    /// The terms, votes and decisions that nodes have logged.
    pub claims: Claims,
    /// The number of an SDK's lines that a kill cut off before their outcome was written.
    pub torn_lines: u64,
    /// The other lines of an SDK that could not be read.
    pub unreadable: Option<UnreadableLines>,
    /// The number of times that lines of a node's log may have been missed.
    pub log_gaps: BTreeMap<(Node, PathBuf, LogGap), u64>,
    /// The logs that were longer than their limit.
    pub cut_logs: Vec<CutLog>,
    /// True if a node has declared or reached an assertion of an SDK.
    pub has_node_assertions: bool,
    /// True if a program has reported `setup_complete`.
    pub is_set_up: bool,
    /// The number of times that test commands have asked for a period without faults.
    pub quiet_periods: u64,
    /// A file from `logs` that no node has written.
    pub missing_log: Option<PathBuf>,
    /// A file that is in the `logs` of several nodes. Its claims count for none of them.
    pub shared_log: Option<PathBuf>,
}

/// A log whose middle was cut out.
pub struct CutLog {
    /// The node whose output the log has, or `None` for the drivers.
    pub node: Option<Node>,
    pub file: PathBuf,
    pub cuts: LogCuts,
}

pub struct UnreadableLines {
    pub count: u64,
    /// The program that wrote the first unreadable line, and its file.
    pub source: String,
    pub file: PathBuf,
    /// The beginning of that line, or the error of its file.
    pub text: String,
}

pub struct AssertionFailure {
    pub event: AssertionEvent,
    /// The node or other program that wrote the event.
    pub source: String,
    pub file: PathBuf,
    /// The time at which the event was written, or a little later.
    pub at: Instant,
}

impl Findings {
    /// Counts an event from this file. Returns whether it is the first failure of its assertion.
    pub fn add(&mut self, event: AssertionEvent, source: &str, file: &Path, at: Instant) -> bool {
        self.has_node_assertions |= !event.kind.is_about_logs() && parse_node(source).is_some();

        let has_failed = event.outcome == AssertionOutcome::Failed;
        // A failure is still recorded when the table is full, up to a limit of its own.
        let has_room = self.assertions.len() < ASSERTIONS_MAX
            || has_failed && self.failures.len() < FAILURES_MAX;
        let key = (event.kind, event.message.clone());
        if !has_room && !self.assertions.contains_key(&key) {
            return false;
        }

        let report = self
            .assertions
            .entry(key)
            .or_insert_with(|| declared(&event));
        let is_first_failure = has_failed && report.result != AssertionResult::Failed;
        match event.outcome {
            AssertionOutcome::Failed => report.result = AssertionResult::Failed,
            AssertionOutcome::Met if report.result == AssertionResult::NotMet => {
                report.result = AssertionResult::Met;
            }
            AssertionOutcome::Met | AssertionOutcome::Declared => {}
        }

        if is_first_failure {
            self.failures.push(AssertionFailure {
                event,
                source: source.to_owned(),
                file: file.to_owned(),
                at,
            });
        }
        is_first_failure
    }

    /// Counts a place in a node's log at which lines may have been missed.
    pub fn add_gap(&mut self, node: Node, file: PathBuf, gap: LogGap) {
        *self.log_gaps.entry((node, file, gap)).or_default() += 1;
    }

    /// Counts a line of an SDK that could not be read. Returns whether it is the first one.
    pub fn add_unreadable(&mut self, text: &str, source: &str, file: &Path) -> bool {
        let lines = self.unreadable.get_or_insert_with(|| UnreadableLines {
            count: 0,
            source: source.to_owned(),
            file: file.to_owned(),
            text: format!("{text:.EXCERPT_LENGTH$}"),
        });
        lines.count += 1;
        lines.count == 1
    }

    /// Returns the first failure of each assertion, in the order in which they were read.
    pub fn failures(&self) -> &[AssertionFailure] {
        &self.failures
    }

    /// Returns a report for each assertion, the most urgent first.
    pub fn reports(&self) -> Vec<AssertionReport> {
        let mut reports: Vec<AssertionReport> = self.assertions.values().cloned().collect();
        reports.sort_by_key(|it| it.result);
        reports
    }
}

/// Returns the report of an assertion that has been declared, but has no outcome yet.
fn declared(event: &AssertionEvent) -> AssertionReport {
    // An assertion that must come true at some time begins as `NotMet`, and may become `Met`. One
    // that must never fail is `Held` until it does.
    AssertionReport {
        kind: event.kind,
        message: event.message.clone(),
        place: event.place.clone(),
        result: if event.kind.must_be_met() {
            AssertionResult::NotMet
        } else {
            AssertionResult::Held
        },
    }
}
