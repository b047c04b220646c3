//! `tribunal verify`: checks recorded histories.
//!
//! A history is a file, or the folder of a run, whose own verdict is shown too. If one cannot be read,
//! the others are checked all the same, but there is no joint verdict.
//!
//! | module | holds |
//! |---|---|
//! | [`joint`] | the joint verdict, and files that cannot be read |
//! | [`initial_values`] | what the keys held at first |
//! | [`infer_spec`] | the specification of a file that does not name one, and questions |
//! | [`jepsen_store`] | the runs in a `store`, and what their folders say |
//! | [`outside_accounts`] | transfers that leave a bank |
//! | [`own`] | models and checkers of the user's own |
//! | [`transactions`] | files of transactions: the fast reader, sessions without times, own writes, certificates |
//! | [`registers`] | files of registers, as a stream |
//! | [`notice`] | a violation that is known before its report |
//! | [`pages`] | the pages of refuted histories |
//! | [`interpretations`] | files that can be read in several ways |
//! | [`ties`] | violations in files whose times leave the order of some calls open |
//! | [`recorded`] | the verdict of a run, from its folder |
//! | [`show`] | the report for the terminal |
//! | [`trace`] | the actions of nodes, compared with their machine |
//! | [`progress`] | progress and Ctrl-C |

mod few_effects;
mod infer_spec;
mod initial_values;
mod interpretations;
mod jepsen_store;
mod joint;
#[cfg(test)]
mod log_tests;
mod notice;
mod outside_accounts;
mod own;
mod pages;
mod progress;
mod recorded;
mod registers;
mod show;
mod ties;
mod trace;
mod transactions;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Parser;
use serde::Serialize;
use serde_json::Value as Json;
use tribunal_catalog::lookup;
use tribunal_catalog::lookup::NameKind;
use tribunal_checker::ClientNames;
use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::consistency::{Property, Staleness};
use tribunal_checker::transactions::Levels;
use tribunal_checker::{Engine, Limits, Resource, Spec, interrupt};
use tribunal_histories::formats::{RealOrder, Ties};
use tribunal_histories::{
    FailedCas, Format, History, HistoryError, Input, Kind, LimitReached, Nil, ReadOptions, Value,
};
use tribunal_judge::detection;
use tribunal_judge::streamed::Streamed;
use tribunal_plan::folder::judge_of;
use tribunal_report::counterexample::Anomalies;
use tribunal_report::excerpt::Excerpt;
use tribunal_report::failure::FailureKind;
use tribunal_report::files::VERDICT;
use tribunal_report::saved::SavedReport;
use tribunal_report::{diagnosis, weaker_model};
use tribunal_terminal::exit::{Conclusion, read_error, usage};
use tribunal_terminal::oom;
use tribunal_terminal::output::{self, shell_flag, shell_words};
use tribunal_terminal::units::{Size, Time};
use tribunal_workload::Judge;
use tribunal_workload::own::OwnPrograms;

use self::infer_spec::FilePrompt;
use self::initial_values::InitialArg;
use self::interpretations::{FlagVerdict, ReadingBudget};
use self::jepsen_store::JepsenTest;
use self::joint::FileErrors;
use self::notice::EarlyNotice;
use self::recorded::RecordedRun;
use super::input;

/// How long an order is searched for, where nobody says.
const TIMEOUT: Duration = Duration::from_secs(300);

/// How many bytes the search may hold, where nobody says.
const MEMORY: usize = 4 << 30;

const NO_SUCCESS: &str = "no operation succeeded, so the system was not tested";

