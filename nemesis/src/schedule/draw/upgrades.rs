//! Generates the times and nodes of the fault `upgrade` in a random schedule. Each *step* restarts
//! one node with the version that it does not have. So a node's first step upgrades it, and its
//! second rolls it back.

use super::{KindDraw, TimeSlot};
use crate::rng::FaultRng;
use crate::schedule::options::{LASTS_MS_MIN, ScheduleOptions};
use crate::vocabulary::{FaultKind, Node};

/// Spreads the steps over the workload, so that the cluster has both versions for most of it.
/// `generator` has the state for the upgrades of one service, and `index` is its position among all
/// generators.
pub(super) fn timeline(index: usize, generator: &mut KindDraw) -> Vec<TimeSlot> {
    let KindDraw { rng, pace, .. } = generator;
    let options = &generator.place.options;
    let steps = draw_steps(generator.nodes.clone(), rng, options);
    // Divide the time in which faults may come, in milliseconds, evenly among the steps.
    let share = (pace.end - pace.start) / steps.len() as u64;

    let mut slots = Vec::new();
    for (number, node) in (0..).zip(steps) {
        // Unless the user has set the length of faults, keep the node down as briefly as possible,
        // as an operator would.
        let lasts = if options.has_length(FaultKind::Upgrade) {
            pace.draw_lasts(rng)
        } else {
            LASTS_MS_MIN
        };
        // Begin at a random time in the second quarter of the step's share.
        let at = pace.start + number * share + rng.between(share / 4, share / 2);
        slots.push(TimeSlot {
            generator: index,
            at: at.min(pace.end - lasts),
            lasts,
            // The schedule must contain every step.
            sure: true,
            node: Some(node),
        });
    }
    slots
}

/// Returns the node of each step. With the random order 2, 3, 1, the result can be:
///
/// ```text
/// 2 3 1           rollbacks are not allowed
/// 2 3 3 2 2 3 1   two nodes are upgraded and rolled back, and then all are upgraded
/// 2 3 1 1 3 2     all nodes are upgraded and rolled back
/// ```
fn draw_steps(mut left: Vec<Node>, rng: &mut FaultRng, options: &ScheduleOptions) -> Vec<Node> {
    let mut order = Vec::new();
    while !left.is_empty() {
        order.push(left.remove(rng.below(left.len() as u64) as usize));
    }
    if !options.can_roll_back {
        return order;
    }

    let first_try = &order[..rng.between(1, order.len() as u64) as usize];
    let there_and_back = first_try.iter().chain(first_try.iter().rev());
    // Every node must be upgraded at some time. A complete first try has already done that.
    let is_complete = first_try.len() == order.len();
    let second_try = order.iter().filter(|_| !is_complete);
    there_and_back.chain(second_try).copied().collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::schedule::{Targets, draw};

    #[test]
    fn every_node_is_upgraded_next_to_other_faults_and_returns_only_if_it_may() {
        for (seed, nodes) in (0..200).zip([1, 2, 3, 5].into_iter().cycle()) {
            let kinds = [FaultKind::Upgrade, FaultKind::Kill, FaultKind::Pause];
            let mut options = ScheduleOptions::new(&kinds, &[], nodes, Duration::from_secs(30));
            options.can_roll_back = seed % 3 == 0;
            options.recovery = Duration::from_secs(seed / 100);

            let faults = draw(seed, &options).unwrap().faults;
            let steps_of = |node: usize| {
                let upgrades = faults.iter().filter(|it| it.fault == FaultKind::Upgrade);
                let alone = Targets::Nodes(vec![node as Node]);
                upgrades.filter(|it| it.targets == alone).count()
            };
            let steps: Vec<usize> = (1..=nodes).map(steps_of).collect();
            assert!(!steps.contains(&0), "{seed}: {steps:?}");
            let returns = steps.iter().any(|count| *count > 1);
            assert_eq!(returns, options.can_roll_back, "{seed}: {steps:?}");
        }
    }
}
