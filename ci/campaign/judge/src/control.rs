//! A missed recovery is a violation only if the run's own clients cannot cause it without faults.

use tribunal_record::control::{ControlOutcome, Experiment, FOLDER};
use tribunal_record::course::Course;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::{Check, LIVENESS, TESTS};
use tribunal_terminal::exit::Conclusion;

use super::own_tests::RESET_ADVICE;

/// Names both causes unless the control stayed healthy. The evidence stays.
pub fn excuse_own_failures(checks: &mut [Check], course: &Course) {
    let Some((experiment, outcome)) = &course.control else {
        return;
    };
    let (checker, kind, cause, advice) = match experiment {
        Experiment::Suite(_) => (
            TESTS,
            FailureKind::SuiteLeftover,
            "The suite itself may be the cause",
            RESET_ADVICE,
        ),
        Experiment::Load(_) => (
            LIVENESS,
            FailureKind::OwnLoad,
            "The load itself may be the cause, as with a rate limit",
            "try a lower --rate, and --pressure 0s",
        ),
    };

    // A suite shows nothing without its control. An outage is past its limit all the same.
    let is_proved = matches!(
        (experiment, outcome),
        (Experiment::Load(_), ControlOutcome::Incomplete(_))
    );

    let Some(check) = checks
        .iter_mut()
        .find(|it| it.checker == checker && it.verdict == Conclusion::Invalid)
    else {
        return;
    };
    let finding = match (outcome, experiment) {
        (ControlOutcome::Failed(how), _) => {
            format!("On a fresh system without faults, {how}; see `{FOLDER}` in the run's folder")
        }
        (ControlOutcome::Incomplete(why), _) => {
            format!("No fresh system could tell, because {why}")
        }
        (ControlOutcome::Deadlocked, _) => {
            return add_sentence(
                check,
                "A fresh system without faults hung too, and stayed so without clients.",
            );
        }
        (ControlOutcome::Healthy, Experiment::Load(_)) => {
            return add_sentence(check, "A fresh system without faults took the same load.");
        }
        // The lines of the test's failure say so.
        (ControlOutcome::Healthy, Experiment::Suite(_)) => return,
    };

    let seen = check.says.take().unwrap_or_default();
    let text = format!(
        "{} {cause}, or the system has not recovered. {finding}. To tell them apart, {advice}",
        seen.trim_end()
    );
    if is_proved {
        check.says = Some(text + ".");
    } else {
        check.reason = Some(text);
        check.verdict = Conclusion::Unknown;
        check.kind = Some(kind);
    }
}

fn add_sentence(check: &mut Check, sentence: &str) {
    *check.says.get_or_insert_default() += &format!(" {sentence}");
}
