//! `tribunal verify`: checks recorded histories.
//!
//! A history is a file, or the folder of a run, whose own verdict is shown too. Every file is read
//! before the first is checked, so that a mistyped name shows at once. If one cannot be read, the
//! others are checked all the same, but there is no joint verdict.
//!
//! | module | holds |
//! |---|---|
//! | [`joint`] | the joint verdict, and files that cannot be read |
//! | [`certificate`] | orders that prove the level of transactions |
//! | [`clients`] | the names that a file has for its clients |
//! | [`initial_values`] | what the keys held at first |
//! | [`infer_spec`] | the specification of a file that does not name one, and questions |
//! | [`outside_accounts`] | transfers that leave a bank |
//! | [`own_writes`] | transactions that do not see their own writes |
//! | [`transactions_only`] | files that contain only transactions |
//! | [`pages`] | the pages of refuted histories |
//! | [`interpretations`] | files that can be read in several ways |
//! | [`recorded`] | the verdict of a run, from its folder |
//! | [`sessions`] | files with the order of each session, but without times |
//! | [`show`] | the report for the terminal |
//! | [`trace`] | the actions of nodes, compared with their machine |
//! | [`progress`] | progress and Ctrl-C |

mod certificate;
mod clients;
mod infer_spec;
mod initial_values;
mod interpretations;
mod joint;
mod outside_accounts;
mod own_writes;
mod pages;
mod progress;
mod recorded;
mod sessions;
mod show;
mod trace;
mod transactions_only;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use clap::Parser;
use serde::Serialize;
use serde_json::Value as Json;
use tribunal_checker::consistency::{Property, Staleness};
use tribunal_checker::transactions::Levels;
use tribunal_checker::{Engine, Limits, Resource, Spec};
use tribunal_histories::transactions::Transactions;
use tribunal_histories::{
    FailedCas, Format, History, HistoryError, LimitReached, Nil, ReadOptions as Limited, Value,
};

use self::infer_spec::FilePrompt;
use self::initial_values::InitialArg;
use self::interpretations::{Agreement, FlagVerdict, ReadingBudget};
use self::joint::{FileErrors, JointReport, joint_report, print_report};
use self::recorded::RecordedRun;
use crate::campaign::checks::detection;
use crate::campaign::folder::{VERDICT, level_of};
use crate::exit::{Conclusion, FileQuestion, usage};
use crate::input::{self, read_error};
use crate::output::{self, shell_flag, shell_words};
use crate::units::{Size, Time};
use crate::workload::{self, Judge};
use crate::{diagnosis, lookup, oom};
use tribunal_checker::checkers::{Checker, of_transactions};

/// How long an order is searched for, where nobody says.
const TIMEOUT: Duration = Duration::from_secs(300);

/// How many bytes the search may hold, where nobody says.
const MEMORY: usize = 4 << 30;

