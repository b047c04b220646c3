//! The sentence about an answer that the user's model does not allow.

use tribunal_checker::linearizability::witness::{Witness, WitnessOp};
use tribunal_checker::model::Access;
use tribunal_histories::History;
use tribunal_histories::faults::{FaultSpan, faults};
use tribunal_nemesis::{FaultKind, parse_node};

use super::anomaly::Anomaly;
use super::failure::{Failure, FailureKind};

/// Returns the model's own sentence, with the fault that came between the operations of the proof.
pub fn explain(history: &History, witness: &Witness) -> Option<Failure> {
    let refuted = witness.refuted.as_ref()?;
    let mut sentence = format!("{}.", witness.explanation);
    if is_eventual(witness, refuted) {
        sentence += " If the system only needs more time, raise `limits.settle` in its manifest.";
    } else if let Some(fault) = fault_in_between(history, witness, refuted) {
        sentence += &format!(" {} in between.", describe(&fault));
    }

    let anomaly = Anomaly::WrongAnswer(refuted.f.clone());
    Some(FailureKind::Anomaly(anomaly).because(sentence))
}

/// Whether the read was repeated after the heal. Any fault of the run may have left it wrong.
fn is_eventual(witness: &Witness, read: &WitnessOp) -> bool {
    let operation = witness.spec.model().and_then(|it| it.operation(&read.f));
    operation.is_some_and(|it| it.access == Access::Eventually)
}

/// The fault that best explains the proof. One that ends a process comes first, since it is the
/// likeliest to lose something. The loss may only show several operations later, so that fault may
/// lie anywhere in the proof. Any other must come right before the refuted operation.
fn fault_in_between<'a>(
    history: &'a History,
    witness: &Witness,
    refuted: &WitnessOp,
) -> Option<FaultSpan<'a>> {
    let needed = witness.needed.iter().map(|it| it.invoked);
    let earlier = needed.clone().filter(|invoked| *invoked < refuted.invoked);
    let last_placed = witness.steps.last().map(|step| step.operation.invoked);
    let previous = earlier.max().or(last_placed).unwrap_or(refuted.invoked);
    // A proof that is too large to list covers its whole window.
    let first = needed.min().unwrap_or(witness.window.first).min(previous);

    let all = faults(history, witness.prefix.last);
    let ends_process = |fault: &FaultSpan<'_>| kind_of(fault).is_some_and(|it| it.ends_processes());
    let crash = all
        .iter()
        .rfind(|fault| ends_process(fault) && lasts_beyond(fault, first));
    let other = || all.iter().rfind(|fault| lasts_beyond(fault, previous));
    crash.or_else(other).cloned()
}

/// Whether a fault was in place at some time after the event with this index.
fn lasts_beyond(fault: &FaultSpan<'_>, index: u64) -> bool {
    match fault.last {
        Some(end) => end.index > index,
        None => !fault.is_moment || fault.first.index > index,
    }
}

fn kind_of(fault: &FaultSpan<'_>) -> Option<FaultKind> {
    fault.name().parse().ok()
}

/// `n1 was killed`, or `A partition came`.
fn describe(fault: &FaultSpan<'_>) -> String {
    let words = fault.words.iter().map(|word| word.to_text());
    let nodes: Vec<String> = words.filter(|word| parse_node(word).is_some()).collect();
    let how = match kind_of(fault).map(|kind| (kind, kind.silent_state())) {
        // Its targets are only one side.
        Some((FaultKind::Partition, _)) => return "A partition came".to_owned(),
        Some((_, Some(how))) => how,
        _ => &format!("hit by the fault `{}`", fault.name()),
    };

    match nodes.split_last() {
        None => format!("The fault `{}` came", fault.name()),
        Some((only, [])) => format!("{only} was {how}"),
        Some((last, others)) => format!("{} and {last} were {how}", others.join(", ")),
    }
}
