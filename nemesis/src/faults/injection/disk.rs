//! Injects disk faults, which make the syncs, writes or reads of nodes fail or wait.
//!
//! The `Injection` (`it`) builds the report of the fault: `say` adds evidence in words, `fact` adds
//! a named value, and `because` adds a reason why something went wrong. The result is `Ok(true)` if
//! the heal was verified, `Ok(false)` if not, and an error if the fault was skipped.

use super::*;
use crate::disk::{CallFilter, DiskRule, FaultyDisk};
use crate::faults::DiskErrorOptions;
use crate::inject::call_filter;
use crate::schedule::plural;
use nix::errno::Errno;
use std::collections::BTreeMap;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn fail_calls(
    it: &mut Injection<'_>,
    nodes: &[Node],
    options: DiskErrorOptions,
) -> HealResult {
    let calls = call_filter(&it.plan, options.call);
    inject(it, nodes, failure_rule(options.error), calls).await
}

/// Fails every write that would make a file longer, as on a full disk.
pub(super) async fn refuse_growth(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let calls = CallFilter {
        only_longer: true,
        ..call_filter(&it.plan, DiskCall::Write)
    };
    inject(it, nodes, failure_rule(DiskError::Enospc), calls).await
}

pub(super) async fn delay_syncs(
    it: &mut Injection<'_>,
    nodes: &[Node],
    delay: Strength,
) -> HealResult {
    let rule = DiskRule::Late(Duration::from_millis(delay.number().into()));
    let calls = call_filter(&it.plan, DiskCall::Sync);
    inject(it, nodes, rule, calls).await
}

/// Applies `rule` to the matching calls of `nodes` until the heal, and reports how many calls it
/// affected.
async fn inject(
    it: &mut Injection<'_>,
    nodes: &[Node],
    rule: DiskRule,
    calls: CallFilter,
) -> HealResult {
    let (nodes, disks) = it.claim_disks(nodes)?;
    let fails = matches!(rule, DiskRule::Fail { .. });
    // A node may exit when a call fails, but not when a call is merely slow.
    if fails {
        it.may_end(&nodes);
    }
    for (_, disk) in &disks {
        disk.set(rule, calls.clone());
    }
    if fails {
        it.core.lock().failing_disks.extend(&nodes);
    }

    let affected = |disk: &FaultyDisk| if fails { disk.failed() } else { disk.treated() };
    let is_hit = || disks.iter().any(|(_, disk)| affected(disk) > 0);
    it.poll_until(POLL_INTERVAL, is_hit).await;
    it.took_effect(is_hit());
    it.await_heal().await;

    // Heal each disk. `own_nodes` collects the nodes that this fault still has to restart if they
    // exited.
    let (call, mut counts, mut own_nodes) = (calls.call, BTreeMap::new(), Vec::new());
    for (node, disk) in &disks {
        let (name, count) = (node_name(*node), affected(disk));
        if heal(it, *node, disk) {
            own_nodes.push(*node);
        }
        let what = if fails { "failed" } else { "delayed" };
        it.say(format!("{} of {name} {what}", plural(count, call.name())));
        counts.insert(name, Value::Int(count as i64));

        // The first call may have come after the last poll.
        if count > 0 && !it.report.effective {
            it.took_effect(true);
        }
    }
    it.fact(&format!("{call}s"), Value::Map(counts));
    Ok(!fails || it.restart_ended(&own_nodes).await)
}

/// Lets the calls of a node work again. Returns false if a power loss has taken the node over, and
/// will restart it.
fn heal(it: &Injection<'_>, node: Node, disk: &FaultyDisk) -> bool {
    let mut state = it.core.lock();
    // A claim reserves a node for one fault. A power loss may replace the claim of a disk error
    // with its own.
    let claim = state.claims.get(&node).copied();
    let is_own = claim.is_some_and(|(id, _)| id == it.report.id);
    if is_own {
        state.failing_disks.remove(&node);
    }
    drop(state);

    if is_own {
        disk.heal();
    } else if matches!(claim, Some((_, FaultKind::PowerLoss))) {
        // End only the error, and leave the rest to the power loss.
        disk.end_error();
    }
    is_own
}

fn failure_rule(error: DiskError) -> DiskRule {
    let (error, once) = match error {
        DiskError::Eio => (Errno::EIO, false),
        DiskError::EioOnce => (Errno::EIO, true),
        DiskError::Enospc => (Errno::ENOSPC, false),
        DiskError::EnospcOnce => (Errno::ENOSPC, true),
    };
    let error = error as i32;
    DiskRule::Fail { error, once }
}
