//! The scenario `clock-jump`. The clock of a node jumps ahead, which ends leases and lets its
//! timestamps win. In a second attempt it jumps back; a leader is also cut off, and must not trust
//! its lease.
//!
//! An *attempt* tries the scenario at one service, and writes the steps of one round in each of its
//! *turns*. Its `Rank` is its priority if time is short: `Basic` comes before `Further`, and then
//! `Spare`.

use std::time::Duration;

use tribunal_nemesis::ClockChange;
use tribunal_nemesis::FaultKind::{Clock, Partition};

use super::writer::MORE_WRITES;
use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario::new("clock-jump", attempts);

/// The size of a jump, which is longer than the usual leases and timeouts.
const JUMP: Duration = Duration::from_secs(600);

/// The time in which the server must read its clock. A server under load that has not done so
/// hardly depends on it.
const READS_WITHIN: &str = "400ms";

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        if service.allows(Clock, 1) {
            // `position` identifies the service. If its leader is unknown, each node gets a turn.
            attempts
                .push(Attempt::new(Rank::Basic, position, Clock, ahead).for_any_leader(service));
            attempts.push(Attempt::new(Rank::Further, position, Clock, back));
        }
    }
    layout.require_any(attempts, Clock)
}

fn ahead(script: &mut ScriptWriter<'_>) {
    let victim = script.name_leader("victim");
    jump(script, &victim, 1);
    steps!(
        script,
        "await effect --within {READS_WITHIN}",
        "hold {READS_WITHIN}"
    );
}

fn back(script: &mut ScriptWriter<'_>) {
    let service = script.service();
    let victim = script.name_leader("victim");

    // The cut comes first, so the lease is not renewed by the wrong clock.
    if service.is_cluster && service.allows(Partition, 1) {
        steps!(script, "partition {victim}");
    }
    jump(script, &victim, -1);
    steps!(
        script,
        "await failover --optional",
        "await {MORE_WRITES}",
        "hold {READS_WITHIN}"
    );
}

fn jump(script: &mut ScriptWriter<'_>, node: &str, sign: i64) {
    let far = script.service().budget.clocks.unwrap_or(JUMP).min(JUMP);
    let change = ClockChange::Jump(sign * far.as_millis() as i64);
    steps!(script, "clock {node} --clock '{change}'");
}
