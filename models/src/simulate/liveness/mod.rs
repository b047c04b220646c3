//! The liveness phase of a simulation: checks that the cluster recovers once all faults have ended.
//!
//! A simulation has several such phases (`seed.rs`). The earlier ones interrupt the faults, and run
//! on a copy of the cluster, because a later restart could unblock a stuck cluster and hide the
//! bug. The *last* one follows all faults.
//!
//! At the *heal*, the faults end for a *core* of the nodes, and all other nodes are gone. The phase
//! then runs a series of *stages*. Each tests one property within its own limit of virtual time. A
//! stage that runs out of time has found a *stall*, which ends the phase.
//!
//! The first two stages run one after the other, and leave the *settled* cluster, which has no work
//! left. Each later stage runs on its own copy, so they do not disturb each other. In the order of
//! execution:
//!
//! | stage | property | begins | phases | file |
//! |---|---|---|---|---|
//! | the core completes an operation | `PROGRESS` | at the heal | all | `progress.rs` |
//! | all open work is finished | `LEFT_BEHIND` | after that | all | `progress.rs` |
//! | the final state is right, with all nodes back | the system's own | at the heal | all | `ends.rs` |
//! | requests from the time of faults are answered | `IS_ANSWERED` | at the heal | all | `answers.rs` |
//! | each node answers a new request | `IS_ANSWERED` | at the heal, and again when settled | thorough | `answers.rs` |
//! | a leader stays | `LEADER_STAYS` | when settled | thorough | `leaders.rs` |
//! | a node's state does not grow | `STATE_IS_BOUNDED` | when settled | thorough | `leaks.rs` |
//! | a node that has lost its data serves no client | `SERVES_NOBODY` | when settled | thorough | `lone_node.rs` |
//! | peers refuse a restored backup | `BACKUP_IS_REFUSED` | when settled | thorough | `wrong_folders.rs` |
//! | a node returns after a mistyped folder | `TYPO_IS_FORGIVEN` | when settled | thorough | `wrong_folders.rs` |
//! | a majority takes a write in a partial partition | `TAKES_WRITES` | at the heal, or when settled | last | `partial.rs` |
//!
//! The stages marked *thorough* take a few times as long as the rest of a simulation, so only the
//! last phase of some simulations has them. They send their own requests, on a `CalmCluster`: a
//! copy of the cluster without faults.
//!
//! After a violation, the simulator *shortens* the counterexample. It leaves out steps before the
//! heal, and repeats this phase to see whether the violation remains.

mod answers;
mod calm;
mod ends;
mod folder_cluster;
mod judged;
mod leaders;
mod leaks;
mod lone_node;
mod partial;
mod progress;
mod stall;
mod wrong_folders;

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
pub(super) use self::wrong_folders::{BACKUP_IS_REFUSED, TYPO_IS_FORGIVEN};
use super::clients::ClientLoad;
use super::event_loop::EventLoop;
use super::rng::{RngStream, SimRng};
use super::seed::Keeping;
use super::swarm::SwarmConfig;
use super::world::SimCluster;

/// The settings of the liveness phase. With these, its course depends only on the state at the
/// heal, so it can be repeated for each shorter counterexample.
pub(super) struct LivenessPhase<'a> {
    pub(super) seed: u64,
    /// The delays and faults of the simulation. Each stage derives its own from them, without
    /// faults.
    pub(super) conditions: &'a SwarmConfig,
    /// The nodes that are healed, and must make progress. Empty if the system promises no progress
    /// at all. All nodes are then healed, for the other stages.
    pub(super) core: &'a [NodeId],
    /// The kind of record that the phase keeps of its steps, such as none or a line for each.
    pub(super) keeping: Keeping,
    pub(super) is_thorough: bool,
    /// True if this is the last liveness phase of its simulation.
    pub(super) is_last: bool,
    /// The violated property, while its counterexample is shortened. The phase then runs after each
    /// shorter candidate, so it skips the stages that cannot find this violation.
    pub(super) shortened_property: Option<&'static str>,
    /// Returns true once the simulation must stop without a result.
    pub(super) stopped: &'a dyn Fn() -> bool,
}