/// What can be asked of `tribunal verify`.
#[derive(Parser, Clone, Debug)]
pub struct VerifyArgs {
    /// Histories to check: files, run folders, Jepsen's `store` with all its tests, or `-` for standard input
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
    /// Check linearizability against a model of your own: a file in Python, JavaScript or Go, a
    /// program, or a command in quotes
    #[arg(long, value_name = "MODEL", conflicts_with_all = ["spec", "level", "nil", "initial"])]
    pub model: Option<String>,
    /// Run a checker of your own on the history: a source file, a program, or a command in quotes
    #[arg(long, value_name = "CHECKER")]
    pub check: Option<String>,
    /// Run the model and the checker that the folder of a run keeps. They can do all that you can, so
    /// use this only for runs that you trust
    #[arg(long, conflicts_with_all = ["model", "check", "spec", "nil", "initial"])]
    pub trust: bool,
    /// With --spec k-atomicity: let a read return any of the N newest values [default: 1, which is
    /// linearizability]
    #[arg(long, value_name = "N")]
    pub staleness: Option<NonZeroUsize>,
    /// Allow overdrawn accounts in a bank
    #[arg(long)]
    pub negative_balances: bool,
    /// Check what the nodes of a run did instead, from the traces that `tribunal run --trace` records
    #[arg(long, conflicts_with_all = ["spec", "level", "model", "check", "trust", "staleness", "negative_balances", "from", "nil", "failed_cas", "initial", "engine", "outcome", "op", "field", "as_written", "duplicates", "timeout", "memory", "order", "as_numbers", "html", "certificate"])]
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
    #[arg(long = "check-engine", alias = "engine", value_name = "ENGINE")]
    pub engine: Option<String>,
    #[command(flatten)]
    pub meanings: input::MeaningArgs,
    /// Give up on a file after this time, for each reading of it and for each check [default: 5m]
    #[arg(long = "check-timeout", alias = "timeout", value_name = "TIME")]
    pub timeout: Option<Time>,
    /// Give up on a file if reading or checking it takes more memory than this [default: 4GiB]
    #[arg(long = "check-memory", alias = "memory", value_name = "SIZE")]
    pub memory: Option<Size>,
    /// Which order of a log of events is real: that of its lines (file), or that of its times [default: file
    /// if it has Jepsen's :index or no times; else time]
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
    /// Write the counterexample as an HTML report to this file; for several histories, to this
    /// folder
    #[arg(long, value_name = "PATH")]
    pub html: Option<PathBuf>,
    /// How many answers were tried to come here, where several ways to read a file are compared.
    #[arg(skip)]
    pub tried: usize,
    /// Shared by all ways that follow from the first answer.
    #[arg(skip)]
    pub budget: Option<Arc<ReadingBudget>>,
    /// Set if the file is read again, because a violation may rest on a guessed order.
    #[arg(skip)]
    pub ties: Option<Ties>,
    /// What the first reading has kept of a pipe.
    #[arg(skip)]
    pub piped_text: Option<Arc<[u8]>>,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<FailureKind>,
    /// What is wrong, in a sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    says: Option<String>,
    seconds: f64,
    witness: Option<Json>,
    #[serde(flatten)]
    anomalies: Anomalies,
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
    /// The command that shows more: a page, or a verdict within higher limits.
    #[serde(skip)]
    again: Option<String>,
    /// Why it was taken for that, where the file does not say it.
    #[serde(skip_serializing_if = "Option::is_none")]
    because: Option<String>,
    /// Fields that nobody knows, and that did not count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_out: Vec<String>,
    /// Why the verdict says less than it seems to.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
    /// How few operations of a valid history took effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    few_effects: Option<String>,
}

impl FileReport {
    /// Adds a warning after the earlier ones.
    fn warn(&mut self, text: impl ToString) {
        let all = self.warning.take().into_iter().chain([text.to_string()]);
        self.warning = Some(output::joined(all, "; "));
    }
}

/// A history that was read, and what to judge it by.
struct InputFile {
    file: PathBuf,
    history: History,
    /// Its operations, where they were read without a whole history. That has only faults then.
    streamed: Option<Streamed>,
    /// How it is written.
    format: Format,
    judge: Judge,
    /// The user's own model and checker.
    programs: Option<&'static OwnPrograms>,
    /// Where its page goes, if one is asked for.
    page: Option<PathBuf>,
}

impl InputFile {
    fn new(file: &Path, history: History, format: Format, judge: Judge) -> InputFile {
        InputFile {
            file: file.to_owned(),
            history,
            streamed: None,
            format,
            judge,
            programs: None,
            page: None,
        }
    }

    /// The history with all its events. Reads the file again if only its operations were kept.
    fn full_history(&self, args: &VerifyArgs) -> anyhow::Result<Cow<'_, History>> {
        if self.streamed.is_none() {
            return Ok(Cow::Borrowed(&self.history));
        }
        let path = input::history_path(&self.file, "verify")?;
        let again = show::command(&self.file);
        let (mut history, _) = input::read(&path, args.from, args.read_options(&path), &again)?;
        if let Some(Streamed::Registers(_)) = self.streamed {
            // Flags may have changed it.
            history.header = self.history.header.clone();
        }
        Ok(Cow::Owned(history))
    }

    /// The events that explain a violation, if there is one.
    fn excerpt(&self, judged: &CheckerReport, limits: &Limits) -> Option<Excerpt<'_>> {
        judged.proof()?;
        Some(match &self.streamed {
            Some(streamed) => streamed.excerpt(judged, limits),
            None => Excerpt::whole(Cow::Borrowed(&self.history)),
        })
    }
}

