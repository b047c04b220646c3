//! The report of a run as data: its verdict, the result of each checker, and its measurements.
//!
//! `--format json` prints it, and the run's folder keeps it as `verdict.json`. The text on the
//! terminal and the HTML report are made from it.
//!
//! `RunReport` is the whole report, and most other types here are its parts. The main part is
//! `checks`, with one `Check` for the result of each checker. `overall_verdict` combines them. A
//! `Check` has several texts:
//!
//! | field | is set | example |
//! |---|---|---|
//! | `about` | always | `28047 operations on 672 keys` |
//! | `reason` | if the verdict is unknown | `no node could tell` |
//! | `says` | for a violation | `A stale read: key 1 held 23 before the read began, …` |
//! | `shown` | for a violation | the whole counterexample |

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tribunal_nemesis::{FaultKind, FaultReport};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

use super::assertions::AssertionReport;
use super::circumstances::Circumstances;
use super::counterexample::Anomalies;
use super::counts::{Availability, ByOperation, OpCounts};
use super::failure::{Failure, FailureKind, Waited};
use super::hosts::Hosts;
use super::moments::NodeActivity;
use super::note::NoteText;
use super::phase::Phase;
use super::roles::ProbedRole;
use super::rounds::{EarlierRounds, FailedRound, RoundReport};
use super::scenarios::ScenarioReport;
use super::simulation::SimulationReport;
use super::stack::{EdgeReport, ServiceReport};
use super::tested_program::TestedProgram;

// The values of `Check::checker` that other code looks for.
pub const LINEARIZABILITY: &str = "linearizability";
pub const LIVENESS: &str = "liveness";
pub const DIGEST: &str = "digest";
pub const OWN_CHECK: &str = "own-check";
pub const TESTS: &str = "tests";
pub const EXPECT: &str = "expect";
pub const ASSERTIONS: &str = "assertions";
pub const DURABILITY: &str = "durability";
pub const INVARIANTS: &str = "invariants";
pub const LOG: &str = "log-lines";
pub const PROPERTIES: &str = "properties";

/// The report names the longest outage of only reads, or of only writes, if it exceeds the longest
/// outage of all operations by this much. A smaller difference may be only the time until a client
/// sends the next request of that kind.
const OUTAGE_MARGIN_SECONDS: f64 = 1.0;

