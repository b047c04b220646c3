//! Kills a node, and damages one of its files or empties its data folder.
//!
//! ```text
//!   kill ── damage a file ── restart ── the node keeps running
//!                               '── the node exits ── repair the file ── restart
//! ```
//!
//! A node may refuse a damaged file by exiting. The repair then puts the original back. After a
//! *wipe*, which has emptied the folder, it puts back all files, and discards any new ones.
//!
//! `it` is the fault in progress. In its report, `say` adds evidence as text, `fact` adds it as
//! data, and `because` explains a problem. `it.core` has the state that all faults share.

use super::*;
use crate::cluster::DamageTargets;
use crate::inject::RestartInfo;
use crate::mechanisms::corrupt_file::{self, DamagedFile};
use crate::process::ProcessState;

/// The name of a *fact*, a named value in a fault's report. This one says that a node refused its
/// damaged file and got the original back.
pub const PUT_BACK: &str = "put_back";

/// The time that a restarted node gets to notice a damaged file.
const WATCH_TIME: Duration = Duration::from_millis(500);

pub(super) async fn inject(it: &mut Injection<'_>, wanted: Node, how: Damage) -> HealResult {
    let found = pick_node(it, wanted);
    let (node, data) = found.ok_or("the system names no files that it can do without")?;
    let (core, cluster, deadline) = (it.core, it.cluster(), it.timing.deadline());
    // Wait until every node is up and all earlier damage is repaired.
    core.retry(deadline, || cluster.may_damage()).await?;

    let nodes = it.claim(&[node])?;
    it.kill(&nodes).await;
    let damaged = damage_files(it, node, data, how).await;
    // The fault counts as effective only if a file was damaged.
    it.took_effect(damaged.is_some());

    // Watching the node is part of the fault's time.
    it.heal_at = it.heal_at.checked_sub(WATCH_TIME).unwrap_or(it.heal_at);
    it.await_heal().await;
    Ok(match damaged {
        None => it.restart(&nodes).await,
        Some(damaged) => {
            // `it.restart` would take an exit for a failure, so restart and report separately.
            let started = restart_damaged(it, node, how, &damaged).await;
            it.report_restarts(vec![(node, started)])
        }
    })
}

/// Damages the files of a killed node, and reports the result.
async fn damage_files(
    it: &mut Injection<'_>,
    node: Node,
    data: DamageTargets,
    how: Damage,
) -> Option<DamagedFile> {
    let is_down = matches!(it.processes().state(node), ProcessState::Exited { .. });
    expect_other_files(it, node);
    let seed = it.seed();
    let damaged = tokio::task::spawn_blocking(move || {
        if !is_down {
            return Err("the node is not down".to_owned());
        }
        corrupt_file::damage(&data, how, seed)
    });
    let damaged = damaged.await.unwrap_or_else(|error| Err(error.to_string()));

    let name = node_name(node);
    match damaged {
        Ok((damaged, done)) => {
            // Replace the sentence about the kill with one about the damage, which is the point of
            // this fault. The proof of the kill stays among the facts.
            it.report.evidence.says.clear();
            it.say(format!("{name}: {done}"));
            it.fact("damaged", done.as_str());
            Some(damaged)
        }
        Err(why) => {
            it.because(format!("{name}: {why}"));
            None
        }
    }
}

/// Tells the node's disk that its files are about to change from outside. A later power loss must
/// undo neither the damage nor the repair.
fn expect_other_files(it: &Injection<'_>, node: Node) {
    if let Some(disk) = it.processes().disk(node) {
        disk.expect_other_files();
    }
}

/// Returns the wanted node, or else the next node that has files to damage. A run keeps its damage
/// to a limited number of nodes, so later faults use the same substitute.
fn pick_node(it: &Injection<'_>, wanted: Node) -> Option<(Node, DamageTargets)> {
    let cluster = it.cluster();
    // A person has named this node, as in a scenario, so no other may replace it.
    if it.has_exact_target() {
        return Some((wanted, cluster.damageable(wanted)?));
    }

    let substitute = it.core.lock().substitutes.get(&wanted).copied();
    // Try an earlier substitute first. Then try the nodes of the service, starting at `wanted`
    // itself and wrapping around.
    let (before, from): (Vec<Node>, Vec<Node>) = it
        .core
        .peers_of(wanted)
        .into_iter()
        .partition(|node| *node < wanted);
    let order = substitute.into_iter().chain(from).chain(before);
    let all = order.filter_map(|node| Some((node, cluster.damageable(node)?)));
    let all: Vec<(Node, DamageTargets)> = all.collect();
    let has_some =
        |(_, data): &&(Node, DamageTargets)| data.found().is_ok_and(|files| !files.is_empty());
    // If no node has any files yet, fall back to the first candidate.
    let found = all.iter().find(has_some).or(all.first()).cloned();
    if let Some((node, _)) = &found {
        it.core.lock().substitutes.insert(wanted, *node);
    }
    found
}

/// Starts a node with its damaged file. If the node exits, repairs the file and starts the node
/// again.
async fn restart_damaged(
    it: &mut Injection<'_>,
    node: Node,
    how: Damage,
    damaged: &DamagedFile,
) -> Result<RestartInfo, String> {
    if how == Damage::Wipe {
        // An empty data folder needs the same preparation as before the node's first start.
        it.cluster().prepare_again(node).await?;
    }
    let why = match try_restart(it.core, node).await {
        Ok(restarted) => {
            // Let clients read from this node, to see whether it serves damaged data.
            it.cluster().read_after_damage(node);
            return Ok(restarted);
        }
        Err(why) => why,
    };
    // A node that is still running has not refused the file, so a repair is not the remedy.
    if !matches!(it.processes().state(node), ProcessState::Exited { .. }) {
        return Err(why);
    }
    expect_other_files(it, node);
    // This fails if the node has written to the file, whose correct content is then unknown.
    let repaired = damaged.repair();
    repaired.map_err(|error| format!("it refused its damaged file ({why}), and {error}"))?;
    let name = node_name(node);
    it.say(format!(
        "{name} refused the damaged file ({why}), and got the original back"
    ));
    it.fact(PUT_BACK, why.as_str());
    it.core.restart_node(node).await
}

/// Starts a node that may refuse its data, and watches it for a while.
async fn try_restart(core: &NemesisCore, node: Node) -> Result<RestartInfo, String> {
    let processes = core.cluster.processes();
    let begin = Instant::now();
    // The node may refuse its data, so an exit after this restart does not count as a crash.
    let pid = core.timed(processes.restart_in_doubt(node)).await?;
    // Watch for an exit too. The harness does not automatically restart a node that was expected to
    // end, so such a node would never become ready.
    tokio::select! {
        ready = core.await_ready(node) => ready?,
        exit = processes.ended(node) => return Err(format!("{exit} after its restart")),
    }
    let ready_after = begin.elapsed();
    if let Some(exit) = within(WATCH_TIME, processes.ended(node)).await {
        return Err(format!("{exit} soon after its restart"));
    }
    // From now on, an exit is unexpected again.
    let goes_on = processes.expect_exit(node, None);
    goes_on.map_err(|_| "ended soon after its restart".to_owned())?;
    // The node is back, so the final heal of the run need not restart it.
    core.lock().killed.remove(&node);
    Ok(RestartInfo { pid, ready_after })
}
