//! The scenario `crash`: nodes crash many times while requests are in flight. Their callers must
//! recover by themselves.
//!
//! A round of the plain form looks like this:
//!
//! ```text
//! victim = leader
//! await open-write                                       a client's write is under way
//! await write-traffic at victim --within 1s --optional   the victim takes part in a write
//! kill victim --for 0s                                   it restarts at once
//! ```
//!
//! Each variant has a function that writes its steps. A *cluster* is a service whose nodes work
//! together, and the *callers* of a service are the services that connect to it.
//!
//! | function | variant |
//! |---|---|
//! | `crash` | the plain form, with a kill or a power loss |
//! | `crash_together` | all nodes of a cluster crash |
//! | `stay_down` | the node stays down until its callers' connections are refused |
//! | `crash_with_callers` | its callers crash next |
//! | `crash_after_error` | a node outside a cluster loses power after a failed write or sync |
//!
//! The last variant needs the fault `disk-error`, and a service with frequent writes or syncs that
//! the harness intercepts.
//!
//! An `Attempt` tries one variant at one service, in rounds that are called *turns*. Its `Rank` is
//! its priority if time is short: `Basic`, then `Further`, then `Spare`.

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

/// The time between the crash of a victim and that of its callers. It is enough for a caller to
/// notice that the victim is gone, and to respond to its own clients.
const CALLERS_CRASH_AFTER: &str = "60ms";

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

/// Makes a power loss come at a node's next sync.
const NEXT_SYNC: u64 = 1;

/// The calls that fail, in the order of the turns. Writes come twice, because a store has more
/// places that write than places that sync.
const FAILING_CALLS: [FileAction; 3] = [FileAction::Write, FileAction::Sync, FileAction::Write];

/// Returns the attempts that fit the system. `allows(kind, n)` checks that the run has this kind of
/// fault, and that the service's contract allows it on `n` nodes.
fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        // Without a probe that finds the leader, only some crashes hit the node that has the work,
        // so allow twice the time.
        let time = if service.is_cluster_without_probe() {
            2 * REPEATS_FOR
        } else {
            REPEATS_FOR
        };
        // True if the service's file calls are intercepted, so that a fault can wait for one.
        let has_trigger_points = service.can_aim();

        // The plain form gets an attempt with kills, and one with power losses, as far as they are
        // allowed. The first of these attempts is `Basic`. The second is `Further`, or only `Spare`
        // if it adds little:
        //
        // - In a cluster, the other nodes hide what one has lost.
        // - Among several services, it is enough that the scenario `crash-at-call` cuts the power
        //   at trigger points.
        let is_covered_elsewhere = has_trigger_points && layout.is_composed();
        let second_rank = if service.is_cluster || is_covered_elsewhere {
            Rank::Spare
        } else {
            Rank::Further
        };
        let kinds = [Kill, PowerLoss]
            .into_iter()
            .filter(|it| service.allows(*it, 1));
        for (kind, rank) in kinds.zip([Rank::Basic, second_rank]) {
            attempts.push(Attempt::new(rank, position, kind, crash).repeated_for(time));
        }

        if let Some(kind) = service.first_allowed(&[PowerLoss, Kill], service.nodes.len())
            && service.is_cluster
        {
            // This gets less time, because the scenario `restart-all` also crashes all nodes,
            // twice.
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

        if service.allows(FaultKind::DiskError, 1) && has_trigger_points && !service.is_cluster {
            let attempt = Attempt::new(Rank::Further, position, PowerLoss, crash_after_error);
            attempts.push(attempt.repeated_for(ERRORS_REPEAT_FOR));
        }
    }

    // With several nodes, a crash may hit one that no write reaches, and so test little. The report
    // then counts a turn only if its `await write-traffic` was met: a client wrote to the node, or
    // the node received data while a write was under way.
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
    // `attempts` asks for this evidence if the system has several nodes.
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
    // Keep the calls that the service makes often.
    let mut calls = FAILING_CALLS.to_vec();
    calls.retain(|call| script.can_aim_at(*call));
    if calls.is_empty() {
        return;
    }

    let call = calls[script.turn % calls.len()];
    let error = match call {
        // A failed sync loses the log's last page. If only one sync failed, the next append would
        // change that page again, and its sync would save it. So all syncs fail.
        FileAction::Sync => DiskError::Eio,
        // A failed write leaves a gap in the log. Later writes must succeed, so that acknowledged
        // records lie behind that gap.
        _ => DiskError::EioOnce,
    };

    let victim = script.name_victim();
    steps!(
        script,
        "disk-error {victim} --call {call} --error {error}",
        "hold {ERROR_UNTIL_CRASH}"
    );
    script.crash(PowerLoss, &victim, NEXT_SYNC);
}

/// Keeps a node down until its callers have been refused. A quick restart is over before callers
/// reconnect, and some pools never recover from a refusal.
fn stay_down(script: &mut ScriptWriter<'_>) {
    // A busy caller may exit when the node dies, and be restarted with new connections. That would
    // hide what an idle caller does. So first wait for the callers to become idle: `await
    // responses` waits until half of the open requests have ended. `hold` waits until the kill has
    // lasted its time.
    let victim = script.name_leader("victim");
    steps!(
        script,
        "await responses --within {IDLE_WITHIN} --optional",
        "kill {victim}",
        "hold {DOWN_TIME}"
    );

    // Keep the node down for two more requests. The first may only find that its old connection is
    // broken, so that only the second is refused. Wait for each, because a test suite may send just
    // one request in each execution.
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
    script.crash(script.attempt.kind, all, NEXT_SYNC);
}

/// Crashes a node, which forgets the requests that it was working on. Then crashes its callers,
/// before they can send those requests again. Only the callers' disks still know what is left to
/// send.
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

    // At a write to its files, the victim has a request that it is about to forget.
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
        "hold {CALLERS_CRASH_AFTER}",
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
