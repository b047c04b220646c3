//! Adds the likely cause to the report of a job that was lost, stalled or run twice.
//!
//! The workload `jobs` submits numbered jobs to a queue (`SUBMIT`), and later asks how often each
//! has run (`RUNS`). Both take the job's number as their argument. The checker's counterexample is
//! a submission and the wrong answer. That answer comes long after the harm was done, so the faults
//! around it say nothing. This file looks at the time in which the job should have run instead.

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

/// The faults that may have harmed a job.
struct Suspects<'a> {
    faults: Vec<&'a TimedFault>,
    /// The beginning of the sentence that names them.
    opening: &'static str,
    /// The time in which the report looks for the cause.
    time: Span,
}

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

    let under_way = time_under_way(scene.history, submit);
    let faults = TimedFault::all_of_history(scene.history);
    let Some(suspects) = find_suspects(&faults, &under_way) else {
        return;
    };
    diagnosis.headline.text += &format!(
        " {}, {}.",
        suspects.opening,
        joined(suspects.faults.iter().map(|it| describe(it)), ", and ")
    );

    // `Trail::before` moves the start back if the time is very short.
    let Span { start, end } = suspects.time;
    let trail = Trail::before(Duration::from_nanos(start)..Duration::from_nanos(end));

    let example = &mut diagnosis.anomalies.examples[0];
    example.says.clone_from(&diagnosis.headline.text);
    example.steps = timeline::steps(scene, &operations, Some(&trail));
    // The steps have faults that the checker's own drawing lacks, so it cannot replace them.
    diagnosis.anomalies.are_steps_drawn = false;
    diagnosis.trail = Some(trail);
}

/// Returns the first faults while the job was under way, or else the last fault before that.
fn find_suspects<'a>(faults: &'a [TimedFault], under_way: &Span) -> Option<Suspects<'a>> {
    let early_enough = faults.iter().filter(|it| it.time.start <= under_way.end);
    let overlapping = early_enough
        .clone()
        .filter(|it| it.time.end >= under_way.start);
    let mut named = Vec::from_iter(overlapping.take(FAULTS_NAMED));
    if let Some(last) = named.last() {
        // Look from the submission to the end of these faults, while the job was under way.
        let until = under_way.end.min(last.time.end).max(under_way.start);
        return Some(Suspects {
            faults: named,
            opening: "While it was under way",
            time: under_way.start..until,
        });
    }

    let last_before = early_enough.max_by_key(|it| it.time.end)?;
    named.push(last_before);
    Some(Suspects {
        faults: named,
        opening: "Before it was submitted",
        time: last_before.time.end..under_way.start,
    })
}

/// Returns the span from the submission of a job until a later job is seen to have run. By then,
/// this one should have run too.
fn time_under_way(history: &History, submit: &Operation) -> Span {
    let operations = history.operations().unwrap_or_default();
    let overtaking = operations.iter().find(|read| {
        let has_run = matches!(&read.outcome, Outcome::Ok(answer) if count_runs(answer) > Some(0));
        // Jobs are numbered in the order of their submission.
        let is_of_later_job = read.argument > submit.argument;
        // If the submission never completed, any read counts as after it.
        let is_after_submission = submit.completed.is_none_or(|end| read.invoked > end);
        read.f == RUNS && has_run && is_of_later_job && is_after_submission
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
