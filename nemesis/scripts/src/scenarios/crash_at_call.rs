//! The scenario `crash-at-call`: a node crashes at a system call on its files. The states between
//! two such calls last microseconds, so a timer never hits them. There are three variants:
//!
//! - `tear_write` cuts the power in the middle of a write.
//! - `at_rare_call` crashes around the calls of a snapshot or a compaction. The harness counts each
//!   service's calls by their kind and their files. A call counts as *rare* here if it is far less
//!   frequent than the most frequent one, or if it creates, renames or deletes a file. While a
//!   fault waits for it, clients run at full speed, unless the user has set `--rate` or
//!   `--concurrency`.
//! - `in_recovery` crashes a node again while it restarts.
//!
//! An `Attempt` tries one variant at one service, in rounds that are called *turns*. Its `Rank` is
//! its priority if time is short: `Basic` comes before `Further`.

use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FILE_KIND_PREFIX;
use tribunal_nemesis::FaultKind::{Kill, PowerLoss};
use tribunal_nemesis::FileAction::{self, Create, Delete, Rename, Write};

use super::writer::POWER_OFF;
use super::{Attempt, Evidence, FileCall, Layout, Obstacle, Rank, Scenario, ScriptWriter};
use crate::step::quote;

pub const SCENARIO: Scenario = Scenario::new("crash-at-call", attempts);

/// The time for which `tear_write` is repeated, divided among the nodes. It needs several turns,
/// because only some power losses keep a part of their write.
const TORN_WRITES_TIME: Duration = Duration::from_millis(1200);
/// The time for which `at_rare_call` is repeated, divided among the nodes. A rare call comes every
/// second or two under full load.
const RARE_CALLS_TIME: Duration = Duration::from_secs(10);

/// The minimum number of turns for a single node, so that it gets the most revealing crashes even
/// on a slow host.
const SINGLE_NODE_TURNS: usize = 4;

/// The number of syncs between a rare call and a delayed crash. By then, the new snapshot has
/// replaced the log, so a recovery depends on it. And the next snapshot, which would hide a mistake
/// in this one, has not come yet.
const SYNCS_UNTIL_LATE_CRASH: Option<u64> = Some(40);

/// The crashes at a rare call. Each turn takes the next, and a short run has only a few turns, so
/// the most revealing come first.
///
/// With `None`, the crash comes just before the call. With a number, the power fails that many
/// syncs after it. So with 1, the call has happened, but no sync has made it durable.
const AT_RARE_CALLS: [(FileAction, Option<u64>); 8] = [
    (Write, None),
    (Rename, SYNCS_UNTIL_LATE_CRASH),
    (Rename, None),
    (Create, SYNCS_UNTIL_LATE_CRASH),
    (Delete, Some(1)),
    (Delete, None),
    (Rename, Some(1)),
    (Create, None),
];

/// Returns the variants to try at each service, or the reason why the system can have none.
fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let nodes = layout.node_count() as u32;

    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        // The service's file calls must be intercepted, and its contract must allow a fault at any
        // time.
        if !service.can_aim() {
            continue;
        }
        let attempt = |rank, script| Attempt::new(rank, position, PowerLoss, script);
        attempts.push(attempt(Rank::Basic, tear_write).repeated_for(TORN_WRITES_TIME / nodes));
        attempts.push(Attempt {
            // The report says so if no turn has met a rare call.
            evidence: Some(Evidence::RareCall),
            turns: if nodes == 1 { SINGLE_NODE_TURNS } else { 1 },
            ..attempt(Rank::Further, at_rare_call).repeated_for(RARE_CALLS_TIME / nodes)
        });
        if service.allows(Kill, 1) {
            attempts.push(attempt(Rank::Further, in_recovery));
        }
    }

    // Every variant needs `power-loss` among the run's faults, even one that only kills. File calls
    // are not intercepted otherwise.
    layout.require_any(attempts, PowerLoss)
}

/// Cuts a node's power at one of its next five writes.
fn tear_write(script: &mut ScriptWriter<'_>) {
    // `calls` are the file calls that the service has made so far. Without writes, the fault would
    // never find its trigger point.
    if script.calls.iter().all(|call| call.action != Write) {
        return;
    }
    let victim = script.name("victim", "any", &[]);
    let ordinal = script.rng.random_range(1..=5);
    steps!(
        script,
        "power-loss {victim} --after write:{ordinal} --for {POWER_OFF}"
    );
}

/// A crash that `at_rare_call` can write.
struct Crash {
    /// The trigger point: the value of `--after`, with its flags.
    trigger: String,
    /// The number of syncs from the trigger point to the crash, as in `AT_RARE_CALLS`.
    syncs_later: Option<u64>,
}