/// Judges the histories and prints what was concluded.
pub fn run(
    mut args: VerifyArgs,
    format: output::OutputFormat,
    detail: output::Detail,
) -> anyhow::Result<Conclusion> {
    if args.trace {
        return trace::run(&args.files, format);
    }
    let begun = Instant::now();
    args.checker()?;
    args.engine()?;
    if let Some(programs) = own::given_programs(&args)? {
        programs.start_model()?;
    }
    args.files = args.files.iter().flat_map(|it| histories_in(it)).collect();
    if args.certificate.is_some() && args.files.len() > 1 {
        refuse!("--certificate takes a single history");
    }
    oom::report_as_unknown(format);
    let html = args.html.as_deref();
    let pages = html.map(|html| pages::targets(html, &args.files));
    let pages = pages.transpose()?.unwrap_or_default();

    // One file at a time is in memory, since a store can have hundreds. The first is read before Ctrl-C
    // is caught, because it may be a pipe that never ends.
    let mut file_begun = Instant::now();
    let mut first = args.files.first().map(|file| load_file(file, &args));
    let (mut files, mut set_aside) = (Vec::new(), FileErrors::default());
    progress::for_each_file(&args.files, |number, file| {
        let page = pages.get(number).cloned();
        let report = set_aside.catch_panic(file, || match first.take() {
            Some(loaded) => judge_loaded(file, loaded, page, &args),
            None if interrupt::is_requested() => Ok(unread_report(file, "interrupted", &args)),
            None => judge_loaded(file, load_file(file, &args), page, &args),
        });
        if let Some(mut report) = report {
            report.seconds = file_begun.elapsed().as_secs_f64();
            if report.verdict == Conclusion::Invalid {
                oom::keep_violation();
            }
            files.push(report);
        }
        file_begun = Instant::now();
    });

    let judged: fn(&FileReport) -> (_, &_) = |it| (it.verdict, &it.reason);
    let text = show::report(&files, html.is_some(), detail);
    joint::print_report(format, begun, &set_aside, &files, judged, text)
}

/// Judges a file, or tries the answers to the question that reading it raised.
fn judge_loaded(
    file: &Path,
    loaded: anyhow::Result<InputFile>,
    page: Option<PathBuf>,
    args: &VerifyArgs,
) -> anyhow::Result<FileReport> {
    match loaded {
        Ok(case) => judge_file(&InputFile { page, ..case }, args),
        Err(error) if let Some(&HistoryError::Ended { ended, .. }) = error.downcast_ref() => {
            Ok(cut_short_report(file, ended, args))
        }
        Err(error) => interpretations::try_answers(file, error.downcast()?, page, args),
    }
}

/// The runs of a store, or else the path itself.
fn histories_in(path: &Path) -> Vec<PathBuf> {
    let runs = jepsen_store::runs_in(path);
    let Some(last) = runs.last() else {
        return vec![path.to_owned()];
    };

    if runs.len() > 1 {
        eprintln!(
            "note: {}: checking all {} runs; `{}` checks one",
            path.display(),
            runs.len(),
            show::command(last)
        );
    }
    runs
}

fn load_file(file: &Path, args: &VerifyArgs) -> anyhow::Result<InputFile> {
    let path = &input::history_path(file, "verify")?;
    let prompt = FilePrompt { file, path, args };
    let programs = own::programs(file, args)?;
    let mut case = match programs.filter(|it| own::judge_alone(it, args)) {
        Some(programs) => load_own_history(&prompt, programs)?,
        None if let Some(case) = transactions::read(&prompt)? => case,
        None if programs.is_none()
            && let Some(case) = registers::read(&prompt)? =>
        {
            case
        }
        None => load_history(&prompt)?,
    };
    case.programs = programs;
    transactions::adapt_level(&mut case, args)?;
    if args.own_writes_unseen {
        transactions::put_reads_first(&mut case);
    }
    Ok(case)
}

