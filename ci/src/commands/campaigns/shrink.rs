//! `tribunal shrink`: reduces the campaign of a failed run. [`search`] chooses the next plan, and
//! this module runs it. Only the folder of the smallest failing run stays.

mod report;
mod target;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use tribunal_campaign::run::FaultSource;
use tribunal_campaign::shrink::plan::ShrinkPlan;
use tribunal_campaign::shrink::search::{
    self, FailRate, MARGIN, PlanOutcome, PlanRunner, SmallestPlan,
};
use tribunal_campaign::{block_on, read_plan};
use tribunal_checker::checkers::Checker;
use tribunal_cluster::prepare_machine;
use tribunal_cluster::progress::RunProgress;
use tribunal_nemesis::netns::is_inside;
use tribunal_plan::Plan;
use tribunal_plan::folder::{self, resolve_link, write};
use tribunal_plan::types::NetKind;
use tribunal_report::files::{CAMPAIGN, LATEST, VERDICT};
use tribunal_report::run::{
    ASSERTIONS, INVARIANTS, LINEARIZABILITY, LIVENESS, LOG, RunReport, TESTS,
};
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::{Conclusion, UsageError, usage};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, CliOutput, Detail, OutputFormat, shell_path, shell_word};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, Time};
use tribunal_workload::Judge;

use self::report::{NotReproduced, OtherFinding, ShrinkReport, ShrinkSummary};
use self::target::Target;
use super::{ShrinkArgs, single};

/// The estimated time of a run besides its load, until one was measured.
const RUN_OVERHEAD: Duration = Duration::from_secs(2);

pub fn run(args: &ShrinkArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let recorded = read_plan(&args.run, "shrink")?;
    let (target, load) = failed_check(&args.run, &recorded.system.source)?;
    let checker = target.checker.as_str();
    let mut whole = prepare_machine(recorded, false)?;
    if is_inside() {
        // Without the fault that needs the switch, nodes would be connected in another way.
        whole.system.net = NetKind::Switch;
    }
    let mut before = ShrinkPlan::new(&whole, whole.load_schedule()?);
    if let Some(stopped) = load.map(|load| load + MARGIN)
        && stopped < before.time
    {
        // The original run ended before later faults began.
        before = before.within(Duration::ZERO, stopped);
    }
    // Only liveness is checked after the heal.
    before.last = before.last.filter(|_| checker == LIVENESS);
    let is_order = matches!(whole.checks.judge, Judge::History(Checker::Order(_)));
    let is_watched = [TESTS, LOG, ASSERTIONS, INVARIANTS].contains(&checker);
    whole.checks.stop_on_invalid |= is_order && checker == LINEARIZABILITY || is_watched;
    // The first wrong read does not show its kind. Later reads and probes do.
    whole.checks.stop_on_invalid &= target.kind.is_none();
    let out = folder::out_for(args.out.clone(), &args.run);
    // Resolve `latest` now, because new runs will change it.
    let from = resolve_link(&args.run);
    let latest = out.join(LATEST);
    let latest = latest.exists().then(|| resolve_link(&latest));
    let says = "ending with the smallest campaign so far";
    let (interrupt, _runtime) = Interrupt::listen_blocking(says)?;
    let limit = args.time_limit;
    eprintln!("{}: the check {target} failed; {before}", from.display());
    eprintln!(
        "looking for a smaller campaign that still fails, for at most {limit}; Ctrl-C keeps the smallest so far"
    );
    let mut runs = ShrinkRunner {
        whole,
        out,
        target,
        interrupt,
        began,
        limit: limit.0,
        overhead: RUN_OVERHEAD,
        failing: None,
        step: "the same again",
        before_step: (0, 0),
        count: 0,
        failed: None,
        kept: Vec::new(),
        others: Vec::new(),
        refused: None,
        is_time_up: false,
    };
    let tally = match search::find_smallest(&mut runs, before.clone(), args.tries) {
        Ok(found) => {
            let shrunk = runs.finish(from, before, found)?;
            output::emit(format, &shrunk, || shrunk.show(detail))?;
            return Ok(Conclusion::Invalid);
        }
        Err(tally) => tally,
    };
    if let Some(latest) = latest {
        folder::point_latest(&runs.out, &latest);
    }
    if let Some(error) = runs.refused {
        return Err(error);
    }
    let not_again = NotReproduced {
        run: from,
        tries: tally.runs,
    };
    let reason = match runs.interrupt.is_set() {
        true => format!("interrupted before the check {} failed again", runs.target),
        false => not_again.reason(&runs.target.to_string(), args),
    };
    let shown = format!("verdict: unknown: {reason}");
    let (verdict, time) = (Conclusion::Unknown, began.elapsed());
    CliOutput::new("shrink", verdict, Some(reason), time, not_again).print(format, |_| shown)
}

