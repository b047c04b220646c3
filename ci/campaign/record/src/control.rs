//! Decides whether a failed run needs a *control run*, and what that must repeat.
//!
//! Suppose that a system does not work again after its faults are healed. The faults may not be the
//! cause. The clients may have exhausted a rate limit, or the user's tests may trip over their own
//! leftover data. So Tribunal repeats the clients' work on a fresh system, without faults. If that
//! control fails too, the failure cannot be blamed on the faults.
//!
//! The input is the run's `Course`: the record of what happened in it. The output is an
//! `Experiment`, which says what the control repeats, and how much of it:
//!
//! - the user's test suite (`SuiteCourse`), if it did not pass again after the heal;
//! - the load (`LoadCourse`), if the run ended in an outage although all nodes were ready.
//!
//! A run without faults can end in an outage too. If all its nodes hung, it is its own control; see
//! `find_faultless_hang`. After any other outage, a control can still show if the load is to blame.
//!
//! A `Course` has these signs of an outage:
//!
//! | sign | meaning |
//! |---|---|
//! | `lapse()` | some kind of operation failed for longer than the recovery limit |
//! | `stuck` | the cluster did not serve again after the heal |
//! | `survivors.missing` | the remaining nodes did not serve while a minority was down |
//! | `unanswered` | the nodes that missed final reads; a `slow` one hung instead of refusing |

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

/// A control of the user's tests first lets them pass as often as they did in the run. It then
/// needs this many further executions: one more pass, and at least four pairs. In each pair, the
/// control kills one execution partway through, as a fault might, and the next must pass.
const FURTHER_EXECUTIONS: u32 = 9;

/// The part of a run that a control repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Experiment {
    /// The user's test suite, which has not passed since a fault. The fault may have interrupted
    /// the suite's clean-up, and its leftover data may fail all later executions.
    Suite(SuiteCourse),
    /// The load. The nodes are ready but do not serve, perhaps because of a rate limit or a long
    /// queue.
    Load(LoadCourse),
}

/// The amount of load that a run had before its outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadCourse {
    /// The number of successful operations in `Phase::Load`. The burst of contention before that
    /// phase is left out. Its clients have no rate limit, so their number of operations depends on
    /// the host.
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
    /// The time into the first failing execution at which a fault began, if one did. The control
    /// makes its first kill at the same point, to leave the same data behind.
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
    /// No control was made, because the run itself had no fault. Its system hung, and stayed hung
    /// after the clients had stopped.
    StayedHung,
    /// No control was made, because the run itself had no fault. Its system hung, but recovered
    /// once the clients had stopped. So the load may be to blame.
    CameBack,
    /// The control could not be completed, for this reason.
    Incomplete(String),
}

impl Experiment {
    /// Returns the experiment for a run, or `None` if no verdict depends on a control.
    pub fn for_run(plan: &Plan, record: &RunRecord) -> Option<Experiment> {
        if let Some(suite) = record
            .tests
            .as_ref()
            .and_then(|it| find_failing_suite(it, &record.course))
        {
            return Some(Experiment::Suite(suite));
        }

        LoadCourse::before_outage(plan, &record.course, &record.clients.meter).map(Experiment::Load)
    }

    /// Returns the time limit of the control, from the preparation of the fresh system until its
    /// outcome.
    pub fn time_limit(self, plan: &Plan, record: &RunRecord) -> Duration {
        let start = record.timeline.time_of(Phase::Start..=Phase::Start);
        let start = start.map_or(Duration::ZERO, |it| it.end - it.start);
        // For a load, count only the burst of contention (`pressure`) here. `deadlines.control()`
        // below is the longest time for the rest of the load. For a suite, that time is a margin.
        let work = match (self, &record.tests) {
            (Experiment::Suite(suite), Some(tests)) => suite.time_of_executions(tests),
            _ => plan.load.pressure.0,
        };

        // A failure that begins at the end of the load needs the recovery limit to show.
        SLOWDOWN_MAX * (start + work) + plan.deadlines.control() + plan.recovery_limit()
    }
}

impl LoadCourse {
    /// Returns the load to repeat, if the run ended in an outage which that load may have caused,
    /// and the verdict depends on it.
    pub fn before_outage(plan: &Plan, course: &Course, meter: &LoadMeter) -> Option<LoadCourse> {
        // The verdict does not depend on the outage after a wrong response, a crashed node or a
        // failed heal.
        let outage_decides_verdict = course.violation_seen.is_none() && course.is_healed();
        // Built-in systems have no rate limits, and a run with only tests has no load to repeat.
        let may_have_limit =
            !plan.system.info.is_built_in() && !plan.load.workload.has_only_tests();
        if !outage_decides_verdict || !may_have_limit || !ends_in_outage(course) {
            return None;
        }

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

/// Finds a hang of all nodes in a run that had no fault and no scenario. Such a run needs no
/// control, because it is one already.
pub fn find_faultless_hang<'a>(plan: &Plan, course: &'a Course) -> Option<&'a Lapse> {
    let hung_nodes = course.unanswered.iter().flatten().filter(|it| it.slow);
    let has_all_hung = hung_nodes.count() == usize::from(plan.system.client_nodes());
    let is_untouched = course.faults.is_empty() && course.rounds.is_empty();
    let is_down_after_load = course.stuck.is_some();
    if !has_all_hung || !is_untouched || !is_down_after_load {
        return None;
    }
    course.lapse()
}

/// Returns the executions to repeat, if the test suite's only failure is that it did not pass again
/// after the heal.
fn find_failing_suite(tests: &TestRecord, course: &Course) -> Option<SuiteCourse> {
    let all = &tests.executions;
    let failed = all.iter().find(|it| it.outcome() == TestOutcome::Failed)?;
    if !tests.is_missed_recovery(failed) {
        return None;
    }

    let mut passes = all.iter().filter(|it| it.end == TestEnd::Passed);
    // Go back to the first execution of this command after its last pass.
    let latest_first = all.iter().rev().filter(|it| it.name == failed.name);
    let first = latest_first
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

/// Returns whether the run ended in an outage that too much load could explain: every node was
/// ready, but clients were not served.
fn ends_in_outage(course: &Course) -> bool {
    // The run did not get as far as its final reads.
    let Some(missed_reads) = &course.unanswered else {
        return false;
    };
    if course.has_unready_node {
        return false;
    }

    if let Some(lapse) = course.lapse() {
        // Suppose that a single node hung until the end, in a run without faults. The other nodes
        // had the same load and served it, so the run has already ruled the load out.
        let has_hung_alone =
            lapse.has_hung && missed_reads.iter().any(|it| Some(it.node) == lapse.node);
        let is_load_ruled_out = has_hung_alone && course.faults.is_empty();
        return !is_load_ruled_out;
    }
    let is_down_after_heal = course.stuck.is_some();
    let survivors = course.survivors.as_ref();
    let have_survivors_failed = survivors.is_some_and(|it| !it.missing.is_empty());
    is_down_after_heal || have_survivors_failed
}
