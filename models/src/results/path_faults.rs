//! Names the faults on the path to a violation. The protocol may be right, and only lack an
//! assumption.

use std::collections::BTreeMap;

use tribunal_machine::assumptions::Links;

use crate::checking::judge::NO_STUCK_STATE;
use crate::definition::system::PathFault;
use crate::erased::dyn_system::{CheckKind, SystemSpec};
use crate::results::path::StatePath;
use crate::state::labels::AnyEnvelope;
use crate::state::shared::Shared;
use crate::steps::action::ModelStep;
use crate::steps::model::AnyModel;

/// Returns a line for each kind of fault on a path, with the way to rule it out. `walk` is the path
/// with its states, in the state space `model`. `number` is the number of its first step.
pub(crate) fn name_faults(
    model: &AnyModel,
    spec: &SystemSpec,
    walk: &StatePath,
    number: usize,
) -> Option<String> {
    let mut lines = Vec::new();
    for (fault, index) in first_faults(model, walk) {
        let event = match fault {
            PathFault::Crash => "a node crashes",
            PathFault::Duplicate => "a message or a request arrives twice",
            PathFault::Loss => "a message is lost",
            PathFault::Overtaking => "a message overtakes another",
        };
        let place = match index < walk.steps.len() {
            true => format!("in step {}", number + index),
            false => "at the end".to_owned(),
        };
        // A system that gives no advice gets no lines at all.
        lines.push(format!("{event} {place}; {}", (spec.fault_remedy)(fault)?));
    }
    Some(lines.join("\n")).filter(|text| !text.is_empty())
}

/// The index of the first step with each kind of fault.
fn first_faults(model: &AnyModel, walk: &StatePath) -> BTreeMap<PathFault, usize> {
    let mut faults = BTreeMap::new();
    for (index, (_, action)) in walk.steps.iter().enumerate() {
        let fault = match action.step {
            ModelStep::Crash { .. } | ModelStep::Halt { .. } => PathFault::Crash,
            ModelStep::Deliver { copy: true, .. } => PathFault::Duplicate,
            // Reliable links lose a message only because of a crash.
            ModelStep::Lose { .. } if model.links == Links::Lossy => PathFault::Loss,
            _ => continue,
        };
        faults.entry(fault).or_insert(index);
    }

    if assumes_final_loss(model, walk) {
        faults.entry(PathFault::Loss).or_insert(walk.steps.len());
    }
    // Most paths reorder something by chance, so mention that only if there is no other fault.
    if faults.is_empty() && !model.links.keep_order() {
        faults.extend(first_overtaking(model, walk).map(|index| (PathFault::Overtaking, index)));
    }
    faults
}

/// Returns whether the violation is about progress, for which the messages still in flight count as
/// lost.
fn assumes_final_loss(model: &AnyModel, walk: &StatePath) -> bool {
    let Some(broken) = &walk.broken else {
        return false;
    };
    let mut properties = model.properties.iter();
    let is_recovery = properties
        .any(|it| it.name == broken.property && matches!(it.check, CheckKind::Recoverable(_)));
    (is_recovery || broken.property == NO_STUCK_STATE) && model.has_losable_messages(&walk.end)
}

/// Finds the first delivery of a message while an earlier message on its link is still in flight.
fn first_overtaking(model: &AnyModel, walk: &StatePath) -> Option<usize> {
    // The order of the initial messages is not known, so they share one rank and none overtakes
    // another.
    let at_start = model.start.network.bag().iter();
    let mut in_flight: Vec<(&Shared<AnyEnvelope>, usize)> = at_start.map(|it| (it, 0)).collect();
    let mut sent_count = 0;

    for (index, (state, action)) in walk.steps.iter().enumerate() {
        if let ModelStep::Deliver { slot, .. } = action.step {
            let arrived = state.network.at(slot);
            let place = in_flight.iter().position(|(it, _)| *it == arrived)?;
            let (_, rank) = in_flight.remove(place);

            let mut earlier = in_flight.iter().filter(|(_, other)| *other < rank);
            if earlier.any(|(it, _)| (it.from, it.to) == (arrived.from, arrived.to)) {
                return Some(index);
            }
        }
        // A repeated request is a client's duplicate, and no message of this node.
        for envelope in action.sent().filter(|it| !it.is_repeated_request) {
            sent_count += 1;
            in_flight.push((envelope, sent_count));
        }
    }
    None
}
