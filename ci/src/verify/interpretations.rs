//! The ways to read a file that it allows.
//!
//! Where a file does not say what something means, it is judged in each way. If all agree, that is
//! the verdict; else the user is told what each would come to, with the line to type.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::Serialize;
use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::{Spec, interrupt};
use tribunal_histories::{Event, Format, Kind, Nil, OpenQuestion, Value};

use super::infer_spec::client_events;
use super::{
    FileReport, InputFile, VerifyArgs, initial_values, judge_file, load_file, read_again, show,
};
use crate::exit::{Conclusion, FileQuestion, UsageError, usage};
use crate::output::{joined, shell_flag};
use crate::units::Time;

/// The most readings that are tried, answers in one command line, and lines that are shown.
const READINGS_MAX: usize = 500;
const ANSWERS_MAX: usize = 12;
const LINES_MAX: usize = 6;

/// The time for a reading in which many outcomes are unknown, which can take very long.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(10);

/// A way to read a file.
#[derive(Clone, Debug, Serialize)]
pub struct FlagVerdict {
    /// The flags that say it: `--field`, `--op`, `--outcome`, `--initial`, `--nil` or `--spec`.
    pub flags: String,
    /// The verdict that it gives; none if more is asked then.
    pub verdict: Option<Conclusion>,
}

/// The result of one answer to a question.
#[derive(Default)]
struct AnswerResult {
    /// Its readings: several if it leads to further questions.
    readings: Vec<FlagVerdict>,
    /// The report, if it has a verdict that depends on nothing else.
    report: Option<FileReport>,
}

impl AnswerResult {
    fn verdicts(&self) -> Vec<Option<Conclusion>> {
        self.readings.iter().map(|it| it.verdict).collect()
    }
}

/// A file that is judged with the answers to its questions.
struct Explorer<'a> {
    file: &'a Path,
    /// What was read, for a pipe, which cannot be read again.
    case: Option<&'a InputFile>,
    page: Option<&'a PathBuf>,
}

impl Explorer<'_> {
    fn judge(&self, args: &VerifyArgs, page: Option<&PathBuf>) -> anyhow::Result<FileReport> {
        let mut case = match self.case.filter(|_| !can_reread(self.file)) {
            None => load_file(self.file, args, args.checker()?)?,
            Some(case) => {
                let mut history = case.history.clone();
                let judge = args.apply_flags(case.judge, &mut history)?;
                InputFile::new(self.file, history, case.format, judge)
            }
        };
        case.page = page.cloned();
        judge_file(&case, args)
    }

    /// Tries an answer, and all answers to the questions that follow. Fails if the file cannot be read
    /// in this way.
    fn try_answer(&self, args: &VerifyArgs, flags: &str) -> anyhow::Result<AnswerResult> {
        let is_about_values = flags.starts_with("--nil") || flags.starts_with("--initial");
        let has_time = args.tried_since.as_deref().is_none_or(|(since, count)| {
            since.elapsed() < args.time() && count.fetch_add(1, Ordering::Relaxed) < READINGS_MAX
        });
        let has_time = has_time && !interrupt::is_requested();
        let depth_max = if flags.contains("=info") {
            4
        } else {
            ANSWERS_MAX
        };
        let can_try =
            has_time && args.tried < depth_max && (is_about_values || can_reread(self.file));
        let mut args = args.with_flags(flags).filter(|_| can_try);
        if let Some(args) = args.as_mut().filter(|_| flags.contains("=info")) {
            args.timeout = Some(Time(args.time().min(DOUBT_TIMEOUT)));
        }
        let (mut readings, mut report) = (Vec::new(), None);
        match args.as_ref().map(|args| (args, self.judge(args, None))) {
            Some((_, Ok(judged))) if judged.readings.is_empty() => report = Some(judged),
            Some((_, Ok(judged))) => readings = judged.readings,
            Some((_, Err(error))) if error.is::<UsageError>() => return Err(error),
            Some((args, Err(ref error)))
                if let Some(next) = error.downcast_ref::<FileQuestion>() =>
            {
                // An answer that cannot be typed, such as one with a line break, leaves the same question.
                let is_new = !next.flags.iter().any(|it| it == flags);
                let results =
                    self.try_each(args, if is_new { &next.flags } else { &[] }, &|_| false)?;
                readings.extend(results.into_iter().flat_map(|(_, it)| it.readings));
            }
            _ => {}
        }
        if readings.is_empty() {
            let verdict = report.as_ref().map(|it| it.verdict);
            readings.push(FlagVerdict {
                flags: String::new(),
                verdict,
            });
        }
        prepend(flags, &mut readings);
        report.take_if(|it| it.verdict == Conclusion::Unknown);
        Ok(AnswerResult { readings, report })
    }

    /// Tries each answer. Leaves out those that do not fit the file, and fails if none does. Once one
    /// `differs`, a few are enough.
    fn try_each(
        &self,
        args: &VerifyArgs,
        answers: &[String],
        differs: &dyn Fn(&AnswerResult) -> bool,
    ) -> anyhow::Result<Vec<(String, AnswerResult)>> {
        let (mut results, mut misfit) = (Vec::new(), None);
        for flags in answers {
            match self.try_answer(args, flags) {
                Ok(result) => results.push((flags.clone(), result)),
                Err(error) => misfit = misfit.or(Some(error)),
            }
            let is_slow = args
                .tried_since
                .as_ref()
                .is_some_and(|it| it.0.elapsed() > DOUBT_TIMEOUT);
            if (is_slow || results.len() >= LINES_MAX - 1)
                && results.iter().any(|it| differs(&it.1))
            {
                break;
            }
        }
        misfit
            .filter(|_| results.is_empty())
            .map_or(Ok(results), Err)
    }

    /// The report that explains the most, with its page; of equal ones the first.
    fn best_report(
        &self,
        args: &VerifyArgs,
        results: Vec<(String, AnswerResult)>,
    ) -> Option<(String, FileReport)> {
        let reports = results
            .into_iter()
            .filter_map(|(flags, it)| Some((flags, it.report?)));
        let progress = |it: &FileReport| explained(it.witness.as_ref(), it.operations);
        let (flags, report) = reports.rev().max_by_key(|(_, report)| progress(report))?;
        let drawn = self
            .page
            .and_then(|page| self.judge(&args.with_flags(&flags)?, Some(page)).ok());
        Some((flags, drawn.unwrap_or(report)))
    }
}

