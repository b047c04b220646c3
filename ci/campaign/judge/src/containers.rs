//! Writes the notes on a run of containers, and checks the containers that have exited with 0. A
//! *job* is a container that is meant to do its work once and exit, such as a migration.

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

/// The number of kinds of failure that the notes list, and the longest line that they quote for
/// each.
const KINDS_LISTED: usize = 5;
const LINE_LENGTH_MAX: usize = 160;

/// Returns an unknown verdict if a container exited with 0 after a fault. It may be a long job, or
/// a worker that has given up.
pub fn check_jobs(record: &RunRecord) -> Option<Check> {
    let mut jobs = record.nodes.finished_jobs.iter();
    let (node, at) = jobs.find(|(_, at)| is_after_fault(record, **at))?;

    let (name, fault) = (
        node_name(*node),
        describe_fault_before(&record.course.faults, *at),
    );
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

fn is_after_fault(record: &RunRecord, time: Duration) -> bool {
    fault_before(&record.course.faults, time).is_some()
}

pub fn notes(record: &RunRecord) -> Vec<String> {
    // Begin with the notes on side services: containers that no other service waits for.
    let mut notes = record.nodes.side_services.clone();
    for (node, at) in &record.nodes.finished_jobs {
        if !is_after_fault(record, *at) {
            let name = node_name(*node);
            notes.push(format!(
                "{name} exited with 0 before any fault, so it counts as a job that is done"
            ));
        }
    }

    if let Some(tests) = record
        .tests
        .as_ref()
        .filter(|it| it.plan.shows_recovery_only)
    {
        notes.extend(notes_on_recovery(tests));
    }
    notes
}

fn notes_on_recovery(tests: &TestRecord) -> Vec<String> {
    let mut notes = vec![
        "this run shows recovery only: the test may fail under a fault, and must pass again after the \
         heal. To make its failures count, let it exit with 75 when a server does not answer, and add \
         --no-result 75"
            .to_owned(),
    ];

    let kinds = group_excused(&tests.executions);
    for (first, count) in kinds.iter().take(KINDS_LISTED) {
        let end = match &first.last_line {
            Some(line) => format!("`{:.LINE_LENGTH_MAX$}`", line.trim()),
            None => format!("it {} and printed nothing", first.how),
        };
        notes.push(format!(
            "failed under faults or while recovering, {}: {end}",
            times(*count)
        ));
    }

    let others: u64 = kinds
        .iter()
        .skip(KINDS_LISTED)
        .map(|(_, count)| count)
        .sum();
    if others > 0 {
        notes.push(format!(
            "failed under faults or while recovering, {}, with other last lines",
            times(others)
        ));
    }
    notes
}

/// Groups the executions that failed under a fault or during the recovery, which is excused, by
/// their last lines. Ignores digits. Returns the first execution and the size of each group,
/// largest first.
fn group_excused(executions: &[Execution]) -> Vec<(&Execution, u64)> {
    let mut kinds: BTreeMap<String, (&Execution, u64)> = BTreeMap::new();
    for execution in executions.iter().filter(|it| it.end == TestEnd::Excused) {
        let kind = match &execution.last_line {
            Some(line) => line.replace(|it: char| it.is_ascii_digit(), ""),
            None => execution.how.clone(),
        };
        kinds.entry(kind).or_insert((execution, 0)).1 += 1;
    }

    let mut kinds: Vec<(&Execution, u64)> = kinds.into_values().collect();
    kinds.sort_by_key(|(_, count)| Reverse(*count));
    kinds
}