/// The result of some stages: the event loop, which has their counts and their record of steps, and
/// the stall, if any. A violated invariant is instead in the loop's cluster, as
/// `world.broken`.
pub(super) type LivenessResult = (EventLoop, Option<Stall>);

/// A stage of a thorough phase.
type CalmStage = fn(&mut CalmCluster<'_>) -> StageResult;

impl LivenessPhase<'_> {
    /// Runs the stages until one fails. Returns `None` if the simulation was stopped.
    pub(super) fn run(&self, world: SimCluster) -> Option<LivenessResult> {
        // Later stages start again from the state at the heal.
        let at_heal = world.fork();
        let (mut settled, stall) = self.serve_and_settle(world)?;
        if settled.world.broken.is_some() || stall.is_some() {
            return Some((settled, stall));
        }

        let properties = &at_heal.model.properties;
        if properties.iter().any(|it| self.judges_end(it)) {
            let (mut ended, stall) = self.await_end(at_heal.fork())?;
            if ended.world.broken.is_some() || stall.is_some() {
                ended.counts.add_loop(&settled.counts);
                return Some((ended, stall));
            }
            settled.counts.add_loop(&ended.counts);
        }

        if self.must_await_answers(&at_heal, &settled.world) {
            let (mut waited, stall) = self.await_owed_answers(at_heal.fork())?;
            if waited.world.broken.is_some() || stall.is_some() {
                waited.counts.add_loop(&settled.counts);
                return Some((waited, stall));
            }
            settled.counts.add_loop(&waited.counts);
        }

        if self.is_thorough {
            let (with_counts, stall) = self.run_calm_stages(&at_heal, settled)?;
            // `world.broken` needs no test here. These stages leave the settled cluster unchanged.
            // Their copies check no invariants, and they report a node's panic as a stall.
            if stall.is_some() {
                return Some((with_counts, stall));
            }
            settled = with_counts;
        }
        self.run_partial_partition(&at_heal, settled)
    }

    /// Runs the stages of a thorough phase, each on its own copy of the cluster.
    fn run_calm_stages(
        &self,
        at_heal: &SimCluster,
        mut settled: EventLoop,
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
            (
                BACKUP_IS_REFUSED,
                &settled.world,
                wrong_folders::restore_backup,
            ),
            (
                TYPO_IS_FORGIVEN,
                &settled.world,
                wrong_folders::mistype_folder,
            ),
        ];
        // While a counterexample is shortened, run only the stage for its property. For `PROGRESS`,
        // `LEFT_BEHIND` and `TAKES_WRITES`, that stage is not a thorough one, so none runs here.
        // For a missing response or a panic, all stages run, because each of them can find those.
        if let Some(
            only @ (PROGRESS | LEFT_BEHIND | LEADER_STAYS | STATE_IS_BOUNDED | TAKES_WRITES
            | SERVES_NOBODY | BACKUP_IS_REFUSED | TYPO_IS_FORGIVEN),
        ) = self.shortened_property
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

    /// Starts the event loop of a stage, without faults. The nodes that were not healed are gone.
    /// `load` says what the clients do.
    fn begin(&self, world: SimCluster, stream: RngStream, load: ClientLoad) -> EventLoop {
        let unhealed_nodes = self.unhealed_nodes(&world);
        let rng = SimRng::new(self.seed, stream);
        let conditions = self
            .conditions
            .fault_free(world.model.system.longest_wait());
        let mut event_loop = EventLoop::new(world, conditions, rng, load);
        for node in unhealed_nodes {
            event_loop.faults.mark_gone(node);
        }
        event_loop.record = self.keeping.empty_record();
        event_loop
    }

    /// Returns the nodes that are not healed.
    fn unhealed_nodes(&self, world: &SimCluster) -> Vec<NodeId> {
        let healed = core_or_all(world, self.core);
        let all = world.state.nodes();
        all.filter(|node| !healed.contains(node)).collect()
    }
}

/// The nodes that are healed: the core, or all nodes if it is empty.
pub(super) fn core_or_all(world: &SimCluster, core: &[NodeId]) -> Vec<NodeId> {
    let all = world.state.nodes();
    all.filter(|node| core.is_empty() || core.contains(node))
        .collect()
}