fn read_history(prompt: &FilePrompt, options: ReadOptions) -> anyhow::Result<(History, Format)> {
    let FilePrompt { file, path, args } = *prompt;
    let again = args.to_command(file);
    let (mut history, format) = match args.piped_text.clone() {
        Some(text) => input::read_opened(Input::of_text(path, text, options), args.from, &again)?,
        None => input::read(path, args.from, options, &again)?,
    };
    if args.is_first_reading() {
        input::print_notes(&history, path);
    }
    infer_spec::order_events(&mut history, prompt)?;
    Ok((history, format))
}

/// Loads a history whose operations only the user's programs know.
fn load_own_history(prompt: &FilePrompt, programs: &OwnPrograms) -> anyhow::Result<InputFile> {
    let mut options = prompt.args.read_options(prompt.path);
    own::define_operations(programs, &mut options.meanings);
    let (mut history, format) = read_history(prompt, options)?;
    if prompt.args.as_numbers {
        infer_spec::unify_numbers(&mut history, true);
    }

    // No guess about its object applies.
    history.because = None;
    let judge = prompt.args.apply_flags(programs.judge(), &mut history)?;
    Ok(InputFile::new(prompt.file, history, format, judge))
}

fn load_history(prompt: &FilePrompt) -> anyhow::Result<InputFile> {
    let FilePrompt { file, path, args } = *prompt;
    let (mut history, format) = read_history(prompt, args.read_options(path))?;
    infer_spec::unify_numbers(&mut history, args.as_numbers);
    infer_spec::ask_about_size(&history, prompt)?;
    let judge = judge_for(&mut history, prompt)?;
    let judge = infer_spec::allow_repeats_for_jepsen(judge, &history, format);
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
        refuse!(
            "{}: a semaphore needs its number of permits, as in\n  {} --initial 1",
            path.display(),
            args.to_command(file)
        );
    }
    if matches!(judge, Judge::History(Checker::Bank { .. })) {
        outside_accounts::add_to_reads(&mut history);
    }
    Ok(InputFile::new(file, history, format, judge))
}

/// The judge of a history: the requested one, or by its header or its operations, at the level of
/// its run. Refuses a level that does not apply to its workload.
fn judge_for(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    let judge = match prompt.args.checker()? {
        Some(checker) => Judge::History(checker.meant_for(history)),
        None => default_judge(history, prompt)?,
    };
    let mut entries = tribunal_workload::WORKLOADS.iter();
    let entry = entries.find(|entry| entry.name == history.header.workload);
    match (judge, entry) {
        (Judge::History(checker), Some(it)) if let Some(why) = it.level_error(checker) => {
            Err(usage(why))
        }
        _ => Ok(judge),
    }
}

