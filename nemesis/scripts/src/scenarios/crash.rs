//! The scenario `crash`: nodes crash many times while requests are in flight. Their callers must
//! recover by themselves.
//!
//! A *service* is a group of nodes that run the same program, and a *cluster* if they work
//! together. Its *callers* are the services that connect to it.
//!
//! In the variants, the node stays down until its callers' connections are refused, or its callers
//! crash next, or its whole cluster crashes. A node outside a cluster also crashes after a failed
//! write or sync. That needs `disk-error`, frequent writes, and all that `crash-at-call` needs.
//!
//! A crash counts if a client wrote to the node, or if the node received data while a write was
//! under way.
//!
//! An *attempt* tries the scenario at one service, and writes the steps of one round in each of its
//! *turns*. Its `Rank` is its priority if time is short: `Basic` comes before `Further`, and then
//! `Spare`.

use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{Kill, PowerLoss};
use tribunal_nemesis::{DiskError, FaultKind, FileAction};

use super::writer::CALLS_UNTIL_BUSY;
use super::{
    Attempt, Essential, Evidence, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout,
};

pub const SCENARIO: Scenario = Scenario {
    // The first turn at each service comes before the scenarios that are not essential.
    essential: Some(Essential::Crash),
    ..Scenario::new("crash", attempts)
};

/// The time for which crashes are repeated. A small server crashes about five times in it.
const REPEATS_FOR: Duration = Duration::from_millis(1500);

/// The wait for write traffic at a node. Even a worker that polls gets work in this time.
const TRAFFIC_WITHIN: &str = "1s";

/// The time for a caller to notice that its dependency is gone, and to respond to its own clients.
const NOTICE: &str = "60ms";

/// The time for which a node stays down. Workers try to reconnect within it.
const DOWN_TIME: &str = "1s";
/// The wait for a request. If the load is the user's test suite, it is executed repeatedly, with a
/// pause in between. A small suite, or that pause, ends within this time.
const REQUEST_WITHIN: &str = "3s";

/// The wait for callers to become idle: the rest of a small test suite, and its pause.
const IDLE_WITHIN: &str = "6s";

/// The time for which disk errors are repeated. A store may check most of its writes, and miss only
/// those of large records. A small server gets about ten errors in this time.
const ERRORS_REPEAT_FOR: Duration = Duration::from_secs(8);

/// The time from a disk error to the crash. A frequent call comes within it, and a store that
/// ignores the error acknowledges more writes.
const ERROR_UNTIL_CRASH: &str = "400ms";

/// The calls that fail, in the order of the turns. A store has more places that write than places
/// that sync.
const FAILING_CALLS: [FileAction; 3] = [FileAction::Write, FileAction::Sync, FileAction::Write];

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        // Without a probe that finds the leader, only some crashes hit the node that has the work.
        let time = if service.is_cluster_without_probe() {
            2 * REPEATS_FOR
        } else {
            REPEATS_FOR
        };

        let mut rank = Rank::Basic;
        for kind in [Kill, PowerLoss]
            .into_iter()
            .filter(|it| service.allows(*it, 1))
        {
            attempts.push(Attempt::new(rank, position, kind, crash).repeated_for(time));
            // The second kind ranks lower: a cluster's other nodes hide what one has lost, and
            // `crash-at-call` cuts the power too. That scenario runs where faults can wait for file
            // calls (`can_aim`).
            rank = if service.is_cluster || service.can_aim() && layout.is_composed() {
                Rank::Spare
            } else {
                Rank::Further
            };
        }

        if let Some(kind) = service.first_allowed(&[PowerLoss, Kill], service.nodes.len())
            && service.is_cluster
        {
            // Crashes of all nodes get less time, because `restart-all` adds two more.
            attempts.push(
                Attempt::new(Rank::Basic, position, kind, crash_together)
                    .repeated_for(time * 2 / 3),
            );
        }

        if service.allows(Kill, 1) && !service.is_cluster && !service.callers.is_empty() {
            attempts.push(Attempt::new(Rank::Basic, position, Kill, stay_down));
        }
        if service.allows(Kill, 1) && !callers_of(layout, position).is_empty() {
            let attempt = Attempt::new(Rank::Further, position, Kill, crash_with_callers);
            attempts.push(attempt.repeated_for(2 * REPEATS_FOR));
        }

        if service.allows(FaultKind::DiskError, 1) && service.can_aim() && !service.is_cluster {
            let attempt = Attempt::new(Rank::Further, position, PowerLoss, crash_after_error);
            attempts.push(attempt.repeated_for(ERRORS_REPEAT_FOR));
        }
    }

    if layout.node_count() > 1 {
        for attempt in &mut attempts {
            attempt.evidence = Some(Evidence::WriteTraffic);
        }
    }
    layout.require_any(attempts, Kill)
}

