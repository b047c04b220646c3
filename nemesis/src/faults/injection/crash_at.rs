//! Injects the `crash-at` fault. The harness sends each target a request to end itself at a
//! *place*: an output of its protocol, such as its third message. The targets are meant to fail
//! together, so when the first has crashed, the harness kills the others.
//!
//! ```text
//!   ask every target ──> the first comes to its place ──> kill the others ── restart all
//!                   '──> none does in time ──> tell all to forget it, kill those
//!                                              that do not answer ── restart them
//! ```

use super::*;
use crate::process::{Exit, ProcessState};

/// Runs the fault. The `Injection` (`it`) builds the report of the fault: `say` adds evidence in
/// words, `fact` adds a named value, and `because` adds a reason why something went wrong.
pub(super) async fn inject(
    it: &mut Injection<'_>,
    nodes: &[Node],
    place: CrashPlace,
) -> HealResult {
    let Some(code) = it.cluster().crash_code() else {
        return Err("nodes of this system cannot be asked to crash".into());
    };
    let nodes = it.claim(nodes)?;
    // From here on, any target may be down.
    it.core.lock().killed.extend(&nodes);
    let armed = arm(it, &nodes, &place, code).await;
    // Wait for the first crash, or until the heal is due.
    let first_to_end = first(armed.iter().map(|node| it.processes().ended(*node)));
    let mut crashed = tokio::select! {
        (index, exit) = first_to_end => Some((armed[index], exit)),
        _ = it.core.until(it.heal_at) => None,
    };
    if crashed.is_none() {
        crashed = disarm(it, &armed, &place).await;
    }
    let hit = match crashed {
        Some(end) => {
            // `lag` is the time between the first crash and the kill of the other targets.
            let kill_at = it.heal_at.min(Instant::now() + place.lag);
            kill_others(it, &armed, end, code, kill_at).await
        }
        None => false,
    };
    it.took_effect(hit);
    Ok(it.restart_later(&nodes).await)
}

/// Asks nodes to crash. Returns the nodes that may do so, including those that died before they
/// responded.
async fn arm(it: &mut Injection<'_>, nodes: &[Node], place: &CrashPlace, code: i32) -> Vec<Node> {
    let mut armed = Vec::new();
    // Expect the exit before sending the request, because a node may crash at once.
    for node in nodes {
        match it.processes().expect_exit(*node, Some(code)) {
            Ok(()) => armed.push(*node),
            Err(error) => it.mark_unsure(not_reached(*node, error.to_string())),
        }
    }
    let sent = join_all(armed.iter().map(|node| set_crash(it, *node, Some(place)))).await;
    for (node, sent) in armed.iter().zip(sent) {
        if let Err(why) = sent {
            it.because(not_reached(*node, why));
        }
    }
    let names: Vec<String> = armed.iter().copied().map(node_name).collect();
    it.say(format!("{} asked to crash after {place}", names.join(", ")));
    armed
}

fn not_reached(node: Node, why: String) -> String {
    let name = node_name(node);
    format!("the request may not have reached {name}: {why}")
}

/// Sends a crash request to a node, within a time limit. `None` withdraws the request.
async fn set_crash(
    it: &Injection<'_>,
    node: Node,
    place: Option<&CrashPlace>,
) -> Result<(), String> {
    // `limits.leader` is the time limit for any quick request to a node.
    let sent = within(it.core.limits.leader, it.cluster().crash_at(node, place)).await;
    sent.unwrap_or_else(|| Err("no response in time".to_owned()))
}

/// Kills the other targets at `kill_at`. Returns whether the first target ended as requested.
async fn kill_others(
    it: &mut Injection<'_>,
    armed: &[Node],
    (node, exit): (Node, Exit),
    code: i32,
    kill_at: Instant,
) -> bool {
    it.core.until(kill_at).await;
    let mut alive = Vec::new();
    for other in armed.iter().copied().filter(|other| *other != node) {
        // Other targets may have reached their own crash places in the meantime.
        match it.processes().state(other) {
            ProcessState::Exited { exit, .. } => it.say(format!("{} {exit}", node_name(other))),
            _ => alive.push(other),
        }
    }
    if !alive.is_empty() {
        it.kill(&alive).await;
    }
    let name = node_name(node);
    it.fact("crashed", name.as_str());
    it.say(format!("{name} {exit}"));
    let own = exit == Exit::Code(code);
    if !own {
        it.because(format!("{name} {exit}, which is not the requested crash"));
    }
    own
}

/// Withdraws the crash request when the fault's time is over. Returns a node that crashed just
/// before the withdrawal reached it, if any.
async fn disarm(it: &mut Injection<'_>, nodes: &[Node], at: &CrashPlace) -> Option<(Node, Exit)> {
    let processes = it.processes();
    let sent = join_all(nodes.iter().map(|node| set_crash(it, *node, None))).await;
    let mut silent = Vec::new();
    for (node, sent) in nodes.iter().copied().zip(sent) {
        if let ProcessState::Exited { exit, .. } = processes.state(node) {
            return Some((node, exit));
        }
        match sent {
            Ok(()) => {
                // The node was alive a moment ago, so from now on an exit is unexpected.
                let _ = processes.expect_exit(node, None);
            }
            Err(why) => {
                let name = node_name(node);
                it.because(format!(
                    "{name} was killed, because it might still have crashed: {why}"
                ));
                silent.push(node);
            }
        }
    }
    // These nodes may still be waiting for their place. They would crash later, outside any fault,
    // and stay down.
    if !silent.is_empty() {
        it.kill(&silent).await;
    }
    it.because(format!("no target reached {at} in time"));
    None
}
