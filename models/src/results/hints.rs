//! Recognises common causes of a violation on its path, and words them as hints for the report.

use tribunal_machine::NodeId;

use crate::steps::action::ModelStep;

use crate::checking::judge::NO_STUCK_STATE;
use crate::erased::dyn_system::{AnyOutput, SystemSpec};
use crate::results::path::StatePath;
use crate::state::encoding::first_change;
use crate::steps::model::AnyModel;

/// Returns a hint for a violation. `walk` is the path to it, with all its states, and `number` is
/// the number of its first step. Anything that the correct version also does on this path is not
/// reported.
pub(crate) fn find_hint(
    model: &AnyModel,
    walk: &StatePath,
    number: usize,
    correct: Option<&(AnyModel, StatePath)>,
) -> Option<String> {
    let property = walk.broken.as_ref().map(|broken| broken.property);
    match property == Some(NO_STUCK_STATE) {
        true => forgotten_timer(model, walk, number),
        false => undone_output(model, walk, number, correct),
    }
}

/// Joins the hints from the path with the hints that do not depend on a path, one per line.
pub(crate) fn with_general_hints(
    of_path: impl IntoIterator<Item = Option<String>>,
    spec: &SystemSpec,
    property: &str,
) -> Option<String> {
    let remedy = (spec.remedy)(property).map(str::to_owned);
    // `first_change` names a message or record that was decoded differently from how it was
    // written.
    let general = [first_change(spec.machine), remedy];
    let lines = Vec::from_iter(of_path.into_iter().chain(general).flatten());
    Some(lines.join("\n")).filter(|text| !text.is_empty())
}

/// An output that left a node while the node still had pending disk writes.
struct EarlyOutput {
    node: NodeId,
    index: usize,
    text: String,
}

/// Looks for an output that left a node before its data was durable, where a crash then lost that
/// data.
fn undone_output(
    model: &AnyModel,
    walk: &StatePath,
    number: usize,
    correct: Option<&(AnyModel, StatePath)>,
) -> Option<String> {
    let allowed = correct.map_or(Vec::new(), |(model, walk)| early_outputs(model, walk));
    let is_right = |output: &&EarlyOutput| {
        let mut allowed = allowed.iter();
        allowed.any(|correct| (correct.node, &correct.text) == (output.node, &output.text))
    };
    let outputs = early_outputs(model, walk);
    let mut steps = walk.steps.iter().enumerate();
    steps.find_map(|(crash, (state, action))| {
        let ModelStep::Crash { node, kept, .. } = action.step else {
            return None;
        };
        // Find the node's last early output whose writes were still pending at the crash.
        let written = |index: usize| walk.state_after(index).node(node).outstanding == 0;
        let undone = outputs.iter().rev().find(|output| {
            let since = output.index..crash;
            let is_undone = output.index < crash && !since.into_iter().any(written);
            output.node == node && is_undone && !is_right(output)
        });
        // A crash that keeps all pending writes undoes nothing.
        let output = undone.filter(|_| state.node(node).outstanding > kept)?;
        Some(format!(
            "in step {}, {node} says `{}` before its disk writes are complete, and the crash in step \
             {} undoes them",
            number + output.index,
            output.text,
            number + crash
        ))
    })
}

fn early_outputs(model: &AnyModel, walk: &StatePath) -> Vec<EarlyOutput> {
    let mut early = Vec::new();
    for (index, (_, action)) in walk.steps.iter().enumerate() {
        let Some(node) = action.node() else { continue };
        let text = action.outputs().iter().rev().find_map(|left| match left {
            AnyOutput::Durable(_) | AnyOutput::BrokenRule(_) => None,
            AnyOutput::Send(envelope) => Some(model.system.describe_message(envelope)),
            AnyOutput::Answer(answer) => Some(format!("{answer:?}")),
        });
        if let Some(text) = text.filter(|_| walk.state_after(index).node(node).outstanding > 0) {
            early.push(EarlyOutput { node, index, text });
        }
    }
    early
}

/// Looks for a timer that expired and was not set again, so that no node retries.
fn forgotten_timer(model: &AnyModel, walk: &StatePath, number: usize) -> Option<String> {
    let mut steps = walk.steps.iter().enumerate().rev();
    let is_unset = |node, timer| walk.end.node(node).timer_index(timer).is_none();
    steps.find_map(|(index, (state, action))| match action.step {
        ModelStep::Expire { node, timer, .. } if is_unset(node, timer) => {
            let name = model.system.describe_timer(state.node(node), timer);
            let step = number + index;
            Some(format!(
                "the timer {name} of {node} expires in step {step} and is never set again"
            ))
        }
        _ => None,
    })
}