/// What can be asked of `tribunal verify`.
#[derive(clap::Args, Clone, Debug)]
pub struct VerifyArgs {
    /// Histories to check: files, run folders, or `-` for standard input
    #[arg(required = true, value_name = "FILE|RUN")]
    pub files: Vec<PathBuf>,
    /// Check this specification of each key, or of all keys together; `tribunal list specs` shows
    /// all [default: by the workload in the file's header]
    #[arg(long, value_name = "SPEC")]
    pub spec: Option<String>,
    /// Check this isolation level of transactions or of a bank, such as read-committed,
    /// snapshot-isolation or serializable; `tribunal list levels` shows all [default: for a run, the
    /// level that it was checked at; else strict-serializable]
    #[arg(long, value_name = "LEVEL", conflicts_with = "spec")]
    pub level: Option<String>,
    /// With --spec k-atomicity: let a read return any of the N newest values [default: 1, which is
    /// linearizability]
    #[arg(long, value_name = "N")]
    pub staleness: Option<NonZeroUsize>,
    /// Allow overdrawn accounts in a bank
    #[arg(long)]
    pub negative_balances: bool,
    /// Check what the nodes of a run did instead, from the traces that `tribunal run --trace` records
    #[arg(long, conflicts_with_all = ["spec", "level", "staleness", "negative_balances", "from", "nil", "failed_cas", "initial", "engine", "outcome", "op", "field", "as_written", "duplicates", "timeout", "memory", "order", "as_numbers", "html", "certificate"])]
    pub trace: bool,
    /// The format of the files [default: detected for each file]
    #[arg(long, value_parser = input::format_parser(), value_name = "FORMAT")]
    pub from: Option<Format>,
    /// What a read that returned nil found: the initial value, or a value that is unknown [default: by the
    /// file's header, else initial]
    #[arg(long, value_parser = ["initial", "unknown"], value_name = "MEANING")]
    pub nil: Option<String>,
    /// What a failed cas means: it never happened (fail), or it found another value than its old one
    /// (observed)
    /// [default: by the file's header, else fail]
    #[arg(long, value_parser = ["fail", "observed"], value_name = "MEANING")]
    pub failed_cas: Option<String>,
    /// What the keys held at first, as JSON: one value, or {"key": value, …}; `unknown` if the store was
    /// in use before; for a bank, {"account": balance, …} [default: by the file's header, else null]
    #[arg(long, value_name = "VALUE", allow_negative_numbers = true)]
    pub initial: Option<InitialArg>,
    /// Use only this search engine, to compare engines; `tribunal list engines` shows all [default:
    /// the most suitable ones]
    #[arg(long, value_name = "ENGINE")]
    pub engine: Option<String>,
    #[command(flatten)]
    pub meanings: input::MeaningArgs,
    /// Give up on a file after this time, once for reading it and once for checking it [default: 5m]
    #[arg(long, value_name = "TIME")]
    pub timeout: Option<Time>,
    /// Give up on a file if reading or checking it takes more memory than this [default: 4GiB]
    #[arg(long, value_name = "SIZE")]
    pub memory: Option<Size>,
    /// If the times in a file go back, order its events by line (file) or by time [default: by time if the
    /// file consists of several logs in a row]
    #[arg(long, value_parser = ["file", "time"], value_name = "ORDER")]
    pub order: Option<String>,
    /// Assume that transactions do not see their own writes
    #[arg(long)]
    pub own_writes_unseen: bool,
    /// Treat text that contains a number, such as "1", as that number, in keys and values
    #[arg(long)]
    pub as_numbers: bool,
    /// Write an order of the transactions that proves their isolation level to this file
    #[arg(long, value_name = "FILE")]
    pub certificate: Option<PathBuf>,
    /// Draw the violation on a page, in this file; for several histories, in this folder
    #[arg(long, value_name = "PATH")]
    pub html: Option<PathBuf>,
    /// How many answers were tried to come here, where several ways to read a file are compared.
    #[arg(skip)]
    pub tried: usize,
    /// Shared by all ways that follow from the first answer.
    #[arg(skip)]
    pub budget: Option<Arc<ReadingBudget>>,
}

