//! The parts of `verify` that deal with a user's own programs.
//!
//! A *model* is a program that gives the linearizability checker its specification, step by step. A
//! *checker* is a program that gets the whole history, and returns a verdict. The flags `--model`
//! and `--check` name them. The folder of a run also keeps a copy of those that the run used. But a
//! folder may come from anybody, so these run only with `--trust`.
//!
//! | step of `verify` | calls |
//! |---|---|
//! | load the history | `programs`, `judge_alone`, `define_operations`, `require_programs` |
//! | check it | `check_model`, `count_operations`, `judge_executions`, `run_check` |
//! | write the report | `add_check`, `doubt_lost_fields` |
//!
//! `run_check` and `add_check` are about the user's checker. `check_model` only asks whether the
//! model itself has failed.
//!
//! A `Reading` holds the flags, and an `InputFile` is the loaded history.

use std::collections::BTreeSet;
use std::path::Path;

use tribunal_adapter::manifest_schema::{Command, HISTORY, WorkloadTable, WorkloadWord};
use tribunal_checker::model::OWN_WORKLOAD;
use tribunal_histories::{History, Kind, Meanings};
use tribunal_judge::own_check;
use tribunal_report::run::Check;
use tribunal_terminal::exit::{Conclusion, is_usage, read_error, usage};
use tribunal_terminal::output::{shell_path, shell_words};
use tribunal_workload::own::{OwnPrograms, kept};

use super::check::NO_SUCCESS;
use super::load::{FilePrompt, InputFile};
use super::reading::Reading;
use super::recorded;
use super::report::FileReport;

/// The name of a model in reports, if no manifest gives it one.
const MODEL: &str = "model";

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

/// The programs that `--model` and `--check` name.
pub fn given_programs(reading: &Reading) -> anyhow::Result<Option<&'static OwnPrograms>> {
    if reading.model.is_none() && reading.check.is_none() {
        return Ok(None);
    }

    let model = reading
        .model
        .as_deref()
        .map(|text| words_of("--model", text));
    let mut check = reading
        .check
        .as_deref()
        .map(|text| words_of("--check", text))
        .transpose()?;
    // Pass the history as the last argument, unless the command has a placeholder for it.
    if let Some(words) = &mut check
        && !words.iter().any(|word| word.contains(HISTORY))
    {
        words.push(HISTORY.to_owned());
    }

    let table = WorkloadTable {
        model: model.transpose()?.map(to_command).transpose()?,
        check: check.map(to_command).transpose()?,
        ..WorkloadTable::default()
    };
    Ok(Some(OwnPrograms::of(
        MODEL,
        &table,
        &std::env::current_dir()?,
    )))
}

/// Returns the command that runs `text`, which is a source file, a program or a command line.
fn words_of(flag: &str, text: &str) -> anyhow::Result<Vec<String>> {
    let path = Path::new(text);
    if path.is_file() {
        return Ok(words_for_file(&std::path::absolute(path)?));
    }

    let mut words = shell_words(text);
    words.retain(|word| !word.is_empty());
    // A single word can be a program on the `PATH`. One like `model.py` was meant as a file.
    if words.is_empty() || (words.len() == 1 && (text.contains(['.', '/']) || path.is_dir())) {
        refuse!(
            "{flag} {text}: no such file; expected a source file, a program, or a command in quotes"
        );
    }
    Ok(words)
}

/// Returns the command that runs a file, with the interpreter that its extension calls for.
fn words_for_file(path: &Path) -> Vec<String> {
    let file = path.to_string_lossy();
    let folder = path.parent().unwrap_or(path).to_string_lossy();

    let words: &[&str] = match path.extension().and_then(|it| it.to_str()) {
        Some("py") => &["python3", &file],
        Some("js" | "mjs" | "cjs" | "ts" | "mts") if !has_shebang(path) => &["node", &file],
        // Go finds the module, and the other files of the package, by the folder.
        Some("go") => &["go", "run", "-C", &folder, "."],
        _ => &[&file],
    };
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Returns whether the file names its own interpreter, which need not be Node.js.
fn has_shebang(path: &Path) -> bool {
    std::fs::read(path).is_ok_and(|text| text.starts_with(b"#!"))
}

fn to_command(words: Vec<String>) -> anyhow::Result<Command<WorkloadWord>> {
    let words = words
        .iter()
        .map(|word| WorkloadWord::parse(word).map_err(usage));
    Ok(Command(words.collect::<Result<_, _>>()?))
}

/// Returns whether the programs check the history by themselves, without a built-in checker.
pub fn judge_alone(programs: &OwnPrograms, reading: &Reading) -> bool {
    // A built-in checker runs too if the user names one. It also does with `--trust`, because the
    // run used its programs next to its workload's built-in checker. But no built-in checker
    // understands operations that the programs themselves define.
    let wants_built_in = reading.checker().is_some() || reading.trust;
    programs.has_own_operations() || !wants_built_in
}

/// Tells the reader of a file that the names of operations have no usual meaning.
pub fn define_operations(programs: &OwnPrograms, meanings: &mut Meanings) {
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

/// Returns the report on a history that no built-in checker checks. It has the counts, and is valid
/// unless no operation succeeded. `add_check` may later replace that verdict with a worse one.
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
    // Prefer the run's own sentence about this test. If it has none, `full_sentence` returns just
    // the name.
    let says = match recorded::full_sentence(input.subject.file(), name.clone()) {
        only_name if only_name == name => format!("{name} {how}."),
        sentence => sentence,
    };
    let report = FileReport {
        operations: input.history.operations().map_err(read_error)?.len(),
        checker: input.judge.name(),
        verdict: Conclusion::Invalid,
        says: Some(says),
        ..report
    };
    Ok(add_verdict_of_run(report, reading))
}

/// Adds the verdict that the run itself recorded, if the history is the folder of a run.
fn add_verdict_of_run(report: FileReport, reading: &Reading) -> FileReport {
    // The comparison uses this text only if the report lacks a sentence about its violation. The
    // reports in this file always have one.
    let fallback_sentence = "";
    recorded::compare_with_run(report, fallback_sentence, reading)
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

/// Makes the verdict unknown if the checker did not get a field that changes what an operation does.
pub fn doubt_lost_fields(input: &InputFile, reading: &Reading, report: &mut FileReport) {
    if report.verdict == Conclusion::Unknown {
        return;
    }

    let is_valid = report.verdict == Conclusion::Valid;
    // The reader of the file leaves an open-ended question about a field that it could not
    // interpret. `if_valid` says for which verdict that matters. The first answer has the flags
    // that say how the field was treated, so the user can confirm it with those.
    for question in input.history.asked() {
        if question.is_open_ended
            && question.if_valid == Some(is_valid)
            && let Some(flags) = question.answers.first()
        {
            let (topic, again) = (&question.topic, reading.to_command(&input.subject.files));
            report.make_unknown(format!("it depends on {topic}:\n  {again} {flags}"));
            return;
        }
    }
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
