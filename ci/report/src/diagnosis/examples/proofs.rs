//! Turns a checker's counterexample, its `Proof`, into the example that a report shows.
//!
//! The checker can print its counterexample itself, as a *drawing*. The example lists the same
//! operations as *steps*, and adds their nodes, their times and the faults among them. `Shown` says
//! which of the two the report prints.
//!
//! A [`Scene`] is the history, indexed with its faults and roles. A [`Trail`] is the time in which
//! the cause of an anomaly is looked for. An operation's `invoked` is the index of its first event,
//! which identifies it and orders it.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::brief;
use tribunal_checker::checkers::Proof;
use tribunal_checker::linearizability::witness::{Witness, WitnessOp};
use tribunal_histories::{Operation, Value};
use tribunal_terminal::output::joined;

use super::list_keys;
use crate::counterexample::{Anomalies, Counterexample, Landmark, Step};
use crate::diagnosis::scene::Scene;
use crate::diagnosis::{Diagnosis, story, timeline};
use crate::failure::Failure;
use crate::trail::Trail;
use crate::witness::WitnessFields;

/// The most operations in an example. The checker draws no more than this either.
const OPERATIONS_MAX: usize = 12;

/// The forms of the counterexample that the report prints.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shown {
    OnlySteps,
    OnlyDrawing,
    Both,
}

/// Builds a diagnosis whose only example is the checker's counterexample.
pub fn of_proof(
    scene: &Scene<'_>,
    proof: Proof<'_>,
    headline: Failure,
    failing_keys: &[Value],
) -> Diagnosis {
    let mut example = Counterexample {
        kind: headline.kind.clone(),
        keys: None,
        says: headline.text.clone(),
        steps: Vec::new(),
        remarks: Vec::new(),
    };
    let ((trail, shown), wrong_operation) = match proof {
        Proof::Order(witness) => (
            show_order(scene, witness, failing_keys, &mut example),
            witness.refuted.as_ref().map(|it| it.invoked),
        ),
        Proof::Operations(json) => (show_contradiction(scene, json, &mut example), None),
    };

    let mut anomalies = Anomalies {
        are_complete: shown == Shown::OnlySteps,
        are_steps_drawn: shown == Shown::OnlyDrawing,
        ..Anomalies::default()
    };
    anomalies.examples.push(example);
    Diagnosis {
        headline,
        anomalies,
        trail,
        wrong_operation,
    }
}

/// Fills in the example for some operations that contradict each other, such as a cycle of
/// transactions. Several checkers write such a counterexample, each with its own JSON fields.
fn show_contradiction(
    scene: &Scene<'_>,
    json: &serde_json::Value,
    example: &mut Counterexample,
) -> (Option<Trail>, Shown) {
    let invoked = Vec::from_iter(WitnessFields::of(json).invocations());
    let mut operations = Vec::from_iter(invoked.iter().filter_map(|it| scene.operation(*it)));
    // The first few are the proof, and any others are shown as context.
    let first_few = Vec::from_iter(operations.iter().copied().take(OPERATIONS_MAX));
    operations.sort_by_key(|it| it.invoked);
    operations.dedup_by_key(|it| it.invoked);

    let trail = Trail::of_operations(scene.history, &operations);
    example.steps = timeline::steps_with_context(scene, &first_few, &operations, trail.as_ref());

    let is_of_transactions = json.get("transactions").is_some();
    if is_of_transactions {
        number_transactions(&mut example.steps, &invoked);
        return (trail, Shown::Both);
    }
    // The drawing replaces the steps if they add no nodes, or would show only a part of the
    // operations.
    let has_nodes = example.steps.iter().any(|it| it.node.is_some());
    if !has_nodes || operations.len() > OPERATIONS_MAX {
        return (trail, Shown::OnlyDrawing);
    }
    (trail, Shown::Both)
}

/// Gives each transaction the name that it has in the drawing: T1 for the first in `invoked`, and
/// so on.
fn number_transactions(steps: &mut [Step], invoked: &[u64]) {
    let numbers = BTreeMap::from_iter(invoked.iter().zip(1..));
    for step in steps {
        if let Some(number) = step.invoked.and_then(|it| numbers.get(&it).copied()) {
            step.text = format!("T{number}: {}", step.text);
        }
    }
}

/// Fills in the example for a key whose operations have no valid order.
fn show_order(
    scene: &Scene<'_>,
    witness: &Witness,
    failing_keys: &[Value],
    example: &mut Counterexample,
) -> (Option<Trail>, Shown) {
    let trail = Trail::of_key(scene.history, witness, failing_keys);

    // An *eventual* read shows the result of background work, such as the update of a cache. It is
    // checked at the end of the run, so its steps would point to no cause. An imported history gets
    // them anyway, since they give the lines in its file.
    let is_eventual_read = trail.as_ref().is_some_and(Trail::is_of_eventual_read);
    if !is_eventual_read || scene.history.is_imported() {
        example.steps = steps_of_order(scene, witness, trail.as_ref());
    }

    let steps_have_whole_proof =
        (1..=OPERATIONS_MAX).contains(&witness.needed.len()) && !example.steps.is_empty();
    // Only the drawing shows the states of a user's model.
    let is_users_model = witness.spec.model().is_some();
    if !steps_have_whole_proof || is_users_model {
        return (trail, Shown::Both);
    }

    narrow_reads(example, witness);
    example
        .remarks
        .extend(name_other_keys(witness, failing_keys));
    (trail, Shown::OnlySteps)
}