#[derive(Clone, Debug, Serialize)]
pub struct RunReport {
    pub command: &'static str,
    pub verdict: Conclusion,
    /// The reason why the verdict is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The run's folder.
    pub run: PathBuf,
    /// The system's name, including that of a seeded bug.
    pub system: String,
    /// The folder of the system's manifest, if the manifest is the user's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub system_folder: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    pub program: TestedProgram,
    pub nodes: u8,
    /// The host names that people see next to `n1`, `n2` and so on.
    #[serde(skip_serializing_if = "Hosts::is_empty")]
    pub hosts: Hosts,
    /// The services, if the system has any, in the order of the manifest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceReport>,
    /// The connections that were seen between services.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<EdgeReport>,
    pub workload: String,
    /// The sizes of the values, as `--sizes` takes them.
    pub sizes: String,
    pub seed: u64,
    pub operations: OpCounts,
    pub faults: Vec<FaultReport>,
    /// Empty without faults, or with a schedule from a file.
    pub scenarios: Vec<ScenarioReport>,
    /// Set for a run in virtual time. All its times are virtual, except `seconds` and `cpu`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub simulation: Option<SimulationReport>,
    /// Empty if the faults came at fixed times, and not from scenarios.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rounds: Vec<RoundReport>,
    /// The rounds of the runs before this one, if a scenario asks for fresh nodes and so gets a run
    /// for each round.
    #[serde(skip_serializing_if = "EarlierRounds::is_empty")]
    pub earlier_rounds: EarlierRounds,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_in: Option<FailedRound>,
    /// The leaders, sorted by epoch. Empty unless the nodes report who leads.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leaders: Vec<Leadership>,
    /// The spans of time in which all probes of a node agreed on whether it leads.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<ProbedRole>,
    /// The times in which each node ran each version, if the system has two.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<VersionSpan>,
    /// The executions of the system's maintenance commands, such as a backup, by name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<MaintenanceCounts>,
    /// The executions of the user's tests, by command.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<TestCounts>,
    /// The assertions in the user's programs, the most urgent first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<AssertionReport>,
    /// The kinds of fault in the run that the system does not claim to survive. They prove nothing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub beyond_contract: Vec<FaultKind>,
    /// The nodes, services and edges that a requested kind of fault never hit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<CoverageGap>,
    /// The assumptions of a user's protocol.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub assumptions: Vec<String>,
    /// The result of each checker.
    pub checks: Vec<Check>,
    /// The command that repeats the run.
    pub replay: String,
    pub seconds: f64,
    /// The time from the start of the command until the first successful operation.
    pub seconds_to_first_operation: Option<f64>,
    pub ok_per_second: f64,
    /// The longest outage: the longest time without any successful operation.
    pub seconds_without_ok_max: f64,
    /// The longest times without a successful read, and without a successful write, during the
    /// load.
    pub seconds_without_read_max: f64,
    pub seconds_without_write_max: f64,
    /// The time from the final heal until the cluster served again, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds_to_recover: Option<f64>,
    /// The start of the run in milliseconds since 1970, to find it in the nodes' logs.
    pub began_unix_ms: u64,
    pub phases: Vec<PhaseReport>,
    pub by_operation: Vec<ByOperation>,
    /// Counts by the faults that were active at the invocation.
    pub by_fault: Vec<Availability>,
    pub cpu: CpuUsage,
    pub notes: Vec<RunNote>,
    /// The file of the HTML report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<PathBuf>,
    /// The chart of the run as text, for `--verbose`.
    #[serde(skip)]
    pub lines: Option<String>,
    /// A shorter form of the chart in `lines`, for one screen.
    #[serde(skip)]
    pub short_chart: Option<String>,
    /// True if Ctrl-C or a deadline ended the run early.
    #[serde(skip)]
    pub is_interrupted: bool,
    /// The nodes' file operations, from which a soak learns its trigger points.
    #[serde(skip)]
    pub activity: NodeActivity,
}

/// A time during which a node reported that it was the leader, in milliseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    pub node: String,
    /// Term, ballot or epoch; 0 if the system has none.
    pub epoch: u64,
    pub from_ms: u64,
    /// The end of the leadership, or `None` if the node led until the end.
    pub until_ms: Option<u64>,
}

/// A time during which a node had one version, in milliseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct VersionSpan {
    pub node: String,
    /// The settings that the versions differ in, such as `version=B`.
    pub version: String,
    pub from_ms: u64,
    /// The end of the span, or `None` if the node had this version until the end.
    pub until_ms: Option<u64>,
    /// The number of operations that the node answered in the span.
    pub answered: u64,
}

/// The executions of one command for maintenance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct MaintenanceCounts {
    pub name: String,
    pub ok: u64,
    pub failed: u64,
    /// The number of crashes that came just after the command had begun.
    pub before_crashes: u64,
    /// The first executions.
    pub executions: Vec<MaintenanceSpan>,
}

/// One execution of a command for maintenance, in milliseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceSpan {
    pub node: String,
    pub from_ms: u64,
    pub until_ms: u64,
    pub ok: bool,
}

/// The executions of one command of the user's tests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TestCounts {
    pub name: String,
    pub passed: u64,
    pub failed: u64,
    pub no_result: u64,
    /// The number of executions that passed or failed while a fault was in place.
    pub under_faults: u64,
}

/// A kind of fault that was asked for, and the nodes that it never hit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CoverageGap {
    pub fault: FaultKind,
    pub nodes: Vec<String>,
    /// The gap in words.
    pub about: String,
}

/// A note in addition to the verdict. JSON has each as a sentence. The variant decides how much of
/// it the terminal shows.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum RunNote {
    /// A sentence that is always shown in full.
    Telling(String),
    /// A note that consists of a finding and advice. If the report does not fit the terminal, only
    /// the beginning of the finding is shown.
    InParts(NoteText),
    /// A note that the run tested too little. The summary of many runs, as in a soak, repeats only
    /// these notes.
    Thin(ThinNote),
    /// Confirms that all was as usual. The terminal omits it.
    Usual(String),
}

