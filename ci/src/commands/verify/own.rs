//! The parts of `verify` that deal with a user's own programs.
//!
//! A *model* is a program that gives the linearizability checker its specification, step by step. A
//! *checker* is a program that gets the whole history, and returns a verdict. The flags `--model`
//! and `--check` name them. The folder of a run also keeps a copy of those that the run used. But a
//! folder may come from anybody, so these run only with `--trust`.
//!
//! A `Reading` holds the flags, and an `InputFile` is the loaded history. The module `flags` turns
//! the two flags into commands. `counts` has the reports on histories that no built-in checker
//! checks.

mod counts;
mod flags;

use std::path::Path;

use tribunal_checker::model::OWN_WORKLOAD;
use tribunal_histories::{History, Meanings};
use tribunal_judge::own_check;
use tribunal_report::run::Check;
use tribunal_terminal::exit::{Conclusion, is_usage, usage};
use tribunal_terminal::output::shell_path;
use tribunal_workload::own::{OwnPrograms, kept};

pub use self::counts::{count_operations, judge_executions};
pub use self::flags::given_programs;
use super::load::{FilePrompt, InputFile};
use super::reading::Reading;
use super::report::FileReport;

/// Returns the programs that the flags choose for this file, and starts the model.
pub fn programs(file: &Path, reading: &Reading) -> anyhow::Result<Option<&'static OwnPrograms>> {
    // A run keeps a copy of its workload's programs in its folder. The module `kept` reads them.
    let programs = if reading.trust {
        kept::read(run_folder(file))?
    } else {
        given_programs(reading)?
    };

    if let Some(programs) = programs {
        let started = programs.start_model();
        started.map_err(|error| with_advice(error, file, reading))?;
    }
    Ok(programs)
}

/// Adds advice to the error of a program that ran from a run's folder. That copy may lack a file
/// which the original used.
fn with_advice(error: anyhow::Error, file: &Path, reading: &Reading) -> anyhow::Error {
    if !reading.trust || !is_usage(&error) {
        return error;
    }
    match kept::advise_on_failure(run_folder(file)) {
        Some(advice) => usage(format!("{error:#}\n{advice}")),
        None => error,
    }
}

/// Returns the folder that may hold saved programs: the folder that the user named, or that of the
/// file.
fn run_folder(file: &Path) -> &Path {
    if file.is_dir() {
        return file;
    }
    file.parent().unwrap_or(file)
}

/// Returns whether the programs check the history by themselves, without a built-in checker.
pub fn judge_alone(programs: &OwnPrograms, reading: &Reading) -> bool {
    // No built-in checker understands operations that the programs themselves define.
    programs.has_own_operations() || !wants_built_in_checker(reading)
}

/// Returns whether the user names a built-in checker, or repeats the checks of a run with
/// `--trust`. A run uses its programs next to its workload's built-in checker.
fn wants_built_in_checker(reading: &Reading) -> bool {
    reading.checker().is_some() || reading.trust
}

/// Tells the file's parser that the programs define the operations.
pub fn define_operations(programs: &OwnPrograms, meanings: &mut Meanings) {
    // Keep all names, arguments and responses as they are written.
    meanings.keep_operations();
    for operation in programs.model().into_iter().flat_map(|it| it.operations()) {
        meanings.define_operation(&operation.name, &operation.parameters);
    }
}

/// Refuses a history that only its workload's own programs can check.
pub fn require_programs(history: &History, request: &FilePrompt) -> anyhow::Result<()> {
    let Some(name) = history.header.workload.strip_prefix(OWN_WORKLOAD) else {
        return Ok(());
    };

    let again = request.command();
    let mut text = format!(
        "{}: the workload `{name}` has a model or a checker of its own, and `verify` starts no \
         program unless you ask for it",
        request.path().display()
    );
    if let Some(commands) = request.path().parent().and_then(kept::commands_file) {
        let commands = shell_path(&commands);
        text += &format!("\n  {again} --trust            runs the commands in {commands}");
    }
    refuse!("{text}\n  {again} --model model.py   runs yours; --check takes a checker")
}

