//! The ways to read a file that it allows.
//!
//! Where a file does not say what something means, it is judged in each way. If all agree, that is
//! the verdict; else the user is told what each would come to, with the line to type.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::{Spec, interrupt};
use tribunal_histories::{Format, History, Kind, Nil, OpenQuestion, Value};
use tribunal_report::witness::WitnessFields;
use tribunal_terminal::exit::{Conclusion, FileQuestion, UsageError, usage};
use tribunal_terminal::output::{joined, shell_flag};
use tribunal_terminal::units::Time;

use super::initial_values::{self, AT_FIRST};
use super::{FileReport, InputFile, Streamed, VerifyArgs, judge_file, load_file, registers};

/// The most readings that are tried, answers in one command line, and lines that are shown.
const READINGS_MAX: usize = 500;
const ANSWERS_MAX: usize = 12;
const LINES_MAX: usize = 6;

/// The time for a reading in which many outcomes are unknown, which can take very long.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maelstrom waits 10 s before its final reads. A gap of less than half of that is taken for a slow
/// client.
const FINAL_PAUSE: Duration = Duration::from_secs(5);

/// A way to read a file.
#[derive(Clone, Debug, Serialize)]
pub struct FlagVerdict {
    /// The flags that say it: `--field`, `--op`, `--outcome`, `--initial`, `--nil` or `--spec`.
    pub flags: String,
    /// The verdict that it gives; none if more is asked then.
    pub verdict: Option<Conclusion>,
}

impl FlagVerdict {
    /// A reading that needs no further flags.
    fn plain(verdict: Option<Conclusion>) -> FlagVerdict {
        let flags = String::new();
        FlagVerdict { flags, verdict }
    }
}

/// Limits the time for the readings of a file, and their number.
#[derive(Debug)]
pub struct ReadingBudget {
    begun: Instant,
    used: AtomicUsize,
}

impl ReadingBudget {
    pub fn start() -> Arc<ReadingBudget> {
        let (begun, used) = (Instant::now(), AtomicUsize::new(0));
        Arc::new(ReadingBudget { begun, used })
    }

    fn take_reading(&self, time: Duration) -> bool {
        self.begun.elapsed() < time && self.used.fetch_add(1, Ordering::Relaxed) < READINGS_MAX
    }
}

/// The result of one answer to a question.
struct AnswerResult {
    flags: String,
    /// Its readings: several if it leads to further questions.
    readings: Vec<FlagVerdict>,
    /// The report, if its verdict depends on nothing else.
    report: Option<FileReport>,
}

fn verdicts(readings: &[FlagVerdict]) -> Vec<Option<Conclusion>> {
    readings.iter().map(|it| it.verdict).collect()
}

/// Whether flags make the outcome of some operations unknown.
fn is_doubt(flags: &str) -> bool {
    flags.contains("=info")
}

/// A file that is judged with the answers to its questions.
struct ReadingExplorer<'a> {
    file: &'a Path,
    /// What was read, and with which flags. A pipe cannot be read again, and a long file should not.
    case: Option<(&'a InputFile, &'a VerifyArgs)>,
    page: Option<&'a PathBuf>,
}

