//! The reports of `verify` on histories that no built-in checker checks: a history for only the
//! user's checker, or that of a run whose load was only tests.

use std::collections::BTreeSet;

use tribunal_histories::Kind;
use tribunal_terminal::exit::{Conclusion, read_error};

use crate::commands::verify::check::NO_SUCCESS;
use crate::commands::verify::load::InputFile;
use crate::commands::verify::reading::Reading;
use crate::commands::verify::recorded;
use crate::commands::verify::report::FileReport;

/// Returns a report with the history's counts, which is valid unless no operation succeeded. The
/// user's checker may later replace that verdict with a worse one.
pub fn count_operations(
    input: &InputFile,
    reading: &Reading,
    report: FileReport,
) -> anyhow::Result<FileReport> {
    let operations = input.history.operations().map_err(read_error)?;
    let keys: BTreeSet<_> = operations.iter().map(|it| &it.key).collect();
    let mut report = FileReport {
        operations: operations.len(),
        keys: keys.len(),
        checker: input.judge.name(),
        verdict: Conclusion::Valid,
        ..report
    };

    if !input.history.client_events().any(|it| it.kind == Kind::Ok) {
        report.verdict = Conclusion::Unknown;
        report.reason = Some(NO_SUCCESS.to_owned());
    }
    Ok(add_verdict_of_run(report, reading))
}

/// Returns the report on a run that had only tests. Each operation is one execution of a test, with
/// its own verdict.
pub fn judge_executions(
    input: &InputFile,
    reading: &Reading,
    report: FileReport,
) -> anyhow::Result<FileReport> {
    let mut events = input.history.client_events();
    let Some(failed) = events.find(|event| event.kind == Kind::Fail) else {
        return count_operations(input, reading, report);
    };

    let how = failed.error.as_deref().unwrap_or("failed");
    let name = format!("`{}`", failed.f);
    let says = sentence_of_run(input, &name).unwrap_or_else(|| format!("{name} {how}."));
    let report = FileReport {
        operations: input.history.operations().map_err(read_error)?.len(),
        checker: input.judge.name(),
        verdict: Conclusion::Invalid,
        says: Some(says),
        ..report
    };
    Ok(add_verdict_of_run(report, reading))
}

/// Returns the run's own sentence that begins with `name`, if it has one.
fn sentence_of_run(input: &InputFile, name: &str) -> Option<String> {
    // `full_sentence` returns its argument if it finds none.
    let sentence = recorded::full_sentence(input.subject.file(), name.to_owned());
    (sentence != name).then_some(sentence)
}

/// Adds the verdict that the run itself recorded, if the history is the folder of a run.
fn add_verdict_of_run(report: FileReport, reading: &Reading) -> FileReport {
    // This text is only for an invalid report without a sentence, which this file never makes.
    let fallback_sentence = "";
    recorded::compare_with_run(report, fallback_sentence, reading)
}
