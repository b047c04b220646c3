//! The loop of the command `soak`: chooses a run, executes it and counts its result, until the time
//! is up. With `--shard`, several hosts share the seeds, and `merge` joins their results.
//!
//! With `--swarm`, the default, `Steering` chooses each run from the results so far. Some runs get
//! random options and faults, and are called *blind*. Others target the trigger points (*moments*)
//! that earlier runs have seen. Without `--swarm`, the runs differ only in their seeds.
//!
//! Not every run says something about the system. Each is counted in one of these ways:
//!
//! | the run | result |
//! |---|---|
//! | reached a verdict | counts, and `Steering` learns from it |
//! | was *cut* short by the soak's time limit | is listed apart |
//! | was interrupted by a signal, and found no violation | is dropped |
//! | did not start, perhaps because of the harness | is dropped (`excuse_failed_start`) |
//! | saw a violation, and then ended with an error or was killed | counts |
//! | ended with any other error of the harness | is dropped, or ends the soak (`count_error`) |

use std::time::{Duration, Instant};

use tribunal_campaign::run::FaultSource;
use tribunal_campaign::steering::{ChosenRun, Steering};
use tribunal_cluster::progress::RunProgress;
use tribunal_plan::swarm::{DrawnPlan, Swarm};
use tribunal_plan::{Plan, folder};
use tribunal_report::files::LATEST;
use tribunal_report::run::RunReport;
use tribunal_report::summary::{FailureGroup, Summary};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::{Interrupt, OutOfTime};
use tribunal_terminal::output::CliOutput;
use tribunal_terminal::units::Time;

use super::{RunSeries, needed_faults};
use crate::commands::campaigns::soak_part::SoakPart;
use crate::commands::campaigns::{SoakArgs, cut_run, single};

/// The interval at which a soak prints its status, as a sign of life without a terminal.
const STATUS_INTERVAL: Duration = Duration::from_secs(60);

/// The number of consecutive harness failures that end a soak.
const FAILURES_MAX: u32 = 3;

/// Runs the campaign with increasing seeds until the time is up, whatever the verdicts. The run
/// that is under way then is cut short.
pub async fn soak(
    plan: &Plan,
    args: &SoakArgs,
    interrupt: Interrupt,
) -> anyhow::Result<CliOutput<RunSeries>> {
    let mut soak = Soak::begin(plan, args, interrupt).await?;
    soak.announce();
    let is_complete = false;
    soak.save_progress(is_complete)?;
    soak.series.check_files()?;

    let mut printed = soak.began;
    loop {
        let chosen = soak.choose_run();
        let pending = soak.shard_file.add_pending_run(&chosen.plan)?;
        let run_began = Instant::now();
        let ended = soak.execute(&chosen, run_began).await;
        if let Some(excuse) = soak.excuse_failed_start(&chosen, &ended) {
            eprintln!("seed {}: not counted: {excuse}", chosen.plan.seed);
            continue;
        }

        match ended {
            Ok(report) => soak.count_report(&chosen, &report, run_began.elapsed())?,
            Err(error) => match pending.violation() {
                Some(violation) => soak.count_violation(violation, &error),
                None => soak.count_error(&chosen, error, run_began.elapsed())?,
            },
        }
        soak.save_progress(is_complete)?;
        soak.series.save()?;

        if printed.elapsed() > STATUS_INTERVAL {
            eprintln!("{}", soak.summary().heading());
            printed = Instant::now();
        }
        if !soak.has_time_for_another_run() {
            return soak.finish();
        }
    }
}

/// The state of a soak, or of one shard, between its runs.
struct Soak<'a> {
    /// The plan from the user's options, before the swarm varies it.
    plan: &'a Plan,
    args: &'a SoakArgs,
    interrupt: Interrupt,
    /// The file that `merge` reads, and from which a restarted shard continues. Also knows the time
    /// that is left for this process.
    shard_file: SoakPart,
    /// The results so far, and the files to which they are written. `series.what` is the `Summary`.
    series: RunSeries,
    /// Varies the runs. `None` without a swarm.
    steering: Option<Steering>,
    began: Instant,
    /// The time that a restarted shard had already spent.
    time_before: Duration,
    /// The number of runs that this process has begun.
    runs: usize,
    /// The number of harness failures since the last run that counted.
    failures: u32,
}

