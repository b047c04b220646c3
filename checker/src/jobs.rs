//! Checks job queues: every accepted job must run.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `submit` | a job that no other operation submits | ignored |
//! | `runs` | a job | the number of times that it has run; null for 0 |
//!
//! A `runs` that is marked as final says that the job's deadline has passed. If it returns 0 for an
//! accepted job, that job is *overdue*. A job that is submitted after that is a *probe*, and shows
//! the cause:
//!
//! | the probe | the overdue job | anomaly |
//! |---|---|---|
//! | does not run | | **stalled workers** |
//! | runs, or there is none | never runs | **lost job** |
//! | runs, or there is none | runs after all | **stalled job** |
//!
//! A job that has not run and is not overdue may only be slow, so the verdict is unknown. A job must not
//! run if it was never submitted or its submission failed, nor twice under [`Delivery::ExactlyOnce`].

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::Verdict;
use crate::total_queue::Delivery;
use crate::verdict::{Breach, Witness, count_ok, list_values};

/// The operation that adds a job.
pub const SUBMIT: &str = "submit";
/// The operation that asks how often a job has run.
pub const RUNS: &str = "runs";

/// The result of a check of jobs.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict<Witness>,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of jobs whose submission succeeded.
    pub accepted: usize,
    /// The number of jobs that ran more than once.
    pub repeated: usize,
}

/// The operations on one job.
#[derive(Clone, Copy)]
struct Job<'a> {
    submit: &'a Operation,
    /// The highest number of runs that was reported.
    runs: u64,
    /// The first read that returned `runs`.
    seen_running: Option<&'a Operation>,
    overdue: Option<OverdueReads<'a>>,
}

/// The final reads of a job that returned 0, before the job was seen running.
#[derive(Clone, Copy)]
struct OverdueReads<'a> {
    earliest: &'a Operation,
    latest: &'a Operation,
}

/// Returns the number of runs in a response to [`RUNS`], or `None` if the response is not a count.
pub fn count_runs(answer: &Value) -> Option<u64> {
    match answer {
        Value::Null => Some(0),
        Value::Int(count) => u64::try_from(*count).ok(),
        _ => None,
    }
}

/// Checks that every accepted job has run in time.
///
/// # Errors
///
/// If an operation is not one that the module describes, or a job is submitted twice.
pub fn check(history: &History, delivery: Delivery) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let mut jobs = collect_jobs(history, &operations)?;
    let unexpected = add_runs(history, &operations, &mut jobs)?;

    let mut jobs = Vec::from_iter(jobs.into_values());
    jobs.sort_unstable_by_key(|job| job.submit.invoked);
    let repeated = Vec::from_iter(jobs.iter().filter(|job| job.runs > 1).copied());
    // Only accepted jobs have to run.
    jobs.retain(|job| matches!(job.submit.outcome, Outcome::Ok(_)));

    let mut breach = unexpected.or_else(|| find_overdue(&jobs));
    if delivery == Delivery::ExactlyOnce {
        breach = breach.or_else(|| find_repeat(&repeated));
    }
    let verdict = match breach {
        // The history has only one queue, so the counterexample has no key.
        Some(breach) => Verdict::Invalid(breach.into_witness(&Value::Null)),
        None => describe_backlog(&jobs).map_or(Verdict::Valid, Verdict::unknown),
    };

    Ok(Report {
        verdict,
        operations: operations.len(),
        completed_ok: count_ok(&operations),
        accepted: jobs.len(),
        repeated: repeated.len(),
    })
}

fn collect_jobs<'a>(
    history: &History,
    operations: &'a [Operation],
) -> Result<FxHashMap<&'a Value, Job<'a>>, HistoryError> {
    let mut jobs = FxHashMap::default();
    for submit in operations.iter().filter(|op| op.f != RUNS) {
        let job = Job {
            submit,
            runs: 0,
            seen_running: None,
            overdue: None,
        };
        if submit.f != SUBMIT || jobs.insert(&submit.argument, job).is_some() {
            return Err(history.malformed(
                submit.invoked,
                format!("`{RUNS}`, or `{SUBMIT}` of a new job"),
            ));
        }
    }
    Ok(jobs)
}