/// A note on something that the run tested little or not at all.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(transparent)]
pub struct ThinNote {
    #[serde(skip)]
    pub kind: ThinKind,
    pub text: NoteText,
}

/// The subject of a [`ThinNote`]. The summary of many runs counts the notes of one kind together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ThinKind {
    LowRate,
    LongDowntime,
    /// No client asked a node that was hit by the fault with this name.
    NoRequestUnder(String),
    /// No operation took effect at a node that was hit by the fault with this name.
    NoSuccessUnder(String),
    NoSuccessUnderAnyFault,
    RefusedFinalReads,
    NoFinalReads,
}

impl ThinKind {
    /// Returns whether the note reports a symptom of the system, which helps to understand a
    /// violation. The other notes only say that the run tested too little.
    pub fn may_explain_violation(&self) -> bool {
        matches!(self, ThinKind::LongDowntime | ThinKind::RefusedFinalReads)
    }

    pub fn note(self, text: impl Into<NoteText>) -> ThinNote {
        ThinNote {
            kind: self,
            text: text.into(),
        }
    }
}

/// The result of one of a run's checkers, such as `linearizability`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Check {
    pub checker: &'static str,
    pub verdict: Conclusion,
    /// The way in which the check failed, if the checker has several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<FailureKind>,
    /// The part of the run in which a wait ran out, if the violation rests on a deadline. An
    /// overloaded host may excuse such a violation.
    #[serde(skip)]
    pub waited: Waited,
    /// The time in the history from which the violation was certain, whatever came later, if that
    /// is known.
    #[serde(skip)]
    pub certain_at: Option<Duration>,
    /// The reason why the verdict is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The scope of the check, whatever its verdict: `28047 operations on 672 keys`.
    pub about: String,
    /// The violation in one sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub says: Option<String>,
    /// The counterexample as JSON. `shown` has it as text.
    pub witness: Option<Value>,
    /// The kinds of anomaly that were found, each with an example.
    #[serde(flatten)]
    pub anomalies: Anomalies,
    /// The faults and log lines around the violation. Only the first violation that has a time has
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub circumstances: Option<Circumstances>,
    /// All keys whose operations are known to have no valid order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub broken_keys: Vec<tribunal_histories::Value>,
    /// The counterexample, as the terminal shows it.
    #[serde(skip)]
    pub shown: Option<String>,
    /// The HTML file with a drawing of the counterexample.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<PathBuf>,
    /// The checker's measurements, such as the times that a failure detector needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub figures: Option<CheckTable>,
}

/// A checker's measurements: `data` for JSON, and `title` and `rows` for the terminal.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct CheckTable {
    pub data: Value,
    #[serde(skip)]
    pub title: String,
    /// The first row has the headings.
    #[serde(skip)]
    pub rows: Vec<Vec<String>>,
}

#[derive(Clone, Debug, Serialize)]
pub struct PhaseReport {
    pub phase: Phase,
    pub seconds: f64,
    #[serde(flatten)]
    pub counts: OpCounts,
    /// The successful share of the operations that a healthy system would not refuse.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability: Option<f64>,
}

/// The CPU time of a run, in seconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct CpuUsage {
    /// Includes clients, links, recording and checking.
    pub harness: f64,
    pub nodes: f64,
    /// The harness's share of the total.
    pub harness_share: f64,
}

impl RunReport {
    pub fn load_phase(&self) -> Option<&PhaseReport> {
        self.phases.iter().find(|it| it.phase == Phase::Load)
    }

    /// Returns whether the run's operations are executions of tests. The time between two of them
    /// is no outage.
    pub fn has_only_tests(&self) -> bool {
        self.workload == TESTS && !self.tests.is_empty()
    }

