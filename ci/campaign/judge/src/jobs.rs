//! The deadlines behind a verdict on jobs, which their history does not show.

use tribunal_plan::Plan;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::Check;

/// Adds to a violation the limit that it rests on.
pub fn name_limit(check: &mut Check, plan: &Plan) {
    let (Some(FailureKind::Anomaly(anomaly)), Some(says)) = (&check.kind, &mut check.says) else {
        return;
    };

    let (recovery, settle) = (plan.recovery_limit(), plan.load.settle);
    match anomaly {
        Anomaly::StalledWorkers => *says += &format!(" They had {recovery:?} (`limits.recovery`)."),
        Anomaly::LostJob | Anomaly::StalledJob => {
            *says += &format!(
                " If the queue takes more than {settle:?} to deliver a job again, raise `limits.settle`."
            );
        }
        _ => {}
    }
}
