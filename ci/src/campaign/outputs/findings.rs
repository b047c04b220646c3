//! The assertions of a run so far, and the first failure of each.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tribunal_adapter::antithesis::{AssertionEvent, AssertionKind, AssertionOutcome};

use crate::report::assertions::{AssertionReport, AssertionResult};

/// A program that puts values into its messages has any number of assertions.
const ASSERTIONS_MAX: usize = 10_000;
const FAILURES_MAX: usize = 100;

#[derive(Default)]
pub struct Findings {
    assertions: BTreeMap<(AssertionKind, String), AssertionReport>,
    failures: Vec<AssertionFailure>,
    /// The number of assertions that were cut off before their outcome, or had an unknown form.
    pub unreadable: u64,
    /// A file from `logs` that no node has written.
    pub missing_log: Option<PathBuf>,
}

pub struct AssertionFailure {
    pub event: AssertionEvent,
    /// The node or the other program that wrote it.
    pub source: String,
    pub file: PathBuf,
    /// When it was written, or a little later.
    pub at: Instant,
}

impl Findings {
    /// Counts an event from this file. Returns whether it is the first failure of its assertion.
    pub fn add(&mut self, event: AssertionEvent, source: &str, file: &Path, at: Instant) -> bool {
        let has_failed = event.outcome == AssertionOutcome::Failed;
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

    /// In the order in which they were read.
    pub fn failures(&self) -> &[AssertionFailure] {
        &self.failures
    }

    /// The most urgent ones come first.
    pub fn reports(&self) -> Vec<AssertionReport> {
        let mut reports: Vec<AssertionReport> = self.assertions.values().cloned().collect();
        reports.sort_by_key(|it| it.result);
        reports
    }
}

fn declared(event: &AssertionEvent) -> AssertionReport {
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
