//! Injects a power loss: silences and kills nodes at a sync, and discards the data that they had
//! not synced.
//!
//! ```text
//!   watch the syncs ──> the n-th begins ── kill ── drop the unsynced writes ── restart
//!                  '──> half of the time is over ──^
//! ```
//!
//! The harness intercepts the nodes' file calls, and *holds* the fatal one: the node stays blocked
//! in it until the kill.
//!
//! A fault with a trigger point (`--after`) gets here while its node is already held at that point.
//! The flags decide when the power fails:
//!
//! | flags | the power fails |
//! |---|---|
//! | `--sync 3` | at the third sync |
//! | `--after write:5` | in the fifth write itself |
//! | `--after write:5 --sync 3` | at the third sync after that write |
//! | `--after` a creation, rename or deletion | at a later sync; the node is usually in the middle of a snapshot or a compaction |
//! | none, in a step of a scenario or in `tribunal fault` | at once |
//!
//! `it` is the fault in progress. In its report, `say` adds evidence as text, `fact` adds it as
//! data, and `because` explains a problem.

use std::sync::Arc;

use super::*;
use crate::disk::crash::{DiskLoss, LossExtent};
use crate::disk::{DiskRule, FaultyDisk, SYNC_TIME};
use crate::faults::PowerLossOptions;
use crate::inject::{NodeDisks, call_filter};
use crate::process::ProcessState;
use crate::report::{SPOILT_DISK, UNTESTED_DISKS};
use crate::rng::{FaultRng, stream};
use crate::schedule::TriggerEvent;

/// The maximum number of lost files that the report names.
const SHOWN_MAX: usize = 3;

/// The time to wait for the response to the write of `write_during_name_change`. A node that has
/// not responded by then presumably blocks writes until its snapshot or compaction is done, as it
/// should.
const MARKER_WITHIN: Duration = Duration::from_millis(50);

/// The time between holding the call and cutting the power, in which the node's kernel sends its
/// delayed TCP acknowledgements. They take 40 ms on Linux.
///
/// This makes the fault harder for callers. Without the acknowledgement, a caller's kernel would
/// retransmit the request, and get a reset after the restart. With it, the connection stays silent,
/// and only the caller's own timeout can free it.
const TCP_ACKS_WITHIN: Duration = Duration::from_millis(60);

pub(super) async fn inject(
    it: &mut Injection<'_>,
    nodes: &[Node],
    options: PowerLossOptions,
) -> HealResult {
    let (nodes, disks) = it.claim_disks(nodes)?;
    // `ordinal` is the number of the fatal sync or write, or 0 if the power fails at once.
    let waits_for_call = options.ordinal > 0;
    let mut when_it_failed = None;
    if waits_for_call {
        // Sometimes start one of the system's maintenance commands, such as a compaction, for the
        // power loss to interrupt.
        it.begin_maintenance(&nodes).await;
        write_during_name_change(it).await;
        when_it_failed = Some(await_call(it, &disks, options).await);
    }

    // Silence the nodes before the kill, so that their peers see no closed connections.
    set_power(it, &nodes, false).await;
    // A disk error may already have ended some of the nodes.
    let alive = Vec::from_iter(nodes.iter().copied().filter(|node| !is_down(it, *node)));
    it.kill(&alive).await;
    if let Some(when_it_failed) = when_it_failed {
        it.say(when_it_failed);
    }

    // A power loss that comes at once may be ordered by a user's test, with `tribunal fault`. Such
    // a test must see the same loss each time, so it loses all unsynced data, and not a random
    // part.
    let extent = if waits_for_call {
        LossExtent::Drawn
    } else {
        LossExtent::All
    };
    let mut is_effective = false;
    for (node, disk) in disks {
        // Remove the rule that holds calls back, so that it does not block the restarted node.
        disk.heal();
        let mut loss = lose_power(it, node, disk, extent).await;
        // A power loss that waits for a sync assumes that the node stores data. If the data folder
        // has never changed, the files may be elsewhere, and nothing was tested.
        if waits_for_call && !loss.has_changes {
            loss.untested
                .get_or_insert("it has written nothing to its data folder".to_owned());
        }
        is_effective |= report_loss(it, &node_name(node), loss);
    }
    it.took_effect(is_effective);

    it.await_heal().await;
    set_power(it, &nodes, true).await;
    Ok(it.restart(&nodes).await)
}

/// Lets a client write a *marker*, a key that no later write touches, if the node is held at a
/// creation, rename or deletion. A write that a node accepts in the middle of a snapshot or a
/// compaction is the easiest to lose.
async fn write_during_name_change(it: &mut Injection<'_>) {
    if it.plan.after.is_some_and(TriggerEvent::changes_names)
        && let Some(writing) = it.cluster().write_marker()
    {
        let mut writing = tokio::spawn(writing);
        if within(MARKER_WITHIN, &mut writing).await.is_none() {
            // The write is blocked. Let it finish in the background, and await it after the heal.
            let unfinished_requests = &mut it.reads;
            unfinished_requests.push(writing);
        }
    }
}

