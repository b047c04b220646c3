//! A healed cluster that a test of liveness can drive: it sends requests, and lets time pass.
//!
//! After its faults, a simulation heals some of the nodes, the *core*, and all others are gone.
//! Then it runs a series of tests, its *stages* (`mod.rs`). The first two let the cluster complete
//! an operation and finish its open work, after which the cluster is *settled*. Some later stages,
//! such as "a leader stays" and "memory does not grow", need many requests at times of their
//! choice. Each of these gets a `CalmCluster`: its own copy of the cluster, either as it was at the
//! heal, or settled.
//!
//! A simulation usually has only a few dozen operations, its *plan*, because their history is
//! checked. So a stage sends the same operations again and again, outside the history (`Repeats`).
//! The system's properties know nothing of these requests and could fail on their effects, so they
//! are not checked in the copy.
//!
//! A stage that does not get what it waits for has found a *stall*, a violation of liveness.

use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::simulate::clients::ClientLoad;
use crate::simulate::counts::Counts;
use crate::simulate::event_loop::{EventLoop, RunRecord};
use crate::simulate::repeats::Repeats;
use crate::simulate::rng::RngStream;
use crate::simulate::swarm::Micros;
use crate::simulate::world::SimCluster;

use super::answers::overdue_answer;
use super::stall::Stall;
use super::{LivenessPhase, core_or_all};

/// A copy of the healed cluster, without faults.
pub(super) struct CalmCluster<'a> {
    /// The options that all stages share.
    pub(super) liveness: &'a LivenessPhase<'a>,
    /// Runs the copy of the cluster, which is its `world`.
    pub(super) event_loop: EventLoop,
    /// The nodes that are healed.
    pub(super) core: Vec<NodeId>,
}

/// The reason why a stage ends early.
pub(super) enum StageEnd {
    /// The simulation was stopped from outside.
    Stopped,
    /// The stage cannot go on, but nothing is wrong. For example, a client waits for a lock, and
    /// the system says that it may.
    Excused,
    /// The stage has found a violation.
    Stalled(Box<Stall>),
}

pub(super) type StageResult<T = ()> = Result<T, StageEnd>;

impl<'a> CalmCluster<'a> {
    /// Copies the cluster `start` for one stage.
    pub(super) fn new(liveness: &'a LivenessPhase<'a>, start: &SimCluster) -> Self {
        Self::copy_of(liveness, start, Repeats::default())
    }

    /// Returns an independent copy.
    pub(super) fn fork(&mut self) -> Self {
        let repeats = self.event_loop.repeats().clone();
        Self::copy_of(self.liveness, &self.event_loop.world, repeats)
    }

    fn copy_of(
        liveness: &'a LivenessPhase<'a>,
        original: &SimCluster,
        mut repeats: Repeats,
    ) -> Self {
        // An *unjudged* copy checks no properties.
        let mut world = original.unjudged_fork();
        let core = core_or_all(&world, liveness.core);
        // `Repeats` also records each change of leader, so it must know who leads at the start.
        repeats.leaders = core.clone();
        repeats.leaders.retain(|node| world.leads(*node));

        let event_loop = liveness.begin(world, RngStream::Calm, ClientLoad::Repeats(repeats));
        CalmCluster {
            liveness,
            event_loop,
            core,
        }
    }

    /// The healed nodes that have not stopped for good.
    pub(super) fn live_nodes(&self) -> Vec<NodeId> {
        let running = self.event_loop.world.state.running();
        running.filter(|node| self.core.contains(node)).collect()
    }

    /// Returns whether the system promises that each node of this core answers every request.
    pub(super) fn must_answer(&self) -> bool {
        let world = &self.event_loop.world;
        world.model.system.must_answer(&world.state, &self.core)
    }

    /// Chooses a planned operation at random, if there is one.
    pub(super) fn draw_operation(&mut self) -> Option<usize> {
        let last = self.event_loop.world.model.plan.len().checked_sub(1)?;
        Some(self.event_loop.rng.between(0, last as u64) as usize)
    }

    /// The length of `count` election timeouts.
    pub(super) fn timeouts(&self, count: u64) -> Micros {
        count * self.event_loop.conditions.election_timeout
    }

    /// Lets time pass.
    pub(super) fn wait(&mut self, time: Micros) -> StageResult {
        let end = self.event_loop.now + time;
        // Go on until `end`, even if no request is open.
        self.event_loop.repeats().is_awaiting = false;
        self.run_until(end)?;
        self.event_loop.now = end;
        Ok(())
    }

    /// Waits until every request is answered. Fails if the time limit of the stage passes first.
    pub(super) fn await_answers(&mut self) -> StageResult {
        // Stop as soon as no request is open.
        self.event_loop.repeats().is_awaiting = true;
        self.run_until(self.event_loop.now + self.event_loop.conditions.duration)?;

        let Some(request) = self.event_loop.repeats().open.values().next().copied() else {
            return Ok(());
        };
        match overdue_answer(&self.event_loop, &self.core, request, "after the faults") {
            Some(stall) => Err(StageEnd::Stalled(stall.into())),
            // The system says that this client may wait forever.
            None => Err(StageEnd::Excused),
        }
    }

    fn run_until(&mut self, end: Micros) -> StageResult {
        let steps_max = u64::MAX;
        if !self
            .event_loop
            .run_until(steps_max, end, self.liveness.stopped)
        {
            return Err(StageEnd::Stopped);
        }
        // No property is checked in the copy, so the only possible violation is that a node has
        // panicked.
        match self.event_loop.world.broken.clone() {
            Some(violation) => Err(self.stalled(violation, None)),
            None => Ok(()),
        }
    }

    /// Ends the stage, and adds its counts to those of the simulation. Returns:
    ///
    /// - `None` if the simulation was stopped from outside.
    /// - `Some(None)` if the stage has passed, or is excused.
    /// - `Some(Some(stall))` otherwise. The stage's events are then added to `record`, so that the
    ///   user can read how the stall came about.
    ///
    /// `is_from_heal` is true if this is a copy of the cluster at the heal, not of the settled one.
    pub(super) fn finish(
        self,
        result: StageResult,
        is_from_heal: bool,
        counts: &mut Counts,
        record: &mut RunRecord,
    ) -> Option<Option<Stall>> {
        counts.add_loop(&self.event_loop.counts);
        let stall = match result {
            Ok(()) | Err(StageEnd::Excused) => return Some(None),
            Err(StageEnd::Stopped) => return None,
            Err(StageEnd::Stalled(stall)) => stall,
        };

        if let Some(lines) = &mut record.lines {
            // `record` has the events between the heal and the settled cluster. They did not happen
            // to a copy from the heal.
            if is_from_heal {
                lines.clear();
            }
            lines.extend(self.event_loop.record.lines.unwrap_or_default());
        }
        Some(Some(*stall))
    }

    /// Ends the stage with a violation. `node` is the one that is stuck, if that is known.
    pub(super) fn stalled(&self, violation: Violation, node: Option<NodeId>) -> StageEnd {
        StageEnd::Stalled(Stall::new(&self.event_loop, violation, node).into())
    }
}
