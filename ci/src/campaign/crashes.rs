//! Records a short run, and restarts the nodes on each disk that a crash during
//! it could have left.

mod case;
mod catch_up;
mod jobs;
mod judge;
mod recoveries;
mod report;
mod scenario;
mod search;
mod status;
mod trial;
mod untried;

use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tribunal_adapter::Completion;
use tribunal_checker::checkers::Checker;
use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{CrashState, DiskImage, DiskModel, PrivateMachine};
use tribunal_nemesis::{FaultScope, node_name};

use self::case::CrashCase;
use self::jobs::JobCount;
pub use self::report::CrashReport;
use self::scenario::Scenario;
use self::search::{RecordedRun, Search, SearchTimes};
use self::status::StatusLine;
pub use self::trial::KEPT;
use self::trial::{
    KeptDisk, OPTIONS, TrialCluster, TrialDisk, WAIT_FACTOR, WORKLOAD, with_refusal,
};
use self::untried::Untried;
use super::cluster::run_state::RunState;
use super::cluster::{LiveCluster, fd_limit};
use super::deadline::{CheckerDeadline, are_checkers_stopped};
use super::folder::{BY_CRASHES, RunFolder};
use super::options::fault_flags::FaultsArg;
use super::progress::RunProgress;
use super::{Campaign, THREADS, UserOptions, tested_program};
use crate::report::files::OUT;
use crate::terminal::exit::{Conclusion, usage};
use crate::terminal::interrupt::{Interrupt, OutOfTime, new_runtime};
use crate::terminal::output::joined;
use crate::terminal::output::shell_path;
use crate::terminal::progress::ProgressLine;
use crate::terminal::units::{Time, plural};
use crate::workload::{Judge, ObjectKind, REST_AFTER_FAILURE, WorkloadInfo};

/// Without `--for`, the search ends after this time, once each crash point has had a disk.
const USUAL_TIME: Time = Time(Duration::from_secs(90));

/// The size of the recording, and of the search through its crashes.
pub struct SearchOptions {
    pub model: DiskModel,
    pub writes: u32,
    /// The time after which everything ends, even if crash points are left.
    pub limit: Option<Time>,
    /// Whether the search ends at the first violation, or when each crash point has had a disk.
    pub is_one_round: bool,
    /// Whether recoveries and the first start are left alone.
    pub is_workload_only: bool,
    /// The number of disks that are tried at once, unless the machine decides.
    pub jobs: Option<u8>,
    /// Whether the disk of each violation is kept.
    pub keeps_disks: bool,
}

impl SearchOptions {
    /// The time after which a violation, or a disk for each crash point, ends the search.
    fn enough(&self) -> Duration {
        if self.is_one_round {
            return Duration::ZERO;
        }
        self.limit.unwrap_or(USUAL_TIME).0
    }

    /// The end of the search, for the status line.
    fn describe_end(&self) -> String {
        match self.limit {
            _ if self.is_one_round => "; ends after all points".to_owned(),
            Some(limit) => format!("; ends after {limit}"),
            None => format!("; ends after {USUAL_TIME} and all points"),
        }
    }
}

/// Records a run in a new folder below `out`, and tries its crashes.
pub fn run(
    options: UserOptions,
    search: &SearchOptions,
    out: &Path,
) -> anyhow::Result<CrashReport> {
    let began = Instant::now();
    let rights = PrivateMachine::obtain_rights();
    let campaign = resolve(options)?;

    let folder = RunFolder::create_named(out, &campaign.info.name, BY_CRASHES)?;
    let setup = CrashSetup {
        campaign,
        folder,
        model: search.model,
        rights,
        began,
        limit: search.limit,
        writes: search.writes,
    };
    let on_interrupt = "reporting the disks so far";
    setup.with_cluster(on_interrupt, |runtime, cluster, mut report| {
        let Some(run) = runtime.block_on(cluster.record(search.writes, began, &mut report))? else {
            return Ok(report);
        };
        cluster.search(runtime, &run, report, search, began)
    })
}

