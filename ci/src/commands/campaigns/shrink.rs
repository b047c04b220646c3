//! `tribunal shrink`: turns a failed run into a short regression test.
//!
//! A *plan* holds all options and scenarios of a run. The *target* is the failure to reproduce: the
//! checker that failed, and the kind of anomaly if that is known. `run` takes these steps:
//!
//! 1. Read the plan and the target from the folder of the failed run.
//! 2. Let the module [`search`] propose ever smaller plans. It begins with the scenarios that most
//!    likely caused the failure. `ShrinkRunner` runs each plan on real processes, and says whether
//!    the target came back.
//! 3. Save the smallest plan as a campaign file (`finish`). Real processes do not fail every time,
//!    so the search has measured how often that plan fails. The file gets enough rounds to fail 99
//!    times in 100 while the bug exists. If no plan has failed, the verdict is unknown instead
//!    (`report_not_reproduced`).
//!
//! | module | holds |
//! |---|---|
//! | `target` | the failure to reproduce |
//! | `runner` | the runs that the search asks for |
//! | `budget`, `folders` | the time for these runs, and the folders that they leave |
//! | `report` | the output |

mod budget;
mod folders;
mod report;
mod runner;
mod target;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tribunal_campaign::read_plan;
use tribunal_campaign::shrink::candidates::{first_tries, with_scripts};
use tribunal_campaign::shrink::search::{self, SmallestPlan};
use tribunal_campaign::suspects::FailedScripts;
use tribunal_cluster::{NetUse, prepare_machine};
use tribunal_histories::escape::in_line;
use tribunal_nemesis::netns::is_inside;
use tribunal_plan::Plan;
use tribunal_plan::folder::{self, resolve_link, write};
use tribunal_plan::types::NetKind;
use tribunal_report::files::{CAMPAIGN, LATEST, VERDICT};
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, CliOutput, Detail, OutputFormat, shell_path, shell_word};
use tribunal_terminal::program;
use tribunal_terminal::units::{Time, plural};

use self::budget::{RUN_OVERHEAD, TimeBudget};
use self::folders::RunFolders;
use self::report::{
    NotReproduced, OtherFinding, PlanSize, ShrinkReport, ShrinkSummary, SuiteAdvice,
};
use self::runner::ShrinkRunner;
pub(super) use self::target::Target;
use super::{ShrinkArgs, simulated, single};

pub fn run(args: &ShrinkArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let recorded = read_plan(&args.run, "shrink")?;
    if recorded.faults.simulation.is_some() {
        return simulated::shrink(args, recorded, format, detail);
    }
    let (target, original) = failed_check(&args.run, &recorded.system.source)?;
    let whole_plan = prepare_plan(recorded)?;

    // The load of the failed run ended at its failure, so its length is the time to fail.
    let load_time = original.load_time().unwrap_or(whole_plan.time.length.0);
    // A *script* holds the steps of one scenario.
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
    let budget = TimeBudget::new(began, limit.0, interrupt);
    let mut runner = ShrinkRunner::new(target, budget, RunFolders::new(out));
    if let Some(found) = search::find_smallest(&mut runner, &first_plans, args.tries) {
        let shrunk = finish(runner, from, before, found)?;
        output::emit(format, &shrunk, || shrunk.show(detail))?;
        return Ok(Conclusion::Invalid);
    }

    // The failure did not come back. Point `latest` where it pointed before.
    if let Some(former_latest) = former_latest {
        folder::point_latest(&runner.folders.out, &former_latest);
    }
    report_not_reproduced(runner, from, args, format)
}

/// Prepares this host for the plan of the failed run, and returns the plan from which all smaller
/// ones are made.
fn prepare_plan(recorded: Plan) -> anyhow::Result<Plan> {
    let mut plan = prepare_machine(recorded, NetUse::Run)?;
    single::print_system_folder(&plan);

    // If the plan needs the virtual network, this process has entered a network namespace. All
    // smaller plans must connect their nodes in the same way. But the need may come from one fault,
    // which a smaller plan may drop. So ask for the virtual network (`Switch`) explicitly.
    //
    // Nodes that all listen on the same ports get it in any case, if the host allows it. Asking for
    // it would only make their test refuse to run on other hosts.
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
    let reason = match runner.budget.interrupt.is_set() {
        true => format!(
            "interrupted before the check {} failed again",
            runner.target
        ),
        false => not_again.reason(&runner.target.to_string(), args, runner.budget.is_time_up),
    };
    let shown = format!("verdict: unknown: {reason}");
    let (verdict, time) = (Conclusion::Unknown, runner.budget.began.elapsed());
    CliOutput::new("shrink", verdict, Some(reason), time, not_again).print(format, |_| shown)
}

/// Returns the first failed check of a saved run, as the target to reproduce, and the run's report.
pub(super) fn failed_check(run: &Path, system: &str) -> anyhow::Result<(Target, SavedReport)> {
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

/// Rewrites the campaign file of the smallest plan's run as a regression test.
fn finish(
    mut runner: ShrinkRunner,
    from: PathBuf,
    before: PlanSize,
    found: SmallestPlan,
) -> anyhow::Result<ShrinkReport> {
    let mut report = runner.folders.take_smallest(found.number);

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
        // A regression test must also pass once the bug is fixed.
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
    let others = runner.folders.others.iter().filter_map(|other| {
        Some(OtherFinding {
            checker: other.first_check(Conclusion::Invalid)?.checker.to_owned(),
            run: other.run.clone(),
        })
    });
    Ok(ShrinkReport {
        shrunk: ShrinkSummary {
            from,
            checker: runner.target.checker,
            kind: runner.target.kind,
            fails: tally.fails,
            runs: tally.runs,
            failed_rounds: tally.rate(),
            test: found
                .is_test
                .then(|| SuiteAdvice::new(&test, &file, tally, time_to_pass)),
            again: format!("{} run {}", program::name(), shell_path(&file)),
            before,
            after: PlanSize::of(&test, tally.time_to_fail()),
            tried: runner.finished_runs,
            seconds: runner.budget.began.elapsed().as_secs_f64(),
            others: others.collect(),
        },
        report,
        campaign,
        ended_by: runner
            .budget
            .is_time_up
            .then_some(Time(runner.budget.limit)),
    })
}