/// The first checker that refuted a run, and the length of the load.
fn failed_check(run: &Path, system: &str) -> anyhow::Result<(Target, Option<Duration>)> {
    let (shown, program) = (shell_path(run), program::name());
    let file = run.join(VERDICT);
    let text = fs::read_to_string(&file).map_err(|error| {
        let file = file.display();
        usage(format!(
            "{file}: {error}; a run that was cut off has no verdict: try `{program} replay {shown}`"
        ))
    })?;
    let report: SavedReport = serde_json::from_str(&text)
        .map_err(|error| usage(format!("{}: {error}", file.display())))?;
    let mut refuted = report.checks_with(Conclusion::Invalid);
    let Some(target) = refuted.find_map(Target::of) else {
        let verdict = report.verdict.map_or("not there", Conclusion::word);
        refuse!(
            "{}: expected a run that failed, and its verdict is {verdict}; `{program} soak {}` \
             looks for one that does",
            run.display(),
            shell_word(system)
        );
    };
    let seconds = report.load_phase().map(|load| load.seconds);
    let load = seconds.map(|seconds| Duration::from_millis((seconds * 1000.0).ceil() as u64));
    Ok((target, load))
}

/// Runs plans, and keeps the folders of failed runs as long as they may be needed.
struct ShrinkRunner {
    whole: Plan,
    out: PathBuf,
    target: Target,
    interrupt: Interrupt,
    began: Instant,
    limit: Duration,
    /// The time of the last run besides its load.
    overhead: Duration,
    /// The time of the last failing run, which may have ended early.
    failing: Option<Duration>,
    step: &'static str,
    /// The numbers of runs and of kept plans when the step began.
    before_step: (u32, usize),
    count: u32,
    /// The first failing run of the current plan.
    failed: Option<RunReport>,
    /// A run of each kept plan.
    kept: Vec<RunReport>,
    /// A run for each other checker that reported a violation.
    others: Vec<RunReport>,
    refused: Option<anyhow::Error>,
    /// Whether a plan was left out because of the time limit.
    is_time_up: bool,
}

impl PlanRunner for ShrinkRunner {
    fn run(&mut self, plan: &ShrinkPlan, spare: u32) -> PlanOutcome {
        let whole = plan.time + self.overhead;
        let each = self.failing.map_or(whole, |failing| failing.min(whole));
        let needed = whole + each.saturating_mul(spare);
        let left = self.limit.saturating_sub(self.began.elapsed());
        if self.interrupt.is_set() || needed > left {
            self.is_time_up |= needed > left;
            return PlanOutcome::TimeUp;
        }
        let report = match self.execute(plan) {
            Ok(report) => report,
            Err(error) => {
                if error.downcast_ref::<UsageError>().is_none() {
                    eprintln!("a run could not be finished, and does not count: {error:#}");
                }
                self.refused = Some(error);
                return PlanOutcome::Refused;
            }
        };
        self.count += 1;
        let load = report.load_phase();
        let load = Duration::from_secs_f64(load.map_or(0.0, |load| load.seconds));
        let took = Duration::from_secs_f64(report.seconds);
        self.overhead = took.saturating_sub(load);
        if report
            .checks
            .iter()
            .any(|check| self.target.is_met_by(check))
        {
            self.failing = Some(took);
            match self.failed {
                None => self.failed = Some(report),
                Some(_) => self.discard(&report),
            }
            return PlanOutcome::Fails(load);
        }
        match report.first_check(Conclusion::Invalid).map(|it| it.checker) {
            Some(other) if !self.others.iter().any(|known| has_failed(known, other)) => {
                let run = report.run.display();
                let how = if other == self.target.checker {
                    "in another way"
                } else {
                    "instead"
                };
                eprintln!(
                    "  {run} failed the check {other} {how}: a different finding, which is kept"
                );
                self.others.push(report);
            }
            _ => self.discard(&report),
        }
        match self.interrupt.is_set() {
            true => PlanOutcome::TimeUp,
            false => PlanOutcome::Passes,
        }
    }

