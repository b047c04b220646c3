//! The result of one entry of a suite, and its forms for JUnit and for `tribunal merge`.
//!
//! An entry has a command and an expected verdict, and may run with several seeds. Its result has
//! the details of the one seed that *decided* it, and the counts of all.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize, Serializer};
use tribunal_adapter::secrets::mask_word;
use tribunal_report::junit::TestCase;
use tribunal_report::saved::SavedReport;
use tribunal_report::scenarios::{self, ScenarioReport};
use tribunal_report::summary::{FailureGroup, ResultRow};
use tribunal_terminal::exit::{Conclusion, first_lines};
use tribunal_terminal::output::{joined, shell_word};
use tribunal_terminal::program;
use tribunal_terminal::units::unix_ms;

use crate::commands::suite::baseline::EntryFigures;
use crate::commands::suite::bug_table::{self, DetectionRate};
use crate::commands::suite::file::SuiteEntry;
use crate::commands::suite::show::{details, outcome};
use crate::commands::suite::shrink::{FailingRun, ShrinkOutcome};

/// The way in which one command of a suite ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ending {
    Verdict(Conclusion),
    /// The command ended with an error that a retry would not change.
    Error,
    Interrupted,
    #[default]
    NotRun,
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Ending::Verdict(verdict) => verdict.word(),
            Ending::Error => "error",
            Ending::Interrupted => "interrupted",
            Ending::NotRun => "not run",
        })
    }
}

impl Serialize for Ending {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Ending {
    /// Classifies a command's report. After an interrupt, only a violation counts as a verdict.
    pub(super) fn of(report: &SavedReport, is_interrupted: bool) -> Ending {
        match report.verdict {
            Some(Conclusion::Invalid) => Ending::Verdict(Conclusion::Invalid),
            None if report.error.is_some() => Ending::Error,
            _ if is_interrupted => Ending::Interrupted,
            verdict => Ending::Verdict(verdict.unwrap_or(Conclusion::Unknown)),
        }
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct EntryResult {
    pub name: String,
    pub expected: Conclusion,
    /// The ending of the seed that decided the entry.
    pub verdict: Ending,
    pub seconds: f64,
    /// The folder of the deciding run, if it was kept.
    pub run: Option<PathBuf>,
    pub command: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The number of seeds that had the expected verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seeds: Option<SeedsMet>,
    /// The share of seeds that found the bug and how fast, with `every_seed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<DetectionRate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<ShrinkOutcome>,
    /// The differences from the baseline that fail the entry. The baseline is a file with earlier
    /// results, which `--compare` names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<String>,
    /// The differences from the baseline that do not fail the entry.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The scenarios of the deciding run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scenarios: Vec<ScenarioReport>,
    /// The way in which the entry failed, in words that other entries may share.
    #[serde(skip)]
    pub failure_kind: Option<String>,
    /// The measurements that a baseline records, such as the number of states.
    #[serde(skip)]
    pub figures: EntryFigures,
    /// The fastest failing run, if it is to be shrunk.
    #[serde(skip)]
    pub failing: Option<FailingRun>,
    /// The file that has the entry.
    #[serde(skip)]
    pub suite: PathBuf,
    /// The entry's position among those that this suite or shard runs.
    #[serde(skip)]
    pub place: usize,
    #[serde(skip)]
    pub began_unix_ms: u64,
    /// The words of the entry's command as the file has them. `command` is the line that repeats
    /// the deciding seed.
    #[serde(skip)]
    pub words: Vec<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SeedsMet {
    pub met: usize,
    /// The number of seeds with a verdict. The others were not needed.
    pub run: usize,
    pub at_least: usize,
}

impl EntryResult {
    pub fn not_run(entry: &SuiteEntry) -> EntryResult {
        EntryResult {
            name: entry.name.clone(),
            suite: entry.suite.clone(),
            expected: entry.expected,
            verdict: Ending::NotRun,
            command: command_line(&entry.command),
            began_unix_ms: unix_ms(),
            words: entry.command.clone(),
            ..EntryResult::default()
        }
    }

    /// Returns whether any verdict is acceptable (`at_least = 0`).
    pub fn expects_nothing(&self) -> bool {
        self.seeds.is_some_and(|seeds| seeds.at_least == 0)
    }

    /// Returns valid if the verdict was as expected, invalid if not, and unknown if there was none.
    pub fn conclusion(&self) -> Conclusion {
        match self.verdict {
            _ if !self.changed.is_empty() => Conclusion::Invalid,
            Ending::Interrupted | Ending::NotRun => Conclusion::Unknown,
            Ending::Error => Conclusion::Invalid,
            Ending::Verdict(_) if self.expects_nothing() => Conclusion::Valid,
            Ending::Verdict(verdict) if verdict == self.expected => Conclusion::Valid,
            Ending::Verdict(Conclusion::Unknown) => Conclusion::Unknown,
            Ending::Verdict(_) => Conclusion::Invalid,
        }
    }

    pub fn test_case(&self) -> TestCase {
        let mut output = Vec::from_iter(self.shrunk.as_ref().map(ShrinkOutcome::full_text));
        if !self.scenarios.is_empty() {
            output.push(format!(
                "reached: {}",
                scenarios::summarize(&self.scenarios)
            ));
        }
        output.extend(scenarios::describe_unreached(&self.scenarios));

        TestCase {
            verdict: (self.verdict != Ending::NotRun).then(|| self.conclusion()),
            class: self.suite.display().to_string(),
            message: outcome(self),
            details: details(self).join("\n"),
            output: output.join("\n"),
            ..TestCase::valid(self.name.clone(), self.seconds)
        }
    }

    /// Returns the result in the form in which [`crate::commands::merge`] joins those of several
    /// shards: as a group of failures with a single row.
    pub fn to_group(&self) -> FailureGroup {
        let reason = first_lines(self.reason.as_deref().unwrap_or_default(), 1);
        let kind = self.failure_kind.clone().unwrap_or_else(|| outcome(self));
        let fault_kinds = bug_table::flag_value(&self.words, "--faults");
        let row = ResultRow {
            name: self.name.clone(),
            why: format!("{}. {reason}", outcome(self)),
            struck: fault_kinds.unwrap_or_default().to_owned(),
            seconds: self.seconds,
            began_unix_ms: self.began_unix_ms,
            run: self.run.clone().unwrap_or_default(),
            replay: self.command.clone(),
            ..ResultRow::default()
        };
        FailureGroup {
            system: bug_table::system_name(&self.words),
            kind,
            verdict: self.conclusion(),
            runs: vec![row],
        }
    }
}

pub(super) fn command_line(words: &[String]) -> String {
    let words = joined(words.iter().map(|word| shell_word(&*mask_word(word))), " ");
    format!("{} {words}", program::name())
}
