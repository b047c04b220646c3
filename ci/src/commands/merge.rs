//! `tribunal merge`: joins the results from several hosts into one table, one HTML page and one
//! JUnit file.
//!
//! `--shard` splits a suite, a soak or a check into *parts*, also called shards. A *split* is one
//! such command with all its parts. Each part leaves a [`ShardResult`] in its folder, in which:
//!
//! - `of` is the command that was split, such as `soak raft --seed 7`;
//! - `plan` is a digest of that command's options, entries or searches;
//! - `shard` is the part's number, from 1, and the number of parts;
//! - `summary` has a `ResultRow` for each entry, search or failed run. Its `kinds` are the failed
//!   rows, grouped by the way in which they failed.
//!
//! `run` groups the parts into splits. For each split, `problems_of` finds the parts that are
//! missing, unfinished or duplicated, and `add_split` adds up the results. The merged verdict is
//! the worst of all parts, and any problem makes it at least unknown.
//!
//! A soak also leaves a *memory*: a file with what it has learnt about a system's trigger points
//! (*moments*). The memories of all parts are joined, so that the next soak can start from them.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use serde::Serialize;
use tabled::builder::Builder;
use tribunal_pages::summary_page::{self, PageTop};
use tribunal_report::junit::{self, TestCase};
use tribunal_report::moment_memory::{self, MomentMemory};
use tribunal_report::moment_summary::MomentSummary;
use tribunal_report::shard::{self, ShardFile, ShardResult};
use tribunal_report::summary::{FailureGroup, ResultRow, Summary, VerdictCounts};
use tribunal_terminal::exit::{Conclusion, write_error};
use tribunal_terminal::output::{self, CliOutput, OutputFormat, joined};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, format_utc, plural, with_commas};

/// The environment variable that names the file from which GitHub reads a job's summary.
const GITHUB_SUMMARY: &str = "GITHUB_STEP_SUMMARY";

/// `tribunal merge`.
#[derive(Args, Debug)]
pub struct MergeArgs {
    /// Folders with results of `suite`, `soak` or `check --shard`, such as tribunal-runs
    #[arg(required = true, value_name = "FOLDER")]
    pub folders: Vec<PathBuf>,
    /// Where to write merged.html, merged.xml and the trigger points that soaks have learnt
    #[arg(long, short, value_name = "DIR", default_value = ".")]
    pub out: PathBuf,
}

#[derive(Serialize)]
struct MergeReport {
    /// The commands that were split, each with its parts.
    splits: Vec<SplitCommand>,
    /// Descriptions of missing, unfinished and duplicated parts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    problems: Vec<String>,
    #[serde(flatten)]
    summary: Summary,
    page: PathBuf,
    junit: PathBuf,
}

/// The totals of one command that was split into parts.
#[derive(Default, Serialize)]
struct SplitCommand {
    /// The command, without the program's name.
    of: String,
    /// The parts that were found, such as `2/4`.
    parts: Vec<String>,
    began_unix_ms: u64,
    /// The sum of the times on all hosts.
    seconds: f64,
    verdicts: VerdictCounts,
    /// The number of states, if the command is a check.
    #[serde(skip_serializing_if = "Option::is_none")]
    states: Option<u64>,
}

pub fn run(args: &MergeArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let (parts, mut problems) = shard::read_all(&args.folders)?;
    let folders = parts.iter().filter_map(|(file, _)| file.parent());
    let memories = join_memories(folders.collect(), &mut problems);

    // Group the parts by their command. Equal commands with different digests stay apart, as when a
    // suite's file has changed.
    let mut splits: BTreeMap<(String, String), Vec<ShardFile>> = BTreeMap::new();
    for (file, part) in parts {
        let key = (part.of.clone(), part.plan.clone());
        splits.entry(key).or_default().push((file, part));
    }

    // The report shows these paths, so write `merged.html` for `./merged.html`.
    let out = args.out.strip_prefix(".").unwrap_or(&args.out);
    let mut merged = MergeReport {
        splits: Vec::new(),
        problems,
        summary: Summary::default(),
        page: out.join("merged.html"),
        junit: out.join("merged.xml"),
    };
    for ((command, _), mut parts) in splits {
        parts.sort_by_key(|(_, part)| {
            let (number, count) = part.shard;
            (count, number)
        });
        let problems = problems_of(&command, &parts);
        merged.add_split(command, parts, problems.is_empty());
        merged.problems.extend(problems);
    }

    let (mut verdict, mut reason) = merged.summary.verdict();
    if !merged.problems.is_empty() {
        verdict = verdict.max(Conclusion::Unknown);
        reason = Some(merged.problems.join("; "));
    }

    fs::create_dir_all(&args.out).map_err(|error| write_error(&args.out, &error))?;
    merged.save_memories(memories, out)?;
    merged.write(verdict, out)?;
    // Print the result even if GitHub's summary cannot be written, and return that error last.
    let job_summary_written = merged.write_job_summary(verdict);
    let answer = CliOutput::new("merge", verdict, reason, began.elapsed(), merged);
    answer.print(format, |merged| merged.show(verdict))?;
    job_summary_written.map(|()| verdict)
}

