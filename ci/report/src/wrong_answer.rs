//! Writes the headline of a violation in a history that was checked against the user's own model.
//!
//! The checker has already said which response the model does not allow. This module adds the fault
//! that most likely caused it, such as "n2 was killed in between."

use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::{History, Value};

use super::anomaly::Anomaly;
use super::failure::{Failure, FailureKind};
use super::trail::{TimedFault, Trail, is_eventual};

/// Returns the sentence of the counterexample `witness`, followed by the likeliest fault. Returns
/// `None` if the counterexample names no operation that is wrong.
pub fn explain(history: &History, witness: &Witness, failing_keys: &[Value]) -> Option<Failure> {
    let refuted = witness.refuted.as_ref()?;
    let mut sentence = format!("{}.", witness.explanation);
    if let Some(fault) = describe_likeliest_fault(history, witness, failing_keys) {
        sentence += &format!(" {fault}");
    }
    // An *eventual* read may be wrong until the system has finished some work in the background. A
    // run repeats it after the heal, until it is right or `limits.settle` has passed.
    if is_eventual(witness, &refuted.f) {
        sentence += " If the system only needs more time, raise `limits.settle` in its manifest.";
    }

    let anomaly = Anomaly::WrongAnswer(refuted.f.clone());
    Some(FailureKind::Anomaly(anomaly).because(sentence))
}

fn describe_likeliest_fault(
    history: &History,
    witness: &Witness,
    failing_keys: &[Value],
) -> Option<String> {
    // The trail holds the times of the operations that led to the wrong response. A fault ranks
    // high if it came close to them, or if it is of a kind that loses data.
    let trail = Trail::of_key(history, witness, failing_keys)?;
    let ranked = trail.rank(TimedFault::all_of_history(history));
    let likeliest = trail.likeliest(&ranked)?;

    let clause = likeliest.fault.outline.describe();
    // `changes` is set for an eventual read. That read comes after the heal, so its own time says
    // nothing. The lost background work was begun by some change of the key, so name the fault that
    // was closest to the changes.
    if let Some(changes) = &trail.changes {
        let keys = match changes.of_failing_keys.len() {
            1 => "The key".to_owned(),
            all => format!("{} of {all} failing keys", likeliest.failing_keys),
        };
        return Some(format!("{keys} changed around the time when {clause}."));
    }
    // "In between" means between the earlier operations on the key and the wrong response. The
    // clause is "the network was partitioned" or "n2 was killed", for example. Only "the" gets a
    // capital, because the name of a node must stay as it is.
    Some(match clause.strip_prefix("the ") {
        Some(rest) => format!("The {rest} in between."),
        None => format!("{clause} in between."),
    })
}