async fn set_power(it: &Injection<'_>, nodes: &[Node], is_on: bool) {
    for node in nodes {
        it.cluster().set_power(*node, is_on).await;
    }
}

/// Waits for the call at which the power fails, and returns a description of that trigger point.
async fn await_call(it: &Injection<'_>, disks: &NodeDisks, options: PowerLossOptions) -> String {
    let PowerLossOptions { call, ordinal } = options;
    let mut calls = call_filter(&it.plan, call);
    if it.plan.after.is_some_and(TriggerEvent::changes_names) {
        // The fault's `file` pattern selected the name change. The power fails at the next sync of
        // any file.
        calls.file = None;
    }
    // After so many calls have passed, the next never completes.
    let passing_calls = ordinal - 1;
    for (_, disk) in disks {
        disk.set(DiskRule::Never(passing_calls), calls.clone());
    }

    let now = Instant::now();
    // Give up after half of the remaining time, to leave time for the outage itself.
    let by = now + it.heal_at.saturating_duration_since(now) / 2;
    let name = tokio::select! {
        (position, ()) = first(disks.iter().map(|(_, disk)| disk.reached())) => node_name(disks[position].0),
        _ = it.core.until(by) => return format!("no target reached {call} {ordinal}"),
    };

    // With several targets, the other nodes would use a long wait to sync the data that they are
    // meant to lose. So wait only as long as a sync takes.
    let wait = if disks.len() == 1 {
        TCP_ACKS_WITHIN
    } else {
        SYNC_TIME
    };
    tokio::time::sleep(wait).await;
    match call {
        DiskCall::Write => format!("{name} was about to write"),
        _ => format!("{name} was about to begin {call} {ordinal}"),
    }
}

fn is_down(it: &Injection<'_>, node: Node) -> bool {
    matches!(it.processes().state(node), ProcessState::Exited { .. })
}

/// Discards the unsynced changes of a node that is down, and returns the loss.
async fn lose_power(
    it: &mut Injection<'_>,
    node: Node,
    disk: Arc<FaultyDisk>,
    extent: LossExtent,
) -> DiskLoss {
    let untested = |why| DiskLoss {
        untested: Some(why),
        ..DiskLoss::default()
    };
    if !is_down(it, node) {
        return untested("it is not down".to_owned());
    }

    let mut rng = FaultRng(stream(it.seed() ^ u64::from(node), "power-loss"));
    let loss = tokio::task::spawn_blocking(move || disk.lose_power(extent, &mut rng)).await;
    let loss = loss.map_err(std::io::Error::from).flatten();
    loss.unwrap_or_else(|error| {
        // The harness has failed halfway through changing the node's files.
        it.fact(SPOILT_DISK, node_name(node).as_str());
        untested(format!("its files could not be changed: {error}"))
    })
}

/// Reports the loss of one node, and returns whether its disk was tested. A node that had synced
/// everything has passed that test.
fn report_loss(it: &mut Injection<'_>, name: &str, loss: DiskLoss) -> bool {
    let mut lost = Vec::new();
    for data in &loss.data {
        lost.push(format!(
            "{} lost {} of {} bytes",
            data.file.display(),
            data.bytes,
            data.of
        ));
    }
    lost.extend(
        loss.gone
            .iter()
            .map(|file| format!("{} is gone", file.display())),
    );
    lost.extend(
        loss.back
            .iter()
            .map(|file| format!("the earlier {} is back", file.display())),
    );

    let (shown, others) = lost.split_at(lost.len().min(SHOWN_MAX));
    match (shown.len(), others.len()) {
        (0, _) if loss.untested.is_some() => {}
        (0, _) => it.say(format!("{name}: no unsynced write was seen")),
        (_, 0) => it.say(format!("{name}: {}", shown.join(", "))),
        (_, more) => it.say(format!("{name}: {}, and {more} more", shown.join(", "))),
    }
    let all = lost.iter().map(|text| Value::from(&**text)).collect();
    it.fact(&format!("{name}_lost"), Value::List(all));

    let Some(why) = loss.untested else {
        return true;
    };
    let how_far = if lost.is_empty() {
        "not"
    } else {
        "only partly"
    };
    let why = format!("the disk of {name} was {how_far} tested: {why}");
    it.because(&why);
    it.fact(UNTESTED_DISKS, Value::List(vec![Value::Text(why)]));
    // A partial test counts if something was lost.
    !lost.is_empty()
}
