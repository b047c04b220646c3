//! Decides which nodes must make progress by themselves. After its faults, a simulation heals only
//! such a *core* of the nodes, and all others are gone for good.

use tribunal_machine::NodeId;
use tribunal_machine::quorum::majority;

use crate::checking::check::NODES_MAX;
use crate::erased::dyn_system::SystemSpec;
use crate::simulate::rng::SimRng;
use crate::simulate::world::SimCluster;

/// Chooses a random core of at least a majority, or all nodes if the caller `needs_all`. If that
/// core need not make progress, returns all nodes, or none if even they need not.
pub(super) fn draw_core(world: &SimCluster, needs_all: bool, rng: &mut SimRng) -> Vec<NodeId> {
    let all: Vec<NodeId> = world.state.nodes().collect();
    let least = majority(all.len()) as u64;
    let size = rng.between(least, all.len() as u64) as usize;
    let drawn = rng.sample(all.clone(), if needs_all { all.len() } else { size });
    let must_progress = |core: &Vec<_>| world.model.system.must_progress(&world.state, core);
    [drawn, all]
        .into_iter()
        .find(must_progress)
        .unwrap_or_default()
}

/// Returns whether a new cluster must make progress without the nodes in `gone`. False if it is too
/// large for a model.
///
/// `tribunal run` asks this about real servers, so that it demands the same progress as
/// `draw_core`. `settings` are those of the servers.
pub(crate) fn does_without(
    spec: &SystemSpec,
    nodes: u8,
    gone: &[NodeId],
    settings: &[(&str, u8)],
) -> bool {
    let mut bounds = (spec.default_bounds)();
    // The default bounds may set values that only suit a search. Reset them, and then apply the
    // servers'.
    for setting in (spec.settings)() {
        bounds = bounds.with_setting((spec.settings)(), setting.name, setting.default);
    }
    for (name, value) in settings {
        bounds = bounds.with_setting((spec.settings)(), name, *value);
    }
    bounds.nodes = nodes;
    if !(1..=NODES_MAX).contains(&nodes) {
        return false;
    }

    let (bug, operations) = (None, None);
    let world = SimCluster::new(spec, &bounds, bug, operations);
    let remaining = world.state.nodes().filter(|node| !gone.contains(node));
    let remaining: Vec<NodeId> = remaining.collect();
    world.model.system.must_progress(&world.state, &remaining)
}
