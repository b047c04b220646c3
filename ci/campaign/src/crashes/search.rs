//! Decides which crash `tribunal crashes` tries next, and collects the results. This `Search` has
//! nothing to do with the model checker.
//!
//! The command has recorded the system calls of a workload. A *crash point* is a position between
//! them. A crash there can leave many *disks*, which are sets of files that differ in the unsynced
//! changes that they lose. Several copies of the cluster call `next_job`, restart on a disk, and
//! report back. The order is:
//!
//! 1. One disk for each crash point.
//! 2. Then, in turns, further disks of those points, and second crashes during the recovery from a
//!    first. A `Scenario` here is such a first crash, with or without a second.
//! 3. At any time and before all else, a *control*. A node may refuse to start on purpose: on a log
//!    that ends in zeros, or after a crash of its very first start. The control is the same disk
//!    without the zeros, or an empty folder. If the node serves there, its refusal is
//!    [excused](super::excuses). Controls are tried even after the time is up.
//!
//! Crashes that leave the same disk share one restart, but each is checked against its own history:
//! a disk without `x = 1` is right before that write was acknowledged, and wrong after it.
//!
//! The module `time_limit` decides when the search ends, and `summary` completes its report.

mod summary;
mod time_limit;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_nemesis::disk::crash::{CrashPlan, CrashState, DiskImage};
use tribunal_terminal::units::with_commas;

pub use self::time_limit::SearchTimes;
use super::case::CrashCase;
use super::excuses::Excuse;
use super::histories::acknowledged_writes;
use super::recorded_run::RecordedRun;
use super::recoveries::{Recoveries, RecoveryJob};
use super::report::CrashReport;
use super::scenario::Scenario;
use super::status::print_above;
use super::trial::{RecordedRecovery, Restart, TrialDisk, UNHURRIED_WAIT_FACTOR};

const UNRECORDED_RECOVERY: &str =
    "a recovery was not crashed, because it could not be recorded completely";

/// The next piece of work for one cluster.
pub enum Job {
    /// Restart on a disk with this fingerprint.
    Restart(u64, Box<TrialDisk>),
    /// Restart after this crash and record the recovery, so that it can be crashed in turn.
    Record(CrashState, DiskImage),
    /// Wait, since another cluster's result may bring more work.
    Wait,
}

/// A scenario whose disk is to be tried.
struct Trial {
    scenario: Scenario,
    /// The refusal for which this trial is the control, if any.
    refusal: Option<CrashCase>,
}

enum DiskStatus {
    /// A cluster is restarting on the disk. These trials wait for the result.
    Running(Vec<Trial>),
    Tried(Restart),
}

pub struct Search<'a> {
    pub report: CrashReport,
    pub run: &'a RecordedRun,
    /// The crashes of the workload that are left, in the order above.
    plan: CrashPlan<'a>,
    /// The queue of crashes during recoveries, and during the *first start*, in which the nodes
    /// create their files.
    recoveries: Recoveries,
    /// True if recoveries are to be crashed too.
    includes_recoveries: bool,
    /// The disks by their fingerprints. Many crashes leave the same disk, and differ only in which
    /// writes were acknowledged.
    disks: HashMap<u64, DiskStatus>,
    hasher: RandomState,
    /// The refusals whose controls have not been handed out.
    refusals: VecDeque<CrashCase>,
    /// True if a node has refused a disk with zeros in place of appended data. It will do so again,
    /// and each refusal needs another control.
    has_refused_zeros: bool,
    /// The crash points for which a disk has been handed out.
    begun_points: BTreeSet<usize>,
    /// The crash points for which some disk has a result.
    tried_points: BTreeSet<usize>,
    running_jobs: usize,
    is_turn_of_recoveries: bool,
    times: SearchTimes,
    /// The time at which the search itself began, after the workload was recorded.
    search_began: Instant,
    /// The number of scenarios with a result.
    finished_scenarios: u32,
    /// True if the queues were empty while no job was running, so that no more work can arise.
    has_no_jobs_left: bool,
}

