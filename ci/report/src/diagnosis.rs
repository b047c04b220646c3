//! Describes what is wrong with a history, wherever it is reported: each kind of anomaly with one
//! example, the worst first.
//!
//! The checker's counterexample, its `Proof`, shows that no order exists, but not which operation
//! is wrong. So a kind of anomaly is named only if the history proves it. `diagnose` has two
//! routes:
//!
//! 1. For registers, it classifies each wrong read of the failing keys, such as a stale read or a
//!    lost write (`classify_keys`). Each kind of these *findings* gets an example.
//! 2. Without findings, it builds a single sentence from the checker's proof (`to_sentence`).
//!
//! | module | holds |
//! |---|---|
//! | `scene`, `timeline` | the operations with their nodes, roles and faults; the operations of one example |
//! | `register`, `kinds`, `sentences` | the wrong reads of a register, their kinds, and their words |
//! | `misses` | the causes for which reads may lack a write |
//! | `examples`, `story` | chooses the example of each kind, and adds the other events of its key |
//! | `durability` | the lost writes that no weaker model excuses |
//! | `jobs` | the faults that a job has met |
//! | `lists` | the appends of transactions that were lost or applied twice |
//! | `objects`, `contradictions` | the sentences about other objects, and about transactions |
//!
//! The checker decides the verdict, and the diagnosis only classifies the keys that the checker has
//! refuted. The one exception is `durability`, which has its own verdict under a weaker model.

#[cfg(test)]
mod causes_tests;
mod contradictions;
mod durability;
mod examples;
mod jobs;
mod kinds;
#[cfg(test)]
mod kinds_tests;
mod lists;
mod misses;
mod objects;
mod register;
mod scene;
mod sentences;
mod story;
#[cfg(test)]
mod tests;
mod timeline;

use std::time::Duration;

use tribunal_checker::ClientNames;
use tribunal_checker::checkers::{CheckerReport, Proof};
use tribunal_histories::formats::etcd_robustness;
use tribunal_histories::{History, Nil, Value};

pub use self::durability::{find_lacking_keys, find_lost_writes};
use self::kinds::Finding;
use self::scene::Scene;
use super::anomaly::Anomaly;
use super::counterexample::Anomalies;
use super::excerpt::Scope;
use super::failure::{Failure, FailureKind};
use super::roles::Roles;
use super::trail::Trail;
use super::witness::WitnessFields;
use super::wrong_answer;

/// The time without a write or a fault after which a replica is no longer just behind. It is ten
/// heartbeats of etcd.
pub const CATCH_UP_TIME: Duration = Duration::from_secs(1);

/// The beginning of a sentence if the anomaly is uncertain.
const NO_ORDER: &str = "No order explains";

/// The facts about a history that come from outside it.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub names: ClientNames<'a>,
    /// The meaning of a read of nil, if it differs from the one in the history's header.
    pub nil: Option<Nil>,
    pub roles: Roles<'a>,
    /// True if the last reads show the final state. Otherwise a read does so only if it comes
    /// `CATCH_UP_TIME` after the last write and the last fault.
    pub ends_at_rest: bool,
    /// Set if the history is an excerpt.
    pub scope: Option<&'a Scope>,
}

impl Context<'_> {
    pub const NONE: Context<'static> = Context {
        names: ClientNames::NONE,
        nil: None,
        ends_at_rest: false,
        scope: None,
        roles: Roles {
            leaders: &[],
            // The roles that nodes reported when they were asked.
            probed: &[],
            services: &[],
        },
    };
}

pub struct Diagnosis {
    /// The worst anomaly.
    pub headline: Failure,
    pub anomalies: Anomalies,
    /// The spans of time in which the worst anomaly may have been caused.
    pub trail: Option<Trail>,
    /// The index of the invocation of the worst anomaly's wrong operation, if one is to blame.
    pub wrong_operation: Option<u64>,
}

/// Diagnoses a history. Returns `None` unless the checker has refuted it.
pub fn diagnose(
    history: &History,
    report: &CheckerReport,
    context: Context<'_>,
) -> Option<Diagnosis> {
    let proof = report.proof()?;
    let scene = Scene::new(history, context);
    // An excerpt of a long history may lack some of the failing keys.
    let mut failing_keys = report.broken.clone();
    failing_keys.retain(|key| scene.examines_key(key));

    let mut diagnosis = diagnose_scene(&scene, proof, &failing_keys);
    if let Some(last) = diagnosis.anomalies.examples.last_mut() {
        last.remarks.extend(context.scope.and_then(Scope::remark));
    }
    Some(diagnosis)
}

