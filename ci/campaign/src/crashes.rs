//! Records a short run, and restarts the nodes on each disk that a crash during it could have left.
//!
//! Suppose that a node appends `x = 1` to its log, answers the client, and only then syncs. A power
//! failure before the sync can leave a log without that record. The node restarts on this disk and
//! reads `x` as nil. No order explains that read after an acknowledged write: invalid.
//!
//! This is `tribunal crashes`. In its modules, a *call* is a system call that changes or syncs a
//! file. A *crash point* is a position between calls at which a node may crash. A *disk* is the set
//! of files that a crash leaves, and the *disk model* says which are possible. The *search* tries
//! one disk after another, and has nothing to do with the model checker. The search also records
//! some restarts, and crashes these *recoveries* in turn.
//!
//! | step | modules |
//! |---|---|
//! | start the nodes | `setup` |
//! | record the workload and its calls | `recording`, `recorded_run` |
//! | choose the next disk | `targets`, `search`, `recoveries`, `scenario` |
//! | restart on it, with several clusters at once | `trial`, `jobs` |
//! | check the responses | `histories`, `judge`, `excuses`, `confirmation` |
//! | report the violations, and keep their disks | `case`, `report`, `kept_disk`, `replay` |

mod case;
mod confirmation;
mod excuses;
mod histories;
mod jobs;
mod judge;
mod kept_disk;
mod recorded_run;
mod recording;
mod recoveries;
mod replay;
mod report;
mod scenario;
mod search;
mod setup;
mod status;
mod targets;
mod trial;
mod untried;

use std::path::Path;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tribunal_adapter::stack::Duty;
use tribunal_cluster::{NetUse, prepare_machine};
use tribunal_nemesis::disk::crash::{DiskModel, PrivateMachine};
use tribunal_plan::UserOptions;
use tribunal_plan::folder::{BY_CRASHES, RunFolder};
use tribunal_plan::real_disk;
use tribunal_report::pending_runs;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::Time;

use self::jobs::JobCount;
pub use self::kept_disk::KEPT;
use self::recorded_run::RecordedRun;
pub use self::replay::replay;
pub use self::report::CrashReport;
use self::search::{Search, SearchTimes};
pub use self::setup::check_support;
use self::setup::{CrashSetup, TimeBudget, resolve};
use self::status::StatusLine;
use self::trial::{TrialCluster, TrialDisk};

/// The usual length of a search.
const USUAL_TIME: Time = Time(Duration::from_secs(90));

/// The size of the recording, and of the search through its crashes.
///
/// A search has a *result* once it has found a violation, or each crash point has had a disk.
///
/// | option | the search ends |
/// |---|---|
/// | none | after `USUAL_TIME`, or later at the first result |
/// | `limit` (`--for`) | at the limit, even without a result |
/// | `is_one_round` | at the first result, or at the limit if there is one |
pub struct SearchOptions {
    pub model: DiskModel,
    /// The number of writes that the recorded workload performs.
    pub writes: u32,
    /// The services or nodes that lose power. Empty for all that write files.
    pub targets: Vec<String>,
    /// The time after which everything ends, even if crash points are left.
    pub limit: Option<Time>,
    /// True if the search makes only one pass over the crash points.
    pub is_one_round: bool,
    /// True if only the workload is crashed, and not recoveries or the first start.
    pub is_workload_only: bool,
    /// The number of disks that are tried at once. `None` chooses it from the host's cores.
    pub jobs: Option<u8>,
    /// True if the disk of each violation is kept.
    pub keeps_disks: bool,
}

impl SearchOptions {
    /// Returns the time for which the search goes on although it has a result.
    fn least_time(&self) -> Duration {
        if self.is_one_round {
            return Duration::ZERO;
        }
        self.limit.unwrap_or(USUAL_TIME).0
    }