/// All that the first cluster needs for its start.
struct CrashSetup {
    campaign: Campaign,
    folder: RunFolder,
    model: DiskModel,
    /// Whether this process can create private machines. It must ask before it has threads.
    rights: std::io::Result<()>,
    began: Instant,
    /// The time of `--for`.
    limit: Option<Time>,
    /// The number of writes that will be recorded.
    writes: u32,
}

impl CrashSetup {
    /// Starts the cluster, lets `work` fill in the report, and stops the cluster.
    fn with_cluster(
        self,
        on_interrupt: &'static str,
        work: impl FnOnce(&Runtime, &mut TrialCluster, CrashReport) -> anyhow::Result<CrashReport>,
    ) -> anyhow::Result<CrashReport> {
        let CrashSetup {
            campaign,
            folder,
            model,
            rights,
            began,
            limit,
            writes,
        } = self;
        let (name, seed, shown) = (&campaign.info.name, campaign.seed, folder.shown().display());
        let first_line = format!("{name} with seed {seed} in {shown}");
        RunProgress::new(Instant::now(), None).print_line(&first_line);

        // The threads of the runtime inherit the machine.
        let mut report = CrashReport::new(&campaign, &folder, model);
        let machine = rights.and_then(|()| PrivateMachine::enter(folder.absolute()));
        if let Err(why) = &machine {
            report.notes.push(format!(
                "this machine allows no namespaces ({why}), so the boot id stays the same, and \
                 disks are tried one at a time"
            ));
        }

        let manifest = campaign.info.manifest();
        let program = manifest.and_then(|it| it.says.program());
        if campaign.has_tests() || program.is_some_and(|it| !it.log_never.is_empty()) {
            let note = "[test] and `log-never` apply to `run` and `soak`, and were left out here";
            report.notes.push(note.to_owned());
        }
        if let Some(manifest) = manifest.filter(|_| campaign.maintenance) {
            let names = manifest
                .says
                .maintenance
                .keys()
                .map(|it| format!("`{}`", it.0));
            let names = joined(names, ", then ");
            report
                .notes
                .push(format!("maintenance ran between the writes: {names}"));
        }

        let runtime = new_runtime(THREADS)?;
        let _context = runtime.enter();
        let mut interrupt = Interrupt::listen(on_interrupt, "")?;
        if let Some(limit) = limit {
            interrupt = interrupt.with_time_limit(began, limit.0);
        }
        let _deadline = CheckerDeadline::start(&interrupt);

        let started = runtime.block_on(async {
            let mut cluster =
                TrialCluster::start(campaign, folder, model, machine.ok(), interrupt).await?;
            cluster.await_service().await.map(|()| cluster)
        });
        let mut cluster = match started {
            Err(error) if error.is::<OutOfTime>() => {
                let spent = began.elapsed();
                report.set_untried(Untried::before_search(spent, spent, Duration::ZERO, writes));
                return Ok(report);
            }
            started => started?,
        };
        let run = &cluster.running.cluster.run;
        let program = tested_program::find(&*run.system, &run.plans[0]);
        report.program = Some(runtime.block_on(program));

        let report = work(&runtime, &mut cluster, report);
        runtime.block_on(cluster.stop());
        report
    }
}

