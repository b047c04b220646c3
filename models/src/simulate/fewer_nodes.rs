//! Looks for the violation of a seed in a smaller cluster.
//!
//! The steps of five nodes cannot be replayed on three, whose majority and roles differ. But the
//! conditions of a failing seed suit its bug. So the same conditions run again with fewer nodes,
//! and with other random numbers that follow from the seed.

use crate::state::shared::content_hash;

use super::seed::{Keeping, SeedRun, SimSetup, run_under};
use super::swarm::SMALL_NODES;

/// The limit on the steps of all tries with one size, which is a second's work. A time limit would
/// not give the same path on every host.
const STEPS_MAX: u64 = 500_000;

/// The cost of starting a cluster, in steps.
const START_STEPS: u64 = 50;

/// Returns a run of the smallest cluster that violates the same property, with its choices.
pub(super) fn fail_with_fewer_nodes(
    setup: &SimSetup<'_>,
    failing: &SeedRun,
    stopped: &dyn Fn() -> bool,
) -> Option<SeedRun> {
    let mut sizes = SMALL_NODES..failing.conditions.bounds.nodes;
    sizes.find_map(|nodes| fail_with(setup, failing, nodes, stopped))
}

fn fail_with(
    setup: &SimSetup<'_>,
    failing: &SeedRun,
    nodes: u8,
    stopped: &dyn Fn() -> bool,
) -> Option<SeedRun> {
    let conditions = failing.conditions.with_nodes(setup, nodes)?;
    let property = failing.broken.as_ref()?.property;
    let is_same = |run: &SeedRun| {
        run.broken
            .as_ref()
            .is_some_and(|it| it.property == property)
    };

    let mut steps = 0;
    while steps < STEPS_MAX {
        // Derive a new seed for each try.
        let seed = content_hash(failing.seed, &steps);
        let run = |keeping| run_under(setup, conditions.clone(), seed, keeping, stopped);
        let tried = run(Keeping::Nothing)?;
        if is_same(&tried) {
            // Repeat the run to record its choices. Such a run judges each step, and may find
            // another violation first.
            if let Some(kept) = run(Keeping::Choices).filter(is_same) {
                return Some(kept);
            }
        }
        steps += START_STEPS + tried.counts.steps;
    }
    None
}