/// Joins the memories in these folders into one for each system. A file that cannot be read is
/// added to `problems`.
fn join_memories(
    folders: BTreeSet<&Path>,
    problems: &mut Vec<String>,
) -> BTreeMap<String, MomentMemory> {
    let entries = folders.into_iter().flat_map(fs::read_dir).flatten();
    let files = entries.flatten().map(|entry| entry.path());
    let is_memory = |file: &PathBuf| file.to_string_lossy().ends_with(moment_memory::ENDING);

    let mut joined = BTreeMap::new();
    for file in BTreeSet::from_iter(files.filter(is_memory)) {
        match MomentMemory::read(&file) {
            Ok(Some(memory)) => {
                let empty = MomentMemory::new(memory.system.clone());
                joined
                    .entry(memory.system.clone())
                    .or_insert(empty)
                    .join(memory);
            }
            Ok(None) => {}
            Err(error) => problems.push(error.to_string()),
        }
    }
    joined
}

/// Describes the parts of the command `of` that are missing, duplicated or incomplete.
fn problems_of(of: &str, parts: &[ShardFile]) -> Vec<String> {
    let mut problems = Vec::new();
    let counts: BTreeSet<usize> = parts.iter().map(|(_, part)| part.shard.1).collect();
    if counts.len() > 1 {
        let counts = joined(&counts, " and into ");
        problems.push(format!(
            "{of} was split into {counts} parts; merge one split only"
        ));
    }
    for count in &counts {
        for number in 1..=*count {
            let shard = (number, *count);
            let same = parts.iter().filter(|(_, part)| part.shard == shard);
            let same: Vec<&ShardFile> = same.collect();
            let name = format!("part {number}/{count} of {of}");
            match &same[..] {
                [] => {
                    let command = command_for(shard, &parts[0]);
                    problems.push(format!("{name} is missing: {command}"));
                }
                [unfinished @ (_, part)] if !part.is_complete => {
                    let command = command_for(shard, unfinished);
                    problems.push(format!("{name} did not come to its end: {command}"));
                }
                [(_, part)] => {
                    if let Some(needed) = part.summary.time_for_first_run() {
                        problems.push(format!(
                            "{name} finished no run in time; try --for {needed}"
                        ));
                    }
                }
                _ => {
                    let files = joined(same.iter().map(|(file, _)| output::shell_path(file)), ", ");
                    problems.push(format!("{name} is there more than once: {files}"));
                }
            }
        }
    }

    // Together, the parts must have a result row for each entry of a suite, or each search of a
    // check. Every part has that total in `pieces`. A part has 0 there if rows may be missing, as
    // in a soak or after a violation. One such part is enough to skip the count.
    let rows = parts
        .iter()
        .flat_map(|(_, part)| part.summary.rows())
        .count();
    let expected = parts.iter().map(|(_, part)| part.pieces).min().unwrap_or(0);
    let must_have_all_rows = expected != 0;
    if problems.is_empty() && must_have_all_rows && expected != rows {
        problems.push(format!(
            "the parts of {of} have {rows} of its {expected} entries"
        ));
    }
    problems
}

/// Adds the violations of earlier starts to a part's summary, unless it already has them.
///
/// A CI scheduler starts a part again when its host is lost. The new start need not find the same
/// violations, so the part's file keeps the earlier ones too.
fn add_earlier_violations(part: &mut ShardResult, file: &Path) {
    let file = output::shell_path(file);
    for mut group in std::mem::take(&mut part.earlier_violations) {
        let groups = part.summary.kinds.iter();
        let with_same_verdict = groups.filter(|it| it.verdict == group.verdict);
        let known = BTreeSet::from_iter(
            with_same_verdict
                .flat_map(|it| &it.runs)
                .map(ResultRow::title),
        );
        group.runs.retain(|row| !known.contains(&row.title()));
        for row in &mut group.runs {
            row.why +=
                &format!(" (in an earlier start; to forget it, remove {file} and start again)");
        }
        if !group.runs.is_empty() {
            part.summary.add_group(group);
        }
    }
}

