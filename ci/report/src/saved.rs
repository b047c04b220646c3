//! Tribunal's own reports, read back from JSON: the output of a child process, or the verdict in
//! the folder of a run.
//!
//! A report may come from any command, and from an earlier version. So `SavedReport` has the fields
//! of all commands, and each is optional. A field that is read with `or_default` also counts as
//! missing if it has another shape, so that one changed field does not lose the whole report.
//!
//! Tribunal does not parse its own sentences. Reasons and anomalies are types, and are put into
//! words last. Code that needs a fact from a saved report gets a field here. A field `says` is a
//! sentence for the user.
//!
//! Three methods say why a command failed:
//!
//! | method | returns | for a stale read |
//! |---|---|---|
//! | `failure_kind` | a name by which to group failures | `A stale read` |
//! | `short_reason` | a summary | the checker's name, and one sentence |
//! | `explain` | the details | that violation, its operations, and its round |

use std::collections::BTreeMap;
use std::fs;
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;
use tribunal_nemesis::Outcome;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::Detail;

use super::circumstances::Circumstances;
use super::counterexample::{Step, list_steps};
use super::counts::{OUTAGE, OpCounts};
use super::files::{CRASHES, VERDICT};
use super::hosts::Hosts;
use super::phase::Phase;
use super::roles::{ProbedRole, Roles};
use super::rounds::{FailedRound, RoundReport};
use super::run::{Leadership, MaintenanceSpan};
use super::saved_path::SavedProperty;
use super::scenarios::ScenarioReport;
use super::stack::ServiceReport;
use super::tested_program::TestedImage;
use super::witness::WitnessFields;

/// The program under test: its container images, if it has any.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedProgram {
    pub images: Vec<TestedImage>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedReport {
    // Every command.
    #[serde(deserialize_with = "or_default")]
    pub verdict: Option<Conclusion>,
    /// The reason for an unknown verdict.
    pub reason: Option<String>,
    /// The message of a command that ended without a verdict.
    pub error: Option<String>,
    pub seconds: Option<f64>,

    // `run`, and the commands that repeat a run.
    /// The folder of the run.
    #[serde(deserialize_with = "or_default")]
    pub run: Option<PathBuf>,
    #[serde(deserialize_with = "or_default")]
    pub system: String,
    pub bug: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub seed: Option<u64>,
    #[serde(deserialize_with = "or_default")]
    pub nodes: Option<u64>,
    #[serde(deserialize_with = "or_default")]
    pub hosts: Hosts,
    #[serde(deserialize_with = "or_default")]
    pub program: SavedProgram,
    #[serde(deserialize_with = "or_default")]
    pub services: Vec<ServiceReport>,
    #[serde(deserialize_with = "or_default")]
    pub workload: String,
    #[serde(deserialize_with = "or_default")]
    pub scenarios: Vec<ScenarioReport>,
    #[serde(deserialize_with = "or_default")]
    pub rounds: Vec<RoundReport>,
    #[serde(deserialize_with = "or_default")]
    pub failed_in: Option<FailedRound>,
    pub began_unix_ms: Option<u64>,
    /// The command that repeats the run. An empty string if no command can.
    #[serde(deserialize_with = "or_default")]
    pub replay: Option<String>,
    #[serde(deserialize_with = "or_default")]
    pub operations: Option<OpCounts>,
    #[serde(deserialize_with = "or_default")]
    pub faults: Vec<SavedFault>,
    /// The times during which nodes reported that they were the leader.
    #[serde(deserialize_with = "or_default")]
    pub leaders: Vec<Leadership>,
    /// The results of the probes that ask each node whether it leads.
    #[serde(deserialize_with = "or_default")]
    roles: Vec<ProbedRole>,
    #[serde(deserialize_with = "or_default")]
    pub maintenance: Vec<SavedMaintenance>,
    #[serde(deserialize_with = "or_default")]
    pub checks: Vec<SavedCheck>,
    #[serde(deserialize_with = "or_default")]
    phases: Vec<SavedPhase>,

    // `verify`.
    #[serde(deserialize_with = "or_default")]
    files: Vec<SavedCheck>,

    // `check` and `simulate`.
    #[serde(deserialize_with = "or_default")]
    pub states: Option<StateCounts>,
    #[serde(deserialize_with = "or_default")]
    properties: Vec<SavedProperty>,

    // `crashes`, which restarts nodes on the *disks* (sets of files) that a crash may leave.
    /// The disks on which the system failed. The cases that count against it come first. After them
    /// come those in which a node may have had a good reason to refuse to start.
    #[serde(deserialize_with = "or_default")]
    cases: Vec<SavedCheck>,
    /// The disk model, such as `ext4`.
    #[serde(deserialize_with = "or_default")]
    pub disk: String,
    /// The number of different disks on which the nodes were started.
    #[serde(deserialize_with = "or_default")]
    pub disks: u64,
    /// The settings of the system, as `NAME=VALUE`.
    #[serde(deserialize_with = "or_default")]
    pub set: Vec<String>,

    // `shrink`.
    #[serde(deserialize_with = "or_default")]
    pub shrunk: Option<SavedShrink>,
}

