//! Compares the verdict of `verify` with the one that a run recorded, when `verify` gets the folder
//! of a run. They can differ, because `verify` sees only the history, and the run had further
//! checkers. A *check* here is the result of one checker.
//!
//! The run's record can also change the verdict of `verify`:
//!
//! - A violation is *excused*, and becomes unknown, if the run had faults beyond the contract.
//! - A valid history becomes unknown if it has another number of operations than the run counted.
//! - `add_durability` repeats the run's check for lost writes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tribunal_checker::checkers::Checker;
use tribunal_histories::History;
use tribunal_judge::detection;
use tribunal_judge::history::check_durability;
use tribunal_plan::contract::beyond_contract_reason;
use tribunal_report::files::{HISTORY, VERDICT};
use tribunal_report::run::DURABILITY;
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::joined;

use super::initial_values::InitialArg;
use super::reading::Reading;
use super::report::FileReport;

/// The parts of a run's saved verdict that the comparison needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedRun {
    pub verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reason: Option<String>,
    pub checks: Vec<RecordedCheck>,
    #[serde(skip_serializing, default)]
    system: String,
    #[serde(skip_serializing, default)]
    operations: BTreeMap<String, usize>,
    /// Faults that the system does not claim to survive. A violation under them proves nothing.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub beyond_contract: Vec<String>,
    /// A sentence on how the run's verdict differs from that of `verify`, if it does.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub differs: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedCheck {
    pub checker: String,
    pub verdict: Conclusion,
}

/// Returns the sentence in the run's verdict that begins with `says`. The run's sentence may be
/// longer, because it also names the leader. Returns `says` if there is none.
pub fn full_sentence(folder: &Path, says: String) -> String {
    let report = SavedReport::of_run(folder).unwrap_or_default();
    let mut sentences = report.checks.into_iter().filter_map(|check| check.says);
    sentences.find(|it| it.starts_with(&says)).unwrap_or(says)
}

/// Returns whether the run had faults beyond the system's contract, which excuse any violation.
pub fn is_beyond_contract(folder: &Path) -> bool {
    let text = fs::read_to_string(folder.join(VERDICT)).unwrap_or_default();
    serde_json::from_str::<RecordedRun>(&text).is_ok_and(|run| !run.beyond_contract.is_empty())
}

/// Checks again that the final reads have all acknowledged writes, if the run did so. Does nothing
/// if `--spec` has replaced the run's own model.
pub fn add_durability(
    report: FileReport,
    history: &History,
    run: &SavedReport,
    reading: &Reading,
) -> FileReport {
    let had_check = run
        .checks
        .iter()
        .any(|it| it.checker.as_deref() == Some(DURABILITY));
    if !had_check || reading.spec.is_some() || report.verdict == Conclusion::Invalid {
        return report;
    }

    let check = check_durability(history, run.roles());
    if check.verdict == Conclusion::Valid {
        return report;
    }
    FileReport {
        checker: check.checker,
        verdict: check.verdict,
        reason: None,
        kind: check.kind,
        says: check.says,
        witness: check.witness,
        anomalies: check.anomalies,
        shown: check.shown,
        ..report
    }
}

/// Adds the run's verdict to the report on its folder. `about` describes a check that has no
/// sentence.
pub fn compare_with_run(mut report: FileReport, about: &str, reading: &Reading) -> FileReport {
    report.recorded = RecordedRun::read(&report.file, report.verdict);
    let Some(run) = &report.recorded else {
        return report;
    };
    let violation = report.says.as_deref().unwrap_or(about);
    run.excuse(&mut report.verdict, &mut report.reason, violation);
    // A history that lacks some of the run's operations cannot be called valid.
    let (counted, found) = (run.operations.values().sum::<usize>(), report.operations);
    // `--initial` may put a write for each key before the history, which changes the number of
    // operations.
    let adds_writes = reading
        .initial
        .as_ref()
        .is_some_and(InitialArg::adds_writes);
    let is_comparable = !run.operations.is_empty() && !adds_writes;
    if report.verdict == Conclusion::Valid && is_comparable && counted != found {
        report.verdict = Conclusion::Unknown;
        report.reason = Some(format!(
            "the run counted {counted} operations, but its history has {found}, so part of it is lost"
        ));
    }
    report
}

/// Returns whether a check looks only at the history, so that `verify` can repeat it.
fn is_of_history(check: &RecordedCheck) -> bool {
    Checker::is_checker(&check.checker)
        || [detection::NAME, DURABILITY].contains(&check.checker.as_str())
}

impl RecordedRun {
    /// Reads a run's verdict, and notes how it differs from `verified`, the verdict of `verify`.
    fn read(folder: &Path, verified: Conclusion) -> Option<RecordedRun> {
        let path = folder.join(VERDICT);
        let (at, text) = (path.display(), fs::read_to_string(&path));
        let warning = match text.map(|text| serde_json::from_str::<RecordedRun>(&text)) {
            Ok(Ok(run)) => {
                let differs = run.difference(run.excused(verified));
                return Some(RecordedRun { differs, ..run });
            }
            Ok(Err(it)) => format!(
                "{at}:{}:{}: expected a run's verdict: {it}",
                it.line(),
                it.column()
            ),
            // Single files and other tools have no verdict.
            Err(_) if !folder.join(HISTORY).is_file() => return None,
            Err(error) => format!("cannot read the verdict of the run: {at}: {error}"),
        };
        eprintln!("warning: {warning}");
        None
    }