/// The judge of a history for which no flag names one. The folder of its run may say more than the
/// history does.
fn default_judge(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    if history.header.workload == tribunal_workload::TESTS_ONLY.name {
        return Ok(Judge::Tests);
    }
    own::require_programs(history, prompt)?;
    let test = JepsenTest::of_history(prompt.path);
    if let Some(checker) = test.converging_checker(history) {
        return Ok(Judge::History(checker));
    }

    let judge = infer_spec::infer_judge(history, prompt)?;
    if matches!(judge, Judge::History(Checker::Level(_)))
        && let Some(level) = test.level(history)
    {
        return Ok(Judge::History(Checker::Level(level)));
    }
    Ok(judge_of(prompt.path, judge))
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
        let find = |name| {
            lookup::find(NameKind::Other("engine"), name, &Engine::ALL, |it| {
                it.name()
            })
            .copied()
        };
        // An engine that there was is named still.
        let parse = |name| str::parse(name).or_else(|_| find(name));
        self.engine.as_deref().map(parse).transpose()
    }

    /// Lets flags about values outrank the header, and refuses those that do not apply to `judge`.
    fn apply_flags(&self, mut judge: Judge, history: &mut History) -> anyhow::Result<Judge> {
        let (checker, spec) = match judge {
            Judge::History(checker @ Checker::Order(spec)) => (Some(checker), Some(spec)),
            Judge::History(checker) => (Some(checker), None),
            Judge::Detection | Judge::OwnCheck | Judge::Tests => (None, None),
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
                "--check-engine is about the search for an order"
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
            initial_values::apply(history, initial, checker)?;
        }
        if spec == Some(Spec::Counter) && !is_unknown {
            initial_values::fill_nil_counts(history);
        }
        Ok(judge)
    }

    /// Whether flags change the events of a file after they were read, or add some.
    fn changes_events(&self) -> bool {
        self.order.is_some()
            || self.as_numbers
            || self.initial.as_ref().is_some_and(InitialArg::adds_writes)
    }

    fn is_first_reading(&self) -> bool {
        self.tried == 0 && self.ties.is_none()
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
        let typed = shell_words(flags).into_iter().filter(|it| !it.is_empty());
        let words = ["verify", "-"].map(str::to_owned).into_iter().chain(typed);
        let more = VerifyArgs::try_parse_from(words).ok()?;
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

    fn read_options(&self, path: &Path) -> ReadOptions {
        let mut options = ReadOptions {
            time: Some(self.time()),
            memory: Some(self.memory()),
            ..self.meanings.read_options()
        };
        options.meanings.ties = Some(self.ties.unwrap_or(Ties::Guessed));
        options.meanings.order = self.order.as_deref().map(|order| match order {
            "file" => RealOrder::Lines,
            _ => RealOrder::Times,
        });
        options.meanings.is_literal |= JepsenTest::of_history(path).is_literal();
        // The user's checker may compute with values, also next to a built-in one.
        if self.check.is_some() {
            options.meanings.keep_numbers();
        }
        options
    }

    /// The command that gives a file more of the resource that ran out, or of both if that is unknown.
    fn with_higher_limits(&self, file: &Path, ran_out: Option<Resource>) -> String {
        let time = match ran_out {
            Some(Resource::Memory) => self.timeout,
            _ => Some(Time(self.time().saturating_mul(12))),
        };
        let memory = match ran_out {
            Some(Resource::Time) => self.memory,
            _ => Some(Size((self.memory() as u64).saturating_mul(4))),
        };
        let mut command = self.to_command(file);
        command.extend(time.map(|time| format!(" --check-timeout {time}")));
        command.extend(memory.map(|memory| format!(" --check-memory {memory}")));
        command
    }

    /// The command that checks a file with the same flags, as far as they decide a verdict.
    fn to_command(&self, file: &Path) -> String {
        let once = [
            ("--spec", self.spec.clone()),
            ("--level", self.level.clone()),
            ("--model", self.model.clone()),
            ("--check", self.check.clone()),
            ("--staleness", self.staleness.map(|it| it.to_string())),
            ("--check-engine", self.engine.clone()),
            ("--from", self.from.map(|from| from.name().to_owned())),
            ("--nil", self.nil.clone()),
            ("--failed-cas", self.failed_cas.clone()),
            ("--initial", self.initial.as_ref().map(ToString::to_string)),
            ("--order", self.order.clone()),
        ];
        let mut typed = show::command(file);
        for (flag, value) in once {
            typed.extend(value.map(|value| format!(" {}", shell_flag(flag, value))));
        }
        typed += &self.meanings.to_flags();
        typed.extend(self.trust.then_some(" --trust"));
        typed.extend(self.negative_balances.then_some(" --negative-balances"));
        typed.extend(self.own_writes_unseen.then_some(" --own-writes-unseen"));
        typed.extend(self.as_numbers.then_some(" --as-numbers"));
        typed
    }
}

/// What is said of a file that was not read to its end.
fn cut_short_report(file: &Path, ended: LimitReached, args: &VerifyArgs) -> FileReport {
    let resource = match ended {
        LimitReached::Time(_) => Resource::Time,
        LimitReached::Memory(_) => Resource::Memory,
    };
    FileReport {
        again: Some(args.with_higher_limits(file, Some(resource))),
        ..unread_report(file, &ended.to_string(), args)
    }
}

fn unread_report(file: &Path, reason: &str, args: &VerifyArgs) -> FileReport {
    FileReport {
        file: file.to_owned(),
        format: args.from.map_or("–", Format::name),
        spec: "–",
        checker: "–",
        reason: Some(reason.to_owned()),
        ..FileReport::default()
    }
}

