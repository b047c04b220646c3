//! Recognises common causes of a violation on its path, and words them as hints for the report.

use tribunal_machine::NodeId;

use crate::checking::judge::NO_STUCK_STATE;
use crate::erased::dyn_system::{AnyOutput, SystemSpec};
use crate::results::path::StatePath;
use crate::state::encoding::round_trip_mismatch;
use crate::steps::action::ModelStep;
use crate::steps::model::AnyModel;

/// Returns a hint for the violation at the end of `path`. The report numbers the steps of the path
/// from `first_step_number`.
///
/// If the system has a seeded bug, `without_bug` is its model without that bug, and the same steps
/// replayed there. A hint leaves out anything that happens in both.
pub(crate) fn find_hint(
    model: &AnyModel,
    path: &StatePath,
    first_step_number: usize,
    without_bug: Option<&(AnyModel, StatePath)>,
) -> Option<String> {
    let property = path.broken.as_ref().map(|broken| broken.property);
    match property == Some(NO_STUCK_STATE) {
        true => forgotten_timer(model, path, first_step_number),
        false => undone_output(model, path, first_step_number, without_bug),
    }
}

/// Joins the hints from the path with the hints that do not depend on a path, one per line.
pub(crate) fn with_general_hints(
    of_path: impl IntoIterator<Item = Option<String>>,
    spec: &SystemSpec,
    property: &str,
) -> Option<String> {
    let remedy = (spec.remedy)(property).map(str::to_owned);
    // A model encodes and decodes each message and record, as a server does. If that has ever
    // changed a value in this process, a global table has its description.
    let general = [round_trip_mismatch(spec.machine), remedy];
    let lines = Vec::from_iter(of_path.into_iter().chain(general).flatten());
    Some(lines.join("\n")).filter(|text| !text.is_empty())
}

/// An output that left a node while the node still had pending disk writes.
struct EarlyOutput {
    node: NodeId,
    /// The index of the step in its path.
    index: usize,
    text: String,
}

impl EarlyOutput {
    /// Returns whether the node has had pending writes ever since this output, up to the step at
    /// `index`.
    fn is_still_early_at(&self, index: usize, path: &StatePath) -> bool {
        self.index < index
            && (self.index..index).all(|step| has_pending_writes(path, step, self.node))
    }

    fn is_among(&self, outputs: &[EarlyOutput]) -> bool {
        outputs
            .iter()
            .any(|other| other.node == self.node && other.text == self.text)
    }
}

/// Returns whether a node has pending disk writes after the step at `index`.
fn has_pending_writes(path: &StatePath, index: usize, node: NodeId) -> bool {
    path.state_after(index).node(node).outstanding > 0
}

/// Looks for an output that left a node before its data was durable, where a crash then lost that
/// data.
fn undone_output(
    model: &AnyModel,
    path: &StatePath,
    first_step_number: usize,
    without_bug: Option<&(AnyModel, StatePath)>,
) -> Option<String> {
    let also_without_bug =
        without_bug.map_or(Vec::new(), |(model, path)| early_outputs(model, path));
    let outputs = early_outputs(model, path);

    for (crash_index, (state, action)) in path.steps.iter().enumerate() {
        let ModelStep::Crash { node, kept, .. } = action.step else {
            continue;
        };
        // A crash that keeps all pending writes undoes nothing.
        if state.node(node).outstanding <= kept {
            continue;
        }

        let last_undone = outputs.iter().rev().find(|output| {
            output.node == node
                && output.is_still_early_at(crash_index, path)
                && !output.is_among(&also_without_bug)
        });
        if let Some(output) = last_undone {
            return Some(format!(
                "in step {}, {node} says `{}` before its disk writes are complete, and the crash in \
                 step {} undoes them",
                first_step_number + output.index,
                output.text,
                first_step_number + crash_index
            ));
        }
    }
    None
}

/// Returns the last message or response of each step that leaves its node with pending writes.
fn early_outputs(model: &AnyModel, path: &StatePath) -> Vec<EarlyOutput> {
    let mut early = Vec::new();
    for (index, (_, action)) in path.steps.iter().enumerate() {
        let Some(node) = action.node() else { continue };
        let text = action
            .outputs()
            .iter()
            .rev()
            .find_map(|output| match output {
                AnyOutput::Durable(_) | AnyOutput::BrokenRule(_) => None,
                AnyOutput::Send(envelope) => Some(model.system.describe_message(envelope)),
                AnyOutput::Answer(answer) => Some(format!("{answer:?}")),
            });
        if let Some(text) = text
            && has_pending_writes(path, index, node)
        {
            early.push(EarlyOutput { node, index, text });
        }
    }
    early
}

/// Looks for a timer that expired and was not set again, so that no node retries.
fn forgotten_timer(model: &AnyModel, path: &StatePath, first_step_number: usize) -> Option<String> {
    let mut steps = path.steps.iter().enumerate().rev();
    let is_unset = |node, timer| path.end.node(node).timer_index(timer).is_none();
    steps.find_map(|(index, (state, action))| match action.step {
        ModelStep::Expire { node, timer, .. } if is_unset(node, timer) => {
            let name = model.system.describe_timer(state.node(node), timer);
            let step = first_step_number + index;
            Some(format!(
                "the timer {name} of {node} expires in step {step} and is never set again"
            ))
        }
        _ => None,
    })
}
