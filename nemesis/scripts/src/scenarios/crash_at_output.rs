//! The scenario `crash-at-output`: a node of a built-in system crashes right after an *output* of
//! its state machine. An output is a message that the node sends, or a record that it writes to its
//! disk. The fault `crash-at` does that.
//!
//! - In a system without replicas, such as two-phase commit, no other node can stand in for the
//!   crashed one. Each step of the protocol has its own recovery (Bernstein, Hadzilacos and
//!   Goodman, "Concurrency Control and Recovery in Database Systems", §7.4). So `crash` tries every
//!   kind of output.
//! - Replicas would hide the mistake of one node. So `crash_in_election` crashes them all together,
//!   to find a vote that is sent before it is durable.
//!
//! An `Attempt` tries one of these at one service, in rounds that are called *turns*. `allows(kind,
//! n)` checks that the service may get this kind of fault on `n` nodes.

use rand::RngExt;
use tribunal_nemesis::FaultKind::{CrashAt, Kill};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};

pub const SCENARIO: Scenario = Scenario {
    // Reports mention the scenario only for a system that it applies to.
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

    // Crash after the first or the second such output. A message often goes to several nodes, of
    // which only the first ones then get it.
    let ordinal = script.rng.random_range(1..=2);
    let victim = script.name("victim", "any", &[]);
    steps!(
        script,
        "crash-at {victim} --crash '{output}#{ordinal}' --for {time}"
    );
}

/// Kills the leader, and crashes the others at the first `early-send`: a message that leaves a node
/// while an earlier write to its disk is not yet durable.
///
/// In a correct protocol, that is the winner's first proposal, which may safely overtake the
/// winner's own write. In a faulty one, it is a vote, which its sender has forgotten after the
/// crash.
fn crash_in_election(script: &mut ScriptWriter<'_>) {
    let old = script.name_leader("old");
    let rest = script.name("rest", "all", &[&old]);
    steps!(
        script,
        "kill {old}",
        "crash-at {rest} --crash early-send --for {LONG_ABSENCE}"
    );
}

/// Returns the outputs of a service, as `--crash` writes them: each message, and each record before
/// and after it is persisted.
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
