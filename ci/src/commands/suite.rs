//! `tribunal suite`: runs commands with expected verdicts, for CI.
//!
//! Each command of a suite is an *entry*. An entry passes if its verdict is the expected one. Its
//! own `conclusion` is then valid, even if it expected a violation. It may run with several seeds,
//! and then says how many of them must have that verdict. With `every_seed`, it runs all of them,
//! to measure how often and how fast they find a bug.
//!
//! A *baseline* is the saved result of an earlier execution of the suite. `--shard` splits a suite
//! among hosts, and the command `tribunal merge` then joins their result files.
//!
//! | module | holds |
//! |---|---|
//! | [`file`], [`variants`] | reading the file; entries with variants |
//! | [`filter`] | the choice of the entries to run |
//! | [`runner`] | one entry, with its seeds, retries and time limit |
//! | [`bug_table`] | the number of seeds that found a bug, and the time that they took |
//! | [`shrink`] | the smallest settings that still find a bug |
//! | [`baseline`] | earlier results, for comparisons and for balanced shards |
//! | [`restart`] | the results that a shard keeps when it is started again |
//! | [`show`] | the results on the terminal |

mod baseline;
mod bug_table;
mod file;
mod filter;
mod restart;
mod runner;
mod show;
mod shrink;
mod variants;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::{Args, ValueEnum};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::sleep_until;
use tribunal_campaign::block_on;
use tribunal_plan::folder::create_error;
use tribunal_report::junit;
use tribunal_report::shard::ShardResult;
use tribunal_report::summary::Summary;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, CliOutput, OutputFormat};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::units::{Time, in_range, parse_shard};

use self::baseline::Baseline;
use self::file::SuiteEntry;
use self::restart::SuitePart;
use self::runner::EntryResult;

const TABLE_HELP: &str = "\
The table at the end has a row for each entry with `every_seed`. Its columns:
  found by: how many seeds found the bug. An unknown verdict counts as missed.
  median time: how long the load ran until the bug was found, with the 95 % confidence interval.
  smallest failing run: the result of --shrink, and how often it failed again.";

/// `tribunal suite`.
#[derive(Args, Clone, Debug)]
#[command(after_long_help = TABLE_HELP)]
pub struct SuiteArgs {
    /// Suites: TOML files with command lines and their expected verdicts
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Run only entries with this tag; repeat the flag for several tags
    #[arg(long, value_name = "TAG")]
    pub tag: Vec<String>,
    /// Run only entries whose name contains this text; repeat the flag for several texts
    #[arg(long, value_name = "TEXT")]
    pub only: Vec<String>,
    /// Run the K-th of N parts of the suite; the parts are the same on every host
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    pub shard: Option<(usize, usize)>,
    // An entry in which 24 of 30 seeds must have the expected verdict needs 4 of 5 with
    // `--max-seeds 5`.
    /// Run at most N seeds of each entry; the share that must match stays the same
    #[arg(long, value_name = "N", value_parser = in_range(1..=u32::MAX))]
    pub max_seeds: Option<u32>,
    /// Run N entries at the same time; each of them already uses several processors
    #[arg(long, short, value_name = "N", default_value_t = 1, value_parser = in_range(1..=64_u16))]
    pub jobs: u16,
    /// Start no more entries after N have failed
    #[arg(long, value_name = "N", value_parser = in_range(1..=u32::MAX))]
    pub max_fail: Option<u32>,
    /// At the end, shrink a failing run of each entry that has one, expected or not, for at
    /// most TIME each [default: 5m]
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "5m")]
    pub shrink: Option<Time>,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Which run folders to keep
    #[arg(long, value_enum, default_value_t, value_name = "WHICH")]
    pub keep: KeepRuns,
    /// Where to keep run folders
    #[arg(long, short, value_name = "DIR", default_value = "tribunal-runs")]
    pub out: PathBuf,
    /// List the entries without running them
    #[arg(long)]
    pub list: bool,
    /// Save the results next to each suite, as FILE.baseline.json
    #[arg(long, conflicts_with = "compare")]
    pub save_baseline: bool,
    // A large difference from the baseline fails an entry. A smaller one only gets a note: half or
    // twice as many operations, 10 percentage points less availability, or three times as long to
    // find a bug.
    /// Fail entries that differ from the baseline: another number of states, or less than a tenth of
    /// the operations or the availability. Notes name half or twice the operations, 10 points less
    /// availability, and three times as long to find a bug
    #[arg(long)]
    pub compare: bool,
}

/// Whose runs' folders are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum KeepRuns {
    /// Those of entries with an unexpected verdict.
    #[default]
    Failed,
    /// All.
    All,
    /// None.
    None,
}