impl ReadingExplorer<'_> {
    fn judge(&self, args: &VerifyArgs, page: Option<&PathBuf>) -> anyhow::Result<FileReport> {
        let mut case = match self.case {
            Some((case, first)) if let Some(same) = registers::reinterpret(case, first, args) => {
                same
            }
            Some((case, _)) if !can_reread(self.file) => {
                let mut history = case.history.clone();
                let judge = args.apply_flags(case.judge, &mut history)?;
                InputFile {
                    programs: case.programs,
                    ..InputFile::new(self.file, history, case.format, judge)
                }
            }
            _ => load_file(self.file, args)?,
        };
        case.page = page.cloned();
        judge_file(&case, args)
    }

    /// The arguments for an answer, unless it cannot be tried or a limit is reached.
    fn args_for(&self, args: &VerifyArgs, flags: &str) -> Option<VerifyArgs> {
        let is_about_values = flags.starts_with("--nil") || flags.starts_with("--initial");
        let depth_max = if is_doubt(flags) { 4 } else { ANSWERS_MAX };
        let can_try = args.budget.iter().all(|it| it.take_reading(args.time()))
            && !interrupt::is_requested()
            && args.tried < depth_max
            && (is_about_values || can_reread(self.file));
        let mut args = args.with_flags(flags).filter(|_| can_try)?;
        if is_doubt(flags) {
            args.timeout = Some(Time(args.time().min(DOUBT_TIMEOUT)));
        }
        Some(args)
    }

    /// Tries an answer, and all answers to the questions that follow. Fails if the file cannot be read
    /// in this way.
    fn try_answer(&self, args: &VerifyArgs, mut flags: String) -> anyhow::Result<AnswerResult> {
        let (mut readings, mut report) = (Vec::new(), None);
        let mut settled = None;
        if let Some(args) = self.args_for(args, &flags) {
            match self.judge(&args, None) {
                Ok(judged) if judged.readings.is_empty() => report = Some(judged),
                Ok(judged) => readings = judged.readings,
                Err(error) if error.is::<UsageError>() => return Err(error),
                Err(error) => {
                    let next = error.downcast_ref::<FileQuestion>();
                    // An answer that cannot be typed, such as one with a line break, leaves the same question.
                    if let Some(next) = next.filter(|it| !it.flags.contains(&flags)) {
                        let results = self.try_each(&args, &next.flags, &|_| false)?;
                        readings = all_readings(&results);
                        settled = self.settle(&args, next, results);
                    }
                }
            }
        }
        if readings.is_empty() {
            readings.push(FlagVerdict::plain(report.as_ref().map(|it| it.verdict)));
        }
        prepend(&flags, &mut readings);

        if let Some((more, best)) = settled {
            flags = format!("{flags} {more}");
            report = Some(best);
        }
        Ok(AnswerResult {
            flags,
            readings,
            report,
        })
    }

    /// The best report with its flags, if all answers to a question give the same verdict.
    fn settle(
        &self,
        args: &VerifyArgs,
        question: &FileQuestion,
        mut results: Vec<AnswerResult>,
    ) -> Option<(String, FileReport)> {
        // One answer to a question that has no other would be a guess.
        if question.is_open_ended || question.flags.len() < 2 {
            return None;
        }

        let verdict = |result: &AnswerResult| result.report.as_ref().map(|report| report.verdict);
        let first = verdict(results.first()?)?;
        // What a lock may do, a semaphore may, too, and what a queue may, one without an order.
        if first == Conclusion::Valid {
            results.retain(|it| !matches!(&*it.flags, "--spec semaphore" | "--spec total-queue"));
        }
        if results.iter().any(|result| verdict(result) != Some(first)) {
            return None;
        }
        self.best_report(args, results)
    }

    /// Tries each answer. Leaves out those that do not fit the file, and fails if none does. Once one
    /// `differs`, a few are enough.
    fn try_each(
        &self,
        args: &VerifyArgs,
        answers: &[String],
        differs: &dyn Fn(&AnswerResult) -> bool,
    ) -> anyhow::Result<Vec<AnswerResult>> {
        let (mut results, mut misfit) = (Vec::new(), None);
        let is_slow = |it: &ReadingBudget| it.begun.elapsed() > DOUBT_TIMEOUT;
        for flags in answers {
            match self.try_answer(args, flags.clone()) {
                Ok(result) => results.push(result),
                Err(error) => misfit = misfit.or(Some(error)),
            }
            let is_enough =
                results.len() >= LINES_MAX - 1 || args.budget.as_deref().is_some_and(is_slow);
            if is_enough && results.iter().any(differs) {
                break;
            }
        }
        misfit.take_if(|_| !results.is_empty());
        misfit.map_or(Ok(results), Err)
    }

    /// The report that explains the most, with its flags and its page; of equal ones the first.
    fn best_report(
        &self,
        args: &VerifyArgs,
        results: Vec<AnswerResult>,
    ) -> Option<(String, FileReport)> {
        let with_flags = |it: AnswerResult| Some((it.flags, it.report?));
        let reports = results.into_iter().rev().filter_map(with_flags);
        let (flags, report) = reports.max_by_key(|(_, report)| report_reach(report))?;
        let draw = |page| self.judge(&args.with_flags(&flags)?, Some(page)).ok();
        let report = self.page.and_then(draw).unwrap_or(report);
        Some((flags, report))
    }
}

fn all_readings(results: &[AnswerResult]) -> Vec<FlagVerdict> {
    results.iter().flat_map(|it| it.readings.clone()).collect()
}

/// How far a proof gets: minus the number of events after the first that no order explains.
fn proof_reach(witness: Option<&serde_json::Value>, operations: usize) -> Option<i64> {
    let last = WitnessFields::of(witness?).end_of_prefix()?;
    Some(last as i64 - 2 * operations as i64)
}