/// The result of a checker in a run, of a file in `verify`, or of a disk in `crashes`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedCheck {
    pub checker: Option<String>,
    pub verdict: Option<Conclusion>,
    /// The [`FailureKind`](super::failure::FailureKind) in words.
    kind: Option<String>,
    pub says: Option<String>,
    /// The checker's counterexample.
    #[serde(deserialize_with = "witness_fields")]
    pub witness: WitnessFields,
    /// The events around the violation that may have caused it.
    #[serde(deserialize_with = "or_default")]
    pub circumstances: Option<Circumstances>,
    /// An example of each kind of anomaly that the report found, the worst first.
    #[serde(deserialize_with = "or_default")]
    pub anomalies: Vec<SavedAnomaly>,
    /// In `crashes`, the description of the crash that produced this disk.
    crash: Option<String>,
}

/// A [`Counterexample`](super::counterexample::Counterexample).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedAnomaly {
    pub kind: String,
    /// The number of keys with this kind of anomaly. `None` if the keys could not be sorted by
    /// kind, so that this is only the checker's own counterexample again.
    keys: Option<usize>,
    steps: Vec<Step>,
}

/// A command for maintenance, with each time that the run executed it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedMaintenance {
    pub name: String,
    pub executions: Vec<MaintenanceSpan>,
}

/// A fault. Its kind stays text, because it may come from a manifest that is gone.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedFault {
    pub fault: String,
    pub targets: Vec<String>,
    /// The shape of a partition.
    #[serde(deserialize_with = "or_default")]
    pub shape: String,
    /// The change to a clock.
    #[serde(deserialize_with = "or_default")]
    pub clock: String,
    /// The error with which a fault made file operations fail.
    #[serde(deserialize_with = "or_default")]
    pub error: String,
    /// The result of injecting the fault.
    #[serde(deserialize_with = "or_default")]
    pub outcome: Option<Outcome>,
    /// True if an effect was observed. `evidence` describes it.
    pub effective: bool,
    #[serde(deserialize_with = "or_default")]
    pub evidence: SavedEvidence,
    /// The reason why the fault did not go as planned, if it did not.
    #[serde(deserialize_with = "or_default")]
    pub reason: String,
    /// This time and the next count from the start of the run.
    pub began_ns: u64,
    pub healed_ns: Option<u64>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SavedEvidence {
    pub says: String,
    #[serde(deserialize_with = "or_default")]
    facts: BTreeMap<String, Json>,
}

impl SavedEvidence {
    /// Returns the trigger point at which the fault came, in words.
    pub fn moment(&self) -> Option<&str> {
        self.facts.get(tribunal_nemesis::report::MOMENT)?.as_str()
    }

    /// Returns the outage during the fault, if the run recorded it.
    pub fn outage(&self) -> Option<Duration> {
        self.facts.get(OUTAGE)?.as_u64().map(Duration::from_millis)
    }
}

