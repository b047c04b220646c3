//! Builds the examples that a report shows for an invalid history. An example is a sentence and a
//! few *steps*: operations with their nodes and times, and the faults among them. There are two
//! ways to get them:
//!
//! - `of_findings` is for registers whose wrong reads have been classified, for example as lost
//!   writes. Each occurrence is a [`Finding`]. It chooses the clearest one of each kind.
//! - `of_proof` is for everything else. It turns the checker's own counterexample into one example.
//!
//! The checker can also print its counterexample itself, as a *drawing*. Two flags in `Anomalies`
//! keep the report from showing both. `are_complete` says that the steps suffice, which hides the
//! drawing. `are_steps_drawn` says that the drawing has all that the steps have, which hides the
//! steps.
//!
//! A [`Scene`] is the history, indexed with its faults and roles. A [`Trail`] is the time in which
//! the cause of an anomaly is looked for. An operation's `invoked` is the index of its first event,
//! which identifies it and orders it.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::brief;
use tribunal_checker::checkers::Proof;
use tribunal_checker::linearizability::witness::{Witness, WitnessOp};
use tribunal_histories::{Operation, Value};
use tribunal_nemesis::FaultKind;
use tribunal_terminal::output::joined;

use super::kinds::{Cause, Fate, Finding};
use super::scene::Scene;
use super::{Diagnosis, NO_ORDER, sentences, story, timeline};
use crate::anomaly::Anomaly;
use crate::counterexample::{Anomalies, Counterexample, Landmark, Step};
use crate::failure::{Failure, FailureKind};
use crate::trail::Trail;
use crate::witness::WitnessFields;

/// The kinds of finding, in the order of their examples. The first that occurs gives the headline.
const WORST_FIRST: [Anomaly; 10] = [
    Anomaly::LostWrite,
    Anomaly::DivergedReplicas,
    Anomaly::UnwrittenValue,
    Anomaly::FutureValue,
    Anomaly::FailedWrite,
    Anomaly::AppliedTwice,
    Anomaly::WrongCas,
    Anomaly::StaleReadAtDeposedLeader,
    Anomaly::StaleReadAtFollower,
    Anomaly::StaleRead,
];

/// The most operations in an example. The checker draws no more than this either.
const OPERATIONS_MAX: usize = 12;

/// The most faults that are counted when examples are compared. Examples with more are all equally
/// unclear.
const FAULTS_COMPARED: usize = 20;

/// The most keys that a sentence lists, before "and others".
const KEYS_NAMED: usize = 3;

/// Builds a diagnosis with one example for each kind of finding. Returns `None` if there are no
/// findings.
pub fn of_findings(scene: &Scene<'_>, findings: &[Finding<'_>]) -> Option<Diagnosis> {
    let mut examples = Vec::new();
    let mut worst = None;
    for anomaly in WORST_FIRST {
        let of_kind = select(findings, &anomaly);
        if let Some(&clearest) = of_kind.iter().min_by_key(|it| obscurity(scene, it)) {
            examples.push(build_example(scene, clearest, &of_kind));
            worst.get_or_insert(clearest);
        }
    }

    let worst = worst?;
    Some(Diagnosis {
        headline: examples[0].kind.clone().because(&examples[0].says),
        anomalies: Anomalies {
            examples,
            // These examples are convincing without the checker's own drawing.
            are_complete: true,
            ..Anomalies::default()
        },
        trail: trail_of(scene, worst),
        wrong_operation: Some(worst.read.operation.invoked),
    })
}

fn keys_of<'f, 'a: 'f>(
    findings: impl IntoIterator<Item = &'f Finding<'a>>,
) -> BTreeSet<Option<&'a Value>> {
    findings
        .into_iter()
        .map(|it| it.read.operation.key.as_ref())
        .collect()
}

/// Returns the findings of one kind. `StaleRead` only means that nothing more is known about a
/// read. So it is left out on a key that has a more specific finding.
fn select<'f, 'a>(findings: &'f [Finding<'a>], anomaly: &Anomaly) -> Vec<&'f Finding<'a>> {
    let (mut selected, others): (Vec<_>, Vec<_>) =
        findings.iter().partition(|it| it.anomaly == *anomaly);
    if *anomaly == Anomaly::StaleRead {
        let explained = keys_of(others);
        selected.retain(|it| !explained.contains(&it.read.operation.key.as_ref()));
    }
    selected
}

