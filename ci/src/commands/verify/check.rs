//! Finds the verdict of one reading of a history, for `tribunal verify`. The module `explain`
//! diagnoses it afterwards.
//!
//! A `Reading` holds the flags that say how to interpret the file, and a *case* is the loaded
//! history with its `Judge`, which says how to check it. `check` has an arm for each kind of judge.
//! In addition, the user may have a checker of their *own*, and the worse verdict counts.
//!
//! Where calls have equal times (*ties*), the file does not prove their order. A history is a
//! sequence of events, so the import has to *guess* an order. `check_guessed` is for such a
//! history.
//!
//! To save memory, a file may be *streamed* into a compact form (`case.streamed`). `case.history`
//! then has no operations, and `full_history` reads the file again if they are needed.

use std::collections::BTreeSet;

use tribunal_checker::checkers::{Checker, CheckerReport, of_tied};
use tribunal_checker::{ClientNames, Engine, Options, Prepared};
use tribunal_histories::{Format, Kind, Question};
use tribunal_judge::detection;
use tribunal_judge::streamed::Streamed;
use tribunal_report::files::VERDICT;
use tribunal_report::run::Check;
use tribunal_terminal::exit::{Conclusion, read_error, usage};
use tribunal_workload::Judge;
use tribunal_workload::own::OwnPrograms;

use super::load::InputFile;
use super::notice::EarlyNotice;
use super::reading::Reading;
use super::report::FileReport;
use super::{own, recorded, transactions};

pub const NO_SUCCESS: &str = "no operation succeeded, so the system was not tested";

/// A history with its verdict.
pub struct Checked {
    pub case: InputFile,
    /// The report so far: without a diagnosis, and without the result of the user's checker.
    pub report: FileReport,
    /// The result of the built-in history checker, if one ran.
    pub judged: Option<CheckerReport>,
    /// The result of the user's own checker, if there is one.
    pub own_check: Option<Check>,
    /// Set if the events are in a guessed order, but the checker has ignored the guess.
    pub ties: Option<TiedCheck>,
    /// A doubt about the guessed order, with the answers that the user could give. The verdict
    /// assumes the first answer. This file leaves it empty, for the caller to set.
    pub question: Option<Question>,
}

/// Further results of checking a history whose calls have equal times.
#[derive(Clone, Copy)]
pub struct TiedCheck {
    /// True if the history is also linearizable in the guessed order; `None` if that was not
    /// decided.
    pub is_guess_right: Option<bool>,
    /// True if each key is valid and all keys have one order together; `None` if that was not
    /// decided.
    ///
    /// With ties, linearizability is not local. The tied calls of one process must keep their
    /// order, even on different keys. So one key may need process 1 to be ahead of process 2, while
    /// another key needs the reverse.
    pub do_keys_agree: Option<bool>,
    /// For an invalid history, the process whose own order of operations probably shows the
    /// violation.
    pub blamed_process: Option<u64>,
}

impl Checked {
    pub fn verdict(&self) -> Conclusion {
        let own = self.own_check.as_ref().map(|it| it.verdict);
        own.map_or(self.report.verdict, |it| it.max(self.report.verdict))
    }

    pub fn make_unknown(&mut self, reason: String) {
        self.report.make_unknown(reason);
        (self.judged, self.own_check) = (None, None);
    }
}

/// Checks the events in their given order. `notice` is informed of a violation at once.
pub fn check(case: InputFile, reading: &Reading, notice: &EarlyNotice) -> anyhow::Result<Checked> {
    let (report, mut judged) = (empty_report(&case), None);
    let report = match case.judge {
        // A built-in checker, which is the usual case.
        Judge::History(checker) => {
            let judged = judged.insert(run_checker(&case, checker, reading, notice)?);
            summarize(&case, checker, judged, reading, report)
        }
        Judge::Detection => judge_detection(&case, reading, report)?,
        // Only the user's checker, which runs below.
        Judge::OwnCheck => own::count_operations(&case, reading, report)?,
        // Each operation is an execution of one of the user's tests.
        Judge::Tests => own::judge_executions(&case, reading, report)?,
        Judge::Properties => {
            let mut report = own::count_operations(&case, reading, report)?;
            let why = "the responses of this protocol promise nothing, so its history has nothing to \
                       check; the run has judged its properties";
            report.make_unknown(why.to_owned());
            report
        }
    };

    Ok(Checked {
        own_check: own::run_check(&case, reading)?,
        case,
        report,
        judged,
        ties: None,
        question: None,
    })
}

/// Checks a history whose order was guessed. The linearizability checker ignores the guess, and
/// relies only on the times and on the order within each process. For any other checker, this works
/// like [`check`].
pub fn check_guessed(
    case: InputFile,
    reading: &Reading,
    notice: &EarlyNotice,
) -> anyhow::Result<Checked> {
    // `Checker::Order` is the linearizability checker. A user's checker gets the events as they
    // are, so it needs the usual check.
    let has_own_check = case.programs.is_some_and(OwnPrograms::has_check);
    let (Judge::History(checker @ Checker::Order(spec)), false) = (case.judge, has_own_check)
    else {
        return check(case, reading, notice);
    };

    let options = Options {
        spec,
        nil: reading.nil,
        engine: reading.engine,
        limits: reading.limits(),
    };
    let prepared = match &case.streamed {
        Some(Streamed::Registers(packed)) => Prepared::of_packed(packed, &options),
        _ => Prepared::new(&case.history, &options).ok(),
    };
    // Fall back on the usual check, which also reports what is wrong with a malformed history.
    let Some(mut tied) = prepared.and_then(|it| of_tied(&it, &options)) else {
        return check(case, reading, notice);
    };
    // A user's model may have crashed or misbehaved during the search. There is then no verdict.
    own::check_model(&case, reading)?;

    let report = empty_report(&case);
    Ok(Checked {
        report: summarize(&case, checker, &mut tied.report, reading, report),
        case,
        judged: Some(tied.report),
        own_check: None,
        ties: Some(TiedCheck {
            is_guess_right: tied.is_guess_right,
            do_keys_agree: tied.do_keys_agree,
            blamed_process: tied.blamed_process,
        }),
        question: None,
    })
}