/// A phase of a run, such as the load, with the numbers of its operations by outcome.
#[derive(Clone, Debug, Deserialize)]
pub struct SavedPhase {
    #[serde(deserialize_with = "or_default")]
    phase: Option<Phase>,
    pub seconds: f64,
    /// The successful share of the operations that a healthy system would not refuse.
    pub availability: Option<f64>,
    #[serde(default)]
    ok: usize,
    #[serde(default)]
    fail: usize,
    #[serde(default)]
    info: usize,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub struct StateCounts {
    pub unique: u64,
}

#[derive(Clone, Debug, Deserialize)]
pub struct SavedShrink {
    /// The smallest campaign that still fails.
    pub after: CampaignSize,
    /// That campaign failed in `fails` of its `runs` final runs.
    pub fails: u64,
    pub runs: u64,
    /// The command that runs it again.
    pub again: String,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub struct CampaignSize {
    pub faults: u64,
    pub nodes: u64,
}

/// Reads a field, or returns its default if it has another shape.
pub fn or_default<'de, D, T>(field: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: DeserializeOwned + Default,
{
    let value = Json::deserialize(field)?;
    Ok(serde_json::from_value(value).unwrap_or_default())
}

fn witness_fields<'de, D: Deserializer<'de>>(field: D) -> Result<WitnessFields, D::Error> {
    Ok(WitnessFields::of(&Json::deserialize(field)?))
}

impl SavedReport {
    /// Reads the verdict in the folder of a run. Returns `None` if there is no readable one.
    pub fn of_run(folder: &Path) -> Option<SavedReport> {
        SavedReport::read(&folder.join(VERDICT))
    }

    /// Reads the report in the folder of a run of `crashes`. Returns `None` if there is no readable
    /// one.
    pub fn of_crashes(folder: &Path) -> Option<SavedReport> {
        SavedReport::read(&folder.join(CRASHES))
    }

    fn read(file: &Path) -> Option<SavedReport> {
        serde_json::from_str(&fs::read_to_string(file).ok()?).ok()
    }

    /// Returns the number of operations in these phases.
    pub fn operations_in(&self, phases: impl RangeBounds<Phase>) -> usize {
        let is_inside = |it: &&SavedPhase| it.phase.is_some_and(|phase| phases.contains(&phase));
        let inside = self.phases.iter().filter(is_inside);
        inside.map(|it| it.ok + it.fail + it.info).sum()
    }

    pub fn roles(&self) -> Roles<'_> {
        Roles {
            leaders: &self.leaders,
            probed: &self.roles,
            services: &self.services,
        }
    }

    pub fn circumstances(&self) -> Option<&Circumstances> {
        self.checks.iter().find_map(|it| it.circumstances.as_ref())
    }

    pub fn load_phase(&self) -> Option<&SavedPhase> {
        self.phases.iter().find(|it| it.phase == Some(Phase::Load))
    }

    /// Returns the length of the load, rounded up to whole milliseconds.
    pub fn load_time(&self) -> Option<Duration> {
        let ms = (self.load_phase()?.seconds * 1000.0).ceil();
        Some(Duration::from_millis(ms as u64))
    }

    /// Returns the checkers of a run, or the files of `verify`, that have this verdict.
    pub fn checks_with(&self, verdict: Conclusion) -> impl Iterator<Item = &SavedCheck> {
        let checks = self.checks.iter().chain(&self.files);
        checks.filter(move |check| check.verdict == Some(verdict))
    }

    /// Returns the violation with its evidence, or else the `short_reason`. Adds the crash or the
    /// round in which it happened.
    pub fn explain(&self) -> Option<String> {
        if let Some(case) = self.first_case() {
            let crash = case.crash.as_deref().unwrap_or_default();
            return Some(format!("{}\n{crash}", case.with_evidence()?));
        }

        let mut refuted = self.checks_with(Conclusion::Invalid);
        let mut text = refuted
            .find_map(SavedCheck::with_evidence)
            .or_else(|| self.short_reason())?;
        text.extend(
            self.failed_in
                .as_ref()
                .map(|it| format!("\nin {}", it.says)),
        );
        Some(text)
    }

