//! The faults of a history, as the page shows them.

use serde::Serialize;
use tribunal_histories::{FaultSpan, History, Value};
use tribunal_nemesis::FaultKind;

use super::labels::{brief, truncate};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FaultBar {
    /// The fault's name with its targets, such as `partition isolate-leader n1`.
    label: String,
    /// The index of the event that began the fault.
    first: u64,
    /// The index of the event that ended the fault, if there is one.
    last: Option<u64>,
    first_ns: u64,
    last_ns: Option<u64>,
    /// True if the fault is a single event without a known end.
    moment: bool,
    /// True if the fault ended processes, which were restarted at its end.
    is_restart: bool,
    /// The nemesis's comment on the fault.
    says: Option<String>,
}

/// The faults that began before the event `until`, except skipped faults.
fn faults(history: &History, until: u64) -> Vec<FaultBar> {
    let faults = tribunal_histories::faults::faults(history, until);
    faults.iter().map(FaultBar::new).collect()
}

/// The faults that were active at some time between the events `from` and `until`.
pub fn faults_between(history: &History, from: u64, until: u64) -> Vec<FaultBar> {
    let mut between = faults(history, until);
    between.retain(|fault| match fault.last {
        Some(last) => last > from,
        None => !fault.moment || fault.first > from,
    });
    between
}

impl FaultBar {
    fn new(span: &FaultSpan<'_>) -> Self {
        let (first, last, is_moment) = (span.first, span.last, span.is_moment);
        // A single event has an arbitrary value, which may be long. Other faults have a shape and
        // targets.
        let words = span.words.iter().map(|value| match is_moment {
            true => brief(value),
            false => plain_text(value),
        });
        let label: Vec<String> = [span.name().to_owned()].into_iter().chain(words).collect();
        let evidence = last.and_then(|last| last.field("evidence"));
        let says = match evidence {
            Some(Value::Map(evidence)) => evidence.get("says").map(plain_text),
            _ => None,
        };
        // A single event has no end with evidence, so show its error instead.
        let says = says.or_else(|| first.error.clone().filter(|_| is_moment));
        let ends_processes = span.name().parse().is_ok_and(FaultKind::ends_processes);
        FaultBar {
            label: truncate(&label.join(" ")),
            first: first.index,
            last: last.map(|event| event.index),
            first_ns: first.time,
            last_ns: last.map(|event| event.time),
            moment: is_moment,
            is_restart: ends_processes && last.is_some(),
            says: says.map(|says| truncate(&says)),
        }
    }
}

pub fn plain_text(value: &Value) -> String {
    match value {
        Value::Text(text) => text.clone(),
        other => brief(other),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn history(lines: &str) -> History {
        let header = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;
        History::read(format!("{header}\n{lines}").as_bytes(), Path::new("h")).expect("a history")
    }

    #[test]
    fn the_label_of_a_fault_has_its_kind_and_its_targets() {
        let history = history(
            r#"{"index":0,"time":5,"process":"nemesis","type":"info","f":"partition","value":{"edge":"begin","shape":"isolate-leader","targets":["n1"]},"fault":0}
{"index":1,"time":6,"process":"nemesis","type":"info","f":"bump-clock","value":"n2"}
{"index":2,"time":9,"process":"nemesis","type":"info","f":"partition","value":{"edge":"end","outcome":"installed","evidence":{"says":"held"}},"fault":0}
"#,
        );
        let faults = faults(&history, 9);
        let labels: Vec<&str> = faults.iter().map(|fault| fault.label.as_str()).collect();
        assert_eq!(labels, ["partition isolate-leader n1", "bump-clock \"n2\""]);
        assert_eq!((faults[0].first, faults[0].last), (0, Some(2)));
        assert_eq!(faults[0].says.as_deref(), Some("held"));
        assert!(faults[1].moment);
    }
}