/// Fails if the model has made a mistake. This also clears the mistake, so that the model is called
/// again for the next file.
pub fn check_model(input: &InputFile, reading: &Reading) -> anyhow::Result<()> {
    let model = input.programs.and_then(OwnPrograms::model);
    let Some(why) = model.and_then(|model| model.take_failure()) else {
        return Ok(());
    };

    let file = input.subject.file().display();
    let error = usage(format!(
        "{why}\nthis is a mistake in the model, so {file} has no verdict"
    ));
    Err(with_advice(error, input.subject.file(), reading))
}

/// Runs the user's checker, if there is one.
pub fn run_check(input: &InputFile, reading: &Reading) -> anyhow::Result<Option<Check>> {
    let Some(programs) = input.programs.filter(|it| it.has_check()) else {
        return Ok(None);
    };
    let check = own_check::check_history(programs, &*input.full_history(reading)?, reading.time());
    check.map_err(|error| with_advice(error, input.subject.file(), reading))
}

/// Puts the result of the user's checker into the report, if its verdict is worse.
pub fn add_check(input: &InputFile, check: Option<Check>, report: &mut FileReport) {
    warn_of_skipped_programs(input, report);
    if input.programs.is_none() {
        return;
    }

    if let Some(check) = check.filter(|check| check.verdict > report.verdict) {
        report.checker = check.checker;
        report.verdict = check.verdict;
        (report.reason, report.kind) = (check.reason, check.kind);
        (report.says, report.shown) = (check.says, check.shown);
        report.witness = check.witness;
        // The suggested next command was meant for the built-in checker's result.
        report.again = None;
    }

    // The report may say that its verdict differs from the one that the run recorded. With the
    // checker's result, the two may agree after all.
    if let Some(run) = report
        .recorded
        .as_mut()
        .filter(|run| run.verdict == report.verdict)
    {
        run.differs = None;
    }
}

/// Warns if the run has its own model or checker that was not run, since the verdict may miss what
/// they would find.
fn warn_of_skipped_programs(input: &InputFile, report: &mut FileReport) {
    let folder = run_folder(input.subject.file());
    // Reading the commands starts none of them.
    let (Some(commands), Ok(Some(kept))) = (kept::commands_file(folder), kept::read(folder)) else {
        return;
    };

    let commands = shell_path(&commands);
    let has_model = |programs: &OwnPrograms| programs.model().is_some();
    let skipped = [
        (
            "model",
            has_model(kept) && !input.programs.is_some_and(has_model),
        ),
        (
            "checker",
            kept.has_check() && !input.programs.is_some_and(OwnPrograms::has_check),
        ),
    ];
    for (program, _) in skipped.iter().filter(|(_, is_skipped)| *is_skipped) {
        report.warn(format!(
            "its own {program} was not run; --trust runs the command in {commands}"
        ));
    }
}

/// Makes the verdict unknown if the checker did not get a field that may change what an operation
/// does.
///
/// Say that each write has a field `ttl`, which the parser has left out. The parser then leaves an
/// *open-ended* question, whose listed answers cannot settle it. The first answer has the flags
/// that say how the field was treated, so the user can confirm that by passing them.
pub fn doubt_lost_fields(input: &InputFile, reading: &Reading, report: &mut FileReport) {
    if report.verdict == Conclusion::Unknown {
        return;
    }

    let is_valid = report.verdict == Conclusion::Valid;
    for question in input.history.asked() {
        let doubts_this_verdict = question.if_valid == Some(is_valid);
        if question.is_open_ended
            && doubts_this_verdict
            && let Some(flags) = question.answers.first()
        {
            let (topic, again) = (&question.topic, reading.to_command(&input.subject.files));
            report.make_unknown(format!("it depends on {topic}:\n  {again} {flags}"));
            return;
        }
    }
}