    /// Describes when the search ends, for the status line.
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
    search_options: &SearchOptions,
    out: &Path,
) -> anyhow::Result<CrashReport> {
    let began = Instant::now();
    // `plan` has as few nodes as possible. If that cluster turns out not to serve, `whole_cluster`
    // has all nodes of the manifest.
    let (plan, whole_cluster) = resolve(options)?;
    targets::check_names(&plan.system, &search_options.targets)?;
    if search_options.model != DiskModel::Kill
        && let Some(why) = real_disk::doubt(&plan.system.info, out)
    {
        refuse!("{why}");
    }
    let plan = prepare_machine(plan, NetUse::Crashes)?;
    // A *private machine* gives a cluster's thread its own mounts and boot id. That needs a user
    // namespace, which a process can only enter while it has one thread. So ask for it now.
    let rights = PrivateMachine::obtain_rights();

    let folder = RunFolder::create_named(out, &plan.system.info.name, BY_CRASHES)?;
    pending_runs::add_own_run(folder.absolute())?;
    let setup = CrashSetup {
        plan,
        whole_cluster,
        folder,
        model: search_options.model,
        rights,
        time_budget: search_options.limit.map(|limit| TimeBudget {
            began,
            limit: limit.0,
            writes: search_options.writes,
        }),
    };

    let on_interrupt = "reporting the disks so far";
    setup.with_cluster(on_interrupt, |runtime, cluster, mut report| {
        let Some(run) = runtime.block_on(cluster.record(search_options, began, &mut report))?
        else {
            return Ok(report);
        };
        cluster.search(runtime, &run, report, search_options, began)
    })
}

impl TrialCluster {
    /// Tries the disks that the crashes of a run can leave: first the one that has lost nothing,
    /// then the others, and then those with violations again.
    fn search(
        &mut self,
        runtime: &Runtime,
        run: &RecordedRun,
        mut report: CrashReport,
        options: &SearchOptions,
        began: Instant,
    ) -> anyhow::Result<CrashReport> {
        // Choose the requests that are sent after each restart.
        self.draw_requests();
        let end = options.describe_end();
        let status = StatusLine::start(began, "restarting with nothing lost".to_owned(), end);

        // First restart with nothing lost. If the nodes cannot recover from that disk, the losses
        // on all others prove nothing.
        let intact_began = Instant::now();
        runtime.block_on(self.try_intact_disk(run, &mut report))?;
        if report.verdict() == Conclusion::Valid {
            let times = SearchTimes {
                began,
                enough: options.least_time(),
                deadline: self.interrupt.deadline(),
                // The search reserves time for confirming its violations, in units of one start.
                // `slowest` is unset if the restart above was cut short, so estimate it then.
                start: self
                    .slowest
                    .unwrap_or(run.first_start.max(intact_began.elapsed())),
                restart_limit: self.restart_limit(),
            };
            let mut search = Search::new(run, report, times);
            if !options.is_workload_only {
                search.include_recoveries();
                if !self.needs_set_up() {
                    search.include_first_start();
                }
            }

            status.set(search.progress());
            let count = self.job_count(options);
            report = jobs::work_through(search, runtime, self, count, &status)?.into_report();
        }
        drop(status);

        // Confirm each violation with another start on the same disk.
        let text = "starting again on the disks with violations".to_owned();
        let _status = StatusLine::start(began, text, String::new());
        for case in std::mem::take(&mut report.cases) {
            runtime.block_on(self.confirm(case, run, &mut report))?;
        }
        if options.keeps_disks {
            runtime.block_on(self.keep_cases(run, &mut report))?;
        }
        Ok(report)
    }

    /// Returns whether the workload or the cluster has a set-up, which runs only once. The nodes'
    /// first start must not be crashed then: that could undo the set-up, and no restart would
    /// repeat it.
    fn needs_set_up(&self) -> bool {
        let run = &self.running.live.run;
        let has_commands = self.plan.system.info.services().any(|service| {
            let runs_once = service.in_stack().is_some_and(|it| it.duty == Duty::Once);
            // The command for a restart may count on a cluster that the first one has created.
            let restarts_differently = service
                .program()
                .is_some_and(|it| !it.on_restart.is_empty());
            runs_once || restarts_differently || !service.setup.0.is_empty()
        });
        run.workload().set_up().is_some() || has_commands
    }

    /// Restarts the nodes on the disk that has lost nothing, and adds any failure to the report.
    async fn try_intact_disk(
        &mut self,
        run: &RecordedRun,
        report: &mut CrashReport,
    ) -> anyhow::Result<()> {
        let intact = run.intact();
        let disk = TrialDisk {
            // Some bugs show only at the next recovery. To save time, the search starts twice only
            // on disks with half a record, but this single disk can afford it.
            starts_twice: true,
            ..run.trial_disk(&intact)
        };
        let Some(restart) = self.restart_on(&disk).await? else {
            // A signal or the deadline has cut the restart short. After the deadline, keep the
            // verdict valid for now. The search then still begins, and reports how many disks it
            // has not tried.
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
            // Several clusters at once each need a private machine.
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
}
