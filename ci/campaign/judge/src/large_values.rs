//! Adds remarks that say which large values the driver really got, where a counterexample shows
//! numbers.
//!
//! A history has `add 15` although the driver got a long text. If the system takes only numbers, the
//! counterexample alone would send its reader in search of a bug that is not there.

use tribunal_adapter::Invocation;
use tribunal_histories::{Event, History};
use tribunal_plan::Plan;
use tribunal_report::counterexample::{Anomalies, Step};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{plural, with_commas};
use tribunal_workload::Padding;

/// The number of texts that a remark lists. They fit into two lines.
const TEXTS_SHOWN: usize = 3;

/// The number of characters shown of a text: enough to recognise it in the log of a driver.
const CHARACTERS_SHOWN: usize = 12;

/// Adds a remark to each example whose operations had large values.
pub fn add_remarks(anomalies: &mut Anomalies, history: &History, plan: &Plan) {
    let Some(padding) = Padding::new(plan.load.sizes, plan.seed) else {
        return;
    };
    for example in &mut anomalies.examples {
        // List the steps of the proof first, and then the context. A value that no client wrote may
        // stem from a text in the context.
        let mut steps = Vec::from_iter(&example.steps);
        steps.sort_by_key(|step| step.is_context);

        let remark = describe(&steps, history, &padding);
        example.remarks.extend(remark);
    }
}

/// Returns the remark for the proof of the worst anomaly, in a report that shows no context.
pub fn first_remark(anomalies: &Anomalies, history: &History, plan: &Plan) -> Option<String> {
    let example = anomalies.examples.first()?;
    let proof = Vec::from_iter(example.steps.iter().filter(|step| !step.is_context));
    describe(&proof, history, &Padding::new(plan.load.sizes, plan.seed)?)
}

/// Describes a number and the text that was sent in its place: `15 as "15:kT3xW0a9b…" (412 bytes)`.
pub fn describe_text(number: i64, text: &str) -> String {
    if text.len() <= CHARACTERS_SHOWN {
        return format!("{number} as \"{text}\"");
    }
    let bytes = with_commas(text.len() as u64);
    format!("{number} as \"{text:.CHARACTERS_SHOWN$}…\" ({bytes} bytes)")
}

fn describe(steps: &[&Step], history: &History, padding: &Padding) -> Option<String> {
    let invocations = steps.iter().filter_map(|step| step.invoked);

    let mut texts = Vec::new();
    for event in invocations.filter_map(|index| find_event(history, index)) {
        let invocation = Invocation {
            f: event.f.clone(),
            key: event.key.clone().unwrap_or_default(),
            value: event.value.clone(),
        };
        for (number, text) in padding.texts_in(&invocation) {
            let described = describe_text(number, &text);
            if !texts.contains(&described) {
                texts.push(described);
            }
        }
    }
    if texts.is_empty() {
        return None;
    }

    let mut listed = joined(texts.iter().take(TEXTS_SHOWN), ", ");
    if texts.len() > TEXTS_SHOWN {
        let more = plural((texts.len() - TEXTS_SHOWN) as u64, "more number");
        listed += &format!(", and {more} as text");
    }
    Some(format!(
        "Because of `large-values`, the driver got {listed}. Reports show an intact text as its number, \
         and a run with --sizes small sends only numbers."
    ))
}

/// Finds an event by its index. The history may be an excerpt, in which the index is not the
/// position.
fn find_event(history: &History, index: u64) -> Option<&Event> {
    let position = history
        .events
        .binary_search_by_key(&index, |event| event.index);
    history.events.get(position.ok()?)
}
