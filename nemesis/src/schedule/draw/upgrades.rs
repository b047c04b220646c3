//! Generates the steps of an upgrade. Each step changes the version of one node.

use super::{KindDraw, TimeSlot};
use crate::rng::FaultRng;
use crate::schedule::options::{LASTS_MS_MIN, ScheduleOptions};
use crate::vocabulary::{FaultKind, Node};

/// Spreads the steps over the workload, so that the cluster has both versions for most of it.
/// `index` is the position of `kind` among all kinds, by which a slot refers to it.
pub(super) fn timeline(index: usize, kind: &mut KindDraw) -> Vec<TimeSlot> {
    let KindDraw { rng, pace, .. } = kind;
    let options = &kind.place.options;
    let steps = draw_steps(kind.nodes.clone(), rng, options);
    let share = (pace.end - pace.start) / steps.len() as u64;

    let mut slots = Vec::new();
    for (number, node) in (0..).zip(steps) {
        // An operator restarts a node as soon as it is down.
        let lasts = if options.has_length(FaultKind::Upgrade) {
            pace.draw_lasts(rng)
        } else {
            LASTS_MS_MIN
        };
        let at = pace.start + number * share + rng.between(share / 4, share / 2);
        slots.push(TimeSlot {
            kind: index,
            at: at.min(pace.end - lasts),
            lasts,
            // The schedule must contain every step.
            sure: true,
            node: Some(node),
        });
    }
    slots
}

/// Returns the nodes in a random order. If rollbacks are allowed, some nodes are first upgraded and
/// rolled back.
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
    // After a partial attempt and its rollback, upgrade all nodes.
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
