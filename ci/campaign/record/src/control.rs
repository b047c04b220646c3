//! The control: a fresh system without faults. It shows whether a run's own clients can cause what looks
//! like a missed recovery.

use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_report::phase::Phase;

use super::RunRecord;
use super::course::Course;
use super::executions::{TestEnd, TestOutcome};
use super::fault_times::{began, faults_during};
use super::test_record::TestRecord;

/// The folder of the control, within that of its run.
pub const FOLDER: &str = "control";

/// The part of a run that a control repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Experiment {
    /// The suite has not passed since a fault, which may have cut its clean-up short.
    Suite(SuiteCourse),
    /// Nodes are ready, and do not serve. They may have a rate limit, or a long queue.
    Load(LoadCourse),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadCourse {
    /// Without the first burst, whose size varies with the host.
    pub successes: u64,
    pub writes: u64,
    /// Whether the last requests got no response, rather than an error.
    pub has_hung: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuiteCourse {
    /// The time from the start of the system until the first pass.
    pub first_pass: Duration,
    pub passes: usize,
    /// The time into the first of the final failures at which a fault began, if one did.
    pub hit_after: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlOutcome {
    /// The system kept working, so the faults are to blame.
    Healthy,
    /// It failed too, in this way.
    Failed(String),
    /// It hung too, and stayed so without any client. No load excuses that.
    Deadlocked,
    /// It could not be tried to its end, for this reason.
    Incomplete(String),
}

impl Experiment {
    /// `None` if no verdict depends on a control.
    pub fn for_run(plan: &Plan, record: &RunRecord) -> Option<Experiment> {
        if let Some(course) = record
            .tests
            .as_ref()
            .and_then(|it| find_failing_suite(it, &record.course))
        {
            return Some(Experiment::Suite(course));
        }

        // A wrong response has decided the verdict anyway.
        let is_open = record.course.violation_seen.is_none() && record.course.is_healed();
        let may_have_limit =
            !plan.system.info.is_built_in() && !plan.load.workload.has_only_tests();
        if is_open && may_have_limit && ends_in_outage(&record.course) {
            return Some(Experiment::Load(LoadCourse {
                successes: record.clients.meter.phase(Phase::Load).counts.ok,
                writes: record.clients.meter.load_writes,
                has_hung: record.course.unanswered.iter().flatten().any(|it| it.slow),
            }));
        }
        None
    }
}

fn find_failing_suite(tests: &TestRecord, course: &Course) -> Option<SuiteCourse> {
    let all = &tests.executions;
    let failed = all.iter().find(|it| it.outcome() == TestOutcome::Failed)?;
    if !tests.is_missed_recovery(failed) {
        return None;
    }

    let mut passes = all.iter().filter(|it| it.end == TestEnd::Passed);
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

/// Whether clients were not served, although every node was ready.
fn ends_in_outage(course: &Course) -> bool {
    let Some(missed) = &course.unanswered else {
        return false;
    };
    if course.has_unready_node {
        return false;
    }

    if let Some(lapse) = course.lapse() {
        // No limit on the load explains one node that hangs for good while others serve the same load.
        let has_hung_alone = lapse.has_hung && missed.iter().any(|it| Some(it.node) == lapse.node);
        return !(has_hung_alone && course.faults.is_empty());
    }
    course.stuck.is_some()
        || course
            .survivors
            .as_ref()
            .is_some_and(|it| !it.missing.is_empty())
}