    fn begin_step(&mut self, name: &'static str) {
        let (runs, kept) = self.before_step;
        if self.count > runs && self.kept.len() == kept {
            let runs = self.count - runs;
            self.print_step(&format!("nothing smaller fails; runs: {runs}"));
        }
        self.before_step = (self.count, self.kept.len());
        self.step = name;
    }

    fn on_decision(&mut self, plan: &ShrinkPlan, tally: FailRate, kept: bool) {
        let Some(report) = self.failed.take() else {
            return;
        };
        if !kept {
            return self.discard(&report);
        }
        self.kept.push(report);
        self.print_step(&format!("{plan}; failed in {tally}"));
    }
}

impl ShrinkRunner {
    /// Prints the result of a step, and the elapsed share of the time.
    fn print_step(&self, what: &str) {
        let passed = HumanTime(self.began.elapsed()).to_string();
        eprintln!("{passed:>8} of {}  {}: {what}", Time(self.limit), self.step);
    }

    fn discard(&self, report: &RunReport) {
        folder::remove(&self.out, &report.run);
    }

    fn execute(&self, plan: &ShrinkPlan) -> anyhow::Result<RunReport> {
        let (smaller, schedule) = plan.apply_to(&self.whole)?;
        let place = format!("{}, run {}", self.step, self.count + 1);
        let progress = RunProgress::new(Instant::now(), Some(place));
        let (out, interrupt) = (&self.out, self.interrupt.clone());
        let run = single::run(
            &smaller,
            FaultSource::Schedule(schedule),
            out,
            false,
            interrupt,
            progress,
        );
        Ok(block_on(run)??.0)
    }

    /// Keeps only the folder of the smallest run, and adds how often it fails.
    fn finish(
        mut self,
        from: PathBuf,
        before: ShrinkPlan,
        found: SmallestPlan,
    ) -> anyhow::Result<ShrinkReport> {
        let mut report = self.kept.swap_remove(found.number);
        let others = self.kept.iter().chain(&self.failed);
        others.for_each(|other| self.discard(other));
        folder::point_latest(&self.out, &report.run);
        let file = report.run.join(CAMPAIGN);
        let text = fs::read_to_string(&file).context("read the smallest campaign")?;
        let name = from.file_name().unwrap_or_default().to_string_lossy();
        let tally = found.tally;
        let text = format!("# {name} made smaller. It failed in {tally}.\n{text}");
        write(&file, &text)?;
        report.command = "shrink";
        let others = self.others.iter().filter_map(|other| {
            Some(OtherFinding {
                checker: other.first_check(Conclusion::Invalid)?.checker.to_owned(),
                run: other.run.clone(),
            })
        });
        Ok(ShrinkReport {
            shrunk: ShrinkSummary {
                from,
                checker: self.target.checker,
                kind: self.target.kind,
                tally,
                again: format!("{} run --campaign {}", program::name(), shell_path(&file)),
                before,
                after: found.plan,
                tried: self.count,
                seconds: self.began.elapsed().as_secs_f64(),
                others: others.collect(),
            },
            report,
            ended_by: self.is_time_up.then_some(Time(self.limit)),
        })
    }
}

fn has_failed(report: &RunReport, checker: &str) -> bool {
    let mut checks = report.checks.iter();
    checks.any(|check| check.checker == checker && check.verdict == Conclusion::Invalid)
}
