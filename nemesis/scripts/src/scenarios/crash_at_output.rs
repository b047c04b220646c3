//! The scenario `crash-at-output`: a node crashes at each step of its protocol, after each kind of
//! message and around the write of each kind of record. In a system without replicas, no other node
//! can stand in for the crashed one. Each such crash then has its own recovery (Bernstein,
//! Hadzilacos and Goodman, "Concurrency Control and Recovery in Database Systems", §7.4).
//!
//! Replicas crash all together instead, during an election. They crash at the first message that
//! leaves a node while an earlier write to its disk is not yet durable.
//!
//! An *attempt* tries the scenario at one service, and writes the steps of one round in each of its
//! *turns*. Its `Rank` is its priority if time is short: `Basic` comes before `Further`, and then
//! `Spare`. `allows(kind, n)` checks that the service may get a fault while `n` of its nodes are
//! away.

use rand::RngExt;
use tribunal_nemesis::FaultKind::{CrashAt, Kill};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};

pub const SCENARIO: Scenario = Scenario {
    is_listed: |layout| attempts(layout).is_ok(),
    ..Scenario::new("crash-at-output", attempts)
};

/// The downtime after which the node returns before its peers give up on it.
const SHORT_ABSENCE: &str = "120ms";
/// The downtime after which the node returns only when its peers have given up.
const LONG_ABSENCE: &str = "500ms";

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        // Each output gets two turns: one with a long absence, and one with a short one.
        let turns = 2 * outputs_of(service).len();
        if service.allows(CrashAt, 1) && service.is_unreplicated {
            attempts.push(Attempt {
                turns,
                ..Attempt::new(Rank::Basic, position, CrashAt, crash)
            });
        }
        if service.leader.is_some()
            && service.promises_failover()
            && service.allows_on_all(CrashAt)
            && service.allows(Kill, 1)
        {
            // Both turns have the same steps, so the second is only a further try.
            attempts.push(Attempt {
                turns: 2,
                ..Attempt::new(Rank::Basic, position, CrashAt, crash_in_election)
            });
        }
    }
    layout.require_any(attempts, CrashAt)
}

fn crash(script: &mut ScriptWriter<'_>) {
    let outputs = outputs_of(script.service());
    let output = &outputs[script.turn % outputs.len()];
    let time = if script.turn < outputs.len() {
        LONG_ABSENCE
    } else {
        SHORT_ABSENCE
    };

    // A message often goes to several nodes, of which only the first ones then get it.
    let ordinal = script.rng.random_range(1..=2);
    let victim = script.name("victim", "any", &[]);
    steps!(
        script,
        "crash-at {victim} --crash '{output}#{ordinal}' --for {time}"
    );
}

/// Kills the leader, and crashes the others at a message that overtakes a write. In a correct
/// protocol, that message is the first proposal of the winner.
fn crash_in_election(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    let rest = script.name("rest", "all", &[&old]);
    steps!(
        script,
        "kill {old}",
        "crash-at {rest} --crash early-send --for {LONG_ABSENCE}"
    );
}

/// Returns the crash points of a service: each message, and each record before and after it is
/// persisted.
fn outputs_of(service: &ServiceLayout) -> Vec<String> {
    let kinds = &service.crash_kinds;
    let messages = kinds.messages.iter().map(|it| format!("send:{it}"));
    // `persist-asked` is the point before a record is written, and `persist` the point after it is
    // durable.
    let records = kinds
        .records
        .iter()
        .flat_map(|it| [format!("persist-asked:{it}"), format!("persist:{it}")]);
    messages.chain(records).collect()
}
