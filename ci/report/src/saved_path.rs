//! The result of `check`, `simulate` or `explore`, read back for the path in it.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value as Json;
use tribunal_search::report::{PathStep, PropertyResult};
use tribunal_search::script::Script;
use tribunal_terminal::exit::usage;

use super::saved::or_default;

#[derive(Deserialize)]
pub struct SavedPaths {
    pub system: String,
    pub bug: Option<String>,
    pub repeat: String,
    pub properties: Vec<SavedProperty>,
    /// The title of a path that was chosen by hand, and so needs no violation.
    pub heading: Option<String>,
    /// The bounds, the prefix and the host of the last search.
    #[serde(default, deserialize_with = "or_default")]
    pub bounds: BTreeMap<String, u64>,
    pub from: Option<String>,
    pub host: Option<String>,
    /// The seed that failed, in a simulation.
    #[serde(default)]
    failing: Json,
    /// The seeds with which a whole check ends.
    simulated: Option<SavedSimulation>,
}

#[derive(Deserialize)]
struct SavedSimulation {
    #[serde(default)]
    failing: Json,
}

/// The seed in which a simulation found a violation.
#[derive(Deserialize)]
pub struct FailingSeed {
    pub seed: u64,
    #[serde(default, deserialize_with = "or_default")]
    pub conditions: SeedConditions,
}

#[derive(Default, Deserialize)]
pub struct SeedConditions {
    pub workload: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct SavedProperty {
    /// Empty for a path without a violation, which `explore` can write.
    pub name: String,
    result: Option<String>,
    pub why: Option<String>,
    #[serde(default)]
    pub path: Vec<PathStep>,
    /// Stays JSON until it is needed, because one of another version may not be readable.
    #[serde(default)]
    script: Json,
}

impl SavedProperty {
    pub fn is_violated(&self) -> bool {
        self.result.as_deref() == Some(PropertyResult::Violated.word())
    }

    /// Returns whether the path has steps for real processes.
    pub fn has_script(&self) -> bool {
        self.script.is_object()
    }

    /// Returns the steps for real processes, unless there are none that this version can read.
    pub fn script(&self) -> Option<Script> {
        Script::deserialize(&self.script).ok()
    }
}

impl SavedPaths {
    /// Returns the properties that have a path; at least one.
    pub fn paths(&self, file: &Path) -> anyhow::Result<Vec<&SavedProperty>> {
        let has_path = |it: &&SavedProperty| !it.path.is_empty() || it.has_script();
        let paths = Vec::from_iter(self.properties.iter().filter(has_path));
        if paths.is_empty() {
            let file = file.display();
            refuse!("{file}: expected a counterexample, and nothing was violated");
        }
        Ok(paths)
    }

    /// Returns all that a simulation wrote about the seed that failed; `null` without one.
    pub fn failing_json(&self) -> &Json {
        match &self.simulated {
            Some(simulated) => &simulated.failing,
            None => &self.failing,
        }
    }

    pub fn failing_seed(&self) -> Option<FailingSeed> {
        FailingSeed::deserialize(self.failing_json()).ok()
    }

    pub fn other_version(&self) -> anyhow::Error {
        let repeat = &self.repeat;
        usage(format!(
            "this path is from another version of the program; find it again: {repeat}"
        ))
    }
}