fn report_reach(report: &FileReport) -> Option<i64> {
    proof_reach(report.witness.as_ref(), report.operations)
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
pub fn command_lines(file: &Path, args: &VerifyArgs, readings: &[FlagVerdict]) -> String {
    let (again, has_many) = (args.to_command(file), readings.len() > LINES_MAX);
    let mut readings: Vec<&FlagVerdict> = readings.iter().collect();
    readings.sort_by_key(|it| has_many && is_doubt(&it.flags));
    let mut shown: Vec<&FlagVerdict> = Vec::new();
    for reading in readings {
        let same = shown.iter().filter(|it| it.verdict == reading.verdict);
        let same_max = reading.verdict.map_or(1, |_| LINES_MAX / 2);
        if !has_many || same.count() < same_max && shown.len() < LINES_MAX {
            shown.push(reading);
        }
    }
    shown.retain(|it| !it.flags.is_empty());
    let line = |FlagVerdict { flags, verdict }: &FlagVerdict| {
        let verdict = verdict.map_or(String::new(), |it| format!("{}:", it.word()));
        format!("\n  {verdict:<8} {again} {flags}")
    };
    shown.into_iter().map(line).collect()
}

/// Settles a question about a file that could not be judged without its answer.
pub fn try_answers(
    file: &Path,
    question: FileQuestion,
    page: Option<PathBuf>,
    args: &VerifyArgs,
) -> anyhow::Result<FileReport> {
    if !can_reread(file) {
        return Err(question.into());
    }
    let (case, page, text, answers) = (None, page.as_ref(), &*question.text, &question.flags);
    let explorer = ReadingExplorer { file, case, page };
    let results = explorer.try_each(args, answers, &|_| false)?;
    let readings = all_readings(&results);
    if let Some((flags, mut report)) = explorer.settle(args, &question, results) {
        // The file is named beside it.
        let asked = text.split_once(": ").map_or(text, |(_, it)| it);
        let answer = match readings.len() {
            1 => format!("{asked} Only {flags} fits."),
            _ => format!("{asked} The verdict is the same for each answer."),
        };
        report.warning = Some(joined([answer].iter().chain(&report.warning), " Also, "));
        report.because = None;
        return Ok(report);
    }
    let more = match readings.iter().all(|it| answers.contains(&it.flags)) {
        true => "",
        false => " Each line also answers the questions that would follow.",
    };
    let lines = command_lines(file, args, &readings);
    Err(usage(format!("{text}{more}{lines}")))
}

/// Tries the other ways to read a file. If they differ, the verdict becomes unknown. Returns the report
/// of another way if all are invalid, and that one explains more than the usual one.
pub fn compare(
    case: &InputFile,
    checker: Checker,
    judged: &mut CheckerReport,
    report: &mut FileReport,
    args: &VerifyArgs,
) -> Option<FileReport> {
    let mut questions = match judged.verdict {
        Conclusion::Unknown => return None,
        verdict => open_questions(case, checker, verdict == Conclusion::Valid, args),
    };
    let (file, case, page) = (&*case.file, Some((case, args)), case.page.as_ref());
    let explorer = ReadingExplorer { file, case, page };
    let mut readings = vec![FlagVerdict::plain(Some(judged.verdict))];
    let (mut topics, mut best, mut hint) = (Vec::new(), None, None);
    let mut furthest = proof_reach(judged.witness.as_ref().map(|it| &it.0), judged.operations);
    // Each answer is combined with the usual answers to earlier questions, and with all to later ones.
    while let Some(question) = questions.pop() {
        let earlier = joined(questions.iter().filter_map(|it| it.answers.first()), " ");
        let base = args.with_flags(&earlier).unwrap_or_else(|| args.clone());
        let others = question.answers.get(1..).unwrap_or_default();
        let differs = |it: &AnswerResult| {
            let is_open = question.is_open_ended || it.report.is_none() && topics.is_empty();
            is_open || verdicts(&it.readings) != verdicts(&readings)
        };
        let results = explorer.try_each(&base, others, &differs);
        let mut results = results.unwrap_or_default();
        if question.is_open_ended || results.iter().any(differs) {
            prepend(question.answers.first().map_or("", |it| it), &mut readings);
            readings.extend(all_readings(&results));
            topics.insert(0, question.topic);
            continue;
        }
        // A proof is not better because it doubts some operations.
        results.retain(|it| !is_doubt(&it.flags));
        results.retain(|it| it.report.as_ref().and_then(report_reach) > furthest);
        if topics.is_empty()
            && let Some((flags, mut report)) = explorer.best_report(&base, results)
        {
            furthest = report_reach(&report);
            let why = format!(
                "it is invalid however it is read; this proof is for {flags}, which explains the most"
            );
            report.warning = Some(joined([why].iter().chain(&report.warning), "; "));
            best = Some(report);
        } else if question.topic == AT_FIRST {
            hint = others.last().cloned();
        }
    }
    if topics.is_empty() {
        if let Some(flag) = hint {
            report.warn(format!(
                "it is invalid whatever the keys held at first; {flag} shows what else is wrong"
            ));
        }
        return best;
    }
    let lines = command_lines(file, args, &readings);
    let colon = if lines.is_empty() { "" } else { ":" };
    let reason = format!("it depends on {}{colon}{lines}", topics.join("; and on "));
    (judged.verdict, judged.reason) = (Conclusion::Unknown, Some(reason));
    (judged.witness, judged.unordered, report.readings) = (None, None, readings);
    None
}

/// The questions whose answers may change this verdict.
pub fn open_questions(
    case: &InputFile,
    checker: Checker,
    is_valid: bool,
    args: &VerifyArgs,
) -> Vec<OpenQuestion> {
    use Spec::{CasRegister, Counter, Kv, Log, Register, Set};
    let (history, mut questions) = (&case.history, Vec::new());
    let is_one_of = |specs: &[Spec]| specs.iter().any(|it| checker == Checker::Order(*it));
    // This comes first, because a converging object takes no answers about initial values.
    let may_converge = args.spec.is_none() && is_one_of(&[Counter, Set]);
    if !is_valid && may_converge && has_final_reads(history) {
        let topic = "whether every read must be up to date, or only the final ones";
        let answers = ["", "converging-"].map(|it| format!("--spec {it}{}", checker.name()));
        questions.push(OpenQuestion::new(topic, answers));
    }
    // A header says what values mean, and so do some formats.
    let say_it = [Format::PorcupineKv, Format::Plume, Format::Dbcop];
    let is_foreign = history.because.is_some() && !say_it.contains(&case.format);
    if !is_valid && is_foreign && args.from.is_none() {
        let is_register = is_one_of(&[Register, CasRegister, Kv, Counter]);
        if args.nil.is_none() && is_register && has_unclear_nil(case) {
            let topic = "whether a read of nil found an empty key (initial), or says nothing of the \
                         value, as in Knossos (unknown)";
            questions.push(OpenQuestion::new(topic, ["--nil initial", "--nil unknown"]));
        }
        if args.initial.is_none() && !matches!(checker, Checker::Converging(_)) {
            questions.extend(initial_values::ask_for_values(case, checker));
        }
    }
    let mut ask_meaning = |name: &str, topic: &str, meanings: [&str; 2]| {
        let flag = |meaning| shell_flag("--field", format!("{name}={meaning}"));
        questions.push(OpenQuestion::new(topic, meanings.map(flag)));
    };
    if let Some(name) = &history.request {
        let topic = "whether a request and its retries take effect once, since the store knows their id \
                     again (request_id), or each of them (none)";
        ask_meaning(name, topic, ["request_id", "none"]);
    }
    if let Some(name) = history.numbers.as_ref().filter(|_| is_one_of(&[Log])) {
        let topic = "whether the numbers that appends returned are offsets, or say nothing (none)";
        ask_meaning(name, topic, ["none", "offset"]);
    }
    let applies = |it: &&OpenQuestion| it.if_valid.is_none_or(|it| it == is_valid);
    questions.extend(history.questions.iter().filter(applies).cloned());
    questions
}

/// Whether reads are marked as final. Jepsen's tests of sets mark none, but pause before them.
fn has_final_reads(history: &History) -> bool {
    let last_time = |kind, f: &str| {
        let mut events = history.events.iter();
        Some(events.rfind(|it| it.kind == kind && it.f == f)?.time)
    };
    let pause = last_time(Kind::Invoke, "read")
        .zip(last_time(Kind::Ok, "add"))
        .map(|(read, add)| Duration::from_nanos(read.saturating_sub(add)));
    let is_set = history.because.is_some() && history.header.workload == Spec::Set.name();

    !history.final_reads().is_empty() || is_set && pause >= Some(FINAL_PAUSE)
}

/// Whether a read returned nil, and the file does not say what that means.
fn has_unclear_nil(case: &InputFile) -> bool {
    let history = &case.history;
    if history.header.nil != Nil::Initial || history.says_nothing {
        return false;
    }

    let is_nil_read = |kind, f: &str, value: &Value| {
        kind == Kind::Ok && *value == Value::Null && matches!(f, "read" | "get")
    };
    if let Some(Streamed::Registers(packed)) = &case.streamed {
        let mut ends = packed
            .pairs()
            .iter()
            .filter_map(|pair| Some(packed.view(pair.completed?)));
        return ends.any(|it| is_nil_read(it.kind, it.f, &it.value));
    }
    history
        .client_events()
        .any(|it| is_nil_read(it.kind, &it.f, &it.value))
}
