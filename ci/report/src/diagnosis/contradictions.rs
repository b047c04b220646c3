//! Describes the anomalies that a checker has named itself, and classifies cycles of transactions.

use serde_json::Value as Json;

use super::{NO_ORDER, with_details, with_sentence};
use crate::anomaly::Anomaly;
use crate::failure::Failure;
use crate::witness::{Dependency, Link, WitnessFields};

/// Explains operations that contradict each other. `why` is the checker's own sentence.
pub fn explain_anomaly(witness: &WitnessFields, why: &str) -> Failure {
    // A checker names either the anomaly, or the property that is violated. `pattern` says how that
    // property is violated.
    let name = witness.anomaly.as_ref().or(witness.property.as_ref());
    let name = name.map_or("", String::as_str);
    if !witness.links.is_empty() {
        return explain_cycle(name, witness);
    }

    match (Anomaly::named(name), &witness.pattern, &witness.key) {
        (Some(anomaly), _, Json::Null) => with_details(anomaly, why),
        (Some(anomaly), _, key) => {
            let sentence = format!("{anomaly} (key {key}): {why}.");
            with_sentence(anomaly, sentence)
        }
        (None, Some(pattern), _) => {
            // The history lacks the property with this name.
            let anomaly = Anomaly::Lacks(name.to_owned());
            let sentence = format!("{anomaly} ({pattern}): {why}.");
            with_sentence(anomaly, sentence)
        }
        (None, None, _) if name == "no-order" => {
            let sentence = format!("{NO_ORDER} these operations: {why}.");
            with_sentence(Anomaly::NoOrder(witness.anomaly.clone()), sentence)
        }
        (None, None, _) => with_details(Anomaly::Lacks(name.to_owned()), why),
    }
}

fn explain_cycle(name: &str, witness: &WitnessFields) -> Failure {
    if let Some((anomaly, details)) = classify_cycle(&witness.links) {
        return with_details(anomaly, details);
    }
    let count = witness.links.len();
    let sentence = format!("{NO_ORDER} these {count} transactions ({name}).");
    with_sentence(Anomaly::NoOrder(witness.anomaly.clone()), sentence)
}

/// Returns the anomaly that a cycle with these edges is known as, and its definition.
fn classify_cycle(links: &[Link]) -> Option<(Anomaly, &'static str)> {
    use Dependency::{ReadWrite, RealTime, Session, WriteRead, WriteWrite};

    let mut kinds: Vec<Dependency> = links.iter().map(|link| link.kind).collect();
    // A cycle can be listed from any edge, and the patterns below begin with a read-write edge. In
    // those patterns, at least every second edge is one, so a single rotation is enough.
    if kinds.first() != Some(&ReadWrite) {
        kinds.rotate_left(1);
    }

    Some(match kinds[..] {
        [ReadWrite, ReadWrite] => (
            Anomaly::WriteSkew,
            "two transactions each missed what the other wrote, and both took effect",
        ),
        [ReadWrite, WriteRead] => (
            Anomaly::ReadSkew,
            "a transaction saw one write of another, and missed a second one",
        ),
        [ReadWrite, WriteWrite] if links[0].key == links[1].key => (
            Anomaly::LostUpdate,
            "a transaction overwrote what another had written since it read the key",
        ),
        [ReadWrite, RealTime] => (
            Anomaly::StaleRead,
            "a transaction missed a write of one that had completed before it began",
        ),
        [ReadWrite, Session] => (
            Anomaly::MissedOwnWrite,
            "a transaction missed what its client had written before",
        ),
        [ReadWrite, WriteRead, ReadWrite, WriteRead] => (
            Anomaly::LongFork,
            "two transactions disagree on which of two others came first",
        ),
        [WriteRead, WriteRead] => (
            Anomaly::CircularFlow,
            "two transactions each read what the other wrote",
        ),
        _ if kinds.iter().all(|kind| *kind == WriteWrite) => (
            Anomaly::DirtyWrite,
            "transactions overwrote each other in different orders",
        ),
        _ => return None,
    })
}
