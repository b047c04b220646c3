//! The operations of a counterexample in the order of time, with their nodes and the faults among them.

use std::collections::BTreeSet;

use tribunal_checker::brief;
use tribunal_histories::{Operation, Outcome, Value};

use super::scene::Scene;
use crate::circumstances::cut;
use crate::counterexample::Step;
use crate::trail::{Span, TimedFault, Trail};

/// More faults would hide the operations.
const FAULTS_SHOWN: usize = 3;

const ERROR_LENGTH_MAX: usize = 60;

/// Enough for a transaction of four short steps.
const LIST_LENGTH_MAX: usize = 100;

pub fn steps(scene: &Scene<'_>, operations: &[&Operation], trail: Option<&Trail>) -> Vec<Step> {
    let invoked = BTreeSet::from_iter(operations.iter().map(|it| it.invoked));
    let operations = invoked.iter().filter_map(|it| scene.operation(*it));
    let mut steps = Vec::from_iter(operations.map(|it| operation_step(scene, it)));

    let ranked = trail
        .map(|it| it.rank(scene.faults.clone()))
        .unwrap_or_default();
    for fault in ranked.iter().take(FAULTS_SHOWN) {
        let step = fault_step(&fault.fault);
        let place = steps.partition_point(|it| it.from_ns <= step.from_ns);
        steps.insert(place, step);
    }
    steps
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
    }
}

fn fault_step(fault: &TimedFault) -> Step {
    let Span { start, end } = fault.time;
    Step {
        from_ns: start,
        until_ns: if end == u64::MAX { None } else { Some(end) },
        text: fault.outline.describe(),
        ..Step::default()
    }
}

/// `write 5`, `read -> 5` or `cas [1,2] failed (no leader)`.
fn describe_operation(scene: &Scene<'_>, operation: &Operation) -> String {
    let (f, argument) = (&operation.f, &operation.argument);
    let call = match argument {
        Value::Null => f.clone(),
        _ => format!("{f} {}", show(argument)),
    };
    let error = operation
        .completed
        .and_then(|index| scene.event(index)?.error.as_ref());
    let error = error
        .map(|it| format!(" (`{}`)", cut(it, ERROR_LENGTH_MAX)))
        .unwrap_or_default();

    match &operation.outcome {
        Outcome::Fail => format!("{call} failed{error}"),
        Outcome::Info => format!("{call}, outcome unknown{error}"),
        // Its response repeats the request.
        Outcome::Ok(steps @ Value::List(_)) if f == "txn" => format!("{f} {}", show(steps)),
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