/// Restarts the nodes on a disk that was kept in this folder, at most so many times.
pub fn replay(kept_in: &Path, out: Option<&Path>, times: u32) -> anyhow::Result<CrashReport> {
    let file = kept_in.join(KEPT);
    let rights = PrivateMachine::obtain_rights();
    let unreadable = |why: &dyn ToString| usage(format!("{}: {}", file.display(), why.to_string()));
    let text = fs::read_to_string(&file).map_err(|why| unreadable(&why))?;
    let mut kept: KeptDisk = serde_json::from_str(&text).map_err(|why| unreadable(&why))?;
    let campaign = resolve(UserOptions::read_recorded(&kept_in.join(OPTIONS))?)?;
    let before = History::open(&kept_in.join(WORKLOAD)).map_err(|why| unreadable(&why))?;
    let image = DiskImage::read(&trial::data_folders(kept_in, campaign.nodes));
    let image = image.map_err(|why| unreadable(&format!("cannot read its disk: {why}")))?;
    // Some stores save the path of their folder, so the disk goes back to where it came from.
    let is_in_place = kept_in.canonicalize()?.parent() == Some(&kept.run) && out.is_none();
    let out = out.unwrap_or(Path::new(OUT));
    let folder = match is_in_place {
        true => RunFolder::open(&kept.run)?,
        false => RunFolder::create_named(out, &campaign.info.name, BY_CRASHES)?,
    };
    let _ = fs::remove_dir_all(folder.absolute().join("nodes"));

    let setup = CrashSetup {
        campaign,
        folder,
        model: kept.asked,
        rights,
        began: Instant::now(),
        limit: None,
        writes: 0,
    };
    let disk = TrialDisk {
        image,
        before: Some(before.clone()),
        node: kept.case.node,
        starts_twice: true,
        wait_factor: WAIT_FACTOR,
    };
    setup.with_cluster("stopping the nodes", |runtime, cluster, mut report| {
        report
            .notes
            .extend(cluster.recorder.refusal().map(str::to_owned));
        cluster.recorder.finish();
        (cluster.requests, kept.case.count) = (kept.requests, 1);
        for _ in 0..times {
            let Some(restart) = runtime.block_on(cluster.restart_on(&disk))? else {
                report.unknown = Some("interrupted".to_owned());
                break;
            };
            report.disks += 1;
            if let Some(violation) = report.judge(&cluster.campaign, &before, &restart)? {
                kept.case.violation = violation;
                report.add(kept.case);
                break;
            }
        }
        Ok(report)
    })
}

/// The campaign without faults, and with as few nodes as the system allows.
fn resolve(options: UserOptions) -> anyhow::Result<Campaign> {
    if let Some(why) = FaultScope::Disks.lacking(&[]) {
        refuse!("the calls of a node cannot be recorded here: {why}");
    }
    let with_nodes = |nodes: Option<u8>| {
        Campaign::resolve(&UserOptions {
            faults: Some(FaultsArg::NONE),
            nodes: options.nodes.or(nodes),
            ..options.clone()
        })
    };
    let smallest = (1..=5).find_map(|nodes| with_nodes(Some(nodes)).ok());
    let mut campaign = smallest.map_or_else(|| with_nodes(None), Ok)?;
    campaign.records_calls = true;
    fd_limit::raise(&campaign)?;
    let (name, workload) = (&campaign.info.name, &campaign.workload);
    if campaign.info.is_remote() {
        refuse!(
            "the nodes of {name} run elsewhere; their calls can only be recorded on this machine"
        );
    }
    if campaign.workload().has_only_tests() {
        refuse!(
            "`crashes` must know which writes {name} has acknowledged, so it needs a [client]; tests \
             meet power failures with `run --faults power-loss`"
        );
    }
    if !can_show_loss(campaign.workload()) {
        refuse!(
            "the workload `{workload}` cannot show what a crash lost; choose another --workload"
        );
    }
    Ok(campaign)
}

/// Whether the answers after a restart are wrong if an acknowledged operation was lost.
fn can_show_loss(workload: &WorkloadInfo) -> bool {
    match workload.judge {
        // The nodes need not store anything.
        Judge::Detection | Judge::Tests | Judge::History(Checker::Echo) => false,
        // A read may be stale.
        Judge::History(
            Checker::Converging(_)
            | Checker::LocalReads
            | Checker::Weaker { .. }
            | Checker::Watches,
        ) => false,
        // A crash may release a lock.
        Judge::History(_) => workload.object != ObjectKind::Locks,
        Judge::OwnCheck => true,
    }
}

/// Performs writes, with each command for maintenance once between them. Returns their number.
async fn perform_workload(live: &LiveCluster, clients: u16, wanted: u32) -> anyhow::Result<u32> {
    let names = live.maintenance.names();
    let (parts, mut done) = (names.len() as u32 + 1, 0);
    for (name, part) in names.iter().zip(1..) {
        let until = wanted * part / parts;
        done = perform_writes(&live.run, clients, done..until, wanted).await?;
        if done < until {
            return Ok(done);
        }
        live.maintenance.run_anywhere(name).await?;
    }
    perform_writes(&live.run, clients, done..wanted, wanted).await
}

