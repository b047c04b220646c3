//! `tribunal shrink`: turns a failed run into a short regression test.
//!
//! A *plan* holds all options and scenarios of a run. The *target* is the failure to reproduce: the
//! checker that failed, and the kind of anomaly if that is known. `run` takes these steps:
//!
//! 1. Read the plan and the target from the folder of the failed run.
//! 2. Let the module [`search`] propose ever smaller plans. It begins with the *suspects*, the
//!    scenarios that most likely caused the failure. Then it goes through several *phases*, such as
//!    "fewer faults". `ShrinkRunner` runs each plan on real processes, and says whether the target
//!    came back. The search *keeps* a smaller plan that fails, and goes on from there.
//! 3. Save the smallest plan as a campaign file (`finish`). Real processes do not fail every time,
//!    so the search has measured how often that plan fails. The file gets enough rounds to fail 99
//!    times in 100 while the bug exists. If no plan has failed, the verdict is unknown instead
//!    (`report_not_reproduced`).
//!
//! A regression test must also pass once the bug is fixed. So a plan whose runs can end as unknown
//! is called *no test*.
//!
//! Every run writes a folder, and most of these are removed again. Two kinds stay: that of the
//! smallest failing run, and one for each other checker that reported a violation on the way.

mod report;
mod target;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tribunal_campaign::run::FaultSource;
use tribunal_campaign::shrink::candidates::{first_tries, with_scripts};
use tribunal_campaign::shrink::search::{self, PlanOutcome, PlanRunner, SmallestPlan};
use tribunal_campaign::shrink::tally::RunTally;
use tribunal_campaign::suspects::FailedScripts;
use tribunal_campaign::{block_on, read_plan};
use tribunal_cluster::prepare_machine;
use tribunal_cluster::progress::RunProgress;
use tribunal_histories::escape::in_line;
use tribunal_nemesis::netns::is_inside;
use tribunal_plan::Plan;
use tribunal_plan::folder::{self, resolve_link, write};
use tribunal_plan::types::NetKind;
use tribunal_report::files::{CAMPAIGN, LATEST, VERDICT};
use tribunal_report::rounds::count_met;
use tribunal_report::run::RunReport;
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::{Conclusion, UsageError, usage};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, CliOutput, Detail, OutputFormat, shell_path, shell_word};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, Time, plural, whole_millis};

use self::report::{
    NotReproduced, OtherFinding, PlanSize, ShrinkReport, ShrinkSummary, SuiteAdvice,
};
use self::target::Target;
use super::{ShrinkArgs, single};

/// The estimated time that a run spends outside its rounds, until a run has been measured.
const RUN_OVERHEAD: Duration = Duration::from_secs(2);

pub fn run(args: &ShrinkArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let recorded = read_plan(&args.run, "shrink")?;
    let (target, original) = failed_check(&args.run, &recorded.system.source)?;
    let whole_plan = prepare_plan(recorded)?;

    // A *script* holds the steps of one scenario. These are the scripts of the whole failed run,
    // and those of its suspects.
    let load_time = original.load_time().unwrap_or(whole_plan.time.length.0);
    let scripts = FailedScripts::of(&whole_plan, &original)?;
    let before = PlanSize::of(&with_scripts(&whole_plan, scripts.all.clone()), load_time);
    let first_plans = first_tries(&whole_plan, scripts, load_time);

    let out = folder::out_for(args.out.clone(), &args.run);
    // Resolve the link `latest` now, because new runs will change it. The user may have named the
    // failed run by that link.
    let from = resolve_link(&args.run);
    let latest = out.join(LATEST);
    let former_latest = latest.exists().then(|| resolve_link(&latest));

    let on_interrupt = "ending with the smallest test so far";
    let (interrupt, _runtime) = Interrupt::listen_blocking(on_interrupt)?;
    let limit = args.time_limit;
    eprintln!("{}: the check {target} failed; {before}", from.display());
    eprintln!(
        "looking for a short scenario that fails soon, for at most {limit}; Ctrl-C keeps the smallest so far"
    );
    let mut runner = ShrinkRunner {
        out,
        target,
        interrupt,
        began,
        limit: limit.0,
        overhead: RUN_OVERHEAD,
        last_failure_time: None,
        phase: "the suspects",
        counts_before_phase: (0, 0),
        finished_runs: 0,
        failing_run: None,
        kept: Vec::new(),
        others: Vec::new(),
        last_error: None,
        is_time_up: false,
    };
    if let Some(found) = search::find_smallest(&mut runner, &first_plans, args.tries) {
        let shrunk = runner.finish(from, before, found)?;
        output::emit(format, &shrunk, || shrunk.show(detail))?;
        return Ok(Conclusion::Invalid);
    }

    // The failure did not come back. Point `latest` where it pointed before.
    if let Some(former_latest) = former_latest {
        folder::point_latest(&runner.out, &former_latest);
    }
    report_not_reproduced(runner, from, args, format)
}

