//! Starts and heals the faults of one round of a scenario, and tracks which nodes are *away*: down,
//! paused or cut off.
//!
//! | step | term | the next step comes |
//! |---|---|---|
//! | `kill n1` | *held*: it lasts until a `heal` step | when the fault is in place |
//! | `kill n1 --for 2s` | | when the fault is over |
//! | `kill n1 --for 2s --at 5s` | *timed*: it starts in the background | at once |
//! | `kill n1 --optional` | *optional*: it need not have an effect | when the fault is in place |
//! | `kill n1 --optional --within 50ms` | *may be skipped* | also after 50 ms, if the fault could not begin |
//!
//! A fault is over only when the nemesis has verified its heal, for example that a restarted node
//! is ready. A `heal` step does not wait for that. Until then, the node is *returning*.
//!
//! `Round` is the state of the round, and `Stage` is its interface to the cluster and the nemesis.
//! If a step does not do what it says, the round does not count, and a `Miss` says why.
//! `Miss::Goal` holds any reason as text.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, FaultReport, Node, Outcome, node_name, parse_node};

use super::{Miss, MissedStep, POLL_INTERVAL, Round, Stage, run_until};
use crate::Step;
use crate::absence::Topology;
use crate::fault_step::FaultStep;
use crate::heal::{FaultFilter, HeldPart, planned_nodes, split_for_heals};
use crate::start_step::ENDING_KINDS;

/// The stand-in for the index of a fault that was skipped, and so is not in `Round::faults`. A
/// later `heal` still finds the fault, and does nothing.
const SKIPPED: usize = usize::MAX;

pub(super) struct StartedFault<'a> {
    /// The id by which the stage knows the fault.
    pub id: u64,
    /// The index of the fault's step in the script.
    pub position: usize,
    /// The step as it is written. `step.order` has its arguments, such as `--for` (`lasts`).
    pub step: &'a FaultStep,
    /// The fault, with nodes in place of the step's names. `fault.fault` is its kind.
    pub fault: ScheduledFault,
    /// True if the fault is held, and no step has healed it yet. In contrast, `step.is_held()`
    /// stays true after the heal.
    pub is_held: bool,
    /// The time at which the fault was in place, or else at which it was started.
    pub began: Instant,
}

impl StartedFault<'_> {
    /// Returns whether the fault has `--at`, and so runs in the background.
    fn is_timed(&self) -> bool {
        self.step.at.is_some()
    }
}

impl<'a, S: Stage> Round<'a, S> {
    /// Takes the step of a fault that is not timed.
    pub(super) async fn start_fault(
        &mut self,
        position: usize,
        step: &'a FaultStep,
        fault: ScheduledFault,
    ) -> Result<(), Miss> {
        if !step.may_be_skipped() {
            self.await_room_for(&fault).await?;
        } else if !self.can_begin_within(&fault, step.within).await {
            self.skip(position, step, fault);
            return Ok(());
        }

        let first = self.faults.len();
        // If later steps heal the nodes separately, the fault becomes one part for each node.
        for part in split_for_heals(fault, self.steps, position, self.node_count()) {
            let id = self.stage.start(part.clone(), step);
            self.add_fault(id, position, step, part);
        }
        for index in first..self.faults.len() {
            self.await_fault(index).await?;
        }
        Ok(())
    }

    /// Waits until a fault is in place, and until it is over if it has a length. Fails if a fault
    /// that is not optional has left out one of its targets.
    async fn await_fault(&mut self, index: usize) -> Result<(), Miss> {
        let StartedFault { id, step, .. } = self.faults[index];
        if !self.stage.await_in_place(id).await {
            self.release(index);
            return Err(Miss::Goal("the fault was not in place in time".to_owned()));
        }

        self.faults[index].began = Instant::now();
        if let Some(lasts) = step.order.lasts {
            self.await_end_of(id, step, lasts).await;
        }

        match self.stage.report(id) {
            Some(report)
                if !step.order.is_optional
                    && has_spared_target(&self.faults[index].fault, &report) =>
            {
                Err(self.stage.explain_no_effect(&report))
            }
            _ => Ok(()),
        }
    }

    /// Waits until the contract allows this fault, for at most the recovery limit.
    async fn await_room_for(&self, fault: &ScheduledFault) -> Result<(), Miss> {
        if await_true(self.stage.recovery_limit(), || self.has_room_for(fault)).await {
            return Ok(());
        }
        Err(Miss::Goal("the contract left no room for it".to_owned()))
    }