/// Performs operations until this part of all writes has taken effect, or none does for a long time.
/// Returns the number of writes so far.
async fn perform_writes(
    run: &Arc<RunState>,
    clients: u16,
    part: Range<u32>,
    wanted: u32,
) -> anyhow::Result<u32> {
    let (writes, mut workers) = (Arc::new(AtomicU32::new(part.start)), JoinSet::new());
    for worker in 0..usize::from(clients) {
        let (run, writes) = (Arc::clone(run), Arc::clone(&writes));
        workers.spawn(async move {
            let (mut node, (mut process, mut client)) = (worker, run.client(worker));
            while writes.load(Relaxed) < part.end && run.entry.failure().is_none() {
                let invocation = run.workload().next(worker);
                let done = run.perform(process, client.as_mut(), &invocation).await?;
                run.workload().observe(worker, &invocation, &done);
                let is_ok = matches!(done, Completion::Ok(_));
                writes.fetch_add(u32::from(is_ok && run.entry.is_write(&invocation)), Relaxed);
                if matches!(done, Completion::Info(_) | Completion::Fail(_)) {
                    node += 1;
                    (process, client) = run.client(node);
                    sleep(REST_AFTER_FAILURE).await;
                }
                // Otherwise clients that only read would fill the history.
                sleep(Duration::from_millis(2)).await;
            }
            anyhow::Ok(())
        });
    }
    let (mut line, mut done, mut since) = (ProgressLine::new(), part.start, Instant::now());
    while !workers.is_empty() && since.elapsed() < run.system.patience().start {
        line.show(|| format!("recording: {done} of {wanted} writes"));
        let joined = timeout(Duration::from_millis(100), workers.join_next()).await;
        joined.ok().flatten().transpose()?.transpose()?;
        if done < writes.load(Relaxed) {
            (done, since) = (writes.load(Relaxed), Instant::now());
        }
    }
    line.finish();
    Ok(done)
}

impl TrialCluster {
    /// Records the workload, and the shutdown after it. `None` if the verdict is unknown.
    async fn record(
        &mut self,
        wanted: u32,
        began: Instant,
        report: &mut CrashReport,
    ) -> anyhow::Result<Option<RecordedRun>> {
        let (live, first_start) = (&self.running.cluster, began.elapsed());
        self.recorder.end_start();
        report.writes = tokio::select! {
            writes = perform_workload(live, self.campaign.concurrency, wanted) => writes?,
            Some(event) = self.running.exits.recv() => {
                let why = format!("{} {} before any crash", node_name(event.node), event.exit);
                let why = usage(live.with_log_tail(event.node, &why));
                return Err(with_refusal(why, &self.recorder));
            }
            () = self.interrupt.wait() => {
                if self.interrupt.is_signalled() {
                    refuse!("interrupted before the workload was recorded");
                }
                report.set_untried(self.untried_in_recording(wanted, first_start, began.elapsed()));
                return Ok(None);
            }
        };
        let loaded = self.recorder.end_phase()?;
        let history = History::new(self.header.clone(), self.events.try_iter().collect());
        history.write(File::create(self.folder.absolute().join(WORKLOAD))?)?;
        self.keep_own_programs()?;
        self.stop().await;
        let stopped = self.recorder.end_phase()?;
        let mut recording = self.recorder.finish();
        if let (Ok(calls), Err(path)) = (&loaded, stopped) {
            recording.calls.truncate(*calls);
            let note = "the shutdown was left out: not all of its changes were recorded";
            recording.notes.insert(note, Some(path));
        }
        for (note, file) in &recording.notes {
            report.notes.push(match file {
                Some(file) => format!("{note}: {}", file.display()),
                None => note.to_string(),
            });
        }

        let during_load = &recording.calls[recording.start_calls.unwrap_or(0)..];
        let why = match loaded {
            Err(path) => {
                let call = recording.unexplained_call.as_ref();
                let call = call
                    .map(|call| format!(" before `{call}`"))
                    .unwrap_or_default();
                let path = path.display();
                format!(
                    "{path} changed in a way that was not recorded{call}, so no disk can be built"
                )
            }
            Ok(_) if report.writes < wanted => {
                let writes = plural(report.writes, "write");
                let file = shell_path(&self.folder.shown().join(WORKLOAD));
                format!("only {writes} took effect; {file} has the reasons")
            }
            Ok(_) if during_load.iter().all(|call| call.steps.is_empty()) => {
                "no node changed a file in its {data} folder, so there is no disk to try".to_owned()
            }
            Ok(calls) => match report.judge_answers(&self.campaign, &history, &[])? {
                Some(found) => format!("the answers are wrong without any crash. {}", found.says),
                None if report.unknown.is_some() => return Ok(None),
                None => {
                    return Ok(Some(RecordedRun {
                        campaign: self.campaign.clone(),
                        model: self.model,
                        started: self.running.cluster.run.recorder.started(),
                        last_call: calls - 1,
                        first_start,
                        recording,
                        history,
                    }));
                }
            },
        };
        report.unknown = Some(why);
        Ok(None)
    }

