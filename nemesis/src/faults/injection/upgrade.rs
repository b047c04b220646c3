//! Injects one step of the fault `upgrade`: shuts a node down, and restarts it with the other
//! version of the system. A rolling upgrade has one such fault for each node.

use super::*;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns whether the node is ready again, or the reason why the step was skipped.
pub(super) async fn inject(it: &mut Injection<'_>, node: Node) -> HealResult {
    let versions = it.cluster().version_changes();
    let versions = versions.ok_or("the system has no other version")?;
    await_turn(it, node).await?;
    versions.may_change(node)?;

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
        // The version is not known to have changed, but the node was disturbed. So the report shows
        // no effect, and an indeterminate outcome.
        Err(why) => it.mark_unsure(why),
    }
    it.took_effect(changed.is_ok());
    Ok(it.restart_later(&nodes).await)
}

/// Waits until the earlier upgrade steps are over and the node is under no other fault, as an
/// operator would.
///
/// A step is *late* if its planned time has passed meanwhile. The schedule has not planned for
/// that, so a late step also waits for the faults on other nodes.
async fn await_turn(it: &mut Injection<'_>, node: Node) -> Result<(), &'static str> {
    let (core, id) = (it.core, it.report.id);
    let is_blocked = |is_late: bool| {
        let state = core.lock();
        // `requested` has the upgrade steps that are due and not over, among other faults.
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
        if !core.until(Instant::now() + POLL_INTERVAL).await {
            return Err("the load ended before it was this node's turn");
        }
    }
    if core.has_unhealed(FaultKind::Upgrade) {
        return Err("the node before it is not ready again");
    }
    Ok(())
}