/// What was concluded about one.
#[derive(Debug, Default, Serialize)]
struct FileReport {
    file: PathBuf,
    /// How it is written.
    format: &'static str,
    operations: usize,
    keys: usize,
    spec: &'static str,
    checker: &'static str,
    /// What alone looked for an order, if that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    engine: Option<&'static str>,
    verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// The ways to read it, where the verdict depends on that.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    readings: Vec<FlagVerdict>,
    /// What is wrong, in a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    says: Option<String>,
    seconds: f64,
    witness: Option<Json>,
    /// What shows the same of other keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    others: Vec<Json>,
    /// All keys that are known to have no order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    broken_keys: Vec<Value>,
    /// How stale reads are, where that is asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    staleness: Option<Staleness>,
    /// Of transactions, the strongest levels that hold and the weakest that do not, as far as
    /// that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    levels: Option<Levels>,
    /// The witness for people.
    #[serde(skip)]
    shown: Option<String>,
    /// The witness as a page to look at.
    #[serde(skip_serializing_if = "Option::is_none")]
    page: Option<PathBuf>,
    /// What the run concluded whose folder this is.
    #[serde(skip_serializing_if = "Option::is_none")]
    recorded: Option<RecordedRun>,
    /// What was typed to judge it so.
    #[serde(skip)]
    typed: String,
    /// The flags that give it more time and memory, where that could tell more.
    #[serde(skip)]
    limited: Option<String>,
    /// Why it was taken for that, where the file does not say it.
    #[serde(skip_serializing_if = "Option::is_none")]
    because: Option<String>,
    /// Fields that nobody knows, and that did not count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_out: Vec<String>,
    /// Why the verdict says less than it seems to.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

impl FileReport {
    /// What is known of a file before it is judged.
    fn new(file: &Path, args: &VerifyArgs) -> FileReport {
        FileReport {
            file: file.to_owned(),
            format: args.from.map_or("–", Format::name),
            spec: "–",
            checker: "–",
            typed: args.to_flags(),
            ..FileReport::default()
        }
    }
}

/// A history that was read, and what to judge it by.
struct InputFile {
    file: PathBuf,
    history: History,
    /// Its operations, where they were read without a history: it has no events then.
    transactions: Option<Transactions>,
    /// How it is written.
    format: Format,
    judge: Judge,
    /// Where its page goes, if one is asked for.
    page: Option<PathBuf>,
}

impl InputFile {
    fn new(file: &Path, history: History, format: Format, judge: Judge) -> InputFile {
        InputFile {
            file: file.to_owned(),
            history,
            transactions: None,
            format,
            judge,
            page: None,
        }
    }
}

/// Judges the histories and prints what was concluded.
pub fn run(args: VerifyArgs, format: output::OutputFormat) -> anyhow::Result<Conclusion> {
    if args.trace {
        return trace::run(&args.files, format);
    }
    let begun = Instant::now();
    let checker = args.checker()?;
    args.engine()?;
    certificate::check(&args)?;
    oom::report_as_unknown(format);
    let mut set_aside = FileErrors::default();
    let mut cases = Vec::new();
    let html = args.html.as_deref();
    let pages = html.map(|html| pages::targets(html, &args.files));
    let pages = pages.transpose()?.unwrap_or_default();
    // What took too long to read has its report already.
    let mut unread = Vec::new();
    for (number, file) in args.files.iter().enumerate() {
        let page = pages.get(number).cloned();
        let read = match load_file(file, &args, checker) {
            Err(error) if let Some(&HistoryError::Ended { ended, .. }) = error.downcast_ref() => {
                unread.push(cut_short_report(file, ended, &args));
                continue;
            }
            Err(error) => error.downcast::<FileQuestion>().map(Err),
            Ok(case) => Ok(Ok(InputFile { page, ..case })),
        };
        cases.extend(set_aside.catch_error(file, read).map(|it| (number, it)));
    }
    // A file that cannot be judged without an answer is judged with each, after the others.
    cases.sort_by_key(|(_, case)| case.is_err());
    let names: Vec<&Path> = cases.iter().map(|(at, _)| &*args.files[*at]).collect();
    let mut files = progress::show_during(&names, |current| {
        let mut files = Vec::new();
        for (done, (number, case)) in cases.iter().enumerate() {
            current.store(done, Ordering::Relaxed);
            let (file, page) = (names[done], pages.get(*number));
            files.extend(set_aside.catch_panic(file, || match case {
                Ok(case) => judge_file(case, &args),
                Err(question) => interpretations::try_answers(file, question, page, &args),
            }));
        }
        anyhow::Ok(files)
    })?;
    files.extend(unread);
    let report = joint_report(begun, files, |file| (file.verdict, file.reason.as_ref()));
    let rows =
        |files: &[FileReport]| format!("{}\n{}", show::files(files), show::pages(files, html));
    let shown = |report: &JointReport<FileReport>| show::report(report, html);
    print_report(format, &report, &set_aside, shown, rows)
}

fn load_file(
    file: &Path,
    args: &VerifyArgs,
    checker: Option<Checker>,
) -> anyhow::Result<InputFile> {
    let (path, again) = (&input::history_path(file, "verify")?, args.to_command(file));
    let prompt = FilePrompt { path, again };
    let case = match transactions_only::read(file, &prompt, args, checker)? {
        Some(case) => case,
        None => load_history(file, &prompt, args, checker)?,
    };
    let case = sessions::adapt_level(case, args)?;
    Ok(match args.own_writes_unseen {
        true => own_writes::put_reads_first(case),
        false => case,
    })
}

fn load_history(
    file: &Path,
    prompt: &FilePrompt,
    args: &VerifyArgs,
    checker: Option<Checker>,
) -> anyhow::Result<InputFile> {
    let FilePrompt { path, again } = prompt;
    let (mut history, format) = input::read(path, args.from, args.read_options(), again)?;
    if args.tried == 0 {
        input::print_notes(&history, path);
    }
    infer_spec::order_events(&mut history, args.order.as_deref(), prompt)?;
    let warning = infer_spec::unify_numbers(&mut history, args.as_numbers);
    history.warnings.extend(warning);
    infer_spec::ask_about_size(&history, prompt)?;
    let judge = judge_for(checker, &mut history, prompt)?;
    infer_spec::adapt_operations(judge, &mut history)?;
    infer_spec::ask_clients(judge, &history, prompt)?;
    if judge == Judge::Detection && !file.is_dir() {
        refuse!(
            "{}: a failure detector is checked against the faults of its run; pass the run's folder",
            path.display()
        );
    }
    let judge = args.apply_flags(judge, &mut history)?;
    let is_semaphore = judge == Judge::History(Checker::Order(Spec::Semaphore));
    if is_semaphore && history.header.initial == Value::Null {
        let question = "the initial number of permits is unknown; is it 1?";
        return Err(prompt.ask(question, ["--initial 1"]).into());
    }
    if matches!(judge, Judge::History(Checker::Bank { .. })) {
        outside_accounts::add_to_reads(&mut history);
    }
    Ok(InputFile::new(file, history, format, judge))
}

/// The judge of a history: the requested one, or by its header or its operations, at the level of
/// its run. Refuses a level that does not apply to its workload.
fn judge_for(
    checker: Option<Checker>,
    history: &mut History,
    prompt: &FilePrompt,
) -> anyhow::Result<Judge> {
    let judge = match checker {
        Some(checker) => Judge::History(checker.meant_for(history)),
        None => {
            let judge = infer_spec::infer_judge(history, prompt)?;
            level_of(prompt.path).map_or(judge, |level| judge.at_level(&level))
        }
    };
    let mut entries = workload::WORKLOADS.iter();
    let entry = entries.find(|entry| entry.name == history.header.workload);
    match (judge, entry) {
        (Judge::History(checker), Some(it)) if let Some(why) = it.level_error(checker) => {
            Err(usage(why))
        }
        _ => Ok(judge),
    }
}

impl VerifyArgs {
    /// What is to judge every file, if that is said.
    fn checker(&self) -> anyhow::Result<Option<Checker>> {
        match (&self.spec, &self.level) {
            (Some(name), _) => lookup::specification(name).map(Some),
            (None, Some(name)) => lookup::level(name).map(Some),
            (None, None) => Ok(None),
        }
    }

