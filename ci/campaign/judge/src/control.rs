//! Interprets the *control* of a run whose system did not recover. Either the system stopped
//! serving the load (an *outage*), or the user's test *suite* never passed again. That is a
//! violation, unless the clients cause it by themselves, as a load does that hits a rate limit. So
//! the control repeats the load or the suite on a fresh system without faults.
//!
//! The control may *excuse* the violation, which turns the verdict from invalid into unknown:
//!
//! | outcome | meaning | load | suite |
//! |---|---|---|---|
//! | `Healthy` | the fresh system kept working | invalid | invalid |
//! | `Failed` | it failed too | unknown | unknown |
//! | `Incomplete` | the control could not be finished | invalid | unknown |
//! | `Deadlocked` | it hung too, even after its clients had stopped | invalid | |
//!
//! In an outage, the system has broken its limit on the time to recover. That stands as a violation
//! unless the control shows that the load alone causes it, so an unfinished control changes
//! nothing. A deadlock is no excuse either, because a server that is only overloaded recovers once
//! its clients stop.
//!
//! A run that had no fault needs no fresh system, and only stops its own clients. The outcome is
//! then `CameBack`, which counts like `Failed`, or `StayedHung`, which counts like `Deadlocked`.

use tribunal_plan::Plan;
use tribunal_record::RunRecord;
use tribunal_record::control::{ControlOutcome, Experiment, FOLDER};
use tribunal_record::course::Course;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::{Check, LIVENESS, TESTS};
use tribunal_terminal::exit::Conclusion;

use super::liveness;
use super::own_tests::RESET_ADVICE;
use super::rules::Case;

/// Returns whether a control can change the verdict. The control of a load can only excuse an
/// outage, which is needless if it has another excuse, such as an overloaded host.
pub fn can_change_verdict(experiment: Experiment, plan: &Plan, record: &RunRecord) -> bool {
    if let Experiment::Suite(_) = experiment {
        return true;
    }
    // `decide` gives a checker's result its final verdict, with all excuses.
    let outage = liveness::check(plan, record).map(|it| Case::new(plan, record).decide(it));
    outage.is_some_and(|it| it.verdict == Conclusion::Invalid)
}

/// Returns an excuse if a control has left the cause of this violation open.
pub fn excuse(check: &Check, course: &Course) -> Option<Failure> {
    let (experiment, outcome) = course.control.as_ref()?;
    let kind = match (experiment, check.checker, outcome) {
        (Experiment::Suite(_), TESTS, _) => FailureKind::SuiteLeftover,
        (Experiment::Load(_), LIVENESS, ControlOutcome::Failed(_) | ControlOutcome::CameBack) => {
            FailureKind::OwnLoad
        }
        _ => return None,
    };
    // There is no excuse if the control has ruled out the clients, as with a suite that kept
    // passing.
    let both_causes = name_both_causes(experiment, outcome)?;
    let headline = check.says.as_deref().unwrap_or_default().trim_end();
    Some(kind.because(format!("{headline} {both_causes}")))
}

/// Returns the sentences, with a leading space, about a control that has not excused an outage.
pub fn describe_for_outage(course: &Course) -> Option<String> {
    let (experiment @ Experiment::Load(_), outcome) = course.control.as_ref()? else {
        return None;
    };
    let text = match outcome {
        ControlOutcome::Healthy => "A fresh system without faults took the same load",
        ControlOutcome::Deadlocked => {
            "A fresh system without faults hung too, and stayed so without clients"
        }
        ControlOutcome::StayedHung => "The system also hung when the clients had stopped",
        ControlOutcome::Incomplete(_) => &name_both_causes(experiment, outcome)?,
        ControlOutcome::Failed(_) | ControlOutcome::CameBack => return None,
    };
    Some(format!(" {text}."))
}

/// Says that the cause may be the run's clients or the system. Returns `None` if the control has
/// ruled out the clients.
fn name_both_causes(experiment: &Experiment, outcome: &ControlOutcome) -> Option<String> {
    let finding = match outcome {
        ControlOutcome::Failed(how) => {
            format!("On a fresh system without faults, {how}; see `{FOLDER}` in the run's folder")
        }
        ControlOutcome::Incomplete(why) => format!("No fresh system could tell, because {why}"),
        ControlOutcome::CameBack => "It came back when the clients had stopped".to_owned(),
        ControlOutcome::Healthy | ControlOutcome::Deadlocked | ControlOutcome::StayedHung => {
            return None;
        }
    };
    let (cause, advice) = match experiment {
        Experiment::Suite(_) => ("The suite itself may be the cause", RESET_ADVICE),
        Experiment::Load(_) => (
            "The load itself may be the cause, as with a rate limit",
            "try a lower --rate, and --pressure 0s",
        ),
    };
    Some(format!(
        "{cause}, or the system has not recovered. {finding}. To tell them apart, {advice}"
    ))
}