/// Prepares this host for the plan of the failed run, and returns the plan from which all smaller
/// ones are made.
fn prepare_plan(recorded: Plan) -> anyhow::Result<Plan> {
    let leave_running = false;
    let mut plan = prepare_machine(recorded, leave_running)?;
    single::print_system_folder(&plan);

    // If the plan needs the virtual network, this process has entered a network namespace. All
    // smaller plans must connect their nodes in the same way. But the need may come from one fault,
    // which a smaller plan may drop. So ask for the virtual network (`Switch`) explicitly. Nodes
    // that all listen on the same ports get it in any case.
    let is_in_namespace = is_inside();
    if is_in_namespace && !plan.system.info.shares_ports() {
        plan.system.net = NetKind::Switch;
    }

    // Run on after a violation: the first wrong read does not show the kind of anomaly, but later
    // reads and probes do.
    plan.checks.stop_on_invalid = false;
    Ok(plan)
}

/// Prints the unknown verdict of a search in which no plan has failed like the run `from`.
fn report_not_reproduced(
    runner: ShrinkRunner,
    from: PathBuf,
    args: &ShrinkArgs,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    // If no plan could run at all, report the error and not a verdict.
    if let Some(error) = runner.last_error
        && runner.finished_runs == 0
    {
        return Err(error);
    }
    let not_again = NotReproduced {
        run: from,
        tries: runner.finished_runs,
    };
    let reason = match runner.interrupt.is_set() {
        true => format!(
            "interrupted before the check {} failed again",
            runner.target
        ),
        false => not_again.reason(&runner.target.to_string(), args, runner.is_time_up),
    };
    let shown = format!("verdict: unknown: {reason}");
    let (verdict, time) = (Conclusion::Unknown, runner.began.elapsed());
    CliOutput::new("shrink", verdict, Some(reason), time, not_again).print(format, |_| shown)
}

/// Returns the first failed check of a saved run, as the target to reproduce, and the run's report.
fn failed_check(run: &Path, system: &str) -> anyhow::Result<(Target, SavedReport)> {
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
    let Some(target) = report.checks_with(Conclusion::Invalid).find_map(Target::of) else {
        let verdict = report.verdict.map_or("not there", Conclusion::word);
        refuse!(
            "{}: expected a run that failed, and its verdict is {verdict}; `{program} soak {}` \
             looks for one that does",
            run.display(),
            shell_word(system)
        );
    };
    Ok((target, report))
}

/// Runs plans, and keeps the folders of failed runs as long as they may be needed.
struct ShrinkRunner {
    /// The folder in which the runs get their folders.
    out: PathBuf,
    target: Target,
    interrupt: Interrupt,
    began: Instant,
    /// The time limit of the whole command, counted from `began`.
    limit: Duration,
    /// The time that the last run spent outside its rounds.
    overhead: Duration,
    /// The length of the last failing run, which may have ended early.
    last_failure_time: Option<Duration>,
    /// The name of the current phase of the search, for progress lines.
    phase: &'static str,
    /// The numbers of runs and of kept plans when the phase began.
    counts_before_phase: (u32, usize),
    finished_runs: u32,
    /// A failing run of the current plan, if possible with the original kind of anomaly.
    failing_run: Option<RunReport>,
    /// A failing run of each plan that the search kept, in the search's order.
    kept: Vec<RunReport>,
    /// A run for each other checker that reported a violation.
    others: Vec<RunReport>,
    /// The error of the last run that could not be finished.
    last_error: Option<anyhow::Error>,
    /// True if the time limit skipped a plan or cut it short.
    is_time_up: bool,
}