impl<'a> Search<'a> {
    pub fn new(run: &'a RecordedRun, report: CrashReport, times: SearchTimes) -> Search<'a> {
        Search {
            report,
            run,
            plan: run.plan_crashes(&run.target_nodes()),
            recoveries: Recoveries::new(run.model, run.plan.seed, run.target_nodes()),
            includes_recoveries: false,
            disks: HashMap::new(),
            hasher: RandomState::new(),
            refusals: VecDeque::new(),
            has_refused_zeros: false,
            begun_points: BTreeSet::new(),
            tried_points: BTreeSet::new(),
            running_jobs: 0,
            is_turn_of_recoveries: false,
            times,
            search_began: Instant::now(),
            finished_scenarios: 0,
            has_no_jobs_left: false,
        }
    }

    pub fn include_recoveries(&mut self) {
        self.includes_recoveries = true;
    }

    pub fn include_first_start(&mut self) {
        self.recoveries.add_first_start(&self.run.recording);
    }

    /// Returns the next job for a cluster, or `None` if the search is over.
    pub fn next_job(&mut self) -> anyhow::Result<Option<Job>> {
        loop {
            if let Some(job) = self.next_control()? {
                self.running_jobs += 1;
                return Ok(Some(job));
            }
            if self.is_time_up() {
                break;
            }

            let job = match self.choose_next() {
                Some(RecoveryJob::Try(scenario)) => {
                    let disk = self.run.trial_disk(&scenario);
                    let refusal = None;
                    self.job_for(Trial { scenario, refusal }, disk)?
                }
                Some(RecoveryJob::Record(crash)) => {
                    let image = self.run.recording.disk_after(&crash);
                    Some(Job::Record(crash, image))
                }
                None => {
                    self.has_no_jobs_left = self.running_jobs == 0;
                    break;
                }
            };

            // A disk that is already known needs no job, so the loop goes on to the next.
            if job.is_some() {
                self.running_jobs += 1;
                self.is_turn_of_recoveries ^= true;
                return Ok(job);
            }
        }

        if self.running_jobs > 0 {
            return Ok(Some(Job::Wait));
        }
        Ok(None)
    }

    /// Returns the restart for the next control, or `None` if no waiting refusal needs one.
    fn next_control(&mut self) -> anyhow::Result<Option<Job>> {
        while let Some(refusal) = self.refusals.pop_front() {
            let (refused, _) = refusal.origin.as_ref().expect("the search found this case");
            let excuse = refusal.claimed_excuse();
            let scenario = excuse.control(&self.run.recording, refused);

            let mut disk = self.run.trial_disk(&scenario);
            // Some damage shows only when the nodes are killed after their restart, and start again
            // on the same disk. If they refused only then, the control needs that second start too.
            disk.starts_twice |= refusal.violation.is_after_second_kill;
            // A start on an empty folder may take much longer than any restart.
            if excuse == Excuse::NothingAcknowledged {
                disk.wait_factor = UNHURRIED_WAIT_FACTOR;
            }

            let refusal = Some(refusal);
            if let Some(job) = self.job_for(Trial { scenario, refusal }, disk)? {
                return Ok(Some(job));
            }
        }
        Ok(None)
    }

    fn has_begun_all_points(&self) -> bool {
        self.begun_points.len() == self.plan.points
    }

    /// Chooses the next scenario or recording. Once each crash point has had a disk, recoveries get
    /// every other restart. The crashes of the workload are wrapped in `RecoveryJob::Try` too, so
    /// that the caller treats both sources alike.
    fn choose_next(&mut self) -> Option<RecoveryJob> {
        if self.is_turn_of_recoveries
            && self.has_begun_all_points()
            && let Some(job) = self.recoveries.next_job()
        {
            return Some(job);
        }

        let Some(crash) = self.plan.next() else {
            self.report.is_exhaustive = self.plan.is_exhaustive;
            return self.recoveries.next_job();
        };
        self.begun_points.insert(crash.call);
        Some(RecoveryJob::Try(Scenario::of(crash)))
    }

    /// Returns the restart for a trial, or `None` if it can share the restart of another trial with
    /// the same disk. The trial then waits for that result, or is checked against it at once.
    fn job_for(&mut self, trial: Trial, disk: TrialDisk) -> anyhow::Result<Option<Job>> {
        let contents = disk.image.fingerprints(&self.run.recording.folders);
        let files = (contents, disk.image.fingerprint_of_metadata());
        // If reads may lag, a restart waits until they show the acknowledged writes. It can then be
        // shared only by crashes after the same writes.
        let workload = self.run.plan.load.workload;
        let writes = disk
            .before
            .as_ref()
            .map(|it| acknowledged_writes(it, workload).count());
        let fingerprint =
            self.hasher
                .hash_one((files, writes, disk.starts_twice, disk.wait_factor));

        match self.disks.get_mut(&fingerprint) {
            Some(DiskStatus::Running(waiting)) => waiting.push(trial),
            Some(DiskStatus::Tried(restart)) => {
                let case = self.run.judge(&trial.scenario, restart, &mut self.report)?;
                let has_served = restart.failure.is_none();
                self.finish_trial(trial, has_served, case);
            }
            None => {
                self.disks
                    .insert(fingerprint, DiskStatus::Running(vec![trial]));
                return Ok(Some(Job::Restart(fingerprint, Box::new(disk))));
            }
        }
        Ok(None)
    }

    pub fn finish_restart(&mut self, fingerprint: u64, restart: Restart) -> anyhow::Result<()> {
        self.running_jobs -= 1;
        self.report.disks += 1;

        if let Some(DiskStatus::Running(waiting)) = self.disks.remove(&fingerprint) {
            for trial in waiting {
                let case = self
                    .run
                    .judge(&trial.scenario, &restart, &mut self.report)?;
                self.finish_trial(trial, restart.failure.is_none(), case);
            }
        }
        self.disks.insert(fingerprint, DiskStatus::Tried(restart));
        Ok(())
    }

    pub fn finish_recording(&mut self, crash: &CrashState, recovery: RecordedRecovery) {
        self.running_jobs -= 1;
        match recovery {
            RecordedRecovery::Complete(recovery) => self.recoveries.add_recorded(crash, *recovery),
            RecordedRecovery::Incomplete => self.report.note_once(UNRECORDED_RECOVERY.to_owned()),
            RecordedRecovery::Ended(how) => {
                let doubt = format!("a node ended on a disk on which it had served before: {how}");
                self.report.unknown.get_or_insert(doubt);
            }
        }
    }

    fn finish_trial(&mut self, trial: Trial, has_served: bool, case: Option<CrashCase>) {
        match trial.refusal {
            Some(refusal) => self.report.add_with_control(refusal, has_served, case),
            None => self.finish_scenario(&trial.scenario, case),
        }
    }

    /// Counts a scenario that has a result, and records its violation, if any.
    fn finish_scenario(&mut self, scenario: &Scenario, case: Option<CrashCase>) {
        // A checker that was stopped early may have missed a violation, so the scenario stays
        // untried.
        if case.is_none() && are_checkers_stopped() {
            return;
        }

        self.finished_scenarios += 1;
        if scenario.second.is_some() {
            self.report.recovery_crashes += 1;
        } else if scenario.is_in_first_start(&self.run.recording) {
            self.report.first_start_crashes += 1;
        } else {
            self.tried_points.insert(scenario.first.call);
            if case.is_none() && self.includes_recoveries {
                self.recoveries.offer(&self.run.recording, &scenario.first);
            }
        }

        let Some(case) = case else { return };
        // A refusal that may be excused waits for its control.
        if !case.is_counted {
            self.has_refused_zeros |= case.claimed_excuse() == Excuse::Zeros;
            self.refusals.push_back(case);
            return;
        }

        // Print the first clear violation at once, since the search goes on. An early timeout is
        // not clear: the search gave up on the restart before the system's own limit.
        let is_first = self
            .report
            .cases
            .iter()
            .all(|it| !it.is_counted || it.violation.is_early_timeout);
        if is_first && !case.violation.is_early_timeout {
            print_above(&format!(
                "violation, yet to be confirmed: {}",
                case.violation.says
            ));
        }
        self.report.add(case);
    }

    pub fn progress(&self) -> String {
        let (disks, found) = (with_commas(self.report.disks), self.report.violations());
        let (tried, points) = (self.tried_points.len(), self.plan.points);
        format!("{disks} disks, {tried} of {points} crash points, {found}")
    }
}
