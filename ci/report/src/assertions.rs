//! The assertions of a run: those of Antithesis's SDKs, and the manifest's patterns for logs.

use std::fmt;

use serde::{Deserialize, Serialize};
use tribunal_adapter::antithesis::AssertionKind;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssertionReport {
    pub kind: AssertionKind,
    /// The message, or the pattern.
    pub message: String,
    /// The file and the line.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub place: Option<String>,
    pub result: AssertionResult,
}

/// The result of an assertion. The most urgent result sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AssertionResult {
    Failed,
    /// The event that the assertion requires has not happened.
    #[serde(rename = "not met")]
    NotMet,
    Met,
    /// The event that the assertion forbids has not happened.
    Held,
}

impl fmt::Display for AssertionResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            AssertionResult::Failed => "failed",
            AssertionResult::NotMet => "not met",
            AssertionResult::Met => "met",
            AssertionResult::Held => "held",
        })
    }
}

/// An assertion that must be met, over several runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssertionTotal {
    pub kind: AssertionKind,
    pub message: String,
    /// The number of runs in which the assertion was met or failed.
    pub runs: u64,
}

impl AssertionTotal {
    /// Returns the total for a single run, or `None` for an assertion that only forbids something.
    pub fn of_run(report: &AssertionReport) -> Option<AssertionTotal> {
        report.kind.must_be_met().then(|| AssertionTotal {
            kind: report.kind,
            message: report.message.clone(),
            runs: u64::from(report.result != AssertionResult::NotMet),
        })
    }

    /// Adds this total to a sorted list of totals.
    pub fn add_to(self, totals: &mut Vec<AssertionTotal>) {
        let key = (self.kind, &self.message);
        match totals.binary_search_by(|it| (it.kind, &it.message).cmp(&key)) {
            Ok(index) => totals[index].runs += self.runs,
            Err(index) => totals.insert(index, self),
        }
    }
}

impl fmt::Display for AssertionTotal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.kind, self.message)
    }
}
