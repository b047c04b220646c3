//! Injects one step of the fault `upgrade`: shuts a node down, and restarts it with the other
//! version of the system. A rolling upgrade has one such fault for each node.

use super::*;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns whether the node is ready again after its restart. An error is the reason why the step
/// was skipped.
pub(super) async fn inject(it: &mut Injection<'_>, node: Node) -> HealResult {
    let versions = it.cluster().version_changes();
    let versions = versions.ok_or("the system has no other version")?;
    await_turn(it, node).await?;
    // This fails, for example, if the node is upgraded already and the system allows no rollback.
    versions.may_change(node)?;

    // Reserve the node against other faults. `terminate` returns the nodes that have shut down.
    let nodes = it.claim(&[node])?;
    let is_down = !it.terminate(&nodes).await.is_empty();
    let changed = if is_down {
        versions.change(node)
    } else {
        Err("it did not shut down".to_owned())
    };

    match &changed {
        Ok(version) => {
            it.say(format!("{} now runs with {version}", node_name(node)));
            it.fact("version", &**version);
        }
        // The upgrade has failed. But the node has received SIGTERM, so the step cannot count as
        // skipped. The report shows it as indeterminate, and without effect.
        Err(why) => it.mark_unsure(why),
    }
    it.took_effect(changed.is_ok());
    Ok(it.restart_later(&nodes).await)
}

/// Waits until the earlier upgrade steps are over and the node is under no other fault, as an
/// operator would.
///
/// The schedule keeps other faults clear of the step only at its planned time. A step is *late* if
/// it is still waiting at its planned end. It could then overlap faults that were planned for
/// later, so it also waits until no node is under a fault.
async fn await_turn(it: &mut Injection<'_>, node: Node) -> Result<(), &'static str> {
    let (core, id) = (it.core, it.report.id);
    let is_blocked = |is_late: bool| {
        let state = core.lock();
        // `requested` has the faults that have asked for their turn and are not over, by id.
        let mut earlier = state.requested.range(..id);
        let has_earlier_step = earlier.any(|(_, kind)| *kind == FaultKind::Upgrade);
        // `claims` has the nodes that faults have reserved until their heal.
        let is_under_fault = state.claims.contains_key(&node);
        // In a user's scenario (`has_exact_targets`), a person has chosen the nodes and the order
        // of the faults, so any overlap is intended.
        let must_avoid_overlap = is_late && !state.has_exact_targets;
        let would_overlap = must_avoid_overlap && !state.claims.is_empty();

        has_earlier_step || is_under_fault || would_overlap
    };

    // This entry makes later steps wait, and keeps the workload going. The nemesis removes it when
    // the fault's task ends.
    core.lock().requested.insert(id, FaultKind::Upgrade);
    while is_blocked(Instant::now() > it.timing.end) {
        let may_keep_waiting = core.until(Instant::now() + POLL_INTERVAL).await;
        if !may_keep_waiting {
            return Err("the load ended before it was this node's turn");
        }
    }
    if core.has_unhealed(FaultKind::Upgrade) {
        return Err("the node before it is not ready again");
    }
    Ok(())
}
