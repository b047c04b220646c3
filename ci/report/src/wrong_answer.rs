//! Writes the sentence about a response that the user's model does not allow.

use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::{History, Value};

use super::anomaly::Anomaly;
use super::failure::{Failure, FailureKind};
use super::trail::{TimedFault, Trail, is_eventual};

/// Returns the model's own sentence, with the fault that best explains it.
pub fn explain(history: &History, witness: &Witness, failing_keys: &[Value]) -> Option<Failure> {
    let refuted = witness.refuted.as_ref()?;
    let mut sentence = format!("{}.", witness.explanation);
    if let Some(fault) = describe_likeliest_fault(history, witness, failing_keys) {
        sentence += &format!(" {fault}");
    }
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
    let trail = Trail::of_key(history, witness, failing_keys)?;
    let ranked = trail.rank(TimedFault::all_of_history(history));
    let likeliest = trail.likeliest(&ranked)?;

    let clause = likeliest.fault.outline.describe();
    // `changes` is set if the wrong read still lacks some background work after the heal. The fault
    // is then related to the times at which the failing keys changed.
    if let Some(changes) = &trail.changes {
        let keys = match changes.of_failing_keys.len() {
            1 => "The key".to_owned(),
            all => format!("{} of {all} failing keys", likeliest.failing_keys),
        };
        return Some(format!("{keys} changed around the time when {clause}."));
    }
    // "In between" means between the earlier operations on the key and the wrong response. The name
    // of a node stays as it is, also at the beginning of a sentence.
    Some(match clause.strip_prefix("the ") {
        Some(rest) => format!("The {rest} in between."),
        None => format!("{clause} in between."),
    })
}
