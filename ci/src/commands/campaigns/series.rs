//! A *series*: many runs of one plan, with one summary.
//!
//! `run` makes a fixed number of runs, for `run --seed-count` and `replay --times`. The module
//! `soak` makes runs until the time is up. Both collect their results in a `RunSeries`, and save
//! its summary after each run. So the files are current even if the command is interrupted.

mod soak;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use serde::Serialize;
use tribunal_campaign::run::FaultSource;
use tribunal_cluster::progress::RunProgress;
use tribunal_pages::summary_page::{self, PageTop};
use tribunal_plan::{Plan, folder};
use tribunal_report::coverage::{self, Choice, DrawnOption};
use tribunal_report::files::{CAMPAIGN, SCHEDULE, VERDICT};
use tribunal_report::run::RunReport;
use tribunal_report::summary::{self, Summary};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::CliOutput;
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::units::HumanTime;

pub use self::soak::soak;
use super::{SoakArgs, single};

/// The number of runs with the same failure that keep all their files. Later runs keep only the
/// files for `replay`.
const FULL_RUNS_MAX: usize = 5;

/// The results of a series of runs, and the files that they are saved in.
#[derive(Default, Serialize)]
pub struct RunSeries {
    /// The report of each run. Empty for `soak`, which has too many runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    runs: Vec<RunReport>,
    /// The summary as data: the verdicts so far, the failures and the coverage.
    #[serde(flatten)]
    what: Summary,
    /// The file with the summary as text.
    summary: PathBuf,
    /// The file with the summary as HTML.
    page: PathBuf,
}

/// Runs the campaign `count` times, with seeds that increase by `seed_step`. With 0, all runs have
/// the same seed. The worst verdict counts.
pub async fn run(
    plan: &Plan,
    out: &Path,
    (count, seed_step): (u32, u32),
    interrupt: Interrupt,
) -> anyhow::Result<CliOutput<RunSeries>> {
    let load_time = HumanTime(plan.time.length.0.saturating_mul(count));
    eprintln!("{count} runs, with at least {load_time} of load in total");
    let began = Instant::now();
    let mut series = RunSeries::default();
    series.what.planned = Some(count);
    // All needed kinds of fault begin as missed. Each run removes those that took effect in it.
    series.what.missed = needed_faults(plan)?;
    for number in 0..count {
        let plan = plan.in_series(u64::from(seed_step) * u64::from(number));
        eprintln!("run {} of {count}, seed {}", number + 1, plan.seed);
        let progress = RunProgress::new(Instant::now(), None);
        let leave_running = false;
        let run = single::run(
            &plan,
            FaultSource::Plan,
            out,
            leave_running,
            interrupt.clone(),
            progress,
        );
        let (report, _) = run.await?;
        let verdict = report.verdict;
        series.what.add_run(&report, began.elapsed());
        if number == 0 {
            // The summary is named after the first run.
            let first = report.run.file_name().unwrap_or_default().to_string_lossy();
            let name = first.split("-seed").next().unwrap_or_default();
            series.summary = out.join(format!("{name}-series.txt"));
            series.page = out.join(format!("{name}-series.html"));
        }
        series.save()?;
        let forecast = series.forecast(out, &report, count - number - 1);
        series.runs.push(report);
        eprintln!("run {} of {count}: {verdict}{forecast}", number + 1);
        if interrupt.is_set() {
            break;
        }
    }
    Ok(series.into_output("run"))
}

/// Returns the kinds of fault that must take effect at least once in the series.
fn needed_faults(plan: &Plan) -> anyhow::Result<BTreeSet<String>> {
    // A soak *steers* some runs: it writes their faults itself, to reach or to hit a trigger point.
    // Such a run does not try to have the kinds of fault that the user asked for.
    if plan.series.is_steered() {
        return Ok(BTreeSet::new());
    }
    let needed = plan
        .faults
        .needed_kinds(&plan.system.info, &plan.load_schedule()?);
    // With `--faults all`, no single kind must take effect.
    let needed = needed.into_iter().filter(|_| !plan.faults.has_all_kinds);
    Ok(needed.map(|kind| kind.to_string()).collect())
}

impl RunSeries {
    fn into_output(self, command: &'static str) -> CliOutput<RunSeries> {
        let (verdict, reason) = self.what.verdict();
        CliOutput::new(command, verdict, reason, self.what.time, self)
    }

