//! Lowers the limit on open files of nodes.

use super::*;
use crate::process::ProcessError;

/// The interval at which the limit is renewed, because closed files make room for new files.
const RENEWAL: Duration = Duration::from_millis(100);

/// The time after which a new client without a response counts as refused.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);

/// The time between two requests to a node that may have no socket for them.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let nodes = it.claim(nodes)?;
    it.may_end(&nodes);
    for node in &nodes {
        set_limit(it, *node, true).await;
    }

    // Pin the future, so that the `select!` only borrows it and it can be awaited to its end below.
    // If it were cancelled midway, a renewal of the limit could still arrive after the heal.
    let keep = keep_limits(it.core, &nodes, it.heal_at);
    tokio::pin!(keep);
    let refused = tokio::select! {
        // Evidence counts even if the limits took all of the fault's time.
        biased;
        (place, why) = first(nodes.iter().map(|node| until_refused(it, *node))) => {
            Some((nodes[place], why))
        }
        () = &mut keep => None,
    };

    match &refused {
        Some((node, why)) => {
            let name = node_name(*node);
            it.say(format!("{name} accepted no new connection: {why}"));
        }
        None => it.because("new connections were accepted all the same"),
    }
    it.took_effect(refused.is_some());
    // Without a refusal, `keep` has already completed in the `select!` above.
    if refused.is_some() {
        keep.await;
    }

    it.begin_heal();
    let are_free = lift_limits(it, &nodes).await;
    // True if every node that the fault made exit is running and ready again.
    let go_on = it.restart_ended(&nodes).await;
    Ok(are_free && go_on)
}

/// Renews the limits of `nodes` until the heal is due.
async fn keep_limits(core: &NemesisCore, nodes: &[Node], heal_at: Instant) {
    while Instant::now() < heal_at && core.until(heal_at.min(Instant::now() + RENEWAL)).await {
        let processes = core.cluster.processes();
        join_all(nodes.iter().map(|node| processes.limit_files(*node, true))).await;
    }
}

/// Lifts the limits again. Returns whether that succeeded and every node that exited is back.
pub(super) async fn heal_again(it: &mut Injection<'_>, nodes: &[Node]) -> bool {
    let are_free = lift_limits(it, nodes).await;
    let down = &it.core.lock().killed;
    are_free && !nodes.iter().any(|node| down.contains(node))
}

async fn lift_limits(it: &mut Injection<'_>, nodes: &[Node]) -> bool {
    let mut are_free = true;
    for node in nodes {
        are_free &= set_limit(it, *node, false).await;
    }
    are_free
}

/// Sets or lifts the limit of one node, and returns whether that succeeded.
async fn set_limit(it: &mut Injection<'_>, node: Node, is_limited: bool) -> bool {
    let name = node_name(node);
    match it.processes().limit_files(node, is_limited).await {
        Ok(open) if is_limited => {
            it.say(format!(
                "{name} keeps its {open} open files and can open no more"
            ));
            it.fact(&format!("{name}_files"), open as i64);
            true
        }
        Ok(_) => true,
        // A node that ended because of the fault has no limits to restore.
        Err(ProcessError::Dead { .. }) if !is_limited => true,
        Err(error) => {
            it.because(error.to_string());
            false
        }
    }
}

/// Waits until a node does not answer a new client, and returns the reason.
async fn until_refused(it: &Injection<'_>, node: Node) -> String {
    loop {
        match within(REPLY_TIMEOUT, it.cluster().answers(node)).await {
            Some(Ok(())) => tokio::time::sleep(POLL_INTERVAL).await,
            Some(Err(why)) => return why,
            None => return format!("no response within {} ms", REPLY_TIMEOUT.as_millis()),
        }
    }
}