    /// Returns the error, the reason for an unknown verdict, or the first violation.
    pub fn short_reason(&self) -> Option<String> {
        if let Some(message) = self.error.as_ref().or(self.reason.as_ref()) {
            return Some(message.clone());
        }
        if let Some(check) = self.checks_with(Conclusion::Invalid).next() {
            return Some(check.short_reason());
        }
        self.violated_property()
    }

    /// Returns the way in which the command failed, in words that are the same for every seed.
    pub fn failure_kind(&self) -> Option<String> {
        // Take the first check that has the verdict of the whole report, unless that is valid. A
        // model check has no such checks, and fails by a property.
        let deciding_check = self.checks_with(self.verdict?).next().or(self.first_case());
        let has_failed = self.verdict != Some(Conclusion::Valid);
        match deciding_check.filter(|_| has_failed) {
            Some(check) => check.kind.clone().or(check.checker.clone()),
            None => self.violated_property(),
        }
    }

    /// Returns the smallest violation that `crashes` found.
    pub fn first_case(&self) -> Option<&SavedCheck> {
        if self.verdict != Some(Conclusion::Invalid) {
            return None;
        }
        self.cases.first()
    }

    fn violated_property(&self) -> Option<String> {
        let property = self.properties.iter().find(|it| it.is_violated())?;
        Some(format!("{} is violated", property.name))
    }
}

impl SavedCheck {
    /// Returns the worst anomaly, if the report has sorted the failing keys by their kind of
    /// anomaly. `says` then describes this anomaly, while `witness` may be about another, so the
    /// methods below prefer it to `witness`.
    pub fn worst_anomaly(&self) -> Option<&SavedAnomaly> {
        self.anomalies.first().filter(|it| it.keys.is_some())
    }

    /// Returns the sentence about the violation, followed by the operations that prove it.
    fn with_evidence(&self) -> Option<String> {
        let says = self.says.as_ref()?;
        Some(match self.worst_anomaly() {
            Some(worst) => format!(
                "{says}\n{}",
                list_steps(&worst.steps, Detail::Summary, usize::MAX).join("\n")
            ),
            None => self.witness.with_evidence(says),
        })
    }

    /// Returns the checker's name with one sentence about the violation.
    fn short_reason(&self) -> String {
        let message = match self.worst_anomaly() {
            Some(_) => self.says.as_deref(),
            None => self.witness.gist().or(self.says.as_deref()),
        };
        match (&self.checker, message) {
            (Some(checker), Some(message)) => format!("{checker}: {message}"),
            (Some(checker), None) => format!("{checker} is violated"),
            (None, message) => message.unwrap_or_default().to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(report: Json) -> SavedReport {
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn a_refuted_run_is_explained_with_the_operations_that_prove_it() {
        let needed = json!([
            { "process": 9, "f": "write", "value": 20 },
            { "process": 3, "f": "read", "value": null, "seen": null },
        ]);
        let report = read(json!({
            "verdict": "invalid",
            "checks": [
                { "checker": "digest", "verdict": "unknown", "witness": [1, 2] },
                {
                    "checker": "linearizability",
                    "verdict": "invalid",
                    "kind": "A stale read",
                    "says": "A stale read: key 3.",
                    "witness": { "needed": needed },
                },
            ],
        }));

        let expected = "A stale read: key 3.\n  process 9 write 20\n  process 3 read nil";
        assert_eq!(report.explain().as_deref(), Some(expected));
        assert_eq!(report.failure_kind().as_deref(), Some("A stale read"));
    }

    #[test]
    fn a_field_of_another_shape_does_not_cost_the_verdict() {
        let report = read(json!({ "verdict": "valid", "operations": 7, "faults": { "kill": 2 } }));
        assert_eq!(report.verdict, Some(Conclusion::Valid));
        assert_eq!(report.operations, None);
        assert_eq!(report.failure_kind(), None);
    }

    #[test]
    fn a_check_fails_by_its_property() {
        let report = read(json!({
            "verdict": "invalid",
            "properties": [
                { "name": "Log Matching", "result": "holds" },
                { "name": "Election Safety", "result": "violated" },
            ],
        }));
        let expected = Some("Election Safety is violated".to_owned());
        assert_eq!(
            (report.explain(), report.failure_kind()),
            (expected.clone(), expected)
        );
    }
}
