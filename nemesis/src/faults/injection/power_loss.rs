//! Injects a power loss: silences and kills nodes at a sync, and discards the data that they had
//! not synced.
//!
//! ```text
//!   watch the syncs ──> the n-th begins ── kill ── drop the unsynced writes ── restart
//!                  '──> half of the time is over ──^
//! ```
//!
//! The harness intercepts the nodes' file calls, and never lets the fatal one return. The flags
//! choose that call, and arrive here as the options `call` and `ordinal`:
//!
//! | flags | the power fails | `call` | `ordinal` |
//! |---|---|---|---|
//! | `--sync 3` | at the third sync | `Sync` | 3 |
//! | `--after write:5` | in the fifth write itself | `Write` | 1 |
//! | `--after write:5 --sync 3` | at the third sync after that write | `Sync` | 3 |
//! | `--after rename` | at the next sync, usually in the middle of a snapshot | `Sync` | 1 |
//! | none, in a step of a scenario or in `tribunal fault` | at once | | 0 |
//!
//! With `--after`, the fault begins while the harness *holds* its node in that call. `await_call`
//! ends the hold, and counts from the held call on. So in the second row, the fifth write is call
//! number 1.
//!
//! `it` is the fault in progress. In its report, `say` adds evidence as text, `fact` adds it as
//! data, and `because` explains a problem.

mod loss;

use self::loss::lose_power;
use super::*;
use crate::disk::crash::LossExtent;
use crate::disk::{DiskRule, SYNC_TIME};
use crate::faults::PowerLossOptions;
use crate::inject::{NodeDisks, call_filter};
use crate::process::ProcessState;
use crate::schedule::TriggerEvent;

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
        is_effective |= it.report.add_loss(&node_name(node), loss);
    }
    it.took_effect(is_effective);

    it.await_heal().await;
    set_power(it, &nodes, true).await;
    Ok(it.restart(&nodes).await)
}

/// Lets a client write a *marker*, a key that no later write touches, if the node is held at a
/// creation, rename or deletion. Only the thread that makes this call is held, so the node may
/// still respond. A write that it accepts in the middle of a snapshot or a compaction is the
/// easiest to lose.
async fn write_during_name_change(it: &mut Injection<'_>) {
    if it.plan.after.is_some_and(TriggerEvent::changes_names)
        && let Some(writing) = it.cluster().write_marker()
    {
        let mut writing = tokio::spawn(writing);
        if within(MARKER_WITHIN, &mut writing).await.is_none() {
            // The write is blocked. Let it finish in the background, and await it after the heal.
            it.pending_requests.push(writing);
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
    // Select the calls of this kind, on the files that match the fault's `--file`, if it has one.
    let mut calls = call_filter(&it.plan, call);
    if it.plan.after.is_some_and(TriggerEvent::changes_names) {
        // `--file` has selected the name change. The power fails at the next sync of any file.
        calls.file = None;
    }
    // Let so many calls pass, and make the next hang. Setting a rule also ends a hold.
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

    // Wait at least as long as a sync takes. A node that acknowledges a write without waiting for
    // its sync then gets its response out. With several targets, wait no longer than that: the
    // other nodes would use the time to sync the data that they are meant to lose.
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