impl PlanRunner for ShrinkRunner {
    /// Runs a plan once, if that leaves time for `reserved_runs` more runs. The outcome counts the
    /// run's rounds, and whether it failed the target's checker.
    fn run(&mut self, plan: &Plan, reserved_runs: u32) -> PlanOutcome {
        let Some(time) = self.time_for(plan, reserved_runs) else {
            self.is_time_up |= !self.interrupt.is_set();
            return PlanOutcome::TimeUp;
        };
        let report = match self.execute(plan, time) {
            Ok(report) => report,
            Err(error) => {
                // A usage error only means that this plan is not allowed, so it needs no message.
                if error.downcast_ref::<UsageError>().is_none() {
                    eprintln!("a run could not be finished, and does not count: {error:#}");
                }
                self.last_error = Some(error);
                return PlanOutcome::NoTest;
            }
        };
        self.finished_runs += 1;
        let mut tally = tally_rounds(&report);
        let took = Duration::from_secs_f64(report.seconds);
        // A scenario may ask for new nodes in each round. The start and the stop of the nodes are
        // then part of the round, so the run has no overhead.
        let scenarios = plan.faults.playlist.as_ref();
        if scenarios.is_some_and(|it| it.has_fresh_rounds()) {
            tally.time = took;
        }
        self.overhead = took.saturating_sub(tally.time);

        if has_failed(&report, &self.target.checker) {
            let has_target_kind = report.checks.iter().any(|it| self.target.is_met_by(it));
            tally.other_kinds = (!has_target_kind).into();
            tally.fails = 1;
            // An early failure is one that came before the first round.
            tally.early_fails = report.rounds.is_empty().into();
            self.last_failure_time = Some(took);

            self.keep_one_failing_run(report, has_target_kind);
            return PlanOutcome::Ran(tally);
        }

        let verdict = report.verdict;
        self.keep_other_finding(report);

        // The target did not come back. If the time limit has shortened the load, the plan might
        // still have failed later, so this run must not count against it.
        let is_cut_short = time < plan.time.length.0;
        self.is_time_up |= is_cut_short && !self.interrupt.is_set();
        match verdict {
            _ if self.interrupt.is_set() || is_cut_short => PlanOutcome::TimeUp,
            Conclusion::Unknown => PlanOutcome::NoTest,
            Conclusion::Valid | Conclusion::Invalid => PlanOutcome::Ran(tally),
        }
    }

    /// Begins the next phase of the search.
    fn begin_step(&mut self, name: &'static str) {
        let (runs_before, kept_before) = self.counts_before_phase;
        // Report the previous phase if it ran plans and kept none.
        if self.finished_runs > runs_before && self.kept.len() == kept_before {
            let runs = self.finished_runs - runs_before;
            self.print_phase_result(&format!("nothing smaller fails as soon; runs: {runs}"));
        }
        self.counts_before_phase = (self.finished_runs, self.kept.len());
        self.phase = name;
    }

    /// Returns the index of the scenario in which the last kept plan failed.
    fn failed_script(&self) -> Option<usize> {
        let report = self.kept.last()?;
        let likeliest_round = report.failed_in.as_ref()?.suspects[0];
        // The report numbers the scenarios from 1.
        Some(report.rounds[likeliest_round].script - 1)
    }

    /// Takes the search's decision on a plan, after all runs of that plan.
    fn on_decision(&mut self, plan: &Plan, tally: RunTally, is_kept: bool) {
        let Some(report) = self.failing_run.take() else {
            return;
        };
        if !is_kept {
            return self.discard(&report);
        }
        self.kept.push(report);

        // The original run may have gone on long enough to show a worse kind of anomaly. If no
        // failing run of this plan showed that kind, stop asking for it.
        if tally.other_kinds == tally.fails {
            self.target.kind = None;
            eprintln!("  another kind of violation comes first, so any kind counts");
        }
        let size = PlanSize::of(plan, tally.time_to_fail());
        self.print_phase_result(&format!("{size}; failed in {} rounds", tally.rate()));
    }
}

impl ShrinkRunner {
    /// Returns the length of the load for the next run of a plan, which the time limit may shorten.
    /// Time is reserved for `reserved_runs` further failing runs, but at most a third of the limit.
    /// Returns `None` after Ctrl-C, or if the time left is too short for one failing run.
    fn time_for(&self, plan: &Plan, reserved_runs: u32) -> Option<Duration> {
        let failing_run_time = self.last_failure_time.unwrap_or(self.overhead);
        let reserve = failing_run_time
            .saturating_mul(reserved_runs)
            .min(self.limit / 3);
        let left = self.limit.checked_sub(self.began.elapsed() + reserve)?;
        if self.interrupt.is_set() || left <= failing_run_time.max(self.overhead) {
            return None;
        }
        Some(plan.time.length.0.min(whole_millis(left - self.overhead)))
    }

    /// Keeps the folder of one failing run of the current plan: this run, or the earlier one. A run
    /// with the target's kind of anomaly is preferred.
    fn keep_one_failing_run(&mut self, report: RunReport, has_target_kind: bool) {
        let unneeded = if has_target_kind || self.failing_run.is_none() {
            self.failing_run.replace(report)
        } else {
            Some(report)
        };
        if let Some(report) = unneeded {
            self.discard(&report);
        }
    }

    /// Keeps the run if it is the first to fail some other check, and otherwise removes its folder.
    fn keep_other_finding(&mut self, report: RunReport) {
        match report.first_check(Conclusion::Invalid).map(|it| it.checker) {
            Some(other) if !self.others.iter().any(|known| has_failed(known, other)) => {
                let run = report.run.display();
                eprintln!(
                    "  {run} failed the check {other} instead: a different finding, which is kept"
                );
                self.others.push(report);
            }
            _ => self.discard(&report),
        }
    }

