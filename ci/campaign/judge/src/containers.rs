//! The part of the verdict, and the notes printed with it, that a run of a Compose file needs. They
//! cover two cases in which it is unclear whether the system has failed.
//!
//! **A container exits with 0**, and has never listened on a port. It may be a *job*, which is
//! meant to do its work once, such as a migration. Or it may be a *worker*, which should keep
//! running but has given up. If it exits before the first fault, it counts as a job, and gets a
//! note. If it exits later, a fault may be the cause, so the verdict is unknown.
//!
//! **The user's test command fails under a fault.** The command is executed again and again during
//! the run. An ordinary test suite fails whenever a server is down, so such a failure is *excused*
//! until the system has recovered. The run then shows only that the system recovers. The notes say
//! so, and sum up the excused failures.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_nemesis::node_name;
use tribunal_nemesis::process::Exit;
use tribunal_record::RunRecord;
use tribunal_record::executions::{Execution, TestEnd};
use tribunal_record::fault_times::fault_before;
use tribunal_record::test_record::TestRecord;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::Check;
use tribunal_terminal::units::times;

use super::circumstances::describe_fault_before;

/// The most groups of excused failures that get a note of their own.
const GROUPS_LISTED: usize = 5;

/// The most characters that a note quotes from a test's output.
const LINE_LENGTH_MAX: usize = 160;

/// Excused executions of the test command that have failed in the same way.
struct FailureGroup<'a> {
    first: &'a Execution,
    count: u64,
}

/// Returns an unknown verdict if a container exited with 0 after the first fault had begun.
pub fn check_jobs(record: &RunRecord) -> Option<Check> {
    // Despite its name, `finished_jobs` may include workers. It has the time of each exit with 0.
    let mut exits = record.nodes.finished_jobs.iter();
    let (node, at) = exits.find(|(_, at)| is_after_first_fault(record, **at))?;

    let name = node_name(*node);
    let fault = describe_fault_before(&record.course.faults, *at);
    let why = format!(
        "{name} exited with 0 at {:.1} s, and stayed down. {fault} If it is a worker, it has not \
         recovered, and needs `restart: always`. If it is a job, let a service wait for it with \
         `condition: service_completed_successfully`",
        at.as_secs_f64()
    );
    let reason = FailureKind::NodeEnded(Exit::Code(0).to_string()).because(why);
    Some(Check::unknown(
        "jobs",
        format!("{name} has ended under faults"),
        reason,
    ))
}

fn is_after_first_fault(record: &RunRecord, time: Duration) -> bool {
    fault_before(&record.course.faults, time).is_some()
}

/// Returns the notes on containers and on excused test failures. They do not affect the verdict.
pub fn notes(record: &RunRecord) -> Vec<String> {
    // `side_services` has ready-made notes on containers that were never ready, or that keep
    // exiting with 0 and being restarted. The run went on because no other service waits for them.
    let mut notes = record.nodes.side_services.clone();

    for (node, at) in &record.nodes.finished_jobs {
        if !is_after_first_fault(record, *at) {
            let name = node_name(*node);
            notes.push(format!(
                "{name} exited with 0 before any fault, so it counts as a job that is done"
            ));
        }
    }

    if let Some(tests) = &record.tests
        && tests.plan.shows_recovery_only
    {
        notes.extend(notes_on_recovery(tests));
    }
    notes
}

/// Returns a note that failures under faults were excused, and then the most frequent of them:
///
/// ```text
/// failed under faults or while recovering, 12 times: `connection to db:5432 refused`
/// ```
fn notes_on_recovery(tests: &TestRecord) -> Vec<String> {
    let mut notes = vec![
        "this run shows recovery only: the test may fail under a fault, and must pass again after the \
         heal. To make its failures count, let it exit with 75 when a server does not answer, and add \
         --no-result 75"
            .to_owned(),
    ];

    let groups = group_excused(&tests.executions);
    for FailureGroup { first, count } in groups.iter().take(GROUPS_LISTED) {
        let ending = match &first.last_line {
            Some(line) => format!("`{:.LINE_LENGTH_MAX$}`", line.trim()),
            // `how` is a phrase such as "exited with code 1".
            None => format!("it {} and printed nothing", first.how),
        };
        notes.push(format!(
            "failed under faults or while recovering, {}: {ending}",
            times(*count)
        ));
    }

    let unlisted: u64 = groups
        .iter()
        .skip(GROUPS_LISTED)
        .map(|group| group.count)
        .sum();
    if unlisted > 0 {
        notes.push(format!(
            "failed under faults or while recovering, {}, with other last lines",
            times(unlisted)
        ));
    }
    notes
}

/// Groups the excused failures by the last line of their output, or by how they ended if they
/// printed nothing. Lines that differ only in digits, such as a port or a time, count as the same.
/// Returns the largest group first.
fn group_excused(executions: &[Execution]) -> Vec<FailureGroup<'_>> {
    let mut by_ending: BTreeMap<String, FailureGroup<'_>> = BTreeMap::new();
    for execution in executions.iter().filter(|it| it.end == TestEnd::Excused) {
        let ending = match &execution.last_line {
            Some(line) => line.replace(|it: char| it.is_ascii_digit(), ""),
            None => execution.how.clone(),
        };
        let group = by_ending.entry(ending).or_insert(FailureGroup {
            first: execution,
            count: 0,
        });
        group.count += 1;
    }

    let mut groups = Vec::from_iter(by_ending.into_values());
    groups.sort_by_key(|group| Reverse(group.count));
    groups
}