/// Returns a report with the facts about the file, and no result yet.
fn empty_report(case: &InputFile) -> FileReport {
    let mut report = FileReport {
        format: case.subject.format().name(),
        spec: case.judge.name(),
        left_out: case.history.left_out.clone(),
        warning: case.history.truncated.as_ref().map(ToString::to_string),
        ..FileReport::of_files(&case.subject.files)
    };
    case.history.warnings.iter().for_each(|it| report.warn(it));
    report
}

/// Runs a built-in checker, on the streamed form of the history if it can use that.
fn run_checker(
    case: &InputFile,
    checker: Checker,
    reading: &Reading,
    notice: &EarlyNotice,
) -> anyhow::Result<CheckerReport> {
    let (nil, engine, limits) = (reading.nil, reading.engine, reading.limits());
    let on_violation = || notice.give_if_certain(case, checker, reading);
    if let Some(streamed) = &case.streamed
        && let Some(judged) = streamed.judge(checker, nil, engine, &limits, &on_violation)
    {
        return Ok(judged);
    }

    // Use the full history, because only it knows where in the file a malformed operation is.
    let history = case.full_history(reading)?;
    // The checker's explanation uses these names for the clients. It need not also give the event
    // of each transaction, because the report lists their lines in the file.
    let names = ClientNames::of(&case.history).without_events();
    let judged = checker.judge_with_names(&history, nil, engine, limits, names);
    // Fail if a user's model has crashed or misbehaved during the check.
    own::check_model(case, reading)?;
    judged.map_err(read_error)
}

/// Adds a checker's result to a report. A history that tests nothing is unknown, not valid.
fn summarize(
    case: &InputFile,
    checker: Checker,
    judged: &mut CheckerReport,
    reading: &Reading,
    mut report: FileReport,
) -> FileReport {
    if judged.verdict == Conclusion::Valid
        && let Some(reason) = untested_reason(case, checker, judged)
    {
        // Knossos's tests are cut out of longer histories, and Knossos calls such a part valid.
        if case.subject.format() == Format::Knossos && judged.operations > 0 {
            report.warn(reason);
        } else {
            (judged.verdict, judged.reason) = (Conclusion::Unknown, Some(reason.to_owned()));
        }
    }

    let levels = judged.levels.clone();
    FileReport {
        staleness: judged.staleness,
        levels: levels.map(|levels| transactions::session_levels(levels, &case.history)),
        operations: judged.operations,
        keys: judged.keys,
        checker: checker.checker(),
        engine: reading.engine.map(Engine::name),
        verdict: judged.verdict,
        reason: judged.reason.clone(),
        // The reason why this specification was chosen, if the file names none.
        because: case.history.because.clone(),
        ..report
    }
}

/// Checks a failure detector's history again, against the faults recorded in its run's verdict.
fn judge_detection(
    case: &InputFile,
    reading: &Reading,
    report: FileReport,
) -> anyhow::Result<FileReport> {
    let path = case.subject.file().join(VERDICT);
    let (file, saved_verdict) = (path.display(), std::fs::read_to_string(&path));
    let why = "the check needs the faults in this file";
    let saved_verdict = saved_verdict.map_err(|error| usage(format!("{file}: {error}; {why}")))?;
    let check = detection::check_again(&case.history, &saved_verdict);
    let check = check.map_err(|error| usage(format!("{file}: {error:#}")))?;
    let operations = case.history.operations().map_err(read_error)?;
    let keys: BTreeSet<_> = operations.iter().map(|operation| &operation.key).collect();
    let report = FileReport {
        operations: operations.len(),
        keys: keys.len(),
        checker: check.checker,
        verdict: check.verdict,
        reason: check.reason,
        says: check.says,
        witness: check.witness,
        shown: check.shown.map(|shown| format!("{shown}\n")),
        ..report
    };
    let mut report = recorded::compare_with_run(report, &check.about, reading);
    // `again` is the command that repeats this check.
    report.again =
        (report.verdict == Conclusion::Invalid).then(|| reading.to_command(&case.subject.files));
    Ok(report)
}

/// Returns the reason why a history tests nothing, if so. When nothing took effect, any order
/// explains it.
fn untested_reason(
    case: &InputFile,
    checker: Checker,
    judged: &CheckerReport,
) -> Option<&'static str> {
    if judged.operations == 0 {
        return Some("it contains no operations, so there was nothing to check");
    }
    if judged.completed_ok == 0 {
        return Some(NO_SUCCESS);
    }

    let mut succeeded = case
        .history
        .client_events()
        .filter(|it| it.kind == Kind::Ok);
    if matches!(checker, Checker::Converging(_)) && succeeded.all(|it| it.f == "read") {
        return Some("no update succeeded, so the replicas had nothing to agree on");
    }
    None
}
