//! Builds the examples that a report shows for registers whose wrong reads have been classified,
//! for example as lost writes. Each occurrence is a [`Finding`], and the clearest finding of each
//! kind becomes an example. For any other history, `proofs` builds one example from the checker's
//! counterexample.
//!
//! An example is a sentence and a few *steps*: operations with their nodes and times, and the
//! faults among them.
//!
//! A [`Scene`] is the history, indexed with its faults and roles. A [`Trail`] is the time in which
//! the cause of an anomaly is looked for. An operation's `invoked` is the index of its first event,
//! which identifies it and orders it.

mod proofs;

use std::collections::BTreeSet;

use tribunal_histories::Value;
use tribunal_nemesis::FaultKind;
use tribunal_terminal::output::joined;

pub use self::proofs::of_proof;
use super::kinds::{Cause, Fate, Finding};
use super::scene::Scene;
use super::{Diagnosis, NO_ORDER, sentences, story};
use crate::anomaly::Anomaly;
use crate::counterexample::{Anomalies, Counterexample};
use crate::failure::FailureKind;
use crate::trail::Trail;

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
            // These examples are convincing without the checker's own counterexample.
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
