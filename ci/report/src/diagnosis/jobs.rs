//! Adds the likely cause to the report of a job that was lost, stalled or run twice.
//!
//! The workload `jobs` submits numbered jobs to a queue (`SUBMIT`), and later asks how often each
//! has run (`RUNS`). The checker's counterexample is a submission and the wrong answer. That answer
//! comes long after the harm was done, so the faults around it say nothing. This file looks at the
//! time in which the job should have run instead.

use std::time::Duration;

use tribunal_checker::checkers::Proof;
use tribunal_checker::jobs::{RUNS, SUBMIT, count_runs};
use tribunal_histories::{History, Operation, Outcome};
use tribunal_terminal::output::joined;

use super::scene::Scene;
use super::{Diagnosis, timeline};
use crate::trail::{Span, TimedFault, Trail};
use crate::witness::WitnessFields;

/// The most faults that the sentence names.
const FAULTS_NAMED: usize = 2;

/// The time by which a job may outlast a later one, since workers run several jobs at once.
const OVERLAP_NS: u64 = 100_000_000;

/// Appends a sentence such as "While it was under way, n1 was killed at 3.2 s." to the headline,
/// and puts those faults among the example's steps. Does nothing if the proof is not about a job,
/// or no fault came early enough.
pub fn add_to(diagnosis: &mut Diagnosis, scene: &Scene<'_>, proof: Proof<'_>) {
    let Proof::Operations(witness) = proof else {
        return;
    };
    let invocations = Vec::from_iter(WitnessFields::of(witness).invocations());
    let operations = Vec::from_iter(invocations.iter().filter_map(|it| scene.operation(*it)));
    let Some(submit) = operations.first().filter(|it| it.f == SUBMIT) else {
        return;
    };

    // Name the first faults while the job was under way, or else the last one before it.
    let under_way = time_under_way(scene.history, submit);
    let faults = TimedFault::all_of_history(scene.history);
    let early_enough = faults.iter().filter(|it| it.time.start <= under_way.end);
    let mut named = Vec::from_iter(
        early_enough
            .clone()
            .filter(|it| it.time.end >= under_way.start)
            .take(FAULTS_NAMED),
    );
    let mut opening = "While it was under way";
    if named.is_empty() {
        opening = "Before it was submitted";
        named.extend(early_enough.max_by_key(|it| it.time.end));
    }
    let (Some(first), Some(last)) = (named.first(), named.last()) else {
        return;
    };

    diagnosis.headline.text += &format!(
        " {opening}, {}.",
        joined(named.iter().map(|it| describe(it)), ", and ")
    );

    // The trail is the time in which the report looks for the cause. It runs from the submission to
    // the end of the named faults, but no longer than the job was under way. For an earlier fault,
    // it runs from that fault's end to the submission. `Trail::before` moves the start back if the
    // trail is very short.
    let from = under_way.start.min(first.time.end);
    let until = under_way.end.min(last.time.end).max(under_way.start);
    let trail = Trail::before(Duration::from_nanos(from)..Duration::from_nanos(until));

    let example = &mut diagnosis.anomalies.examples[0];
    example.says.clone_from(&diagnosis.headline.text);
    // Show these steps even if the checker prints its own counterexample, which lacks the faults.
    diagnosis.anomalies.are_steps_drawn = false;
    example.steps = timeline::steps(scene, &operations, Some(&trail));
    diagnosis.trail = Some(trail);
}

/// Returns the span from the submission of a job until a later job is seen to have run. By then,
/// this one should have run too.
fn time_under_way(history: &History, submit: &Operation) -> Span {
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
