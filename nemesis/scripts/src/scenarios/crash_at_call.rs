//! The scenario `crash-at-call`: a node crashes at a system call on its files. The states between
//! two such calls last microseconds, so a timer never hits them. There are three variants:
//!
//! - `tear_write` cuts the power in the middle of a write.
//! - `at_rare_call` crashes around the calls of a snapshot or a compaction. The harness counts each
//!   service's calls by their kind and their files. A call is *rare* if it is far less frequent
//!   than the most frequent one. While a fault waits for it, clients run at full speed, unless the
//!   user has set `--rate` or `--concurrency`.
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

/// The crashes at a rare call, the most revealing first. With `None`, the crash comes at the call.
/// With a number, the power fails that many syncs after it.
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
            evidence: Some(Evidence::RareCall),
            turns: if nodes == 1 { SINGLE_NODE_TURNS } else { 1 },
            ..attempt(Rank::Further, at_rare_call).repeated_for(RARE_CALLS_TIME / nodes)
        });
        if service.allows(Kill, 1) {
            attempts.push(attempt(Rank::Further, in_recovery));
        }
    }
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

/// Crashes a node at or after a rare call. Each turn takes another entry of `AT_RARE_CALLS`.
fn at_rare_call(script: &mut ScriptWriter<'_>) {
    // List the crashes that this service offers. Each has its trigger point, which is the value of
    // `--after` with its flags, and the number of syncs until the crash. With `--or-rarest`, the
    // saved steps also work on a version of the system that names its files differently: if no file
    // matches, later rounds wait at the files that get this call most rarely.
    let mut crashes = Vec::new();
    for (action, syncs_later) in AT_RARE_CALLS {
        if let Some(call) = find_rare_call(&script.calls, action) {
            let files = quote(&format!("{FILE_KIND_PREFIX}{}", call.files));
            crashes.push((format!("{action} --file {files} --or-rarest"), syncs_later));
        }
    }

    // A node may have made no rare call yet. If it is the system's only node, the run has time to
    // wait for its first snapshot. So turn 0 waits for the creation of any file.
    let is_alone = !script.layout.is_composed() && script.service().nodes.len() == 1;
    if crashes.is_empty() && is_alone && script.turn == 0 && !script.calls.is_empty() {
        crashes.push((Create.to_string(), SYNCS_UNTIL_LATE_CRASH));
    }
    if crashes.is_empty() {
        return;
    }

    let victim = script.name("victim", "any", &[]);
    // Each turn takes the next crash of the list. A single node may have spent turn 0 on the wait
    // above, and must not skip the most revealing crash for that. So its turns 0, 1, 2, … take the
    // crashes 0, 0, 1, ….
    let index = script.turn.saturating_sub(usize::from(is_alone));
    let (trigger, syncs_later) = &crashes[index % crashes.len()];
    let mut trigger = trigger.clone();
    if is_alone {
        trigger += &format!(" --within {RARE_CALLS_TIME:?}");
    }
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

/// Returns the call of this kind to crash at: a rare one, or any creation, rename or deletion.
/// `calls` has the rarest first.
fn find_rare_call(calls: &[FileCall], action: FileAction) -> Option<&FileCall> {
    let counted = calls.iter().find(|it| it.is_worth_a_crash(action));
    if counted.is_some() || action != Write {
        return counted;
    }

    // No rare write was counted. But if a fault came just as a file was created, the writes to that
    // file were not counted. So take a file that has a creation and no writes. Skip it if it is
    // renamed or deleted, since those calls can be targeted instead.
    let has_other_call = |files: &str| {
        let mut on_files = calls.iter().filter(|it| it.files == files);
        on_files.any(|it| [Write, Rename, Delete].contains(&it.action))
    };
    let mut created = calls.iter().filter(|it| it.action == Create);
    created.find(|new| !has_other_call(&new.files))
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
