//! Names the faults that a lost, stalled or repeated job has met, in a workload that submits jobs
//! to a job queue. The read that proves it comes much later, and points to no cause.

use std::time::Duration;

use tribunal_checker::checkers::Proof;
use tribunal_checker::jobs::{RUNS, SUBMIT, count_runs};
use tribunal_histories::{History, Operation, Outcome};
use tribunal_terminal::output::joined;

use super::scene::Scene;
use super::{Diagnosis, timeline};
use crate::trail::{Span, TimedFault, Trail};
use crate::witness::WitnessFields;

const FAULTS_NAMED: usize = 2;

/// The time by which a job may outlast a later one, since workers run several jobs at once.
const OVERLAP_NS: u64 = 100_000_000;

pub fn add_to(diagnosis: &mut Diagnosis, scene: &Scene<'_>, proof: Proof<'_>) {
    let Proof::Operations(witness) = proof else {
        return;
    };
    let invocations = Vec::from_iter(WitnessFields::of(witness).invocations());
    let operations = Vec::from_iter(invocations.iter().filter_map(|it| scene.operation(*it)));
    let Some(submit) = operations.first().filter(|it| it.f == SUBMIT) else {
        return;
    };

    // The job has had its turn once a later job has run.
    let turn = time_until_turn(scene.history, submit);
    let faults = TimedFault::all_of_history(scene.history);
    let earlier = faults.iter().filter(|it| it.time.start <= turn.end);
    let mut named = Vec::from_iter(
        earlier
            .clone()
            .filter(|it| it.time.end >= turn.start)
            .take(FAULTS_NAMED),
    );
    let mut lead = "While it was under way";
    if named.is_empty() {
        lead = "Before it was submitted";
        named.extend(earlier.max_by_key(|it| it.time.end));
    }
    let (Some(first), Some(last)) = (named.first(), named.last()) else {
        return;
    };

    diagnosis.headline.text += &format!(
        " {lead}, {}.",
        joined(named.iter().map(|it| describe(it)), ", and ")
    );
    let until = turn.end.min(last.time.end).max(turn.start);
    // The trail is the time in which the report looks for the cause.
    let trail = Trail::before(
        Duration::from_nanos(turn.start.min(first.time.end))..Duration::from_nanos(until),
    );

    let example = &mut diagnosis.anomalies.examples[0];
    example.says.clone_from(&diagnosis.headline.text);
    // The steps now include faults, which the checker's drawing lacks.
    diagnosis.anomalies.are_steps_drawn = false;
    example.steps = timeline::steps(scene, &operations, Some(&trail));
    diagnosis.trail = Some(trail);
}

/// Returns the span from the submission of a job until a later job is seen to have run.
fn time_until_turn(history: &History, submit: &Operation) -> Span {
    let operations = history.operations().unwrap_or_default();
    let overtaking = operations.iter().find(|read| {
        let has_run = matches!(&read.outcome, Outcome::Ok(answer) if count_runs(answer) > Some(0));
        read.f == RUNS
            && has_run
            // Jobs are numbered in the order of their submission.
            && read.argument > submit.argument
            && Some(read.invoked) > submit.completed
    });

    let until = overtaking.map_or(u64::MAX, |read| read.invoked);
    time_of(history, submit.invoked)..time_of(history, until).saturating_add(OVERLAP_NS)
}

/// Returns the time of the last event up to this index.
fn time_of(history: &History, index: u64) -> u64 {
    history
        .events
        .iter()
        .rfind(|event| event.index <= index)
        .map_or(0, |event| event.time)
}

fn describe(fault: &TimedFault) -> String {
    format!(
        "{} at {:.1} s",
        fault.outline.describe(),
        Duration::from_nanos(fault.time.start).as_secs_f64()
    )
}
