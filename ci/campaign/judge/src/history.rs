//! Checks the recorded history after a run. It is read back from its file, as `tribunal verify`
//! would do. The checker's `CheckerReport` becomes a `Check`, which is one line of the run's
//! report. A violation also gets a *diagnosis*, which names the anomaly, such as a stale read.
//!
//! The entry point is `check`, which takes these steps:
//!
//! 1. `judge_file` reads the history and runs the checker.
//! 2. `check_durability` looks for lost writes, if the checker's model would allow them.
//! 3. `diagnose_report` makes the `Check`, and for a violation also the `Refutation`.

use std::any::Any;
use std::borrow::Cow;
use std::path::Path;

use anyhow::{Context, anyhow};
use serde_json::json;
use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::{Engine, Limits};
use tribunal_histories::{
    Event, Format, History, HistoryError, Input, Kind, LimitReached, Nil, ReadOptions,
};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_report::diagnosis::{self, Diagnosis};
use tribunal_report::excerpt::Excerpt;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::roles::Roles;
use tribunal_report::run::{Check, DURABILITY};
use tribunal_report::weaker_model;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_terminal::units::Size;

use super::large_values;
use super::streamed::Streamed;

/// The number of characters of a response that fit in a few lines of an error.
const ANSWER_SHOWN_MAX: usize = 200;

/// A read of nil may mean the initial value, or an unknown one. This lets the history's header say.
pub(crate) const NIL_AS_IN_HEADER: Option<Nil> = None;

/// Lets the checker choose among all its algorithms for linearizability.
pub(crate) const ANY_ENGINE: Option<Engine> = None;

/// A history with the proof that it is wrong, from which an HTML report can be drawn.
pub struct Refutation {
    /// The name of the check in the report.
    pub checker: &'static str,
    /// The part of the history that the report needs.
    pub excerpt: Excerpt<'static>,
    /// The checker's report, with the counterexample.
    pub judged: CheckerReport,
    pub diagnosis: Diagnosis,
}

/// The result of a checker, and the events that a report on it needs.
pub struct JudgedFile {
    /// An error here means that the file could be read, but has an operation or a response that the
    /// checker does not accept.
    pub judged: Result<CheckerReport, HistoryError>,
    excerpt: Excerpt<'static>,
}

/// Reads and checks the history of a run within the limits. Fails if it cannot be read.
pub fn judge_file(
    path: &Path,
    checker: Checker,
    limits: Limits,
) -> Result<JudgedFile, HistoryError> {
    let read_options = ReadOptions {
        memory: limits.memory,
        ..ReadOptions::default()
    };
    // `verify` announces a violation before its report is ready. A run does not.
    let ignore_early_notice = || ();
    // Streaming saves memory, so load the whole file only if that gives no result.
    if let Some(streamed) = Streamed::of_run(path, checker, &read_options)?
        && let Some(judged) = streamed.judge(
            checker,
            NIL_AS_IN_HEADER,
            ANY_ENGINE,
            &limits,
            &ignore_early_notice,
        )
    {
        return Ok(JudgedFile {
            excerpt: streamed.excerpt(&judged, &limits),
            judged: Ok(judged),
        });
    }

    let history = Input::open_within(path, read_options)?.read(Format::Jsonl)?;
    // Events that do not pair up are the recorder's mistake. Fail here, because an error in
    // `judged` would blame the system's responses.
    history.pairs()?;
    Ok(JudgedFile {
        judged: checker.judge(&history, NIL_AS_IN_HEADER, ANY_ENGINE, limits),
        excerpt: Excerpt::whole(Cow::Owned(history)),
    })
}

/// The results of `check`.
pub struct HistoryChecks {
    /// The verdict of the workload's checker.
    pub consistency: Check,
    /// The verdict about lost writes, if it was needed.
    pub durability: Option<Check>,
    /// The evidence, if `consistency` is invalid.
    pub refutation: Option<Refutation>,
}

/// Checks the history of a run. An error is a harness failure, unless a response does not fit the
/// workload. `roles` says which node led when, for the diagnosis.
pub async fn check(
    checker: Checker,
    plan: &Plan,
    folder: &RunFolder,
    roles: Roles<'_>,
    needs_durability: bool,
) -> anyhow::Result<HistoryChecks> {
    let (path, limits) = (folder.history(), plan.checks.limits());
    let read_result = tokio::task::spawn_blocking(move || judge_file(&path, checker, limits))
        .await
        .map_err(|error| match error.try_into_panic() {
            Ok(panic) => checker_panic(&panic_message(&*panic), &kept_history(folder)),
            Err(error) => error.into(),
        })?;
    // A limit was reached while the file was read, so the verdict is unknown.
    if let Err(HistoryError::Ended { ended, .. }) = read_result {
        return Ok(HistoryChecks {
            consistency: unread_check(checker, ended, plan, folder),
            durability: None,
            refutation: None,
        });
    }
    let JudgedFile { judged, excerpt } = read_result.context("read back the history")?;
    // Fail if the user's model made a mistake during the check, because its result is then
    // worthless.
    plan.load.check_own_programs()?;
    let report = judged.map_err(|error| misfit_error(&error, &excerpt.history))?;

    let mut durability = None;
    if needs_durability {
        let mut check = check_durability(&excerpt.history, roles);
        // The history shows small numbers even if the clients sent large values. Say so if they
        // did.
        large_values::add_remarks(&mut check.anomalies, &excerpt.history, plan);
        durability = Some(check);
    }
    // This is the name of the kind of check, such as `linearizability`.
    let check_name = checker.checker();
    let (consistency, refutation) = diagnose_report(check_name, report, excerpt, plan, roles);
    Ok(HistoryChecks {
        consistency,
        durability,
        refutation,
    })
}

