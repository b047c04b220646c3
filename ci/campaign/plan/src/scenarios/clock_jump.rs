//! The clock of a node jumps ahead, which ends leases and lets its timestamps win. Then it jumps back; a
//! leader is also cut off, and must not trust its lease.

use std::time::Duration;

use tribunal_nemesis::ClockChange;
use tribunal_nemesis::FaultKind::{Clock, Partition};
use tribunal_nemesis::schedule::Targets;

use super::script::{MORE_WRITES, fault_on};
use super::{Attempt, Cast, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "clock-jump",
    attempts,
};

/// Longer than the usual leases and timeouts.
const JUMP: Duration = Duration::from_secs(600);

/// A server under load that has not read its clock by then hardly depends on it.
const READS_WITHIN: Duration = Duration::from_millis(400);

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        if service.allows(Clock, 1) {
            attempts
                .push(Attempt::new(Rank::Basic, position, Clock, ahead).for_any_leader(service));
            attempts.push(Attempt::new(Rank::Further, position, Clock, back));
        }
    }
    layout.require_any(attempts, Clock)
}

fn ahead(cast: &mut Cast<'_>) -> Vec<Step> {
    vec![
        jump(cast, 1),
        Step::AwaitEffect(READS_WITHIN),
        Step::Outlast(READS_WITHIN),
    ]
}

fn back(cast: &mut Cast<'_>) -> Vec<Step> {
    let service = cast.service();
    let mut steps = Vec::new();

    // The cut comes first, so the lease is not renewed by the wrong clock. A replay counts both leaders.
    if service.is_cluster && service.allows(Partition, 1) && service.allows(Clock, 2) {
        steps.push(Step::Hold(take_away(Partition, &[cast.leader])));
    }
    steps.extend([
        jump(cast, -1),
        Step::AwaitService,
        MORE_WRITES,
        Step::Outlast(READS_WITHIN),
    ]);
    steps
}

fn jump(cast: &Cast<'_>, sign: i64) -> Step {
    let far = cast
        .service()
        .budget
        .clocks
        .map_or(JUMP, |most| most.min(JUMP));
    let mut fault = fault_on(Clock, Targets::Nodes(vec![cast.leader]));
    fault.clock = Some(ClockChange::Jump(sign * far.as_millis() as i64));
    Step::Hold(fault)
}
