//! Fits the steps of a built-in scenario to a system's contract.
//!
//! Each scenario is written for a system that survives all faults. But most of its kills only serve
//! to keep a node away until a later `heal`. If the contract forbids such a kill, a pause or a
//! partition does that job too. So `kill old` becomes `pause old`, and no scenario needs a variant
//! for such systems.
//!
//! Nodes that recover their state from the other nodes, such as nodes without a disk, are a special
//! case. After a kill, such a node may stay unready while the others have faults. That has two
//! consequences:
//!
//! - In `kill a`, `partition b`, `heal a`, the heal may not bring `a` back for the later steps. So
//!   a kill that a later step heals is always replaced.
//! - In `kill a --for 0s`, `kill b`, the second kill may wait in vain for the contract to allow it.
//!   So `a` counts against the contract for the whole round.

use std::time::Duration;

use tribunal_nemesis::FaultKind::{self, Kill, Partition, Pause, PowerLoss};
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{Cut, FaultOption, Node};

use super::{Layout, ServiceLayout};
use crate::outline::Outline;
use crate::{Script, Step};

/// The chain of substitutes: each kind can replace the one before it. A pause comes before a
/// partition, because a paused node sends nothing, like a dead one. A node that is cut off keeps
/// sending, and its messages may arrive after the heal.
const SUBSTITUTES: [FaultKind; 4] = [PowerLoss, Kill, Pause, Partition];

/// A time that is longer than any script.
const WHOLE_ROUND: Duration = Duration::from_secs(3600);

/// Returns the steps with every forbidden fault replaced, or `None` if that is impossible.
pub(super) fn fit_to_contract(mut steps: Vec<Step>, layout: &Layout) -> Option<Vec<Step>> {
    loop {
        let forbidden = find_forbidden(&steps, layout)?;
        if forbidden.is_empty() {
            return Some(steps);
        }

        // Replace only one fault, and then check again, because the faults that overlap it may fit
        // afterwards. Of those that have a substitute, take the last.
        let (position, kind) = forbidden
            .into_iter()
            .rev()
            .find_map(|position| Some((position, substitute_for(&steps[position])?)))?;
        replace_kind(&mut steps, position, kind);
    }
}

/// Returns the positions of the forbidden faults, or `None` for a malformed script. A fault is
/// forbidden in three cases:
///
/// 1. Together with the faults that it overlaps, it hits more nodes than the contract allows.
/// 2. The run does not inject its kind, for example because `--faults` leaves that out.
/// 3. It ends a node that recovers from the other nodes, and a later step heals it.
fn find_forbidden(steps: &[Step], layout: &Layout) -> Option<Vec<usize>> {
    // A dry run yields the faults, with made-up times that show which of them overlap.
    let script = Script::generated("", steps.to_vec());
    let outline = Outline::of(&script, layout.node_count() as Node).ok()?;

    let mut forbidden = Vec::new();
    for service in &layout.services {
        // `positions` has the step of each of this service's `faults`.
        let of_service = outline
            .faults
            .iter()
            .filter_map(|(position, fault)| Some((*position, as_seen_by(service, fault)?)));
        let (positions, faults): (Vec<usize>, Vec<ScheduledFault>) = of_service.unzip();

        let nodes = service.nodes.len();
        // Case 1. This lists each fault whose kind's limit is exceeded at some time during it. All
        // nodes that are away count, except for the kinds in `by_themselves`: their limits count
        // only faults of the same kind.
        let mut indices = (service.budget).exceeded_apart(&faults, nodes, &service.by_themselves);
        // Case 2.
        indices.extend((0..faults.len()).filter(|index| {
            let kind = faults[*index].fault;
            SUBSTITUTES.contains(&kind) && !service.kinds.contains(&kind)
        }));
        forbidden.extend(indices.into_iter().map(|index| positions[index]));

        for (position, fault) in positions.into_iter().zip(&faults) {
            // Case 3.
            if service.may_need_others_after(fault.fault) && is_healed_later(steps, position) {
                forbidden.push(position);
            }
        }
    }
    forbidden.sort_unstable();
    Some(forbidden)
}

/// Returns whether the fault at `position` lasts until its heal, and a later step heals it.
fn is_healed_later(steps: &[Step], position: usize) -> bool {
    let fault = steps[position].fault().filter(|it| it.is_held());
    let heals_it = |step: &Step| matches!(step, Step::Heal(it) if fault.is_some_and(|fault| it.selects(fault)));
    steps[position..].iter().any(heals_it)
}

/// Returns a fault as it counts against one service's contract: with only that service's nodes, and
/// the time for which it counts.
fn as_seen_by(service: &ServiceLayout, fault: &ScheduledFault) -> Option<ScheduledFault> {
    let mut counted = fault.within(&service.in_stack)?;

    // A fault with a trigger point normally counts as if it could begin at any time. In a script,
    // the later steps wait until it is in place, so drop the trigger point.
    counted.after = None;

    // The node recovers from the other nodes, and so may stay unready for the whole round.
    if service.may_need_others_after(counted.fault) {
        counted.lasts = WHOLE_ROUND;
    }
    Some(counted)
}

/// Returns the next substitute for a step's fault. Only a fault that lasts until its heal and
/// has no trigger point has one, because it does nothing but keep its nodes away.
fn substitute_for(step: &Step) -> Option<FaultKind> {
    let fault = step
        .fault()
        .filter(|it| it.is_held() && it.after.is_none())?;
    let in_chain = SUBSTITUTES.iter().position(|it| *it == fault.kind())?;
    SUBSTITUTES.get(in_chain + 1).copied()
}

/// Changes the kind of the fault at `position`, and of the step that heals it.
fn replace_kind(steps: &mut [Step], position: usize, kind: FaultKind) {
    let (earlier, later) = steps.split_at_mut(position + 1);
    let fault = earlier[position].fault_mut().expect("it has a substitute");

    let mut heals = later.iter_mut().filter_map(|step| match step {
        Step::Heal(filter) => Some(filter),
        _ => None,
    });
    if let Some(heal) = heals.find(|it| it.selects(fault)) {
        heal.replace_kind(kind);
    }

    fault.order.kind = Some(kind.to_string());
    // Keep `--quiet`, which pauses the clients before the fault, only if the new kind supports it.
    fault.quiet &= kind.has_option(FaultOption::Quiet);
    // Reset the connections. Under the usual cut, data only waits, and would arrive after the heal.
    fault.order.cut = (kind == Partition).then_some(Cut::Reset);
}