    /// Prints the result of a phase, with the elapsed time and the limit.
    fn print_phase_result(&self, what: &str) {
        let passed = HumanTime(self.began.elapsed()).to_string();
        eprintln!(
            "{passed:>8} of {}  {}: {what}",
            Time(self.limit),
            self.phase
        );
    }

    /// Removes the folder of a run.
    fn discard(&self, report: &RunReport) {
        folder::remove(&self.out, &report.run);
    }

    /// Runs a plan on real processes, with a load of the length `time`.
    fn execute(&self, plan: &Plan, time: Duration) -> anyhow::Result<RunReport> {
        let mut timed_plan = plan.clone();
        timed_plan.time.length = Time(time);
        let progress_label = format!("{}, run {}", self.phase, self.finished_runs + 1);
        let progress = RunProgress::new(Instant::now(), Some(progress_label));
        let (out, interrupt) = (&self.out, self.interrupt.clone());
        let leave_running = false;
        let run = single::run(
            &timed_plan,
            FaultSource::Plan,
            out,
            leave_running,
            interrupt,
            progress,
        );
        let (report, _) = block_on(run)??;
        Ok(report)
    }

    /// Removes the folders of the larger runs with this failure, and rewrites the smallest run's
    /// campaign file as a regression test. The runs in `self.others` stay.
    fn finish(
        mut self,
        from: PathBuf,
        before: PlanSize,
        found: SmallestPlan,
    ) -> anyhow::Result<ShrinkReport> {
        let mut report = self.kept.swap_remove(found.number);
        let unneeded = self.kept.iter().chain(&self.failing_run);
        unneeded.for_each(|run| self.discard(run));
        folder::point_latest(&self.out, &report.run);

        let tally = found.tally;
        let test = tally.make_test(&found.plan);
        // Estimate how long the test will take once the bug is fixed. Besides its rounds, a run
        // starts the cluster, has a burst of contention (`pressure`), and stops.
        let start = Duration::from_secs_f64(report.seconds_to_first_operation.unwrap_or(0.0));
        let time_to_pass = tally.time_to_pass(&test, start + test.load.pressure.0 + RUN_OVERHEAD);

        let name = in_line(&from.file_name().unwrap_or_default().to_string_lossy());
        // The file's heading says how reliably the test fails. Most scenarios get there with more
        // rounds. Some, such as an upgrade, work only once on the same nodes. These need several
        // runs with different seeds instead, and only then is `runs_needed` set.
        let reliability = match tally.runs_needed(&test) {
            _ if !found.is_test => "It can end as unknown, so it is no test".to_owned(),
            _ if !tally.has_known_rate() => format!(
                "After only {}, its rounds are a guess",
                plural(tally.fails, "failure")
            ),
            Some(runs) => format!("With {runs} seeds, it fails 99 times in 100"),
            None => "It has enough rounds to fail 99 times in 100".to_owned(),
        };
        let heading = format!("# From {name}. {reliability}.\n");
        let campaign = heading + &test.to_short_toml(&report.run)?;
        let file = report.run.join(CAMPAIGN);
        write(&file, &campaign)?;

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
                fails: tally.fails,
                runs: tally.runs,
                failed_rounds: tally.rate(),
                test: found
                    .is_test
                    .then(|| SuiteAdvice::new(&test, &file, tally, time_to_pass)),
                again: format!("{} run {}", program::name(), shell_path(&file)),
                before,
                after: PlanSize::of(&test, tally.time_to_fail()),
                tried: self.finished_runs,
                seconds: self.began.elapsed().as_secs_f64(),
                others: others.collect(),
            },
            report,
            campaign,
            ended_by: self.is_time_up.then_some(Time(self.limit)),
        })
    }
}

/// Counts the rounds of one run. The caller adds the failures.
fn tally_rounds(report: &RunReport) -> RunTally {
    let rounds = &report.rounds;
    let from_ms = rounds.first().map_or(0, |it| it.from_ms);
    let until_ms = rounds.last().map_or(0, |it| it.until_ms);

    // A round is *met* if none of its `await` steps ran out of time, and otherwise *missed*. The
    // failure itself may have made the last round miss, so that round always counts as met.
    let before_last = &rounds[..rounds.len().saturating_sub(1)];
    let missed = before_last.len() - count_met(before_last);

    // If each round has fresh nodes, `rounds` has only those of the last cluster, and
    // `earlier_rounds` counts the rest.
    RunTally {
        runs: 1,
        rounds: (rounds.len() - missed) as u32 + report.earlier_rounds.met,
        missed_rounds: missed as u32 + report.earlier_rounds.missed,
        time: Duration::from_millis(until_ms - from_ms),
        ..RunTally::default()
    }
}

fn has_failed(report: &RunReport, checker: &str) -> bool {
    let mut checks = report.checks.iter();
    checks.any(|check| check.checker == checker && check.verdict == Conclusion::Invalid)
}
