//! Decides whether a run needs a *control*: a repetition on a fresh system without faults. The
//! control shows whether the run's own clients can cause a failure that looks like a missed
//! recovery.

use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_report::phase::Phase;

use super::RunRecord;
use super::course::Course;
use super::executions::{TestEnd, TestOutcome};
use super::fault_times::{began, faults_during};
use super::meter::LoadMeter;
use super::recovery::Lapse;
use super::test_record::TestRecord;

/// The folder of the control, within that of its run.
pub const FOLDER: &str = "control";

/// The factor by which a control may be slower than its run before it is given up.
const SLOWDOWN_MAX: u32 = 2;

/// The number of executions that a control needs on top of its run's passes. It needs one more
/// pass. It then kills the tests partway through at least four times, as a fault might, and they
/// must pass after each kill.
const FURTHER_EXECUTIONS: u32 = 9;

/// The part of a run that a control repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Experiment {
    /// The user's own tests, here called the *suite*. They have not passed since a fault, which may
    /// have cut their clean-up short.
    Suite(SuiteCourse),
    /// The load. The nodes are ready but do not serve, perhaps because of a rate limit or a long
    /// queue.
    Load(LoadCourse),
}

/// The amount of load that a run had before its outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadCourse {
    /// The number of successful operations. Leaves out the first burst, whose size varies with the
    /// host.
    pub successes: u64,
    pub writes: u64,
    /// True if the last requests got no response, rather than an error.
    pub has_hung: bool,
}

/// The executions of a test suite in a run, before it began to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuiteCourse {
    /// The time from the start of the system until the first pass.
    pub first_pass: Duration,
    pub passes: usize,
    /// The time between the start of the first execution that kept failing and a fault during it,
    /// if there was one.
    pub hit_after: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlOutcome {
    /// The system kept working, so the faults are to blame.
    Healthy,
    /// The control failed too, as described.
    Failed(String),
    /// The control hung too, and stayed hung without any client. No load excuses that.
    Deadlocked,
    /// The run had no fault, and so was its own control. Its system hung, and stayed hung without
    /// clients.
    StayedHung,
    /// The run had no fault and its system hung, but the system recovered once the clients stopped.
    CameBack,
    /// The control could not be completed, for this reason.
    Incomplete(String),
}

impl Experiment {
    /// Returns the experiment for a run, or `None` if no verdict depends on a control.
    pub fn for_run(plan: &Plan, record: &RunRecord) -> Option<Experiment> {
        if let Some(course) = record
            .tests
            .as_ref()
            .and_then(|it| find_failing_suite(it, &record.course))
        {
            return Some(Experiment::Suite(course));
        }

        LoadCourse::before_outage(plan, &record.course, &record.clients.meter).map(Experiment::Load)
    }

    /// Returns the time limit of the control, from the preparation of the fresh system until its
    /// outcome.
    pub fn time_limit(self, plan: &Plan, record: &RunRecord) -> Duration {
        let start = record.timeline.time_of(Phase::Start..=Phase::Start);
        let start = start.map_or(Duration::ZERO, |it| it.end - it.start);
        // For a load, count only the burst of contention here. `deadlines.control()` below covers
        // the rest.
        let work = match (self, &record.tests) {
            (Experiment::Suite(course), Some(tests)) => course.time_of_executions(tests),
            _ => plan.load.pressure.0,
        };

        // A failure that begins at the end of the load needs the recovery limit to show.
        SLOWDOWN_MAX * (start + work) + plan.deadlines.control() + plan.recovery_limit()
    }
}

impl LoadCourse {
    /// Returns the load to repeat, or `None` unless it may have caused an outage that decides the
    /// verdict.
    pub fn before_outage(plan: &Plan, course: &Course, meter: &LoadMeter) -> Option<LoadCourse> {
        // After a wrong response, the verdict is decided anyway.
        let is_open = course.violation_seen.is_none() && course.is_healed();
        // Only a third-party system is suspected of a limit on its load.
        let may_have_limit =
            !plan.system.info.is_built_in() && !plan.load.workload.has_only_tests();
        if !is_open || !may_have_limit || !ends_in_outage(course) {
            return None;
        }

        // `unanswered` lists the nodes that left final reads open. `slow` means that a node kept
        // its clients waiting.
        Some(LoadCourse {
            successes: meter.phase(Phase::Load).counts.ok,
            writes: meter.load_writes,
            has_hung: course.unanswered.iter().flatten().any(|it| it.slow),
        })
    }
}

impl SuiteCourse {
    /// Returns the time that the executions of a control would take at the pace of the run.
    fn time_of_executions(self, tests: &TestRecord) -> Duration {
        let passes = tests
            .executions
            .iter()
            .filter(|it| it.end == TestEnd::Passed);
        let total: Duration = passes.map(|it| it.ended - it.began).sum();
        let count = self.passes as u32;
        self.first_pass + total / count.max(1) * (count + FURTHER_EXECUTIONS)
    }
}

/// Returns the failure to serve of a run in which all nodes hung without any fault or command. A
/// control could only repeat such a run.
pub fn find_faultless_hang<'a>(plan: &Plan, course: &'a Course) -> Option<&'a Lapse> {
    let hung_nodes = course.unanswered.iter().flatten().filter(|it| it.slow);
    let has_all_hung = hung_nodes.count() == usize::from(plan.system.client_nodes());
    let is_untouched = course.faults.is_empty() && course.rounds.is_empty();
    // `stuck` means that the cluster did not serve after the load. The lapse says which kind of
    // operation failed for longer than the recovery limit.
    if !has_all_hung || !is_untouched || course.stuck.is_none() {
        return None;
    }
    course.lapse()
}

/// Returns the course of the test suite, if it failed only by not passing again after the heal.
fn find_failing_suite(tests: &TestRecord, course: &Course) -> Option<SuiteCourse> {
    let all = &tests.executions;
    let failed = all.iter().find(|it| it.outcome() == TestOutcome::Failed)?;
    if !tests.is_missed_recovery(failed) {
        return None;
    }

    let mut passes = all.iter().filter(|it| it.end == TestEnd::Passed);
    // Go back to the first execution of this command after its last pass.
    let own = all.iter().rev().filter(|it| it.name == failed.name);
    let first = own
        .take_while(|it| it.end != TestEnd::Passed)
        .last()
        .unwrap_or(failed);
    let faults = faults_during(&course.faults, first.began, first.ended);
    Some(SuiteCourse {
        passes: passes.clone().count(),
        first_pass: passes.next().map_or(Duration::ZERO, |it| it.ended),
        hit_after: faults
            .iter()
            .find_map(|it| began(it).checked_sub(first.began)),
    })
}

/// Returns whether clients were not served at the end, although every node was ready.
fn ends_in_outage(course: &Course) -> bool {
    let Some(missed) = &course.unanswered else {
        return false;
    };
    if course.has_unready_node {
        return false;
    }

    if let Some(lapse) = course.lapse() {
        // A limit on the load cannot explain one node that hangs for good while others serve the
        // same load.
        let has_hung_alone = lapse.has_hung && missed.iter().any(|it| Some(it.node) == lapse.node);
        return !(has_hung_alone && course.faults.is_empty());
    }
    // No service after the heal, or none from the remaining nodes while a minority was down.
    course.stuck.is_some()
        || course
            .survivors
            .as_ref()
            .is_some_and(|it| !it.missing.is_empty())
}