/// How far a proof gets: minus the number of events after the first that no order explains.
fn explained(witness: Option<&serde_json::Value>, operations: usize) -> Option<i64> {
    Some(witness?["prefix"]["last"].as_i64()? - 2 * operations as i64)
}

fn can_reread(file: &Path) -> bool {
    file.is_file() || file.is_dir()
}

fn prepend(flags: &str, readings: &mut [FlagVerdict]) {
    for reading in readings {
        reading.flags = format!("{flags} {}", reading.flags).trim().to_owned();
    }
}

/// Each way on a line that can be typed. Of many, the first few with each verdict.
fn command_lines(file: &Path, args: &VerifyArgs, readings: &[FlagVerdict]) -> String {
    let again = format!("{}{}", show::command(file), args.to_flags());
    let is_doubt = |it: &&FlagVerdict| readings.len() > LINES_MAX && it.flags.contains("=info");
    let (doubts, mut readings): (Vec<_>, Vec<_>) = readings.iter().partition(is_doubt);
    readings.extend(doubts);
    let is_early = |(at, it): &(usize, &FlagVerdict)| {
        let same = readings[..*at]
            .iter()
            .filter(|other| other.verdict == it.verdict);
        readings.len() <= LINES_MAX
            || same.count()
                < if it.verdict.is_some() {
                    LINES_MAX / 2
                } else {
                    1
                }
    };
    let line = |(_, reading): (usize, &FlagVerdict)| {
        let verdict = reading
            .verdict
            .map(|it| format!("{}:", it.word()))
            .unwrap_or_default();
        format!("\n  {verdict:<8} {again} {}", reading.flags)
    };
    let shown = readings
        .iter()
        .copied()
        .enumerate()
        .filter(is_early)
        .take(LINES_MAX);
    shown
        .filter(|(_, it)| !it.flags.is_empty())
        .map(line)
        .collect()
}

