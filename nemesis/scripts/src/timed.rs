//! Turns a schedule, a list of faults with their times, into scripts. A *script* is the list of
//! steps of a scenario.
//!
//! A run heals all faults and checks the system only between two rounds. So a schedule is divided
//! into *parts*, and `script_of` makes the script of one round from each. There are three ways to
//! divide it:
//!
//! | function | is for | a part ends |
//! |---|---|---|
//! | `split_at_gaps` | faults that must keep their written times | in a gap that is long enough for a recovery |
//! | `split_at_heals` | a given schedule with `paced = true` | wherever no fault is in place |
//! | `split_evenly` | other faults, such as random ones | at a heal, or after a few seconds |
//!
//! After `split_at_heals` and `split_evenly`, each part begins once the system works again,
//! whatever its written time.
//!
//! The file also has `minority_down`, the script for a schedule's final fault, and `with_roles`,
//! which adapts the script of an earlier run to a cluster with another leader.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::schedule::{LastFault, ScheduledFault, Targets, TriggerEvent};
use tribunal_nemesis::{FaultOption, Node, node_name};

use crate::fault_step::FaultStep;
use crate::names::is_taken;
use crate::scenarios::{MINORITY_DOWN, RANDOM, SCRIPTED_KINDS, generated_step};
use crate::{Script, Step};

/// The time after which a part ends even if its faults still overlap, as those of different
/// services do.
const PART_TIME: Duration = Duration::from_secs(4);

/// The shortest time without a fault that separates two scripts in a recorded schedule. Within one
/// script, the next step follows sooner.
const SCRIPT_GAP_MIN: Duration = Duration::from_millis(50);

/// Returns a script with these faults, for a round that begins at `from` in their schedule.
pub fn script_of(faults: &[ScheduledFault], from: Duration) -> Script {
    let mut steps = Vec::new();
    for fault in faults {
        let mut step = FaultStep::timed(fault);
        step.at = Some(fault.at - from);
        steps.push(step.into());
    }
    // `drawn` marks the script's nodes as chosen by a seed. `RANDOM` is the name of its scenario.
    Script::drawn(RANDOM, steps)
}

/// Returns the script for a schedule's key `last`: a final fault that takes a minority down, under
/// which the other nodes must serve.
pub fn minority_down(last: &LastFault) -> Script {
    let mut fault = format!("{} {}", last.fault, last.targets);
    // `--quiet` pauses the clients first, so that the last acknowledged write is known.
    if last.fault.has_option(FaultOption::Quiet) {
        fault += " --quiet";
    }
    let steps = [&fault, "await survivors"].map(generated_step);
    Script::drawn(MINORITY_DOWN, steps.into())
}

/// Divides a schedule that an earlier run has recorded into the scripts that it was recorded from.
pub fn split_at_heals(faults: &[ScheduledFault]) -> Vec<Range<usize>> {
    split(faults, |fault, part| part.end + SCRIPT_GAP_MIN <= fault.at)
}

/// Divides a schedule wherever no fault is in place for `gap`. The schedule stays whole if any
/// fault waits for an event, or has a target such as `leader` in place of a list of nodes. Such a
/// fault may begin late, and reach into the gap.
pub fn split_at_gaps(faults: &[ScheduledFault], gap: Duration) -> Vec<Range<usize>> {
    let is_punctual = faults
        .iter()
        .all(|it| it.after.is_none() && matches!(it.targets, Targets::Nodes(_)));
    split(faults, |fault, part| {
        is_punctual && part.end + gap <= fault.at
    })
}

/// Divides a schedule into short parts. A part ends once all its faults are healed, or after
/// `PART_TIME`.
///
/// But each part lasts at least `tests_time`. If the load is the user's own tests, this is the time
/// of one execution of them. They also run between rounds, so with shorter parts most of the run
/// would have no faults.
pub fn split_evenly(faults: &[ScheduledFault], tests_time: Duration) -> Vec<Range<usize>> {
    split(faults, |fault, part| {
        let span = fault.at - part.start;
        // Do not force a cut before a disk fault, because it may be meant to overlap the previous
        // one: a power loss may be planned during a disk error.
        let is_long = span >= PART_TIME && !fault.fault.is_on_disks();
        // Never cut before a fault with a trigger point. The previous fault may bring that point
        // about, for example with the file calls of a restart.
        let has_trigger_point = fault.after.is_some_and(TriggerEvent::is_moment);
        let are_all_healed = part.end <= fault.at;
        !has_trigger_point && span >= tests_time && (are_all_healed || is_long)
    })
}

