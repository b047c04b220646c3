//! Injects the fault `membership` into a third-party system: removes a member with the system's own
//! commands, and adds it again as a new member.
//!
//! ```text
//!   remove ── wait for the fault's length ── kill, empty its folder ── add ── start until it joins
//! ```
//!
//! A command that failed may still have taken effect. So each command is repeated until it
//! succeeds, and the node loses its data only when it is known to be removed.
//!
//! Another fault may be the reason why a command fails, so the time limit for the attempts starts
//! again while another fault is active. Two faults that both just retry would then wait for each
//! other forever. So a fault marks itself as *waiting* when an attempt fails, and waiting faults do
//! not count as active. The nemesis keeps them in its set `answering`.
//!
//! The result is `Ok(true)` if the heal was verified, `Ok(false)` if not, and an error if the fault
//! was skipped. `it.say`, `it.fact` and `it.because` add text, data and problems to the fault's
//! report.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::cluster::MemberChanges;
use crate::process::ProcessState;

/// The pause after a failed attempt. Each attempt starts a process.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn inject(
    it: &mut Injection<'_>,
    changes: &dyn MemberChanges,
    node: Node,
) -> HealResult {
    let (core, id, name) = (it.core, it.report.id, node_name(node));
    let may_begin = || async { may_remove(core, node) };
    core.retry(it.timing.deadline(), may_begin).await?;
    it.claim(&[node])?;

    // Most servers exit when they learn that they are removed.
    let _ = it.processes().may_exit(node);
    let remove = |turn| changes.remove(node, member_to_ask(core, node, turn));
    match repeat(core, id, remove).await {
        Ok(done) => it.say(format!("{name} was removed: {done}")),
        Err(why) => {
            it.mark_unsure(why);
            // The node may or may not have been removed, so leave its data alone, and only make
            // sure that it runs. Its membership stays unknown, so the fault counts as not healed.
            start_and_join(it, changes, node).await;
            return Ok(false);
        }
    }
    // The node is removed, so the fault has had its effect.
    it.took_effect(true);
    // A failed attempt may have marked this fault as waiting. It is active while the node stays
    // out.
    core.lock().answering.remove(&id);
    core.until(it.timing.heal_at()).await;

    it.begin_heal();
    // The node must be down before its data folder is emptied.
    match it.processes().state(node) {
        ProcessState::Exited { exit, .. } => it.say(format!("it {exit}")),
        // Ignore a failed kill, because the node may have exited in the meantime.
        _ => drop(core.timed(it.processes().kill(node)).await),
    }
    let add = |turn| changes.add(node, member_to_ask(core, node, turn));
    let added = async {
        changes.reset(node).await?;
        repeat(core, id, add).await
    };
    if let Err(why) = added.await {
        it.because(format!("{name} was not added again: {why}"));
        return Ok(false);
    }
    Ok(start_and_join(it, changes, node).await)
}

/// Checks whether `node` can be removed now. Only one member changes at a time, and a majority of
/// the other members must be up.
fn may_remove(core: &NemesisCore, node: Node) -> Result<(), String> {
    if core.has_unhealed(FaultKind::Membership) {
        return Err("another member has not returned yet".to_owned());
    }
    if !core.is_healthy(node) {
        return Err(format!("{} is under another fault", node_name(node)));
    }

    let remaining = others(core, node);
    let up = remaining.iter().filter(|it| core.is_healthy(**it)).count();
    if 2 * up <= remaining.len() {
        let (name, count) = (node_name(node), remaining.len());
        return Err(format!(
            "without {name}, only {up} of {count} members would be up"
        ));
    }
    Ok(())
}

fn others(core: &NemesisCore, node: Node) -> Vec<Node> {
    let mut nodes = core.peers_of(node);
    nodes.retain(|other| *other != node);
    nodes
}

/// Returns the member to ask in attempt `turn`. Rotates through the other members, and skips those
/// that are down unless all are.
fn member_to_ask(core: &NemesisCore, node: Node, turn: usize) -> Node {
    let mut members = others(core, node);
    if members.iter().any(|it| core.is_healthy(*it)) {
        members.retain(|it| core.is_healthy(*it));
    }
    members[turn % members.len()]
}

/// Restarts the node until it has joined, and returns whether it did. The node may exit while it
/// cannot reach the other members.
async fn start_and_join(it: &mut Injection<'_>, changes: &dyn MemberChanges, node: Node) -> bool {
    let (core, processes, began) = (it.core, it.processes(), Instant::now());
    let starts = &AtomicU32::new(0);
    let attempt = |_| -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if let ProcessState::Exited { .. } = processes.state(node) {
                starts.fetch_add(1, Ordering::Relaxed);
                core.timed(processes.restart_may_exit(node)).await?;
            }
            changes.has_joined(node).await?;
            // The node has joined, so from now on an exit counts as a crash.
            let no_exit = None;
            let watched = processes.expect_exit(node, no_exit);
            watched.map_err(|error| error.to_string())
        })
    };

    let joined = repeat(core, it.report.id, attempt).await;
    let (name, ms) = (node_name(node), began.elapsed().as_millis());
    if let starts @ 2.. = starts.load(Ordering::Relaxed) {
        it.say(format!("{name} had to be started {starts} times"));
    }
    match &joined {
        // The node never had to be started, so there is no time to report.
        Ok(()) if starts.load(Ordering::Relaxed) == 0 => {}
        Ok(()) => {
            it.say(format!("{name} is a member {ms} ms after its start"));
            it.fact("rejoined_after_ms", ms as i64);
        }
        Err(why) => it.because(format!("{name} did not join: {why}")),
    }
    joined.is_ok()
}

/// Repeats an attempt of the fault `id` until it succeeds or the time limit passes. `attempt` gets
/// the number of earlier attempts.
async fn repeat<'a, T>(
    core: &NemesisCore,
    id: u64,
    attempt: impl Fn(usize) -> BoxFuture<'a, Result<T, String>>,
) -> Result<T, String> {
    let limit = core.limits.ready;
    let (mut deadline, mut turn) = (Instant::now() + limit, 0);
    loop {
        let why = match attempt(turn).await {
            Ok(done) => return Ok(done),
            Err(why) => why,
        };
        let is_other_fault_active = core.mark_waiting_and_check_others(id);
        if is_other_fault_active {
            deadline = Instant::now() + limit;
        }
        if Instant::now() >= deadline {
            return Err(why);
        }
        turn += 1;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