    /// Describes the longest outage. Names reads or writes only if they by themselves were down for
    /// much longer.
    pub fn describe_longest_outage(&self) -> String {
        let all = self.seconds_without_ok_max.max(0.0);
        let mut text = format!("longest outage {}", HumanTime::secs(all));
        for (kind, seconds) in [
            ("reads", self.seconds_without_read_max),
            ("writes", self.seconds_without_write_max),
        ] {
            if seconds >= all + OUTAGE_MARGIN_SECONDS {
                text += &format!(", of {kind} {}", HumanTime::secs(seconds));
            }
        }
        text
    }

    pub fn first_check(&self, verdict: Conclusion) -> Option<&Check> {
        self.checks.iter().find(|check| check.verdict == verdict)
    }
}

impl Check {
    pub fn valid(checker: &'static str, about: impl Into<String>) -> Check {
        Check {
            checker,
            verdict: Conclusion::Valid,
            about: about.into(),
            ..Check::default()
        }
    }

    pub fn unknown(checker: &'static str, about: impl Into<String>, reason: Failure) -> Check {
        Check {
            verdict: Conclusion::Unknown,
            kind: Some(reason.kind),
            reason: Some(reason.text),
            ..Check::valid(checker, about)
        }
    }

    pub fn invalid(
        checker: &'static str,
        about: impl Into<String>,
        witness: Value,
        shown: String,
        waited: Waited,
    ) -> Check {
        Check {
            waited,
            verdict: Conclusion::Invalid,
            witness: Some(witness),
            shown: Some(shown),
            ..Check::valid(checker, about)
        }
    }

    /// Returns the check's finding, as the beginning of a sentence.
    pub fn finding(&self) -> &str {
        self.says
            .as_ref()
            .unwrap_or(&self.about)
            .trim_end_matches('.')
    }

    /// Adds the kind of the violation, and its description in one sentence.
    pub fn saying(mut self, failure: Failure) -> Check {
        self.kind = Some(failure.kind);
        self.says = Some(failure.text);
        self
    }
}

/// Returns the combined verdict, with the reason if it is unknown.
pub fn overall_verdict(checks: &[Check]) -> (Conclusion, Option<String>) {
    let worst = checks.iter().map(|check| check.verdict).max();
    let verdict = worst.unwrap_or(Conclusion::Unknown);
    if verdict != Conclusion::Unknown {
        return (verdict, None);
    }

    // A run ends early if its nodes flood each other with messages. That explains why any other
    // checker could not decide, so give only this reason.
    let is_flood = |check: &Check| check.kind == Some(FailureKind::Flood);
    let has_flood = checks.iter().any(is_flood);
    let relevant = checks.iter().filter(|check| !has_flood || is_flood(check));
    let reasons = relevant.filter_map(|check| {
        let reason = check.reason.as_ref()?;
        Some(format!("{}: {reason}", check.checker))
    });
    (verdict, Some(joined(reasons, "; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_witness_outweighs_any_number_of_unknowns() {
        let unknown = || {
            Check::unknown(
                "digest",
                "",
                FailureKind::NoAnswer.because("no node could tell"),
            )
        };
        let invalid = Check::invalid("crash", "", Value::Null, String::new(), Waited::Never);
        assert_eq!(
            overall_verdict(&[unknown(), invalid, unknown()]),
            (Conclusion::Invalid, None)
        );
        let (verdict, reason) = overall_verdict(&[Check::valid("crash", ""), unknown()]);
        assert_eq!(verdict, Conclusion::Unknown);
        assert_eq!(reason.as_deref(), Some("digest: no node could tell"));
    }

    #[test]
    fn a_flood_is_the_only_reason() {
        let checks = [
            Check::unknown(
                "set",
                "",
                FailureKind::CheckerGaveUp.because("no read came"),
            ),
            Check::unknown("activity", "", FailureKind::Flood.because("a flood")),
        ];
        assert_eq!(
            overall_verdict(&checks).1.as_deref(),
            Some("activity: a flood")
        );
    }

    #[test]
    fn no_check_at_all_is_not_valid() {
        assert_eq!(overall_verdict(&[]).0, Conclusion::Unknown);
    }
}