/// Returns the steps for a key without a valid order. Each is *proof*, or *context* that the
/// terminal may fold. They come from these fields of the `witness`:
///
/// | field | has | is shown as |
/// |---|---|---|
/// | `refuted` | the operation that no order explains | proof |
/// | `failed_writer` | a failed write of the value that `refuted` returned | proof |
/// | `needed` | operations that took effect, and have no order among themselves | proof, or context if many |
/// | `optional` | operations that may have taken effect too, which would not help | proof, or context if many |
/// | `steps` | the end of the longest partial order | context, if `needed` is empty |
fn steps_of_order(scene: &Scene<'_>, witness: &Witness, trail: Option<&Trail>) -> Vec<Step> {
    let find = |shown: &WitnessOp| scene.operation(shown.invoked);
    let wrong = witness.refuted.as_ref().and_then(find);
    let needed = operations_of(scene, witness);
    let (mut proof, mut context) = if witness.needed.len() > OPERATIONS_MAX {
        (Vec::from_iter(wrong), needed)
    } else {
        (needed, Vec::new())
    };
    proof.extend(witness.failed_writer.as_ref().and_then(find));

    // A register takes only its proof from the table. `story` chooses the context: the last read
    // that was right, and every write since then.
    if let Some(wrong) = wrong
        && witness.spec.is_register()
    {
        return story::steps(scene, &proof, wrong, trail);
    }

    let optional = witness.optional.iter().filter_map(find);
    match witness.spec.model() {
        // With a user's model, nearly all operations are optional, so leave them out.
        Some(_) => {}
        // A built-in object may need them. For a lock they are the releases, without which the rest
        // makes no sense.
        None if witness.optional.len() <= OPERATIONS_MAX => proof.extend(optional),
        None => context.extend(optional),
    }
    // The checker leaves `needed` empty if the operations were too many, or it reached a limit.
    // Show the end of the longest partial order instead.
    if witness.needed.is_empty() {
        context.extend(witness.steps.iter().filter_map(|it| find(&it.operation)));
    }

    let mut steps = timeline::steps_with_context(scene, &proof, &context, trail);
    if let Some(wrong) = wrong
        && let Some(step) = steps
            .iter_mut()
            .find(|it| it.invoked == Some(wrong.invoked))
    {
        step.landmark = Some(Landmark::Unexplained);
    }
    steps
}

/// Returns the operations that a counterexample needs. For a register, adds the writes of the
/// values that they read.
fn operations_of<'a>(scene: &'a Scene<'_>, witness: &Witness) -> Vec<&'a Operation> {
    let needed = witness.needed.iter().chain(&witness.refuted);
    let needed = BTreeSet::from_iter(needed.map(|it| it.invoked));

    let mut all = needed.clone();
    if witness.spec.is_register() {
        for register in scene.registers(&[witness.key.as_ref()].into()) {
            let reads = register
                .reads
                .iter()
                .filter(|it| needed.contains(&it.operation.invoked));
            all.extend(
                reads
                    .filter_map(|it| register.source_of(it))
                    .map(|it| it.operation.invoked),
            );
        }
    }
    all.into_iter()
        .filter_map(|invoked| scene.operation(invoked))
        .collect()
}

/// Shortens the reads of an example to the elements that the proof needs. A read may return
/// thousands.
fn narrow_reads(example: &mut Counterexample, witness: &Witness) {
    // The checker has restricted its proof to `elements`, or has refuted a single `part` by itself.
    let elements = Vec::from_iter(witness.elements.iter().chain(&witness.part));
    let mut has_reads = false;
    for read in witness
        .needed
        .iter()
        .filter(|it| it.f == "read" && !elements.is_empty())
    {
        if let Some(seen) = read.seen.as_ref().and_then(|it| it.0.as_list())
            && let Some(step) = example
                .steps
                .iter_mut()
                .find(|it| it.invoked == Some(read.invoked))
        {
            let kept = seen.iter().filter(|it| elements.contains(it));
            step.text = format!("read -> [{}]", joined(kept.map(brief), ","));
            has_reads = true;
        }
    }

    if has_reads {
        let named = joined(elements.into_iter().map(brief), " and ");
        example
            .remarks
            .push(format!("Reads show only whether they had {named}."));
    }
}

fn name_other_keys(witness: &Witness, failing_keys: &[Value]) -> Option<String> {
    let others = Vec::from_iter(
        failing_keys
            .iter()
            .map(Some)
            .filter(|key| *key != witness.key.as_ref()),
    );
    if others.is_empty() {
        return None;
    }
    Some(format!("Also without an order: {}.", list_keys(&others)))
}