    /// Waits up to `limit`, and returns whether a fault that may be skipped can begin.
    async fn can_begin_within(&self, fault: &ScheduledFault, limit: Option<Duration>) -> bool {
        let mut needed = planned_nodes(fault, self.node_count());
        // A fault that claims its nodes, such as a kill, needs them running and free of other such
        // faults. A partition does not.
        if !fault.fault.claims_nodes() {
            needed.clear();
        }

        let is_free = |node: &Node| self.stage.is_running(*node) && !self.is_returning(*node);
        let can_begin = || needed.iter().all(is_free) && self.has_room_for(fault);
        await_true(limit.unwrap_or_default(), can_begin).await
    }

    /// Returns whether the contract allows this fault in addition to those that have not ended. A
    /// node that is still restarting counts against the contract.
    fn has_room_for(&self, fault: &ScheduledFault) -> bool {
        let open = self.faults.iter().filter(|it| !self.stage.has_ended(it.id));
        let together = open.map(|it| &it.fault).chain([fault]);
        self.stage.allows(together.cloned().collect())
    }

    /// Leaves out a fault that could not begin in time, and remembers it for a later `heal`.
    fn skip(&mut self, position: usize, step: &'a FaultStep, fault: ScheduledFault) {
        self.stage.note_skip(position);
        for part in split_for_heals(fault, self.steps, position, self.node_count()) {
            self.skipped.push(HeldPart {
                index: SKIPPED,
                step,
                nodes: planned_nodes(&part, self.node_count()),
            });
        }
    }

    /// Waits until a fault is over, but only up to `limit` while another fault is held. A restarted
    /// node may not get ready while it is cut off, for example. The step that heals the cut comes
    /// later, so an unlimited wait would block it.
    pub(super) async fn await_end_of(&self, id: u64, step: &FaultStep, mut limit: Duration) {
        if self.held().next().is_none() {
            return self.stage.await_end(id).await;
        }
        // A kill is over only when its node has restarted, which takes time too.
        if step.kind().ends_processes() {
            limit += self.stage.recovery_limit();
        }
        // After a timeout, the end of the round waits for the rest.
        let _ = timeout(limit, self.stage.await_end(id)).await;
    }

    /// Hands consecutive timed faults to the nemesis together. `first` is the position of the
    /// first.
    pub(super) fn start_timed(&mut self, first: usize, group: &'a [Step]) -> Result<(), Miss> {
        let mut timed = Vec::new();
        for (position, step) in (first..).zip(group.iter().filter_map(Step::fault)) {
            timed.push((position, step, self.names.fault(step).map_err(Miss::Goal)?));
        }
        timed.sort_by_key(|(_, step, _)| step.at);

        let within = timed.iter().filter_map(|(_, step, _)| step.within).max();
        let faults = timed.iter().map(|(_, _, fault)| fault.clone()).collect();
        for (id, (position, step, fault)) in self.stage.start_timed(faults, within).zip(timed) {
            self.add_fault(id, position, step, fault);
        }
        Ok(())
    }

    fn add_fault(&mut self, id: u64, position: usize, step: &'a FaultStep, fault: ScheduledFault) {
        self.faults.push(StartedFault {
            id,
            position,
            step,
            fault,
            is_held: step.is_held(),
            began: Instant::now(),
        });
    }

    /// Takes a `heal` step: releases the held faults that `filter` selects.
    pub(super) fn heal(&mut self, filter: &FaultFilter) -> Result<(), Miss> {
        let mut parts = self.held_parts();
        parts.extend(self.skipped.iter().cloned());

        let healed = filter.find_healed(&parts, &self.names);
        for index in healed.map_err(Miss::Goal)? {
            if index != SKIPPED && self.faults[index].is_held {
                self.release(index);
            }
        }
        Ok(())
    }

    /// Lets the heal of one fault begin, without waiting for it. `heal` does this for each fault
    /// that a step selects.
    pub(super) fn release(&mut self, index: usize) {
        self.faults[index].is_held = false;
        self.stage.release(self.faults[index].id);
    }

    /// Heals all faults, and waits for them to end. A fault with a length lasts that long, unless
    /// the time of the run is over.
    pub(super) async fn heal_all(&mut self) -> Result<(), MissedStep> {
        // Release all held faults before waiting: a node may get ready only when the other faults
        // are healed too.
        for held in self.held_parts() {
            self.release(held.index);
        }

        // Wait for the faults that have a length. Cut one short if the round's deadline comes
        // first.
        let mut result = Ok(());
        for fault in self.faults.iter().filter(|it| !it.step.is_held()) {
            if let Err(miss) =
                run_until(self.stage.deadline(), self.stage.await_end(fault.id)).await
            {
                self.stage.release(fault.id);
                let position = fault.position;
                result = result.and(Err(MissedStep { position, miss }));
            }
        }

        for fault in &self.faults {
            self.stage.await_end(fault.id).await;
        }
        result
    }