    /// The only engine that is to look for an order, if one is named.
    fn engine(&self) -> anyhow::Result<Option<Engine>> {
        let Some(name) = &self.engine else {
            return Ok(None);
        };
        // An engine that there was is named still.
        let engine = name.parse().ok();
        let found = || lookup::find("engine", name, &Engine::ALL, |it| it.name()).copied();
        engine.map_or_else(found, Ok).map(Some)
    }

    /// Lets flags about values outrank the header, and refuses those that do not apply to `judge`.
    fn apply_flags(&self, mut judge: Judge, history: &mut History) -> anyhow::Result<Judge> {
        let checker = match judge {
            Judge::History(checker) => Some(checker),
            Judge::Detection => None,
        };
        let spec = match checker {
            Some(Checker::Order(spec)) => Some(spec),
            _ => None,
        };
        let is_level = matches!(checker, Some(Checker::Level(_)));
        let is_bank = matches!(checker, Some(Checker::Bank { .. }));
        let is_txn = is_level || spec == Some(Spec::MultiRegister);
        let has_keys =
            is_level || spec.is_some() || matches!(checker, Some(Checker::Weaker { .. }));
        let is_stale = checker.is_some_and(|it| it.name() == Property::KAtomicity.name());
        let may_be_unknown = spec.is_none_or(Spec::has_unknown_values);
        let is_unknown = self.nil() == Some(Nil::Unknown);
        let has_conditions = spec.is_some_and(Spec::has_conditions);
        let misplaced = match self {
            _ if self.staleness.is_some() && !is_stale => "--staleness is about k-atomicity",
            _ if self.negative_balances && !is_bank => "--negative-balances is about banks",
            _ if self.engine.is_some() && spec.is_none() => {
                "--engine is about the search for an order"
            }
            _ if self.certificate.is_some() && !is_level => "--certificate is about transactions",
            _ if self.own_writes_unseen && !is_txn => "--own-writes-unseen is about transactions",
            _ if self.nil.is_some() && !has_keys => "--nil is about reads of single keys",
            _ if is_unknown && !may_be_unknown => {
                "--nil unknown is about values that a read returns"
            }
            _ if self.failed_cas.is_some() && !has_conditions => {
                "--failed-cas is about conditional operations such as cas"
            }
            _ if self.initial.is_some() && !has_keys && !is_bank => {
                "--initial is about initial values"
            }
            _ => "",
        };
        if !misplaced.is_empty() {
            let name = judge.name();
            refuse!("{misplaced}, but the history is checked as {name}");
        }
        match &mut judge {
            Judge::History(Checker::Weaker { staleness, .. }) => {
                *staleness = self.staleness.map_or(*staleness, NonZeroUsize::get);
            }
            Judge::History(Checker::Bank { overdrafts, .. }) => {
                *overdrafts = self.negative_balances
            }
            _ => {}
        }
        match self.failed_cas.as_deref() {
            Some("fail") => history.header.failed_cas = FailedCas::Fail,
            Some(_) => history.header.failed_cas = FailedCas::Observed,
            None => {}
        }
        if let (Some(initial), Some(checker)) = (&self.initial, checker) {
            initial_values::apply(history, initial, checker).map_err(usage)?;
        }
        if spec == Some(Spec::Counter) && !is_unknown {
            initial_values::fill_nil_counts(history);
        }
        Ok(judge)
    }

