//! The scenario `crash-at-call`: a node crashes at a call on its files. That may be in the middle
//! of a write, around the rare calls of a snapshot or a compaction, or in its recovery. Such states
//! last microseconds, so a timer never hits them.
//!
//! While a fault waits for a rare call, clients run at full speed, unless the user has set `--rate`
//! or `--concurrency`.
//!
//! An *attempt* tries the scenario at one service, and writes the steps of one round in each of its
//! *turns*. Its `Rank` is its priority if time is short: `Basic` comes before `Further`, and then
//! `Spare`.

use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FILE_KIND_PREFIX;
use tribunal_nemesis::FaultKind::{Kill, PowerLoss};
use tribunal_nemesis::FileAction::{self, Create, Delete, Rename, Write};

use super::writer::POWER_OFF;
use super::{Attempt, Evidence, FileCall, Layout, Obstacle, Rank, Scenario, ScriptWriter};
use crate::step::quote;

pub const SCENARIO: Scenario = Scenario::new("crash-at-call", attempts);

/// The time for torn writes, for all nodes together. Only some power losses keep a part of their
/// write.
const TEARS_FOR: Duration = Duration::from_millis(1200);
/// The time for crashes at rare calls, for all nodes together. A rare call comes every second or
/// two under full load.
const AIMS_FOR: Duration = Duration::from_secs(10);

/// The minimum number of turns for a single node, so that it gets the most revealing crashes even
/// on a slow host.
const LONE_TURNS: usize = 4;

/// The number of syncs between a rare call and a delayed crash. By then, a snapshot has replaced
/// the log, and no later snapshot has yet covered up a mistake in that one.
const AFTERWARDS: Option<u64> = Some(40);

/// The crashes at a rare call, the most revealing first. With a number, the crash comes that many
/// syncs after the call.
const AT_RARE_CALLS: [(FileAction, Option<u64>); 8] = [
    (Write, None),
    (Rename, AFTERWARDS),
    (Rename, None),
    (Create, AFTERWARDS),
    (Delete, Some(1)),
    (Delete, None),
    (Rename, Some(1)),
    (Create, None),
];

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let nodes = layout.node_count() as u32;

    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        if !service.can_aim() {
            continue;
        }
        let attempt = |rank, script| Attempt::new(rank, position, PowerLoss, script);
        attempts.push(attempt(Rank::Basic, tear_write).repeated_for(TEARS_FOR / nodes));
        attempts.push(Attempt {
            evidence: Some(Evidence::RareCall),
            turns: if nodes == 1 { LONE_TURNS } else { 1 },
            ..attempt(Rank::Further, at_rare_call).repeated_for(AIMS_FOR / nodes)
        });
        if service.allows(Kill, 1) {
            attempts.push(attempt(Rank::Further, in_recovery));
        }
    }
    layout.require_any(attempts, PowerLoss)
}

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

fn at_rare_call(script: &mut ScriptWriter<'_>) {
    let mut crashes = Vec::new();
    for (action, syncs_later) in AT_RARE_CALLS {
        if let Some(call) = find_rare_call(&script.calls, action) {
            let files = quote(&format!("{FILE_KIND_PREFIX}{}", call.files));
            crashes.push((format!("{action} --file {files} --or-rarest"), syncs_later));
        }
    }

    // A single node has time to wait for its first snapshot.
    let is_alone = !script.layout.is_composed() && script.service().nodes.len() == 1;
    if crashes.is_empty() && is_alone && script.turn == 0 && !script.calls.is_empty() {
        crashes.push((Create.to_string(), AFTERWARDS));
    }
    if crashes.is_empty() {
        return;
    }

    let victim = script.name("victim", "any", &[]);
    // A single node may spend turn 0 waiting for its snapshot, which must not use up the most
    // revealing crash. So turn 1 begins the list, even if that repeats the crash of turn 0.
    let turn = script.turn.saturating_sub(usize::from(is_alone));
    let (call, syncs_later) = &crashes[turn % crashes.len()];
    let mut call = call.clone();
    if is_alone {
        call += &format!(" --within {AIMS_FOR:?}");
    }
    match syncs_later {
        // A kill keeps all earlier calls, such as one that has emptied the file.
        None if script.service().allows(Kill, 1) => {
            steps!(script, "kill {victim} --after {call} --for 0s")
        }
        None => steps!(
            script,
            "power-loss {victim} --after {call} --for {POWER_OFF}"
        ),
        Some(sync) => steps!(
            script,
            "power-loss {victim} --after {call} --sync {sync} --for {POWER_OFF}"
        ),
    }
}

fn find_rare_call(calls: &[FileCall], action: FileAction) -> Option<&FileCall> {
    let seen = calls.iter().find(|it| it.is_worth_a_crash(action));
    if seen.is_some() || action != Write {
        return seen;
    }

    // No rare write was seen, so take a newly created file. Its writes were not counted if a fault
    // came with its creation. Skip a file that is renamed or deleted, since those calls can be
    // targeted instead.
    let mut created = calls.iter().filter(|it| it.action == Create);
    created.find(|new| {
        calls
            .iter()
            .all(|it| it.files != new.files || ![Write, Rename, Delete].contains(&it.action))
    })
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