    /// Fails if a required fault had no effect. Timed faults may get in each other's way, so one
    /// effect among them is enough.
    pub(super) fn require_effects(&self) -> Result<(), MissedStep> {
        let mut timed = self.faults.iter().filter(|it| it.is_timed());
        let has_timed_effect = timed.any(|it| self.has_effect(it.id));

        for fault in &self.faults {
            let is_excused = fault.step.order.is_optional || (fault.is_timed() && has_timed_effect);
            if let Some(report) = self.stage.report(fault.id)
                && !report.effective
                && !is_excused
            {
                return Err(MissedStep {
                    position: fault.position,
                    miss: self.stage.explain_no_effect(&report),
                });
            }
        }
        Ok(())
    }

    pub(super) fn has_effect(&self, id: u64) -> bool {
        self.stage.report(id).is_some_and(|it| it.effective)
    }

    pub(super) fn held(&self) -> impl Iterator<Item = &StartedFault<'a>> {
        self.faults.iter().filter(|it| it.is_held)
    }

    pub(super) fn held_parts(&self) -> Vec<HeldPart<'a>> {
        let held = self.faults.iter().enumerate().filter(|(_, it)| it.is_held);
        let parts = held.map(|(index, it)| HeldPart {
            index,
            step: it.step,
            nodes: planned_nodes(&it.fault, self.node_count()),
        });
        parts.collect()
    }

    /// Returns the nodes that are away now.
    ///
    /// A returning node does not count. Otherwise the step after a `heal` would find the node away
    /// or not, depending on how fast the heal is.
    pub(super) fn away(&self) -> Vec<Node> {
        // Only held and timed faults can be in place between two steps. Any other fault has been
        // healed by a `heal` step, or within its own step.
        let in_place = self.faults.iter().filter(|it| it.is_held || it.is_timed());
        let mut topology = self.topology_of(in_place);

        // Add the nodes that are down for any other reason.
        let all_nodes = self.order.nodes.iter();
        topology.down.extend(
            all_nodes.filter(|node| !self.stage.is_running(**node) && !self.is_returning(**node)),
        );
        topology.away(self.node_count())
    }

    /// Returns the nodes that stay away until a later step: those under held faults, and those that
    /// wait for their first `start`.
    pub(super) fn held_away(&self) -> Vec<Node> {
        let mut topology = self.topology_of(self.held());
        topology.down.extend(&self.unstarted);
        topology.away(self.node_count())
    }

    /// Returns the nodes that these faults keep down, and the links that they cut.
    fn topology_of<'f>(&self, faults: impl Iterator<Item = &'f StartedFault<'f>>) -> Topology {
        let mut topology = Topology::default();
        for it in faults {
            topology.add(
                &it.fault,
                &self.nodes_under(it.id),
                self.stage.links_cut_by(it.id),
            );
        }
        topology
    }

    /// Returns whether the script has healed a node's fault, but the node is not ready yet.
    pub(super) fn is_returning(&self, node: Node) -> bool {
        let mut healed = self
            .faults
            .iter()
            .filter(|it| !it.is_held && !it.is_timed());
        // `nodes_under` is empty once the nemesis has verified the heal.
        healed.any(|it| it.fault.fault.claims_nodes() && self.nodes_under(it.id).contains(&node))
    }

    /// Returns the nodes that a fault affects now. They come from the nemesis's report, because the
    /// nemesis may resolve a target such as `leader` itself, and may not have begun the fault.
    fn nodes_under(&self, id: u64) -> Vec<Node> {
        match self.stage.report(id) {
            Some(report) if report.outcome != Outcome::Skipped && !self.stage.has_ended(id) => {
                report
                    .targets
                    .iter()
                    .filter_map(|it| parse_node(it))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    pub(super) fn latest(&self, filter: &FaultFilter) -> &StartedFault<'a> {
        let latest = self.faults.iter().rfind(|it| filter.selects(it.step));
        // The dry run (`Outline`) has refused every script that lacks such a fault.
        latest.expect("the outline has found one")
    }
}

/// Polls a condition. Returns false if it is not met within the limit.
async fn await_true(limit: Duration, condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

/// Returns whether a fault has left out one of its targets. The nemesis leaves out the nodes that
/// are still under another fault.
fn has_spared_target(fault: &ScheduledFault, report: &FaultReport) -> bool {
    // The report of a kill, terminate, power loss or pause lists exactly the nodes that it has hit.
    let hits_each = ENDING_KINDS.contains(&fault.fault) || fault.fault == FaultKind::Pause;
    match &fault.targets {
        _ if report.outcome == Outcome::Skipped => true,
        Targets::Nodes(nodes) if hits_each => nodes
            .iter()
            .any(|it| !report.targets.contains(&node_name(*it))),
        _ => false,
    }
}