/// Settles a question about a file that could not be judged without its answer.
pub fn try_answers(
    file: &Path,
    question: FileQuestion,
    page: Option<&PathBuf>,
    args: &VerifyArgs,
) -> anyhow::Result<FileReport> {
    if !can_reread(file) {
        return Err(question.into());
    }
    let explorer = Explorer {
        file,
        case: None,
        page,
    };
    let mut results = explorer.try_each(args, &question.flags, &|_| false)?;
    let readings: Vec<FlagVerdict> = results
        .iter()
        .flat_map(|(_, it)| it.readings.clone())
        .collect();
    // What a lock may do, a semaphore may, too, and what a queue may, one without an order.
    if readings
        .first()
        .is_some_and(|it| it.verdict == Some(Conclusion::Valid))
    {
        results.retain(|it| !matches!(&*it.0, "--spec semaphore" | "--spec total-queue"));
    }
    let is_same =
        |(_, it): &(_, AnswerResult)| it.report.is_some() && it.verdicts() == [readings[0].verdict];
    // One answer to a question that has no other would be a guess.
    let is_settled =
        !question.is_open_ended && question.flags.len() > 1 && results.iter().all(is_same);
    let Some((flags, report)) = is_settled
        .then(|| explorer.best_report(args, results))
        .flatten()
    else {
        let has_more = readings
            .iter()
            .any(|it| !question.flags.contains(&it.flags));
        let more = if has_more {
            " Each line also answers the questions that would follow."
        } else {
            ""
        };
        return Err(usage(
            question.text + more + &command_lines(file, args, &readings),
        ));
    };
    // The file is named beside it.
    let asked = question
        .text
        .split_once(": ")
        .map_or(&*question.text, |(_, it)| it);
    let answer = match readings.len() {
        1 => format!("{asked} Only {flags} fits."),
        _ => format!("{asked} The verdict is the same for each answer."),
    };
    let warning = Some(joined([answer].iter().chain(&report.warning), " Also, "));
    Ok(FileReport {
        because: None,
        warning,
        ..report
    })
}

/// What several ways to read a file come to.
pub enum Agreement {
    /// They differ: on what the verdict depends, and what each gives.
    Differ(String, Vec<FlagVerdict>),
    /// They agree, and this says where to see more.
    Agree(String),
    /// All are invalid, and this one explains more than the usual one.
    BetterProof(Box<FileReport>),
}

/// What a file comes to that may be read in other ways, if that matters.
pub fn compare(
    case: &InputFile,
    checker: Checker,
    judged: &CheckerReport,
    args: &VerifyArgs,
) -> Option<Agreement> {
    let mut questions = Vec::new();
    match judged.verdict {
        Conclusion::Unknown => return None,
        Conclusion::Valid => {}
        Conclusion::Invalid => {
            questions.extend(ambiguous_nil(case, checker, args));
            questions.extend(ambiguous_initial(case, checker, args));
            questions.extend(ambiguous_convergence(case, checker, args));
        }
    }
    questions.extend(ambiguous_retries(case));
    questions.extend(ambiguous_offsets(case, checker));
    let is_valid = judged.verdict == Conclusion::Valid;
    let of_file = case
        .history
        .questions
        .iter()
        .filter(|it| it.if_valid.is_none_or(|it| it == is_valid));
    questions.extend(of_file.cloned());

    let explorer = Explorer {
        file: &case.file,
        case: Some(case),
        page: case.page.as_ref(),
    };
    let verdict = Some(judged.verdict);
    let mut readings = vec![FlagVerdict {
        flags: String::new(),
        verdict,
    }];
    let (mut topics, mut best) = (Vec::new(), None);
    let mut progress = explained(judged.witness.as_ref().map(|it| &it.0), judged.operations);
    // Each answer is combined with the usual answers to earlier questions, and with all to later ones.
    while let Some(question) = questions.pop() {
        let earlier = joined(questions.iter().filter_map(|it| it.answers.first()), " ");
        let base = args.with_flags(&earlier).unwrap_or_else(|| args.clone());
        let others = question.answers.get(1..).unwrap_or_default();
        let usual: Vec<_> = readings.iter().map(|it| it.verdict).collect();
        let is_same = |it: &AnswerResult| {
            it.verdicts() == usual && (it.report.is_some() || !topics.is_empty())
        };
        let differs = |it: &AnswerResult| question.is_open_ended || !is_same(it);
        let mut results = explorer
            .try_each(&base, others, &differs)
            .unwrap_or_default();
        if question.is_open_ended || results.iter().any(|(_, it)| differs(it)) {
            prepend(question.answers.first().map_or("", |it| it), &mut readings);
            readings.extend(results.into_iter().flat_map(|(_, it)| it.readings));
            topics.insert(0, question.topic);
            continue;
        }
        // A proof is not better because it doubts some operations.
        let further = |it: &FileReport| explained(it.witness.as_ref(), it.operations) > progress;
        results.retain(|(flags, it)| {
            !flags.contains("=info") && it.report.as_ref().is_some_and(further)
        });
        if let Some((flags, mut report)) = explorer
            .best_report(&base, results)
            .filter(|_| topics.is_empty())
        {
            progress = explained(report.witness.as_ref(), report.operations);
            let why = format!(
                "it is invalid however it is read; this proof is for {flags}, which explains the most"
            );
            report.warning = Some(joined([why].iter().chain(&report.warning), "; "));
            best = Some(Agreement::BetterProof(Box::new(report)));
        } else if let (AT_FIRST, Some(last), None) = (&*question.topic, others.last(), &best) {
            best = Some(Agreement::Agree(format!(
                "it is invalid whatever the keys held at first; {last} shows what else is wrong"
            )));
        }
    }
    if topics.is_empty() {
        return best;
    }
    let (topics, lines) = (
        topics.join("; and on "),
        command_lines(&case.file, args, &readings),
    );
    let colon = if lines.is_empty() { "" } else { ":" };
    Some(Agreement::Differ(
        format!("it depends on {topics}{colon}{lines}"),
        readings,
    ))
}