    /// Turns invalid into unknown if faults beyond the contract excuse the violation.
    fn excused(&self, verdict: Conclusion) -> Conclusion {
        // If the run itself reported the violation, it stands: the run knows whether it came before
        // the first such fault.
        let run_reported_it = self.verdict == Conclusion::Invalid
            && self
                .checks_of_history()
                .any(|it| it.verdict == Conclusion::Invalid);
        match verdict {
            Conclusion::Invalid if !self.beyond_contract.is_empty() && !run_reported_it => {
                Conclusion::Unknown
            }
            verdict => verdict,
        }
    }

    /// Applies `excused` to a verdict. If that changes it, the reason quotes the `violation`.
    fn excuse(&self, verdict: &mut Conclusion, reason: &mut Option<String>, violation: &str) {
        if self.excused(*verdict) != *verdict {
            *verdict = self.excused(*verdict);
            let faults = self.beyond_contract.join(",");
            *reason = Some(beyond_contract_reason(violation, &self.system, &faults));
        }
    }

    fn checks_of_history(&self) -> impl Iterator<Item = &RecordedCheck> {
        self.checks.iter().filter(|check| is_of_history(check))
    }

    /// Describes how the run's verdict differs from `verified`, if it does.
    fn difference(&self, verified: Conclusion) -> Option<String> {
        if let Some(check) = self.checks_of_history().max_by_key(|it| it.verdict)
            && check.verdict != verified
        {
            let then = check.verdict;
            return Some(format!(
                "the run itself found its history {then}, but this check says {verified}"
            ));
        }
        if self.verdict == verified {
            return None;
        }
        let not_valid =
            |check: &&RecordedCheck| check.verdict != Conclusion::Valid && !is_of_history(check);
        let others = self.checks.iter().filter(not_valid);
        let others = others.map(|check| format!("{} {}", check.checker, check.verdict));
        Some(format!(
            "the verdict of the run is {} ({}); this check covers only its history",
            self.verdict,
            joined(others, ", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(verdict: &str, history: &str, crash: &str) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let text = format!(
            r#"{{"command":"run","verdict":"{verdict}","checks":[
                {{"checker":"linearizability","verdict":"{history}","witness":null}},
                {{"checker":"crash","verdict":"{crash}","witness":null}}]}}"#
        );
        fs::write(folder.path().join(VERDICT), text).unwrap();
        folder
    }

    #[test]
    fn the_same_verdict_differs_in_nothing() {
        let folder = recorded("valid", "valid", "valid");
        let recorded = RecordedRun::read(folder.path(), Conclusion::Valid).unwrap();
        assert_eq!(
            (recorded.verdict, recorded.differs),
            (Conclusion::Valid, None)
        );
        assert_eq!(recorded.checks.len(), 2);
    }

    #[test]
    fn a_violation_that_a_run_saw_outside_its_history_is_named() {
        let folder = recorded("invalid", "valid", "invalid");
        let recorded = RecordedRun::read(folder.path(), Conclusion::Valid).unwrap();
        let differs = recorded.differs.unwrap();
        assert!(differs.contains("invalid (crash invalid)"), "{differs}");
        let path = folder.path().join(VERDICT);
        let text = fs::read_to_string(&path).unwrap();
        let says = r#""says":"A stale read. n1 led.","verdict":"invalid""#;
        fs::write(&path, text.replace(r#""verdict":"invalid""#, says)).unwrap();
        let whole = |says: &str| full_sentence(folder.path(), says.to_owned());
        assert_eq!(whole("A stale read."), "A stale read. n1 led.");
        assert_eq!(whole("A lost write."), "A lost write.");
    }

    #[test]
    fn another_judgement_of_the_history_is_named_even_under_one_verdict() {
        let folder = recorded("invalid", "valid", "invalid");
        let recorded = RecordedRun::read(folder.path(), Conclusion::Invalid).unwrap();
        let differs = recorded.differs.unwrap();
        assert!(
            differs.contains("its history valid, but this check says invalid"),
            "{differs}"
        );
    }

    #[test]
    fn a_violation_beyond_the_contract_stays_unknown_in_a_later_check() {
        let folder = recorded("unknown", "unknown", "valid");
        let path = folder.path().join(VERDICT);
        let text = fs::read_to_string(&path).unwrap();
        let beyond = r#"{"system":"redis","beyond_contract":["power-loss"],"#;
        fs::write(&path, text.replacen('{', beyond, 1)).unwrap();
        let recorded = RecordedRun::read(folder.path(), Conclusion::Invalid).unwrap();
        assert_eq!(recorded.differs, None);
        let (mut verdict, mut reason) = (Conclusion::Invalid, None);
        recorded.excuse(&mut verdict, &mut reason, "A write was lost.");
        let expected =
            "A write was lost, under faults that redis does not claim to survive (power-loss)";
        assert_eq!(
            (verdict, reason.as_deref()),
            (Conclusion::Unknown, Some(expected))
        );
        let (mut verdict, mut reason) = (Conclusion::Valid, None);
        recorded.excuse(&mut verdict, &mut reason, "");
        assert_eq!((verdict, reason), (Conclusion::Valid, None));
    }

    #[test]
    fn a_run_without_a_verdict_has_none() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(RecordedRun::read(folder.path(), Conclusion::Valid), None);
        fs::write(folder.path().join(VERDICT), "{").unwrap();
        assert_eq!(RecordedRun::read(folder.path(), Conclusion::Valid), None);
    }
}
