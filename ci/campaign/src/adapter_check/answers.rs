//! Checks the responses to one client at a time, without faults. If they are wrong, the likely
//! cause is the driver, but it can be the system. Either way, a run would only find the same
//! mistake.

use std::path::Path;

use tribunal_judge::history;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::FailureKind;
use tribunal_report::roles::Roles;
use tribunal_report::run::Check;
use tribunal_terminal::exit::Conclusion;
use tribunal_workload::Judge;

use super::StepResult;

/// Checks the history so far. Returns `None` if the workload has no checker of histories.
pub async fn judge_answers(plan: &Plan, folder: &RunFolder) -> anyhow::Result<Option<Check>> {
    let Judge::History(checker) = plan.checks.judge else {
        return Ok(None);
    };
    // No leaders are known, and `false` turns off the check of durability.
    let checks = history::check(checker, plan, folder, Roles::default(), false).await?;
    let check = checks.consistency;

    // If the user's model and the system disagree on one operation, another operation may fail
    // every time as a result. So report the disagreement here, before the caller reports that an
    // operation never took effect.
    if check.verdict == Conclusion::Invalid && plan.load.workload.has_own_operations() {
        refuse!(
            "the model and the system disagree without any fault, and with one client at a time, so \
             look at the model and the driver first:\n  {}\n\
             The driver must return exactly what the model's method returns, and use a separate object \
             for each key. If any node may answer a read from an older copy, mark it with \
             @read(stale=True). All operations are in {}",
            check.says.unwrap_or_default(),
            folder.history().display()
        );
    }
    Ok(Some(check))
}

/// Refuses wrong responses. The error names the history, which is therefore kept.
pub fn accept_answers(check: Option<Check>, history: &Path) -> anyhow::Result<StepResult> {
    let Some(check) = check else {
        return Ok(StepResult::without_note("not checked"));
    };
    if check.verdict != Conclusion::Invalid {
        // A valid check has no `reason`, so its step gets no note.
        return Ok(undecided(check.about, check.reason.as_deref()));
    }
    // Queues, logs and replicas that converge may show an update late, and only a run waits for it.
    if check.kind == Some(FailureKind::Anomaly(Anomaly::LostData)) {
        let why = "the last reads lack an update, which may only be late";
        return Ok(undecided(check.about, Some(why)));
    }

    // An error has only a few lines, so the counterexample itself stays in the history.
    let remarks = check
        .anomalies
        .examples
        .first()
        .map(|it| it.remarks.join(" "));
    refuse!(
        "the responses are wrong without any fault, and with one client at a time:\n  {}. {}\n\
         Either the driver changes requests or responses, or the system is wrong. If it may return stale \
         values, say so in the manifest: with `spec`, with `level`, or with `workloads` under [client].\n\
         All operations are in {}",
        check.finding(),
        remarks.unwrap_or_default(),
        history.display()
    )
}

/// Returns a successful step, with a note if there is a reason why the check was incomplete.
fn undecided(about: String, why: Option<&str>) -> StepResult {
    let note = why.map(|why| format!("only a run can check them fully: {why}"));
    StepResult { about, note }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use tribunal_report::failure::Waited;

    use super::*;

    #[test]
    fn a_wrong_response_is_refused_and_a_late_update_is_left_to_a_run() {
        let accept = |anomaly| {
            let check = Check::invalid("set", "", Value::Null, String::new(), Waited::Never);
            let check = check.saying(FailureKind::Anomaly(anomaly).because("7 is missing"));
            accept_answers(Some(check), Path::new("kept/history.jsonl"))
        };

        let error = accept(Anomaly::MissingElement).err().unwrap().to_string();
        assert!(
            error.contains("7 is missing") && error.contains("kept/"),
            "{error}"
        );

        let note = accept(Anomaly::LostData).unwrap().note.unwrap();
        assert!(note.contains("may only be late"), "{note}");
    }
}