#[derive(Serialize)]
struct SuiteJson {
    items: Vec<EntryResult>,
    /// The HTML page with the table of bugs.
    #[serde(skip_serializing_if = "Option::is_none")]
    page: Option<PathBuf>,
}

/// Runs the entries of suites. `validate` returns the error in an entry's command line, if any.
pub fn run(
    args: SuiteArgs,
    validate: file::Validator,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let mut entries = Vec::new();
    for file in &args.files {
        entries.extend(file::read(file, validate)?);
    }
    let unfiltered_count = entries.len();
    entries = filter::select(entries, &args.tag, &args.only)?;
    if let Some(most) = args.max_seeds {
        let fewer = entries.into_iter();
        entries = fewer.map(|entry| entry.with_seeds(most as usize)).collect();
    }

    let baseline = Baseline::read(&args.files, args.compare)?;
    // The result file describes the whole suite, so begin it before this shard selects its entries.
    // Shards fit together only if they divide the same entries by the same baseline. The file gets
    // a digest of both, for which their `Debug` text will do.
    let text_to_digest = format!("{entries:?} {baseline:?}");
    let result_file = empty_result(text_to_digest, entries.len(), &args);
    if let Some(shard) = args.shard {
        entries = baseline.select_shard(entries, shard);
    }
    if args.list {
        let items = SuiteJson {
            items: entries.iter().map(EntryResult::not_run).collect(),
            page: None,
        };
        return output::print_done("suite", began, items, format, || show::list(&entries));
    }
    tribunal_plan::folder::create_out(&args.out)
        .map_err(|error| create_error(&args.out, &error))?;
    check_outputs_are_writable(&entries, &args)?;

    let compared = args.compare.then_some(&baseline);
    let left_out = unfiltered_count - entries.len();
    let running = run_all(entries, left_out, &args, compared, result_file, format);
    let (items, mut part) = block_on(running)??;

    // If one of these writes fails, report that last, after the results.
    let saved = save(&items, &mut part, &args, validate, began.elapsed());
    let written_page = write_page(&items, &args);
    let page = written_page.as_ref().ok().cloned().flatten();
    let verdict = items.iter().map(EntryResult::conclusion).max();
    let verdict = verdict.unwrap_or(Conclusion::Valid);
    let unknown = count(&items, Conclusion::Unknown);
    // The output keeps the reason only if the verdict is unknown.
    let reason = Some(format!("{unknown} of {} entries are unknown", items.len()));
    let time = began.elapsed();
    let answer = CliOutput::new("suite", verdict, reason, time, SuiteJson { items, page });
    answer.print(format, |results| {
        show::summary(&results.items, results.page.as_deref(), time)
    })?;
    saved.and(written_page).map(|_| verdict)
}

/// Fails if an output file cannot be written, so that the user learns of it before any entry runs.
fn check_outputs_are_writable(entries: &[SuiteEntry], args: &SuiteArgs) -> anyhow::Result<()> {
    if args.save_baseline {
        for suite in &args.files {
            output_file::check(&baseline::path_for(suite), FileKind::Baseline)?;
        }
    }
    if let Some(junit) = &args.junit {
        output_file::check(junit, FileKind::JUnit)?;
    }
    if entries.iter().any(|entry| entry.every_seed) {
        output_file::check(&page_path(args), FileKind::Report)?;
    }
    Ok(())
}

fn count(items: &[EntryResult], conclusion: Conclusion) -> usize {
    let some = items.iter().filter(|item| item.conclusion() == conclusion);
    some.count()
}

fn page_path(args: &SuiteArgs) -> PathBuf {
    let suite = args.files[0].file_stem().unwrap_or_default();
    args.out.join(format!("{}.html", suite.to_string_lossy()))
}

/// Writes the HTML page with the table of bugs, if there is one, and returns its path.
fn write_page(items: &[EntryResult], args: &SuiteArgs) -> anyhow::Result<Option<PathBuf>> {
    let path = page_path(args);
    let suite = path.file_stem().unwrap_or_default().to_string_lossy();
    let Some(text) = bug_table::page(items, &suite) else {
        return Ok(None);
    };
    output_file::write(&path, FileKind::Report, &text)?;
    Ok(Some(path))
}

/// Writes all requested files, even if one of them fails.
fn save(
    items: &[EntryResult],
    part: &mut SuitePart,
    args: &SuiteArgs,
    validate: file::Validator,
    time: Duration,
) -> anyhow::Result<()> {
    let junit = args.junit.as_ref().map_or(Ok(()), |path| {
        let cases: Vec<_> = items.iter().map(EntryResult::test_case).collect();
        output_file::write(path, FileKind::JUnit, &junit::to_xml(&cases, time))
    });
    let baseline = match args.save_baseline {
        true => Baseline::new(items).write(&args.files, validate),
        false => Ok(()),
    };
    junit.and(baseline).and(part.finish(items))
}