impl<'a> Soak<'a> {
    async fn begin(
        plan: &'a Plan,
        args: &'a SoakArgs,
        interrupt: Interrupt,
    ) -> anyhow::Result<Self> {
        let out = &args.common.out;
        let (shard_file, earlier) = SoakPart::begin(plan, args, &interrupt).await?;
        let mut steering = None;
        if args.swarm {
            let swarm = Swarm::new(args.common.options()?, plan.clone())?;
            let shard = args.shard.unwrap_or((1, 1));
            steering = Some(Steering::new(swarm, out, shard, shard_file.limit)?);
        }

        let mut series = RunSeries {
            summary: out.join("summary.txt"),
            page: out.join("summary.html"),
            ..RunSeries::default()
        };
        let swarm = steering.as_ref().map(Steering::swarm);
        let summary = &mut series.what;
        // A *choice* is a value that the swarm may give to an option, such as the workload `set`.
        // List each with a count of 0, so that the summary also shows those that no run had.
        for choice in swarm.into_iter().flat_map(Swarm::expected_choices) {
            summary.covered.add(choice, 0);
        }
        // `missed` begins with all kinds of fault that must take effect, and each run removes those
        // that did. If the swarm chooses the kinds, a kind is required only once it has been
        // chosen.
        if !swarm.is_some_and(Swarm::draws_faults) {
            summary.missed = needed_faults(plan)?;
        }
        if let Some(earlier) = earlier {
            summary.go_on_from(earlier);
        }
        // Some assertions in the user's programs must come true in at least one run. A shard need
        // not meet them all: another shard may, and `merge` checks that.
        summary.needs_assertions = args.shard.is_none();
        let time_before = summary.time;

        let began = Instant::now();
        Ok(Soak {
            plan,
            args,
            interrupt: interrupt.with_time_limit(began, shard_file.limit),
            shard_file,
            time_before,
            series,
            steering,
            began,
            runs: 0,
            failures: 0,
        })
    }

    fn summary(&self) -> &Summary {
        &self.series.what
    }

    fn summary_mut(&mut self) -> &mut Summary {
        &mut self.series.what
    }

    fn announce(&self) {
        let (first, second) = (self.nth_plan(0).seed, self.nth_plan(1).seed);
        let limit = Time(self.shard_file.limit);
        let removal = if self.args.keeps_all() {
            ""
        } else {
            "; folders of valid runs are removed (--keep all keeps them)"
        };
        eprintln!("seeds {first}, {second}, … for {limit}{removal}");
    }

    /// Returns the user's plan, with the seed for the run with this number. The runs of this
    /// process are numbered from 0.
    fn nth_plan(&self, number: usize) -> Plan {
        // Shards take turns at the seeds. A restarted shard skips the seeds that it has already run.
        let (shard, shards) = self.args.shard.unwrap_or((1, 1));
        let turn = self.shard_file.runs_before + number;
        self.plan.in_series((shard - 1 + turn * shards) as u64)
    }

    /// Chooses the next run, and counts it as begun. Without a swarm, it has the user's plan.
    fn choose_run(&mut self) -> ChosenRun {
        let plan = self.nth_plan(self.runs);
        self.runs += 1;

        match &mut self.steering {
            Some(steering) => steering.choose(plan.seed),
            None => ChosenRun::blind(DrawnPlan {
                plan,
                choices: Vec::new(),
            }),
        }
    }

    async fn execute(&self, chosen: &ChosenRun, began: Instant) -> anyhow::Result<RunReport> {
        let label = format!("run {}, seed {}", self.runs, chosen.plan.seed);
        let progress = RunProgress::new(began, Some(label));
        let faults = match &chosen.schedule {
            Some(schedule) => FaultSource::Schedule(schedule.clone()),
            None => FaultSource::Plan,
        };

        let (out, interrupt) = (&self.args.common.out, self.interrupt.clone());
        let leave_running = false;
        let (report, _) = single::run(
            &chosen.plan,
            faults,
            out,
            leave_running,
            interrupt,
            progress,
        )
        .await?;
        Ok(report)
    }