fn judge_file(case: &InputFile, args: &VerifyArgs) -> anyhow::Result<FileReport> {
    let mut report = FileReport {
        file: case.file.clone(),
        format: case.format.name(),
        spec: case.judge.name(),
        left_out: case.history.left_out.clone(),
        warning: case.history.truncated.as_ref().map(ToString::to_string),
        ..FileReport::default()
    };
    case.history.warnings.iter().for_each(|it| report.warn(it));
    report = match case.judge {
        Judge::History(checker) => judge_history(case, checker, args, report)?,
        Judge::Detection => judge_detection(case, args, report)?,
        Judge::OwnCheck => own::count_operations(case, args, report)?,
        Judge::Tests => own::judge_executions(case, args, report)?,
    };

    let is_refuted = report.verdict == Conclusion::Invalid;
    own::add_check(case, args, &mut report)?;
    if !is_refuted && report.verdict == Conclusion::Invalid && ties::is_guessed(case) {
        return ties::judge_again(case, args);
    }
    if case.judge == Judge::OwnCheck {
        own::doubt_lost_fields(case, args, &mut report);
    }
    Ok(report)
}

/// Holds a run's history against its faults once more.
fn judge_detection(
    case: &InputFile,
    args: &VerifyArgs,
    report: FileReport,
) -> anyhow::Result<FileReport> {
    let path = case.file.join(VERDICT);
    let (file, kept) = (path.display(), std::fs::read_to_string(&path));
    let why = "the check needs the faults in this file";
    let kept = kept.map_err(|error| usage(format!("{file}: {error}; {why}")))?;
    let check = detection::check_again(&case.history, &kept);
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
    let mut report = recorded::compare_with_run(report, &check.about, args);
    report.again = (report.verdict == Conclusion::Invalid).then(|| args.to_command(&case.file));
    Ok(report)
}

fn judge_history(
    case: &InputFile,
    checker: Checker,
    args: &VerifyArgs,
    mut report: FileReport,
) -> anyhow::Result<FileReport> {
    let (nil, engine) = (args.nil(), args.engine()?);
    let limits = Limits {
        time: Some(args.time()),
        memory: Some(args.memory()),
        ..Limits::default()
    };
    let names = ClientNames::of(&case.history).without_events();
    let notice = EarlyNotice::new(case, checker, args);
    let mut judged = if let Some(streamed) = &case.streamed
        && let Some(judged) =
            streamed.judge(checker, nil, engine, &limits, &|| notice.give_if_certain())
    {
        judged
    } else {
        // Only a history knows the place of a mistake in its operations.
        let judged = checker.judge_with_names(
            &*case.full_history(args)?,
            nil,
            engine,
            limits.clone(),
            names,
        );
        own::check_model(case, args)?;
        judged.map_err(read_error)?
    };
    if judged.verdict == Conclusion::Invalid && ties::is_guessed(case) {
        return ties::judge_again(case, args);
    }
    if judged.verdict == Conclusion::Valid
        && let Some(reason) = untested_reason(case, checker, &judged)
    {
        // Knossos's tests are cut out of longer histories, and it calls such a part valid.
        if case.format == Format::Knossos && judged.operations > 0 {
            report.warn(reason);
        } else {
            (judged.verdict, judged.reason) = (Conclusion::Unknown, Some(reason.to_owned()));
        }
    }
    if let Some(better) = interpretations::compare(case, checker, &mut judged, &mut report, args) {
        return Ok(better);
    }
    if judged.verdict == Conclusion::Valid {
        report.few_effects = few_effects::describe(case, &judged);
    }

    if judged.verdict == Conclusion::Invalid {
        notice.give();
    }

    let excerpt = case.excerpt(&judged, &limits);
    let saved = SavedReport::of_run(&case.file).unwrap_or_default();
    let found = excerpt.as_ref().and_then(|excerpt| {
        let context = diagnosis::Context {
            names,
            nil,
            roles: saved.roles(),
            ends_at_rest: false,
            scope: excerpt.scope.as_ref(),
        };
        let mut found = diagnosis::diagnose(&excerpt.history, &judged, context)?;
        found.headline.text = recorded::full_sentence(&case.file, found.headline.text);
        // Other readings of a file are only compared by their verdicts.
        if args.tried == 0 {
            weaker_model::add_strongest(&mut found.anomalies, excerpt, nil, &limits);
        }
        Some(found)
    });

    // The verdict is reported even if its page cannot be written.
    let page = pages::write(case, &judged, excerpt.as_ref().zip(found.as_ref()), args);
    let page = page.inspect_err(|error| eprintln!("error: {error:#}"));
    if let Some(found) = found {
        report.kind = Some(found.headline.kind);
        report.says = Some(found.headline.text);
        report.anomalies = found.anomalies;
    }
    transactions::write_certificate(case, checker, &judged, args, &limits)?;
    let (witness, shown) = judged.witness.unzip();
    let report = FileReport {
        staleness: judged.staleness,
        levels: (judged.levels).map(|levels| transactions::session_levels(levels, &case.history)),
        operations: judged.operations,
        keys: judged.keys,
        checker: checker.checker(),
        engine: engine.map(Engine::name),
        verdict: judged.verdict,
        reason: judged.reason,
        witness,
        others: judged.others,
        broken_keys: judged.broken,
        shown,
        page: page.unwrap_or_default(),
        because: case.history.because.clone(),
        ..report
    };
    let report = recorded::add_durability(report, &case.history, &saved, args);
    let mut report = recorded::compare_with_run(report, "", args);
    // Another level is another question than the run's.
    if args.spec.is_some() || args.level.is_some() {
        (report.recorded, report.because) = (None, None);
    }
    let again = args.to_command(&case.file);
    report.again = match (report.verdict, engine) {
        (Conclusion::Invalid, _) if report.page.is_some() => Some(again),
        (Conclusion::Invalid, _) => Some(again + " --html refuted.html"),
        _ if !judged.limited || judged.operations == 0 => None,
        // Another engine may succeed.
        (_, Some(engine)) => Some(again.replace(&format!(" --check-engine {}", engine.name()), "")),
        (_, None) => Some(args.with_higher_limits(&case.file, judged.ran_out)),
    };
    Ok(report)
}

