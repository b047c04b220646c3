//! Checks that a connected majority takes writes while the other nodes run and keep some of their
//! links.
//!
//! Such a node can do more harm than one that is down: it may keep a follower from voting, or win
//! votes that it cannot use. Links are cut in both directions, and mostly the leader is outside the
//! majority.
//!
//! To test liveness, a simulation heals its cluster and runs a `LivenessPhase`, which consists of
//! several *stages*. This is the last stage. It runs on a `CalmCluster`, a copy of the healed
//! cluster:
//!
//! 1. Cut the links, and wait until the nodes have noticed.
//! 2. Send a write again and again, until it succeeds.
//! 3. Wait a few more timeouts, and require another write.
//!
//! Each write gets ten times the time limit of the other stages. So a *stall*, a write that never
//! succeeds, means that the cluster is blocked and not only slow.
//!
//! The stage repeats one of the simulation's planned writes. These requests stay outside the
//! history, so only the arrival of a successful response counts. `repeats()` keeps track of them:
//! it has the open requests, a flag for any success, and the present leaders.

use std::time::Duration;

use tribunal_machine::NodeId;
use tribunal_machine::quorum::majority;

use crate::checking::judge::NO_PANIC;
use crate::definition::system::{TAKES_WRITES, Violation};
use crate::simulate::event_loop::EventLoop;
use crate::simulate::rng::{RngStream, SimRng};
use crate::simulate::swarm::Micros;
use crate::simulate::world::SimCluster;

use super::calm::{CalmCluster, StageEnd, StageResult};
use super::stall::names_of;
use super::{LivenessPhase, LivenessResult};

/// The name and the description of the goal that counts the simulations with this stage.
pub(super) const PARTITIONED: (&str, &str) = (
    "a partial partition is survived",
    "after the faults, two writes complete while a minority keeps only some of its links",
);

/// The share of the simulations with an odd number of nodes that have this stage. All with an even
/// number have it: they are rare, and only there can half of the nodes block the others.
const ODD_SIZE_PERMILLE: u64 = 250;

/// The share of the stages that begin at the heal, where logs differ and nodes still compete.
const FROM_HEAL_PERMILLE: u64 = 250;

/// The share of the stages whose majority lacks the leader. A leader outside it does the most harm.
const WITHOUT_LEADER_PERMILLE: u64 = 750;

/// The number of election timeouts before the first write. By then, every node that misses its
/// leader has acted.
const TIMEOUTS_BEFORE_FIRST_WRITE: u64 = 2;

/// The number of election timeouts before the second write. A cluster may take one write, and block
/// only when the other nodes have timed out again.
const TIMEOUTS_BEFORE_SECOND_WRITE: u64 = 4;

/// The number of requests in one election timeout. A rival outside the majority can depose each
/// leader at its next timeout. A write must get through in between, so requests come more often
/// than that.
const REQUESTS_PER_TIMEOUT: u64 = 4;

/// The number of election timeouts after which clients give up their open requests.
const TIMEOUTS_UNTIL_CLIENTS_GIVE_UP: u64 = 8;

/// The factor on the usual time limit, since a protocol may need luck with its timers to get past a
/// rival.
const TIME_LIMIT_FACTOR: u64 = 10;

impl LivenessPhase<'_> {
    /// Runs the stage, if this simulation has it. It starts from a copy of either `at_heal`, the
    /// cluster when the faults end, or `settled`, the cluster after it has finished its work.
    ///
    /// Returns `settled`, with the stall if there is one. Returns `None` if the simulation was
    /// stopped.
    pub(super) fn run_partial_partition(
        &self,
        at_heal: &SimCluster,
        mut settled: EventLoop,
    ) -> Option<LivenessResult> {
        let rng = &mut SimRng::new(self.seed, RngStream::Links);
        if !self.has_partial_partition(at_heal, rng) {
            return Some((settled, None));
        }

        let is_from_heal = rng.chance(FROM_HEAL_PERMILLE);
        let start = if is_from_heal {
            at_heal
        } else {
            &settled.world
        };
        // The other stages heal only the nodes in `core`. This one needs all, for which an empty
        // list stands.
        let all_healed = LivenessPhase { core: &[], ..*self };
        let mut calm = CalmCluster::new(&all_healed, start);

        let result = PartialPartition::draw(&mut calm, rng).await_writes(&mut calm);
        let stall = calm.finish(
            result,
            is_from_heal,
            &mut settled.counts,
            &mut settled.record,
        )?;
        Some((settled, stall))
    }

    fn has_partial_partition(&self, world: &SimCluster, rng: &mut SimRng) -> bool {
        let size = world.state.size();
        // While a counterexample is shortened, the stage is needed only if it can find that
        // violation.
        let is_wanted = matches!(
            self.shortened_property,
            None | Some(TAKES_WRITES | NO_PANIC)
        );
        // The system's promise may not hold with unusual settings. Two nodes have no minority.
        let is_promised = world.model.system.survives_partial_partitions()
            && !self.conditions.has_unusual_settings
            && majority(size) < size;
        // A simulation may also interrupt its faults for a liveness phase. Only the phase after the
        // last fault has this stage.
        self.is_last
            && is_wanted
            && is_promised
            && (size.is_multiple_of(2) || rng.chance(ODD_SIZE_PERMILLE))
    }
}

