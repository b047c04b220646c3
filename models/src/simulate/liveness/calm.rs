//! The cluster on which a stage of the liveness phase runs: a copy of the healed cluster, with
//! clients that the stage directs.

use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::simulate::clients::ClientLoad;
use crate::simulate::counts::Counts;
use crate::simulate::phase::{RunRecord, SimPhase};
use crate::simulate::repeats::Repeats;
use crate::simulate::rng::RngStream;
use crate::simulate::swarm::Micros;
use crate::simulate::world::SimCluster;

use super::answers::overdue_answer;
use super::stall::Stall;
use super::{LivenessPhase, core_or_all};

/// A copy of the healed cluster, without faults.
pub(super) struct CalmCluster<'a> {
    pub(super) liveness: &'a LivenessPhase<'a>,
    pub(super) phase: SimPhase,
    /// The nodes that are healed.
    pub(super) core: Vec<NodeId>,
}

/// The reason why a stage ends early.
pub(super) enum StageEnd {
    /// The simulation was stopped from outside.
    Stopped,
    /// A client waits, and is allowed to. The stage cannot judge anything.
    Excused,
    /// The stage has found a violation.
    Stalled(Box<Stall>),
}

pub(super) type StageResult<T = ()> = Result<T, StageEnd>;

impl<'a> CalmCluster<'a> {
    pub(super) fn new(liveness: &'a LivenessPhase<'a>, start: &SimCluster) -> Self {
        // `Repeats` are clients that repeat operations outside the history, and record the results.
        Self::with_clients(liveness, start, Repeats::default())
    }

    /// Returns an independent copy.
    pub(super) fn fork(&mut self) -> Self {
        let clients = self.phase.repeats().clone();
        Self::with_clients(self.liveness, &self.phase.world, clients)
    }

    fn with_clients(
        liveness: &'a LivenessPhase<'a>,
        of: &SimCluster,
        mut clients: Repeats,
    ) -> Self {
        // Properties know only the planned operations, so this copy does not check them.
        let mut world = of.unjudged_fork();
        let core = core_or_all(&world, liveness.core);
        clients.leaders = core.clone();
        clients.leaders.retain(|node| world.leads(*node));

        let phase = liveness.begin(world, RngStream::Calm, ClientLoad::Repeats(clients));
        CalmCluster {
            liveness,
            phase,
            core,
        }
    }

    /// The healed nodes that have not stopped for good.
    pub(super) fn live_nodes(&self) -> Vec<NodeId> {
        let running = self.phase.world.state.running();
        running.filter(|node| self.core.contains(node)).collect()
    }

    pub(super) fn must_answer(&self) -> bool {
        let world = &self.phase.world;
        world.model.system.must_answer(&world.state, &self.core)
    }

    /// Chooses a planned operation at random, if there is one.
    pub(super) fn draw_operation(&mut self) -> Option<usize> {
        let last = self.phase.world.model.plan.len().checked_sub(1)?;
        Some(self.phase.rng.between(0, last as u64) as usize)
    }

    /// The length of `count` election timeouts.
    pub(super) fn timeouts(&self, count: u64) -> Micros {
        count * self.phase.conditions.election
    }

    /// Lets time pass.
    pub(super) fn wait(&mut self, time: Micros) -> StageResult {
        let end = self.phase.now + time;
        self.phase.repeats().is_awaiting = false;
        self.run_until(end)?;
        self.phase.now = end;
        Ok(())
    }

    /// Waits until every request is answered.
    pub(super) fn await_answers(&mut self) -> StageResult {
        self.phase.repeats().is_awaiting = true;
        self.run_until(self.phase.now + self.phase.conditions.duration)?;

        let Some(request) = self.phase.repeats().open.values().next().copied() else {
            return Ok(());
        };
        let stall = overdue_answer(&self.phase, &self.core, request, "after the faults");
        Err(stall.map_or(StageEnd::Excused, |stall| StageEnd::Stalled(stall.into())))
    }

    fn run_until(&mut self, end: Micros) -> StageResult {
        if !self.phase.run_until(u64::MAX, end, self.liveness.stopped) {
            return Err(StageEnd::Stopped);
        }
        // The copy's invariants are not judged, so a violation here is a panic.
        match self.phase.world.broken.clone() {
            Some(panic) => Err(self.stalled(panic, None)),
            None => Ok(()),
        }
    }

    /// Adds a stage to the counts and the record of its phase, and returns its stall, if any. The
    /// outer `None` means that the stage was stopped.
    pub(super) fn finish(
        self,
        result: StageResult,
        is_from_heal: bool,
        counts: &mut Counts,
        record: &mut RunRecord,
    ) -> Option<Option<Stall>> {
        counts.add_phase(&self.phase.counts);
        let stall = match result {
            Ok(()) | Err(StageEnd::Excused) => return Some(None),
            Err(StageEnd::Stopped) => return None,
            Err(StageEnd::Stalled(stall)) => stall,
        };

        if let Some(lines) = &mut record.lines {
            // A stage that begins at the heal branches off before the recorded events, so they are
            // not part of its path.
            if is_from_heal {
                lines.clear();
            }
            lines.extend(self.phase.record.lines.unwrap_or_default());
        }
        Some(Some(*stall))
    }

    pub(super) fn stalled(&self, violation: Violation, node: Option<NodeId>) -> StageEnd {
        StageEnd::Stalled(Stall::new(&self.phase, violation, node).into())
    }
}