/// Returns the command that runs a missing or unfinished part. `other` is any part of the same
/// split, and supplies the options. The command writes next to that part's `file`.
fn command_for((number, count): (usize, usize), (file, other): &ShardFile) -> String {
    let folder = file.parent().filter(|it| *it != Path::new(""));
    let out = output::shell_path(folder.unwrap_or(Path::new(".")));
    let (program, flags) = (
        program::name(),
        format!("--shard {number}/{count} --out {out}"),
    );

    // `words` is the saved command line. It is empty if `of` has all options, or in a soak from an
    // earlier version.
    match other.words.split_first() {
        // The words may end with `--` and the user's test command, so the flags must come first.
        Some((command, rest)) => {
            let rest = joined(rest.iter().map(output::shell_word), " ");
            format!("{program} {command} {flags} {rest}")
        }
        None if other.of.starts_with("soak ") => format!(
            "{program} {} {flags}, with the other options of its parts, which their version has not saved",
            other.of
        ),
        None => format!("{program} {} {flags}", other.of),
    }
}

impl MergeReport {
    /// Adds the parts of one command. `has_all_parts` is true if none is missing, unfinished or
    /// duplicated.
    ///
    /// Some things must happen at least once, and any part will do. So only `merge` can find that
    /// they never did. Each such *miss* becomes a failed result:
    ///
    /// | command | happened in no part | verdict |
    /// |---|---|---|
    /// | check | a client's request | unknown |
    /// | check | a goal | invalid |
    /// | soak | the effect of a kind of fault | unknown |
    /// | soak | an assertion that must be met | unknown |
    fn add_split(&mut self, of: String, parts: Vec<ShardFile>, has_all_parts: bool) {
        let mut split = SplitCommand {
            of,
            began_unix_ms: u64::MAX,
            ..SplitCommand::default()
        };
        // The goals of a check, or the kinds of fault of a soak.
        let missed_by_each = parts.iter().map(|(_, part)| &part.missed).cloned();
        let missed_by_all = missed_by_each.reduce(|one, other| &one & &other);
        // A part has `None` if none of its searches allowed requests. Among the other parts, the
        // maximum is true if any had a request.
        let has_requests = parts.iter().filter_map(|(_, part)| part.has_requests).max();
        let lacks_requests = has_requests == Some(false);
        // A part does not name its kind of command, but only a check counts states.
        let is_check = parts.iter().any(|(_, part)| part.states > 0);
        split.states = is_check.then(|| parts.iter().map(|(_, part)| part.states).sum());

        let mut assertions = Vec::new();
        for (file, mut part) in parts {
            add_earlier_violations(&mut part, &file);
            for total in part.summary.assertions.clone() {
                total.add_to(&mut assertions);
            }
            let (number, count) = part.shard;
            split.parts.push(format!("{number}/{count}"));
            split.began_unix_ms = split.began_unix_ms.min(part.began_unix_ms);
            split.seconds += part.seconds;
            split.verdicts.add(part.summary.verdicts);
            self.summary.merge(part.summary);
        }

        // Report what was missed only if all parts are present and valid. Otherwise a search or a
        // run that did not take place might have reached it.
        let is_valid = has_all_parts && split.verdicts.total() == split.verdicts.valid;
        if is_valid {
            let (kind, verdict) = match is_check {
                true if lacks_requests => ("this happened in no search", Conclusion::Unknown),
                true => ("a goal was never reached", Conclusion::Invalid),
                false => ("a kind of fault never took effect", Conclusion::Unknown),
            };
            // Without any request, the check has tested too little. Report only that, and not the
            // goals that it missed as a result.
            let missed = match lacks_requests {
                true => Some(BTreeSet::from(["a node takes a request".to_owned()])),
                false => missed_by_all,
            };
            for name in missed.into_iter().flatten() {
                self.add_miss(&mut split, kind, name, verdict);
            }
            // Only soaks have assertions, so these misses get the `verdict` for a soak: unknown.
            for unmet in assertions.iter().filter(|it| it.runs == 0) {
                self.add_miss(
                    &mut split,
                    "an assertion was never met",
                    unmet.to_string(),
                    verdict,
                );
            }
        }
        self.splits.push(split);
    }

    /// Adds a failed result for something that happened in no part of `split`.
    fn add_miss(
        &mut self,
        split: &mut SplitCommand,
        kind: &str,
        name: String,
        verdict: Conclusion,
    ) {
        *split.verdicts.count_mut(verdict) += 1;
        self.summary.add_group(FailureGroup {
            system: split.of.clone(),
            kind: kind.to_owned(),
            verdict,
            runs: vec![ResultRow {
                why: format!("{kind}: {name}"),
                name,
                replay: format!("{} {}", program::name(), split.of),
                began_unix_ms: split.began_unix_ms,
                ..ResultRow::default()
            }],
        });
    }

