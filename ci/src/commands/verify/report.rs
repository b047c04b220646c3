//! The result of `verify` for one history, as it appears in the JSON output.

use std::path::PathBuf;

use serde::Serialize;
use serde_json::Value as Json;
use tribunal_checker::Resource;
use tribunal_checker::consistency::Staleness;
use tribunal_checker::transactions::Levels;
use tribunal_histories::{Format, LimitReached, Value};
use tribunal_report::counterexample::Anomalies;
use tribunal_report::failure::FailureKind;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output;

use super::reading::Reading;
use super::recorded::RecordedRun;

/// The verdict on one history, with its evidence.
#[derive(Debug, Default, Serialize)]
pub struct FileReport {
    pub file: PathBuf,
    /// All files of the history, if it has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub joined_files: Vec<PathBuf>,
    /// The format of the file.
    pub format: &'static str,
    pub operations: usize,
    pub keys: usize,
    pub spec: &'static str,
    pub checker: &'static str,
    /// The engine that searched for an order, if the user chose one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine: Option<&'static str>,
    pub verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The ways to read the file, if the verdict depends on them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub readings: Vec<FlagVerdict>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<FailureKind>,
    /// The violation, in one sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub says: Option<String>,
    pub seconds: f64,
    pub witness: Option<Json>,
    #[serde(flatten)]
    pub anomalies: Anomalies,
    /// The counterexamples for further keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Json>,
    /// All keys that are known to have no order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub broken_keys: Vec<Value>,
    /// The staleness of reads, if the checker measures it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staleness: Option<Staleness>,
    /// For transactions, the strongest levels that hold and the weakest that do not, as far as they
    /// are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub levels: Option<Levels>,
    /// The counterexample as text.
    #[serde(skip)]
    pub shown: Option<String>,
    /// The HTML page of the counterexample.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<PathBuf>,
    /// The verdict that the run recorded, if the history is a run's folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recorded: Option<RecordedRun>,
    /// The command to run next: one that writes the HTML report, or one that retries with higher
    /// limits.
    #[serde(skip)]
    pub again: Option<String>,
    /// The reason why this specification was chosen, if the file names none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// For a log in the user's own layout, how the first line with each operation and outcome was
    /// read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub understood: Vec<String>,
    /// The unknown fields, which were ignored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The reasons why the verdict may say less than it seems to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// A caveat if few operations of a valid history took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub few_effects: Option<String>,
}

/// A way to read a file, and its verdict.
#[derive(Clone, Debug, Serialize)]
pub struct FlagVerdict {
    /// The flags that choose this reading, such as `--field`, `--op`, `--outcome`, `--initial`,
    /// `--nil` or `--spec`.
    pub flags: String,
    /// The verdict of this reading, or `None` if it raises a further question.
    pub verdict: Option<Conclusion>,
}

impl FileReport {
    pub fn of_files(files: &[PathBuf]) -> FileReport {
        FileReport {
            file: files[0].clone(),
            joined_files: if files.len() > 1 {
                files.to_vec()
            } else {
                Vec::new()
            },
            ..FileReport::default()
        }
    }

    /// Returns the report on a history that a limit kept from being read to its end.
    pub fn cut_short(files: &[PathBuf], ended: LimitReached, reading: &Reading) -> FileReport {
        let resource = match ended {
            LimitReached::Time(_) => Resource::Time,
            LimitReached::Memory(_) => Resource::Memory,
        };
        FileReport {
            again: Some(reading.with_higher_limits(files, Some(resource))),
            ..FileReport::unread(files, &ended.to_string(), reading)
        }
    }

    pub fn unread(files: &[PathBuf], reason: &str, reading: &Reading) -> FileReport {
        FileReport {
            format: reading.from.map_or("–", Format::name),
            spec: "–",
            checker: "–",
            reason: Some(reason.to_owned()),
            ..FileReport::of_files(files)
        }
    }

    /// Returns the name of the file, or for several files, a text like `client-1.csv and 7 more`.
    pub fn name(&self) -> String {
        match self.joined_files.len() {
            0 => self.file.display().to_string(),
            count => format!("{} and {} more", self.file.display(), count - 1),
        }
    }

    /// Makes the verdict unknown, and removes the evidence for the earlier verdict.
    pub fn make_unknown(&mut self, reason: String) {
        *self = FileReport {
            verdict: Conclusion::Unknown,
            reason: Some(reason),
            kind: None,
            says: None,
            witness: None,
            shown: None,
            anomalies: Anomalies::default(),
            others: Vec::new(),
            broken_keys: Vec::new(),
            few_effects: None,
            again: None,
            ..std::mem::take(self)
        };
    }

    /// Adds a warning after the earlier ones.
    pub fn warn(&mut self, text: impl ToString) {
        let all = self.warning.take().into_iter().chain([text.to_string()]);
        self.warning = Some(output::joined(all, "; "));
    }
}