    /// Records what one run of a soak has covered. `choices` are the values that the soak chose at
    /// random for this run, such as its workload and its kinds of fault.
    fn add_choices(
        &mut self,
        choices: &[Choice],
        plan: &Plan,
        report: &RunReport,
    ) -> anyhow::Result<()> {
        let (needed, summary) = (needed_faults(plan)?, &mut self.what);
        for choice in choices {
            let mut effective = report.faults.iter().filter(|fault| fault.effective);
            // A chosen kind of fault counts as covered only if it took effect.
            let is_covered = choice.option != DrawnOption::Faults
                || effective.any(|fault| fault.fault.name() == choice.value);
            // The choice is listed either way, and gains one run if it is covered.
            summary.covered.add(choice.clone(), is_covered.into());

            // `missed` has the needed kinds of fault that some run has chosen, but that have not
            // taken effect in any.
            if summary.covered.runs_with(choice) == 0 && needed.contains(&choice.value) {
                summary.missed.insert(choice.value.clone());
            }
        }

        // A system may have maintenance commands, such as a backup, which run during the load. Each
        // has already succeeded once before the load, so only a second success covers it.
        for counts in &report.maintenance {
            let choice = DrawnOption::Maintenance.with(&counts.name);
            summary.covered.add(choice, (counts.ok > 1).into());
        }
        Ok(())
    }

    /// Counts a run of `soak`, reports a failure, and removes files that are not needed.
    fn add_run(
        &mut self,
        report: &RunReport,
        choices: &[Choice],
        elapsed: Duration,
        args: &SoakArgs,
    ) {
        // `None` for a valid run.
        let runs_with_this_failure = self.what.add_run(report, elapsed);
        if runs_with_this_failure.is_some() {
            let (verdict, seed, replay) = (report.verdict, report.seed, &report.replay);
            let mut kind = summary::failure_kind(report);
            if !choices.is_empty() {
                kind += &format!(" ({})", coverage::describe(choices));
            }
            let elapsed = HumanTime(elapsed).to_string();
            eprintln!("{elapsed:>9}  {verdict:7}  seed {seed}  {kind}  {replay}");
        }
        match runs_with_this_failure {
            _ if args.keeps_all() => {}
            Some(count) if count > FULL_RUNS_MAX => keep_plan_only(&report.run),
            Some(_) => {}
            None => {
                // The folders of valid runs are removed, so the summary must not list them.
                self.what.valid.clear();
                folder::remove(&args.common.out, &report.run);
            }
        }
    }

    /// Returns the end of a progress line: the time and space that `runs` more runs need, and a
    /// warning if the disk has no room for them.
    fn forecast(&self, out: &Path, last: &RunReport, runs: u32) -> String {
        if runs == 0 {
            return String::new();
        }
        // The last run is not in `self.runs` yet.
        let time_per_run = self.what.time / (self.runs.len() + 1) as u32;
        let time = HumanTime(time_per_run.saturating_mul(runs));
        let bytes = folder_size(&last.run).max(1);
        let needed = bytes.saturating_mul(runs.into());
        // The types are narrower on macOS.
        let free = statvfs(out).map_or(u128::MAX, |disk| {
            u128::from(disk.blocks_available()) * u128::from(disk.fragment_size())
        });
        let fitting = free / u128::from(bytes);
        let room = match free < u128::from(needed) {
            true => format!(", but the disk has room for only {fitting} more runs"),
            false => String::new(),
        };
        let size = needed.div_ceil(1_000_000);
        format!("; the others need about {time} and {size} MB{room}")
    }

    /// Fails if the summary could not be saved.
    fn check_files(&self) -> anyhow::Result<()> {
        output_file::check(&self.summary, FileKind::Summary)?;
        output_file::check(&self.page, FileKind::Report)
    }

    fn save(&self) -> anyhow::Result<()> {
        let folder = self.page.parent().unwrap_or(Path::new(""));
        let top = PageTop {
            heading: self.what.heading(),
            ..PageTop::default()
        };
        let page = summary_page::render(&self.what, &top, folder);
        output_file::write(&self.summary, FileKind::Summary, &self.what.full_text())?;
        output_file::write(&self.page, FileKind::Report, &page)
    }

    pub fn show(&self) -> String {
        let (summary, page) = (self.summary.display(), self.page.display());
        let (shown, next) = (self.what.show(), self.what.shrink_hint());
        format!("{shown}\n\nsummary: {summary}\nreport:  {page}{next}")
    }
}

/// Removes all files of a run that `replay` does not need.
fn keep_plan_only(run: &Path) {
    for entry in fs::read_dir(run).into_iter().flatten().flatten() {
        let path = entry.path();
        let is_needed = |name: &&str| path.ends_with(name);
        if ![CAMPAIGN, SCHEDULE, VERDICT].iter().any(is_needed) {
            // Files that cannot be removed are harmless.
            let _ = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path));
        }
    }
}

fn folder_size(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => folder_size(&entry.path()),
        Ok(found) => found.len(),
        Err(_) => 0,
    });
    sizes.sum()
}