/// Adds the responses of `runs` to their jobs. Returns the first response that no submission
/// explains.
fn add_runs<'a>(
    history: &History,
    operations: &'a [Operation],
    jobs: &mut FxHashMap<&'a Value, Job<'a>>,
) -> Result<Option<Breach<'a>>, HistoryError> {
    let finals = history.final_reads();
    let mut unexpected = None;
    for read in operations.iter().filter(|op| op.f == RUNS) {
        let Outcome::Ok(answer) = &read.outcome else {
            continue;
        };
        let Some(runs) = count_runs(answer) else {
            return Err(
                history.malformed(read.invoked, format!("a count as the response to `{RUNS}`"))
            );
        };

        let job = jobs.get_mut(&read.argument);
        if runs > 0 && unexpected.is_none() {
            unexpected = find_unexpected(job.as_ref().map(|job| job.submit), read);
        }
        match job {
            Some(job) if runs > job.runs => (job.runs, job.seen_running) = (runs, Some(read)),
            Some(job) if job.runs == 0 && finals.contains(&read.invoked) => {
                let earliest = job.overdue.map_or(read, |it| it.earliest);
                job.overdue = Some(OverdueReads {
                    earliest,
                    latest: read,
                });
            }
            _ => {}
        }
    }
    Ok(unexpected)
}

/// Returns a violation if `submit` cannot explain why `read` saw the job run.
fn find_unexpected<'a>(submit: Option<&'a Operation>, read: &'a Operation) -> Option<Breach<'a>> {
    let how = match submit {
        None => ", but was never submitted",
        Some(submit) if submit.outcome == Outcome::Fail => ", though its submission had failed",
        Some(submit) if read.completed < Some(submit.invoked) => " before it was submitted",
        Some(_) => return None,
    };
    let why = format!("job {} ran{how}", read.argument);
    Some(Breach::new(
        "unexpected",
        why,
        submit.into_iter().chain([read]).collect(),
    ))
}

/// Finds overdue jobs, and names the anomaly. `accepted` is in order of submission.
fn find_overdue<'a>(accepted: &[Job<'a>]) -> Option<Breach<'a>> {
    // Jobs that were submitted after the first missed deadline are probes.
    let deadline = accepted
        .iter()
        .filter_map(|job| Some(job.overdue?.earliest.invoked))
        .min()?;
    let (jobs, probes) =
        accepted.split_at(accepted.partition_point(|job| job.submit.invoked < deadline));
    let is_missing = |job: &Job<'_>| job.overdue.is_some() && job.runs == 0;

    // If the first probe has not run, the workers have stalled. The report lists the unbroken
    // series of missing jobs before that probe. A missing job with a later one that ran is left
    // out, because it may have been lost long before the workers stopped.
    let missing_at_end = jobs.iter().rev().take_while(|job| is_missing(job)).count();
    if probes.first().is_some_and(is_missing) {
        // The range ends with the first probe, whose index in `accepted` is `jobs.len()`.
        return report_overdue(
            "stalled-workers",
            &accepted[jobs.len() - missing_at_end..=jobs.len()],
            "but neither it nor any later job ran",
        );
    }

    let overdue = jobs.iter().filter(|job| job.overdue.is_some()).copied();
    let (lost, late): (Vec<_>, Vec<_>) = overdue.partition(is_missing);
    let [fate_of_lost, fate_of_late] = if probes.iter().any(|probe| probe.runs > 0) {
        [
            "and never ran, though later jobs did",
            "but waited past the deadline, until another job was submitted",
        ]
    } else {
        ["and never ran", "but ran only after the deadline"]
    };
    report_overdue("lost-job", &lost, fate_of_lost)
        .or_else(|| report_overdue("stalled-job", &late, fate_of_late))
}