/// Crashes a node at or after a rare call.
fn at_rare_call(script: &mut ScriptWriter<'_>) {
    let crashes = list_crashes(&script.calls);
    let is_single_node = !script.layout.is_composed() && script.service().nodes.len() == 1;
    let crash = if is_single_node {
        choose_for_single_node(crashes, script)
    } else {
        take_in_turn(crashes, script.turn)
    };

    if let Some(crash) = crash {
        write_crash(script, crash);
    }
}

/// Returns the entries of `AT_RARE_CALLS` whose calls the service has made.
fn list_crashes(calls: &[FileCall]) -> Vec<Crash> {
    let mut crashes = Vec::new();
    for (action, syncs_later) in AT_RARE_CALLS {
        if let Some(files) = find_rare_files(calls, action) {
            let files = quote(&format!("{FILE_KIND_PREFIX}{files}"));
            // With `--or-rarest`, the saved steps also work on a version of the system that names
            // its files differently: if no file matches, later rounds wait at the files that get
            // this call most rarely.
            crashes.push(Crash {
                trigger: format!("{action} --file {files} --or-rarest"),
                syncs_later,
            });
        }
    }
    crashes
}

/// Returns the crash with this number. The list repeats.
fn take_in_turn(mut crashes: Vec<Crash>, number: usize) -> Option<Crash> {
    let index = number.checked_rem(crashes.len())?;
    Some(crashes.swap_remove(index))
}

/// Chooses the crash for a system of one node, whose run has the time to wait long for a rare call.
fn choose_for_single_node(mut crashes: Vec<Crash>, script: &ScriptWriter<'_>) -> Option<Crash> {
    // The node may have made no rare call yet. Turn 0 then waits for the creation of any file, as
    // by the first snapshot.
    if crashes.is_empty() && script.turn == 0 && !script.calls.is_empty() {
        crashes.push(Crash {
            trigger: Create.to_string(),
            syncs_later: SYNCS_UNTIL_LATE_CRASH,
        });
    }

    // That wait must not cost the most revealing crash. So the turns 0, 1, 2, … take the crashes 0,
    // 0, 1, ….
    let mut crash = take_in_turn(crashes, script.turn.saturating_sub(1))?;
    crash.trigger += &format!(" --within {RARE_CALLS_TIME:?}");
    Some(crash)
}

fn write_crash(
    script: &mut ScriptWriter<'_>,
    Crash {
        trigger,
        syncs_later,
    }: Crash,
) {
    let victim = script.name("victim", "any", &[]);
    match syncs_later {
        // Prefer a kill. Unlike a power loss, it undoes no earlier call, such as one that has
        // emptied the file.
        None if script.service().allows(Kill, 1) => {
            steps!(script, "kill {victim} --after {trigger} --for 0s")
        }
        None => steps!(
            script,
            "power-loss {victim} --after {trigger} --for {POWER_OFF}"
        ),
        Some(sync) => steps!(
            script,
            "power-loss {victim} --after {trigger} --sync {sync} --for {POWER_OFF}"
        ),
    }
}

/// Returns the pattern of the files for which this action is rare. `calls` has the rarest first.
fn find_rare_files(calls: &[FileCall], action: FileAction) -> Option<&str> {
    if let Some(call) = calls.iter().find(|it| it.is_worth_a_crash(action)) {
        return Some(&call.files);
    }
    if action != Write {
        return None;
    }

    // No rare write was counted. But calls during a fault and its aftermath are not counted, and a
    // fault may have come just as a file was created. So take a file that has a creation and no
    // writes. Skip it if it is renamed or deleted, since those calls can be targeted instead.
    let has_other_call = |files: &str| {
        let mut on_files = calls.iter().filter(|it| it.files == files);
        on_files.any(|it| [Write, Rename, Delete].contains(&it.action))
    };
    let mut created = calls.iter().filter(|it| it.action == Create);
    let new = created.find(|new| !has_other_call(&new.files))?;
    Some(&new.files)
}

/// Crashes a node again at its first write after a restart. A recovery that rewrites its files must
/// survive a crash too.
fn in_recovery(script: &mut ScriptWriter<'_>) {
    if script.calls.iter().all(|call| call.action != Write) {
        return;
    }
    let victim = script.name("victim", "any", &[]);
    // `--at 0s` lets the script continue while the second kill waits for a write. The heal then
    // restarts the node, which makes that write.
    steps!(
        script,
        "kill {victim}",
        "kill {victim} --after write --for 0s --at 0s",
        "heal {victim}"
    );
}