    /// Returns a reason not to count a run whose nodes never began to serve.
    ///
    /// To see trigger points, a soak intercepts the file operations of the nodes, and some programs
    /// do not start under that. Such a failure is ours, and must not count against the system.
    fn excuse_failed_start(
        &mut self,
        chosen: &ChosenRun,
        ended: &anyhow::Result<RunReport>,
    ) -> Option<&'static str> {
        let has_begun = matches!(ended, Ok(report) if report.load_phase().is_some());
        if has_begun || self.interrupt.is_set() {
            return None;
        }
        self.steering.as_mut()?.excuse_failed_start(chosen)
    }

    /// Counts a run that has a verdict. `run_time` is the time that it took.
    fn count_report(
        &mut self,
        chosen: &ChosenRun,
        report: &RunReport,
        run_time: Duration,
    ) -> anyhow::Result<()> {
        let out = &self.args.common.out;

        // A run that a signal interrupted proves nothing, and would make the result unknown.
        if self.interrupt.is_signalled() && report.verdict != Conclusion::Invalid {
            folder::remove(out, &report.run);
            return Ok(());
        }

        // The soak's time ran out during this run.
        if cut_run::is_cut(report) {
            let cut = cut_run::describe(&chosen.plan, Some(report), run_time);
            let soak_time = self.total_time();
            self.summary_mut().add_cut_run(cut, soak_time);
            if !self.args.keeps_all() {
                folder::remove(out, &report.run);
            }
            return Ok(());
        }

        self.failures = 0;
        if let Some(steering) = &mut self.steering {
            steering.learn(chosen, report, self.began.elapsed())?;
            let moments = Vec::from_iter(steering.summary());
            self.summary_mut().moments = moments;
        }

        let (choices, soak_time) = (&chosen.choices, self.total_time());
        self.series.add_choices(choices, &chosen.plan, report)?;
        self.series.add_run(report, choices, soak_time, self.args);
        Ok(())
    }

    /// Counts a run that ended with an error after it had seen a violation.
    fn count_violation(&mut self, violation: FailureGroup, error: &anyhow::Error) {
        let row = &violation.runs[0];
        eprintln!("{}: {}; then: {error:#}", row.title(), row.why);
        self.summary_mut().add_group(violation);
    }

    /// Counts a run that ended without a verdict. Returns the error if it must end the soak.
    fn count_error(
        &mut self,
        chosen: &ChosenRun,
        error: anyhow::Error,
        run_time: Duration,
    ) -> anyhow::Result<()> {
        if error.is::<OutOfTime>() {
            let cut = cut_run::describe(&chosen.plan, None, run_time);
            let soak_time = self.total_time();
            self.summary_mut().add_cut_run(cut, soak_time);
            return Ok(());
        }

        // An error in the first run ends the soak at once. Later errors are tolerated up to a
        // limit.
        if self.runs == 1 {
            return Err(error);
        }
        self.failures += 1;
        eprintln!("seed {}: not counted: {error:#}", chosen.plan.seed);
        if self.failures == FAILURES_MAX {
            return Err(error.context(format!(
                "{FAILURES_MAX} runs in a row could not be finished; {} lists the others",
                self.series.summary.display()
            )));
        }
        Ok(())
    }

    /// Returns false after an interrupt, or if the next run would probably end too late.
    fn has_time_for_another_run(&self) -> bool {
        let elapsed = self.began.elapsed();
        let planned = self.steering.as_ref().and_then(Steering::next_run_time);
        // Without a planned time, expect the average so far.
        let next_run_time = planned.unwrap_or(elapsed / self.runs as u32);
        !self.interrupt.is_set() && elapsed + next_run_time <= self.shard_file.limit
    }

    /// Returns the time of the whole soak, including the time before a restart.
    fn total_time(&self) -> Duration {
        self.time_before + self.began.elapsed()
    }

    /// Writes the file from which a restarted shard continues, and which `merge` reads.
    fn save_progress(&self, is_complete: bool) -> anyhow::Result<()> {
        let progress = (
            self.shard_file.runs_before + self.runs,
            self.began.elapsed(),
        );
        self.shard_file.save(self.summary(), progress, is_complete)
    }

    fn finish(mut self) -> anyhow::Result<CliOutput<RunSeries>> {
        // Estimate the time that a soak would need for the choices that no run had. Only blind runs
        // make such choices. Without a swarm, `u32::MAX` says that all runs were blind.
        let blind_runs = self
            .steering
            .as_ref()
            .map_or(u32::MAX, Steering::blind_runs);
        self.summary_mut().estimate_untried(blind_runs);
        self.series.save()?;
        let is_complete = !self.interrupt.is_signalled();
        self.save_progress(is_complete)?;

        if self.args.shard.is_some() {
            // Another shard may have injected the missing faults; `merge` checks that.
            self.summary_mut().missed.clear();
        }

        // The link `latest` may lead to a valid run, whose folder was removed. If so, point it at a
        // run with the worst kind of failure. `kinds` groups the failed runs, with the worst first.
        let out = &self.args.common.out;
        if let Some(worst) = self.summary().kinds.first()
            && !out.join(LATEST).exists()
        {
            folder::point_latest(out, &worst.runs[0].run);
        }
        Ok(self.series.into_output("soak"))
    }
}