/// Returns a key that sorts the clearest example first. The first criterion is the number of
/// faults between the write and the wrong read, since each of them is a suspect. The others break
/// ties.
fn obscurity(scene: &Scene<'_>, finding: &Finding<'_>) -> impl Ord + use<> {
    let read = finding.read.operation;
    let (write, is_open_ended) = match finding.cause {
        // The example is open-ended if no later read shows whether the write survived.
        Cause::Missed(write, fate) => (write.operation, fate == Fate::Unseen),
        Cause::FailedWrite(write) => (write, false),
        _ => (read, false),
    };
    let faults = scene.faults_during(scene.time_of(write).start..scene.time_of(read).end);
    let kinds = Vec::from_iter(faults.take(FAULTS_COMPARED).map(|it| it.outline.kind()));
    (
        kinds.len(),
        // Prefer an example without a power loss. If a kill is enough, it would wrongly suggest a
        // missing sync.
        kinds.contains(&Some(FaultKind::PowerLoss)),
        is_open_ended,
        // The value that was read has several possible sources.
        !finding.is_plain,
        read.invoked,
    )
}

/// Builds the example for `finding`. Its remarks sum up `of_kind`, all findings of the same kind.
fn build_example(
    scene: &Scene<'_>,
    finding: &Finding<'_>,
    of_kind: &[&Finding<'_>],
) -> Counterexample {
    let mut remarks = Vec::from_iter(sentences::describe_premise(finding));
    if finding.anomaly == Anomaly::LostWrite {
        remarks.extend(sentences::describe_losses(scene, of_kind));
    }

    let keys = keys_of(of_kind.iter().copied());
    let shown = finding.read.operation.key.as_ref();
    let others = Vec::from_iter(keys.iter().copied().filter(|key| *key != shown));
    if !others.is_empty() {
        remarks.push(format!("See also {}.", list_keys(&others)));
    }

    Counterexample {
        kind: FailureKind::Anomaly(finding.anomaly.clone()),
        keys: Some(keys.len()),
        says: sentences::describe(scene, finding),
        steps: story::steps(
            scene,
            &finding.evidence,
            finding.read.operation,
            trail_of(scene, finding).as_ref(),
        ),
        remarks,
    }
}

/// Returns the trail of a finding, from the write that was missed until the wrong read.
fn trail_of(scene: &Scene<'_>, finding: &Finding<'_>) -> Option<Trail> {
    // The index of the earliest invocation that belongs to the trail.
    let since = match finding.cause {
        // If an old write was applied twice, reads miss the newer write that it overwrote. The
        // cause lies with the old write, which began earlier. So that trail keeps all the evidence.
        Cause::Missed(write, _) if finding.anomaly != Anomaly::AppliedTwice => {
            write.operation.invoked
        }
        _ => 0,
    };
    let mut operations = finding.evidence.clone();
    operations.retain(|it| (since..=finding.read.operation.invoked).contains(&it.invoked));
    operations.sort_by_key(|it| it.invoked);
    Trail::of_operations(scene.history, &operations)
}

/// Adds an entry for the failing keys that show none of the known kinds.
pub fn add_unclassified(
    anomalies: &mut Anomalies,
    findings: &[Finding<'_>],
    failing_keys: &[Value],
) {
    let classified = keys_of(findings);
    let others = Vec::from_iter(
        failing_keys
            .iter()
            .map(Some)
            .filter(|key| !classified.contains(key)),
    );
    if others.is_empty() {
        return;
    }

    let named = list_keys(&others);
    anomalies.examples.push(Counterexample {
        kind: FailureKind::Anomaly(Anomaly::NoOrder(None)),
        keys: Some(others.len()),
        says: format!("{NO_ORDER} {named} either, but the history does not prove a kind."),
        steps: Vec::new(),
        remarks: Vec::new(),
    });
}

/// Builds the example for a checker's counterexample, with the nodes, the times and the faults that
/// it lacks.
///
/// `Proof::Order` says that the operations on one key have no valid order. `Proof::Operations`
/// lists some operations that contradict each other, such as a cycle of transactions.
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
    let mut anomalies = Anomalies::default();
    let mut wrong_operation = None;

    let trail = match proof {
        Proof::Order(witness) => {
            let trail = Trail::of_key(scene.history, witness, failing_keys);
            wrong_operation = witness.refuted.as_ref().map(|it| it.invoked);

            // A user's model can have *eventual* reads, which show the result of background work
            // such as the update of a cache. If such a read is wrong, the trail has `changes`. The
            // proof is then a read at the end of the run, which points to no cause, so it gets no
            // steps. An imported history gets them anyway, since they give the lines in its file.
            let is_eventual_read = trail.as_ref().is_some_and(|it| it.changes.is_some());
            if !is_eventual_read || scene.history.is_imported() {
                example.steps = steps_of_order(scene, witness, trail.as_ref());
            }

            // Hide the drawing if the steps have the whole proof. Keep it for a user's model, whose
            // states only it shows.
            anomalies.are_complete = (1..=OPERATIONS_MAX).contains(&witness.needed.len())
                && !example.steps.is_empty()
                && witness.spec.model().is_none();
            if anomalies.are_complete {
                narrow_reads(&mut example, witness);
                example
                    .remarks
                    .extend(name_other_keys(witness, failing_keys));
            }
            trail
        }
        Proof::Operations(witness) => {
            let invoked = Vec::from_iter(WitnessFields::of(witness).invocations());
            let mut operations =
                Vec::from_iter(invoked.iter().filter_map(|it| scene.operation(*it)));
            // The first few are the proof, and any others are shown as context.
            let first_few = Vec::from_iter(operations.iter().copied().take(OPERATIONS_MAX));
            operations.sort_by_key(|it| it.invoked);
            operations.dedup_by_key(|it| it.invoked);

            let trail = Trail::of_operations(scene.history, &operations);
            example.steps =
                timeline::steps_with_context(scene, &first_few, &operations, trail.as_ref());
            let is_of_transactions = witness.get("transactions").is_some();
            if is_of_transactions {
                number_transactions(&mut example.steps, &invoked);
            } else {
                let has_nodes = example.steps.iter().any(|it| it.node.is_some());
                // The checker's drawing replaces the steps if they add no nodes, or would show only
                // a part of the operations.
                anomalies.are_steps_drawn = !has_nodes || operations.len() > OPERATIONS_MAX;
            }
            trail
        }
    };

    anomalies.examples.push(example);
    Diagnosis {
        headline,
        anomalies,
        trail,
        wrong_operation,
    }
}

/// Returns the steps for a key without a valid order. They are *proof*, or *context* that the
/// terminal may fold. The `witness` has:
///
/// - `refuted`: the operation that no order explains;
/// - `needed`: the operations that took effect, and that have no order among themselves;
/// - `optional`: operations that may have taken effect too, which would not help;
/// - `steps`: the end of the longest partial order.
fn steps_of_order(scene: &Scene<'_>, witness: &Witness, trail: Option<&Trail>) -> Vec<Step> {
    let find = |shown: &WitnessOp| scene.operation(shown.invoked);
    let wrong = witness.refuted.as_ref().and_then(find);
    let mut proof = operations_of(scene, witness);
    let mut context = Vec::new();
    // With too many operations, only the wrong one counts as proof, and the rest as context.
    if witness.needed.len() > OPERATIONS_MAX {
        context = std::mem::replace(&mut proof, Vec::from_iter(wrong));
    }
    proof.extend(witness.failed_writer.as_ref().and_then(find));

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

/// Shortens the reads of an example to the elements that the proof needs. A read may return
/// thousands.
fn narrow_reads(example: &mut Counterexample, witness: &Witness) {
    // `part` is set if the checker refuted a single element by itself.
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

fn list_keys(keys: &[Option<&Value>]) -> String {
    let named = joined(
        keys.iter()
            .take(KEYS_NAMED)
            .map(|key| sentences::name_key(*key)),
        ", ",
    );
    if keys.len() > KEYS_NAMED {
        return named + " and others";
    }
    named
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
