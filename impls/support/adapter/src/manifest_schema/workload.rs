//! `[workload.NAME]`: the user's own operations, and the programs that check them.

use std::path::Path;

use serde::{Deserialize, Serialize, Serializer};

use super::Command;
use crate::plain_path::plain_text;
use crate::template::GlobalTemplate;
use crate::toml_fields::parsed_from_text;

/// The placeholder for the file that a checker reads.
pub const HISTORY: &str = "{history}";

/// A workload of the user's own, or a checker for a built-in one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "WorkloadFields")]
pub struct WorkloadTable {
    /// The program that runs the model. Without `client`, it also generates the operations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<Command<WorkloadWord>>,
    /// The program that generates the operations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<Command<WorkloadWord>>,
    /// The command that checks a history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<Command<WorkloadWord>>,
    /// True if the workload's own operations get the burst of contention. By default, they do if it
    /// has a model.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pressure: Option<bool>,
    /// Further files and folders that the programs need, and that the folder of a run keeps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<WorkloadWord>,
}

impl WorkloadTable {
    /// Returns whether the workload has its own operations, and not those of a built-in workload.
    pub fn has_own_operations(&self) -> bool {
        self.model.is_some() || self.client.is_some()
    }
}

/// All keys of `[workload.NAME]`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WorkloadFields {
    /// The command that runs the model: `["python3", "{here}/model.py"]`. It also generates the
    /// operations, unless you set `client`.
    model: Option<Command<WorkloadWord>>,
    /// The command that generates the operations, like a Jepsen generator.
    client: Option<Command<WorkloadWord>>,
    /// The command that checks a history. It must have the placeholder `{history}`, which is a file
    /// in Tribunal's own format.
    check: Option<Command<WorkloadWord>>,
    /// `false` skips the burst of contention before the first fault. The default is `true` if there
    /// is a `model`.
    pressure: Option<bool>,
    /// Further files and folders that these commands need, and that a run copies into its folder:
    /// `["prices.json", "../lib"]`.
    #[serde(default)]
    files: Vec<WorkloadWord>,
}

impl TryFrom<WorkloadFields> for WorkloadTable {
    type Error = String;

    fn try_from(fields: WorkloadFields) -> Result<WorkloadTable, String> {
        let WorkloadFields {
            model,
            client,
            check,
            pressure,
            files,
        } = fields;
        let names_history =
            |command: &Command<WorkloadWord>| command.0.iter().any(|word| word.0.contains(HISTORY));

        if model.is_none() && check.is_none() {
            return Err("missing field `model` or `check`, which checks the operations".to_owned());
        }
        let is_in_files = files.iter().any(|file| file.0.contains(HISTORY));
        if is_in_files || model.iter().chain(&client).any(names_history) {
            return Err(format!("expected {HISTORY} only in `check`"));
        }
        if !check.iter().all(names_history) {
            return Err(format!(
                "expected {HISTORY} in `check`, as in [\"python3\", \"{{here}}/check.py\", \"{HISTORY}\"]"
            ));
        }
        if pressure.is_some() && model.is_none() && client.is_none() {
            return Err(
                "expected `pressure` only next to `model` or `client`; a built-in workload takes \
                 --pressure"
                    .to_owned(),
            );
        }
        Ok(WorkloadTable {
            model,
            client,
            check,
            pressure,
            files,
        })
    }
}

/// A word of a workload's command, as it is written. It may contain `{here}` and `{history}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WorkloadWord(String);

impl WorkloadWord {
    /// Parses a word. Returns an error if it has another placeholder.
    pub fn parse(text: &str) -> Result<WorkloadWord, String> {
        let expected = |_| format!("expected no placeholder here except {{here}} and {HISTORY}");
        for part in text.split(HISTORY) {
            GlobalTemplate::parse(part).map_err(expected)?;
        }
        Ok(WorkloadWord(text.to_owned()))
    }

    /// Replaces the placeholders.
    pub fn fill(&self, here: &Path, history: &Path) -> String {
        let parts = self.0.split(HISTORY).flat_map(GlobalTemplate::parse);
        let parts: Vec<String> = parts.map(|part| part.fill(here)).collect();
        parts.join(&plain_text(history))
    }
}

parsed_from_text!(WorkloadWord, WorkloadWord::parse);

impl Serialize for Command<WorkloadWord> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|word| &word.0))
    }
}
