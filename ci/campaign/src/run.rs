//! Carries out one `tribunal run`. The input is a `Plan`: the system, its workload and its faults,
//! with all options resolved. `run_once` takes four steps:
//!
//! 1. Check the plan, and create the run's folder.
//! 2. Start the cluster.
//! 3. Let the [`Conductor`] drive the load and the faults, and record what happens. Meanwhile, a
//!    `LiveChecker` follows the history, so that a violation can end the run early.
//! 4. Check the record, which gives the verdict.
//!
//! `run` calls that once, or several times for scenarios that need new nodes in each round.
//!
//! The cluster starts with a `Schedule`, a list of faults with their times and nodes. That comes
//! from the seed, from `--schedule`, or from a soak. The scenarios of a campaign file (the plan's
//! `playlist`) get a dummy schedule, which only tells the cluster which faults to prepare for.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use tribunal_cluster::fd_limit;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::purpose::Purpose;
use tribunal_cluster::running::RunningCluster;
use tribunal_cluster::start::ClusterStart;
use tribunal_conduct::on_demand::Announce;
use tribunal_conduct::on_demand::socket::ControlSocket;
use tribunal_conduct::{Conductor, sightings};
use tribunal_judge::history::Refutation;
use tribunal_judge::live::LiveChecker;
use tribunal_judge::time_limit::CheckerDeadline;
use tribunal_judge::verdict::{Judgement, judge_run};
use tribunal_nemesis::schedule::Schedule;
use tribunal_plan::Plan;
use tribunal_plan::folder::{self, RunFolder};
use tribunal_report::pending_runs;
use tribunal_report::phase::Phase;
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::interrupt::Interrupt;

use crate::control::Control;
use crate::fresh::FreshRuns;

/// A run that has been checked. Its verdict has not been written to its folder yet.
pub struct FinishedRun {
    pub report: RunReport,
    pub folder: RunFolder,
    /// The evidence against the history, if its checker has found a violation.
    pub refutation: Option<Refutation>,
    /// The cluster, if it keeps running.
    pub running: Option<RunningCluster>,
}

/// The source of a run's faults.
pub enum FaultSource<'a> {
    /// The plan's own schedule or playlist.
    Plan,
    /// A schedule that a soak has made, in place of the plan's.
    Schedule(Schedule),
    /// The user of `tribunal up`, whom `Announce` notifies when the system is up.
    User(Announce<'a>),
}

/// Carries out a plan in a new folder below `out`.
///
/// If a scenario has `fresh = true`, each of its rounds is a run on new nodes. These runs take
/// their faults from the plan's playlist, so `faults` is ignored. They go on until one *decides*
/// the verdict, as by a violation, or until the rounds or the time are used up. Only one run is
/// returned and keeps its folder, and its report sums up all of them.
pub async fn run(
    plan: &Plan,
    faults: FaultSource<'_>,
    out: &Path,
    leave_running: bool,
    interrupt: Interrupt,
    progress: RunProgress,
) -> anyhow::Result<FinishedRun> {
    let Some(mut runs) = FreshRuns::of(plan) else {
        return Box::pin(run_once(
            plan,
            faults,
            out,
            leave_running,
            interrupt,
            progress,
        ))
        .await;
    };

    // Check the whole plan here, so that a mistake in a later scenario is also refused before the
    // first node starts.
    let schedule = plan.load_schedule()?;
    plan.check_support(&*tribunal_cluster::open_adapter(plan)?, &schedule)?;

    let began = Instant::now();
    let mut kept: Option<FinishedRun> = None;
    while let Some(next) = runs.next_plan(began.elapsed()) {
        if let Some(running) = kept.as_mut().and_then(|it| it.running.take()) {
            running.stop().await;
        }
        let next_run = run_once(
            &next,
            FaultSource::Plan,
            out,
            leave_running,
            interrupt.clone(),
            progress.for_next_run(),
        );
        let finished = Box::pin(next_run).await?;

        let is_decided = runs.add(&finished.report, began.elapsed());
        let unneeded = if should_replace(kept.as_ref(), &finished, is_decided) {
            kept.replace(finished)
        } else {
            Some(finished)
        };
        if let Some(FinishedRun { report, .. }) = unneeded {
            folder::remove(out, &report.run);
        }
        if is_decided || interrupt.is_set() {
            break;
        }
    }

    // `next_plan` returns the first plan however short the time limit is, so there is a run.
    let mut kept = kept.expect("any time has room for one run");
    runs.sum_up(&mut kept.report, interrupt.is_set());
    folder::point_latest(out, &kept.report.run);
    Ok(kept)
}

/// Returns whether the `latest` of several runs on new nodes takes the place of the `kept` one.
fn should_replace(kept: Option<&FinishedRun>, latest: &FinishedRun, is_decisive: bool) -> bool {
    let has_passed = |run: &FinishedRun| run.report.verdict == Conclusion::Valid;
    if is_decisive || has_passed(latest) {
        return true;
    }
    // The latest run is inconclusive, because a step of its scenario was not completed in time.
    // Such a run says nothing, so it never replaces a run that passed.
    !kept.is_some_and(has_passed)
}

