//! One seed: a safety phase, then a liveness phase.
//!
//! In the safety phase, all faults that the seed drew may happen. Then a core of the nodes is
//! healed: its nodes recover, and its messages are fast and never lost. All other nodes are gone
//! for good. The core must complete an operation within a bound of virtual time. Healing all nodes
//! would hide the effects of permanent faults (TigerBeetle's simulator has the same two phases).

use std::collections::BTreeSet;

use tribunal_machine::machine::{Channel, NodeId};
use tribunal_machine::quorum::majority;

use crate::check::{CheckError, NODES_MAX, known_bug};
use crate::coverage::ActionKind;
use crate::dyn_system::SystemSpec;
use crate::shared::content_hash;
use crate::system::Violation;

use super::counts::Counts;
use super::phase::{ClientLoad, SimPhase};
use super::rng::{RngStream, SimRng};
use super::swarm::{Fault, SwarmConfig};
use super::world::{SimChoice, SimCluster};

/// A healed core of the nodes completes an operation.
pub const PROGRESS: &str = "A Healed Core Makes Progress";

pub(super) struct SeedOutcome {
    pub(super) counts: Counts,
    pub(super) digest: u64,
    pub(super) broken: Option<Violation>,
    /// The choices before the violation, or before the liveness phase if that failed.
    pub(super) taken: Vec<SimChoice>,
    pub(super) conditions: SwarmConfig,
    pub(super) core: Vec<NodeId>,
    pub(super) lines: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) struct SimSetup<'a> {
    pub(super) outline: &'a SystemSpec,
    pub(super) fixed: &'a [(&'static str, u8)],
    pub(super) bug: Option<&'static str>,
    /// The faults that may strike, unless all that the system has.
    pub(super) faults: Option<&'a [Fault]>,
    pub(super) trace: bool,
}

impl<'a> SimSetup<'a> {
    pub(super) fn new(
        outline: &'a SystemSpec,
        faults: Option<&'a [Fault]>,
        fixed: &'a [(&'static str, u8)],
        bug: Option<&str>,
    ) -> Result<Self, CheckError> {
        Ok(SimSetup {
            outline,
            fixed,
            bug: known_bug(bug, outline.name, (outline.bugs)())?,
            faults,
            trace: false,
        })
    }
}

pub(super) fn run(
    setup: SimSetup<'_>,
    seed: u64,
    stopped: &dyn Fn() -> bool,
) -> Option<SeedOutcome> {
    let mut rng = SimRng::new(seed, RngStream::Conditions);
    let mut conditions = SwarmConfig::draw(setup, seed, &mut rng, &enabled_faults(setup));
    let world = SimCluster::new(setup.outline, &conditions.bounds, setup.bug);
    if world.is_lossless() {
        conditions.lost = 0;
    }
    let reserved = conditions.reserved;
    let rng = SimRng::new(seed, RngStream::Safety);
    let mut safety = SimPhase::new(
        world,
        conditions.clone(),
        rng,
        ClientLoad::Drawn { reserved },
    );
    safety.lines = setup.trace.then(Vec::new);
    if !safety.run_to_end(stopped) {
        return None;
    }
    // Formatting takes longer than a step, so test it once per seed.
    let world = &mut safety.world;
    world.broken = world.broken.take().or_else(|| world.format_panic());
    let mut core = Vec::new();
    if safety.world.broken.is_none() {
        core = draw_core(&safety.world, &mut SimRng::new(seed, RngStream::Core));
        safety.heal(&core);
    }
    let mut outcome = SeedOutcome {
        counts: safety.counts,
        digest: safety.digest,
        broken: safety.world.broken.take(),
        taken: safety.taken,
        conditions,
        core,
        lines: safety.lines.unwrap_or_default(),
    };
    outcome.counts.operations = safety.world.operations();
    if outcome.broken.is_some() || outcome.core.is_empty() {
        return Some(outcome);
    }
    let liveness = LivenessPhase {
        seed,
        conditions: &outcome.conditions,
        core: &outcome.core,
        trace: setup.trace,
    };
    let mut later = liveness.run(safety.world, stopped)?;
    let settled = later.world.operations();
    outcome.counts.add_phase(&later.counts);
    outcome.counts.operations = settled;
    outcome.digest = content_hash(outcome.digest, &later.digest);
    outcome.lines.extend(later.lines.take().unwrap_or_default());
    if later.is_stalled() {
        outcome.broken = Some(stall_violation(&outcome.conditions, &outcome.core, &later));
    } else if later.world.broken.is_some() {
        outcome.broken = later.world.broken;
        outcome.taken.extend(later.taken);
    }
    Some(outcome)
}

