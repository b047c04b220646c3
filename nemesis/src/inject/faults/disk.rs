//! Makes the syncs, writes or reads of nodes fail or wait.

use super::*;
use crate::ExitEffect;
use crate::disk::{DiskRule, FaultyDisk};
use crate::schedule::{ScheduledFault, plural};
use nix::errno::Errno;
use std::collections::BTreeMap;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let (nodes, disks) = it.claim_disks(nodes)?;
    let fails = it.report.fault.info().ends == ExitEffect::Maybe;
    if fails {
        it.may_end(&nodes);
    }
    let (rule, mut calls) = (disk_rule(&it.plan), it.calls());
    calls.only_longer = it.plan.fault == FaultKind::FullDisk;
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

    let (call, mut counts, mut own_nodes) = (calls.call, BTreeMap::new(), Vec::new());
    for (node, disk) in &disks {
        let (name, count) = (node_name(*node), affected(disk));
        if heal(it, *node, disk) {
            own_nodes.push(*node);
        }
        let what = if fails { "failed" } else { "delayed" };
        it.say(format!("{} of {name} {what}", plural(count, call.name())));
        counts.insert(name, Value::Int(count as i64));
    }
    it.fact(&format!("{call}s"), Value::Map(counts));
    Ok(!fails || it.restart_ended(&own_nodes).await)
}

/// Lets the calls of a node work again. False if a power loss has taken the node over, and will
/// restart it.
fn heal(it: &Injection<'_>, node: Node, disk: &FaultyDisk) -> bool {
    let mut state = it.core.lock();
    let claim = state.claims.get(&node).copied();
    let is_own = claim.is_some_and(|(id, _)| id == it.report.id);
    if is_own {
        state.failing_disks.remove(&node);
    }
    drop(state);

    if is_own {
        disk.heal();
    } else if matches!(claim, Some((_, FaultKind::PowerLoss))) {
        disk.end_error();
    }
    is_own
}

fn disk_rule(fault: &ScheduledFault) -> DiskRule {
    if let Some(Strength::Late(ms)) = fault.strength {
        return DiskRule::Late(Duration::from_millis(ms.into()));
    }
    let (error, once) = match fault.error {
        Some(DiskError::Eio) => (Errno::EIO, false),
        Some(DiskError::EioOnce) => (Errno::EIO, true),
        Some(DiskError::EnospcOnce) => (Errno::ENOSPC, true),
        // So does a full disk.
        Some(DiskError::Enospc) | None => (Errno::ENOSPC, false),
    };
    let error = error as i32;
    DiskRule::Fail { error, once }
}
