//! The executions of the user's tests, and their outcomes. These tests are commands from the
//! command line or the manifest. `tribunal_conduct` runs them, and `tribunal_judge` reads this
//! record.

use std::path::PathBuf;
use std::time::Duration;

use tribunal_adapter::log_tail::cause_in;
use tribunal_nemesis::{FaultReport, Node};

use super::fault_times::faults_during;

/// The number of lines of a test's output in an error. An error is cut off after seven lines, of
/// which three say what has failed.
const LINES_IN_ERROR: usize = 4;

/// The stages of a run in their order, as its tests see them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestStage {
    /// Before the load. Only executions that pass are recorded. After any other end, the command is
    /// tried again or the run ends.
    Trial,
    Load,
    Heal,
    /// The faults are healed, and running executions may finish.
    Drain,
    /// Running executions are killed, instead of finishing.
    Kill,
    /// After the recovery, the last commands run, and must pass.
    Last,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestEnd {
    Passed,
    Failed,
    /// The test exited with one of the codes that the manifest defines as "no result".
    NoResultCode,
    /// The test failed after a fault, as an ordinary test suite may until the system has recovered.
    Excused,
    TimedOut,
    /// The run went on without waiting for the test.
    Stopped,
    /// The test printed too much, or another process killed it.
    Killed,
}

impl TestEnd {
    /// Returns whether the test exited on its own.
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
    /// The stage in which the execution began.
    pub stage: TestStage,
    /// The node that the command's placeholders refer to.
    pub node: Node,
    /// The start of the execution, as the time since the run began.
    pub began: Duration,
    pub ended: Duration,
    pub end: TestEnd,
    /// True if a timeout is excused, either by a fault during the load or because the command need
    /// not end.
    pub may_hang: bool,
    /// The end in words, such as `exited with code 1`.
    pub how: String,
    /// The last line of the output, if the failure is excused.
    pub last_line: Option<String>,
    /// The command and its output. Kept only for the first executions of each outcome.
    pub output: Option<Box<TestOutput>>,
}

#[derive(Clone, Debug)]
pub struct TestOutput {
    /// The command, as a shell would take it.
    pub command: String,
    pub file: PathBuf,
    pub last_lines: Vec<String>,
    /// The line that says why the test failed.
    pub cause: Option<String>,
    /// A line that may complain about data from an earlier execution. Used only to choose a hint.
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

    /// Returns whether the execution overlapped an effective fault, and passed or failed. An
    /// excused failure counts.
    pub fn has_result_under_fault(&self, faults: &[FaultReport]) -> bool {
        let met = faults_during(faults, self.began, self.ended);
        let has_result = self.outcome() != TestOutcome::NoResult || self.end == TestEnd::Excused;
        has_result && met.iter().any(|fault| fault.effective)
    }

    /// Returns the lines for the user: the command, and the end of its output.
    pub fn describe_output(&self) -> Vec<String> {
        let output = self.output.as_ref();
        output.map_or_else(Vec::new, |it| it.describe(&it.last_lines))
    }

    /// Like `describe_output`, but within the few lines that an error has. If the cause in a stack
    /// trace would be cut off, it replaces the first line.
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
