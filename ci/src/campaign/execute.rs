//! One run, from its empty folder to its verdict.

use std::path::Path;
use std::sync::Arc;

use tribunal_nemesis::schedule::Schedule;

use super::checks::history::{self, Refutation};
use super::checks::{assertions, coverage, deadlines, judge, own_check, own_tests, traces};
use super::cluster::fd_limit;
use super::cluster::leaders::describe_node;
use super::cluster::run_state::RunState;
use super::conduct::{self, ActiveRun, RunRecord};
use super::deadline::{self, CheckerDeadline};
use super::folder::RunFolder;
use super::progress::RunProgress;
use super::{Campaign, notes, tested_program};
use crate::program;
use crate::report::phase::Phase;
use crate::report::run::{Check, RunNote, RunReport, overall_verdict};
use crate::report::tested_program::TestedProgram;
use crate::terminal::exit::{is_usage, usage};
use crate::terminal::interrupt::Interrupt;
use crate::terminal::output::shell_path;
use crate::terminal::units::unix_ms;
use crate::workload::Judge;

/// A run that has been judged. Its verdict is not in its folder yet.
pub struct FinishedRun {
    pub report: RunReport,
    pub folder: RunFolder,
    pub refutation: Option<Refutation>,
    /// The cluster, if it keeps running.
    pub running: Option<ActiveRun>,
}

/// Conducts a run with these faults, or else with those of its campaign.
pub async fn run(
    campaign: &Campaign,
    schedule: Option<Schedule>,
    out: &Path,
    leave_running: bool,
    interrupt: Interrupt,
    progress: RunProgress,
) -> anyhow::Result<FinishedRun> {
    let mut campaign = campaign.clone();
    let mut schedule = schedule.map_or_else(|| campaign.load_schedule(), Ok)?;
    let system = campaign.start_system()?;
    campaign.check_support(&*system, &campaign.requested_faults(&schedule))?;
    campaign.check_crashes(&*system, &schedule)?;
    campaign.check_syscalls(&*system, &schedule)?;
    campaign.test_plan()?;

    let folder = RunFolder::create(out, &campaign)?;
    folder.save_plan(&campaign, &schedule)?;
    if let Some(programs) = campaign.workload().own {
        programs.keep_in(folder.absolute())?;
    }
    let progress = Arc::new(progress);
    let (name, place) = (&campaign.info.name, folder.shown().display());
    progress.print_line(&format!("{name} with seed {} in {place}", campaign.seed));

    let (planned, faults) = (&mut campaign, &mut schedule);
    let conducted = tokio::select! {
        done = conduct::conduct(system, planned, faults, &folder, &progress, interrupt.clone()) => done,
        () = folder.await_removal() => Err(usage(format!(
            "{place} was removed during the run: the nodes are stopped, and there is nothing left to check"
        ))),
    };
    let conducted = match conducted {
        Ok(running) if running.record.exits.is_empty() => Ok(running),
        failed => folder.check_space().and(failed),
    };
    let conducted = conducted.and_then(|running| fd_limit::check().map(|()| running));
    let mut running = conducted.inspect_err(|_| progress.finish())?;

    let run = Arc::clone(&running.cluster.run);
    let program = tested_program::find(&*run.system, &run.plans[0]).await;
    if !leave_running {
        running.stop().await;
    }
    let record = running.take_record(&campaign);
    let running = leave_running.then_some(running);

    run.enter_phase(Phase::Check);
    let _deadline = CheckerDeadline::start(&interrupt);
    let checks = run_checks(&campaign, &schedule, &folder, &run, &record).await;
    progress.finish();
    let (mut checks, refutation) = checks?;
    deadlines::excuse_missed(&mut checks, &run, &record);
    let unpromised = judge::unpromised_kinds(&campaign, &schedule, &record.faults);
    judge::excuse_violations(&mut checks, &campaign.info.name, &unpromised);

    let mut report = summarize(&campaign, &folder, &run, &record, checks, program);
    report.beyond_contract = unpromised;
    let requested = campaign.requested_faults(&schedule);
    if record.flood.is_none() {
        report.untested = coverage::find_gaps(&campaign, &requested, &report.faults);
    }
    Ok(FinishedRun {
        report,
        folder,
        refutation,
        running,
    })
}