fn crash(script: &mut ScriptWriter<'_>) {
    let victim = script.name_victim();
    // A power loss comes at one of the node's next few syncs. A kill ignores this number.
    let sync = script.rng.random_range(1..=4);
    await_write_at(script, &victim);
    script.crash(script.attempt.kind, &victim, sync);
}

/// Waits for a write at these nodes. The wait is optional: nodes that no write reaches crash
/// anyway, because they must come back too.
fn await_write_at(script: &mut ScriptWriter<'_>, nodes: &str) {
    steps!(script, "await open-write");
    if script.attempt.evidence.is_some() {
        steps!(
            script,
            "await write-traffic at {nodes} --within {TRAFFIC_WITHIN} --optional"
        );
    }
}

/// Fails one write or all syncs, and then cuts the power. A store that ignores the error still
/// serves from its memory, so the power must fail before a checkpoint repairs the files.
fn crash_after_error(script: &mut ScriptWriter<'_>) {
    let mut calls = FAILING_CALLS.to_vec();
    calls.retain(|call| script.can_aim_at(*call));
    if calls.is_empty() {
        return;
    }

    let call = calls[script.turn % calls.len()];
    let error = match call {
        // After a single failure, the next append would write the lost page again.
        FileAction::Sync => DiskError::Eio,
        // Later writes must succeed, and land behind the gap.
        _ => DiskError::EioOnce,
    };

    let victim = script.name_victim();
    steps!(
        script,
        "disk-error {victim} --call {call} --error {error}",
        "hold {ERROR_UNTIL_CRASH}"
    );
    script.crash(PowerLoss, &victim, 1);
}

/// Keeps a node down until its callers have been refused. A quick restart is over before callers
/// reconnect, and some pools never recover from a refusal.
fn stay_down(script: &mut ScriptWriter<'_>) {
    // Wait for idle callers first. A busy caller may exit and be restarted, which hides what an
    // idle one does.
    let victim = script.name_leader("victim");
    steps!(
        script,
        "await responses --within {IDLE_WITHIN} --optional",
        "kill {victim}",
        "hold {DOWN_TIME}"
    );

    // The first request may only find a broken connection, and a suite may send one per execution.
    for _ in 0..2 {
        steps!(
            script,
            "await open-write --within {REQUEST_WITHIN} --optional",
            "await responses --within {REQUEST_WITHIN} --optional"
        );
    }
}

/// Crashes all nodes of a service, so that none is left to remember what the others acknowledged
/// too early.
fn crash_together(script: &mut ScriptWriter<'_>) {
    let all = script.all_of(script.service());
    await_write_at(script, all);
    script.crash(script.attempt.kind, all, 1);
}

/// Crashes a node and then its callers, while they owe it a message. Only their disks remember that
/// message.
fn crash_with_callers(script: &mut ScriptWriter<'_>) {
    let victim = script.name_victim();
    let mut callers = Vec::new();
    for caller in callers_of(script.layout, script.attempt.service) {
        callers.push(if caller.name == script.service().name {
            // The victim's peers call it too. This writes the step `others = all except victim`.
            script.name("others", "all", &[&victim])
        } else {
            caller.name.clone()
        });
    }
    let callers = callers.join(",");

    // At a write, the dependency has a request that it is about to forget.
    let mut trigger = String::new();
    if script.can_aim_at(FileAction::Write) {
        // After `CALLS_UNTIL_BUSY` file calls, several requests are under way.
        let ordinal = script.rng.random_range(1..=CALLS_UNTIL_BUSY);
        trigger = format!("--after write:{ordinal}");
    }
    await_write_at(script, &victim);
    steps!(
        script,
        "kill {victim} {trigger}",
        "hold {NOTICE}",
        "kill {callers}"
    );
}

/// Returns the services that call the service at `position`, and whose nodes may all crash. In a
/// cluster without a known leader, any node may call any other.
fn callers_of(layout: &Layout, position: usize) -> Vec<&ServiceLayout> {
    let service = &layout.services[position];
    let mut names = service.callers.clone();
    if service.is_cluster_without_probe() {
        names.push(service.name.clone());
    }

    let callers = layout.services.iter().filter(|it| names.contains(&it.name));
    callers.filter(|it| it.allows_on_all(Kill)).collect()
}
