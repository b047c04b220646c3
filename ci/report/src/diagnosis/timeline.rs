//! Turns the operations of a counterexample into the *steps* that a report lists, in the order of
//! time. Each step has an operation with its client and its node, or else a fault.
//!
//! A `Scene` is the indexed history. A `Trail` is the time in which the cause of the violation is
//! looked for. The few faults that are most likely to be that cause are listed among the
//! operations.

use std::collections::BTreeSet;

use tribunal_checker::brief;
use tribunal_checker::transactions::TXN;
use tribunal_histories::{History, Operation, Origin, Outcome, Value, objects};

use super::scene::{Scene, is_read};
use crate::circumstances::cut;
use crate::counterexample::Step;
use crate::trail::{TimedFault, Trail};

/// The most faults in a counterexample. More would hide the operations.
const FAULTS_SHOWN: usize = 3;

/// The most characters of an error and of a list. With these, an operation still fits next to its
/// time, client and node.
const ERROR_LENGTH_MAX: usize = 60;
const LIST_LENGTH_MAX: usize = 60;

/// The wait during a fault after which an operation has probably met a timeout inside the system.
const LONG_WAIT_NS: u64 = 1_000_000_000;

/// Returns the steps of these operations. Without a `trail`, there are no steps for faults.
pub fn steps(scene: &Scene<'_>, operations: &[&Operation], trail: Option<&Trail>) -> Vec<Step> {
    steps_with_context(scene, operations, &[], trail)
}

/// Returns the steps of a proof, among steps of `context` that the terminal may fold.
pub fn steps_with_context(
    scene: &Scene<'_>,
    proof: &[&Operation],
    context: &[&Operation],
    trail: Option<&Trail>,
) -> Vec<Step> {
    let in_proof = BTreeSet::from_iter(proof.iter().map(|it| it.invoked));
    let invoked = BTreeSet::from_iter(proof.iter().chain(context).map(|it| it.invoked));
    let operations = invoked.iter().filter_map(|it| scene.operation(*it));
    let has_several_keys = BTreeSet::from_iter(operations.clone().map(|it| &it.key)).len() > 1;

    let mut steps = Vec::new();
    for operation in operations {
        let mut step = operation_step(scene, operation);
        step.is_context = !in_proof.contains(&operation.invoked);
        if let Some(key) = &operation.key
            && has_several_keys
        {
            step.text = format!("key {}: {}", brief(key), step.text);
        }
        steps.push(step);
    }

    let faults = trail
        .map(|it| choose_faults(scene, it, &steps))
        .unwrap_or_default();
    for step in faults.iter().map(|it| fault_step(scene, it)) {
        let place = steps.partition_point(|it| it.from_ns <= step.from_ns);
        steps.insert(place, step);
    }
    steps
}

/// Chooses the faults to list among the `steps` of operations. Faults that held up an operation of
/// the proof come first. Otherwise they keep the trail's ranking, which has the likeliest cause
/// first.
fn choose_faults(scene: &Scene<'_>, trail: &Trail, steps: &[Step]) -> Vec<TimedFault> {
    let ranked = trail.rank(scene.faults.clone());
    let mut faults = Vec::from_iter(ranked.into_iter().map(|it| it.fault));

    // A fault that was healed before the trail begins is shown only if there is no other.
    let is_within = |fault: &TimedFault| fault.time.end >= trail.window.start;
    if faults.iter().any(is_within) {
        faults.retain(is_within);
    }

    let has_held_up = |fault: &TimedFault, step: &Step| {
        let overlap_start = step.from_ns.max(fault.time.start);
        let overlap_end = step.until_ns.unwrap_or(0).min(fault.time.end);
        overlap_end.saturating_sub(overlap_start) >= LONG_WAIT_NS
    };
    // The sort is stable, and `false` comes first.
    faults.sort_by_key(|fault| {
        let mut proof = steps.iter().filter(|it| !it.is_context);
        !proof.any(|step| has_held_up(fault, step))
    });
    faults.truncate(FAULTS_SHOWN);
    faults
}

fn operation_step(scene: &Scene<'_>, operation: &Operation) -> Step {
    let time_at = |index| scene.event(index).map(|event| event.time);
    Step {
        invoked: Some(operation.invoked),
        completed: operation.completed,
        from_ns: time_at(operation.invoked).unwrap_or(0),
        until_ns: operation.completed.and_then(time_at),
        client: Some(scene.names.label(operation.process)),
        node: scene.node_of(operation).map(str::to_owned),
        role: scene.role_of(operation).map(|role| role.to_string()),
        text: describe_operation(scene, operation),
        origin: scene.history.origin(operation.invoked, operation.completed),
        is_unknown: operation.outcome == Outcome::Info,
        ..Step::default()
    }
}

/// Finds the lines on which a fault of an imported history begins and ends in the original file.
/// The nemesis's records are found by their times.
fn fault_origin(history: &History, fault: &TimedFault) -> Option<Origin> {
    // A start of 0 may only mean that the file does not record the fault's beginning.
    if !history.is_imported() || fault.time.start == 0 {
        return None;
    }
    let origin_at = |time| {
        let index = history.nemesis().find(|it| it.time == time)?.index;
        history.origin(index, Some(index))
    };

    // `struck` is the time from which the nodes felt the fault.
    let mut origin = origin_at(fault.struck)?;
    // The record is a single event, whose time may be stored as its end.
    origin.start = origin.start.or(origin.end.take());
    // Add the record that ends the fault, if that is another one.
    if let Some(end) = origin_at(fault.time.end).filter(|it| it.line != origin.line) {
        origin.end_line = Some(end.line);
        origin.end_index = end.index;
        origin.end = end.start.or(end.end);
    }
    Some(origin)
}

fn fault_step(scene: &Scene<'_>, fault: &TimedFault) -> Step {
    let end = fault.time.end;
    let was_healed = end != u64::MAX;
    Step {
        from_ns: fault.struck,
        until_ns: was_healed.then_some(end),
        text: fault.outline.describe_with_losses(),
        origin: fault_origin(scene.history, fault),
        ..Step::default()
    }
}

/// Describes an operation: `write 5`, `read -> 5` or `cas [1,2] failed (no leader)`.
fn describe_operation(scene: &Scene<'_>, operation: &Operation) -> String {
    let (f, argument) = (&operation.f, &operation.argument);
    let call = match argument {
        Value::Null => f.clone(),
        // The checker has already listed the transaction's steps.
        _ if f == TXN => f.clone(),
        _ => format!("{f} {}", show(argument)),
    };
    let error = scene
        .error_of(operation)
        .map(|it| format!(" (`{}`)", cut(it, ERROR_LENGTH_MAX)))
        .unwrap_or_default();

    match &operation.outcome {
        Outcome::Fail => format!("{call} failed{error}"),
        Outcome::Info => format!("{call}, outcome unknown{error}"),
        Outcome::Ok(_) if f == TXN => call,
        // These operations on a lock return nothing. For a read, nil is a real response.
        Outcome::Ok(Value::Null) if objects::LEASE.contains(&f.as_str()) && !is_read(operation) => {
            call
        }
        // Leave out a response that only repeats the argument, or is nil.
        Outcome::Ok(response)
            if *argument != Value::Null && [argument, &Value::Null].contains(&response) =>
        {
            call
        }
        Outcome::Ok(response) => format!("{call} -> {}", show(response)),
    }
}

fn show(value: &Value) -> String {
    match value {
        Value::List(_) | Value::Map(_) => cut(&value.to_string(), LIST_LENGTH_MAX),
        _ => brief(value),
    }
}