/// A connected majority, and the links that the other nodes have lost.
struct PartialPartition {
    /// The majority whose nodes all reach each other.
    connected: Vec<NodeId>,
    /// The links that are cut. Each has an *outsider*, a node outside the majority, at its first
    /// end.
    cut: Vec<(NodeId, NodeId)>,
}

impl PartialPartition {
    fn draw(calm: &mut CalmCluster<'_>, rng: &mut SimRng) -> Self {
        let all: Vec<NodeId> = calm.event_loop.world.state.nodes().collect();
        let mut candidates = calm.live_nodes();
        if rng.chance(WITHOUT_LEADER_PERMILLE) {
            let leader = calm.event_loop.repeats().leaders.last();
            candidates.retain(|node| Some(node) != leader);
        }
        let connected = rng.sample(candidates, majority(all.len()));

        let mut cut = Vec::new();
        for &outsider in all.iter().filter(|node| !connected.contains(node)) {
            // Consider each link once, including the links between two outsiders.
            let mut peers = all.clone();
            peers.retain(|peer| connected.contains(peer) || *peer > outsider);

            // Keeping a single link is the hardest case, so at least half of the outsiders do.
            let all_but_one = peers.len().saturating_sub(1);
            let some = rng.between(1, all_but_one as u64) as usize;
            let count = rng.one_of(&[all_but_one, some]);
            let cut_off = rng.sample(peers, count);
            cut.extend(cut_off.iter().map(|peer| (outsider, *peer)));
        }
        PartialPartition { connected, cut }
    }

    /// Cuts the links in `calm`, a copy of the healed cluster, and waits for two writes.
    fn await_writes(&self, calm: &mut CalmCluster<'_>) -> StageResult {
        self.require_promise(calm)?;
        // The plan lists the simulation's operations, and any write among them will do. Without
        // one, there is nothing to test.
        let plan = &calm.event_loop.world.model.plan;
        let write_index = plan.iter().rposition(|operation| !operation.read);
        let write_index = write_index.ok_or(StageEnd::Excused)?;

        for (one, other) in &self.cut {
            calm.event_loop.faults.sever(*one, *other);
        }
        calm.event_loop.record_line(&self.describe());
        for timeouts in [TIMEOUTS_BEFORE_FIRST_WRITE, TIMEOUTS_BEFORE_SECOND_WRITE] {
            calm.wait(calm.timeouts(timeouts))?;
            self.await_write(calm, write_index)?;
        }

        calm.event_loop.counts.reach(PARTITIONED);
        Ok(())
    }

    /// Sends the planned write with this index again and again, until it succeeds or the time is
    /// up.
    fn await_write(&self, calm: &mut CalmCluster<'_>, write_index: usize) -> StageResult {
        calm.event_loop.repeats().has_succeeded = false;
        let limit = time_limit(calm);
        let pause = calm.timeouts(1) / REQUESTS_PER_TIMEOUT;
        for attempt in 0..limit / pause {
            if attempt.is_multiple_of(TIMEOUTS_UNTIL_CLIENTS_GIVE_UP * REQUESTS_PER_TIMEOUT) {
                calm.event_loop.repeats().open.clear();
            }
            self.request(calm, write_index);
            calm.wait(pause)?;

            if calm.event_loop.repeats().has_succeeded {
                return Ok(());
            }
        }

        // The other nodes may have completed a membership change meanwhile.
        self.require_promise(calm)?;
        let why = format!(
            "{}, but no write succeeds within {:?} of virtual time",
            self.describe(),
            Duration::from_micros(limit)
        );
        Err(calm.stalled(Violation::new(TAKES_WRITES, why), None))
    }

    /// Ends the stage without a result (`Excused`) unless the system promises progress for this
    /// majority.
    fn require_promise(&self, calm: &CalmCluster<'_>) -> StageResult {
        let world = &calm.event_loop.world;
        if !world
            .model
            .system
            .must_progress(&world.state, &self.connected)
        {
            return Err(StageEnd::Excused);
        }
        Ok(())
    }

    /// Sends the write to each leader, even one outside the majority, which may still reach a
    /// quorum. Without leaders, asks a random node of the majority.
    fn request(&self, calm: &mut CalmCluster<'_>, write_index: usize) {
        let live = calm.live_nodes();
        let mut nodes = calm.event_loop.repeats().leaders.clone();
        nodes.retain(|node| live.contains(node));
        if nodes.is_empty() {
            nodes.extend(calm.event_loop.rng.pick(&self.connected));
        }

        for node in nodes {
            // Keep at most one request open at each node.
            let mut open = calm.event_loop.repeats().open.values();
            if open.all(|(_, asked)| *asked != node) {
                calm.event_loop.repeat(write_index, node);
            }
        }
    }

    fn describe(&self) -> String {
        let links = self.cut.iter().map(|(one, other)| format!("{one}-{other}"));
        format!(
            "{} are up and connected, and the others run without the links {}",
            names_of(&self.connected),
            Vec::from_iter(links).join(", ")
        )
    }
}

/// Returns the time for one write. While a counterexample is shortened, the stage runs for each
/// shorter candidate. The stall is known by then, so the usual limit will do.
fn time_limit(calm: &CalmCluster<'_>) -> Micros {
    match calm.liveness.shortened_property {
        Some(TAKES_WRITES) => calm.event_loop.conditions.duration,
        _ => calm.event_loop.conditions.duration * TIME_LIMIT_FACTOR,
    }
}