/// Whether a file leaves open what its values mean: those with a header say it.
fn is_foreign(case: &InputFile) -> bool {
    let say_it = [Format::PorcupineKv, Format::Plume, Format::Dbcop];
    case.history.because.is_some() && !say_it.contains(&case.format)
}

/// A register that is refuted since a read of nothing found something.
fn ambiguous_nil(case: &InputFile, checker: Checker, args: &VerifyArgs) -> Option<OpenQuestion> {
    let found_nothing = |event: &Event| {
        event.kind == Kind::Ok && event.value == Value::Null && matches!(&*event.f, "read" | "get")
    };
    let is_open = args.nil.is_none()
        && args.from.is_none()
        && matches!(
            checker,
            Checker::Order(Spec::Register | Spec::CasRegister | Spec::Kv | Spec::Counter)
        )
        && is_foreign(case)
        && case.history.header.nil == Nil::Initial
        && !case.history.says_nothing
        && client_events(&case.history).any(found_nothing);
    let topic = "whether a read of nil found an empty key (initial), or says nothing of the value, as in \
                 Knossos (unknown)";
    is_open.then(|| OpenQuestion::new(topic, ["--nil initial", "--nil unknown"]))
}

const AT_FIRST: &str = "what the keys held at first";

/// An object that is refuted though it may have held something at first.
fn ambiguous_initial(
    case: &InputFile,
    checker: Checker,
    args: &VerifyArgs,
) -> Option<OpenQuestion> {
    let is_said = args.initial.is_some() || args.from.is_some();
    if is_said || !is_foreign(case) {
        return None;
    }
    let whole = case.transactions.as_ref().map(|_| read_again(case, args));
    let whole = whole.transpose().ok()?;
    let flags = initial_values::candidate_flags(whole.as_ref().unwrap_or(&case.history), checker)?;
    let usual = &case.history.header.initial;
    let usual = shell_flag("--initial", usual.to_string());
    Some(OpenQuestion::new(
        AT_FIRST,
        [usual].into_iter().chain(flags),
    ))
}

/// A counter or a set whose last reads are marked as final.
fn ambiguous_convergence(
    case: &InputFile,
    checker: Checker,
    args: &VerifyArgs,
) -> Option<OpenQuestion> {
    let may_converge = matches!(checker, Checker::Order(Spec::Counter | Spec::Set));
    let is_open = may_converge && args.spec.is_none() && !case.history.final_reads().is_empty();
    let topic = "whether every read must be up to date, or only those that are marked as final";
    let answers = ["", "converging-"].map(|it| format!("--spec {it}{}", checker.name()));
    is_open.then(|| OpenQuestion::new(topic, answers))
}

/// Requests that have the id of an earlier one.
fn ambiguous_retries(case: &InputFile) -> Option<OpenQuestion> {
    let name = case.history.request.as_ref()?;
    let flag = |what: &str| shell_flag("--field", format!("{name}={what}"));
    let topic = "whether a request and its retries take effect once, since the store knows their id \
                 again (request_id), or each of them (none)";
    Some(OpenQuestion::new(topic, ["request_id", "none"].map(flag)))
}

/// A log whose appends returned numbers.
fn ambiguous_offsets(case: &InputFile, checker: Checker) -> Option<OpenQuestion> {
    let name = case.history.numbers.as_ref()?;
    let flag = |what: &str| shell_flag("--field", format!("{name}={what}"));
    let topic = "whether the numbers that appends returned are offsets, or say nothing (none)";
    (checker == Checker::Order(Spec::Log))
        .then(|| OpenQuestion::new(topic, ["none", "offset"].map(flag)))
}
