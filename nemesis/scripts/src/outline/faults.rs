//! Takes the steps that begin and end faults, in the dry run of a script.
//!
//! Each fault gets a made-up time in `Outline::faults`, so that two faults overlap there if they
//! can overlap in a round. With the step at position 3 as an example:
//!
//! | step | term | its time in the outline |
//! |---|---|---|
//! | `kill n1 --for 2s` | | from 3 to 4 ms, because the next step waits for its end |
//! | `kill n1` | *held* | from 3 ms to the step that heals it, or else beyond the last step |
//! | `kill n1 --for 2s --at 5s` | *timed* | from 3 ms to beyond the last step |
//!
//! A timed fault runs in the background. The length of the steps is unknown, so the fault may
//! overlap any later step. But if all faults are timed, their real times show how they overlap, and
//! are kept.

use std::time::Duration;

use tribunal_nemesis::schedule::{NodePair, ScheduledFault};
use tribunal_nemesis::{FaultKind, Node};

use super::DryRun;
use crate::absence::Topology;
use crate::fault_step::FaultStep;
use crate::heal::{HeldPart, planned_nodes, split_for_heals};
use crate::start_step::StartStep;

/// The duration of every step in the dry run. Only the order matters.
const STEP_TIME: Duration = Duration::from_millis(1);

impl<'a> DryRun<'a> {
    /// Checks that a step's fault can begin, and adds it to the outline.
    pub(super) fn start_fault(
        &mut self,
        position: usize,
        step: &'a FaultStep,
    ) -> Result<(), String> {
        let mut fault = self.names.fault(step)?;
        let is_timed = step.at.is_some();
        // A fault that needs its nodes to itself, such as a kill, needs them running. A partition
        // does not.
        if fault.fault.claims_nodes() && !is_timed {
            self.require_started(&planned_nodes(&fault, self.node_count))?;
        }
        // A `--quiet` fault begins with a last write by the clients.
        if fault.quiet {
            self.require_load()?;
        }

        // A fault would wait in vain for a held fault that is in its way, because the heal comes
        // only in a later step. A timed fault waits in the background, so that step can still come.
        let is_in_the_way =
            |(_, held): &&(usize, ScheduledFault)| must_wait_for(&fault, held, self.node_count);
        if !is_timed && let Some((earlier, other)) = self.held_faults().find(is_in_the_way) {
            let (kind, number) = (other.fault, earlier + 1);
            return Err(format!(
                "the {kind} of step {number} is in the way; heal it first"
            ));
        }

        if !self.has_only_timed_faults {
            fault.at = STEP_TIME * position as u32;
            fault.lasts = STEP_TIME;
            if step.is_held() || is_timed {
                fault.lasts *= self.steps.len() as u32;
            }
        }
        // If later steps heal the nodes separately, the fault becomes one part for each node.
        for part in split_for_heals(fault, self.steps, position, self.node_count) {
            if step.is_held() {
                self.held.push(HeldPart {
                    index: self.outline.faults.len(),
                    step,
                    nodes: planned_nodes(&part, self.node_count),
                });
            }
            self.outline.faults.push((position, part));
        }
        Ok(())
    }

    /// Heals the held faults with these indices in `outline.faults`, at the step at `position`.
    pub(super) fn end_faults(&mut self, position: usize, indices: &[usize]) {
        for held in self.held.extract_if(.., |it| indices.contains(&it.index)) {
            let (_, fault) = &mut self.outline.faults[held.index];
            fault.lasts = STEP_TIME * position as u32 - fault.at;
        }
    }

    /// Takes a `start` step. Each of its nodes is down under a held fault, which the step ends, or
    /// has never run.
    pub(super) fn start_nodes(&mut self, position: usize, step: &StartStep) -> Result<(), String> {
        for (node, fault) in step.find_nodes(&self.held, &self.unstarted, &self.names)? {
            let mut start = self.names.start_of(node, step)?;
            // `is_empty` is the flag `--empty`, which wipes the node's disk. A node that has never
            // run has no disk to lose.
            let has_run = fault.is_some();
            start.is_empty &= has_run;
            self.outline.starts.push((position, (node, start)));

            self.end_faults(position, fault.as_slice());
            self.unstarted.retain(|it| *it != node);
        }
        Ok(())
    }

    /// Returns the nodes that are not started yet, or that the held faults keep away.
    pub(super) fn away(&self) -> Vec<Node> {
        let mut topology = Topology::default();
        topology.down.extend(&self.unstarted);
        for held in &self.held {
            let (_, fault) = &self.outline.faults[held.index];
            topology.add(fault, &held.nodes, planned_cuts(fault, self.node_count));
        }
        topology.away(self.node_count)
    }

    fn held_faults(&self) -> impl Iterator<Item = &(usize, ScheduledFault)> {
        self.held.iter().map(|it| &self.outline.faults[it.index])
    }
}

/// Returns whether `fault` cannot begin until `held` is healed.
fn must_wait_for(fault: &ScheduledFault, held: &ScheduledFault, node_count: Node) -> bool {
    // A node with slow links or a wrong clock can still be killed, paused or cut off.
    let is_held_mild = held.fault.treats_traffic() || held.fault == FaultKind::Clock;
    if is_held_mild && fault.fault.info().takes_nodes_away {
        return false;
    }

    // Only one upgrade may be in place at a time, even on different nodes.
    let are_upgrades = [fault.fault, held.fault] == [FaultKind::Upgrade; 2];
    are_upgrades || fault.conflicts_with(held, node_count)
}

/// Returns the links that a partition will cut: those that it lists, or those between its targets
/// and all other nodes. The shapes `bridge` and `majorities-ring` have no two sides. They cut no
/// node off, so their links are left out.
pub(crate) fn planned_cuts(fault: &ScheduledFault, node_count: Node) -> Vec<(Node, Node)> {
    let mut cuts = Vec::from_iter(
        fault
            .links
            .iter()
            .map(|NodePair(one, other)| (*one, *other)),
    );
    if fault.shape.is_some_and(|it| it.has_sides()) {
        let side = planned_nodes(fault, node_count);
        for other in (1..=node_count).filter(|it| !side.contains(it)) {
            cuts.extend(side.iter().map(|own| (*own, other)));
        }
    }
    cuts
}