fn enabled_faults(setup: SimSetup<'_>) -> Vec<Fault> {
    let mut all = system_faults(setup.outline);
    all.retain(|fault| setup.faults.is_none_or(|chosen| chosen.contains(fault)));
    all
}

/// The faults that the system has.
pub(crate) fn system_faults(outline: &SystemSpec) -> Vec<Fault> {
    let may = |fault: &Fault| match fault {
        Fault::Break => outline.channel == Channel::Fifo,
        Fault::Halt => (outline.draws)().halts,
        Fault::Damage => outline.has_bulk,
        Fault::Kill | Fault::Pause | Fault::Partition => true,
    };
    Fault::ALL.into_iter().filter(may).collect()
}

/// Draws at least a majority that must make progress together. If it need not, the core is all
/// nodes, or none if even they need not.
fn draw_core(world: &SimCluster, rng: &mut SimRng) -> Vec<NodeId> {
    let all: Vec<NodeId> = world.state.nodes().collect();
    let least = majority(all.len()) as u64;
    let size = rng.between(least, all.len() as u64) as usize;
    let drawn = rng.sample(all.clone(), size);
    let system = &world.model.system;
    let candidates = [drawn, all];
    let mut owing = candidates
        .into_iter()
        .filter(|core| system.must_progress(&world.state, core));
    owing.next().unwrap_or_default()
}

/// Whether a new cluster must make progress without the nodes in `gone`. False if it is too large
/// for a model.
pub(crate) fn does_without(
    outline: &SystemSpec,
    nodes: u8,
    gone: &[NodeId],
    settings: &[(&str, u8)],
) -> bool {
    let mut bounds = (outline.default_bounds)();
    for (name, value) in settings {
        bounds = bounds.with_setting((outline.settings)(), name, *value);
    }
    bounds.nodes = nodes;
    (1..=NODES_MAX).contains(&nodes) && {
        let world = SimCluster::new(outline, &bounds, None);
        let left = world.state.nodes().filter(|node| !gone.contains(node));
        let left: Vec<NodeId> = left.collect();
        world.model.system.must_progress(&world.state, &left)
    }
}

/// The liveness phase. It depends only on its first state, so shortening can repeat it.
pub(super) struct LivenessPhase<'a> {
    pub(super) seed: u64,
    pub(super) conditions: &'a SwarmConfig,
    pub(super) core: &'a [NodeId],
    pub(super) trace: bool,
}

impl LivenessPhase<'_> {
    pub(super) fn run(&self, world: SimCluster, stopped: &dyn Fn() -> bool) -> Option<SimPhase> {
        let rng = SimRng::new(self.seed, RngStream::Liveness);
        let load = ClientLoad::One {
            reserved: self.conditions.reserved,
            asked: BTreeSet::new(),
            at: 0,
        };
        let mut run = SimPhase::new(world, self.conditions.fault_free(), rng, load);
        for node in run.world.state.nodes() {
            if !self.core.contains(&node) {
                run.faults.remove(node);
            }
        }
        run.lines = self.trace.then(Vec::new);
        if !run.run_to_end(stopped) {
            return None;
        }
        if run.world.broken.is_none() && run.is_done() {
            run.counts.healed = 1;
            run.counts.healed_slowest = run.now;
        }
        Some(run)
    }
}

impl SimPhase {
    /// Whether a liveness phase ended with neither progress nor a violation.
    pub(super) fn is_stalled(&self) -> bool {
        self.world.broken.is_none() && !self.is_done()
    }
}

/// The violation that nothing completed, with a hint: did nodes try in vain, or not try at all?
pub(super) fn stall_violation(
    conditions: &SwarmConfig,
    core: &[NodeId],
    phase: &SimPhase,
) -> Violation {
    let state = &phase.world.state;
    let names: Vec<String> = core.iter().map(NodeId::to_string).collect();
    let bound = std::time::Duration::from_micros(conditions.fault_free().duration);
    let is_silent = core.iter().all(|node| state.node(*node).timers.is_empty())
        && state.network.messages().next().is_none();
    let silent = match is_silent {
        true => "; no timer is set and no message is in flight, so nothing more will happen",
        false => "",
    };
    let count = |kind: ActionKind| phase.counts.actions[kind as usize];
    let why = format!(
        "{} are up and connected and the others are down, but no operation is answered within \
         {bound:?} of virtual time, while {} timers expire, {} messages arrive and {} persists \
         complete{silent}",
        names.join(", "),
        count(ActionKind::Expire),
        count(ActionKind::Deliver) + count(ActionKind::Duplicate),
        count(ActionKind::Persist),
    );
    Violation::new(PROGRESS, why)
}