async fn run_checks(
    campaign: &Campaign,
    schedule: &Schedule,
    folder: &RunFolder,
    run: &RunState,
    record: &RunRecord,
) -> anyhow::Result<(Vec<Check>, Option<Refutation>)> {
    let checked = check_history(campaign, folder, run, record).await;
    let (mut checks, refutation) =
        checked.map_err(|error| with_kept_history(error, campaign, folder))?;
    if let Some(online) = &record.online {
        online.require_no_panic(&history::kept_history(folder))?;
    }
    deadline::keep_live_violation(record, &mut checks);
    judge::cross_check(record, &mut checks);
    let unreadable = run.system.unreadable_answer();
    checks.extend(unreadable.map(judge::check_unreadable_answer));

    checks.extend(own_tests::check(record));
    checks.extend(assertions::check(record, run.recorder.started()));
    checks.extend(judge::check_digests(record));
    checks.extend(judge::check_termination(record));
    checks.extend(traces::check(campaign, folder, &record.faults).await?);
    checks.extend(judge::check_liveness(record, campaign.nodes));
    if let Some(wanted) = campaign.info.conventions.availability {
        checks.push(judge::check_availability(wanted, run.meter().all));
    }
    checks.push(judge::check_crashes(run, record, folder));
    let needed = campaign.needed_faults(schedule);
    checks.push(judge::check_activity(run, record, campaign, &needed));
    Ok((checks, refutation))
}

/// Runs the checkers of the workload.
async fn check_history(
    campaign: &Campaign,
    folder: &RunFolder,
    run: &RunState,
    record: &RunRecord,
) -> anyhow::Result<(Vec<Check>, Option<Refutation>)> {
    campaign.check_own_programs()?;
    let (mut checks, refutation) = match campaign.judge() {
        Judge::History(checker) => {
            let role = |history: &_, judged: &_| describe_node(record, history, judged);
            let (check, refutation) = history::check(checker, campaign, folder, role).await?;
            (vec![check], refutation)
        }
        Judge::Detection => (vec![judge::check_detection(run, record, folder)?], None),
        Judge::OwnCheck | Judge::Tests => (Vec::new(), None),
    };

    if let Some(programs) = campaign.workload().own {
        let limit = campaign.check_timeout.0;
        checks.extend(own_check::check_file(programs, &folder.history(), limit)?);
    }
    Ok((checks, refutation))
}

/// Adds to the mistake of a workload's program how the history can be judged once it is corrected.
fn with_kept_history(
    error: anyhow::Error,
    campaign: &Campaign,
    folder: &RunFolder,
) -> anyhow::Error {
    let Some(programs) = campaign.workload().own.filter(|_| is_usage(&error)) else {
        return error;
    };
    let flags = match (programs.model().is_some(), programs.has_check()) {
        (true, true) => "--model FILE --check FILE",
        (true, false) => "--model FILE",
        (false, _) => "--check FILE",
    };
    let (name, run) = (&campaign.info.name, shell_path(folder.shown()));
    usage(format!(
        "{error:#}\nthis says nothing about {name}. The history is kept: after a correction, `{} verify \
         {run} {flags}` judges it",
        program::name()
    ))
}

fn summarize(
    campaign: &Campaign,
    folder: &RunFolder,
    run: &RunState,
    record: &RunRecord,
    checks: Vec<Check>,
    tested: TestedProgram,
) -> RunReport {
    let (verdict, reason) = overall_verdict(&checks);
    let phases = run.phases();
    let load = phases.iter().find(|phase| phase.phase == Phase::Load);
    let ok_per_second = load.map_or(0.0, |load| load.counts.ok as f64 / load.seconds);
    let mut notes = notes::collect(campaign, folder.absolute(), (run, record), load);
    notes.extend(deadlines::shortage_note(&checks, run, record).map(RunNote::Telling));
    let meter = run.meter();
    let mut faults = record.faults.clone();
    run.exposure().add_to(&mut faults);
    if !run.entry.has_only_tests() {
        meter.add_outages_to(&mut faults);
    }
    // For the user, the run began before the history did.
    let (began, started) = (run.progress.began, run.recorder.started());
    let offset = started.saturating_duration_since(began);
    RunReport {
        command: "run",
        verdict,
        reason,
        run: folder.shown().to_owned(),
        system: campaign.info.name.clone(),
        bug: campaign.bug.clone(),
        program: tested,
        nodes: campaign.nodes,
        workload: campaign.workload.clone(),
        sizes: campaign.sizes.to_string(),
        seed: campaign.seed,
        operations: meter.all,
        faults,
        leaders: record.leaders.clone(),
        versions: record.versions.clone(),
        maintenance: record.maintenance.clone(),
        tests: own_tests::count(record),
        assertions: record.findings.reports(),
        checks,
        replay: format!("{} replay {}", program::name(), shell_path(folder.shown())),
        seconds: began.elapsed().as_secs_f64(),
        seconds_to_first_operation: meter.first_ok.map(|at| (offset + at).as_secs_f64()),
        ok_per_second,
        seconds_without_ok_max: meter.longest_without_ok().as_secs_f64(),
        seconds_to_recover: record.recovered.map(|time| time.as_secs_f64()),
        began_unix_ms: unix_ms().saturating_sub(started.elapsed().as_millis() as u64),
        beyond_contract: Vec::new(),
        untested: Vec::new(),
        page: None,
        lines: None,
        short_chart: None,
        is_interrupted: record.interrupted,
        phases,
        by_operation: meter.by_operation(),
        by_fault: meter.by_fault(),
        cpu: record.cpu,
        notes,
    }
}