    /// What a read of nil means, if that is said.
    fn nil(&self) -> Option<Nil> {
        Some(match self.nil.as_deref()? {
            "initial" => Nil::Initial,
            _ => Nil::Unknown,
        })
    }

    fn time(&self) -> Duration {
        self.timeout.map_or(TIMEOUT, |time| time.0)
    }

    fn memory(&self) -> usize {
        self.memory
            .map_or(MEMORY, |size| usize::try_from(size.0).unwrap_or(usize::MAX))
    }

    /// The same with more flags, as if they had been typed: one of several ways to read a file.
    fn with_flags(&self, flags: &str) -> Option<VerifyArgs> {
        #[derive(clap::Parser)]
        struct Line {
            #[command(flatten)]
            args: VerifyArgs,
        }
        let typed = shell_words(flags).into_iter().filter(|it| !it.is_empty());
        let words = ["verify", "-"].map(str::to_owned).into_iter().chain(typed);
        let more = Line::try_parse_from(words).ok()?.args;
        Some(VerifyArgs {
            spec: more.spec.or(self.spec.clone()),
            nil: more.nil.or(self.nil.clone()),
            initial: more.initial.or(self.initial.clone()),
            order: more.order.or(self.order.clone()),
            meanings: self.meanings.clone().merge(more.meanings),
            certificate: None,
            html: None,
            tried: self.tried + 1,
            budget: Some(self.budget.clone().unwrap_or_else(ReadingBudget::start)),
            ..self.clone()
        })
    }

