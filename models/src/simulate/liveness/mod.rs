//! The liveness phase of a simulation: checks what must happen once all faults have ended. The
//! *core* is the set of nodes that are healed, and a *stall* is a failure to make progress.
//!
//! The phase has stages, each with its own bound of virtual time. All but the first two run on a
//! copy of the cluster, so they do not disturb each other. Only a thorough phase has the last four
//! of the table. The partial partition, which any phase may have, runs after all others.
//!
//! | stage | begins | file |
//! |---|---|---|
//! | the core completes an operation | at the heal | `progress.rs` |
//! | nothing is left behind, while the other nodes run without links | after that | `progress.rs` |
//! | the properties of the end hold, with all nodes back | at the heal | `ends.rs` |
//! | requests from the time of faults are answered | at the heal | `answers.rs` |
//! | a majority takes a write in a partial partition | at the heal, or in the settled cluster | `partial.rs` |
//! | each node answers a new request | at the heal, and in the settled cluster | `answers.rs` |
//! | a leader stays | in the settled cluster | `leaders.rs` |
//! | a node's state does not grow | in the settled cluster | `leaks.rs` |
//! | a node without its folder serves no client | in the settled cluster | `lone_node.rs` |

mod answers;
mod calm;
mod ends;
mod judged;
mod leaders;
mod leaks;
mod lone_node;
mod partial;
mod progress;
mod stall;

use tribunal_machine::NodeId;

use crate::definition::system::{
    IS_ANSWERED, LEADER_STAYS, LEFT_BEHIND, STATE_IS_BOUNDED, TAKES_WRITES,
};

use self::calm::{CalmCluster, StageResult};
pub use self::judged::JudgedSeeds;
pub(super) use self::judged::{UNJUDGED_HISTORY, add_tallies, is_untested, judged_seeds};
pub(super) use self::lone_node::SERVES_NOBODY;
pub use self::progress::PROGRESS;
use self::stall::Stall;
use super::clients::ClientLoad;
use super::phase::SimPhase;
use super::rng::{RngStream, SimRng};
use super::seed::Keeping;
use super::swarm::SwarmConfig;
use super::world::SimCluster;

/// The liveness phase. It depends only on its first state, so shortening can repeat it.
pub(super) struct LivenessPhase<'a> {
    pub(super) seed: u64,
    pub(super) conditions: &'a SwarmConfig,
    /// The nodes that must make progress; empty if even all nodes need not.
    pub(super) core: &'a [NodeId],
    /// The kind of record that the phase keeps of its steps.
    pub(super) keeping: Keeping,
    /// True if the phase includes the stages whose clients repeat operations.
    pub(super) is_thorough: bool,
    /// True if the phase follows the whole *safety phase*, in which faults are injected, and not
    /// only a part of it. Only such a phase tests a partial partition.
    pub(super) is_last: bool,
    /// The property whose path is being shortened. The stages of other properties are left out.
    pub(super) only: Option<&'static str>,
    pub(super) stopped: &'a dyn Fn() -> bool,
}

/// The phase at its end, and its stall, if any. A violated invariant is in the phase's cluster
/// instead.
pub(super) type LivenessResult = (SimPhase, Option<Stall>);

/// A stage whose clients repeat operations.
type CalmStage = fn(&mut CalmCluster<'_>) -> StageResult;

impl LivenessPhase<'_> {
    /// Runs the stages until one fails. Returns `None` if the simulation was stopped.
    pub(super) fn run(&self, world: SimCluster) -> Option<LivenessResult> {
        // Later stages start again from the state at the heal.
        let at_heal = world.fork();
        let (mut phase, stall) = self.serve_and_settle(world)?;
        if phase.world.broken.is_some() || stall.is_some() {
            return Some((phase, stall));
        }

        if at_heal
            .model
            .properties
            .iter()
            .any(|it| self.judges_end(it))
        {
            let (mut ended, stall) = self.await_end(at_heal.fork())?;
            if ended.world.broken.is_some() || stall.is_some() {
                ended.counts.add_phase(&phase.counts);
                return Some((ended, stall));
            }
            phase.counts.add_phase(&ended.counts);
        }

        if self.must_await_answers(&at_heal, &phase.world) {
            let (mut waited, stall) = self.await_owed_answers(at_heal.fork())?;
            if waited.world.broken.is_some() || stall.is_some() {
                waited.counts.add_phase(&phase.counts);
                return Some((waited, stall));
            }
            phase.counts.add_phase(&waited.counts);
        }

        if self.is_thorough {
            let (settled, stall) = self.run_calm_stages(&at_heal, phase)?;
            if stall.is_some() {
                return Some((settled, stall));
            }
            phase = settled;
        }
        self.run_partial_partition(&at_heal, phase)
    }

    /// Runs the stages whose clients repeat operations, each on its own copy of the cluster.
    fn run_calm_stages(
        &self,
        at_heal: &SimCluster,
        mut settled: SimPhase,
    ) -> Option<LivenessResult> {
        let mut stages: Vec<(&str, &SimCluster, CalmStage)> = vec![
            (IS_ANSWERED, at_heal, answers::ask_each_node),
            (IS_ANSWERED, &settled.world, answers::ask_each_node),
            (LEADER_STAYS, &settled.world, leaders::watch_leaders),
            (STATE_IS_BOUNDED, &settled.world, leaks::measure_a_node),
            (
                SERVES_NOBODY,
                &settled.world,
                lone_node::ask_node_without_folder,
            ),
        ];
        // Any stage can find a missing response or a panic, so only other properties can skip
        // stages.
        if let Some(
            only @ (PROGRESS | LEFT_BEHIND | LEADER_STAYS | STATE_IS_BOUNDED | TAKES_WRITES
            | SERVES_NOBODY),
        ) = self.only
        {
            stages.retain(|(property, ..)| *property == only);
        }

        for (_, start, stage) in stages {
            let mut calm = CalmCluster::new(self, start);
            let result = stage(&mut calm);
            let is_from_heal = std::ptr::eq(start, at_heal);
            let (counts, record) = (&mut settled.counts, &mut settled.record);
            if let Some(stall) = calm.finish(result, is_from_heal, counts, record)? {
                return Some((settled, Some(stall)));
            }
        }
        Some((settled, None))
    }

    /// Starts a phase without faults, in which the nodes that were not healed are gone.
    fn begin(&self, world: SimCluster, stream: RngStream, load: ClientLoad) -> SimPhase {
        let others = self.others(&world);
        let rng = SimRng::new(self.seed, stream);
        let conditions = self
            .conditions
            .fault_free(world.model.system.longest_wait());
        let mut phase = SimPhase::new(world, conditions, rng, load);
        for node in others {
            // Take the node out of the cluster for good.
            phase.faults.remove(node);
        }
        phase.record = self.keeping.empty_record();
        phase
    }

    /// Returns the nodes that are not healed.
    fn others(&self, world: &SimCluster) -> Vec<NodeId> {
        let healed = core_or_all(world, self.core);
        let all = world.state.nodes();
        all.filter(|node| !healed.contains(node)).collect()
    }
}

/// The nodes that are healed. If no core must make progress, all nodes can still settle.
pub(super) fn core_or_all(world: &SimCluster, core: &[NodeId]) -> Vec<NodeId> {
    let all = world.state.nodes();
    all.filter(|node| core.is_empty() || core.contains(node))
        .collect()
}