fn diagnose_scene(scene: &Scene<'_>, proof: Proof<'_>, failing_keys: &[Value]) -> Diagnosis {
    let findings = classify_keys(scene, proof, failing_keys);
    let Some(mut diagnosis) = examples::of_findings(scene, &findings) else {
        // No read of a register was classified, so build on the checker's own proof.
        let headline = to_sentence(scene, proof, &findings, failing_keys);
        let mut diagnosis = examples::of_proof(scene, proof, headline, failing_keys);
        lists::add_to(&mut diagnosis, scene);
        jobs::add_to(&mut diagnosis, scene, proof);
        return diagnosis;
    };
    examples::add_unclassified(&mut diagnosis.anomalies, &findings, failing_keys);
    diagnosis
}

/// Returns the sentence about one counterexample.
pub fn explain_proof(
    history: &History,
    proof: Proof<'_>,
    failing_keys: &[Value],
    names: ClientNames<'_>,
) -> Failure {
    let scene = Scene::new(
        history,
        Context {
            names,
            ..Context::NONE
        },
    );
    let findings = classify_keys(&scene, proof, failing_keys);
    to_sentence(&scene, proof, &findings, failing_keys)
}

/// Classifies the wrong reads of the failing keys. Only registers have such findings.
fn classify_keys<'a>(
    scene: &'a Scene<'_>,
    proof: Proof<'_>,
    failing_keys: &[Value],
) -> Vec<Finding<'a>> {
    match proof {
        Proof::Order(witness) if witness.spec.is_register() => {
            let keys = failing_keys.iter().map(Some).chain([witness.key.as_ref()]);
            kinds::find(scene, &keys.collect())
        }
        _ => Vec::new(),
    }
}

/// Returns the anomaly that a proof shows, with a sentence about it. Takes the first that applies:
///
/// 1. A proof that lists contradicting operations, as for transactions, names its own anomaly.
/// 2. The operation at which the search for an order got stuck is among the `findings`.
/// 3. The rules for this kind of object name an anomaly.
/// 4. The sentence is the checker's own explanation, and says only that no order exists.
fn to_sentence(
    scene: &Scene<'_>,
    proof: Proof<'_>,
    findings: &[Finding<'_>],
    failing_keys: &[Value],
) -> Failure {
    let explanation = proof
        .explanation(scene.history, scene.names)
        .unwrap_or_default();
    let witness = match proof {
        Proof::Order(witness) => witness,
        Proof::Operations(witness) => {
            return contradictions::explain_anomaly(&WitnessFields::of(witness), &explanation);
        }
    };

    let refuted = witness.refuted.as_ref().map(|it| it.invoked);
    if let Some(finding) = findings
        .iter()
        .find(|it| Some(it.read.operation.invoked) == refuted)
    {
        return with_sentence(finding.anomaly.clone(), sentences::describe(scene, finding));
    }

    // The specification has a model if the user wrote one. Built-in objects have none.
    let named_anomaly = match witness.spec.model() {
        Some(_) => wrong_answer::explain(scene.history, witness, failing_keys),
        None if witness.spec.name() == etcd_robustness::WORKLOAD => objects::explain_etcd(witness),
        // An excerpt that has only a part of the key's operations proves no particular anomaly.
        None if scene.scope.is_some_and(Scope::is_key_cut) => None,
        None => objects::explain_order(scene, witness),
    };
    named_anomaly.unwrap_or_else(|| {
        let (first_letter, rest) = explanation.split_at(1);
        let sentence = format!("{}{rest}.", first_letter.to_uppercase());
        with_sentence(Anomaly::NoOrder(None), sentence)
    })
}

/// Returns an anomaly with a sentence that begins with its name.
fn with_details(anomaly: Anomaly, details: impl std::fmt::Display) -> Failure {
    let sentence = format!("{anomaly}: {details}.");
    with_sentence(anomaly, sentence)
}

fn with_sentence(anomaly: Anomaly, sentence: String) -> Failure {
    FailureKind::Anomaly(anomaly).because(sentence)
}
