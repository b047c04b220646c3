//! One seed: a safety phase, then a liveness phase.
//!
//! In the safety phase, all faults that the seed drew may happen. Then a core of the nodes is
//! healed: its nodes recover, and its messages are fast and never lost. All other nodes are gone
//! for good. The core must complete an operation within a bound of virtual time. Healing all nodes
//! would hide the effects of permanent faults (TigerBeetle's simulator has the same two phases).

use std::collections::BTreeSet;

use tribunal_machine::quorum::majority;
use tribunal_machine::{Channel, NodeId};

use crate::check::{CheckResult, NODES_MAX, known_bug};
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

pub(super) struct SeedRun {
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
pub(crate) struct SimSetup<'a> {
    pub(super) spec: &'a SystemSpec,
    pub(super) fixed: &'a [(&'static str, u8)],
    pub(super) bug: Option<&'static str>,
    /// The faults that may strike, unless all that the system has.
    pub(super) faults: Option<&'a [Fault]>,
    pub(super) trace: bool,
}

impl<'a> SimSetup<'a> {
    pub(crate) fn new(
        spec: &'a SystemSpec,
        faults: Option<&'a [Fault]>,
        fixed: &'a [(&'static str, u8)],
        bug: Option<&str>,
    ) -> CheckResult<Self> {
        Ok(SimSetup {
            spec,
            fixed,
            bug: known_bug(bug, spec.name, (spec.bugs)())?,
            faults,
            trace: false,
        })
    }

    pub(crate) fn trace_seed(mut self, seed: u64) -> Vec<String> {
        self.trace = true;
        run(self, seed, &|| false).map_or(Vec::new(), |outcome| outcome.lines)
    }
}

pub(super) fn run(setup: SimSetup<'_>, seed: u64, stopped: &dyn Fn() -> bool) -> Option<SeedRun> {
    let mut rng = SimRng::new(seed, RngStream::Conditions);
    let mut faults = system_faults(setup.spec);
    faults.retain(|fault| setup.faults.is_none_or(|chosen| chosen.contains(fault)));
    let mut conditions = SwarmConfig::draw(setup, seed, &mut rng, &faults);
    let world = SimCluster::new(setup.spec, &conditions.bounds, setup.bug);
    if world.is_lossless() {
        conditions.lost = 0;
    }

    let rng = SimRng::new(seed, RngStream::Safety);
    let mut safety = SimPhase::new(world, conditions.clone(), rng, ClientLoad::Drawn);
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
    let mut outcome = SeedRun {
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
    outcome.counts.add_phase(&later.counts);
    outcome.counts.operations = later.world.operations();
    outcome.digest = content_hash(outcome.digest, &later.digest);
    outcome.lines.extend(later.lines.take().unwrap_or_default());
    if later.is_stalled() {
        outcome.broken = Some(stall_violation(&outcome.core, &later));
    } else if later.world.broken.is_some() {
        outcome.broken = later.world.broken;
        outcome.taken.extend(later.taken);
    }
    Some(outcome)
}

/// The faults that the system has.
pub(crate) fn system_faults(spec: &SystemSpec) -> Vec<Fault> {
    let may = |fault: &Fault| match fault {
        Fault::Break => spec.channel == Channel::Fifo,
        Fault::Halt => (spec.draws)().halts,
        Fault::Damage => spec.has_bulk,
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
    let must_progress = |core: &Vec<_>| world.model.system.must_progress(&world.state, core);
    [drawn, all]
        .into_iter()
        .find(must_progress)
        .unwrap_or_default()
}

/// Whether a new cluster must make progress without the nodes in `gone`. False if it is too large
/// for a model.
pub(crate) fn does_without(
    spec: &SystemSpec,
    nodes: u8,
    gone: &[NodeId],
    settings: &[(&str, u8)],
) -> bool {
    let mut bounds = (spec.default_bounds)();
    for (name, value) in settings {
        bounds = bounds.with_setting((spec.settings)(), name, *value);
    }
    bounds.nodes = nodes;
    (1..=NODES_MAX).contains(&nodes) && {
        let world = SimCluster::new(spec, &bounds, None);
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
        let asked = BTreeSet::new();
        let load = ClientLoad::One { asked, at: 0 };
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
pub(super) fn stall_violation(core: &[NodeId], phase: &SimPhase) -> Violation {
    let state = &phase.world.state;
    let names: Vec<String> = core.iter().map(NodeId::to_string).collect();
    let bound = std::time::Duration::from_micros(phase.conditions.duration);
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