    fn read_options(&self) -> Limited {
        Limited {
            time: Some(self.time()),
            memory: Some(self.memory()),
            ..self.meanings.read_options()
        }
    }

    /// The flags that give more of the resource that ran out, or of both if that is unknown.
    fn higher_limits(&self, ran_out: Option<Resource>) -> String {
        let time = match ran_out {
            Some(Resource::Memory) => self.timeout,
            _ => Some(Time(self.time().saturating_mul(12))),
        };
        let memory = match ran_out {
            Some(Resource::Time) => self.memory,
            _ => Some(Size((self.memory() as u64).saturating_mul(4))),
        };
        let time = time.map(|time| format!(" --timeout {time}"));
        let memory = memory.map(|memory| format!(" --memory {memory}"));
        time.into_iter().chain(memory).collect()
    }

    /// The command that checks a file with the same flags.
    fn to_command(&self, file: &Path) -> String {
        show::command(file) + &self.to_flags()
    }

    /// The flags that decide a verdict, as they were typed.
    fn to_flags(&self) -> String {
        let once = [
            ("--spec", self.spec.clone()),
            ("--level", self.level.clone()),
            ("--staleness", self.staleness.map(|it| it.to_string())),
            ("--engine", self.engine.clone()),
            ("--from", self.from.map(|from| from.name().to_owned())),
            ("--nil", self.nil.clone()),
            ("--failed-cas", self.failed_cas.clone()),
            ("--initial", self.initial.as_ref().map(ToString::to_string)),
            ("--order", self.order.clone()),
        ];
        let mut typed = String::new();
        for (flag, value) in once {
            typed.extend(value.map(|value| format!(" {}", shell_flag(flag, value))));
        }
        typed += &self.meanings.to_flags();
        for (flag, is_given) in [
            ("--negative-balances", self.negative_balances),
            ("--own-writes-unseen", self.own_writes_unseen),
            ("--as-numbers", self.as_numbers),
        ] {
            typed.extend(is_given.then(|| format!(" {flag}")));
        }
        typed
    }
}

fn judge_file(case: &InputFile, args: &VerifyArgs) -> anyhow::Result<FileReport> {
    match case.judge {
        Judge::History(checker) => judge_history(case, checker, args),
        Judge::Detection => judge_detection(case, args),
    }
}

/// What is said of a file that was not read to its end.
fn cut_short_report(file: &Path, ended: LimitReached, args: &VerifyArgs) -> FileReport {
    let resource = match ended {
        LimitReached::Time(_) => Resource::Time,
        LimitReached::Memory(_) => Resource::Memory,
    };
    FileReport {
        reason: Some(ended.to_string()),
        limited: Some(args.higher_limits(Some(resource))),
        ..FileReport::new(file, args)
    }
}

/// Holds a run's history against its faults once more.
fn judge_detection(case: &InputFile, args: &VerifyArgs) -> anyhow::Result<FileReport> {
    let begun = Instant::now();
    let path = case.file.join(VERDICT);
    let (file, kept) = (path.display(), std::fs::read_to_string(&path));
    let why = "the check needs the faults in this file";
    let kept = kept.map_err(|error| usage(format!("{file}: {error}; {why}")))?;
    let check = detection::check_again(&case.history, &kept);
    let mut check = check.map_err(|error| usage(format!("{file}: {error:#}")))?;
    let recorded = RecordedRun::read(&case.file, check.verdict);
    let operations = case.history.operations().map_err(read_error)?;
    if let Some(recorded) = &recorded {
        let seen = check.says.as_ref().unwrap_or(&check.about);
        recorded.excuse(&mut check.verdict, &mut check.reason, seen);
        recorded.check_count(operations.len(), &mut check.verdict, &mut check.reason);
    }
    let keys: BTreeSet<_> = operations.iter().map(|operation| &operation.key).collect();
    Ok(FileReport {
        format: case.format.name(),
        operations: operations.len(),
        keys: keys.len(),
        spec: Judge::Detection.name(),
        checker: check.checker,
        reason: check.reason,
        says: check.says,
        seconds: begun.elapsed().as_secs_f64(),
        witness: check.witness,
        shown: check.shown.map(|shown| format!("{shown}\n")),
        recorded,
        verdict: check.verdict,
        left_out: case.history.left_out.clone(),
        warning: case.history.truncated.as_ref().map(ToString::to_string),
        ..FileReport::new(&case.file, args)
    })
}

/// The whole history of a file of which only the transactions were kept.
fn read_again(case: &InputFile, args: &VerifyArgs) -> anyhow::Result<History> {
    let path = input::history_path(&case.file, "verify")?;
    let again = show::command(&case.file);
    Ok(input::read(&path, args.from, args.read_options(), &again)?.0)
}

fn judge_history(
    case: &InputFile,
    checker: Checker,
    args: &VerifyArgs,
) -> anyhow::Result<FileReport> {
    let begun = Instant::now();
    let nil = args.nil();
    let limits = Limits {
        time: Some(args.time()),
        memory: Some(args.memory()),
        ..Limits::default()
    };
    let engine = args.engine()?;
    let judge = |history: &History, nil| checker.judge(history, nil, engine, limits.clone());
    let mut judged = match (&case.transactions, checker) {
        (Some(all), Checker::Level(level)) => match of_transactions(all, level, nil, &limits) {
            Ok(judged) => judged,
            // What is wrong with it is told with its place.
            Err(_) => judge(&read_again(case, args)?, nil).map_err(read_error)?,
        },
        _ => judge(&case.history, nil).map_err(read_error)?,
    };
    let (mut readings, mut more) = (Vec::new(), None);
    match interpretations::compare(case, checker, &judged, args) {
        Some(Agreement::Agree(note)) => more = Some(note),
        Some(Agreement::BetterProof(report)) => return Ok(*report),
        Some(Agreement::Differ(reason, differing)) => {
            judged.verdict = Conclusion::Unknown;
            judged.reason = Some(reason);
            (judged.witness, judged.unordered) = (None, None);
            readings = differing;
        }
        None => {}
    }
    let says = diagnosis::sentence(&case.history, &judged);
    let says = says.map(|says| recorded::full_sentence(&case.file, says));
    // What was judged is told, also where a disk is full.
    let page = pages::write(case, &judged, says.as_ref(), args).unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        None
    });
    // A page has the clients' numbers.
    let named = |text: String| clients::with_names(&text, &case.history.clients);
    let says = says.map(named);
    certificate::write(case, checker, &judged, args, &limits)?;
    let (mut verdict, mut reason) = (judged.verdict, judged.reason);
    if verdict == Conclusion::Valid && judged.operations == 0 {
        verdict = Conclusion::Unknown;
        reason = Some("it contains no operations, so there was nothing to check".to_owned());
    }
    let (witness, shown) = judged.witness.unzip();
    // Another level is another question than the run's.
    let is_asked = args.spec.is_some() || args.level.is_some();
    let recorded = RecordedRun::read(&case.file, verdict);
    if let Some(recorded) = &recorded {
        let seen = says.as_deref().unwrap_or_default();
        recorded.excuse(&mut verdict, &mut reason, seen);
        // Else it has operations that say what the keys held at first.
        if !matches!(
            args.initial,
            Some(InitialArg::Unknown | InitialArg::Value(Value::Map(_)))
        ) {
            recorded.check_count(judged.operations, &mut verdict, &mut reason);
        }
    }
    let recorded = recorded.filter(|_| !is_asked);
    let truncated = case.history.truncated.as_ref().map(ToString::to_string);
    let idle = (judged.completed_ok == 0 && judged.operations > 0).then(|| {
        "no operation is known to have taken effect, so any order explains the history".to_owned()
    });
    let of_file = case.history.warnings.iter().cloned();
    let warnings = truncated.into_iter().chain(idle).chain(of_file).chain(more);
    Ok(FileReport {
        limited: (judged.limited && judged.operations > 0)
            .then(|| args.higher_limits(judged.ran_out)),
        staleness: judged.staleness,
        levels: (judged.levels).map(|levels| sessions::session_levels(levels, &case.history)),
        format: case.format.name(),
        operations: judged.operations,
        keys: judged.keys,
        spec: checker.name(),
        checker: checker.checker(),
        engine: engine.map(Engine::name),
        verdict,
        reason,
        readings,
        says,
        seconds: begun.elapsed().as_secs_f64(),
        witness,
        others: judged.others,
        broken_keys: judged.broken,
        shown: shown.map(named),
        page,
        recorded,
        because: case.history.because.clone().filter(|_| !is_asked),
        left_out: case.history.left_out.clone(),
        warning: Some(output::joined(warnings, "; ")).filter(|it| !it.is_empty()),
        ..FileReport::new(&case.file, args)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(file: &Path) -> VerifyArgs {
        VerifyArgs {
            files: vec![file.to_owned()],
            spec: None,
            level: None,
            staleness: None,
            negative_balances: false,
            trace: false,
            from: None,
            nil: None,
            failed_cas: None,
            initial: None,
            engine: None,
            meanings: input::MeaningArgs::default(),
            timeout: None,
            memory: None,
            order: None,
            as_numbers: false,
            certificate: None,
            own_writes_unseen: false,
            html: None,
            tried: 0,
            budget: None,
        }
    }

    /// Judges a run's folder whose history holds these lines.
    fn judge_lines(lines: &[&str]) -> anyhow::Result<FileReport> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("history.jsonl"), lines.join("\n")).unwrap();
        let args = args(folder.path());
        judge_file(&load_file(folder.path(), &args, None)?, &args)
    }

    const HEADER: &str = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;
    const WRITE: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":1,"process":0,"type":"ok","f":"write","value":1}"#;
    const READ: &str = r#"{"index":2,"time":2,"process":1,"type":"invoke","f":"read"}"#;

    #[test]
    fn a_folder_is_judged_by_the_specification_of_its_workload() {
        let seen = r#"{"index":3,"time":3,"process":1,"type":"ok","f":"read","value":1}"#;
        let report = judge_lines(&[HEADER, WRITE, READ, seen]).unwrap();
        assert_eq!((report.verdict, report.operations), (Conclusion::Valid, 2));
        assert_eq!(report.spec, "cas-register");
        let stale = seen.replace(":1}", ":null}");
        let report = judge_lines(&[HEADER, WRITE, READ, &stale]).unwrap();
        assert_eq!(report.verdict, Conclusion::Invalid);
        assert!(report.witness.is_some());
    }

    #[test]
    fn a_history_without_operations_is_unknown() {
        let report = judge_lines(&[HEADER]).unwrap();
        assert_eq!(report.verdict, Conclusion::Unknown);
        assert!(report.reason.is_some());
        let report = judge_lines(&[HEADER, READ]).unwrap();
        assert_eq!(report.verdict, Conclusion::Valid);
        assert!(report.warning.is_some());
    }

    #[test]
    fn a_truncated_line_is_a_warning() {
        let report = judge_lines(&[HEADER, WRITE, &READ[..20]]).unwrap();
        assert_eq!(report.verdict, Conclusion::Valid);
        assert!(report.warning.unwrap().contains("cut off"));
    }

    #[test]
    fn what_cannot_be_read_is_a_usage_error() {
        let is_usage = |error| crate::exit::is_usage(&error);
        assert!(is_usage(judge_lines(&[HEADER, "?", READ]).err().unwrap()));
        let other = HEADER.replace("register", "echo");
        assert!(is_usage(judge_lines(&[&other, WRITE]).err().unwrap()));
        let missing = Path::new("/no/such/file");
        assert!(is_usage(
            load_file(missing, &args(missing), None).err().unwrap()
        ));
    }
}