    /// Estimates what is left if the time is up during the workload, from the pace of its writes.
    fn untried_in_recording(&self, wanted: u32, first_start: Duration, spent: Duration) -> Untried {
        let history = History::new(self.header.clone(), self.events.try_iter().collect());
        let done = judge::acknowledged_writes(&history, self.campaign.workload()).count() as u32;
        let per_write = spent.saturating_sub(first_start) / done.max(1);
        let left = per_write.saturating_mul(wanted.saturating_sub(done));
        Untried::before_search(spent, first_start, left, wanted)
    }

    /// Keeps the programs of a workload of the user's own, and refuses one that cannot show a loss.
    fn keep_own_programs(&self) -> anyhow::Result<()> {
        let (run, name) = (&self.running.cluster.run, &self.campaign.workload);
        let Some(programs) = run.entry.own else {
            return Ok(());
        };
        programs.keep_in(self.folder.absolute())?;
        self.campaign.check_own_programs()?;

        if run.entry.has_own_operations() && run.workload().final_reads().is_empty() {
            refuse!(
                "the workload `{name}` has no read, so it cannot show what a crash lost; mark a method \
                 of its model with @read, or pass `final_reads` to `serve`"
            );
        }
        Ok(())
    }

    /// Tries the disks that the crashes of a run can leave.
    fn search(
        &mut self,
        runtime: &Runtime,
        run: &RecordedRun,
        mut report: CrashReport,
        options: &SearchOptions,
        began: Instant,
    ) -> anyhow::Result<CrashReport> {
        self.draw_requests();
        let end = options.describe_end();
        let status = StatusLine::start(began, "restarting with nothing lost".to_owned(), end);

        // If the nodes cannot recover from this disk, the losses on all others prove nothing.
        let intact_began = Instant::now();
        runtime.block_on(self.try_intact_disk(run, &mut report))?;
        if report.verdict() == Conclusion::Valid {
            let times = SearchTimes {
                began,
                enough: options.enough(),
                deadline: self.interrupt.deadline(),
                start: self
                    .slowest
                    .unwrap_or(run.first_start.max(intact_began.elapsed())),
                restart_limit: self.restart_limit(),
            };
            let mut search = Search::new(run, report, times);
            if !options.is_workload_only {
                search.include_recoveries();
                // Nothing would repeat the set-up of such a workload or cluster.
                let live = &self.running.cluster.run;
                let has_setup = !live.system.setup_commands(&live.plans).is_empty();
                if live.workload().set_up().is_none() && !has_setup {
                    search.include_first_start();
                }
            }
            status.set(search.progress());
            let count = self.job_count(options);
            report = jobs::work_through(search, runtime, self, count, &status)?.into_report();
        }
        drop(status);

        let text = "starting again on the disks with violations".to_owned();
        let _status = StatusLine::start(began, text, String::new());
        for case in std::mem::take(&mut report.cases) {
            runtime.block_on(self.confirm(case, run, &mut report))?;
        }
        if options.keeps_disks {
            self.keep_cases(run, &mut report)?;
        }
        Ok(report)
    }

