//! The result of `check`, `simulate` or `explore`, read back for its *path*: the sequence of steps
//! that leads to a violation.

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
    /// The command that finds the path again.
    pub repeat: String,
    pub properties: Vec<SavedProperty>,
    /// The title of a path that was chosen by hand, and so needs no violation.
    pub heading: Option<String>,
    /// The bounds of the last search.
    #[serde(default, deserialize_with = "or_default")]
    pub bounds: BTreeMap<String, u64>,
    /// The prefix of the last search.
    pub from: Option<String>,
    /// The `--host` of the last search, which says whether disk writes are instant.
    pub host: Option<String>,
    /// The seed that failed, in a simulation.
    #[serde(default)]
    failing: Json,
    /// The simulation with which a whole check ends.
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
    /// The property's name. Empty for a path without a violation, which `explore` can write.
    pub name: String,
    result: Option<String>,
    pub why: Option<String>,
    #[serde(default)]
    pub path: Vec<PathStep>,
    /// The steps for real processes. They stay JSON until needed, because those of another version
    /// may not be readable.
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

    /// Returns the JSON that a simulation wrote about the seed that failed, or `null` without one.
    pub fn failing_json(&self) -> &Json {
        match &self.simulated {
            Some(simulated) => &simulated.failing,
            None => &self.failing,
        }
    }

    pub fn failing_seed(&self) -> Option<FailingSeed> {
        FailingSeed::deserialize(self.failing_json()).ok()
    }

    /// Returns the error for a path that another version of the program has written.
    pub fn other_version(&self) -> anyhow::Error {
        let repeat = &self.repeat;
        usage(format!(
            "this path is from another version of the program; find it again: {repeat}"
        ))
    }
}
