//! One run in its four steps: plan, cluster, conduct, judge.

use std::path::Path;
use std::sync::Arc;

use tribunal_cluster::fd_limit;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::purpose::Purpose;
use tribunal_cluster::running::RunningCluster;
use tribunal_cluster::start::ClusterStart;
use tribunal_conduct::Conductor;
use tribunal_conduct::on_demand::Announce;
use tribunal_conduct::on_demand::socket::ControlSocket;
use tribunal_judge::history::Refutation;
use tribunal_judge::live::LiveChecker;
use tribunal_judge::time_limit::CheckerDeadline;
use tribunal_judge::verdict::{Judgement, judge_run};
use tribunal_nemesis::schedule::Schedule;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_report::phase::Phase;
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::usage;
use tribunal_terminal::interrupt::Interrupt;

use crate::control::Control;

/// A run that has been judged. Its verdict is not in its folder yet.
pub struct FinishedRun {
    pub report: RunReport,
    pub folder: RunFolder,
    pub refutation: Option<Refutation>,
    /// The cluster, if it keeps running.
    pub running: Option<RunningCluster>,
}

/// Where the faults of a run come from.
pub enum FaultSource<'a> {
    /// The plan's seed, or its file.
    Plan,
    Schedule(Schedule),
    /// The user, who is told when the system is up.
    User(Announce<'a>),
}

/// Carries out a plan in a new folder below `out`.
pub async fn run(
    plan: &Plan,
    faults: FaultSource<'_>,
    out: &Path,
    leave_running: bool,
    mut interrupt: Interrupt,
    progress: RunProgress,
) -> anyhow::Result<FinishedRun> {
    // Plan. Whatever can be refused is refused before there is a folder.
    let (schedule, announce) = match faults {
        FaultSource::Plan => (plan.load_schedule()?, None),
        FaultSource::Schedule(schedule) => (schedule, None),
        FaultSource::User(announce) => (plan.load_schedule()?, Some(announce)),
    };
    let adapter = tribunal_cluster::open_adapter(plan)?;
    plan.check_support(&*adapter, &schedule)?;
    let tests = plan.find_tests()?;
    let folder = create_folder(out, plan, &schedule)?;
    // A request that comes during the start waits for it.
    let socket = announce.map(|_| ControlSocket::open(&folder)).transpose()?;

    let progress = Arc::new(progress);
    let (name, place) = (plan.system.name(), folder.shown().display());
    progress.print_line(&format!("{name} with seed {} in {place}", plan.seed));
    progress.set_phase(Phase::Start);

    // Cluster and conduct.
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

        let mut conductor = Conductor::new(
            plan.clone(),
            schedule,
            tests,
            running,
            &folder,
            &live_checker,
        )?;
        match socket.zip(announce) {
            Some((socket, announce)) => {
                conductor
                    .run_on_demand(socket, announce, &mut interrupt)
                    .await?;
            }
            None => conductor.run_phases(&mut interrupt).await?,
        }
        Ok(conductor)
    };
    let conductor = watch_resources(conducting, &folder).await;
    let conductor = conductor.inspect_err(|_| progress.finish())?;
    let (mut record, running) = conductor.finish(leave_running).await;
    let running = leave_running.then_some(running);

    // Judge.
    record.timeline.enter(Phase::Check);
    let control = Control {
        plan,
        record: &record,
        folder: &folder,
        progress: &progress,
        is_left_running: leave_running,
    };
    record.course.control = Box::pin(control.run_if_needed(&mut interrupt)).await;
    progress.set_phase(Phase::Check);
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
    match plan.faults.playlist {
        // Its faults are only examples.
        Some(_) => folder.save_plan(plan, &Schedule::default())?,
        None => folder.save_plan(plan, schedule)?,
    }
    if let Some(programs) = plan.load.workload.own {
        programs.keep_in(folder.absolute())?;
    }
    Ok(folder)
}

/// Fails if the run lost its folder, or ran out of disk space or of open files. Its record would say
/// nothing about the system then.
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

    // A full disk causes all kinds of errors and crashes.
    let has_trouble = conducted.as_ref().map_or(true, Conductor::has_lost_node);
    if has_trouble {
        folder.check_space()?;
    }

    let conductor = conducted?;
    fd_limit::check()?;
    Ok(conductor)
}
