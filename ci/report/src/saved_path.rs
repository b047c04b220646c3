//! Reads a counterexample back from the JSON that `check`, `simulate` or `explore` has saved.
//!
//! The result has a *path* for each violated property: the steps from the initial state to the
//! violation. `explore` can also save a path that a user chose by hand, with or without a
//! violation. A path is saved in two forms:
//!
//! - `path` has the steps in words. The HTML report shows them, and `tribunal explore` follows
//!   them, so that the user can go on by hand.
//! - `script` has the same steps as inputs for the nodes, which `tribunal replay` feeds to real
//!   processes. Only a cluster has this form.
//!
//! The types here have only the fields that these three uses need.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value as Json;
use tribunal_search::report::{PathStep, PropertyResult};
use tribunal_search::script::Script;
use tribunal_terminal::exit::usage;

use super::saved::or_default;

/// A saved result: its paths, and the options needed to rebuild the system in which they were
/// found. If a check made several searches, `bounds`, `from` and `host` describe the last.
#[derive(Deserialize)]
pub struct SavedPaths {
    pub system: String,
    /// The seeded bug that was turned on.
    pub bug: Option<String>,
    /// The command that finds the path again.
    pub repeat: String,
    pub properties: Vec<SavedProperty>,
    /// The title for the HTML report. Only a path that was chosen by hand has one.
    pub heading: Option<String>,
    /// The bounds by name. Empty if the field is missing or has another shape.
    #[serde(default, deserialize_with = "or_default")]
    pub bounds: BTreeMap<String, u64>,
    /// The name of the prefix after which the search began.
    pub from: Option<String>,
    /// The value of `--host`, which says whether a disk write is instant or takes a separate step.
    pub host: Option<String>,
    /// In a result of `simulate`, the seed that found the violation: a `FailingSeed` with further
    /// fields. It stays JSON, because `explore` copies all of it into the paths that it saves.
    #[serde(default)]
    failing: Json,
    /// In a result of `check`, the simulation that followed the searches, if there was one.
    simulated: Option<SavedSimulation>,
}

/// A result of `simulate` that is nested in a result of `check`.
#[derive(Deserialize)]
struct SavedSimulation {
    /// The same as `failing` in `SavedPaths`.
    #[serde(default)]
    failing: Json,
}

/// The seed of the random execution in which a simulation found a violation.
#[derive(Deserialize)]
pub struct FailingSeed {
    pub seed: u64,
    #[serde(default, deserialize_with = "or_default")]
    pub conditions: SeedConditions,
}

/// The conditions under which a seed was simulated. Only the workload is read, because `explore`
/// needs it to generate the same client operations again.
#[derive(Default, Deserialize)]
pub struct SeedConditions {
    pub workload: Option<String>,
}

/// The result for one property, with its path if it has one.
#[derive(Clone, Debug, Deserialize)]
pub struct SavedProperty {
    /// The property's name. Empty for a path without a violation, which `explore` can write.
    pub name: String,
    /// The word for a `PropertyResult`, which says whether the property holds.
    result: Option<String>,
    /// The explanation of the violation.
    pub why: Option<String>,
    /// The steps in words.
    #[serde(default)]
    pub path: Vec<PathStep>,
    /// The steps as inputs for real processes. They stay JSON until needed, because another version
    /// of Tribunal may have written them in a form that this version cannot parse.
    #[serde(default)]
    script: Json,
}

impl SavedProperty {
    pub fn is_violated(&self) -> bool {
        self.result.as_deref() == Some(PropertyResult::Violated.word())
    }

    /// Returns whether a script was saved, even one that this version cannot parse.
    pub fn has_script(&self) -> bool {
        self.script.is_object()
    }

    /// Parses the script. Returns `None` if there is none, or if this version cannot parse it.
    pub fn script(&self) -> Option<Script> {
        Script::deserialize(&self.script).ok()
    }
}

impl SavedPaths {
    /// Returns the properties that have a path in either form. If there are none, returns a usage
    /// error that names `file`, from which the result was read.
    pub fn paths(&self, file: &Path) -> anyhow::Result<Vec<&SavedProperty>> {
        let has_path = |it: &&SavedProperty| !it.path.is_empty() || it.has_script();
        let paths = Vec::from_iter(self.properties.iter().filter(has_path));
        if paths.is_empty() {
            let file = file.display();
            refuse!("{file}: expected a counterexample, and nothing was violated");
        }
        Ok(paths)
    }

    /// Returns the JSON about the failing seed, whether `check` or `simulate` wrote the result.
    /// Returns `null` if no simulation found a violation.
    pub fn failing_json(&self) -> &Json {
        match &self.simulated {
            Some(simulated) => &simulated.failing,
            None => &self.failing,
        }
    }

    pub fn failing_seed(&self) -> Option<FailingSeed> {
        FailingSeed::deserialize(self.failing_json()).ok()
    }

    /// Returns the error for a path that cannot be parsed or followed. The likely cause is that
    /// another version of Tribunal wrote it.
    pub fn other_version(&self) -> anyhow::Error {
        let repeat = &self.repeat;
        usage(format!(
            "this path is from another version of the program; find it again: {repeat}"
        ))
    }
}