/// Returns the result file for `merge`, still without results. `merge` joins only shards with the
/// same `text_to_digest`, and expects `entry_count` results from all of them together.
fn empty_result(text_to_digest: String, entry_count: usize, args: &SuiteArgs) -> ShardResult {
    let mut words = vec!["suite".to_owned()];
    words.extend(args.files.iter().map(|file| output::shell_path(file)));
    let tags = args.tag.iter().map(|tag| output::shell_flag("--tag", tag));
    words.extend(tags.chain(args.only.iter().map(|it| output::shell_flag("--only", it))));
    words.extend(args.max_seeds.map(|most| format!("--max-seeds {most}")));
    ShardResult {
        is_complete: false,
        pieces: entry_count,
        ..ShardResult::new(
            words.join(" "),
            text_to_digest,
            args.shard,
            Summary::default(),
        )
    }
}

/// Runs the entries, up to `--jobs` at a time, and then shrinks failures if requested. Also returns
/// the part, which has kept `result_file` up to date.
async fn run_all(
    entries: Vec<SuiteEntry>,
    left_out: usize,
    args: &SuiteArgs,
    compared: Option<&Baseline>,
    result_file: ShardResult,
    format: OutputFormat,
) -> anyhow::Result<(Vec<EntryResult>, SuitePart)> {
    // The empty text is the advice that a second Ctrl-C would print.
    let interrupt = Interrupt::listen("stopping the running entries, and starting no more", "")?;
    let mut part = SuitePart::begin(result_file, &entries, args, &interrupt).await?;
    eprintln!("{}", show::start_line(entries.len(), left_out));
    // A restarted shard keeps the entries that it has already decided.
    let mut items = std::mem::take(&mut part.taken_over);
    for item in &items {
        show::print_result(item, format);
    }
    let mut failed = count(&items, Conclusion::Invalid) as u32;

    // The entries still to run, each with its position, which its result keeps as `place`.
    let mut waiting: VecDeque<(usize, SuiteEntry)> = entries.into_iter().enumerate().collect();
    waiting.retain(|(place, _)| items.iter().all(|it| it.place != *place));
    let shared = Arc::new(args.clone());
    let mut running = JoinSet::new();
    let mut has_unsaved_results = false;
    // Start an entry whenever a job is free; otherwise wait for one to end.
    loop {
        let may_begin = !interrupt.is_set() && args.max_fail.is_none_or(|most| failed < most);
        if may_begin
            && running.len() < usize::from(args.jobs)
            && let Some((index, entry)) = waiting.pop_front()
        {
            let (args, interrupt) = (Arc::clone(&shared), interrupt.clone());
            let pending = part.add_pending_runs(index, &entry)?;
            running.spawn(async move {
                let item = runner::run(index, &entry, &args, pending.as_ref(), &interrupt).await;
                (item, pending)
            });
            continue;
        }
        let done = tokio::select! {
            done = running.join_next() => done,
            () = sleep_until(part.next_save.into()), if has_unsaved_results => {
                part.save_so_far(&items)?;
                has_unsaved_results = false;
                continue;
            }
        };
        let Some(done) = done else {
            break;
        };
        let (item, pending) = done.context("an entry panicked")?;
        let mut item = item?;
        // An entry that has passed can still fail by differing from the baseline. `changed` holds
        // those differences.
        if let Some(baseline) = compared.filter(|_| item.conclusion() == Conclusion::Valid) {
            let comparison = baseline.compare(&item);
            item.changed = comparison.failures;
            item.notes = comparison.notes;
        }
        let has_failed = item.conclusion() == Conclusion::Invalid;
        failed += u32::from(has_failed);
        show::print_result(&item, format);
        items.push(item);

        // A failure is saved at once. Other results can wait, since a restart would repeat them.
        if has_failed {
            part.save_so_far(&items)?;
        }
        has_unsaved_results = !has_failed;
        if let Some(pending) = pending {
            pending.remove();
        }
    }
    part.save_so_far(&items)?;

    // The entries that `--max-fail` or an interrupt kept from starting.
    items.extend(waiting.iter().map(|(index, entry)| EntryResult {
        place: *index,
        ..EntryResult::not_run(entry)
    }));
    items.sort_by_key(|item| item.place);
    if interrupt.is_set() {
        part.note_interrupt();
    }
    if let Some(limit) = args.shrink {
        shrink::shrink_all(&mut items, limit, &args.out, &interrupt).await;
    }
    Ok((items, part))
}