/// Returns the unknown verdict for a history that was too long to read within the limits.
fn unread_check(checker: Checker, ended: LimitReached, plan: &Plan, folder: &RunFolder) -> Check {
    // `verify` runs the user's own model or checker only with `--trust`.
    let trust = plan.load.workload.own.map_or("", |_| " --trust");
    let why = format!(
        "{ended}; try `{} verify {}{trust} --check-memory {}`",
        program::name(),
        shell_path(folder.shown()),
        Size(plan.checks.memory.0.saturating_mul(4))
    );
    Check::unknown(
        checker.checker(),
        "the history is too long",
        FailureKind::CheckerGaveUp.because(why),
    )
}

/// Turns a checker's report into a check. A violation also gets its diagnosis.
fn diagnose_report(
    name: &'static str,
    judged: CheckerReport,
    excerpt: Excerpt<'static>,
    plan: &Plan,
    roles: Roles<'_>,
) -> (Check, Option<Refutation>) {
    let about = judged.about.clone();
    let context = diagnosis::Context {
        roles,
        scope: excerpt.scope.as_ref(),
        ..diagnosis::Context::NONE
    };
    let Some(mut diagnosis) = diagnosis::diagnose(&excerpt.history, &judged, context) else {
        let check = match judged.reason {
            Some(why) => Check::unknown(name, about, FailureKind::CheckerGaveUp.because(why)),
            // The history has no violation. If it is empty, the separate check `activity` reports
            // that nothing took effect.
            None => Check::valid(name, about),
        };
        return (check, None);
    };

    // If all anomalies are stale reads, find the strongest weaker model that still holds.
    weaker_model::add_strongest(
        &mut diagnosis.anomalies,
        &excerpt,
        NIL_AS_IN_HEADER,
        &plan.checks.limits(),
    );

    large_values::add_remarks(&mut diagnosis.anomalies, &excerpt.history, plan);

    let (as_json, as_text) = judged.witness.clone().unwrap_or_default();
    // `Waited::Never`: the violation rests on no deadline, so an overloaded host cannot excuse it.
    let check = Check {
        broken_keys: judged.broken.clone(),
        anomalies: diagnosis.anomalies.clone(),
        ..Check::invalid(name, about, as_json, as_text, Waited::Never)
            .saying(diagnosis.headline.clone())
    };
    let refutation = Refutation {
        checker: name,
        excerpt,
        judged,
        diagnosis,
    };
    (check, Some(refutation))
}

/// Checks that the final reads have the acknowledged writes, which weaker models do not require.
pub fn check_durability(history: &History, roles: Roles<'_>) -> Check {
    let context = diagnosis::Context {
        roles,
        ..diagnosis::Context::NONE
    };
    let Some(found) = diagnosis::find_lost_writes(history, context) else {
        return Check::valid(DURABILITY, "no acknowledged write is known to be lost");
    };

    // The counterexample has the operations of the first example, without those that only give
    // context.
    let steps = found.anomalies.examples[0].steps.iter();
    let invocations = steps
        .filter(|it| !it.is_context)
        .filter_map(|it| it.invoked);
    let witness = json!({ "operations": Vec::from_iter(invocations) });
    let about = "acknowledged writes are missing at every node in the end";
    let check = Check::invalid(DURABILITY, about, witness, String::new(), Waited::Never);
    Check {
        anomalies: found.anomalies,
        ..check.saying(found.headline)
    }
}

/// Returns the error for a response of a type that the workload's checker does not accept.
pub fn misfit_error(error: &HistoryError, history: &History) -> anyhow::Error {
    let mut text = error.to_string();
    if let Some(event) = refused_completion(error, history) {
        let answer = event.value.to_string();
        text += &format!("\n`{}` returned {answer:.ANSWER_SHOWN_MAX$}", event.f);
    }
    usage(format!(
        "{text}\nthe run has no verdict: either the system gave this response, or its driver must \
         convert it"
    ))
}

/// Returns the completion of the operation at which a checker stopped.
fn refused_completion<'a>(error: &HistoryError, history: &'a History) -> Option<&'a Event> {
    let HistoryError::Malformed { line, .. } = error else {
        return None;
    };

    // Lines count from 1 and the header is line 1, so the first event is on line 2.
    let events = history.events.get(line.checked_sub(2)?..)?;
    let process = events.first()?.process;
    let is_completion = |event: &&Event| event.process == process && event.kind != Kind::Invoke;
    let completion = events.iter().find(is_completion);
    completion.filter(|event| event.kind == Kind::Ok)
}

/// Returns the harness failure for a panic in one of Tribunal's checkers. `evidence` names its
/// input.
pub fn checker_panic(message: &str, evidence: &str) -> anyhow::Error {
    anyhow!(
        "a checker panicked: {message}\nthis is a bug in Tribunal {}, and says nothing about the \
         system; please report it with this output and {evidence}",
        env!("CARGO_PKG_VERSION")
    )
}

pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or_else(|| panic.downcast_ref::<&str>().copied());
    message.unwrap_or("no message").to_owned()
}

/// Names the history of a run, as the `evidence` for `checker_panic`.
pub fn kept_history(folder: &RunFolder) -> String {
    format!("the history in {}", shell_path(folder.shown()))
}