    async fn try_intact_disk(
        &mut self,
        run: &RecordedRun,
        report: &mut CrashReport,
    ) -> anyhow::Result<()> {
        let intact = run.intact();
        let disk = TrialDisk {
            starts_twice: true,
            ..run.trial_disk(&intact)
        };
        let Some(restart) = self.restart_on(&disk).await? else {
            // After the deadline, the search only counts what is left.
            if self.interrupt.is_signalled() {
                report.unknown = Some("interrupted".to_owned());
            }
            return Ok(());
        };

        if let Some(case) = run.judge(&intact, &restart, report)? {
            report.add(case);
            (report.disks, report.crash_points) = (1, 1);
            let note = "no other disk was tried, because the restart with nothing lost went wrong";
            report.notes.push(note.to_owned());
        }
        Ok(())
    }

    fn job_count(&self, options: &SearchOptions) -> JobCount {
        let clusters = match options.jobs {
            _ if self.machine.is_none() => 1,
            Some(jobs) => jobs.into(),
            None => {
                return JobCount::to_fill_cores(self.slowest.unwrap_or_default(), self.cpu_time());
            }
        };
        JobCount {
            clusters,
            delay: Duration::ZERO,
        }
    }

    /// Puts a case back into the report. A violation counts only if the same disk shows it again.
    async fn confirm(
        &mut self,
        case: CrashCase,
        run: &RecordedRun,
        report: &mut CrashReport,
    ) -> anyhow::Result<()> {
        let (scenario, _) = case.origin.as_ref().expect("the search found this case");
        if !case.is_counted {
            report.add(case);
            return Ok(());
        }

        // The losses are not to blame if the same crash goes wrong without them.
        let intact = Scenario::of(CrashState::with_nothing_lost(scenario.first.call));
        let mut suspects = vec![scenario];
        if scenario.first.model != DiskModel::Kill {
            suspects.insert(0, &intact);
        }

        for suspect in suspects {
            let mut disk = run.trial_disk(suspect);
            (self.slowest, disk.starts_twice) = (None, true);
            self.catch_up_time = Default::default();
            let Some(restart) = self.restart_on(&disk).await? else {
                self.add_unconfirmed(case, report);
                return Ok(());
            };
            if let Some(mut again) = run
                .judge(suspect, &restart, report)?
                .filter(|it| it.is_counted)
            {
                again.count = case.count;
                report.add(again);
                return Ok(());
            }
        }

        if are_checkers_stopped() {
            self.add_unconfirmed(case, report);
            return Ok(());
        }

        let why = "a second start on the same disk did not repeat this";
        report.unknown = Some(format!("{why}: {}", case.violation.says));
        if report.jobs > 1 {
            let note = "several clusters ran at once; if they disturb each other, use --jobs 1";
            report.note_once(note.to_owned());
        }
        Ok(())
    }

    /// Puts back a case for whose second start there was no time. It counts, unless the nodes may
    /// only have been slow.
    fn add_unconfirmed(&self, case: CrashCase, report: &mut CrashReport) {
        let cause = if self.interrupt.is_signalled() {
            "interrupted"
        } else {
            "the time was up"
        };
        if !case.violation.is_early_timeout {
            report.note_once(format!("{cause}: a case was seen only once on its disk"));
            report.add(case);
            return;
        }

        let (limit, says) = (Time::rounded_up(self.restart_limit()), &case.violation.says);
        let why = format!(
            "{cause} before a slow restart got all of `limits.restart`, which needs {limit} more: {says}"
        );
        // The verdict shows no reason if another case counts.
        report.notes.push(why);
        report.unknown = Some(format!(
            "{cause} before a slow restart was confirmed; add {limit} to --for"
        ));
    }

    fn keep_cases(&self, run: &RecordedRun, report: &mut CrashReport) -> anyhow::Result<()> {
        for (case, number) in report.cases.iter_mut().zip(1..) {
            let (scenario, before) = case.origin.take().expect("the search found this case");
            let image = scenario.disk(&run.recording);
            case.kept = Some(self.keep(number, case, &image, &before)?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::WORKLOADS;

    #[test]
    fn workloads_that_cannot_show_a_loss_are_refused() {
        let refused = WORKLOADS.iter().filter(|workload| !can_show_loss(workload));
        let refused = Vec::from_iter(refused.map(|workload| workload.name)).join(" ");
        assert_eq!(
            refused,
            "g-set g-counter pn-counter echo lock watch local-reads suspects"
        );
    }
}
