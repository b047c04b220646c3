//! The result for one history, as its JSON has it.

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

/// What was concluded about one history.
#[derive(Debug, Default, Serialize)]
pub struct FileReport {
    pub file: PathBuf,
    /// All its files, if it has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub joined_files: Vec<PathBuf>,
    /// How it is written.
    pub format: &'static str,
    pub operations: usize,
    pub keys: usize,
    pub spec: &'static str,
    pub checker: &'static str,
    /// What alone looked for an order, if that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub engine: Option<&'static str>,
    pub verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The ways to read it, where the verdict depends on that.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub readings: Vec<FlagVerdict>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<FailureKind>,
    /// What is wrong, in a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub says: Option<String>,
    pub seconds: f64,
    pub witness: Option<Json>,
    #[serde(flatten)]
    pub anomalies: Anomalies,
    /// What shows the same of other keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Json>,
    /// All keys that are known to have no order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub broken_keys: Vec<Value>,
    /// How stale reads are, where that is asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staleness: Option<Staleness>,
    /// Of transactions, the strongest levels that hold and the weakest that do not, as far as
    /// that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub levels: Option<Levels>,
    /// The witness for people.
    #[serde(skip)]
    pub shown: Option<String>,
    /// The witness as a page to look at.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<PathBuf>,
    /// What the run concluded whose folder this is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recorded: Option<RecordedRun>,
    /// The command that shows more: a page, or a verdict within higher limits.
    #[serde(skip)]
    pub again: Option<String>,
    /// Why it was taken for that, where the file does not say it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// How its first line with each operation and outcome was read, if its layout is its user's own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub understood: Vec<String>,
    /// Fields that nobody knows, and that did not count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// Why the verdict says less than it seems to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// How few operations of a valid history took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub few_effects: Option<String>,
}

/// A way to read a file.
#[derive(Clone, Debug, Serialize)]
pub struct FlagVerdict {
    /// The flags that say it, such as `--field`, `--op`, `--outcome`, `--initial`, `--nil` or `--spec`.
    pub flags: String,
    /// The verdict that it gives; none if more is asked then.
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

    /// What is said of a history that was not read to its end.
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

    /// Its file, or `client-1.csv and 7 more`.
    pub fn name(&self) -> String {
        match self.joined_files.len() {
            0 => self.file.display().to_string(),
            count => format!("{} and {} more", self.file.display(), count - 1),
        }
    }

    /// Takes its verdict back, with all that has explained it.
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