async fn run_once(
    plan: &Plan,
    faults: FaultSource<'_>,
    out: &Path,
    leave_running: bool,
    mut interrupt: Interrupt,
    progress: RunProgress,
) -> anyhow::Result<FinishedRun> {
    // Step 1. Refuse a bad plan before there is a folder.
    let (schedule, announce) = match faults {
        FaultSource::Plan => (plan.load_schedule()?, None),
        FaultSource::Schedule(schedule) => (schedule, None),
        FaultSource::User(announce) => (plan.load_schedule()?, Some(announce)),
    };
    let adapter = tribunal_cluster::open_adapter(plan)?;
    plan.check_support(&*adapter, &schedule)?;
    // The user's own test commands, such as the command after `--`, if there are any.
    let tests = plan.find_tests()?;
    let folder = create_folder(out, plan, &schedule)?;
    // A user who injects the faults sends requests to a socket. Open that early, so that a request
    // during the start waits for the cluster.
    let socket = announce.map(|_| ControlSocket::open(&folder)).transpose()?;

    let progress = Arc::new(progress);
    let (name, place) = (plan.system.name(), folder.shown().display());
    progress.print_line(&format!("{name} with seed {} in {place}", plan.seed));
    progress.set_phase(Phase::Start);

    // Steps 2 and 3.
    let live_checker = LiveChecker::new(&plan.checks, plan.load.workload, folder.history());
    let conducting = async {
        let start = ClusterStart {
            plan,
            schedule: &schedule,
            purpose: Purpose::Run,
            folder: &folder,
            progress: &progress,
        };
        let running = start.run(adapter, &mut interrupt).await?;
        let live = Arc::clone(&running.live);

        let mut conductor = Conductor::new(
            plan.clone(),
            schedule,
            tests,
            running,
            &folder,
            &live_checker,
        )?;
        let phases = async {
            match socket.zip(announce) {
                Some((socket, announce)) => {
                    let on_demand = conductor.run_on_demand(socket, announce, &mut interrupt);
                    on_demand.await
                }
                None => tokio::select! {
                    done = conductor.run_phases(&mut interrupt) => done,
                    never = sightings::watch(&live, &live_checker, &folder) => match never {},
                },
            }
        };
        live.unless_exposed(Box::pin(phases)).await?;

        // If all nodes hang in a run without faults, the run is its own control (see step 4): do
        // they recover once the clients stop? No control is made for remote nodes, or nodes that
        // stay up.
        if !leave_running && !plan.system.info.is_remote() && !interrupt.is_set() {
            tokio::select! {
                () = conductor.watch_faultless_hang() => {}
                () = interrupt.wait() => {}
            }
        }
        Ok(conductor)
    };
    let conductor = watch_resources(conducting, &folder).await;
    let conductor = conductor.inspect_err(|_| progress.finish())?;
    let (mut record, running) = conductor.finish(leave_running).await;
    let running = leave_running.then_some(running);

    // Step 4.
    record.timeline.enter(Phase::Check);
    // A *control* repeats the load or the user's tests on a new system without faults. If the
    // control fails too, the clients may be to blame for an outage, and invalid becomes unknown. If
    // the control works, the verdict stays invalid.
    let control = Control {
        plan,
        record: &record,
        folder: &folder,
        progress: &progress,
        is_left_running: leave_running,
    };
    // A run that was its own control has a result already.
    let has_control_result = record.course.control.is_some();
    if !has_control_result {
        record.course.control = Box::pin(control.run_if_needed(&mut interrupt)).await;
    }
    progress.set_phase(Phase::Check);
    // A timer that stops the checkers if they run past their deadline.
    let _deadline = CheckerDeadline::start(&interrupt);
    let judgement = judge_run(plan, &record, live_checker.result().as_ref(), &folder).await;
    progress.finish();

    let Judgement { report, refutation } = judgement?;
    Ok(FinishedRun {
        report,
        folder,
        refutation,
        running,
    })
}

/// Creates the folder of a run, with all that a replay needs.
fn create_folder(out: &Path, plan: &Plan, schedule: &Schedule) -> anyhow::Result<RunFolder> {
    let folder = RunFolder::create(out, plan)?;
    pending_runs::add_own_run(folder.absolute())?;
    match plan.faults.playlist {
        // The schedule of a playlist is made up, so a replay must not use it.
        Some(_) => folder.save_plan(plan, &Schedule::default())?,
        None => folder.save_plan(plan, schedule)?,
    }
    // If the user's programs define the workload, copy them too.
    if let Some(programs) = plan.load.workload.own {
        programs.keep_in(folder.absolute())?;
    }
    Ok(folder)
}

/// Conducts the run. Fails if the run lost its folder, or ran out of disk space or of open files,
/// since its record would then say nothing about the system.
async fn watch_resources<'a>(
    conducting: impl Future<Output = anyhow::Result<Conductor<'a>>>,
    folder: &RunFolder,
) -> anyhow::Result<Conductor<'a>> {
    let conducted = tokio::select! {
        conducted = conducting => conducted,
        () = folder.await_removal() => Err(usage(format!(
            "{} was removed during the run: the nodes are stopped, and there is nothing left to check",
            folder.shown().display()
        ))),
    };

    // A full disk causes all kinds of errors and crashes, so look for that cause first.
    let has_trouble = conducted.as_ref().map_or(true, Conductor::has_lost_node);
    if has_trouble {
        folder.check_space()?;
    }

    let conductor = conducted?;
    fd_limit::check()?;
    Ok(conductor)
}