/// Divides faults into ranges of indices. `begins_part` decides whether a fault begins a new part.
/// It also gets the time span of the current part, from its first fault to its last heal.
fn split(
    faults: &[ScheduledFault],
    begins_part: impl Fn(&ScheduledFault, Range<Duration>) -> bool,
) -> Vec<Range<usize>> {
    let mut parts: Vec<Range<usize>> = Vec::new();
    let mut end = Duration::ZERO;
    for (index, fault) in faults.iter().enumerate() {
        match parts.last_mut() {
            Some(part) if !begins_part(fault, faults[part.start].at..end) => {
                part.end += 1;
                end = end.max(fault.end());
            }
            _ => {
                parts.push(index..index + 1);
                end = fault.end();
            }
        }
    }
    parts
}

/// Replaces the nodes of a cluster by the roles that they had while `leader` led, for a replay in
/// which another node may lead. If n3 led, `kill n1,n3` becomes:
///
/// ```text
/// old = leader
/// follower1 = any except old
/// kill follower1,old
/// ```
///
/// Returns `None` if the script has roles already, or depends on its nodes, as damage and upgrades
/// do. Only the kinds of fault that the built-in scenarios need (`SCRIPTED_KINDS`) may change their
/// nodes.
pub fn with_roles(script: &Script, leader: Node, node_count: Node) -> Option<Script> {
    // A step is tied to its nodes if it lists links, or waits at a certain node.
    let can_change_nodes = |step: &Step| match step {
        Step::Fault(fault) => SCRIPTED_KINDS.contains(&fault.kind()) && fault.links.is_empty(),
        Step::Await(wait) => wait.at.is_none(),
        _ => false,
    };
    let is_mentioned = |node: &Node| script.steps.iter().any(|it| it.mentions(&node_name(*node)));
    let mut nodes = Vec::from_iter((1..=node_count).filter(is_mentioned));
    if nodes.is_empty() || !script.steps.iter().all(can_change_nodes) {
        return None;
    }
    // Name the leader first, even if no step mentions it, so that no follower can be the leader.
    nodes.retain(|node| *node != leader);
    nodes.insert(0, leader);

    let mut renamed = script.clone();
    let mut names = Vec::new();
    for (index, node) in nodes.into_iter().enumerate() {
        let (name, choice) = match index {
            // Scenarios call the leader `old`, because their faults may depose it.
            0 => ("old".to_owned(), "leader".to_owned()),
            _ => (
                format!("follower{index}"),
                format!("any except {}", names.join(",")),
            ),
        };
        // Give up if a service or a node already has this name.
        if is_taken(&name) {
            return None;
        }
        rename_target(&mut renamed.steps, &node_name(node), &name);
        let naming = generated_step(&format!("{name} = {choice}"));
        renamed.steps.insert(index, naming);
        names.push(name);
    }
    Some(renamed)
}

/// Replaces the word `from` by `to` in the targets of all faults.
pub fn rename_target(steps: &mut [Step], from: &str, to: &str) {
    for fault in steps.iter_mut().filter_map(Step::fault_mut) {
        let ends = [&mut fault.order.target, &mut fault.order.peer];
        for list in ends.into_iter().flatten() {
            let words = list.split(',').map(|it| if it == from { to } else { it });
            *list = Vec::from_iter(words).join(",");
        }
    }
}

#[cfg(test)]
mod tests {
    use tribunal_nemesis::FaultKind;
    use tribunal_nemesis::schedule::Targets;

    use super::*;

    fn kills(starts: &[u64], lasts: u64) -> Vec<ScheduledFault> {
        let fault = |at: &u64| {
            let [at, lasts] = [*at, lasts].map(Duration::from_secs);
            ScheduledFault::new(FaultKind::Kill, at, lasts, Targets::Nodes(vec![1, 3]))
        };
        starts.iter().map(fault).collect()
    }

    fn parts(starts: &[u64], lasts: u64, suite_seconds: u64) -> Vec<Range<usize>> {
        split_evenly(&kills(starts, lasts), Duration::from_secs(suite_seconds))
    }

    #[test]
    fn a_paced_file_is_checked_only_where_every_fault_was_healed() {
        assert_eq!(split_at_heals(&kills(&[0, 8, 16, 30], 9)), [0..3, 3..4]);
        assert_eq!(split_at_heals(&kills(&[1, 1, 2], 0)), [0..2, 2..3]);
    }

    #[test]
    fn a_part_ends_with_a_heal_and_outlasts_the_suite() {
        assert_eq!(parts(&[0, 2, 4, 6], 1, 1), [0..1, 1..2, 2..3, 3..4]);
        assert_eq!(parts(&[0, 2, 4, 6], 1, 3), [0..2, 2..4]);
        assert_eq!(parts(&[0, 2, 4, 6, 8], 3, 1), [0..2, 2..4, 4..5]);
    }

    #[test]
    fn nodes_become_the_roles_that_they_had() {
        let script = script_of(&kills(&[7], 1), Duration::from_secs(5));
        let steps = with_roles(&script, 3, 5).unwrap().steps;
        assert_eq!(
            Vec::from_iter(steps.iter().map(Step::to_string)),
            [
                "old = leader",
                "follower1 = any except old",
                "kill follower1,old --for 1s --at 2s"
            ]
        );
    }
}
