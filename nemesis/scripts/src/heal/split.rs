//! Splits the fault of a scenario's step by its nodes, if a later step may heal only some of them.
//!
//! The nemesis can only heal whole faults. So if `heal n2` follows `kill n2,n3`, the kill must be
//! started as two faults, one for each node.

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node};

use super::{FaultFilter, planned_nodes};
use crate::Step;
use crate::fault_order::parse_kind;
use crate::fault_step::FaultStep;
use crate::start_step::ENDING_KINDS;

/// Returns the fault of the step at `position`: whole, or split into one fault for each node if
/// later steps heal the nodes separately.
pub(crate) fn split_for_heals(
    fault: ScheduledFault,
    steps: &[Step],
    position: usize,
    node_count: Node,
) -> Vec<ScheduledFault> {
    // A kill, terminate, power loss or pause hits each node by itself. The nodes of a partition, in
    // contrast, form one side together. Nor can a fault be split if its nodes share one trigger
    // point (`--after`), or one pause of the clients before it (`--quiet`).
    let is_node_by_node = ENDING_KINDS.contains(&fault.fault) || fault.fault == FaultKind::Pause;
    let can_split = is_node_by_node && fault.after.is_none() && !fault.quiet;

    let nodes = planned_nodes(&fault, node_count);
    if nodes.is_empty() || !can_split || !may_end_in_parts(steps, position) {
        return vec![fault];
    }
    let parts = nodes.into_iter().map(|node| ScheduledFault {
        targets: Targets::Nodes(vec![node]),
        ..fault.clone()
    });
    parts.collect()
}

/// Returns whether a later `heal` or `start` may end the fault at `position` for only some of its
/// nodes.
///
/// The names of later steps have no nodes yet, so this compares only the *words* with which steps
/// list their targets. If the answer depends on the nodes, it is yes. A needless split does not
/// change a heal, because a step that means the whole fault ends all its parts.
fn may_end_in_parts(steps: &[Step], position: usize) -> bool {
    let mut held: Vec<(usize, &FaultStep)> = Vec::new();
    for (current, step) in steps.iter().enumerate() {
        let filter = match step {
            Step::Fault(fault) if fault.is_held() => {
                held.push((current, fault));
                continue;
            }
            Step::Heal(filter) => filter.clone(),
            Step::Start(start) => FaultFilter {
                kind: None,
                targets: Some(start.nodes.clone()),
            },
            _ => continue,
        };

        let ended = Vec::from_iter(
            held.extract_if(.., |(_, it)| filter.selects(it))
                .map(|(_, it)| it),
        );
        let mut unmatched_words = filter.words_not_used_by(&ended).into_iter();
        // A word that matches no fault's target, and is neither `all` nor a kind, must stand for
        // nodes. They are not known yet, so they may be some of this fault's nodes.
        let goes_by_nodes = unmatched_words.any(|word| word != "all" && parse_kind(word).is_err());
        // If the fault outlasts this step, the step may still end a part of it: by its nodes, or by
        // one of its words, as `heal a` does after `kill a,b`.
        let still_held = held.iter().find(|(index, _)| *index == position);
        if still_held.is_some_and(|(_, fault)| goes_by_nodes || filter.shares_word_with(fault)) {
            return true;
        }
    }
    false
}