fn find_repeat<'a>(repeated: &[Job<'a>]) -> Option<Breach<'a>> {
    let (job, others) = repeated.split_first()?;
    let why = format!(
        "job {} ran {} times{}",
        job.submit.argument,
        job.runs,
        list_others(others)
    );
    Some(Breach::new(
        "repeated-job",
        why,
        vec![job.submit, job.seen_running?],
    ))
}

/// Builds a violation for these overdue jobs, with the first as the example. Returns `None` if
/// there are none.
fn report_overdue<'a>(property: &'static str, jobs: &[Job<'a>], fate: &str) -> Option<Breach<'a>> {
    let (job, others) = jobs.split_first()?;
    let why = format!(
        "job {} was accepted, {fate}{}",
        job.submit.argument,
        list_others(others)
    );
    let operations = [job.submit, job.overdue?.latest]
        .into_iter()
        .chain(job.seen_running);
    Some(Breach::new(property, why, operations.collect()))
}

fn list_others(jobs: &[Job<'_>]) -> String {
    if jobs.is_empty() {
        return String::new();
    }
    format!(
        " (also {})",
        list_values(jobs.iter().map(|job| &job.submit.argument))
    )
}

/// Returns the reason for an unknown verdict, if any accepted job has not run.
fn describe_backlog(accepted: &[Job<'_>]) -> Option<String> {
    let waiting = Vec::from_iter(
        accepted
            .iter()
            .filter(|job| job.runs == 0)
            .map(|job| &job.submit.argument),
    );
    if waiting.is_empty() {
        return None;
    }
    Some(format!(
        "these jobs had not run by the end, but may only be slow: {}",
        list_values(waiting.into_iter())
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::total_queue::tests::read;

    /// Checks a history that begins with the accepted job 1. `final` is a `runs` that is marked as
    /// final.
    fn judge(rest: &str, delivery: Delivery) -> &'static str {
        let text = format!("submit 1 ok 1\n{}", rest.replace(", ", "\n"));
        let mut history = read(&text.replace("final", RUNS));
        for (position, line) in text.lines().enumerate() {
            if line.starts_with("final") {
                history.mark_final(2 * position);
            }
        }

        match check(&history, delivery).map(|report| report.verdict) {
            Ok(Verdict::Valid) => "valid",
            Ok(Verdict::Unknown(_)) => "unknown",
            Ok(Verdict::Invalid(witness)) => witness.property,
            Err(_) => "refused",
        }
    }

    #[test]
    fn lost_stalled_and_slow_jobs_are_distinguished() {
        for (rest, expected) in [
            ("runs 1 ok 0, runs 1 ok 2", "valid"),
            ("runs 1 ok 1, submit 2 info 2, final 2 ok 0", "valid"),
            ("runs 1 ok 0", "unknown"),
            ("final 1 info 1", "unknown"),
            ("final 1 ok null", "lost-job"),
            ("final 1 ok 0, submit 2 ok 2, final 2 ok 1", "lost-job"),
            (
                "final 1 ok 0, submit 2 ok 2, final 2 ok 0",
                "stalled-workers",
            ),
            (
                "final 1 ok 0, submit 2 ok 2, final 2 ok 1, final 1 ok 1",
                "stalled-job",
            ),
            ("submit 2 fail 2, runs 2 ok 1", "unexpected"),
            ("runs 2 ok 1, submit 2 ok 2", "unexpected"),
            ("runs 1 ok \"1\"", "refused"),
            ("submit 1 ok 1", "refused"),
        ] {
            assert_eq!(judge(rest, Delivery::AtLeastOnce), expected, "{rest}");
        }
        assert_eq!(judge("runs 1 ok 2", Delivery::ExactlyOnce), "repeated-job");
    }
}
