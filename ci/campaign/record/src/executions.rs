//! The executions of the user's tests, and their outcomes.

use std::path::PathBuf;
use std::time::Duration;

use tribunal_adapter::log_tail::cause_in;
use tribunal_nemesis::{FaultReport, Node};

use super::fault_times::faults_during;

/// An error is cut off after seven lines, of which three say what has failed.
const LINES_IN_ERROR: usize = 4;

/// The stages of a run in their order, as its tests see them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestStage {
    /// Before the load. Only passes are recorded: anything else is repeated, or ends the run.
    Trial,
    Load,
    Heal,
    /// The faults are healed, and running executions come to their end.
    Drain,
    /// They are killed instead.
    Kill,
    Last,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestEnd {
    Passed,
    Failed,
    /// It exited with one of the manifest's codes for that.
    NoResultCode,
    /// It failed after a fault, as an ordinary test suite may until the system has recovered.
    Excused,
    TimedOut,
    /// The run went on without it.
    Stopped,
    /// It printed too much, or another process killed it.
    Killed,
}

impl TestEnd {
    pub fn is_by_itself(self) -> bool {
        !matches!(self, TestEnd::TimedOut | TestEnd::Stopped | TestEnd::Killed)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestOutcome {
    Passed,
    Failed,
    NoResult,
}

#[derive(Clone, Debug)]
pub struct Execution {
    pub name: String,
    /// The stage in which it began.
    pub stage: TestStage,
    /// The node of its placeholders.
    pub node: Node,
    /// Since the run began.
    pub began: Duration,
    pub ended: Duration,
    pub end: TestEnd,
    /// Whether a timeout is excused: by a fault during the load, or because it need not end.
    pub may_hang: bool,
    /// The end in words, such as `exited with code 1`.
    pub how: String,
    /// The last line of its output, if it is excused.
    pub last_line: Option<String>,
    /// Only the first executions of each outcome keep this.
    pub output: Option<Box<TestOutput>>,
}

#[derive(Clone, Debug)]
pub struct TestOutput {
    /// The command, as a shell would take it.
    pub command: String,
    pub file: PathBuf,
    pub last_lines: Vec<String>,
    /// The line that says why it failed.
    pub cause: Option<String>,
    /// A line that may complain about data from an earlier execution. It only chooses a hint.
    pub leftover_line: Option<String>,
}

impl Execution {
    pub fn outcome(&self) -> TestOutcome {
        match self.end {
            TestEnd::Passed => TestOutcome::Passed,
            TestEnd::Failed => TestOutcome::Failed,
            TestEnd::TimedOut if !self.may_hang => TestOutcome::Failed,
            _ => TestOutcome::NoResult,
        }
    }

    pub fn has_result_under_fault(&self, faults: &[FaultReport]) -> bool {
        let met = faults_during(faults, self.began, self.ended);
        let has_result = self.outcome() != TestOutcome::NoResult || self.end == TestEnd::Excused;
        has_result && met.iter().any(|fault| fault.effective)
    }

    /// The lines for the user: the command, and the end of its output.
    pub fn describe_output(&self) -> Vec<String> {
        let output = self.output.as_ref();
        output.map_or_else(Vec::new, |it| it.describe(&it.last_lines))
    }

    /// The same in the few lines that an error has, with the cause from a stack trace above them.
    pub fn describe_output_briefly(&self) -> Vec<String> {
        let Some(output) = &self.output else {
            return Vec::new();
        };

        let all = &output.last_lines;
        let mut shown = all[all.len().saturating_sub(LINES_IN_ERROR)..].to_vec();
        if let Some(cause) = cause_in(all).filter(|_| cause_in(&shown).is_none()) {
            shown[0] = cause;
        }
        output.describe(&shown)
    }
}

impl TestOutput {
    fn describe(&self, shown: &[String]) -> Vec<String> {
        let mut lines = vec![format!("the command: {}", self.command)];
        if shown.is_empty() {
            lines.push("it printed nothing".to_owned());
        } else {
            lines.push(format!("the end of {}:", self.file.display()));
            lines.extend(shown.iter().map(|line| format!("  {line}")));
        }
        lines
    }
}