/// Why a history tests nothing: any order explains it if nothing took effect.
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

#[cfg(test)]
mod tests {
    use super::*;

    fn args(file: &Path) -> VerifyArgs {
        VerifyArgs {
            files: vec![file.to_owned()],
            spec: None,
            level: None,
            model: None,
            check: None,
            trust: false,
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
            ties: None,
            piped_text: None,
        }
    }

    /// Judges a run's folder whose history holds these lines.
    fn judge_lines(lines: &[&str]) -> anyhow::Result<FileReport> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("history.jsonl"), lines.join("\n")).unwrap();
        let args = args(folder.path());
        judge_file(&load_file(folder.path(), &args)?, &args)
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
        assert_eq!(report.verdict, Conclusion::Unknown);
        assert!(report.reason.unwrap().contains("no operation succeeded"));
    }

    #[test]
    fn a_valid_history_says_how_few_operations_took_effect() {
        let judge = |successes: usize, failures: usize| {
            let mut events = [("0", "invoke", "write"), ("0", "ok", "write")].repeat(successes);
            events.push(("\"nemesis\"", "info", "start-partition"));
            events.extend([("0", "invoke", "write"), ("0", "fail", "write")].repeat(failures));

            let lines = events.iter().enumerate().map(|(at, (process, kind, f))| {
                format!(r#"{{"index":{at},"time":{at},"process":{process},"type":"{kind}","f":"{f}","value":1}}"#)
            });
            judge_lines(&[HEADER, &output::joined(lines, "\n")])
                .unwrap()
                .few_effects
        };
        assert_eq!(judge(2, 48).unwrap(), "only 2 of 50 operations took effect");
        assert_eq!(
            judge(30, 20).unwrap(),
            "none of 20 operations under faults took effect"
        );
        assert_eq!(judge(30, 2), None);
    }

    #[test]
    fn a_truncated_line_is_a_warning() {
        let report = judge_lines(&[HEADER, WRITE, &READ[..20]]).unwrap();
        assert_eq!(report.verdict, Conclusion::Valid);
        assert!(report.warning.unwrap().contains("cut off"));
    }

    #[test]
    fn what_cannot_be_read_is_a_usage_error() {
        let is_usage = |error| tribunal_terminal::exit::is_usage(&error);
        assert!(is_usage(judge_lines(&[HEADER, "?", READ]).err().unwrap()));
        let other = HEADER.replace("register", "echo");
        assert!(is_usage(judge_lines(&[&other, WRITE]).err().unwrap()));
        let missing = Path::new("/no/such/file");
        assert!(is_usage(load_file(missing, &args(missing)).err().unwrap()));
    }
}
