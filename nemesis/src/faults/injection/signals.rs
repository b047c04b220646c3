//! Injects the faults that kill, shut down or pause nodes.
//!
//! To *claim* a node is to reserve it for this fault, so that no other fault on processes hits it.
//! `end_and_restart` claims the nodes itself. With `is_quiet`, it first pauses the clients, so that
//! the last acknowledged write is known.

use super::*;
use crate::faults::KillOptions;
use crate::inject::EndNodes;

pub(super) async fn kill(
    it: &mut Injection<'_>,
    nodes: &[Node],
    options: KillOptions,
) -> HealResult {
    // Killing only the main process lets the node's other processes live on for a moment.
    let end: EndNodes = if options.is_main_only {
        |it, nodes| Box::pin(it.kill_main(nodes))
    } else {
        |it, nodes| Box::pin(it.kill(nodes))
    };
    it.end_and_restart(nodes, options.is_quiet, end).await
}

pub(super) async fn terminate(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let end: EndNodes = |it, nodes| Box::pin(it.terminate(nodes));
    let is_quiet = false;
    it.end_and_restart(nodes, is_quiet, end).await
}

pub(super) async fn pause(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let nodes = it.claim(nodes)?;
    let hit = it.pause(&nodes).await;
    it.took_effect(!hit.is_empty());

    it.await_heal().await;
    Ok(it.resume(&nodes).await)
}