    /// Writes the memories to `folder`, and adds a summary of each to the report.
    fn save_memories(
        &mut self,
        memories: BTreeMap<String, MomentMemory>,
        folder: &Path,
    ) -> anyhow::Result<()> {
        for mut memory in memories.into_values() {
            let file = MomentMemory::file_in(folder, &memory.system);
            // Keep what the folder already holds: the next night's soak may start from it.
            if let Some(earlier) = MomentMemory::read(&file)? {
                memory.join(earlier);
            }
            memory.write(&file)?;
            self.summary.moments.push(MomentSummary::new(&memory, file));
        }
        Ok(())
    }

    fn heading(&self, verdict: Conclusion) -> String {
        let (verdicts, problems) = (self.summary.verdicts, self.problems.len());
        let problems = match problems {
            0 => String::new(),
            count => format!("{} with the parts; ", plural(count as u64, "problem")),
        };
        let results = match verdicts.total() {
            1 => "1 result".to_owned(),
            count => format!("{} results", with_commas(count.into())),
        };
        format!("{verdict}: {problems}{results}: {verdicts}")
    }

    /// Returns the table of splits: the headings, and a line for each split.
    fn rows(&self) -> Vec<[String; 6]> {
        let heads = ["what", "parts", "results", "states", "time", "began"];
        let rows = self.splits.iter().map(|split| {
            [
                split.of.clone(),
                split.parts.join(" "),
                split.verdicts.to_string(),
                split.states.map(with_commas).unwrap_or_default(),
                HumanTime::secs(split.seconds).to_string(),
                format_utc(split.began_unix_ms),
            ]
        });
        [heads.map(str::to_owned)].into_iter().chain(rows).collect()
    }

    /// Returns the report as text for the terminal.
    fn show(&self, verdict: Conclusion) -> String {
        let table = output::table(Builder::from_iter(self.rows()));
        let mut text = format!("{}\n\n{table}\n", self.heading(verdict));
        for problem in &self.problems {
            let _ = writeln!(text, "\nunknown: {problem}");
        }
        text.push('\n');
        text += &self.summary.failures();
        text = format!(
            "{}\n\n{}",
            text.trim_end(),
            self.summary.remarks().join("\n")
        );
        let (page, junit) = (self.page.display(), self.junit.display());
        let (text, next) = (text.trim_end(), self.summary.shrink_hint());
        format!("{text}\n\nreport:  {page}\njunit:   {junit}{next}")
    }

    /// Writes the HTML page and the JUnit file.
    fn write(&self, verdict: Conclusion, folder: &Path) -> anyhow::Result<()> {
        let top = PageTop {
            heading: self.heading(verdict),
            splits: self.rows().into_iter().map(Vec::from).collect(),
            problems: &self.problems,
        };
        let page = summary_page::render(&self.summary, &top, folder);

        let seconds = self.splits.iter().map(|split| split.seconds).sum();
        let junit = junit::to_xml(&self.test_cases(), Duration::from_secs_f64(seconds));
        output_file::write(&self.page, FileKind::Report, &page)?;
        output_file::write(&self.junit, FileKind::JUnit, &junit)
    }

    /// In GitHub Actions, appends the text of the report to the summary of the job.
    fn write_job_summary(&self, verdict: Conclusion) -> anyhow::Result<()> {
        if let Some(file) = env::var_os(GITHUB_SUMMARY).filter(|file| !file.is_empty()) {
            let writing = || format!("write the summary of the job to {}", file.display());
            let opened = OpenOptions::new().append(true).create(true).open(&file);
            let mut file = opened.with_context(writing)?;
            // Indent the text, so that Markdown shows it verbatim.
            let text = self.show(verdict).replace('\n', "\n    ");
            writeln!(file, "\n    {text}\n").with_context(writing)?;
        }
        Ok(())
    }

    /// Returns a JUnit test case for each problem and each result row.
    fn test_cases(&self) -> Vec<TestCase> {
        let problems = self.problems.iter().map(|problem| TestCase {
            verdict: Some(Conclusion::Unknown),
            message: problem.clone(),
            ..TestCase::valid(problem.clone(), 0.0)
        });
        let failed = self.summary.kinds.iter().flat_map(|kind| {
            let case = |row: &ResultRow| TestCase {
                verdict: Some(kind.verdict),
                message: kind.kind.clone(),
                details: [&*row.why, &row.replay].join("\n"),
                ..TestCase::valid(row.title(), row.seconds)
            };
            kind.runs.iter().map(case)
        });
        let valid = self.summary.valid.iter();
        let valid = valid.map(|row| TestCase::valid(row.title(), row.seconds));
        // Valid runs without a row of their own share one test case.
        let others = self.summary.verdicts.valid as usize - self.summary.valid.len();
        let others = (others > 0).then(|| TestCase::valid(format!("{others} other runs"), 0.0));
        problems.chain(failed).chain(valid).chain(others).collect()
    }
}
